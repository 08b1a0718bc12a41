"""Reads a controller of its own, whose log grows, is cleared, and fails in parts."""

import itertools

from standins import http_stub

from conformance import require

from ._hardware_log import _HardwareLog

ROOT = "/redfish/v1"
LOG = f"{ROOT}/Systems/1/LogServices/Sel"


def link(path):
    return {"@odata.id": path}


class Controller(http_stub.Handler):
    def do_GET(self):
        entries = {f"{LOG}/Entries/{entry['Id']}": entry for entry in self.server.entries}
        tree = entries | {
            ROOT: {"Systems": link(f"{ROOT}/Systems")},
            f"{ROOT}/Systems": {"Members": [link(f"{ROOT}/Systems/1")]},
            f"{ROOT}/Systems/1": {"Name": "cp1", "Status": {"Health": "OK"}, "LogServices": link(f"{ROOT}/Systems/1/LogServices")},
            f"{ROOT}/Systems/1/LogServices": {"Members": [link(LOG)]},
            LOG: {"Name": "Sel", "Entries": link(f"{LOG}/Entries")},
            f"{LOG}/Entries": {"Members": [link(path) for path in entries]},
        }
        path = self.path.rstrip("/")
        status = self.server.faults.get(path, 200 if path in tree else 404)
        self.respond(status, tree[path] | link(path) if status == 200 else {})


class RedfishMetrics(_HardwareLog):
    laws = (*_HardwareLog.laws, "partial_reads_repeat_nothing", "cleared_log_without_clock")
    field = "message"

    def __init__(self, command, work):
        super().__init__(command, work)
        self.numbers = itertools.count()
        self.env["PASSWORD"] = "secret"
        self.server = http_stub.Server(0, Controller).start()

    def close(self):
        self.server.shutdown()
        self.server.server_close()

    def reset(self):
        (self.work / "state").unlink(missing_ok=True)
        self.server.entries, self.server.faults = [], {}

    def add_input(self, rng, created="2026-03-01T12:00:00Z"):
        messages = [f"event {next(self.numbers)}" for _ in range(rng.randint(2, 3))]
        for message in messages:
            self.server.entries.append({"Id": str(len(self.server.entries) + 1), "Created": created, "Message": message})
        return messages

    def argv(self):
        login = ["--auth", "basic", "--user", "monitor", "--password", "env:PASSWORD", "--tries", "1"]
        return [self.command, "--target", f"cp1=http://127.0.0.1:{self.server.server_port}", *login, "--groups", "system,logs", "--state", "state"]

    def partial_reads_repeat_nothing(self, rng):
        """Entries that one run cannot read are not new to the next."""
        self.reset()
        self.add_input(rng)
        self.run_once(None)
        for fault in ({f"{LOG}/Entries/1": 500}, {f"{LOG}/Entries": 404}, {f"{ROOT}/Systems/1": 500}):
            self.server.faults = fault
            self.run_once(None)
            self.server.faults = {}
            result = self.run_once(None)
            require(result.status == 0 and not self.delivered(result), f"after {fault}, entries are delivered again{result}")

    def cleared_log_without_clock(self, rng):
        """A new entry with the ID and time of a deleted one is delivered."""
        self.reset()
        created = rng.choice([None, "1970-01-01T00:00:00Z", "2000-01-01T00:00:07Z"])
        for _ in range(2):
            self.server.entries = []
            added = self.add_input(rng, created)
            result = self.run_once(None)
            require(self.delivered(result) == added, f"{added} are not delivered{result}")
