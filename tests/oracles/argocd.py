"""Argo CD's server, as far as it is asked about one application: argocd.py PORT FOLDER

What it says was recorded from a real one (tests/slow-oracles/argocd). FOLDER/now is the application as it is, and may be
replaced at any time; FOLDER/busy is how many questions are refused before the next is answered; FOLDER/cut ends streams.
"""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

FOLDER = Path(sys.argv[2])
RECORDED = Path(__file__).parent.parent / "fixtures/argocd"


class Server(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, format: str, *args: object) -> None:
        pass

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        busy = FOLDER / "busy"
        if busy.exists() and (left := int(busy.read_text())) > 0:
            busy.write_text(str(left - 1))
            return self.answer(503, b"upstream connect error")
        if self.headers.get("authorization") != "Bearer of-the-tests":
            return self.answer(401, b'{"error":"no session information","code":16,"message":"no session information"}')
        if url.path == "/api/v1/stream/applications" and parse_qs(url.query).get("name") == ["shop"]:
            return self.stream()
        if url.path == "/api/v1/applications/shop":
            return self.answer(200, (FOLDER / "now").read_bytes())
        return self.answer(403, (RECORDED / "unknown.json").read_bytes())

    def stream(self) -> None:
        """Tells how it is, and then every change; a quiet application says nothing for ever."""
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("transfer-encoding", "chunked")
        self.end_headers()
        told = b""
        while not (FOLDER / "cut").exists():
            now = (FOLDER / "now").read_bytes()
            if now != told:
                kind = "MODIFIED" if told else "ADDED"
                line = json.dumps({"result": {"type": kind, "application": json.loads(now)}}).encode() + b"\n"
                try:
                    self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
                except OSError:
                    break
                told = now
            time.sleep(0.05)
        # In the middle of a chunk.
        self.close_connection = True


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Server).serve_forever()
