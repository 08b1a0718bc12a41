"""Mock AWS credential providers on loopback: aws_roles.py PORT LOG

Serves the instance metadata service (IMDSv2, which requires its token) at /, and the container credentials
endpoint at /container. LOG gets one line per successful request.
"""

import http.server
import json
import sys

PORT, LOG = int(sys.argv[1]), sys.argv[2]
TOKEN = "token-of-the-tests"
ROLE = "/latest/meta-data/iam/security-credentials/"


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, format, *args):
        pass

    def do_PUT(self):
        is_valid = self.path == "/latest/api/token" and self.headers.get("x-aws-ec2-metadata-token-ttl-seconds")
        self.respond(TOKEN if is_valid else None)

    def do_GET(self):
        credentials = json.dumps({"Code": "Success", "AccessKeyId": "ROLE", "SecretAccessKey": "secret", "Token": "session"})
        if self.path == "/container":
            return self.respond(credentials if self.headers.get("authorization") == TOKEN else None)
        if self.headers.get("x-aws-ec2-metadata-token") != TOKEN:
            return self.respond(None)
        responses = {ROLE: "builder", f"{ROLE}builder": credentials, "/latest/meta-data/placement/region": "eu-west-1"}
        return self.respond(responses.get(self.path))

    def respond(self, text):
        self.send_response(200 if text else 401)
        self.send_header("content-length", str(len(text or "")))
        self.end_headers()
        self.wfile.write((text or "").encode())
        if text:
            with open(LOG, "a") as log:
                log.write(f"{self.command} {self.path}\n")


http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
