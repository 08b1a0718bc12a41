"""HTTP server that responds to the first request for each path and hangs on later ones: respond_once.py PORT BODY"""

import http.server
import sys
import threading

PORT, BODY = sys.argv[1:]
SERVED_PATHS: set[str] = set()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("content-length") or 0))
        if self.path in SERVED_PATHS:
            threading.Event().wait()
        SERVED_PATHS.add(self.path)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(BODY.encode())


http.server.ThreadingHTTPServer(("127.0.0.1", int(PORT)), Handler).serve_forever()
