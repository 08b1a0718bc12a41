"""Seeded property tests for the second run of a command.

`change` has the laws of commands that change a target, `scheduled` those of commands that keep state
between runs. Each command plugs in with a module in `commands/`, which an end-to-end test runs with
`conformance NAME` after it has started the servers. `coverage` fails if a command has no plug-in.
"""

from .change import ChangeCommand, flatten
from .plugin import Violation, require
from .process import Result, run
from .scheduled import ScheduledCommand
from .tree import TreeCommand, read_tree

__all__ = ["ChangeCommand", "Result", "ScheduledCommand", "TreeCommand", "Violation", "flatten", "read_tree", "require", "run"]
