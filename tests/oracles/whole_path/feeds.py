"""Feeds: the ways in which the changes of a source table reach a target.

A feed's `commands` deliver all changes so far. `has_position` is true if it remembers what it delivered, and so
cannot refill a target by itself. `declares_types` is true if the target learns the types of the source's columns.
"""
import json
import pathlib
import shlex
import subprocess
import sys
import time
import urllib.request

from runner import TIMEOUT_SECONDS
from values import is_zero_date

KAFKA_ADMIN = pathlib.Path(__file__).parents[2] / "servers/kafka_admin.py"
# Types that Debezium leaves out, rounds, overflows, or writes in a form that no schema explains.
NOT_IN_DEBEZIUM = {"postgres": {"interval", "point", "tsvector", "smallint[][]", "varbit", "timestamp(6)"}, "mariadb": {"json"}}
# Without a schema, Debezium's dates, times, bits and JSON cannot be told from numbers and text.
PLAIN_TYPES = {
    "smallint", "int", "integer", "bigint", "tinyint", "int unsigned", "boolean", "double", "double precision", "text", "longtext",
    "varchar", "varchar(40)", "numeric(12,2)", "decimal(12,2)", "uuid", "int[]", "text[]",
}


def kafka_admin(brokers, *words):
    subprocess.run([sys.executable, KAFKA_ADMIN, brokers, *words], check=True, capture_output=True)


def shell(command):
    return ["bash", "-o", "pipefail", "-c", command]


class Extract:
    """db-extract hands its batches to the target."""

    has_position = declares_types = True
    partitions, refill_option = 1, "--resnapshot"

    def __init__(self, servers, database, rng):
        self.servers, self.database = servers, database
        self.accepts_schema = rng.random() < 0.5
        self.options = ["--server-id", str(rng.randrange(1000, 2**31)), "--roll-bytes", rng.choice(["4KiB", "64MiB"])]
        # Options for the runs up to the next one that succeeds.
        self.recovery = []

    def __str__(self):
        return "db-extract --into"

    def is_supported(self, column_type):
        return True

    def stored(self, value, column_type):
        """Returns the value that the feed delivers for one of the source."""
        return value

    def connect(self, table, target):
        """Starts to feed a new target."""
        self.table, self.target = table, target

    def catch_up(self):
        """Waits until the source's changes have reached the commands' input."""

    def extract(self, into):
        slot = ["--slot", self.table.name] * (self.database.name == "postgres")
        options = dict.fromkeys([*self.recovery, *["--accept-schema"] * self.accepts_schema])
        return ["db-extract", *self.database.extract_args, "--table", self.table.name, "--mode", "cdc", "--until", "now", *slot,
                "--state", "source.state", *self.options, *options, "--into", into]

    def commands(self):
        return [self.extract(self.target.command(has_messages=False))]

    def resnapshot(self):
        self.recovery.append("--resnapshot")

    def refill(self):
        """Delivers again what the target has lost."""
        self.resnapshot()

    def close(self):
        if self.database.name == "postgres":
            self.database.execute(f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{self.table.name}'")


class Topic:
    """The half of a feed that reads a topic, which has the target's name."""

    refill_option = "--state"

    def choose_reader(self, rng, reads_topics):
        self.partitions, self.has_position = rng.choice([1, 1, 3]), rng.random() < 0.4
        self.reader = "kafka-relay --into" if self.has_position else "--in topic:" if reads_topics else "a pipe"
        self.topics, self.refills = [], 0

    def create_topic(self):
        self.topics.append(self.target.name)
        kafka_admin(self.servers.kafka, "create", self.target.name, str(self.partitions))

    def read_topic(self):
        source, options = f"topic:{self.target.name}", ["--until", "end", "--brokers", self.servers.kafka]
        if self.reader == "--in topic:":
            return [*shlex.split(self.target.command(has_messages=None)), "--in", source, *options]
        relay, command = ["kafka-relay", "--from", source, *options], self.target.command(has_messages=True)
        if self.has_position:
            return [*relay, "--state", f"{self.target.name}-{self.refills}.state", "--roll-age", "5m", "--into", command]
        return shell(f"{shlex.join(relay)} | {command}")

    def refill(self):
        """Reads the topic from its start, with a new state."""
        self.refills += 1

    def delete_topics(self):
        for topic in self.topics:
            kafka_admin(self.servers.kafka, "delete-topic", topic)


class ExtractToTopic(Topic, Extract):
    """db-extract writes to a topic, at least once."""

    declares_types = False

    def __init__(self, servers, database, rng, reads_topics):
        super().__init__(servers, database, rng)
        self.choose_reader(rng, reads_topics)

    def __str__(self):
        return f"db-extract, {self.partitions} partitions, {self.reader}"

    def connect(self, table, target):
        super().connect(table, target)
        self.create_topic()

    def commands(self):
        produce = f"kafka-relay --raw --key {','.join(self.target.key)} --to topic:{self.target.name} --brokers {self.servers.kafka}"
        return [self.extract(produce), self.read_topic()]

    def close(self):
        super().close()
        self.delete_topics()


class Debezium(Topic):
    """A connector in Kafka Connect writes envelopes, or rows that ExtractNewRecordState has flattened."""

    accepts_schema = True

    def __init__(self, servers, database, rng, reads_topics, is_flattened):
        self.servers, self.database, self.connector, self.recovery = servers, database, None, []
        self.choose_reader(rng, reads_topics)
        self.server_id, self.declares_types = rng.randrange(1000, 2**30), rng.random() < 0.7
        self.flattening = {}
        if is_flattened:
            self.flattening["delete.tombstone.handling.mode"] = rng.choice(["tombstone", "rewrite", "rewrite", "rewrite-with-tombstone"])
            if added := rng.choice([None, "add.fields", "add.headers"]):
                self.flattening[added] = f"op,table,source.ts_ms,{'lsn' if database.name == 'postgres' else 'file,pos,row'}"

    def __str__(self):
        form = f"flattened {self.flattening}" if self.flattening else "envelope"
        return f"Debezium {form} {'with' if self.declares_types else 'without'} schemas, {self.partitions} partitions, {self.reader}"

    def is_supported(self, column_type):
        return column_type.sql not in NOT_IN_DEBEZIUM[self.database.name] if self.declares_types else column_type.sql in PLAIN_TYPES

    def stored(self, value, column_type):
        is_lost = value == "NaN" if column_type.kind == "number" else is_zero_date(value, column_type)
        return None if is_lost else value

    def request(self, method, path, body=None):
        url = f"{self.servers.connect}/connectors/{self.connector}{path}"
        request = urllib.request.Request(url, body and json.dumps(body).encode(), {"Content-Type": "application/json"}, method=method)
        with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
            return json.loads(response.read() or "null")

    def source_settings(self):
        name = self.table.name
        if self.database.name == "postgres":
            return {
                "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
                "database.user": "postgres", "database.dbname": "postgres", "publication.name": name, "slot.name": self.connector,
                "slot.drop.on.stop": "true", "table.include.list": f"public.{name},public.{name}_marks",
            }
        return {
            "connector.class": "io.debezium.connector.mariadb.MariaDbConnector", "database.user": "root",
            "database.server.id": self.server_id + len(self.topics), "database.include.list": "shop", "table.include.list": f"shop.{name},shop.{name}_marks",
            "schema.history.internal": "io.debezium.relational.history.MemorySchemaHistory", "include.schema.changes": "false",
            "schema.history.internal.store.only.captured.tables.ddl": "true", "bigint.unsigned.handling.mode": "precise",
        }

    def connect(self, table, target):
        if self.connector:
            self.request("DELETE", "")
        else:
            self.database.execute(f"CREATE TABLE {table.name}_marks (mark int)")
            if self.database.name == "postgres":
                self.database.execute(f"ALTER PUBLICATION {table.name} ADD TABLE {table.name}_marks")
        self.table, self.target, self.connector = table, target, target.name
        self.create_topic()
        transforms = {
            "marks": {"type": "org.apache.kafka.connect.transforms.RegexRouter", "regex": ".*_marks", "replacement": "marks"},
            "rows": {"type": "org.apache.kafka.connect.transforms.RegexRouter", "regex": rf".*\.{table.name}", "replacement": target.name},
        }
        if self.flattening:
            transforms["flatten"] = {"type": "io.debezium.transforms.ExtractNewRecordState", **self.flattening}
        settings = self.source_settings() | {
            "database.hostname": "127.0.0.1", "database.port": self.database.port, "topic.prefix": self.connector, "poll.interval.ms": 50,
            "skipped.operations": "none", "topic.creation.default.partitions": 1, "topic.creation.default.replication.factor": 1,
            "transforms": ",".join(transforms),
        }
        settings |= {f"transforms.{name}.{key}": value for name, transform in transforms.items() for key, value in transform.items()}
        for part in ("key", "value"):
            settings[f"{part}.converter"] = "org.apache.kafka.connect.json.JsonConverter"
            settings[f"{part}.converter.schemas.enable"] = self.declares_types
            settings[f"{part}.converter.decimal.format"] = "BASE64" if self.declares_types else "NUMERIC"
        self.request("PUT", "/config", settings)
        self.catch_up()

    def catch_up(self):
        """Writes marks until the connector has committed the offset of one, which it does when Kafka has all before it."""
        if self.database.name == "postgres":
            end, fields = (int(self.database.execute("SELECT pg_current_wal_insert_lsn() - '0/0'")),), ["lsn"]
        else:
            file, position = self.database.execute("SHOW MASTER STATUS").split()[:2]
            end, fields = (file, int(position)), ["file", "pos"]
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while time.monotonic() < deadline:
            self.database.execute(f"INSERT INTO {self.table.name}_marks VALUES (1)")
            for _ in range(10):
                time.sleep(0.15)
                for offset in (entry["offset"] for entry in self.request("GET", "/offsets")["offsets"]):
                    if "snapshot" not in offset and tuple(offset[field] for field in fields) >= end:
                        return
            for task in self.request("GET", "/status")["tasks"]:
                if task["state"] == "FAILED":
                    raise RuntimeError(f"the connector failed: {[line for line in task['trace'].splitlines() if not line.startswith(chr(9))]}")
        raise RuntimeError(f"the connector has not reached {end} in {TIMEOUT_SECONDS} s")

    def commands(self):
        return [self.read_topic()]

    def resnapshot(self):
        """Does nothing: a new target has a new connector, which starts with a snapshot."""

    def close(self):
        if self.connector:
            self.request("DELETE", "")
            self.database.execute(f"DROP TABLE {self.table.name}_marks")
        self.delete_topics()
