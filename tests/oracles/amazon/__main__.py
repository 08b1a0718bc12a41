"""Amazon's services on loopback: python amazon PORT MOTO DIR, with botocore's Python

Every request is judged by the service's own model, as botocore has it: what is required, types, names
nobody knows, patterns, enumerations, least and most. moto answers what it has; State Manager, instance
refreshes and Image Builder, which it lacks, are answered here.

DIR/log has a line for each request: {"service", "operation", "input", "refused"}. DIR/mode holds words,
each of which goes wrong once, or always where a word ends with a star; `OPERATION:` before it means that
operation alone:

    throttled   400 or 503, as the service does it
    failed      500
    lost        the answer does not come, though the work is done
    denied      the caller may not
    skewed      the caller's clock is wrong
    expired     the caller's session is over
    unready     a document that was just made is not there yet
    stale       what was changed last is not seen yet by who reads it
    swallowed   the answer is good, and nothing is done

Each region has resources of its own. The access key `account-123456789012` belongs to that account in moto.
Requests with the key `observer` do not advance an instance refresh.
"""

import email.utils
import http.client
import http.server
import json
import os
import re
import socketserver
import sys
import threading
import time

import image_builder
import model
import refreshes
import state_manager

PORT, MOTO, DIR = int(sys.argv[1]), sys.argv[2], sys.argv[3]
LOCK = threading.RLock()
OURS = {**state_manager.CALLS, **refreshes.CALLS, **image_builder.CALLS}
REFUSALS = {
    "throttled": (400, "ThrottlingException", "Rate exceeded"),
    "failed": (500, "InternalServerError", "The request processing has failed."),
    "denied": (400, "AccessDeniedException", "User: arn:aws:iam::123456789012:user/x is not authorized"),
    "unready": (400, "InvalidDocument", "The specified SSM document doesn't exist."),
    "skewed": (403, "InvalidSignatureException", "Signature expired: 20260101T000000Z is now earlier than 20260101T000500Z"),
    "expired": (400, "ExpiredTokenException", "The security token included in the request is expired"),
}


def going_wrong(operation):
    """What is to go wrong now."""
    path = f"{DIR}/mode"
    if not os.path.exists(path):
        return None
    with open(path) as file:
        words = file.read().split()
    for word in words:
        of, _, what = word.rpartition(":")
        if of in ("", operation):
            if not what.endswith("*"):
                words.remove(word)
                with open(path, "w") as file:
                    file.write(" ".join(words))
            return what.rstrip("*")
    return None


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, form, *words):
        pass

    def answer(self):
        body = self.rfile.read(int(self.headers.get("content-length") or 0))
        if self.path == "/-/up":
            return self.give(200, "text/plain", b"")
        scope = re.search(r"Credential=[^/]+/\d+/[^/]+/([^/]+)/aws4_request", self.headers.get("authorization") or "")
        # Who has yet to become somebody signs nothing.
        service = model.Service.of(scope[1] if scope else "sts")
        call = service.read(self.command, self.path, self.headers, body)
        with LOCK:
            wrong = going_wrong(call.operation)
            try:
                if wrong in REFUSALS:
                    raise model.Refused(*REFUSALS[wrong])
                if call.faults:
                    raise model.Refused(400, "ValidationException", "; ".join(call.faults))
                answer = self.worked(service, call, body, wrong)
                refused = None
            except model.Refused as refusal:
                answer, refused = service.refusal(refusal), refusal.code
            record = {"service": service.name, "operation": call.operation, "input": call.input, "refused": refused}
            with open(f"{DIR}/log", "a") as file:
                file.write(json.dumps(record) + "\n")
        if wrong == "lost":
            self.close_connection = True
            return None
        return self.give(*answer)

    def worked(self, service, call, body, wrong):
        """Status, type and text of an answer: ours, or moto's."""
        if wrong == "swallowed":
            return service.answer(call.operation, {})
        scope = re.search(r"Credential=([^/]+)/\d+/([^/]+)/", self.headers.get("authorization") or "")
        key, region = scope.groups() if scope else ("", "us-east-1")
        ours = OURS.get((service.name, call.operation))
        if call.input.get("ResourceType") == "Association":
            ours = state_manager.TAG_CALLS.get(call.operation)
        if ours:
            known = {"stale": wrong == "stale", "folder": DIR, "key": key, "region": region, "moto": MOTO}
            return service.answer(call.operation, ours(call.input, known))
        upstream = http.client.HTTPConnection(MOTO, timeout=60)
        headers = {name: value for name, value in self.headers.items() if name.lower() != "connection"}
        if key.startswith("account-"):
            headers["x-moto-account-id"] = key.removeprefix("account-")
        upstream.request(self.command, self.path, body, headers)
        answer = upstream.getresponse()
        return answer.status, answer.getheader("content-type") or "text/plain", answer.read()

    def give(self, status, kind, text):
        self.send_response_only(status)
        self.send_header("date", email.utils.formatdate(time.time(), usegmt=True))
        self.send_header("content-type", kind)
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = do_PUT = do_DELETE = do_PATCH = answer


class Server(socketserver.ThreadingMixIn, http.server.HTTPServer):
    daemon_threads = True
    request_queue_size = 64


Server(("127.0.0.1", PORT), Handler).serve_forever()
