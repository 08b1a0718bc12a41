"""The ledger: a line of JSON for each result of a test. Ledgers of several machines are merged by concatenation."""

import dataclasses
import json
import os
import statistics
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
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
    # Why the result says nothing about the commit, such as uncommitted changes; empty if it does.
    caveat: str
    timings: tuple[Timing, ...] = ()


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
            record = {"timings": [], **json.loads(line)}
            fields = {field.name: record[field.name] for field in dataclasses.fields(Entry)}
            fields["skipped_parts"] = tuple(fields["skipped_parts"])
            fields["timings"] = tuple(Timing(*timing) for timing in fields["timings"])
            entries.add(Entry(**fields))
        except (ValueError, KeyError, TypeError):
            print(f"run: {path} line {number} is no entry, and is left out", file=sys.stderr)
    return sorted(entries)


def results_of(commit: str, entries: Iterable[Entry]) -> dict[str, Entry]:
    """Returns the last result of each test that has run. A pass after a failure is flaky."""
    results: dict[str, Entry] = {}
    for entry in entries:
        if entry.commit != commit or entry.caveat:
            continue
        earlier = results.get(entry.test)
        has_run = entry.outcome in (*PASSING, "failed")
        if earlier and earlier.outcome in ("failed", "flaky") and entry.outcome == "passed":
            results[entry.test] = dataclasses.replace(entry, outcome="flaky")
        elif has_run or not earlier:
            results[entry.test] = entry
    return results


def standing_results(history: Sequence[str], entries: Sequence[Entry], is_affected: Callable[[str, str], bool]) -> dict[str, Entry]:
    """Returns the results of the first commit of a history, and the passes that are carried over from its ancestors.

    `is_affected` tells whether the changes since a commit can affect a test. Only a test's newest result is considered.
    """
    newest: dict[str, Entry] = {}
    tested = {entry.commit for entry in entries}
    for commit in filter(tested.__contains__, history):
        for test, result in results_of(commit, entries).items():
            newest.setdefault(test, result)

    def stands(result: Entry) -> bool:
        return result.commit == history[0] or (result.outcome in PASSING and not is_affected(result.commit, result.test))

    return {test: result for test, result in newest.items() if stands(result)}


def durations(entries: Iterable[Entry]) -> dict[str, int]:
    """Returns the median seconds of each test's last five passes."""
    passes = defaultdict(list)
    for entry in entries:
        if entry.outcome == "passed" and entry.caveat != SOAK:
            passes[entry.test].append(entry.seconds)
    return {test: max(round(statistics.median(seconds[-5:])), 1) for test, seconds in passes.items()}
