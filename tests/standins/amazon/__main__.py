"""Mock AWS endpoint on loopback: python amazon PORT MOTO DIR, run with a Python that has botocore.

Validates every request against botocore's service model: required and unknown members, types, patterns,
enums, minimums and maximums. Valid requests go to moto, except State Manager, instance refreshes and
Image Builder, which moto lacks and this package implements.

DIR/log gets one line per request: {"service", "operation", "input", "refused"}. DIR/mode lists faults to
inject. Each fires once, or always if it ends with `*`; an `OPERATION:` prefix limits it to that operation:

    throttled   400 ThrottlingException
    failed      500
    lost        the request takes effect, but no response is sent
    denied      access denied
    skewed      the signature is rejected for clock skew
    expired     the session token has expired
    unready     a newly created document is not visible yet
    stale       reads do not reflect the latest write
    swallowed   the response reports success, but the request has no effect

Each region has its own resources. The access key `account-123456789012` belongs to that account in moto.
Requests with the key `observer` do not advance an instance refresh.
"""

import json
import os
import re
import sys
import threading

import http_stub
import image_builder
import model
import refreshes
import state_manager

PORT, MOTO, DIR = int(sys.argv[1]), sys.argv[2], sys.argv[3]
LOCK = threading.RLock()
HANDLERS = {**state_manager.CALLS, **refreshes.CALLS, **image_builder.CALLS}
FAULT_ERRORS = {
    "throttled": (400, "ThrottlingException", "Rate exceeded"),
    "failed": (500, "InternalServerError", "The request processing has failed."),
    "denied": (400, "AccessDeniedException", "User: arn:aws:iam::123456789012:user/x is not authorized"),
    "unready": (400, "InvalidDocument", "The specified SSM document doesn't exist."),
    "skewed": (403, "InvalidSignatureException", "Signature expired: 20260101T000000Z is now earlier than 20260101T000500Z"),
    "expired": (400, "ExpiredTokenException", "The security token included in the request is expired"),
}


def next_fault(operation):
    """Returns the fault from DIR/mode to inject into this request, if any, and removes a one-shot fault from the file."""
    path = f"{DIR}/mode"
    if not os.path.exists(path):
        return None
    with open(path) as file:
        entries = file.read().split()
    for entry in entries:
        target, _, fault_name = entry.rpartition(":")
        if target in ("", operation):
            if not fault_name.endswith("*"):
                entries.remove(entry)
                with open(path, "w") as file:
                    file.write(" ".join(entries))
            return fault_name.rstrip("*")
    return None


class Handler(http_stub.Handler):
    def handle_request(self):
        body = self.read_body()
        if self.path == "/-/up":
            return self.respond(200)
        scope = re.search(r"Credential=[^/]+/\d+/[^/]+/([^/]+)/aws4_request", self.headers.get("authorization") or "")
        # Unsigned requests are STS calls from clients that have no credentials yet.
        service = model.Service.load(scope[1] if scope else "sts")
        call = service.parse_request(self.command, self.path, self.headers, body)
        with LOCK:
            fault = next_fault(call.operation)
            try:
                if fault in FAULT_ERRORS:
                    raise model.ApiError(*FAULT_ERRORS[fault])
                if call.violations:
                    raise model.ApiError(400, "ValidationException", "; ".join(call.violations))
                response = self.dispatch(service, call, body, fault)
                error_code = None
            except model.ApiError as error:
                response, error_code = service.error_response(error), error.code
            record = {"service": service.name, "operation": call.operation, "input": call.input, "refused": error_code}
            with open(f"{DIR}/log", "a") as file:
                file.write(json.dumps(record) + "\n")
        if fault == "lost":
            return self.hang_up()
        status, content_type, content = response
        return self.respond(status, content, {"content-type": content_type})

    def dispatch(self, service, call, body, fault):
        """Returns status, content type and body from a local handler, or else from moto."""
        if fault == "swallowed":
            return service.success_response(call.operation, {})
        scope = re.search(r"Credential=([^/]+)/\d+/([^/]+)/", self.headers.get("authorization") or "")
        key, region = scope.groups() if scope else ("", "us-east-1")
        handler = HANDLERS.get((service.name, call.operation))
        if call.input.get("ResourceType") == "Association":
            handler = state_manager.TAG_CALLS.get(call.operation)
        if handler:
            context = {"stale": fault == "stale", "folder": DIR, "key": key, "region": region, "moto": MOTO}
            return service.success_response(call.operation, handler(call.input, context))
        headers = {name: value for name, value in self.headers.items() if name.lower() != "connection"}
        if key.startswith("account-"):
            headers["x-moto-account-id"] = key.removeprefix("account-")
        status, content, headers = self.forward(f"http://{MOTO}", body, headers)
        return status, headers.get("content-type", "text/plain"), content


http_stub.Server(PORT, Handler).serve_forever()
