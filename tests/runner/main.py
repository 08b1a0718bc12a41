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

import gate
import header
import inputs
import ledger
import planning
import sandbox
import states
from admission import machine_capacity
from header import E2E, ROOT, Test
from report import IS_CI, Report, print_ages, print_verdict
from schedule import Scheduler
from states import git

IS_SOAK = bool(os.environ.get("SOAK"))
IS_SHIFTED = bool(os.environ.get("DAYS_AHEAD"))
CACHE = Path(os.environ["CACHE"])
COMMANDS = Path(os.environ["BAREPLANE_BIN"])
LEDGER = Path(os.environ.get("LEDGER") or CACHE / "ledger.ndjson")
# The cache key of each test's last pass.
PASSED_KEYS = CACHE / "kept"


@functools.cache
def head() -> str:
    return git("rev-parse", "HEAD") or ""


@functools.cache
def all_entries() -> list[ledger.Entry]:
    return ledger.read_all([*planning.RELEASED_LEDGERS, LEDGER])


def watch_subject() -> Callable[[str], tuple[str, ledger.State, str]]:
    """Returns a function that gives the commit and the state under test, and why a test's result would not count for it."""
    commit = head()
    stale = inputs.stale_commands(COMMANDS)
    was_modified = git("status", "--porcelain") != ""

    def subject(test: str) -> tuple[str, ledger.State, str]:
        nonlocal was_modified
        was_modified = was_modified or git("status", "--porcelain") != "" or git("rev-parse", "HEAD") != commit
        caveats = {
            ledger.SOAK: IS_SOAK,
            "a shifted clock": IS_SHIFTED,
            "uncommitted changes": was_modified,
            "commands of other sources": not stale.isdisjoint(inputs.inputs_of(test).words),
            "a pinned lab": (CACHE / "cluster-lab/pinned").exists(),
        }
        caveat = next((caveat for caveat, applies in caveats.items() if applies), "")
        return commit, states.state_of(commit, test), caveat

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


def present_states(tests: Sequence[Test]) -> dict[str, ledger.State]:
    return {test.name: states.state_of(head(), test.name) for test in tests}


def gate_names() -> set[str]:
    tests = header.load(E2E, [])
    return gate.choose(
        tests,
        durations=planning.read_durations(),
        last_passes=ledger.last_passes(all_entries()),
        tested=ledger.results_on(present_states(tests), all_entries()),
        sources=inputs.sources_by_command(COMMANDS),
    )


def give_verdict(tests: Sequence[Test], args: argparse.Namespace) -> int:
    if args.release:
        last_passes = ledger.last_passes(all_entries())
        in_gate = gate_names()
        print_ages([last_passes[test.name] for test in header.load(E2E, args.selectors) if test.name not in in_gate])
    return int(not print_verdict(head(), present_states(tests), all_entries()))


def select(args: argparse.Namespace) -> list[Test]:
    tests = [test for test in header.load(E2E, args.selectors) if test.suite == "smoke" or not args.smoke]
    if args.release:
        in_gate = gate_names()
        tests = [test for test in tests if test.name in in_gate]
    durations = planning.read_durations()
    if args.shard:
        tests = planning.shard(tests, args.shard[0], args.shard[1], durations)
    if args.resume:
        results = ledger.results_on(present_states(tests), all_entries())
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
    parser.add_argument("selectors", nargs="*")
    args = parser.parse_intermixed_args()
    try:
        tests = select(args)
    except header.HeaderError as error:
        print(f"run: {error}", file=sys.stderr)
        return 2
    if args.verdict:
        return give_verdict(tests, args)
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
