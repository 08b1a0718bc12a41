"""Serves a directory as a mirror of vulnerability feeds, and logs each response's status and path.

    feed-mirror.py PORT DIRECTORY LOG

Beside a file, NAME.moved holds the target of a redirect, and NAME.cut makes the next response end early.
Zip files have an ETag; all others only Last-Modified.
"""

import hashlib
import sys
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Handler(SimpleHTTPRequestHandler):
    def do_GET(self) -> None:
        path = Path(self.translate_path(self.path))
        moved, cut = Path(f"{path}.moved"), Path(f"{path}.cut")
        if moved.exists():
            self.send_response(302)
            self.send_header("Location", moved.read_text().strip())
            self.end_headers()
        elif path.suffix == ".zip" and path.exists():
            body = path.read_bytes()
            etag = f'"{hashlib.sha256(body).hexdigest()}"'
            if self.headers["If-None-Match"] == etag:
                self.send_response(304)
                self.end_headers()
                return
            self.send_response(200)
            self.send_header("ETag", etag)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            if cut.exists():
                cut.unlink()
                body = body[: len(body) // 2]
            self.wfile.write(body)
        else:
            super().do_GET()

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        with Path(sys.argv[3]).open("a") as log:
            log.write(f"{int(code)} {self.path}\n")


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), partial(Handler, directory=sys.argv[2])).serve_forever()
