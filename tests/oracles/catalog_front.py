"""Makes an Iceberg REST catalog behave like a hosted one: catalog_front.py PORT URL

It wants the OAuth client `app:secret`, whose tokens last for five requests, and serves the warehouse `shop` under a
prefix. Every third commit succeeds, but is answered with status 502.
"""
import http.server
import itertools
import json
import sys
import urllib.error
import urllib.parse
import urllib.request

PORT, UPSTREAM = int(sys.argv[1]), sys.argv[2]
TOKENS, COMMITS, USES_LEFT = itertools.count(1), itertools.count(1), {}


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, body):
        if self.path == "/v1/oauth/tokens":
            form = dict(urllib.parse.parse_qsl(body.decode()))
            if (form["grant_type"], form["client_id"], form["client_secret"]) != ("client_credentials", "app", "secret"):
                return 401, {"error": "invalid_client"}
            token = f"token-{next(TOKENS)}"
            USES_LEFT[f"Bearer {token}"] = 5
            return 200, {"access_token": token, "token_type": "bearer"}
        if USES_LEFT.get(self.headers["Authorization"], 0) == 0:
            return 401, {"error": {"message": "Not authorized", "code": 401}}
        USES_LEFT[self.headers["Authorization"]] -= 1
        if self.path == "/v1/config?warehouse=shop":
            return 200, {"defaults": {}, "overrides": {"prefix": "warehouses/7"}}
        if not self.path.startswith("/v1/warehouses/7/"):
            return 404, {"error": {"message": "No such warehouse", "code": 404}}
        url = UPSTREAM + self.path.replace("/warehouses/7", "", 1)
        try:
            response = urllib.request.urlopen(urllib.request.Request(url, body or None, {"Content-Type": "application/json"}))
        except urllib.error.HTTPError as error:
            response = error
        is_lost = b'"requirements"' in body and next(COMMITS) % 3 == 0
        return (502, {}) if is_lost else (response.status, json.load(response))

    def do_GET(self):
        status, body = self.answer(self.rfile.read(int(self.headers["Content-Length"] or 0)))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    do_POST = do_GET


http.server.HTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
