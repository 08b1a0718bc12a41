"""Mock Argo CD API server for a single application: argocd.py PORT FOLDER

Its responses were recorded from a real server (tests/slow-oracles/argocd). FOLDER/now holds the current application and
may be replaced at any time; FOLDER/busy is the number of requests still to reject with 503; FOLDER/cut ends watch streams.
FOLDER/syncs gets the body of each sync request. The session, list and sync endpoints follow Argo CD's source, not a recording.
"""

import json
import sys
import time
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import http_stub

FOLDER = Path(sys.argv[2])
RECORDED = Path(__file__).parent.parent / "fixtures/argocd"


class Handler(http_stub.Handler):
    def do_GET(self) -> None:
        url = urlsplit(self.path)
        busy = FOLDER / "busy"
        if busy.exists() and (remaining := int(busy.read_text())) > 0:
            busy.write_text(str(remaining - 1))
            return self.respond(503, b"upstream connect error")
        if self.headers.get("authorization") != "Bearer of-the-tests":
            return self.respond(401, b'{"error":"no session information","code":16,"message":"no session information"}')
        if url.path == "/api/v1/stream/applications" and parse_qs(url.query).get("name") == ["shop"]:
            return self.stream()
        if url.path == "/api/v1/applications":
            is_selected = parse_qs(url.query).get("selector") == ["team=shop"]
            return self.respond(200, b'{"items":%s}' % (b"[%s]" % (FOLDER / "now").read_bytes() if is_selected else b"null"))
        if url.path == "/api/v1/applications/shop":
            return self.respond(200, (FOLDER / "now").read_bytes())
        return self.respond(403, (RECORDED / "unknown.json").read_bytes())

    def do_POST(self) -> None:
        body = self.read_body()
        if self.path == "/api/v1/session":
            if json.loads(body) == {"username": "admin", "password": "of-the-admin"}:
                return self.respond(200, {"token": "of-the-tests"})
            return self.respond(401, {"error": "Invalid username or password", "code": 16, "message": "Invalid username or password"})
        if self.path != "/api/v1/applications/shop/sync":
            return self.respond(403, (RECORDED / "unknown.json").read_bytes())
        with (FOLDER / "syncs").open("ab") as syncs:
            syncs.write(body + b"\n")
        return self.respond(200, (FOLDER / "now").read_bytes())

    def stream(self) -> None:
        """Streams the current state, then every change; sends nothing while the application is unchanged."""
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("transfer-encoding", "chunked")
        self.end_headers()
        last_sent = b""
        while not (FOLDER / "cut").exists():
            current = (FOLDER / "now").read_bytes()
            if current != last_sent:
                kind = "MODIFIED" if last_sent else "ADDED"
                line = json.dumps({"result": {"type": kind, "application": json.loads(current)}}).encode() + b"\n"
                try:
                    self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
                except OSError:
                    break
                last_sent = current
            time.sleep(0.05)
        # Close without the final chunk, so that the client sees a truncated stream.
        self.close_connection = True


http_stub.Server(sys.argv[1], Handler).serve_forever()
