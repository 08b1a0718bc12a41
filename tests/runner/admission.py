"""Decides how much load the machine carries, and which waiting test fits next."""

import math
import os
from collections.abc import Sequence
from pathlib import Path

from header import Test

# A test may use this much memory for each core of its weight.
BYTES_PER_CORE = 2 << 30


def machine_capacity() -> float:
    """Returns the usable cores, limited by CPU affinity, the control group's quota and memory."""
    limits = [float(len(os.sched_getaffinity(0))), os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / BYTES_PER_CORE]
    match cgroup_limit("cpu.max"):
        case [quota, period] if quota != "max":
            limits.append(int(quota) / int(period))
    match cgroup_limit("memory.max"):
        case [size] if size != "max":
            limits.append(int(size) / BYTES_PER_CORE)
    return min(limits)


def cgroup_limit(name: str) -> list[str]:
    path = Path("/sys/fs/cgroup", name)
    return path.read_text(encoding="ascii").split() if path.exists() else []


def in_start_order(tests: Sequence[Test]) -> list[Test]:
    """Sorts the heaviest first, so that light tests fill the gaps, and exclusive ones last.

    Tests that share a server are neighbours, which keeps its idle time short.
    """
    return sorted(tests, key=lambda test: (math.isinf(test.weight), -test.weight, test.shares or "", test.name))


def next_admitted(waiting: Sequence[Test], running: Sequence[Test], capacity: float) -> Test | None:
    """Returns the first waiting test that fits. An idle machine takes any test, however heavy."""
    free = capacity - sum(test.weight for test in running)
    # Labs are cheap enough to have several; of the other servers there is one, for one test at a time.
    busy = {test.shares for test in running} - {None, "lab"}
    return next((test for test in waiting if not running or (test.weight <= free and test.shares not in busy)), None)
