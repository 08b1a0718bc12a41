import base64
import json
import os
import urllib.request

from conformance import ScheduledCommand


class Events(ScheduledCommand):
    """URL names the server (tests/standins/server.py)."""

    def reset(self):
        # The server cannot forget events, so the state starts after the last one.
        self.run_once(None)

    def add_input(self, rng):
        login = base64.b64encode(f"story:{os.environ['PASSWORD']}".encode()).decode()
        names = [f"event {rng.getrandbits(64)}" for _ in range(rng.randint(1, 3))]
        for name in names:
            event = json.dumps({"what": name}).encode()
            urllib.request.urlopen(urllib.request.Request(f"{os.environ['URL']}/events", event, {"authorization": f"Basic {login}"}))
        return names

    def argv(self):
        return [self.command, "--url", os.environ["URL"], "--user", "story", "--password", "env:PASSWORD", "--state", "events.state"]

    def delivered(self, result):
        return [event["what"] for event in result.records()]
