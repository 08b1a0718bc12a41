"""Runs the laws for these commands: python3 -m conformance COMMAND[:LAW]…

SEED chooses other examples; SOAK=1 runs ten times as many.
"""

import contextlib
import os
import sys
import tempfile
import time
import traceback
from pathlib import Path
from random import Random

from .plugin import Plugin, Violation, load


def holds(plugin: Plugin, law: str) -> bool:
    name = f"{plugin.command} ({type(plugin).__name__}): {law}"
    if law in plugin.exempt:
        print(f"exempt: {name}: {plugin.exempt[law]}")
        return True
    seed = os.environ.get("SEED", "1")
    examples = (1 if law in plugin.single_example_laws else plugin.examples) * (10 if os.environ.get("SOAK") else 1)
    started_at = time.monotonic()
    for example in range(examples):
        try:
            getattr(plugin, law)(Random(f"{seed} {law} {example}"))
        except Exception as error:  # noqa: BLE001 - a broken plug-in must not hide the other laws
            print(f"violated: {name}, SEED={seed}, example {example}: {error if isinstance(error, Violation) else traceback.format_exc()}")
            return False
    print(f"proved: {name} ({examples} examples, {time.monotonic() - started_at:.0f} s)", flush=True)
    return True


def main(selectors: list[str]) -> int:
    outcomes: list[bool] = []
    for selector in selectors:
        command, _, only = selector.partition(":")
        count = len(outcomes)
        for plugin_class in load(command):
            laws = [law for law in plugin_class.laws if only in ("", law)]
            if laws:
                with tempfile.TemporaryDirectory() as work, contextlib.closing(plugin_class(command, Path(work))) as plugin:
                    outcomes += [holds(plugin, law) for law in laws]
        if len(outcomes) == count:
            sys.exit(f"no plug-in for {selector} in tests/conformance/commands")
    return 0 if outcomes and all(outcomes) else 1


sys.exit(main(sys.argv[1:]))
