"""Mock Redfish BMC for end-to-end tests: bmc.py PORT [NAME=VALUE…]

Serves a saved Redfish tree (tree=DIR) or a generated one, and reproduces the faults of real BMCs:
  user, password    the accepted credentials [root, calvin]
  sessions=N        at most N sessions; further logins get 503, as with iDRAC
  expire=N          a session expires after N requests
  expand=no|500     $expand is not advertised; or it is, and fails
  basic=no          Basic authentication is rejected, so a session is required
  hang=PATH         this resource never responds
  broken=PATH       its response is truncated; html=PATH returns a web page; busy=PATH returns 503 twice
  page=N            collections have pages of N members
  shuffle=yes       the order of members changes with each request
  single=yes        serves one connection at a time; the others wait
  delay=SECONDS     delays each response
  tls=PREFIX        serves HTTPS with PREFIX.pem and PREFIX.key; clients=FILE requires a certificate of that CA
  ciphers=LIST      with tls: only TLS 1.2 with these ciphers of OpenSSL
  root=closed       the service root needs a login too
  listen=ADDRESS    the address to listen on [127.0.0.1]

A PUT of JSON to a resource updates those fields. GET /counts returns statistics:
{"sessions": open sessions, "logins": N, "requests": N, "most": peak concurrent connections}.
"""

import base64
import json
import os
import random
import secrets
import ssl
import sys
import threading
import time
import urllib.parse

import http_stub

OPTIONS = dict(arg.split("=", 1) for arg in sys.argv[2:])
USER, PASSWORD = OPTIONS.get("user", "root"), OPTIONS.get("password", "calvin")
BASIC_AUTH = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
ROOT = "/redfish/v1"
SESSIONS: dict[str, int] = {}
COUNTS = {"logins": 0, "requests": 0, "most": 0}
BUSY = {OPTIONS.get("busy", ""): 2}
LOCK = threading.Lock()
CONNECTION_LOCK = threading.Lock()


def link(path: str) -> dict:
    return {"@odata.id": ROOT + path}


def collection(path: str, members: list[str]) -> dict:
    return {**link(path), "Members": [link(f"{path}/{name}") for name in members], "Members@odata.count": len(members)}


def generate_tree() -> dict[str, dict]:
    """Builds the tree of a server with two chassis and 86 sensors."""
    ok = {"State": "Enabled", "Health": "OK"}
    tree: dict[str, dict] = {
        "": {"Chassis": link("/Chassis"), "Systems": link("/Systems"), "Managers": link("/Managers")},
        "/Chassis": collection("/Chassis", ["main", "fans"]),
        "/Systems": collection("/Systems", ["1"]),
        "/Systems/1": {"Name": "web1", "PowerState": "On", "Status": ok, "LogServices": link("/Systems/1/LogServices")},
        "/Systems/1/LogServices": collection("/Systems/1/LogServices", ["Sel"]),
        "/Systems/1/LogServices/Sel": {"Name": "Sel", "Entries": link("/Systems/1/LogServices/Sel/Entries")},
        "/Managers": collection("/Managers", ["bmc"]),
        "/Managers/bmc": {"Name": "BMC", "Status": ok},
    }
    for chassis, count in (("main", 70), ("fans", 16)):
        path = f"/Chassis/{chassis}"
        tree[path] = {"Name": chassis, "Status": ok, "Sensors": link(f"{path}/Sensors")}
        tree[f"{path}/Sensors"] = collection(f"{path}/Sensors", [f"s{n}" for n in range(count)])
        for n in range(count):
            kind = ("Temperature", "Cel", 20 + n % 40) if n % 2 else ("Power", "W", 100 + n)
            reading = dict(zip(("ReadingType", "ReadingUnits", "Reading"), kind, strict=True))
            limits = {"Thresholds": {"UpperCritical": {"Reading": 70 if n % 2 else 900}}}
            tree[f"{path}/Sensors/s{n}"] = {"Name": f"Sensor {n}", "Status": ok, **reading, **limits}
    entries = "/Systems/1/LogServices/Sel/Entries"
    tree[entries] = collection(entries, [str(n) for n in range(1, 41)])
    for n in range(1, 41):
        entry = {"Id": str(n), "Created": f"2026-01-02T03:04:{n:02}+01:00", "Severity": "Warning", "Message": f"event {n}"}
        tree[f"{entries}/{n}"] = entry
    for path, resource in tree.items():
        resource.update(link(path))
    return tree


def load_tree(directory: str) -> dict[str, dict]:
    tree = {}
    for parent, _, files in os.walk(directory):
        if "index.json" in files:
            with open(os.path.join(parent, "index.json"), encoding="utf-8") as file:
                tree[parent.removeprefix(directory).rstrip("/")] = json.load(file)
    return tree


TREE = load_tree(OPTIONS["tree"].rstrip("/")) if "tree" in OPTIONS else generate_tree()
TREE[""]["Links"] = {"Sessions": link("/SessionService/Sessions")}
if OPTIONS.get("expand") != "no":
    TREE[""]["ProtocolFeaturesSupported"] = {"ExpandQuery": {"NoLinks": True, "Levels": True, "MaxLevels": 2}}


def expand_links(value: object, levels: int) -> object:
    """Replaces links with their resources, `levels` deep, as $expand does; leaves `Links` unexpanded."""
    if isinstance(value, list):
        return [expand_links(item, levels) for item in value]
    if not isinstance(value, dict):
        return value
    path = value.get("@odata.id", "").removeprefix(ROOT).rstrip("/")
    if set(value) == {"@odata.id"}:
        return expand_links(TREE[path], levels - 1) if levels and path in TREE else value
    return {name: item if name == "Links" else expand_links(item, levels) for name, item in value.items()}


class Handler(http_stub.Handler):
    is_logged = True
    content_type = ""

    def setup(self) -> None:
        super().setup()
        if "single" in OPTIONS:
            CONNECTION_LOCK.acquire()
        with LOCK:
            COUNTS["open"] = COUNTS.get("open", 0) + 1
            COUNTS["most"] = max(COUNTS["most"], COUNTS["open"])

    def finish(self) -> None:
        super().finish()
        with LOCK:
            COUNTS["open"] -= 1
        if "single" in OPTIONS:
            CONNECTION_LOCK.release()

    def is_authenticated(self) -> bool:
        token = self.headers.get("x-auth-token")
        if token is None:
            return OPTIONS.get("basic") != "no" and self.headers.get("authorization") == BASIC_AUTH
        with LOCK:
            if token not in SESSIONS:
                return False
            SESSIONS[token] += 1
            if SESSIONS[token] > int(OPTIONS.get("expire", 1 << 30)):
                del SESSIONS[token]
                return False
        return True

    def do_POST(self) -> None:
        credentials = json.loads(self.read_body())
        with LOCK:
            COUNTS["requests"] += 1
            COUNTS["logins"] += 1
        if (credentials.get("UserName"), credentials.get("Password")) != (USER, PASSWORD):
            return self.respond(401, {"error": {"message": "no"}})
        with LOCK:
            if len(SESSIONS) >= int(OPTIONS.get("sessions", 1 << 30)):
                return self.respond(503, {"error": {"message": "RAC0218: The maximum number of user sessions is reached."}})
            token = secrets.token_hex(8)
            SESSIONS[token] = 0
        location = f"https://bmc.invalid{ROOT}/SessionService/Sessions/{token}"
        return self.respond(201, {"Id": token}, {"x-auth-token": token, "location": location})

    def do_PUT(self) -> None:
        path = self.path.removeprefix(ROOT)
        TREE[path].update(json.loads(self.read_body()))
        return self.respond(200, {})

    def do_DELETE(self) -> None:
        with LOCK:
            COUNTS["requests"] += 1
            session = SESSIONS.pop(self.path.rsplit("/", 1)[1], None)
        self.respond(200 if session is not None else 404, {})

    def do_GET(self) -> None:
        if self.path == "/counts":
            return self.respond(200, {**COUNTS, "sessions": len(SESSIONS)})
        time.sleep(float(OPTIONS.get("delay", 0)))
        with LOCK:
            COUNTS["requests"] += 1
        url = urllib.parse.urlsplit(self.path)
        path, query = url.path.removeprefix(ROOT).rstrip("/"), urllib.parse.parse_qs(url.query)
        if (path or "root" in OPTIONS) and not self.is_authenticated():
            return self.respond(401, {"error": {"message": "who are you?"}})
        if path == OPTIONS.get("hang"):
            time.sleep(3600)
        with LOCK:
            if BUSY.get(path or "-", 0) > 0:
                BUSY[path] -= 1
                return self.respond(503, {"error": {"message": "busy"}}, {"retry-after": "0"})
        if path == OPTIONS.get("html"):
            return self.respond(200, b"<html>Please log in</html>")
        if path not in TREE:
            return self.respond(404, {"error": {"message": "no such resource"}})
        resource = dict(TREE[path])
        if "$expand" in query:
            if OPTIONS.get("expand") == "500":
                return self.respond(500, {"error": {"message": "GeneralError"}})
            levels = int(query["$expand"][0].partition("$levels=")[2].rstrip(")") or 1)
            resource = {name: expand_links(value, levels) for name, value in resource.items()}
        if isinstance(resource.get("Members"), list):
            members = list(resource["Members"])
            size, skip = int(OPTIONS.get("page", 1 << 30)), int(query.get("$skip", ["0"])[0])
            if "shuffle" in OPTIONS:
                # With paging, the order must be the same for all pages.
                random.Random(path if "page" in OPTIONS else None).shuffle(members)
            resource["Members"] = members[skip : skip + size]
            if skip + size < len(members):
                resource["Members@odata.nextLink"] = f"{ROOT}{path}?$skip={skip + size}"
        return self.respond(200, resource, is_truncated=path == OPTIONS.get("broken"))


context = None
if "tls" in OPTIONS:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(OPTIONS["tls"] + ".pem", OPTIONS["tls"] + ".key")
    if "ciphers" in OPTIONS:
        context.maximum_version = ssl.TLSVersion.TLSv1_2
        context.set_ciphers(OPTIONS["ciphers"])
    if "clients" in OPTIONS:
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(OPTIONS["clients"])
http_stub.Server(sys.argv[1], Handler, context, OPTIONS.get("listen", "127.0.0.1")).serve_forever()
