"""A server that answers one request for each path, and no later one: falls_silent.py PORT ANSWER"""

import http.server
import sys
import threading

PORT, ANSWER = sys.argv[1:]
ASKED: set[str] = set()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("content-length") or 0))
        if self.path in ASKED:
            threading.Event().wait()
        ASKED.add(self.path)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(ANSWER.encode())


http.server.ThreadingHTTPServer(("127.0.0.1", int(PORT)), Handler).serve_forever()
