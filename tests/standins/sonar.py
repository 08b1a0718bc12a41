"""Mock SonarQube: sonar.py PORT TOKEN

Its responses were recorded from a real server (tests/slow-oracles/sonarqube). The first request gets 503, as during
startup, and the second a truncated response. A task's ID names its outcome, which follows one poll as pending and one
as in progress. The project's latest analysis passes the quality gate.
"""

import json
import pathlib
import sys
import urllib.parse

import http_stub

PORT, TOKEN = sys.argv[1:]
RECORDED = pathlib.Path(__file__).parent.parent / "fixtures/sonarqube"
FAULTS = ["503", "cut"]
POLL_COUNTS: dict[str, int] = {}


class Handler(http_stub.Handler):
    is_logged = True

    def replay(self, name: str, **task: str) -> None:
        """Sends the recorded response `name`, overriding these fields of its task."""
        recorded = json.loads((RECORDED / f"{name}.json").read_text())
        if task:
            recorded["body"]["task"].update(task)
        self.respond(recorded["status"], b"" if recorded["body"] is None else recorded["body"])

    def do_GET(self) -> None:
        if FAULTS:
            return self.respond(503) if FAULTS.pop(0) == "503" else self.respond_short({"task": {}})
        if self.headers.get("authorization") != f"Bearer {TOKEN}":
            return self.replay("no-token")
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query))
        # Behind a proxy the server may have a path prefix.
        path = url.path.removeprefix("/sonar")
        if path == "/api/ce/task":
            return self.task(query["id"])
        if path == "/api/qualitygates/project_status":
            gates = {"shop": "good", "new": "unjudged", "secret": "no-permission"}
            return self.replay(query.get("analysisId") or gates.get(query["projectKey"], "no-project"))
        return self.respond(404, {"errors": [{"msg": f"Unknown url : {url.path}"}]})

    def task(self, name: str) -> None:
        if name not in ["good", "bad", "unjudged", "failed", "canceled", "endless"]:
            return self.replay("no-task")
        POLL_COUNTS[name] = POLL_COUNTS.get(name, 0) + 1
        if name == "endless" or POLL_COUNTS[name] <= 2:
            return self.replay("pending" if POLL_COUNTS[name] == 1 else "busy", id=name)
        if name in ["failed", "canceled"]:
            return self.replay(name, id=name)
        return self.replay("ended", id=name, analysisId=name)


http_stub.Server(PORT, Handler).serve_forever()
