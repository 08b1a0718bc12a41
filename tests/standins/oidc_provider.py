"""An OpenID Connect provider with the client credentials and refresh grants: oidc_provider.py PORT DIR

Issues signed JWTs at /token to the client `shop`, over TLS with DIR/server.pem, and writes its key set to DIR/jwks.json.

    DIR/refresh   the valid refresh token, which works only once, as with Dex
    DIR/lifetime  the seconds that a new token lasts
    DIR/status    while it exists, all requests get this status
    DIR/log       one line per token: its scope
"""

import base64
import json
import pathlib
import secrets
import ssl
import subprocess
import sys
import time
import urllib.parse

import http_stub

PORT, DIR = int(sys.argv[1]), pathlib.Path(sys.argv[2])
ISSUER, KEY = f"https://127.0.0.1:{PORT}", DIR / "signing.key"
CLIENT = "Basic " + base64.b64encode(b"shop:client+secret").decode()


def openssl(*args, data=b""):
    return subprocess.run(["openssl", *args], input=data, capture_output=True, check=True).stdout


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def jwt(claims):
    text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
    return f"{text}.{encode(openssl('dgst', '-sha256', '-sign', KEY, data=text.encode()))}"


class Handler(http_stub.Handler):
    def do_GET(self):
        if self.path == "/keys":
            return self.respond(200, json.loads((DIR / "jwks.json").read_text()))
        return self.respond(200, {"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys", "token_endpoint": f"{ISSUER}/token"})

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.read_body().decode()))
        if (DIR / "status").exists():
            return self.respond(int((DIR / "status").read_text()), {"error": "unavailable"})
        if form.get("grant_type") == "refresh_token":
            return self.refresh(form)
        if self.headers["authorization"] != CLIENT:
            return self.respond(401, {"error": "invalid_client"})
        if self.path != "/token" or form.get("grant_type") != "client_credentials":
            return self.respond(400, {"error": "unsupported_grant_type"})
        now, lifetime, scope = int(time.time()), int((DIR / "lifetime").read_text()), form.get("scope", "")
        audience = "kafka" if "kafka" in scope.split() else "other"
        token = jwt({"iss": "tests", "sub": "shop", "aud": audience, "scope": scope, "iat": now, "exp": now + lifetime})
        with open(DIR / "log", "a") as log:
            log.write(scope + "\n")
        return self.respond(200, {"access_token": token, "token_type": "Bearer", "expires_in": lifetime})

    def refresh(self, form):
        # Like some providers, it wants the client's secret in the form.
        if (form.get("client_id"), form.get("client_secret")) != ("shop", "client+secret"):
            return self.respond(401, {"error": "invalid_client"})
        if form.get("refresh_token") != (DIR / "refresh").read_text().strip():
            return self.respond(400, {"error": "invalid_grant"})
        now, refresh_token = int(time.time()), secrets.token_urlsafe()
        (DIR / "refresh").write_text(refresh_token)
        token = jwt({"iss": ISSUER, "sub": "olga", "aud": "shop", "iat": now, "exp": now + int((DIR / "lifetime").read_text())})
        with open(DIR / "log", "a") as log:
            log.write("openid\n")
        return self.respond(200, {"access_token": "unused", "token_type": "Bearer", "id_token": token, "refresh_token": refresh_token})


openssl("genrsa", "-out", KEY, "2048")
modulus = encode(bytes.fromhex(openssl("rsa", "-in", KEY, "-noout", "-modulus").decode().split("=")[1]))
(DIR / "jwks.json").write_text(json.dumps({"keys": [{"kty": "RSA", "kid": "1", "alg": "RS256", "use": "sig", "n": modulus, "e": "AQAB"}]}))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(DIR / "server.pem")
http_stub.Server(PORT, Handler, context).serve_forever()
