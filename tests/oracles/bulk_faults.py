"""Fault-injecting proxy for Elasticsearch's bulk API: bulk_faults.py PORT URL CA MODE

    mixed      every 7th request gets 429 with Retry-After, every 11th 503; every 13th is forwarded but its response
               truncated, every 17th forwarded without a response; every 5th gets 413 if it has more than 100 documents
    items      as mixed, but without 413, which only efk-ship survives; in every other request, every third document
               gets 429 as an item
    outage     503 for the first ten seconds

Prints the request number and the fault for each injected fault.
"""

import http.client
import http.server
import itertools
import json
import ssl
import sys
import time
import urllib.parse

PORT, URL, CA, MODE = int(sys.argv[1]), urllib.parse.urlsplit(sys.argv[2]), sys.argv[3], sys.argv[4]
COUNT = itertools.count(1)
STARTED_AT = time.monotonic()
OVERLOADED = {"type": "es_rejected_execution_exception", "reason": "the queue is full"}
TLS_CONTEXT = ssl.create_default_context(cafile=CA)


def choose_fault(number: int, documents: int) -> str:
    if MODE == "outage":
        return "503" if time.monotonic() - STARTED_AT < 10 else ""
    if MODE == "mixed" and documents > 100 and number % 5 == 0:
        return "413"
    return next((name for period, name in ((7, "429"), (11, "503"), (13, "cut"), (17, "mute")) if number % period == 0), "")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, format: str, *args: object) -> None:
        pass

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        number = next(COUNT)
        fault = choose_fault(number, body.count(b"\n") // 2)
        if fault:
            print(number, fault, flush=True)
        if fault.isdigit():
            self.send_response(int(fault))
            if fault == "429":
                self.send_header("retry-after", "0")
            self.send_header("content-length", "2")
            self.end_headers()
            self.wfile.write(b"{}")
            return
        lines = body.splitlines(keepends=True)
        refused = range(2, len(lines) // 2, 3) if MODE == "items" and number % 2 else range(0)
        status, text = self.forward(b"".join(line for index, line in enumerate(lines) if index // 2 not in refused))
        if refused and status == 200:
            print(number, "items", flush=True)
            response = json.loads(text) | {"errors": True}
            for index in refused:
                response["items"].insert(index, {"create": {"status": 429, "error": OVERLOADED}})
            text = json.dumps(response, separators=(",", ":")).encode()
        if fault == "mute":
            self.close_connection = True
            return
        self.begin(status, len(text))
        self.wfile.write(text[: len(text) // 2] if fault == "cut" else text)
        self.close_connection = fault == "cut"

    def do_GET(self) -> None:
        # Fluentd's client asks for the version, which the test distribution of Elasticsearch does not serve.
        text = b'{"version":{"number":"8.19.0"}}'
        self.begin(200, len(text))
        self.wfile.write(text)

    def forward(self, body: bytes) -> tuple[int, bytes]:
        upstream = http.client.HTTPSConnection(URL.hostname or "", URL.port, context=TLS_CONTEXT, timeout=60)
        names = ("authorization", "accept", "content-type", "content-encoding")
        upstream.request(self.command, self.path, body, {name: self.headers[name] for name in names if self.headers[name]})
        response = upstream.getresponse()
        return response.status, response.read()

    def begin(self, status: int, length: int) -> None:
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("x-elastic-product", "Elasticsearch")
        self.send_header("content-length", str(length))
        self.end_headers()


class Server(http.server.ThreadingHTTPServer):
    daemon_threads = True


Server(("127.0.0.1", PORT), Handler).serve_forever()
