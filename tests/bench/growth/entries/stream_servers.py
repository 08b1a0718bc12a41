"""Kafka, PostgreSQL and Redis for the entries of the streaming commands. A trial removes what it has put there."""

import itertools
import json
import subprocess
import sys
from collections.abc import Iterable, Mapping

from ..servers import from_kit, wait_until
from ..trial import ROOT, Trial
from .shop import ORDER_COLUMNS, Row, write_csv

KAFKA_ADMIN = ROOT / "tests/servers/kafka_admin.py"
KAFKA_OWN_TOPICS = {"__consumer_offsets", "__transaction_state"}

_name_numbers = itertools.count(1)


def unique_name() -> str:
    return f"shop{next(_name_numbers)}"


class Kafka:
    def __init__(self, trial: Trial) -> None:
        self.trial = trial
        self.brokers = from_kit("kafka", 'kafka_up "$DIR"', "$KAFKA", 'kafka_down "$DIR"')
        #: A name for the trial's pipeline, groups and topics that the broker has not seen.
        self.name = unique_name()
        self._earlier_topics = self.topics() | KAFKA_OWN_TOPICS
        trial.cleanup.callback(self._delete_new_topics)

    def topics(self) -> set[str]:
        metadata = json.loads(self.trial.run(["kcat", "-b", self.brokers, "-L", "-J", "-m", "60"]).text())
        return {topic["topic"] for topic in metadata["topics"]}

    def new_topics(self) -> set[str]:
        return self.topics() - self._earlier_topics

    def create_topic(self, suffix: str, partitions: int = 4) -> str:
        topic = f"{self.name}-{suffix}"
        self.trial.run([sys.executable, KAFKA_ADMIN, self.brokers, "create", topic, str(partitions)])
        wait_until(lambda: topic in self.topics(), f"the topic {topic}")
        return topic

    def produce(self, topic: str, rows: Iterable[Mapping[str, object]]) -> None:
        lines = self.trial.write_records(f"{topic}.ndjson", rows)
        self.trial.run(["kafka-relay", "--raw", "--key", "id", "--to", f"topic:{topic}", "--brokers", self.brokers], stdin=lines)

    def values(self, topic: str) -> list[str]:
        """Returns the committed messages, as kcat reads them."""
        return self.trial.run(["kcat", "-b", self.brokers, "-C", "-e", "-q", "-t", topic]).text().splitlines()

    def _delete_new_topics(self) -> None:
        """Clients fetch the metadata of all topics, so those that stayed would add to the cost of later entries."""
        new_topics = self.new_topics()
        # It also deletes all groups, and fails for one that still has members. That does no harm.
        subprocess.run([sys.executable, KAFKA_ADMIN, self.brokers, "delete", *new_topics], stderr=subprocess.DEVNULL, check=False)
        wait_until(lambda: not new_topics & self.topics(), "the deletion of the topics")


class Database:
    """A new database of PostgreSQL."""

    def __init__(self, trial: Trial) -> None:
        self.trial = trial
        port = from_kit("databases", 'postgres_up "$DIR"', '$(cat "$DIR/port")', 'postgres_down "$DIR"')
        self._server_url = f"postgres://postgres@127.0.0.1:{port}"
        self.name = unique_name()
        self.url = f"{self._server_url}/{self.name}"

        self._psql("postgres", f"CREATE DATABASE {self.name}")
        # This also drops its replication slots.
        trial.cleanup.callback(self._psql, "postgres", f"DROP DATABASE {self.name} WITH (FORCE)")

    def execute(self, script: str) -> str:
        """Runs each statement in a transaction of its own. Returns their results."""
        return self._psql(self.name, script)

    def count(self, table: str) -> int:
        return int(self.execute(f"SELECT count(*) FROM {table}"))

    def create_orders(self, rows: list[Row]) -> None:
        self.execute(f"CREATE TABLE orders ({ORDER_COLUMNS})")
        if rows:
            write_csv(self.trial, "orders.csv", rows)
            self.execute("\\copy orders FROM orders.csv CSV HEADER")

    def apply_changes(self, records: list[Row]) -> None:
        """Makes the changes of `shop.changes`, ten in a transaction."""
        transactions = ("\n".join(["BEGIN;", *map(_statement, batch), "COMMIT;"]) for batch in itertools.batched(records, 10))
        self.execute("\n".join(transactions))

    def _psql(self, database: str, script: str) -> str:
        file = self.trial.write("script.sql", script)
        return self.trial.run(["psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-f", file, f"{self._server_url}/{database}"]).text()


def sql_values(row: Row) -> str:
    return "(" + ", ".join(f"'{value}'" for value in row.values()) + ")"


def _statement(change: Row) -> str:
    match change["op"]:
        case "c":
            return f"INSERT INTO orders VALUES {sql_values(change['after'])};"
        case "u":
            return f"UPDATE orders SET ({', '.join(change['after'])}) = {sql_values(change['after'])} WHERE id = {change['before']['id']};"
        case _:
            return f"DELETE FROM orders WHERE id = {change['before']['id']};"


class Redis:
    def __init__(self, trial: Trial) -> None:
        self.trial = trial
        port = from_kit("stores", 'redis_up "$DIR"', '$(cat "$DIR/redis.port")', 'redis_down "$DIR"')
        self.url = f"redis://127.0.0.1:{port}"
        trial.cleanup.callback(self._call, "FLUSHALL")

    def values(self) -> list[str]:
        script = "local all = {} for i, key in ipairs(redis.call('KEYS', '*')) do all[i] = redis.call('GET', key) end return all"
        return self._call("EVAL", script, "0").splitlines()

    def _call(self, *words: str) -> str:
        return self.trial.run(["redis-cli", "-u", self.url, *words]).text()
