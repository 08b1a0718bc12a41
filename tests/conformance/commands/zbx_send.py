"""Sends to a trapper of its own, which can fail at will and, unlike Zabbix, does not hide repeated values."""

import itertools
import json
import shutil
import socketserver
import struct
import threading

from conformance import ScheduledCommand, run


class Trapper(socketserver.StreamRequestHandler):
    def handle(self):
        _, length, _ = struct.unpack("<5sII", self.rfile.read(13))
        values = json.loads(self.rfile.read(length))["data"]
        if self.server.failure == "connection-lost":
            return
        accepted = [value for value in values if not value["key"].startswith("unknown") and self.server.failure != "no-items"]
        reply = {"response": "failed", "info": "the server is starting"}
        if self.server.failure != "refused":
            # zbx-send probes for unknown items with entries that have no value.
            self.server.received += [value["value"] for value in accepted if "value" in value]
            info = f"processed: {len(accepted)}; failed: {len(values) - len(accepted)}; total: {len(values)}; seconds spent: 0.1"
            reply = {"response": "success", "info": info}
        body = json.dumps(reply).encode()
        self.wfile.write(struct.pack("<5sII", b"ZBXD\1", len(body), 0) + body)


class _ZbxSend(ScheduledCommand):
    def __init__(self, command, work):
        super().__init__(command, work)
        self.numbers = itertools.count()
        self.server = socketserver.TCPServer(("127.0.0.1", 0), Trapper)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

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
        return self.server.received


class ValuesBeforeTheirDiscovery(Values):
    """The run ends at a bad line, before it could wait for the items."""

    failures = ("no-items",)

    def argv(self):
        return [*super().argv(), "--await-items", "1m"]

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
