"""Makes an Iceberg REST catalog behave like a hosted one: catalog_front.py PORT URL

It wants the OAuth client `app:secret`, whose tokens last for five requests, and serves the warehouse `shop` at another
URL and under a prefix. A commit needs the token that came with its table; every third one succeeds, but is answered
with status 502. The key in the AWS_ variables is handed out for s3://lake/data, after one that has been revoked.
"""
import itertools
import json
import os
import sys
import urllib.error
import urllib.parse
import urllib.request

import http_stub

PORT, UPSTREAM = int(sys.argv[1]), sys.argv[2]
TOKENS, COMMITS, USES_LEFT = itertools.count(1), itertools.count(1), {}
KEY_IDS = itertools.chain(["revoked"] * 2, itertools.repeat(os.environ.get("AWS_ACCESS_KEY_ID")))


def storage_credentials():
    config = {"access-key-id": next(KEY_IDS), "secret-access-key": os.environ["AWS_SECRET_ACCESS_KEY"], "endpoint": os.environ["AWS_ENDPOINT_URL"]}
    return [{"prefix": "s3://lake/data", "config": {f"s3.{key}": value for key, value in config.items()}}]


class Handler(http_stub.Handler):
    def answer(self, body):
        if self.path == "/v1/oauth/tokens":
            form = dict(urllib.parse.parse_qsl(body.decode()))
            if (form["grant_type"], form["client_id"], form["client_secret"]) != ("client_credentials", "app", "secret"):
                return 401, {"error": "invalid_client"}
            token = f"token-{next(TOKENS)}"
            USES_LEFT[f"Bearer {token}"] = 5
            return 200, {"access_token": token, "token_type": "bearer"}
        if b'"requirements"' in body:
            if self.headers["Authorization"] != "Bearer of-the-table":
                return 403, {"error": {"message": "Not the table's token", "code": 403}}
        elif USES_LEFT.get(self.headers["Authorization"], 0) == 0:
            return 401, {"error": {"message": "Not authorized", "code": 401}}
        else:
            USES_LEFT[self.headers["Authorization"]] -= 1
        if self.path == "/v1/config?warehouse=shop":
            config = json.load(urllib.request.urlopen(f"{UPSTREAM}/v1/config"))
            config["overrides"] |= {"prefix": "warehouses/7", "uri": f"http://127.0.0.1:{PORT}/regional"}
            return 200, config
        if not self.path.startswith("/regional/v1/warehouses/7/"):
            return 404, {"error": {"message": "No such warehouse", "code": 404}}
        url = UPSTREAM + self.path.replace("/regional/v1/warehouses/7", "/v1", 1)
        try:
            response = urllib.request.urlopen(urllib.request.Request(url, body or None, {"Content-Type": "application/json"}))
        except urllib.error.HTTPError as error:
            response = error
        is_lost = b'"requirements"' in body and next(COMMITS) % 3 == 0
        result = json.load(response)
        if "metadata" in result:
            result["config"] = {"token": "of-the-table"}
            if self.headers["X-Iceberg-Access-Delegation"] == "vended-credentials" and "AWS_ENDPOINT_URL" in os.environ:
                result["storage-credentials"] = storage_credentials()
        return (502, {}) if is_lost else (response.status, result)

    def handle_request(self):
        self.respond(*self.answer(self.read_body()))


http_stub.SerialServer(PORT, Handler).serve_forever()
