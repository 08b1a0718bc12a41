"""Sends generated tables from every source over every path to every sink, and compares source and sink value by value.

    whole_path --postgres DIR --mariadb DIR --mysql DIR --kafka HOST:PORT --redis PORT
        --mongo PORT --pyiceberg PYTHON --work DIR [--seed N] [--minutes M | --rounds N] [--only ROUND]
        [--way WORD]…

A route is a source, a mode, a path and a sink, such as `mariadb cdc kafka lake`; --way selects the routes with WORD.
Prints the seed. On a mismatch it prints the smallest example and the options that repeat the round, keeps the
round's directory, continues, and finally exits with status 1.
"""
import argparse
import collections
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time
import traceback

import duckdb
import pymongo
from databases import Mariadb, Mysql, Postgres, Sqlite
from rounds import Round, all_routes
from runner import Runner

SERVERS = {"postgres": Postgres, "mariadb": Mariadb, "mysql": Mysql}
# Exceptions that fail one round; they are reported and the next round starts.
ROUND_ERRORS = (ArithmeticError, AssertionError, LookupError, OSError, RuntimeError, TypeError, ValueError, subprocess.SubprocessError, duckdb.Error, pymongo.errors.PyMongoError)


class Servers:
    def __init__(self, args):
        self.args, self.kafka = args, args.kafka
        self.sources = [name for name in SERVERS if getattr(args, name)] + ["sqlite"]
        self.warehouse = self.topics = None
        if args.postgres:
            Postgres(args.postgres).execute("CREATE DATABASE warehouse")
            self.warehouse = Postgres(args.postgres, "warehouse")

    def source(self, name, directory):
        return SERVERS[name](getattr(self.args, name)) if name in SERVERS else Sqlite(directory / "source.db")

    def create_topics(self, names, partitions):
        """Creates these topics, and deletes earlier ones, by applying a pipeline document that has only these."""
        self.topics = (names, partitions)
        document = pathlib.Path(self.args.work, "topics.yaml")
        topics = ", ".join(f"{name}: {{partitions: {partitions}}}" for name in sorted(set(names)))
        document.write_text(f"{{version: 1, name: whole, kafka: {{brokers: ['{self.kafka}']}}, topics: {{{topics}}}}}\n")
        Runner(document.parent, 0).run_to_completion(["kafka-topics", "apply", "--prune-messages", "--pipeline", str(document)])

    def recreate_topics(self):
        names, partitions = self.topics
        self.create_topics(["unused"], 1)
        self.create_topics(names, partitions)


def round_numbers(args):
    """The rounds to run."""
    if args.only is not None:
        yield args.only
        return
    deadline, number = time.monotonic() + args.minutes * 60, 0
    while time.monotonic() < deadline if args.rounds is None else number < args.rounds:
        yield number
        number += 1


def route_for_round(args, servers, number):
    """Returns the round's route. Rounds cycle through all routes, reshuffled for each cycle."""
    routes = [route for route in all_routes(servers) if all(word in route for word in args.way)]
    random.Random(f"{args.seed} {number // len(routes)}").shuffle(routes)
    return routes[number % len(routes)]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in (*SERVERS, "kafka", "redis", "mongo", "pyiceberg"):
        parser.add_argument(f"--{name}")
    parser.add_argument("--work", required=True, type=pathlib.Path)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--minutes", type=float, default=1)
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--only", type=int)
    parser.add_argument("--way", action="append", default=[])
    args = parser.parse_args()
    print(f"seed {args.seed}", flush=True)
    servers = Servers(args)
    started_at, rows, failures, kills, completed = time.monotonic(), 0, 0, collections.Counter(), collections.Counter()
    for number in round_numbers(args):
        route = route_for_round(args, servers, number)
        directory = args.work / f"r{number}"
        directory.mkdir(parents=True)
        runner, round_ = Runner(directory, f"{args.seed} {number}"), None
        try:
            round_ = Round(servers, runner, f"t{number}_{os.getpid()}", route, random.Random(f"{args.seed} {number} rows"))
            round_.run()
            round_.clean_up()
        except ROUND_ERRORS as error:
            print(f"round {number}: {round_ or ', '.join(route)}\n  {type(error).__name__}: {error}\n  again: --seed {args.seed} --only {number}; its folder: {directory}", flush=True)
            traceback.print_exc(file=open(directory / "trace", "w"))
            failures += 1
            continue
        shutil.rmtree(directory)
        rows += round_.count
        kills.update(runner.kills)
        completed[route] += 1
    print(f"{completed.total()} rounds, {len(completed)} of {len(all_routes(servers))} ways, {rows} rows, {(time.monotonic() - started_at) / 60:.1f} minutes; killed: {dict(kills)}; {failures} rounds differ")
    return failures == 0


sys.exit(0 if main() else 1)
