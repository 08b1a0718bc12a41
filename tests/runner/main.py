"""Selects end-to-end tests, fetches what they need, runs them and reports. tests/e2e/run is the entry point."""

import argparse
import dataclasses
import os
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import header
import sandbox
from admission import machine_capacity
from header import E2E, ROOT, Test
from schedule import Result, Scheduler

IS_CI = os.environ.get("CI") == "true"
IS_SOAK = bool(os.environ.get("SOAK"))
IS_SHIFTED = bool(os.environ.get("DAYS_AHEAD"))
CACHE = Path(os.environ["CACHE"])
# The key of each test's last pass (tests/e2e/keys.py).
PASSED_KEYS = CACHE / "kept"


class Report:
    """Prints a line for each test, and appends it to the file RESULTS for scripts/test."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()

    def add(self, outcome: str, name: str, detail: str, seconds: float = 0, *, is_optional: bool = False) -> None:
        if outcome == "skipped" and IS_CI and not is_optional:
            outcome, detail = "failed", f"{detail}; CI=true allows no skip"
        self.counts[outcome] += 1
        label = {"passed": "ok", "failed": "FAILED", "flaky": "FLAKY"}.get(outcome, outcome)
        print(f"{label}: {name} ({detail})", flush=True)
        if path := os.environ.get("RESULTS"):
            with open(path, "a", encoding="utf-8") as results:
                print(outcome, 1, round(seconds), name, detail, sep="\t", file=results)

    def add_result(self, result: Result) -> None:
        name, ended = result.test.name, result.exit
        lines = result.log.read_text(encoding="utf-8", errors="replace").splitlines()
        status = "timed out" if ended.status == sandbox.TIMED_OUT else f"status {ended.status}"
        if result.outcome in ("passed", "flaky"):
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


def components(tests: Sequence[Test]) -> list[str]:
    return list(dict.fromkeys(["need_basics", *(component for test in tests for component in test.components)]))


def fetch(tests: Sequence[Test]) -> set[str]:
    """Fetches the tests' components, and returns those that are missing."""
    fetched = subprocess.run([str(ROOT / "tests/oracles/fetch"), *components(tests)], stdout=subprocess.PIPE, text=True, check=False)
    missing = set(fetched.stdout.splitlines())
    if fetched.returncode != 0 and not missing:
        sys.exit(f"run: fetching components ended with status {fetched.returncode}")
    return missing


def input_keys(tests: Sequence[Test]) -> dict[str, str]:
    command = [sys.executable, str(E2E / "keys.py"), os.environ["BAREPLANE_BIN"], *(test.name for test in tests)]
    lines = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    return {name: key for key, name in map(str.split, lines)}


def is_unchanged(test: Test, keys: dict[str, str]) -> bool:
    stored = PASSED_KEYS / test.name
    return stored.exists() and stored.read_text(encoding="ascii").strip() == keys.get(test.name)


def run(tests: Sequence[Test], report: Report) -> int:
    (CACHE / "logs").mkdir(parents=True, exist_ok=True)
    scheduler = Scheduler(
        directory=E2E,
        logs=Path(tempfile.mkdtemp(prefix="e2e-", dir=CACHE / "logs")),
        capacity=machine_capacity(),
        # Without networks of their own, tests would take each other's ports.
        max_running=int(os.environ.get("JOBS") or 64) if sandbox.new_network() else 1,
        timeout=7200 if IS_SOAK else 3600,
        retries=not IS_SOAK,
    )
    # Handlers also undo an inherited SIG_IGN, as under nohup: the tests get the default actions.
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
        signal.signal(number, lambda *_: scheduler.cancelled.set())
    keys = {} if IS_CI or IS_SOAK or IS_SHIFTED else input_keys(tests)
    for test in tests:
        if is_unchanged(test, keys):
            report.add("unchanged", test.name, "nothing it uses has changed since it passed")
    for result in scheduler.run([test for test in tests if not is_unchanged(test, keys)]):
        report.add_result(result)
        if result.outcome == "passed" and keys and not result.skipped_parts:
            (PASSED_KEYS / result.test.name).parent.mkdir(parents=True, exist_ok=True)
            (PASSED_KEYS / result.test.name).write_text(f"{keys[result.test.name]}\n", encoding="ascii")
    if not any(scheduler.logs.iterdir()):
        scheduler.logs.rmdir()
    if scheduler.cancelled.is_set():
        return 130
    print("e2e:", ", ".join(f"{report.counts[outcome]} {outcome}" for outcome in ("passed", "failed", "skipped", "flaky")))
    return int(report.counts["failed"] > 0)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/e2e/run")
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--list", choices=["tests", "needs"])
    parser.add_argument("selectors", nargs="*")
    args = parser.parse_args()
    try:
        tests = [test for test in header.load(E2E, args.selectors) if test.is_smoke or not args.smoke]
    except header.HeaderError as error:
        print(f"run: {error}", file=sys.stderr)
        return 2
    permitted = [test for test in tests if sandbox.IS_ROOT or not test.needs_root]
    if args.list:
        print(*([test.name for test in tests] if args.list == "tests" else components(permitted)), sep="\n")
        return 0
    report, missing, runnable = Report(), fetch(permitted), []
    for test in tests:
        if test not in permitted:
            report.add("skipped", test.name, "needs root")
        elif lacking := [component for component in components([test]) if component in missing]:
            report.add("skipped", test.name, f"could not install: {', '.join(lacking)}")
        elif IS_SHIFTED and test.needs_real_clock:
            report.add("real-clock", test.name, "one of its programs cannot follow a shifted clock")
            # The shared servers have the shifted one.
            runnable.append(dataclasses.replace(test, shares=None))
        else:
            runnable.append(test)
    return run(runnable, report)


if __name__ == "__main__":
    sys.exit(main())
