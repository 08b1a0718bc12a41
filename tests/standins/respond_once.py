"""HTTP server that responds to the first request for each path and hangs on later ones: respond_once.py PORT BODY"""

import sys
import threading

import http_stub

PORT, BODY = sys.argv[1:]
SERVED_PATHS: set[str] = set()


class Handler(http_stub.Handler):
    def do_POST(self) -> None:
        self.read_body()
        if self.path in SERVED_PATHS:
            threading.Event().wait()
        SERVED_PATHS.add(self.path)
        self.respond(200, BODY.encode())


http_stub.Server(PORT, Handler).serve_forever()
