"""Runs seeded rounds over a list of routes, and counts what they did.

It prints the seed. On a mismatch it prints the smallest example and the options that repeat the round, keeps the
round's directory, and continues.
"""
import argparse
import collections
import os
import pathlib
import random
import shutil
import subprocess
import time
import traceback

from runner import Runner

# Exceptions that fail one round; they are reported and the next round starts.
ROUND_ERRORS = (ArithmeticError, AssertionError, LookupError, OSError, RuntimeError, TypeError, ValueError, subprocess.SubprocessError)


def argument_parser(description):
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--work", required=True, type=pathlib.Path)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--minutes", type=float, default=1)
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--only", type=int)
    parser.add_argument("--way", action="append", default=[])
    return parser


def round_numbers(args):
    """The rounds to run."""
    if args.only is not None:
        yield args.only
        return
    deadline, number = time.monotonic() + args.minutes * 60, 0
    while time.monotonic() < deadline if args.rounds is None else number < args.rounds:
        yield number
        number += 1


def route_for_round(args, routes, number):
    """Returns the round's route. Rounds cycle through all routes, reshuffled for each cycle."""
    routes = [route for route in routes if all(word in route for word in args.way)]
    random.Random(f"{args.seed} {number // len(routes)}").shuffle(routes)
    return routes[number % len(routes)]


def format_counts(counts):
    """Formats a line for each group of counts, whose keys are GROUP or (GROUP, KIND)."""
    totals, kinds = collections.Counter(), collections.defaultdict(list)
    for key, count in sorted(counts.items(), key=str):
        group, kind = key if isinstance(key, tuple) else (key, None)
        totals[group] += count
        kinds[group] += [f"{kind} {count}"] if kind else []
    return "\n".join(f"{total} {group}{': ' * bool(kinds[group])}{', '.join(kinds[group])}" for group, total in totals.items())


def run_rounds(args, routes, new_round, other_errors=()):
    """Returns whether all rounds passed. A round has `run`, `clean_up` and `counts`."""
    print(f"seed {args.seed}", flush=True)
    started_at, failures, counts, completed = time.monotonic(), 0, collections.Counter(), collections.Counter()
    for number in round_numbers(args):
        route = route_for_round(args, routes, number)
        directory = args.work / f"r{number}"
        directory.mkdir(parents=True)
        runner, round_ = Runner(directory, f"{args.seed} {number}"), None
        try:
            round_ = new_round(runner, f"t{number}_{os.getpid()}", route, random.Random(f"{args.seed} {number} rows"))
            round_.run()
            round_.clean_up()
        except (*ROUND_ERRORS, *other_errors) as error:
            again = " ".join([f"--seed {args.seed} --only {number}", *(f"--way {word}" for word in args.way)])
            print(f"round {number}: {round_ or ', '.join(route)}\n  {type(error).__name__}: {error}\n  again: {again}; its folder: {directory}", flush=True)
            (directory / "trace").write_text(traceback.format_exc())
            failures += 1
            continue
        shutil.rmtree(directory)
        counts.update(round_.counts)
        counts.update({("kills", name): count for name, count in runner.kills.items()})
        completed[route] += 1
    print(format_counts(counts))
    print(f"{completed.total()} rounds passed, {len(completed)} of {len(routes)} ways, {(time.monotonic() - started_at) / 60:.1f} minutes; {failures} rounds differ")
    return failures == 0
