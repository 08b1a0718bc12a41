"""Runs tests side by side as far as the machine carries them, and retries failed ones alone."""

import dataclasses
import math
import re
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

import sandbox
from admission import in_start_order, next_admitted
from header import Test, load

SKIPPED = 77
# The status of a stage whose predecessor has saved nothing on this machine.
NEEDS_PREDECESSOR = 78
PROGRESS_SECONDS = 60


@dataclass(frozen=True)
class Result:
    test: Test
    # `retrying` is a first failure; the test has another result later.
    # `blocked` is a stage whose predecessor has not passed, and `postponed` a test for which no time was left.
    outcome: Literal["passed", "skipped", "failed", "flaky", "retrying", "blocked", "postponed"]
    # None for a test that was not started.
    exit: sandbox.Exit | None = None
    # For a flaky test, the log of the attempt that failed.
    log: Path | None = None
    # The name of each part that a passing test left out, and the reason (`is_supplied` in tests/e2e/lib.sh).
    skipped_parts: Sequence[tuple[str, str]] = ()
    retries: int = 0


def read_skipped_parts(log: Path) -> list[tuple[str, str]]:
    return re.findall(r"(?m)^skipped part: (.+?): (.*)$", log.read_text(encoding="utf-8", errors="replace"))


@dataclass
class Scheduler:
    directory: Path
    logs: Path
    capacity: float
    max_running: int
    timeout: float
    retries: bool
    # The time of the monotonic clock after which no test is started.
    deadline: float = math.inf
    cancelled: threading.Event = field(default_factory=threading.Event)

    def run(self, tests: Sequence[Test]) -> Iterator[Result]:
        """Runs the tests in rounds, each stage after its predecessor. That is added if the stage finds no saved disks."""
        pending = {test.name: test for test in tests}
        outcomes: dict[str, str] = {}
        while pending and not self.cancelled.is_set():
            ready = [test for test in pending.values() if test.after not in pending]
            runnable = []
            for test in ready:
                del pending[test.name]
                predecessor = outcomes.get(test.after or "", "passed")
                if predecessor in ("passed", "flaky"):
                    runnable.append(test)
                else:
                    result = Result(test, "postponed" if predecessor == "postponed" else "blocked")
                    outcomes[test.name] = result.outcome
                    yield result
            for result in self.run_round(runnable, set(outcomes)):
                if result.outcome == "blocked" and result.test.after:
                    pending |= {test.name: test for test in [*load(self.directory, [result.test.after]), result.test]}
                else:
                    outcomes[result.test.name] = result.outcome
                    yield result

    def run_round(self, tests: Sequence[Test], finished: set[str]) -> Iterator[Result]:
        """Runs independent tests. A stage is `blocked` if it needs a predecessor that is not among the finished tests."""
        failures: dict[str, Result] = {}
        waiting = in_start_order(tests)
        for test, ended, log in self.attempts(waiting, "log"):
            if ended.status in (0, SKIPPED):
                yield Result(test, "passed" if ended.status == 0 else "skipped", ended, log, read_skipped_parts(log))
            elif ended.status == NEEDS_PREDECESSOR and test.after and test.after not in finished:
                log.unlink()
                yield Result(test, "blocked")
            elif self.retries:
                failures[test.name] = Result(test, "retrying", ended, log)
                yield failures[test.name]
            else:
                yield Result(test, "failed", ended, log)
        yield from (Result(test, "postponed") for test in waiting)
        alone = [dataclasses.replace(failure.test, weight=math.inf, shares=None) for failure in failures.values()]
        if self.cancelled.is_set():
            return
        for test, ended, log in self.attempts(alone, "retry.log"):
            first = failures[test.name]
            if ended.status == 0:
                yield Result(first.test, "flaky", ended, first.log, read_skipped_parts(log), retries=1)
            else:
                yield Result(first.test, "failed", ended, log, retries=1)
        yield from (dataclasses.replace(failures[test.name], outcome="failed") for test in alone)

    def attempts(self, waiting: list[Test], suffix: str) -> Iterator[tuple[Test, sandbox.Exit, Path]]:
        """Runs the waiting tests. Those for which no time is left stay in the list."""
        running: dict[Future[tuple[sandbox.Exit, sandbox.Sandbox | None]], tuple[Test, Path]] = {}
        idle: defaultdict[str | None, list[sandbox.Sandbox]] = defaultdict(list)
        with ThreadPoolExecutor(self.max_running) as pool:
            while running or (waiting and time.monotonic() < self.deadline):
                while len(running) < self.max_running and (test := self.admit(waiting, [test for test, _ in running.values()])):
                    waiting.remove(test)
                    box = idle[test.shares].pop() if idle[test.shares] else sandbox.create(test.shares)
                    log = self.logs / f"{test.name.replace('/', '.')}.{suffix}"
                    running[pool.submit(self.attempt, test, box, log)] = (test, log)
                done, _ = wait(running, PROGRESS_SECONDS, FIRST_COMPLETED)
                if running and not done:
                    print(f"  running: {', '.join(test.name for test, _ in running.values())}; {len(waiting)} waiting", flush=True)
                for future in done:
                    test, log = running.pop(future)
                    ended, reusable = future.result()
                    idle[test.shares] += [reusable] if reusable else []
                    if not self.cancelled.is_set():
                        yield test, ended, log
                if self.cancelled.is_set():
                    waiting.clear()
                # An idle server uses processor time too.
                for kind, boxes in idle.items():
                    while len(boxes) > sum(test.shares == kind for test in waiting):
                        boxes.pop().close()
        for box in (box for boxes in idle.values() for box in boxes):
            box.close()

    def admit(self, waiting: Sequence[Test], running: Sequence[Test]) -> Test | None:
        return next_admitted(waiting, running, self.capacity) if time.monotonic() < self.deadline else None

    def attempt(self, test: Test, box: sandbox.Sandbox, log: Path) -> tuple[sandbox.Exit, sandbox.Sandbox | None]:
        """Runs a test once. Returns its sandbox too, if the next test can use it."""
        with log.open("ab") as output:
            clock = ["env", "--unset=DAYS_AHEAD"] if test.needs_real_clock else [sandbox.SHIFTED]
            command = [*box.enter(output), *clock, "bash", str(self.directory / f"{test.name}.sh")]
            ended = sandbox.run(command, box.env, output, self.timeout, self.cancelled)
        if test.shares and ended.status == 0 and box.reset():
            return ended, box
        box.close()
        return ended, None
