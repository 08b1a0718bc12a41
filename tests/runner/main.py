"""Selects end-to-end tests, fetches what they need, runs them and reports. tests/e2e/run is the entry point."""

import argparse
import dataclasses
import functools
import math
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import header
import inputs
import ledger
import planning
import sandbox
from admission import machine_capacity
from header import E2E, ROOT, Test
from report import IS_CI, Report, print_verdict
from schedule import Scheduler

IS_SOAK = bool(os.environ.get("SOAK"))
IS_SHIFTED = bool(os.environ.get("DAYS_AHEAD"))
CACHE = Path(os.environ["CACHE"])
COMMANDS = Path(os.environ["BAREPLANE_BIN"])
LEDGER = Path(os.environ.get("LEDGER") or CACHE / "ledger.ndjson")
# The cache key of each test's last pass.
PASSED_KEYS = CACHE / "kept"


def git(*arguments: str) -> str | None:
    """Returns Git's output; None if it fails, as it does outside a repository."""
    try:
        return subprocess.run(["git", "-C", str(ROOT), *arguments], capture_output=True, text=True, check=True).stdout.strip()
    except (OSError, subprocess.CalledProcessError):
        return None


def watch_subject() -> Callable[[str], tuple[str, str]]:
    """Returns a function that gives the commit under test, and why a test's result would not count for it."""
    commit = git("rev-parse", "HEAD")
    stale = inputs.stale_commands(COMMANDS)
    was_modified = git("status", "--porcelain") != ""

    def subject(test: str) -> tuple[str, str]:
        nonlocal was_modified
        was_modified = was_modified or git("status", "--porcelain") != "" or git("rev-parse", "HEAD") != commit
        caveats = {
            ledger.SOAK: IS_SOAK,
            "a shifted clock": IS_SHIFTED,
            "uncommitted changes": was_modified,
            "commands of other sources": not stale.isdisjoint(inputs.inputs_of(test).words),
            "a pinned lab": (CACHE / "cluster-lab/pinned").exists(),
        }
        return commit or "", next((caveat for caveat, applies in caveats.items() if applies), "")

    return subject


def components(tests: Sequence[Test]) -> list[str]:
    return list(dict.fromkeys(["need_basics", *(component for test in tests for component in test.components)]))


def fetch(tests: Sequence[Test]) -> set[str]:
    """Fetches the tests' components, and returns those that are missing."""
    fetched = subprocess.run([str(ROOT / "tests/oracles/fetch"), *components(tests)], stdout=subprocess.PIPE, text=True, check=False)
    missing = set(fetched.stdout.splitlines())
    if fetched.returncode != 0 and not missing:
        sys.exit(f"run: fetching components ended with status {fetched.returncode}")
    return missing


def is_unchanged(test: Test, keys: dict[str, str]) -> bool:
    stored = PASSED_KEYS / test.name
    return stored.exists() and stored.read_text(encoding="ascii").strip() == keys.get(test.name)


def run(tests: Sequence[Test], report: Report, seconds: float, *, uses_cache: bool) -> int:
    (CACHE / "logs").mkdir(parents=True, exist_ok=True)
    scheduler = Scheduler(
        directory=E2E,
        logs=Path(tempfile.mkdtemp(prefix="e2e-", dir=CACHE / "logs")),
        capacity=machine_capacity(),
        # Without networks of their own, tests would take each other's ports.
        max_running=int(os.environ.get("JOBS") or 64) if sandbox.new_network() else 1,
        timeout=7200 if IS_SOAK else 3600,
        retries=not IS_SOAK,
        deadline=time.monotonic() + seconds,
    )
    # Handlers also undo an inherited SIG_IGN, as under nohup: the tests get the default actions.
    for number in (signal.SIGINT, signal.SIGQUIT, signal.SIGTERM):
        signal.signal(number, lambda *_: scheduler.cancelled.set())
    keys = inputs.cache_keys([test.name for test in tests], COMMANDS) if uses_cache else {}
    for test in tests:
        if is_unchanged(test, keys):
            report.add("unchanged", test.name, "nothing it uses has changed since it passed")
    for result in scheduler.run([test for test in tests if not is_unchanged(test, keys)]):
        report.add_result(result)
        if result.outcome == "passed" and result.test.name in keys and not result.skipped_parts:
            (PASSED_KEYS / result.test.name).parent.mkdir(parents=True, exist_ok=True)
            (PASSED_KEYS / result.test.name).write_text(f"{keys[result.test.name]}\n", encoding="ascii")
    if not any(scheduler.logs.iterdir()):
        scheduler.logs.rmdir()
    if scheduler.cancelled.is_set():
        return 130
    outcomes = ["passed", "failed", "skipped", "flaky", *(outcome for outcome in ("blocked", "postponed") if report.counts[outcome])]
    print("e2e:", ", ".join(f"{report.counts[outcome]} {outcome}" for outcome in outcomes))
    if report.counts["failed"]:
        return 1
    return 3 if report.counts["postponed"] else 0


def duration(text: str) -> float:
    if not (match := re.fullmatch(r"(\d+)([smh])", text)):
        raise argparse.ArgumentTypeError("expected a time such as 90s, 80m or 4h")
    return int(match[1]) * {"s": 1, "m": 60, "h": 3600}[match[2]]


def fraction(text: str) -> tuple[int, int]:
    if not (match := re.fullmatch(r"(\d+)/(\d+)", text)) or not 1 <= int(match[1]) <= int(match[2]):
        raise argparse.ArgumentTypeError("expected a shard such as 1/2")
    return int(match[1]), int(match[2])


def affected(tests: Sequence[Test], base: str) -> list[Test]:
    """Returns the tests that the changes since a commit can affect, uncommitted ones included."""
    changed = git("diff", "--name-only", "--no-renames", base, "--")
    if changed is None:
        raise header.HeaderError(f"no such commit: {base}")
    names = changed.splitlines() + (git("ls-files", "--others", "--exclude-standard") or "").splitlines()
    if not (sources := inputs.sources_by_command(COMMANDS)):
        raise header.HeaderError(f"{COMMANDS} has no commands that Cargo has built from this checkout; run `cargo build`")
    unbuilt, used = inputs.unbuilt_commands(sources), {test.name: inputs.inputs_of(test.name) for test in tests}
    return [test for test in tests if (names and unbuilt & used[test.name].words) or inputs.is_affected(used[test.name], names, sources)]


def standing_results(tests: Sequence[Test]) -> dict[str, ledger.Entry]:
    """Returns the results that count for HEAD. A pass is carried over only if the sources of its commands are known."""
    sources, names = inputs.sources_by_command(COMMANDS), {test.name for test in tests}
    unbuilt = inputs.unbuilt_commands(sources)
    if needed := sorted({command for name in names for command in unbuilt & inputs.inputs_of(name).words}):
        print(f"run: no pass is carried over for commands that were not built from this checkout: {' '.join(needed)}", file=sys.stderr)

    @functools.cache
    def changed_since(commit: str) -> list[str]:
        return (git("diff", "--name-only", "--no-renames", commit, "HEAD", "--") or "").splitlines()

    def is_affected(commit: str, test: str) -> bool:
        used = inputs.inputs_of(test)
        return not sources or bool(unbuilt & used.words) or inputs.is_affected(used, changed_since(commit), sources)

    entries = [entry for entry in ledger.read(LEDGER) if entry.test in names]
    return ledger.standing_results((git("rev-list", "HEAD") or "").split(), entries, is_affected)


def select(args: argparse.Namespace) -> list[Test]:
    tests = [test for test in header.load(E2E, args.selectors) if test.is_smoke or not args.smoke]
    if args.release:
        tests = [test for test in tests if not test.is_extended]
    durations = planning.read_durations()
    if args.shard:
        tests = planning.shard(tests, args.shard[0], args.shard[1], durations)
    if args.resume:
        results = standing_results(tests)
        tests = [test for test in tests if test.name not in results or results[test.name].outcome not in ledger.PASSING]
    if args.affected:
        candidates = affected(tests, args.affected)
        tests = planning.shortest_within(candidates, args.seconds, durations)
        if left_out := [test.name for test in candidates if test not in tests]:
            print(f"run: no time for {len(left_out)} of {len(candidates)} affected tests: {' '.join(left_out)}", file=sys.stderr)
    return tests


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/e2e/run")
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--release", action="store_true")
    parser.add_argument("--affected", metavar="COMMIT")
    parser.add_argument("--shard", type=fraction)
    parser.add_argument("--resume", action="store_true")
    parser.add_argument("--for", dest="seconds", type=duration, default=math.inf)
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--list", choices=["tests", "needs"])
    action.add_argument("--verdict", action="store_true")
    action.add_argument("--save-durations", action="store_true")
    parser.add_argument("selectors", nargs="*")
    args = parser.parse_intermixed_args()
    try:
        tests = select(args)
    except header.HeaderError as error:
        print(f"run: {error}", file=sys.stderr)
        return 2
    if args.verdict:
        return int(not print_verdict(git("rev-parse", "HEAD") or "", [test.name for test in tests], standing_results(tests), ledger.read(LEDGER)))
    if args.save_durations:
        planning.write_durations(planning.read_durations() | ledger.durations(ledger.read(LEDGER)))
        return 0
    permitted = [test for test in tests if sandbox.IS_ROOT or not test.needs_root]
    if args.list:
        print(*([test.name for test in tests] if args.list == "tests" else components(permitted)), sep="\n")
        return 0
    report, missing, runnable = Report(LEDGER, watch_subject()), fetch(permitted), []
    for test in tests:
        if test not in permitted:
            report.add_skip(test.name, "needs root")
        elif lacking := [component for component in components([test]) if component in missing]:
            report.add_skip(test.name, f"could not install: {', '.join(lacking)}")
        elif IS_SHIFTED and test.needs_real_clock:
            report.add("real-clock", test.name, "one of its programs cannot follow a shifted clock")
            # The shared servers have the shifted one.
            runnable.append(dataclasses.replace(test, shares=None))
        else:
            runnable.append(test)
    return run(runnable, report, args.seconds, uses_cache=not (IS_CI or IS_SOAK or IS_SHIFTED or args.resume))


if __name__ == "__main__":
    sys.exit(main())
