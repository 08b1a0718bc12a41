"""Runs the entries, and prints the map. tests/bench/map describes the arguments."""

import argparse
import importlib
import pkgutil
import random
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from . import entries
from .entry import ENTRIES, FACTOR, Entry
from .row import Row, table
from .trial import ROOT, Cost, Failure, Trial


def product_commands() -> set[str]:
    programs = {manifest.parent.name for manifest in ROOT.glob("tools/*/*/Cargo.toml")}
    flow_lines = (ROOT / "scripts/flows").read_text().splitlines()
    return programs | {line.split()[0] for line in flow_lines if not line.startswith("#")}


def cost_of(entry: Entry, size: int, seed: int) -> Cost:
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory())) / "work"
        directory.mkdir()
        trial = Trial(directory, size, seed, cleanup)
        entry.scenario(trial)

    if trial.cost is None:
        raise Failure("the scenario measures nothing")
    return trial.cost


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/bench/map")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    parser.add_argument("commands", nargs="*", choices=sorted(product_commands()), metavar="COMMAND")
    args = parser.parse_args()

    for module in pkgutil.iter_modules(entries.__path__):
        importlib.import_module(f"{entries.__name__}.{module.name}")

    commands = set(args.commands) or product_commands()
    selected = [entry for entry in ENTRIES if entry.command in commands]
    problems = [f"{command} has no entry" for command in sorted(commands - {entry.command for entry in selected})]

    rows = []
    for entry in selected:
        try:
            rows.append(Row(entry, cost_of(entry, entry.size, args.seed), cost_of(entry, entry.size * FACTOR, args.seed)))
            print(rows[-1], file=sys.stderr)
        except Failure as failure:
            problems.append(f"{entry.command}, {entry.work}: {failure}")

    print(f"Seed {args.seed}\n\n{table(rows)}")
    for problem in problems:
        print(problem, file=sys.stderr)
    return 0 if not problems and all(row.is_within_limits for row in rows) else 1


sys.exit(main())
