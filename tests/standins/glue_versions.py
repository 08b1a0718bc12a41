"""A server in front of moto that refuses an UpdateTable with an outdated VersionId, as Glue does and moto does not.

    glue_versions.py PORT URL
"""
import json
import sys
import urllib.error
import urllib.request

import http_stub

PORT, UPSTREAM = int(sys.argv[1]), sys.argv[2]


class Handler(http_stub.Handler):
    def call(self, operation, request):
        headers = {name: self.headers[name] for name in ("Authorization", "Content-Type")} | {"X-Amz-Target": f"AWSGlue.{operation}"}
        try:
            response = urllib.request.urlopen(urllib.request.Request(UPSTREAM, json.dumps(request).encode(), headers))
        except urllib.error.HTTPError as error:
            response = error
        return response.status, json.loads(response.read() or "{}")

    def do_POST(self):
        operation = self.headers["X-Amz-Target"].split(".")[1]
        request = json.loads(self.read_body())
        is_outdated = False
        if operation == "UpdateTable":
            _, current = self.call("GetTable", {"DatabaseName": request["DatabaseName"], "Name": request["TableInput"]["Name"]})
            is_outdated = request.get("VersionId") not in (None, current["Table"]["VersionId"])
        conflict = 400, {"__type": "ConcurrentModificationException", "Message": "Update table failed due to concurrent modifications."}
        self.respond(*(conflict if is_outdated else self.call(operation, request)))


# One request at a time, which makes the comparison and the update atomic.
http_stub.SerialServer(PORT, Handler).serve_forever()
