"""Chooses the tests that a release must pass."""

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import inputs
import planning
import states
from header import Test
from ledger import Entry

# Two hours, less a reserve for the moments at which a core idles.
PLANNED_SECONDS = 105 * 60


def fixed_tests(tests: Sequence[Test], durations: Mapping[str, int]) -> list[Test]:
    """Returns the tests of every gate: those of a suite, and the shortest others that fit beside them."""
    required = [test for test in tests if test.suite]
    seconds_left = PLANNED_SECONDS - sum(planning.cost(test, durations) for test in required)
    timed = [test for test in tests if not test.suite and test.name in durations]
    return required + planning.shortest_within(timed, seconds_left, durations)


def is_due(test: str, last_pass: Entry | None, sources: dict[str, list[Path]]) -> bool:
    """Whether code that a long test covers has changed since it last passed, or that cannot be told."""
    if last_pass is None:
        return True
    changed = states.changed_since(last_pass.commit)
    used = inputs.inputs_of(test)
    if changed is None or inputs.unbuilt_commands(sources) & used.words:
        return True
    return inputs.covers(test, changed, sources)


def choose(
    tests: Sequence[Test],
    durations: Mapping[str, int],
    last_passes: Mapping[str, Entry],
    tested: Collection[str],
    sources: dict[str, list[Path]],
) -> set[str]:
    """Returns the names of the gate's tests. A test that has run on this state counts, even if it was not due."""
    fixed = {test.name for test in fixed_tests(tests, durations)}
    due = {test.name for test in tests if test.name not in fixed and is_due(test.name, last_passes.get(test.name), sources)}
    return fixed | due | set(tested)
