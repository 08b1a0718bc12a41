"""The laws of commands that keep `--state`, or run from cron or a CI schedule."""

from abc import abstractmethod
from collections import Counter
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from random import Random
from typing import ClassVar

from .plugin import Plugin, require
from .process import Result, beside_slow_run, on_full_disk, run, under


class ScheduledCommand(Plugin):
    """A source of items, and the destination at which they are counted."""

    laws: ClassVar[tuple[str, ...]] = ("exactly_once", "overlap", "full_disk", "long_outage")
    single_example_laws = ("overlap", "full_disk", "long_outage")
    # The ways in which `run_once` can fail to deliver. It knows these two; a plug-in adds its own.
    failures: ClassVar[tuple[str, ...]] = ("full-disk", "closed-pipe")
    # The statuses of a run whose output works.
    statuses: ClassVar[tuple[int, ...]] = (0,)
    # True if a run delivers only the newest item, as with the newest tag of an image.
    delivers_only_latest: ClassVar[bool] = False
    # True if the destination is a server, which must get its items even while the local disk is full.
    is_sender: ClassVar[bool] = False

    @abstractmethod
    def reset(self) -> None:
        """Empties source and destination, and deletes the state."""

    @abstractmethod
    def add_input(self, rng: Random) -> list[str]:
        """Adds one or more items to the source; returns a unique name for each, oldest first."""

    @abstractmethod
    def argv(self) -> Sequence[str | Path]:
        """Returns the line of the crontab."""

    @abstractmethod
    def delivered(self, result: Result) -> list[str]:
        """Returns the items that reached the destination in this run, with repeats."""

    def run_once(self, failure: str | None) -> Result:
        return run(self.argv(), cwd=self.work, env=self.env, failure=failure)

    def exactly_once(self, rng: Random) -> None:
        """Over runs without input, with input and after a failed output, each item is delivered once."""
        self.reset()
        schedule = ["idle", "input", "idle"]
        for fault in rng.sample(self.failures, len(self.failures)):
            # The run after a failure may find more input, or fail too.
            schedule += [fault, *rng.choice([["idle"], ["input"], [rng.choice(self.failures), "idle"]])]
        schedule += ["idle", "input", "input"]
        self.follow(schedule, rng)

    def overlap(self, rng: Random) -> None:
        """A run that starts before the last one has ended waits or ends with status 3. Each item is delivered once."""
        self.reset()
        self.follow(["idle", "input", "overlap", "idle", "input"], rng)

    def long_outage(self, rng: Random) -> None:
        """Nothing is lost or repeated after more failed runs than any queue of fixed length has held."""
        self.reset()
        self.follow(["idle", *[self.failures[0]] * 17, "idle", "input"], rng)

    def full_disk(self, rng: Random) -> None:
        """A run that can write no file loses nothing, and reports it if its items will be repeated. A sender still sends."""
        self.reset()
        self.follow(["idle", "input"], rng)
        added = self.add_input(rng)
        expected = Counter(added[-1:] if self.delivers_only_latest else added)
        with under(on_full_disk, self.command):
            result = self.run_once(None)
        delivered = Counter(self.delivered(result))
        require(delivered == expected or not self.is_sender, f"nothing was sent from a full disk{result}")
        following = self.run_once(None)
        delivered_later = Counter(self.delivered(following))
        require(following.status in self.statuses, f"the run after a full disk fails{result}{following}")
        require(delivered | delivered_later == expected, f"{list(expected)} were not delivered as such{result}{following}")
        require(result.status != 0 or not delivered_later, f"a run that was not recorded has status 0{result}{following}")
        self.follow(["idle", "input"], rng)

    def follow(self, schedule: list[str], rng: Random) -> None:
        """Makes a run for each entry: `idle`, or after new input `input`, `overlap` or one of `failures`."""
        pending: Counter[str] = Counter()
        for number, kind in enumerate(schedule, 1):
            if kind != "idle":
                added = self.add_input(rng)
                require(added, "the plug-in added no input")
                pending = Counter(added[-1:]) if self.delivers_only_latest else pending + Counter(added)
            failure = kind if kind in self.failures else None
            with under(beside_slow_run, self.command) if kind == "overlap" else nullcontext():
                result = self.run_once(failure)
            where = f"after the runs {schedule[:number]}"
            delivered = Counter(self.delivered(result))
            require(not delivered - pending, f"{where}: delivered again, or never added: {list(delivered - pending)}{result}")
            pending -= delivered
            if failure is None:
                require(result.status in self.statuses, f"{where}: unexpected status{result}")
                require(not pending, f"{where}: not delivered: {list(pending)}{result}")
            else:
                require(pending, f"{where}: the plug-in's failure did not stop the delivery{result}")
                # A command ends quietly when its reader has gone (bareplane(7), PIPES).
                require(result.status != 0 or failure == "closed-pipe", f"{where}: a failed output has status 0{result}")
