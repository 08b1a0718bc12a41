"""Divides tests into shards, and fits them into a time, by the durations in the ledgers of the releases."""

import math
from collections.abc import Mapping, Sequence

import ledger
from header import ROOT, Test

RELEASED_LEDGERS = sorted(ROOT.glob("releases/*/ledger.ndjson"))
# Plans assume this machine, so that every machine computes the same shards.
CORES = 2
# The seconds that a test without a record is assumed to take: one that runs alone, one in the hosts' lab, any other.
GUESS_ALONE, GUESS_LAB, GUESS_OTHER = 900, 250, 45


def read_durations() -> dict[str, int]:
    return ledger.durations(ledger.read_all(RELEASED_LEDGERS))


def seconds_of(test: Test, durations: Mapping[str, int]) -> int:
    is_in_lab = "need_cluster_hosts" in test.components
    return durations.get(test.name, GUESS_ALONE if math.isinf(test.weight) else GUESS_LAB if is_in_lab else GUESS_OTHER)


def cost(test: Test, durations: Mapping[str, int]) -> float:
    """Returns the seconds that a test adds to a run, in which others share the machine with it."""
    return seconds_of(test, durations) * min(test.weight / CORES, 1)


def shard(tests: Sequence[Test], number: int, count: int, durations: Mapping[str, int]) -> list[Test]:
    """Returns one of `count` parts that take about the same time. Stages stay with their predecessors."""
    predecessors = {test.name: test.after for test in tests}
    families: dict[str, list[Test]] = {}
    for test in tests:
        first = test.name
        while predecessor := predecessors.get(first):
            first = predecessor
        families.setdefault(first, []).append(test)
    costs = {first: sum(cost(test, durations) for test in family) for first, family in families.items()}
    totals, selected = [0.0] * count, []
    for first in sorted(families, key=lambda first: (-costs[first], first)):
        lightest = totals.index(min(totals))
        totals[lightest] += costs[first]
        if lightest == number - 1:
            selected += families[first]
    return selected


def shortest_within(tests: Sequence[Test], seconds: float, durations: Mapping[str, int]) -> list[Test]:
    """Returns as many tests as fit into the time, shortest first."""
    selected, total = [], 0.0
    for test in sorted(tests, key=lambda test: (seconds_of(test, durations), test.name)):
        if total + cost(test, durations) <= seconds and seconds_of(test, durations) <= seconds:
            selected.append(test)
            total += cost(test, durations)
    return selected
