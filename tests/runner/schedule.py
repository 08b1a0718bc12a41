"""Runs tests side by side as far as the machine carries them, and retries failed ones alone."""

import dataclasses
import math
import re
import threading
from collections import defaultdict
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

import sandbox
from admission import in_start_order, next_admitted
from header import Test

SKIPPED = 77
PROGRESS_SECONDS = 60


@dataclass(frozen=True)
class Result:
    test: Test
    # `retrying` is a first failure; the test has another result later.
    outcome: Literal["passed", "skipped", "failed", "flaky", "retrying"]
    exit: sandbox.Exit
    # For a flaky test, the log of the attempt that failed.
    log: Path
    # The name of each part that a passing test left out, and the reason (`is_supplied` in tests/e2e/lib.sh).
    skipped_parts: Sequence[tuple[str, str]] = ()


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
    cancelled: threading.Event = field(default_factory=threading.Event)

    def run(self, tests: Sequence[Test]) -> Iterator[Result]:
        failures: dict[str, Result] = {}
        for test, ended, log in self.attempts(in_start_order(tests), "log"):
            if ended.status in (0, SKIPPED):
                yield Result(test, "passed" if ended.status == 0 else "skipped", ended, log, read_skipped_parts(log))
            elif self.retries:
                failures[test.name] = Result(test, "retrying", ended, log)
                yield failures[test.name]
            else:
                yield Result(test, "failed", ended, log)
        alone = [dataclasses.replace(failure.test, weight=math.inf, shares=None) for failure in failures.values()]
        for test, ended, log in self.attempts(alone, "retry.log"):
            first = failures[test.name]
            if ended.status == 0:
                yield Result(first.test, "flaky", ended, first.log, read_skipped_parts(log))
            else:
                yield Result(first.test, "failed", ended, log)

    def attempts(self, waiting: list[Test], suffix: str) -> Iterator[tuple[Test, sandbox.Exit, Path]]:
        running: dict[Future[tuple[sandbox.Exit, sandbox.Sandbox | None]], tuple[Test, Path]] = {}
        idle: defaultdict[str | None, list[sandbox.Sandbox]] = defaultdict(list)
        with ThreadPoolExecutor(self.max_running) as pool:
            while waiting or running:
                while len(running) < self.max_running and (test := next_admitted(waiting, [test for test, _ in running.values()], self.capacity)):
                    waiting.remove(test)
                    box = idle[test.shares].pop() if idle[test.shares] else sandbox.create(test.shares)
                    log = self.logs / f"{test.name.replace('/', '.')}.{suffix}"
                    running[pool.submit(self.attempt, test, box, log)] = (test, log)
                done, _ = wait(running, PROGRESS_SECONDS, FIRST_COMPLETED)
                if not done:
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
