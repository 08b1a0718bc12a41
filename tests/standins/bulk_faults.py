"""Fault-injecting proxy for Elasticsearch's bulk API: bulk_faults.py PORT URL CA MODE

    mixed      every 7th request gets 429 with Retry-After, every 11th 503; every 13th is forwarded but its response
               truncated, every 17th forwarded without a response; every 5th gets 413 if it has more than 100 documents
    items      as mixed, but without 413, which only efk-ship survives; in every other request, every third document
               gets 429 as an item
    outage     503 for the first ten seconds, and then 401 once for each of these requests, as from a server that starts

Prints the request number and the fault for each injected fault.
"""

import itertools
import json
import ssl
import sys
import time

import http_stub

PORT, URL, CA, MODE = sys.argv[1:]
COUNT = itertools.count(1)
STARTED_AT = time.monotonic()
OVERLOADED = {"type": "es_rejected_execution_exception", "reason": "the queue is full"}
FAULTS_AFTER_OUTAGE: dict[bytes, str] = {}
TLS_CONTEXT = ssl.create_default_context(cafile=CA)


def choose_fault(number: int, body: bytes) -> str:
    if MODE == "outage":
        if time.monotonic() - STARTED_AT < 10:
            FAULTS_AFTER_OUTAGE[body] = "401"
            return "503"
        return FAULTS_AFTER_OUTAGE.pop(body, "")
    if MODE == "mixed" and body.count(b"\n") // 2 > 100 and number % 5 == 0:
        return "413"
    return next((name for period, name in ((7, "429"), (11, "503"), (13, "cut"), (17, "mute")) if number % period == 0), "")


class Handler(http_stub.Handler):
    def end_headers(self) -> None:
        self.send_header("x-elastic-product", "Elasticsearch")
        super().end_headers()

    def do_POST(self) -> None:
        body = self.read_body()
        number = next(COUNT)
        fault = choose_fault(number, body)
        if fault:
            print(number, fault, flush=True)
        if fault.isdigit():
            return self.respond(int(fault), {}, {"retry-after": "0"} if fault == "429" else {})
        lines = body.splitlines(keepends=True)
        refused = range(2, len(lines) // 2, 3) if MODE == "items" and number % 2 else range(0)
        headers = {name: self.headers[name] for name in ("authorization", "accept", "content-type", "content-encoding") if self.headers[name]}
        status, text, _ = self.forward(URL, b"".join(line for index, line in enumerate(lines) if index // 2 not in refused), headers, TLS_CONTEXT)
        if refused and status == 200:
            print(number, "items", flush=True)
            response = json.loads(text) | {"errors": True}
            for index in refused:
                response["items"].insert(index, {"create": {"status": 429, "error": OVERLOADED}})
            text = json.dumps(response, separators=(",", ":")).encode()
        return self.hang_up() if fault == "mute" else self.respond(status, text, is_truncated=fault == "cut")

    def do_GET(self) -> None:
        # Fluentd's client asks for the version, which the test distribution of Elasticsearch does not serve.
        self.respond(200, {"version": {"number": "8.19.0"}})


http_stub.Server(PORT, Handler).serve_forever()
