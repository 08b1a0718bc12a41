"""The ledger: a line of JSON for each result of a test. Ledgers of several machines are merged by concatenation."""

import dataclasses
import json
import os
import statistics
import sys
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

PASSING = ("passed", "flaky")
# The caveat of a run with SOAK=1, whose tests take longer.
SOAK = "a soak"


class Timing(NamedTuple):
    """A time that a manual promises (`record_time` in tests/e2e/lib.sh)."""

    what: str
    seconds: float
    promised: float


class State(NamedTuple):
    """Hashes of what a test has run on (states.py). They are empty in the ledger of release 0.3.0."""

    product: str = ""
    script: str = ""
    # The labs, servers, oracles and guides that the script uses.
    helpers: str = ""


@dataclass(frozen=True, order=True)
class Entry:
    # RFC 3339 in UTC, so that the entries of all machines sort by time.
    at: str
    commit: str
    test: str
    outcome: str
    seconds: float
    retries: int
    skipped_parts: tuple[str, ...]
    machine: str
    # Why the result says nothing about its state, such as uncommitted changes; empty if it does.
    caveat: str
    timings: tuple[Timing, ...]
    state: State


def append(path: Path, entry: Entry) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a+b", buffering=0) as file:
        size = file.seek(0, os.SEEK_END)
        # A power cut or a full disk may have cut the last line.
        is_cut = size > 0 and os.pread(file.fileno(), 1, size - 1) != b"\n"
        file.write(b"\n" * is_cut + json.dumps(dataclasses.asdict(entry)).encode() + b"\n")


def read(path: Path) -> list[Entry]:
    """Returns each entry once, oldest first. Names the lines that cannot be read."""
    entries = set()
    lines = path.read_text(encoding="utf-8", errors="replace").splitlines() if path.exists() else []
    for number, line in enumerate(lines, start=1):
        try:
            record = {"timings": [], "state": [], **json.loads(line)}
            fields = {field.name: record[field.name] for field in dataclasses.fields(Entry)}
            fields["skipped_parts"] = tuple(fields["skipped_parts"])
            fields["timings"] = tuple(Timing(*timing) for timing in fields["timings"])
            fields["state"] = State(*fields["state"])
            entries.add(Entry(**fields))
        except (ValueError, KeyError, TypeError):
            print(f"run: {path} line {number} is no entry, and is left out", file=sys.stderr)
    return sorted(entries)


def read_all(paths: Iterable[Path]) -> list[Entry]:
    return sorted({entry for path in paths for entry in read(path)})


def results_on(states: Mapping[str, State], entries: Iterable[Entry]) -> dict[str, Entry]:
    """Returns the last result of each test on its state.

    A pass after a failure is flaky, unless the product or the script has changed between them. A change of a helper
    ends a pass, but excuses no failure: the helpers of a test are only estimated.
    """
    results: dict[str, Entry] = {}
    has_failed: set[str] = set()
    for entry in entries:
        state = states.get(entry.test)
        if state is None or entry.caveat or (entry.state.product, entry.state.script) != (state.product, state.script):
            continue

        if entry.outcome in ("failed", "flaky"):
            has_failed.add(entry.test)
        if entry.outcome in PASSING and entry.state.helpers != state.helpers:
            results.pop(entry.test, None)
        elif entry.outcome == "passed" and entry.test in has_failed:
            results[entry.test] = dataclasses.replace(entry, outcome="flaky")
        elif entry.outcome in (*PASSING, "failed") or entry.test not in results:
            results[entry.test] = entry
    return results


def last_passes(entries: Iterable[Entry]) -> dict[str, Entry]:
    """Returns each test's last pass on any state, unless the test has failed since."""
    passes: dict[str, Entry] = {}
    for entry in entries:
        if entry.caveat:
            continue
        if entry.outcome in PASSING:
            passes[entry.test] = entry
        elif entry.outcome == "failed":
            passes.pop(entry.test, None)
    return passes


def durations(entries: Iterable[Entry]) -> dict[str, int]:
    """Returns the median seconds of each test's last five passes."""
    passes = defaultdict(list)
    for entry in entries:
        if entry.outcome == "passed" and entry.caveat != SOAK:
            passes[entry.test].append(entry.seconds)
    return {test: max(round(statistics.median(seconds[-5:])), 1) for test, seconds in passes.items()}
