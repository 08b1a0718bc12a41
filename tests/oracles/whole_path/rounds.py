"""One round of the test: a table, an extraction mode, a path and a sink."""
import collections
import functools
import shlex
import time
from concurrent.futures import ThreadPoolExecutor

from checker import Mismatch, RowChecker
from columns import EDGE_TYPES
from sinks import File, Iceberg, Lake, Strict, Warehouse
from stores import Mongo, Redis
from tables import Table
from values import from_json_value

# Sets of record-clean rules that leave a row unchanged.
RULES = [
    ["require: [rev]"],
    ['jq: "."'],
    ["rename: {c0: moved}", "rename: {moved: c0}"],
    ["copy: {again: c0}", "drop: [again]"],
    ["default: {none: 1}", "drop: [none]"],
]
MODES = ["snapshot", "incremental", "cdc"]
STORES = {"redis": Redis, "mongo": Mongo}
# Types that each sink cannot store: MongoDB has no 38-digit numbers, and edge values need a column of their own type.
EDGE_SQL_TYPES = [column_type.sql for types in EDGE_TYPES.values() for column_type in types]
UNSUPPORTED_TYPES = {"mongo": ["numeric(38,10)", "decimal(38,10)", *EDGE_SQL_TYPES], "lake": EDGE_SQL_TYPES, "iceberg": EDGE_SQL_TYPES, "lakehouse": EDGE_SQL_TYPES}
# warehouse-load rejects infinity, years BC and years after 9999, although its columns could hold them.
UNSUPPORTED_TYPES["warehouse"] = ["timestamp(6)", "timestamptz(6)"]
# The changes that a writer makes while changes are captured; those that are listed more often are more likely.
CDC_CHANGES = 5 * ["insert", "update", "delete", "rename"] + ["truncate", "add_column", "add_column", "widen_column", "widen_column", "drop_column"]
CHANGE_COLUMNS = [("record", "text"), ("op", "text"), ("before", "raw"), ("after", "raw"), ("unchanged", "raw"), ("src", "raw")]


def all_routes(servers):
    """Returns every valid combination of source, mode, path and sink."""
    return [
        (source, mode, path, sink)
        for source in servers.sources
        # SQLite has no change log, so no CDC.
        for mode in MODES[: 2 if source == "sqlite" else 3]
        for path in ["pipe", "clean", *(["kafka"] if servers.kafka else [])]
        for sink in ["lake", "iceberg", "warehouse", "lakehouse", "file", *(name for name in STORES if getattr(servers.args, name))]
    ] + [(source, "snapshot", "pipe", "strict") for source in servers.sources]


class Round:
    def __init__(self, servers, runner, name, route, rng):
        self.servers, self.runner, self.rng, self.directory = servers, runner, rng, runner.directory
        self.source, self.mode, self.path, self.sink_name = route
        self.database = servers.source(self.source, self.directory)
        # The lake and files store change records; the other sinks apply them.
        self.applies_changes = self.mode == "cdc" and self.sink_name not in ("lake", "file")
        key = rng.choice([["id"], ["name", "id"], *([] if self.sink_name in STORES or self.applies_changes else [[]])])
        has_time_cursor = self.mode == "incremental" and rng.random() < 0.5
        self.table = Table(rng, self.database, name, key, has_time_cursor, UNSUPPORTED_TYPES.get(self.sink_name, []))
        if self.sink_name in STORES:
            self.sink = STORES[self.sink_name](self.table, getattr(servers.args, self.sink_name), self.applies_changes)
        elif self.sink_name == "iceberg":
            self.sink = Iceberg(self.directory, self.table, rng, servers.args.pyiceberg)
        elif self.sink_name == "strict":
            self.sink = Strict(self.directory, self.table, servers.warehouse)
        elif self.sink_name in ("warehouse", "lakehouse"):
            lake = None
            if self.sink_name == "lakehouse":
                options = f"--key {','.join(key)}" if self.applies_changes else ""
                lake = Lake(self.directory, self.table, rng, servers.args.pyiceberg, options)
            self.sink = Warehouse(self.table, rng, servers.warehouse, lake, self.applies_changes)
        elif self.sink_name == "lake":
            options = "--keep-changes" if self.mode == "cdc" else ""
            self.sink = Lake(self.directory, self.table, rng, servers.args.pyiceberg, options)
        else:
            self.sink = File(self.directory, self.table, rng)
        # Only the commands of db-extract's --into learn the new types.
        if self.path == "kafka" or self.sink_name == "lakehouse":
            self.table.before_migration = self.sink.migrate
        self.counts, self.partitions, self.can_recreate_topics = collections.Counter(), 1, False

    @property
    def columns(self):
        return [(column, column_type.kind) for column, column_type in self.table.columns.items()]

    @property
    def checker(self):
        return RowChecker(list(self.table.columns), self.table.key)

    def __str__(self):
        key = ",".join(self.table.key) or "no key"
        return f"{self.source}, {self.mode} → {self.path} → {self.sink_name}{' (merge)' if self.sink.merges else ''}, {key}"

    @property
    def is_stateless(self):
        """Whether the round must use a shell pipe, which runs once from start to end, without a state file."""
        return self.mode == "snapshot" and not self.table.key

    def clean(self):
        rules = ['jq: "."'] if self.mode == "cdc" else self.rng.choice(RULES)
        return "record-clean " + " ".join(f"--rule '{rule}'" for rule in rules)

    def commands(self):
        """Returns the commands that, run in order, move rows from the source to the sink."""
        name = self.table.name
        into = {"pipe": self.sink.command, "clean": f"{self.clean()} | {self.sink.command}"}.get(self.path)
        after = self.sink.after
        if self.path == "kafka":
            into, relayed = self.kafka_commands()
            after = [*relayed, *after]
        argv = ["db-extract", *self.database.extract_args, "--table", name, "--mode", self.mode, "--batch", str(self.rng.choice([3, 100, 10000]))]
        if self.is_stateless:
            # Without a key, a checkpoint cannot identify a position in the table.
            return [["bash", "-o", "pipefail", "-c", f"{' '.join(argv)} | {into}"], *after]
        argv += ["--state", "source.state", *self.roll_args(), "--into", into]
        if self.mode == "incremental":
            argv += ["--cursor", ",".join(["rev", *self.rng.choice([[], self.table.key])])]
            argv += ["--overlap", "2s" if self.table.has_time_cursor else "0s"]
        if self.mode == "cdc":
            argv += ["--accept-schema", "--until", "now", "--server-id", str(self.rng.randrange(1000, 2**31)), *(["--slot", name] if self.source == "postgres" else [])]
        return [argv, *after]

    def kafka_commands(self):
        """Returns the command that produces rows to a topic, and the commands that move them on to the sink."""
        first = last = self.table.name
        brokers = ["--brokers", self.servers.kafka]
        # Stored change records are replayed in their order, so they need one partition.
        key = f"--key {','.join(self.table.key)}" if self.table.key and (self.mode != "cdc" or self.applies_changes) else ""
        self.partitions, after = self.rng.choice([1, 3]) if key else 1, []
        # Iceberg needs to know the partition of each change.
        needs_messages = self.sink_name in ("iceberg", "lakehouse") and self.mode == "cdc" and self.partitions > 1
        if self.rng.random() < 0.3 and not needs_messages:
            last = f"{first}.copy"
            after = [["kafka-relay", "--from", f"topic:{first}", "--to", f"topic:{last}", "--group", first, "--eos", "--txn-id", last, "--until", "end", *brokers]]
        self.servers.create_topics([first, last], self.partitions)
        into = f"kafka-relay --raw {key} --to topic:{first} --eos --txn-id {first} {' '.join(brokers)}"
        if self.sink_name in ("lake", "iceberg", "lakehouse") and first == last and self.rng.random() < 0.5:
            return into, [*after, [*shlex.split(self.sink.command), "--in", f"topic:{last}", "--until", "end", *brokers]]
        # A key-value store may use message offsets as versions.
        uses_offsets = needs_messages or self.sink_name in STORES and self.rng.random() < 0.5
        command = self.sink.command
        if uses_offsets:
            command = command.removesuffix(" --version-field rev").replace(f" --topic {first}", "") + " --messages"
        # A reader of offsets refuses a recreated topic.
        self.can_recreate_topics = not uses_offsets
        argv = ["kafka-relay", "--from", f"topic:{last}", "--until", "end", *brokers, "--state", "relay.state", *self.roll_args(), "--into", command]
        return into, [*after, argv if uses_offsets else [*argv, "--raw"]]

    def roll_args(self):
        return ["--roll-age", "100ms", "--roll-bytes", self.rng.choice(["4KiB", "64KiB", "64MiB"])]

    def change_kinds(self):
        if self.mode == "cdc":
            return CDC_CHANGES
        if self.mode == "snapshot":
            return ["insert", "update", "delete", "rename"]
        return ["insert", "insert"] + ["update"] * bool(self.table.key) + ["late"] * self.table.has_time_cursor

    def publish(self):
        """Prepares a new PostgreSQL table for change capture."""
        name = self.table.name
        if self.mode == "cdc" and self.source == "postgres":
            self.database.execute(f"ALTER PUBLICATION {name} ADD TABLE {name}")
            # A key change that omits long values cannot always be applied from several partitions.
            if not self.table.key or self.partitions > 1:
                self.database.execute(f"ALTER TABLE {name} REPLICA IDENTITY FULL")

    def run(self):
        if self.mode == "cdc" and self.source == "postgres":
            self.database.execute(f"CREATE PUBLICATION {self.table.name}")
        self.table.insert(self.rng.choice([0, 5, 300, 1500]))
        commands = self.commands()
        self.publish()
        if self.mode == "snapshot":
            self.run_snapshots(commands)
        else:
            self.run_continuous(commands)

    def run_snapshots(self, commands):
        """Takes up to three snapshots, and checks the sink after each."""
        expected = []
        for _ in range(1 if self.is_stateless else self.rng.randint(1, 3)):
            (self.directory / "source.state").unlink(missing_ok=True)
            table_states = [self.table.rows()]
            # A rerun after a kill may write rejected rows twice, so the strict sink is never killed.
            if not self.is_stateless and self.sink_name != "strict" and self.rng.random() < 0.5:
                self.runner.run_and_kill(commands[0], 0.5)
                self.run_all(commands)
            else:
                with ThreadPoolExecutor() as executor:
                    writer = executor.submit(self.change, 3, table_states)
                    self.run_all(commands)
                    writer.result()
            expected = self.check_with_retries(commands, functools.partial(self.check_snapshot, expected, table_states))
            self.counts["rows"] += len(expected)
            for _ in range(self.rng.randrange(4)):
                self.table.change(self.change_kinds())

    def check_snapshot(self, before, table_states):
        """Checks that the sink has its earlier rows plus one of `table_states`, and returns those rows."""
        actual, first_mismatch = self.sink_rows(), None
        for rows in table_states:
            expected = list({self.checker.key(row): row for row in [*before, *rows]}.values()) if self.sink.merges else before + rows
            try:
                self.checker.assert_same(expected, actual)
            except Mismatch as mismatch:
                first_mismatch = first_mismatch or mismatch
            else:
                return expected
        raise first_mismatch

    def run_continuous(self, commands):
        """Extracts incrementally or by CDC while the table changes and processes are killed."""
        for _ in range(self.rng.randint(1, 4)):
            with ThreadPoolExecutor() as executor:
                writer = executor.submit(self.change, self.rng.randrange(1, 6))
                for argv in commands:
                    self.runner.run_and_kill(argv, 0.8)
                writer.result()
            if self.rng.random() < 0.5:
                self.run_all(commands)
                self.check_with_retries(commands, self.check_sink)
                if self.can_recreate_topics and self.rng.random() < 0.5:
                    self.servers.recreate_topics()
            if self.mode == "cdc":
                self.change_while_stopped()
        self.run_all(commands)
        self.check_with_retries(commands, self.check_sink)
        self.counts["rows"] += len(self.table.rows())

    def change_while_stopped(self):
        """Leaves changes in the log, with a migration or a new table between them."""
        self.change(self.rng.randrange(3))
        if self.rng.random() < 0.15:
            self.table.recreate()
            self.publish()
        elif self.rng.random() < 0.5:
            self.table.change(["add_column", "widen_column", "drop_column"])
        self.change(self.rng.randrange(3))

    def change(self, count, table_states=None):
        for _ in range(count):
            self.table.change(self.change_kinds())
            if table_states is not None:
                table_states.append(self.table.rows())

    def check_with_retries(self, commands, check):
        """Runs `check`, rerunning the consumers after a mismatch: a busy broker writes commit markers late."""
        for pause in (1, 5, 20) if self.path == "kafka" else ():
            try:
                return check()
            except Mismatch:
                time.sleep(pause)
                self.run_all(commands[1:])
        return check()

    def run_all(self, commands):
        for argv in commands:
            self.runner.run_to_completion(argv)

    def sink_rows(self):
        return list(self.sink.rows(self.columns))

    def check_sink(self):
        rows = self.table.rows()
        if self.mode == "cdc" and not self.applies_changes:
            changes = [(op, before, after, unchanged, src) for _, op, before, after, unchanged, src in self.sink.rows(CHANGE_COLUMNS)]
            parse_row = lambda row: tuple(from_json_value(kind, row.get(name)) for name, kind in self.columns)
            self.checker.assert_same(rows, self.checker.replay_changes(changes, parse_row))
        elif self.sink.merges or not self.table.key:
            self.checker.assert_same(rows, self.sink_rows())
        else:
            self.checker.assert_latest(rows, self.sink_rows())

    def clean_up(self):
        """Drops the round's objects from the servers."""
        name = self.table.name
        if self.mode == "cdc" and self.source == "postgres":
            self.database.execute(f"DROP PUBLICATION {name}; SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{name}'")
        self.database.execute(f"DROP TABLE {name}")
        self.sink.clean_up()
