"""Bases of the plug-ins for commands that read, parse or ship logs."""

import gzip
import itertools
import json
import shutil

from conformance import ScheduledCommand, run

# The last command of `--into`: it appends to the file `taken`, unless FAIL is set.
TAKE = '{ test -z "$FAIL" && cat >>taken; }'


class _Numbered(ScheduledCommand):
    def __init__(self, command, work):
        super().__init__(command, work)
        self.numbers = itertools.count()

    def reset(self):
        shutil.rmtree(self.work)
        self.work.mkdir()

    def new_items(self, rng):
        return [f"item-{next(self.numbers)}" for _ in range(rng.randint(1, 4))]

    def output(self, result):
        """The lines that reached the destination in this run."""
        return result.stdout.splitlines()

    def messages(self, result):
        return [json.loads(line)["message"] for line in self.output(result)]


class _Into(_Numbered):
    """The command line ends with `--into`, and that with TAKE."""

    failures = ("command-fails",)

    def run_once(self, failure):
        return run(self.argv(), cwd=self.work, env=self.env | {"FAIL": failure or ""})

    def output(self, result):
        taken = self.work / "taken"
        lines = taken.read_text().splitlines() if taken.exists() else []
        taken.unlink(missing_ok=True)
        return lines


class _LogFiles(_Numbered):
    """Logs that match `logs/*.log`. They appear at any time, and are rotated and compressed between runs."""

    def reset(self):
        super().reset()
        (self.work / "logs").mkdir()
        (self.work / "logs/app.log").touch()

    def line(self, item):
        return f"{item} {'with a text long enough to identify a file ' * 2}\n"

    def add_input(self, rng):
        log = self.work / "logs" / rng.choice(["app.log", "app.log", "later.log"])
        if log.exists() and rng.random() < 0.4:
            self.rotate(log, compress=rng.random() < 0.5)
        items = self.new_items(rng)
        with log.open("a") as file:
            file.writelines(map(self.line, items))
        return items

    def rotate(self, log, compress):
        older = log.rename(f"{log}-20260101{next(self.numbers):04}")
        if compress:
            older.with_name(older.name + ".gz").write_bytes(gzip.compress(older.read_bytes()))
            older.unlink()

    def tail(self, *options):
        return ["log-tail", "--state", "state", "--until", "end", *options, "logs/*.log"]
