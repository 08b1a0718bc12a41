"""Fault-injecting proxy for Elasticsearch's bulk API: bulk_faults.py PORT URL CA MODE

    mixed      every 7th request gets 429 with Retry-After, every 11th 503; every 13th is forwarded but its response
               truncated, every 17th forwarded without a response; every 5th gets 413 if it has more than 100 documents
    outage     503 for the first ten seconds

Prints the request number and the fault for each injected fault.
"""

import http.client
import http.server
import itertools
import ssl
import sys
import time
import urllib.parse

PORT, URL, CA, MODE = int(sys.argv[1]), urllib.parse.urlsplit(sys.argv[2]), sys.argv[3], sys.argv[4]
COUNT = itertools.count(1)
STARTED_AT = time.monotonic()
TLS_CONTEXT = ssl.create_default_context(cafile=CA)


def choose_fault(number: int, documents: int) -> str:
    if MODE == "outage":
        return "503" if time.monotonic() - STARTED_AT < 10 else ""
    if documents > 100 and number % 5 == 0:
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
        upstream = http.client.HTTPSConnection(URL.hostname or "", URL.port, context=TLS_CONTEXT, timeout=60)
        names = ("authorization", "content-type", "content-encoding")
        upstream.request("POST", self.path, body, {name: self.headers[name] for name in names if self.headers[name]})
        response = upstream.getresponse()
        text = response.read()
        if fault == "mute":
            self.close_connection = True
            return
        self.send_response(response.status)
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text[: len(text) // 2] if fault == "cut" else text)
        self.close_connection = fault == "cut"


class Server(http.server.ThreadingHTTPServer):
    daemon_threads = True


Server(("127.0.0.1", PORT), Handler).serve_forever()
