"""An entry of the map: one command, through one interface, with an input of any size."""

from collections.abc import Callable
from dataclasses import dataclass

from .trial import Trial

FACTOR = 10

type Scenario = Callable[[Trial], None]


@dataclass(frozen=True)
class Entry:
    command: str
    #: What the command does here, and through which interface, such as "apply, from the document".
    work: str
    #: The usual size. The large one is `FACTOR` times that.
    size: int
    #: What the size counts, in the plural.
    unit: str
    #: Whether the command works on one record at a time, so that its memory must not follow the input.
    streams: bool
    scenario: Scenario


ENTRIES: list[Entry] = []


def entry(command: str, work: str, *, size: int, unit: str, streams: bool = False) -> Callable[[Scenario], Scenario]:
    """Registers a scenario. It makes an input of `trial.size`, calls `trial.measure` once, and checks the result."""

    def register(scenario: Scenario) -> Scenario:
        ENTRIES.append(Entry(command, work, size, unit, streams, scenario))
        return scenario

    return register
