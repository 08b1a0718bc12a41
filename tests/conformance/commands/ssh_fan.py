"""Needs $SSH_CONFIG, with which every name leads to a running sshd, and a host record in $HOST_RECORD."""

import dataclasses
import json
import os

from conformance import ScheduledCommand, run


class Resume(ScheduledCommand):
    """An item is a new host. It is delivered when the results file has its success."""

    examples = 1
    failures = (*ScheduledCommand.failures, "command-fails", "cut-off")

    def reset(self):
        self.hosts = []
        # Another cluster has the same host names.
        other = [{"record": "ssh-result", "host": f"n{number}", "error": None, "cluster": "other"} for number in range(3)]
        (self.work / "results").write_text("".join(json.dumps(record, separators=(",", ":")) + "\n" for record in other))

    def add_input(self, rng):
        self.hosts.append(json.loads(os.environ["HOST_RECORD"]) | {"name": f"n{len(self.hosts)}"})
        return [self.hosts[-1]["name"]]

    def argv(self):
        # All hosts are one sshd, which drops connections beyond ten that have not logged in.
        return [self.command, "run", "--parallel=4", "--ssh-config", os.environ["SSH_CONFIG"], "--connect-timeout=1m", "--resume", "results", "--"]

    def run_once(self, failure):
        hosts = "".join(json.dumps(host) + "\n" for host in self.hosts)
        command = "false" if failure == "command-fails" else "true"
        result = run([*self.argv(), command], cwd=self.work, stdin=hosts, failure=failure if failure in ScheduledCommand.failures else None)
        with (self.work / "results").open("a") as results:
            results.write(result.stdout[:40] if failure == "cut-off" else result.stdout)
        return dataclasses.replace(result, stdout="", status=-9) if failure == "cut-off" else result

    def delivered(self, result):
        return [record["host"] for record in result.records("ssh-result") if record["error"] is None]
