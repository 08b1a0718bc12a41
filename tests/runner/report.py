"""Reports each result: as a line of output, to scripts/test, and in the ledger."""

import os
import platform
import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

import ledger
import sandbox
from schedule import Result

IS_CI = os.environ.get("CI") == "true"
TIMING = re.compile(r"timed: (.+): (\d+(?:\.\d+)?) s, promised (\d+) s")


def print_late(test: str, timings: Sequence[ledger.Timing]) -> None:
    for what, seconds, promised in timings:
        if seconds > promised:
            print(f"late: {test} ({what}: {seconds:g} s, promised {promised:g} s)", flush=True)


class Report:
    def __init__(self, ledger_path: Path, subject: Callable[[str], tuple[str, ledger.State, str]]) -> None:
        """`subject` returns the commit and the state that a test has run on, and the caveat of its entry."""
        self.counts: Counter[str] = Counter()
        self.ledger_path, self.subject = ledger_path, subject

    def add(self, outcome: str, name: str, detail: str, seconds: float = 0, *, is_optional: bool = False) -> None:
        """Prints a line, and appends it to the file RESULTS for scripts/test."""
        if outcome == "skipped" and IS_CI and not is_optional:
            outcome, detail = "failed", f"{detail}; CI=true allows no skip"
        self.counts[outcome] += 1
        label = {"passed": "ok", "failed": "FAILED", "flaky": "FLAKY"}.get(outcome, outcome)
        print(f"{label}: {name} ({detail})", flush=True)
        if path := os.environ.get("RESULTS"):
            with open(path, "a", encoding="utf-8") as results:
                print(outcome, 1, round(seconds), name, detail, sep="\t", file=results)

    def record(self, test: str, outcome: str, result: Result | None = None, timings: Sequence[ledger.Timing] = ()) -> None:
        commit, state, caveat = self.subject(test)
        at = datetime.now(UTC).isoformat(timespec="microseconds")
        seconds = round(result.exit.seconds, 1) if result and result.exit else 0
        retries, parts = (result.retries, tuple(part for part, _ in result.skipped_parts)) if result else (0, ())
        entry = ledger.Entry(at, commit, test, outcome, seconds, retries, parts, platform.node(), caveat, tuple(timings), state)
        ledger.append(self.ledger_path, entry)

    def add_skip(self, test: str, reason: str) -> None:
        self.record(test, "skipped")
        self.add("skipped", test, reason)

    def add_result(self, result: Result) -> None:
        name, ended = result.test.name, result.exit
        if ended is None or result.log is None:
            if result.outcome == "blocked":
                self.record(name, "blocked")
            self.add(result.outcome, name, f"{result.test.after} has not passed" if result.outcome == "blocked" else "the time is up")
            return
        # A first failure is recorded at once, since the run may be interrupted before its retry.
        outcome = "failed" if result.outcome == "retrying" else result.outcome
        lines = result.log.read_text(encoding="utf-8", errors="replace").splitlines()
        timings = [ledger.Timing(found[1], float(found[2]), float(found[3])) for line in lines if (found := TIMING.fullmatch(line))]
        self.record(name, outcome, result, timings)
        print_late(name, timings)
        status = "timed out" if ended.status == sandbox.TIMED_OUT else f"status {ended.status}"
        if result.outcome in ledger.PASSING:
            for part, reason in result.skipped_parts:
                self.add("skipped", f"{name}:{part}", reason, is_optional=True)
        match result.outcome:
            case "passed":
                self.add("passed", name, f"{ended.seconds:.0f} s, {ended.cpu_seconds / ended.seconds:.2f} cores", ended.seconds)
                result.log.unlink()
            case "skipped":
                reasons = [line.removeprefix("skipped: ") for line in lines if line.startswith("skipped: ")]
                self.add("skipped", name, reasons[-1] if reasons else "a component is missing")
                result.log.unlink()
            case "flaky":
                self.add("flaky", name, f"failed, then passed alone; log: {result.log}", ended.seconds)
            case "retrying":
                print(*(f"  {line}" for line in lines[-60:]), f"retrying later, alone: {name} ({status})", sep="\n", flush=True)
            case "failed":
                print(*(f"  {line}" for line in lines[-60:]), sep="\n")
                self.add("failed", name, f"{status}; log: {result.log}", ended.seconds)


def print_ages(last_passes: Sequence[ledger.Entry]) -> None:
    """Prints the long tests that the gate leaves out, the oldest pass first."""
    for entry in sorted(last_passes):
        age = datetime.now(UTC) - datetime.fromisoformat(entry.at)
        print(f"not due: {entry.test} ({entry.outcome} {age.days} days ago, on {entry.commit[:9]})")


def print_verdict(commit: str, states: Mapping[str, ledger.State], entries: Sequence[ledger.Entry]) -> bool:
    """Prints each of these tests that has not simply passed on its state, and the counts. Returns whether all have passed."""
    results = ledger.results_on(states, entries)
    caveats = {entry.test: entry.caveat for entry in entries if entry.caveat and entry.state == states.get(entry.test)}
    counts: Counter[str] = Counter()
    for test in states:
        result = results.get(test)
        if result and result.outcome in (*ledger.PASSING, "failed"):
            outcome = result.outcome
            detail = ", ".join(f"without {part}" for part in result.skipped_parts)
        elif result:
            outcome = "not run"
            detail = result.outcome
        else:
            outcome = "not run"
            detail = f"only with {caveats[test]}" if test in caveats else ""

        counts[outcome] += 1
        if outcome != "passed" or detail:
            print(f"{outcome}: {test}" + (f" ({detail})" if detail else ""))
        print_late(test, result.timings if result else ())

    print(f"{commit[:9]}:", ", ".join(f"{counts[outcome]} {outcome}" for outcome in ("passed", "failed", "flaky", "not run")))
    return counts["failed"] + counts["not run"] == 0
