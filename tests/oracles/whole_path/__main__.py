"""Sends generated tables from every source over every path to every sink, and compares source and sink value by value.

    whole_path --postgres DIR --mariadb DIR --mysql DIR --kafka HOST:PORT --redis PORT
        --mongo PORT --pyiceberg PYTHON --work DIR [--seed N] [--minutes M | --rounds N] [--only ROUND]
        [--way WORD]…

A route is a source, a mode, a path and a sink, such as `mariadb cdc kafka lake`; --way selects the routes with WORD.
harness.py describes the output. differential.py is the test that also disturbs the sinks.
"""
import functools
import pathlib
import sys

import duckdb
import pymongo
from databases import Mariadb, Mysql, Postgres, Sqlite
from harness import argument_parser, run_rounds
from rounds import Round, all_routes
from runner import Runner

SERVERS = {"postgres": Postgres, "mariadb": Mariadb, "mysql": Mysql}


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


def main():
    parser = argument_parser(__doc__)
    for name in (*SERVERS, "kafka", "redis", "mongo", "pyiceberg"):
        parser.add_argument(f"--{name}")
    args = parser.parse_args()
    servers = Servers(args)
    return run_rounds(args, all_routes(servers), functools.partial(Round, servers), (duckdb.Error, pymongo.errors.PyMongoError))


sys.exit(0 if main() else 1)
