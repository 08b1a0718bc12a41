"""Code shared by the plug-ins of both suites, and plug-in discovery."""

import importlib
import inspect
from abc import ABC
from collections.abc import Mapping
from pathlib import Path
from types import MappingProxyType
from typing import ClassVar


class Violation(AssertionError):
    """A command broke a law."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise Violation(message)


class Plugin(ABC):
    """Connects one command, in one mode, to a suite. A module may define several."""

    # The suite's laws. Each is a method that takes a random generator.
    laws: ClassVar[tuple[str, ...]]
    # Laws that have no meaning for this command, each with the reason. A run prints them.
    exempt: ClassVar[Mapping[str, str]] = MappingProxyType({})
    # Generated examples for each law; SOAK=1 runs ten times as many.
    examples: ClassVar[int] = 3
    # Slow laws with little variation, which get one example.
    single_example_laws: ClassVar[tuple[str, ...]] = ()

    def __init__(self, command: str, work: Path) -> None:
        self.command = command
        # An empty directory, in which the command runs.
        self.work = work
        # Variables that are added to the command's environment.
        self.env: dict[str, str] = {}

    def close(self) -> None:
        """Stops what the plug-in has started."""


def load(command: str) -> list[type[Plugin]]:
    """Returns the plug-ins that a command's module defines; names that start with `_` are base classes."""
    name = f"{__package__}.commands.{command.replace('-', '_')}"
    try:
        module = importlib.import_module(name)
    except ModuleNotFoundError as error:
        if error.name != name:
            raise
        return []
    classes = [item for item in vars(module).values() if inspect.isclass(item) and item.__module__ == name]
    return [item for item in classes if issubclass(item, Plugin) and not item.__name__.startswith("_")]
