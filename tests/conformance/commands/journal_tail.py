"""Needs journalctl, and systemd-journal-remote to write the journal."""

import subprocess
from datetime import UTC, datetime

from ._logs import TAKE, _Into, _Numbered

START_US = 1_767_225_600_000_000


class Stdout(_Numbered):
    # journalctl finds no entry in the first run.
    statuses = (0, 1)

    def reset(self):
        super().reset()
        (self.work / "journal").mkdir()
        self.now_us = START_US

    def append(self, messages):
        entries = ""
        for message in messages:
            self.now_us += 1_000_000
            entries += f"__REALTIME_TIMESTAMP={self.now_us}\n__MONOTONIC_TIMESTAMP={self.now_us - START_US}\n_BOOT_ID={7:032x}\nMESSAGE={message}\n\n"
        command = ["/lib/systemd/systemd-journal-remote", f"--output={self.work}/journal/node.journal", "-"]
        subprocess.run(command, input=entries, text=True, capture_output=True, check=True)

    def add_input(self, rng):
        items = self.new_items(rng)
        self.append(items)
        return items

    def argv(self):
        return [self.command, "--directory", "journal", "--state", "state", "--until", "end"]

    def delivered(self, result):
        return self.messages(result)


class Into(_Into, Stdout):
    def argv(self):
        return [*super().argv(), "--into", TAKE]


class SinceNow(Stdout):
    """Each run gives the time at which it starts."""

    statuses = (0,)

    def reset(self):
        super().reset()
        self.append(["old"])

    def argv(self):
        self.now_us += 1_000_000
        return [*super().argv(), "--since", datetime.fromtimestamp(self.now_us / 1e6, UTC).isoformat()]


class SinceNowInto(_Into, SinceNow):
    def argv(self):
        return [*super().argv(), "--into", TAKE]
