"""A proxy in front of a schema registry that demands a login and can fail: registry_front.py PORT REGISTRY_PORT

It accepts the user `app` with the password `sesame`, and the bearer token `t0ken`. While the file `failures` holds a
number above zero, it counts that down and responds with 503. Each request is a line in the file `requests`.
"""
import base64
import http.client
import http.server
import pathlib
import sys

LOGINS = ["Basic " + base64.b64encode(b"app:sesame").decode(), "Bearer t0ken"]


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        with open("requests", "a") as log:
            print(self.command, self.path, file=log)
        failures = pathlib.Path("failures")
        if failures.exists() and int(failures.read_text()) > 0:
            failures.write_text(str(int(failures.read_text()) - 1))
            return self.respond(503, b"")
        if self.headers.get("authorization") not in LOGINS:
            return self.respond(401, b'{"error_code":401,"message":"Unauthorized"}')
        connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[2]))
        connection.request(self.command, self.path, body, {name: value for name, value in self.headers.items() if name.lower() != "authorization"})
        response = connection.getresponse()
        return self.respond(response.status, response.read())

    do_POST = do_GET

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
