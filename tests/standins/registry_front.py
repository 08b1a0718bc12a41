"""A proxy in front of a schema registry that demands a login and can fail: registry_front.py PORT REGISTRY_PORT

It accepts the user `app` with the password `sesame`, and the bearer token `t0ken`. While the file `failures` holds a
number above zero, it counts that down and responds with 503. Each request is a line in the file `requests`.
"""
import base64
import pathlib
import sys

import http_stub

LOGINS = ["Basic " + base64.b64encode(b"app:sesame").decode(), "Bearer t0ken"]


class Handler(http_stub.Handler):
    def handle_request(self):
        body = self.read_body()
        with open("requests", "a") as log:
            print(self.command, self.path, file=log)
        failures = pathlib.Path("failures")
        if failures.exists() and int(failures.read_text()) > 0:
            failures.write_text(str(int(failures.read_text()) - 1))
            return self.respond(503, b"")
        if self.headers.get("authorization") not in LOGINS:
            return self.respond(401, b'{"error_code":401,"message":"Unauthorized"}')
        headers = {name: value for name, value in self.headers.items() if name.lower() != "authorization"}
        return self.respond(*self.forward(f"http://127.0.0.1:{sys.argv[2]}", body, headers)[:2])


http_stub.SerialServer(sys.argv[1], Handler).serve_forever()
