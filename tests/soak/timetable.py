"""Prints a seeded timetable of faults, one line for each start and end: `SECOND break|mend KIND [HOST]`.
A line `SECOND make change NUMBER` is a moment without a fault, at which people change something.

    timetable.py SEED MINUTES SERVER…

At most two faults overlap. The platform outlasts the loss of one host of each role, so a role gets time to recover
before its next fault. Each kind comes first with a duration that must raise an alarm, and later with any.
"""

import random
import sys
from dataclasses import dataclass

HOSTS = {"lb": ["lb1", "lb2"], "cp": ["cp1", "cp2", "cp3"], "w": ["w1", "w2"]}
HOST_FAULTS = ["cable", "power", "space"]
RECOVERY_SECONDS = 180
# The pauses between the faults of each of the two sequences.
PAUSES = [(10, 60), (60, 300)]
CHANGE_COUNT = 3


def alarm_seconds(kind: str) -> int:
    """Returns the time within which docs/alarms.md promises a message."""
    return 480 if kind in ("kafka", "database") else 300


@dataclass(frozen=True)
class Fault:
    kind: str
    host: str
    start: float
    end: float

    def __str__(self) -> str:
        return f"{self.kind} {self.host}".strip()


def plan(seed: int, seconds: int, servers: list[str]) -> tuple[list[Fault], list[int]]:
    """Returns the faults, and the times of the changes."""
    generator = random.Random(seed)
    # A group is a role or a server.
    choices = [(kind, role) for kind in HOST_FAULTS for role in HOSTS] + [(server, server) for server in servers]
    deck = [choice for _ in range(seconds // 60) for choice in generator.sample(choices, len(choices))]
    next_starts = [generator.randint(*pause) for pause in PAUSES]
    recovered_at: dict[str, int] = {}
    faults: list[Fault] = []
    changes: list[int] = []
    while (start := min(next_starts)) < seconds - 20:
        if len(changes) < CHANGE_COUNT and start >= (len(changes) + 1) * seconds / (CHANGE_COUNT + 2):
            changes.append(int(max([start, *(fault.end for fault in faults)])) + 1)
            # The change waits until all has recovered.
            next_starts, recovered_at = [changes[-1] + generator.randint(*PAUSES[0]) for _ in PAUSES], {}
            continue
        sequence = next_starts.index(start)
        kind, group = next((choice for choice in deck if recovered_at.get(choice[1], 0) <= start), ("", ""))
        if not kind:
            next_starts[sequence] += 10
            continue
        deck.remove((kind, group))
        longest = alarm_seconds(kind) + 30
        is_long = all(fault.kind != kind for fault in faults) or generator.random() < 0.3
        end = min(seconds, start + (longest if is_long else generator.randint(20, longest)))
        faults.append(Fault(kind, generator.choice(HOSTS.get(group, [""])), start, end))
        recovered_at[group] = end + RECOVERY_SECONDS
        next_starts[sequence] = end + generator.randint(*PAUSES[sequence])
    return faults, changes + [seconds + 1] * (CHANGE_COUNT - len(changes))


def main() -> None:
    faults, changes = plan(int(sys.argv[1]), 60 * int(sys.argv[2]), sys.argv[3:])
    events = [(time, action, str(fault)) for fault in faults for time, action in [(fault.start, "break"), (fault.end, "mend")]]
    for event in sorted(events + [(time, "make", f"change {number}") for number, time in enumerate(changes)]):
        print(*event)


if __name__ == "__main__":
    main()
