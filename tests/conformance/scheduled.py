"""The law of commands that keep `--state`, or run from cron or a CI schedule."""

from abc import abstractmethod
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from random import Random
from typing import ClassVar

from .plugin import Plugin, require
from .process import Result, run


class ScheduledCommand(Plugin):
    """A source of items, and the destination at which they are counted."""

    laws = ("exactly_once",)
    # The ways in which `run_once` can fail to deliver. It knows these two; a plug-in adds its own.
    failures: ClassVar[tuple[str, ...]] = ("full-disk", "closed-pipe")
    # The statuses of a run whose output works.
    statuses: ClassVar[tuple[int, ...]] = (0,)
    # True if a run delivers only the newest item, as with the newest tag of an image.
    delivers_only_latest: ClassVar[bool] = False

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
        pending: Counter[str] = Counter()
        for number, kind in enumerate(schedule, 1):
            if kind != "idle":
                added = self.add_input(rng)
                require(added, "the plug-in added no input")
                pending = Counter(added[-1:]) if self.delivers_only_latest else pending + Counter(added)
            failure = kind if kind in self.failures else None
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
