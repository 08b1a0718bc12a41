"""Stand-ins for the sources of AWS credentials, and a gateway that checks them: aws_roles.py PORT DIR [MOTO_URL]

Issues sessions as the instance metadata service (IMDSv2), a container's agent (/container), IAM Identity Center and a
credential_process (/process) do, and as STS does for a web identity. A signed request is forwarded to moto, if botocore
computes the same signature and the session is valid. POST /msk checks a token for Amazon MSK in the same way.

    DIR/lifetime    the seconds that a new session lasts; an hour without it
    DIR/down        while it exists, no session is issued
    DIR/revoked     the keys that count as expired
    DIR/server.pem  if it exists at the start, PORT + 1 serves TLS, and all addresses are listened on
    DIR/log         one line per event: `issued KEY SOURCE`, `accepted KEY SERVICE REGION`, `expired KEY`, `forged KEY`
"""

import base64
import calendar
import hashlib
import itertools
import json
import pathlib
import re
import ssl
import sys
import time
import urllib.parse

import botocore.auth
import botocore.awsrequest
import botocore.credentials
import http_stub

PORT, DIR, MOTO = int(sys.argv[1]), pathlib.Path(sys.argv[2]), "".join(sys.argv[3:]).removeprefix("http://")
TOKEN = "token-of-the-tests"
ROLE = "/latest/meta-data/iam/security-credentials/"
NUMBERS = itertools.count(1)
EXPIRIES = {}


def log(*words):
    with open(DIR / "log", "a") as file:
        file.write(" ".join(words) + "\n")


def read(name, default=""):
    return (DIR / name).read_text() if (DIR / name).exists() else default


def credentials(key):
    return botocore.credentials.Credentials(key, f"secret/{key}", f"session+{key}/=")


def issue(source):
    key = f"ASIA{next(NUMBERS)}"
    EXPIRIES[key] = int(time.time()) + int(read("lifetime", "3600"))
    log("issued", key, source)
    expiration = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(EXPIRIES[key]))
    return {"AccessKeyId": key, "SecretAccessKey": credentials(key).secret_key, "SessionToken": credentials(key).token, "Expiration": expiration}


def role_document(source):
    session = issue(source)
    return json.dumps({"Code": "Success", "Token": session.pop("SessionToken"), **session})


def verdict(key, is_genuine, *scope):
    is_expired = EXPIRIES.get(key, 0) <= time.time() or key in read("revoked").split()
    outcome = "forged" if not is_genuine else "expired" if is_expired else "accepted"
    log(outcome, key, *scope)
    return outcome


def check_msk_token(token):
    """Returns the token's expiry in milliseconds, or None. Amazon's signer for Python makes the same call to botocore."""
    url = urllib.parse.urlsplit(base64.urlsafe_b64decode(token + "=" * (-len(token) % 4)).decode())
    given = dict(urllib.parse.parse_qsl(url.query))
    key, _, region, _, _ = given["X-Amz-Credential"].split("/")
    signer = botocore.auth.SigV4QueryAuth(credentials(key), "kafka-cluster", region, expires=900)
    request = botocore.awsrequest.AWSRequest("GET", f"https://kafka.{region}.amazonaws.com/", params={"Action": "kafka-cluster:Connect"})
    request.context["timestamp"] = given["X-Amz-Date"]
    signer._modify_request_before_signing(request)
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    signer._inject_signature_to_request(request, signature)
    expected = urllib.parse.urlsplit(request.url)
    is_genuine = "=" not in token and url[:3] == expected[:3] and given.pop("User-Agent", None) and given == dict(urllib.parse.parse_qsl(expected.query))
    if verdict(key, is_genuine, "kafka-cluster", region) != "accepted":
        return None
    return 1000 * min(EXPIRIES[key], calendar.timegm(time.strptime(given["X-Amz-Date"], "%Y%m%dT%H%M%SZ")) + 900)


class Handler(http_stub.Handler):
    protocol_version = "HTTP/1.0"
    content_type = ""

    def handle_request(self):
        self.body = self.read_body()
        if self.headers.get("authorization", "").startswith("AWS4-"):
            return self.verify()
        if self.path == "/msk":
            expiry = check_msk_token(self.body.decode())
            return self.respond(200 if expiry else 403, str(expiry))
        if (DIR / "down").exists():
            return self.respond(503, "")
        text = self.instance() or self.other_sources()
        if text is None and b"AssumeRoleWithWebIdentity" in self.body:
            return self.respond(400, "<ErrorResponse><Error><Code>InvalidIdentityToken</Code><Message>unknown issuer</Message></Error></ErrorResponse>")
        return self.respond(200 if text else 401, text or "", {"x-aws-ec2-metadata-token-ttl-seconds": "21600"})

    def instance(self):
        if (self.command, self.path) == ("PUT", "/latest/api/token"):
            return TOKEN if self.headers.get("x-aws-ec2-metadata-token-ttl-seconds") else None
        if self.headers.get("x-aws-ec2-metadata-token") != TOKEN:
            return None
        if self.path == f"{ROLE}builder":
            return role_document("instance")
        return {ROLE: "builder", "/latest/meta-data/placement/region": "eu-west-1"}.get(self.path)

    def other_sources(self):
        form = dict(urllib.parse.parse_qsl(self.body.decode()))
        if self.path == "/container" and self.headers.get("authorization") == TOKEN:
            return role_document("container")
        if self.path == "/process":
            return json.dumps({"Version": 1, **issue("process")})
        if self.path == "/token" and json.loads(self.body).get("refreshToken") == "refresh":
            return json.dumps({"accessToken": TOKEN, "expiresIn": 3600, "tokenType": "Bearer"})
        if self.path.startswith("/federation/credentials?") and self.headers.get("x-amz-sso_bearer_token") == TOKEN:
            session = {name[0].lower() + name[1:]: value for name, value in issue("sso").items()}
            return json.dumps({"roleCredentials": session | {"expiration": 1000 * EXPIRIES[session["accessKeyId"]]}})
        if form.get("Action") == "AssumeRoleWithWebIdentity" and form["WebIdentityToken"].strip() == TOKEN:
            fields = "".join(f"<{name}>{value}</{name}>" for name, value in issue("web-identity").items())
            return f"<{form['Action']}Response><{form['Action']}Result><Credentials>{fields}</Credentials></{form['Action']}Result></{form['Action']}Response>"
        return None

    def verify(self):
        pattern = r"Credential=([^/]+)/\d+/([^/]+)/([^/]+)/aws4_request, SignedHeaders=([^,]+), Signature=(\w+)"
        key, region, service, names, signature = re.search(pattern, self.headers["authorization"]).groups()
        signer = (botocore.auth.S3SigV4Auth if service == "s3" else botocore.auth.SigV4Auth)(credentials(key), service, region)
        headers = {name: self.headers[name] for name in names.split(";")}
        request = botocore.awsrequest.AWSRequest(self.command, f"http://{self.headers['host']}{self.path}", headers, self.body)
        request.context["timestamp"] = self.headers["x-amz-date"]
        is_genuine = (
            signature == signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
            and headers.get("x-amz-security-token") == credentials(key).token
            and (service != "s3" or headers["x-amz-content-sha256"] == hashlib.sha256(self.body).hexdigest())
        )
        outcome = verdict(key, is_genuine, service, region)
        if outcome != "accepted":
            status, code = (400, "ExpiredToken") if outcome == "expired" else (403, "SignatureDoesNotMatch")
            if "x-amz-target" in self.headers:
                return self.respond(400, json.dumps({"__type": f"{code}Exception", "message": outcome}))
            return self.respond(status, f"<Error><Code>{code}</Code><Message>{outcome}</Message></Error>")
        headers = {name: value for name, value in self.headers.items() if name.lower() != "host"}
        status, content, headers = self.forward(f"http://{MOTO}", self.body, headers)
        return self.respond(status, content, {"etag": headers.get("etag", "")})

    def respond(self, status, body, headers=None):
        super().respond(status, body.encode() if isinstance(body, str) else body, headers)


address = "127.0.0.1"
if (DIR / "server.pem").exists():
    address, context = "0.0.0.0", ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(DIR / "server.pem")
    http_stub.Server(PORT + 1, Handler, context, address).start()
http_stub.Server(PORT, Handler, address=address).serve_forever()
