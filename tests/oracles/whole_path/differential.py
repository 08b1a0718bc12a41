"""Changes generated tables while it disturbs their copies, and demands that each copy equals its source.

    differential.py --postgres DIR --mariadb DIR --kafka HOST:PORT --connect URL --redis PORT --catalog URL
        --trino URL --work DIR [--seed N] [--minutes M | --rounds N] [--only ROUND] [--way WORD]…

A route is a source, a feed and a target, such as `mariadb flattened redis`; --way selects the routes with WORD. A run
may fail only with one of the refusals of `Round.allowed_refusals`. The round then takes the way on that the message
must name, and demands equality again. harness.py describes the output.
"""
import collections
import functools
import itertools
import re
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pyarrow
import pyiceberg.exceptions
from checker import Mismatch, RowChecker
from databases import Mariadb, Postgres, RedisClient
from feeds import Debezium, Extract, ExtractToTopic
from harness import argument_parser, run_rounds
from iceberg_readers import Trino
from iceberg_targets import Iceberg, IcebergInCatalog, IcebergInS3
from keyed_table import KeyedTable
from pyiceberg.catalog.rest import RestCatalog
from runner import CommandFailed, Runner
from targets import Redis, Warehouse

TARGETS = {"directory": Iceberg, "catalog": IcebergInCatalog, "s3": IcebergInS3, "warehouse": Warehouse, "redis": Redis}
ROUTES = list(itertools.product(["postgres", "mariadb"], ["into", "topic", "envelope", "flattened"], TARGETS))
ROW_CHANGES = ["insert", "update", "update", "delete", "rename", "change_id", "swap_seats", "swap_keys"]
MIGRATIONS = ["add_column", "add_column", "widen_column", "drop_column", "rename_column", "change_key"]
# How often a run that ends with status 3 is tried: survivors of a killed run may hold a lock for a while.
MAX_TRIES = 40
READER_ERRORS = (pyarrow.ArrowException, pyiceberg.exceptions.NoSuchTableError, pyiceberg.exceptions.ResolveError, pyiceberg.exceptions.RESTError)


@dataclass
class Refusal:
    cause: str
    # Regular expressions for the cause, and for the way on in the hint.
    message: str
    hint: str
    go_on: Callable

    def matches(self, output):
        return re.search(self.message, output, re.IGNORECASE) and re.search(f"hint: .*({self.hint})", output, re.IGNORECASE)


class Servers:
    def __init__(self, args):
        self.sources = {"postgres": Postgres(args.postgres), "mariadb": Mariadb(args.mariadb)}
        self.sources["postgres"].execute(r"SELECT 'CREATE DATABASE warehouse' WHERE 'warehouse' NOT IN (SELECT datname FROM pg_database) \gexec")
        self.warehouse, self.redis = Postgres(args.postgres, "warehouse"), RedisClient(args.redis)
        self.kafka, self.connect = args.kafka, args.connect
        self.catalog, self.trino = RestCatalog("tests", uri=args.catalog), Trino(args.trino)


class Round:
    def __init__(self, servers, runner, name, route, rng):
        self.servers, self.runner, self.rng, self.route = servers, runner, rng, route
        source, feed, target = route
        self.database, self.target_type = servers.sources[source], TARGETS[target]
        reads_topics = issubclass(self.target_type, Iceberg)
        if feed == "into":
            self.feed = Extract(servers, self.database, rng)
        elif feed == "topic":
            self.feed = ExtractToTopic(servers, self.database, rng, reads_topics)
        else:
            self.feed = Debezium(servers, self.database, rng, reads_topics, feed == "flattened")
        # A flattened delete does not say which of two rows with the same key is gone.
        is_deferrable = source == "postgres" and feed != "flattened" and rng.random() < 0.3
        self.table = KeyedTable(rng, self.database, name, self.feed.is_supported, self.identities(is_deferrable), is_deferrable)
        # Flattening drops truncates.
        self.row_changes = 2 * ROW_CHANGES + ["truncate"] * (feed != "flattened") + ["swap_deferred"] * 4 * is_deferrable
        self.migrations = MIGRATIONS + ["change_identity"] * 2 * (len(self.table.identities) > 1)
        self.targets, self.history, self.counts = [], [], collections.Counter()
        # What has happened since the target last equalled the source.
        self.has_migrated = self.has_lost_rows = False
        # The replica identities since the last snapshot.
        self.identities_in_log = {self.table.identity}

    def __str__(self):
        return f"{' '.join(self.route)}: {self.feed}\n  after: {' '.join(self.history[-30:])}"

    def identities(self, is_deferrable):
        source, feed, _ = self.route
        if source != "postgres":
            return []
        # A deferrable key cannot be the identity.
        if is_deferrable:
            return ["FULL"]
        # Debezium makes up the key of a delete if the identity lacks it.
        return ["DEFAULT", "DEFAULT", "FULL"] + ["INDEX", "INDEX"] * (feed in ("into", "topic"))

    @property
    def target(self):
        return self.targets[-1]

    def note(self, group, kind):
        self.counts[group, kind] += 1
        self.history.append(kind if group == "changes" else f"[{kind}]")

    def new_target(self):
        name = f"{self.table.name}_{len(self.targets)}"
        self.targets.append(self.target_type(self.servers, self.runner, self.rng, self.table, name, self.feed.partitions))
        if not self.feed.declares_types:
            self.table.before_migration = self.target.migrate
        self.feed.connect(self.table, self.target)
        self.target.write_neighbour()

    def run(self):
        if self.database.name == "postgres":
            self.database.execute(f"CREATE PUBLICATION {self.table.name} FOR TABLE {self.table.name}")
        if self.rng.random() < 0.5:
            self.table.add_column()
        self.table.insert(self.rng.choice([0, 5, 60]))
        try:
            self.new_target()
            self.synchronize()
            for _ in range(self.rng.randint(2, 5)):
                self.step()
            if (rows := self.target.second_opinion()) is not None:
                self.assert_equal("Trino", rows)
        finally:
            self.feed.close()

    def step(self):
        self.change_rows(self.rng.randrange(4))
        if self.rng.random() < 0.4:
            self.migrate()
            self.change_rows(self.rng.randrange(3))
        if self.rng.random() < 0.7:
            kind = self.rng.choice(self.target.disturbances)
            self.note("disturbances", kind)
            self.has_lost_rows = bool(getattr(self.target, kind)())
        if self.rng.random() < 0.4:
            self.race()
        # Without a new change no sink would run, so none could notice a loss.
        self.table.insert(1)
        self.synchronize()

    def change_rows(self, count):
        for _ in range(count):
            kind = self.rng.choice(self.row_changes)
            self.note("changes", kind)
            if kind == "insert":
                self.table.insert(self.rng.choice([1, 10, 40]))
            else:
                getattr(self.table, kind)()

    def migrate(self):
        # Debezium reads PostgreSQL's keys from the catalog, not from the log.
        self.feed.catch_up()
        kind = self.rng.choice(self.migrations)
        self.note("changes", kind)
        getattr(self.table, kind)()
        self.has_migrated = True
        self.identities_in_log.add(self.table.identity)

    def race(self):
        """Loads while the source changes, beside a second writer or maintenance; or kills the load."""
        commands, maintenance = self.feed.commands(), self.target.maintenance()
        kind = self.rng.choice(["kill", "second_writer"] + ["maintenance"] * bool(maintenance))
        # A table that was dropped cannot be maintained.
        rivals = {"kill": [], "second_writer": commands, "maintenance": [] if self.has_lost_rows else maintenance}[kind]
        self.note("disturbances", kind)
        # A refusal comes again in `synchronize`, which checks its message. A writer that another overtakes ends with 1.
        statuses = [0, 3] + [2] * bool(self.allowed_refusals()) + [1] * (kind == "second_writer")

        def run_all(runner, commands):
            for argv in commands:
                if kind == "kill":
                    runner.run_and_kill(argv, 0.3, statuses)
                elif (status := runner.run(argv)) not in statuses:
                    raise CommandFailed(f"status {status} of {argv}: {runner.output_tail()}")

        with ThreadPoolExecutor() as executor:
            rival = Runner(self.runner.directory, 0, "rival.log")
            tasks = [executor.submit(self.change_rows, 3), executor.submit(run_all, self.runner, commands), executor.submit(run_all, rival, rivals)]
            for task in tasks:
                task.result()

    def allowed_refusals(self):
        """Returns the refusals that are right now, because the input lacks what the target needs."""
        refusals = [
            # What a migration does to existing rows is not in the log.
            self.has_migrated and not self.feed.accepts_schema and "--accept-schema" not in self.feed.recovery
            and Refusal("changed schema", "schema_changed", "--accept-schema", lambda: self.feed.recovery.append("--accept-schema")),
            self.has_lost_rows and self.feed.has_position and Refusal("lost batches", "batch", self.feed.refill_option, self.refill),
            self.has_lost_rows and self.feed.has_position and Refusal("lost messages", "offset", "--in topic:", self.read_topic_directly),
            "INDEX" in self.identities_in_log and Refusal("no key in the log", "key", "replica identity", self.restore_identity),
            # A key change that omits long values needs the old row, whose partition may be ahead or behind.
            self.feed.partitions > 1 and self.database.name == "postgres" and self.identities_in_log != {"FULL"}
            and Refusal("long value in another partition", "unchanged|long value|omit", "replica identity", self.restore_identity),
            # Debezium's truncate is in one partition, so only positions tell which rows of the others came before it.
            self.target.has_lost_positions and self.feed.partitions > 1 and Refusal("truncate without positions", "truncate", "snapshot", self.start_over),
            self.target.key != self.table.key and Refusal("changed key", "key", "new table|--resnapshot", self.start_over),
        ]
        return [refusal for refusal in refusals if refusal]

    def refill(self):
        self.has_lost_rows = False
        self.feed.refill()

    def read_topic_directly(self):
        self.feed.reader, self.feed.has_position = "--in topic:", False

    def restore_identity(self):
        self.table.set_identity("FULL")
        self.has_migrated = True
        self.start_over()

    def start_over(self):
        """Fills a new table, which has the source's key, from a new snapshot."""
        self.has_lost_rows, self.identities_in_log = False, {self.table.identity}
        self.new_target()
        self.feed.resnapshot()

    def deliver(self):
        """Runs the feed's commands. Returns the refusal that ended one, if it is allowed."""
        for argv in self.feed.commands():
            for _ in range(MAX_TRIES):
                if (status := self.runner.run(argv)) != 3:
                    break
                time.sleep(0.25)
            if status != 0:
                output, allowed = self.runner.output_tail(), self.allowed_refusals()
                for refusal in allowed:
                    if status == 2 and refusal.matches(output):
                        return refusal
                raise CommandFailed(f"status {status} of {argv[0]}; allowed refusals: {[refusal.cause for refusal in allowed]}: {output[-700:]}")
            self.feed.recovery.clear()
        return None

    def synchronize(self):
        self.feed.catch_up()
        causes = set()
        while refusal := self.deliver():
            if refusal.cause in causes:
                raise CommandFailed(f"refused again after the way on: {self.runner.output_tail()[-700:]}")
            causes.add(refusal.cause)
            self.note("refusals", refusal.cause)
            refusal.go_on()
        self.counts["rows"] += self.assert_equal("the target", self.target.rows(self.target.name, self.target.columns))
        for name, columns, rows in self.target.neighbours():
            self.compare(f"the neighbour {name}", RowChecker([name for name, _ in columns], []), rows, self.target.rows(name, columns))
        self.counts["comparisons"] += 1
        self.history.append("=")
        self.target.checkpoint()
        self.has_migrated = self.has_lost_rows = False

    def assert_equal(self, reader, actual):
        columns = self.table.columns.items()
        expected = [
            tuple(self.target.stored(name, self.feed.stored(value, column_type)) for (name, column_type), value in zip(columns, row))
            for row in self.table.rows()
        ]
        names = [f"{name} ({column_type.sql})" for name, column_type in columns]
        self.compare(reader, RowChecker(names, ["seat (bigint)"]), expected, actual)
        return len(expected)

    def compare(self, reader, checker, expected, actual):
        try:
            checker.assert_same(expected, actual)
        except Mismatch as mismatch:
            raise Mismatch(f"{reader}: {mismatch}") from None

    def clean_up(self):
        self.database.execute(f"DROP TABLE {self.table.name}" + f"; DROP PUBLICATION {self.table.name}" * (self.database.name == "postgres"))
        for target in self.targets:
            target.clean_up()


def main():
    parser = argument_parser(__doc__)
    for name in ("postgres", "mariadb", "kafka", "connect", "redis", "catalog", "trino"):
        parser.add_argument(f"--{name}", required=True)
    args = parser.parse_args()
    return run_rounds(args, ROUTES, functools.partial(Round, Servers(args)), READER_ERRORS)


sys.exit(0 if main() else 1)
