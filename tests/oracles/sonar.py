"""Stands in for SonarQube: sonar.py PORT TOKEN

Its answers were recorded from a real one (tests/slow-oracles/sonarqube). The first request meets a server that is
starting, the second an answer that breaks off. A task is called after what becomes of it; it is waiting and worked
at before. The project's last analysis is a good one.
"""

import http.server
import json
import pathlib
import sys
import urllib.parse

PORT, TOKEN = sys.argv[1:]
RECORDED = pathlib.Path(__file__).parent.parent / "fixtures/sonarqube"
FAULTS = ["503", "cut"]
LOOKS: dict[str, int] = {}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, form: str, *words: object) -> None:
        print(form % words, flush=True)

    def give(self, status: int, body: object = None, cut: int = 0) -> None:
        text = b"" if body is None else json.dumps(body).encode()
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(text) + cut))
        self.end_headers()
        self.wfile.write(text)
        self.close_connection = bool(cut)

    def say(self, name: str, **task: str) -> None:
        """What the real one said; of a task with these fields."""
        recorded = json.loads((RECORDED / f"{name}.json").read_text())
        if task:
            recorded["body"]["task"].update(task)
        self.give(recorded["status"], recorded["body"])

    def do_GET(self) -> None:
        if FAULTS:
            return self.give(503) if FAULTS.pop(0) == "503" else self.give(200, {"task": {}}, cut=100)
        if self.headers.get("authorization") != f"Bearer {TOKEN}":
            return self.say("no-token")
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        # Behind a proxy its name may be a path.
        path = url.path.removeprefix("/sonar")
        if path == "/api/ce/task":
            return self.task(query["id"])
        if path == "/api/qualitygates/project_status":
            gates = {"shop": "good", "new": "unjudged", "secret": "no-permission"}
            return self.say(query.get("analysisId") or gates.get(query["projectKey"], "no-project"))
        return self.give(404, {"errors": [{"msg": f"Unknown url : {url.path}"}]})

    def task(self, name: str) -> None:
        if name not in ["good", "bad", "unjudged", "failed", "canceled", "endless"]:
            return self.say("no-task")
        LOOKS[name] = LOOKS.get(name, 0) + 1
        if name == "endless" or LOOKS[name] <= 2:
            return self.say("pending" if LOOKS[name] == 1 else "busy", id=name)
        if name in ["failed", "canceled"]:
            return self.say(name, id=name)
        return self.say("ended", id=name, analysisId=name)


http.server.ThreadingHTTPServer(("127.0.0.1", int(PORT)), Handler).serve_forever()
