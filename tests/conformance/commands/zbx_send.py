import itertools
import json
import shutil

from conformance import ScheduledCommand, run

from ._trapper import start_trapper


class _ZbxSend(ScheduledCommand):
    def __init__(self, command, work):
        super().__init__(command, work)
        self.numbers = itertools.count()
        self.server = start_trapper()

    def close(self):
        self.server.shutdown()
        self.server.server_close()

    def reset(self):
        shutil.rmtree(self.work / "spool", ignore_errors=True)
        self.lines = []

    def argv(self):
        return [self.command, "--server", f"127.0.0.1:{self.server.server_address[1]}", "--tries", "1", "--spool", "spool"]

    def run_once(self, failure):
        self.server.failure, self.server.received = failure, []
        lines, self.lines = self.lines, []
        output_failure = failure if failure in ScheduledCommand.failures else None
        return run(self.argv(), cwd=self.work, stdin="".join(json.dumps(line) + "\n" for line in lines), failure=output_failure)


class Values(_ZbxSend):
    failures = ("connection-lost", "refused")
    is_sender = True

    def add_input(self, rng):
        names = [f"value {next(self.numbers)}" for _ in range(rng.randint(1, 4))]
        self.lines += [{"host": "cp1", "key": f"item[{rng.randrange(2)}]", "value": name} for name in names]
        return names

    def delivered(self, result):
        return [value["value"] for value in self.server.received]


class ValuesBeforeTheirDiscovery(Values):
    """The run ends at a bad line, before it could wait for the items."""

    failures = ("no-items",)

    def argv(self):
        return [*super().argv(), "--discovery-timeout", "1m"]

    def run_once(self, failure):
        self.lines += [{"host": "cp1"}] if failure else []
        return super().run_once(failure)


class ReportsOfUnknownItems(_ZbxSend):
    statuses = (0, 1)

    def add_input(self, rng):
        keys = [f"unknown[{next(self.numbers)}]" for _ in range(rng.randint(1, 3))]
        self.lines += [{"host": "cp1", "key": key, "value": 1} for key in ["known", *keys]]
        return keys

    def delivered(self, result):
        return [item["key"] for item in result.records("zabbix-item")]
