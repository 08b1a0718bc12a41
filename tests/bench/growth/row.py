"""Judges the two costs of an entry, and prints the rows."""

import math
from collections.abc import Iterable
from dataclasses import dataclass

from .entry import FACTOR, Entry
from .trial import Cost

MAX_CPU_GROWTH = 15
MAX_STREAMING_MEMORY_GROWTH = 2


@dataclass(frozen=True)
class Row:
    entry: Entry
    usual: Cost
    large: Cost

    @property
    def cpu_growth(self) -> float:
        return self.large.cpu_s / self.usual.cpu_s

    @property
    def memory_growth(self) -> float:
        return self.large.peak_mib / self.usual.peak_mib

    @property
    def share_of_limit(self) -> float:
        """The growth as a share of the limit to which it comes closest; above 1, it is beyond that."""
        memory_limit = MAX_STREAMING_MEMORY_GROWTH if self.entry.streams else math.inf
        return max(self.cpu_growth / MAX_CPU_GROWTH, self.memory_growth / memory_limit)

    @property
    def is_within_limits(self) -> bool:
        return self.share_of_limit <= 1

    def __str__(self) -> str:
        cells = [
            self.entry.command,
            self.entry.work,
            f"{self.entry.size:,} → {self.entry.size * FACTOR:,} {self.entry.unit}",
            f"{self.usual.cpu_s:.3f} → {self.large.cpu_s:.3f}",
            f"{self.cpu_growth:.1f}×",
            f"{self.usual.peak_mib:.0f} → {self.large.peak_mib:.0f}",
            f"{self.memory_growth:.1f}×" + (", streams" if self.entry.streams else ""),
            "yes" if self.is_within_limits else "**no**",
        ]
        return f"| {' | '.join(cells)} |"


def table(rows: Iterable[Row]) -> str:
    """Returns the rows as Markdown, the worst first."""
    header = ["| command | work | input | CPU seconds | growth | peak MiB | growth | within limits |", "|---" * 8 + "|"]
    worst_first = sorted(rows, key=lambda row: row.share_of_limit, reverse=True)
    return "\n".join([*header, *map(str, worst_first)])
