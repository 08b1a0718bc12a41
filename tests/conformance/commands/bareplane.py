"""The item that `bareplane report` delivers is the end of a problem. As in Zabbix, an end counts only while the problem is open."""

import itertools
import json
import re
import shutil

from conformance import ScheduledCommand, require, run

from ._trapper import start_trapper


class Report(ScheduledCommand):
    failures = ("connection-lost", "refused")
    is_sender = True

    def __init__(self, command, work):
        super().__init__(command, work)
        self.server = start_trapper()

    def close(self):
        self.server.shutdown()
        self.server.server_close()

    def reset(self):
        shutil.rmtree(self.work / "state", ignore_errors=True)
        disks = [f"disk{number}" for number in range(80)]
        self.unused, self.full, self.open = iter(disks), set(disks), set(disks)
        self.write_result()
        require(self.run_once(None).status == 0, "the problems were not raised")

    def write_result(self):
        findings = [{"record": "finding", "check": "space", "target": disk, "status": "fail"} for disk in self.full]
        (self.work / "result").write_text("".join(json.dumps(finding) + "\n" for finding in findings))

    def add_input(self, rng):
        freed = list(itertools.islice(self.unused, rng.randint(1, 3)))
        self.full -= set(freed)
        self.write_result()
        return freed

    def argv(self):
        check = ["--host", "cp1", "--name", "space", "--exit-status", "1", "--messages", "/dev/null", "result"]
        return [self.command, "report", "--server", f"127.0.0.1:{self.server.server_address[1]}", "--state", "state", *check, "--", "--tries", "1"]

    def run_once(self, failure):
        self.server.failure, self.server.received = failure, []
        return run(self.argv(), cwd=self.work)

    def delivered(self, result):
        ended = self.open & {re.search(r"disk\d+", value["key"])[0] for value in self.server.received if value["value"] == "ok"}
        self.open -= ended
        return list(ended)
