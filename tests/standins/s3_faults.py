"""A server in front of S3 or DynamoDB that misbehaves: s3_faults.py PORT HOST:PORT MODE

    mixed      now and then: 503 SlowDown, a connection that breaks before or after the work is done,
               an answer that is cut, one that does not come
    dynamodb   the same, with DynamoDB's ways to throttle
    late       the first write of an Iceberg table's version hint gets no answer, and arrives at GET /-/release
    busy, forbidden, unauthorized, throttled, crowded, denied, hanging, broken
               that, each time
"""
import itertools
import json
import sys
import threading
import time

import http_stub

PORT, UPSTREAM, MODE = int(sys.argv[1]), sys.argv[2], sys.argv[3]
COUNT = itertools.count(1)
HINT_WRITES = itertools.count(1)
RELEASE, ARRIVAL = threading.Event(), threading.Event()
# Of each 40, or 100, requests so many go wrong, in this way.
MIXES = {
    "mixed": {3: "busy", 8: "lost", 11: "broken", 16: "cut", 19: "busy", 24: "lost", 27: "slow", 33: "cut", 37: "lost"},
    "dynamodb": {3: "throttled", 18: "lost", 31: "broken", 46: "cut", 59: "crowded", 74: "lost", 83: "throttled", 97: "failed"},
}
REFUSALS = {
    "busy": (503, "SlowDown", "Please reduce your request rate."),
    "forbidden": (403, "AccessDenied", "Access Denied"),
    "unauthorized": (401, "InvalidAccessKeyId", "The key does not exist."),
}
# As DynamoDB says it.
DYNAMODB = {
    "throttled": (400, "ProvisionedThroughputExceededException", "The level of configured provisioned throughput was exceeded."),
    "crowded": (429, "ThrottlingException", "Rate exceeded"),
    "denied": (400, "AccessDeniedException", "You are not authorized."),
    "failed": (500, "InternalServerError", "The request processing has failed."),
}


class Handler(http_stub.Handler):
    is_logged = True
    content_type = ""

    def handle_request(self):
        body = self.read_body()
        if self.path == "/-/up":
            return self.respond(200)
        if self.path == "/-/release":
            RELEASE.set()
            return self.respond(200 if ARRIVAL.wait(60) else 500)
        is_hint_write = self.command == "PUT" and self.path.endswith("/version-hint.text")
        if MODE == "late" and is_hint_write and next(HINT_WRITES) == 1:
            RELEASE.wait()
            self.forward(f"http://{UPSTREAM}", body, dict(self.headers))
            ARRIVAL.set()
            return self.hang_up()
        number = next(COUNT)
        mode = MIXES[MODE].get(number % (40 if MODE == "mixed" else 100)) if MODE in MIXES else MODE
        if mode:
            print(f"{number} {mode}", flush=True)
        if mode in REFUSALS:
            status, code, message = REFUSALS[mode]
            text = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
            return self.respond(status, text.encode(), {"content-type": "application/xml"})
        if mode in DYNAMODB:
            status, code, message = DYNAMODB[mode]
            text = json.dumps({"__type": f"com.amazonaws.dynamodb.v20120810#{code}", "message": message})
            return self.respond(status, text.encode(), {"content-type": "application/x-amz-json-1.0"})
        if mode == "hanging":
            time.sleep(60)
        if mode == "broken":
            return self.hang_up()
        status, content, headers = self.forward(f"http://{UPSTREAM}", body, dict(self.headers))
        if mode == "lost":
            return self.hang_up()
        if mode == "slow":
            time.sleep(3)
        keep = ("etag", "content-type", "content-range", "content-length" if self.command == "HEAD" else "etag")
        headers = {name: value for name, value in headers.items() if name in keep}
        self.respond(status, content, headers, is_truncated=mode == "cut")


http_stub.Server(PORT, Handler).serve_forever()
