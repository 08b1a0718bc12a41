"""Needs ELASTIC, the URL of a server with TLS by ELASTIC_CA, and the PASSWORD of its users."""

import json
import os
import shlex
import uuid
from collections import Counter

from conformance import require, run

from ._logs import _LogFiles, _Numbered


class _Shipped(_Numbered):
    examples = 1
    failures = ("server-down", "wrong-password")

    def reset(self):
        super().reset()
        self.index, self.stored, self.events = f"logs-{uuid.uuid4().hex}", Counter(), ""

    def server(self, failure=None):
        url = "https://127.0.0.1:1" if failure == "server-down" else os.environ["ELASTIC"]
        password = "env:WRONG" if failure == "wrong-password" else "env:PASSWORD"
        return ["--url", url, "--ca-file", os.environ["ELASTIC_CA"], "--user", "admin", "--password", password, "--index", self.index]

    def ship(self, failure):
        return [self.command, *self.server(failure), *(["--retry-timeout", "0s"] if failure else [])]

    def run_once(self, failure):
        events, self.events = self.events, ""
        return run(self.argv(failure), cwd=self.work, env={"WRONG": "not-the-password"}, stdin=events)

    def delivered(self, result):
        curl = ["curl", "-sSf", "--cacert", os.environ["ELASTIC_CA"], "-u", f"admin:{os.environ['PASSWORD']}"]
        url = f"{os.environ['ELASTIC']}/{self.index}*"
        found = run([*curl, "-w", "\n", f"{url}/_refresh", f"{url}/_search?size=1000"])
        require(found.status == 0, f"the search failed{found}")
        stored = Counter(hit["_source"]["message"].split()[0] for hit in found.records()[-1]["hits"]["hits"])
        new, self.stored = stored - self.stored, stored
        return list(new.elements())


class Spool(_Shipped):
    """The source gives each event once, also to a run that fails."""

    is_sender = True

    def add_input(self, rng):
        items = self.new_items(rng)
        self.events = "".join(json.dumps({"message": item}) + "\n" for item in items)
        return items

    def argv(self, failure=None):
        return [*self.ship(failure), "--spool", "spool"]


class AfterLogTail(_Shipped, _LogFiles):
    def argv(self, failure=None):
        return self.tail("--into", f"log-parse --checkpoint parsed | {shlex.join(self.ship(failure))}")
