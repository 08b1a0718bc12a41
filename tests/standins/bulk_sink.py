"""Mock bulk API that counts documents and discards them: bulk_sink.py PORT. GET / returns the count."""

import sys
import threading
import zlib

import http_stub

count, lock = 0, threading.Lock()


class Handler(http_stub.Handler):
    def do_POST(self) -> None:
        global count
        body = self.read_body()
        if self.headers.get("content-encoding") == "gzip":
            body = zlib.decompress(body, 31)
        documents = body.count(b"\n") // 2
        with lock:
            count += documents
        # A real server omits the fields that `filter_path` does not select.
        head = b"{" if "filter_path" in self.path else b'{"took":1,"errors":false,'
        self.respond(200, head + b'"items":[' + b",".join([b'{"create":{"status":201}}'] * documents) + b"]}")

    def do_GET(self) -> None:
        self.respond(200, b'{"version":{"number":"8.19.0"},"count":%d,"_shards":{"total":1,"successful":1,"failed":0}}' % count)

    do_HEAD = do_GET


http_stub.Server(sys.argv[1], Handler).serve_forever()
