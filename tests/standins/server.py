"""A small server for stories: server.py PORT USER PASSWORD [FAULT…]

/health answers {"disk_percent": N}, /events?after=N what happened since, /objects/NAME keeps JSON (GET, PUT,
DELETE) and adds a field of its own. Who does not say who he is gets 401. Each FAULT is the answer to one
request, before all others: a status (429 with Retry-After: 0), or `cut`, an answer that breaks off.
PUT /health and POST /events change what it says.
"""

import base64
import json
import sys
import urllib.parse

import http_stub

PORT, USER, PASSWORD, *FAULTS = sys.argv[1:]
LOGIN = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
HEALTH = {"disk_percent": 12}
EVENTS: list[dict] = []
OBJECTS: dict[str, dict] = {}


class Handler(http_stub.Handler):
    is_logged = True

    def handle_request(self) -> None:
        content = self.read_body()
        url = urllib.parse.urlsplit(self.path)
        name = urllib.parse.unquote(url.path.removeprefix("/objects/"))
        if FAULTS:
            fault = FAULTS.pop(0)
            return self.respond_short("half") if fault == "cut" else self.respond(int(fault), "no", {"retry-after": "0"} if fault == "429" else {})
        if self.headers.get("authorization") != LOGIN:
            return self.respond(401, "who are you?")
        match self.command, url.path:
            case "GET", "/health":
                return self.respond(200, HEALTH)
            case "PUT", "/health":
                HEALTH.update(json.loads(content))
                return self.respond(200, None)
            case "GET", "/events":
                after = int(urllib.parse.parse_qs(url.query)["after"][0])
                return self.respond(200, EVENTS[after:])
            case "POST", "/events":
                EVENTS.append({"id": len(EVENTS) + 1, **json.loads(content)})
                return self.respond(201, None)
            case "PUT", _:
                OBJECTS[name] = {**json.loads(content), "uid": name}
                return self.respond(200, None)
        if name not in OBJECTS:
            return self.respond(404, "not found")
        return self.respond(200, OBJECTS.pop(name) if self.command == "DELETE" else OBJECTS[name])


http_stub.Server(PORT, Handler).serve_forever()
