"""Mock bulk API that counts documents and discards them: bulk_sink.py PORT. GET / returns the count."""

import http.server
import sys
import threading
import zlib

count, lock = 0, threading.Lock()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, format: str, *args: object) -> None:
        pass

    def body(self) -> bytes:
        if self.headers.get("transfer-encoding") == "chunked":
            parts = []
            while size := int(self.rfile.readline(), 16):
                parts.append(self.rfile.read(size))
                self.rfile.readline()
            self.rfile.readline()
            return b"".join(parts)
        return self.rfile.read(int(self.headers.get("content-length") or 0))

    def do_POST(self) -> None:
        global count
        body = self.body()
        if self.headers.get("content-encoding") == "gzip":
            body = zlib.decompress(body, 31)
        documents = body.count(b"\n") // 2
        with lock:
            count += documents
        # A real server omits the fields that `filter_path` does not select.
        head = b"{" if "filter_path" in self.path else b'{"took":1,"errors":false,'
        self.respond(head + b'"items":[' + b",".join([b'{"create":{"status":201}}'] * documents) + b"]}")

    def do_GET(self) -> None:
        self.respond(b'{"version":{"number":"8.19.0"},"count":%d}' % count)

    do_HEAD = do_GET

    def respond(self, text: bytes) -> None:
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(text)


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
