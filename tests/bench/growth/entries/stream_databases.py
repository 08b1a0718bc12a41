"""The commands that read a database, and those that keep and compare the copies of a capture."""

import re
import sqlite3
from contextlib import closing

from ..entry import entry
from ..trial import Trial
from .shop import ORDER_COLUMNS, changes, empty_pipeline, orders
from .stream_servers import Database, Kafka, sql_values

ROWS_PER_TABLE = 10
WIDE_ROW_COUNT = 100

STEP_OF = ["--pipeline", "pipeline.yaml", "--step"]
CAPTURE = ["db-capture", "run", *STEP_OF, "database", "--until", "now"]
COPY_TO_LAKE = ["lake-sink", *STEP_OF, "lake", "--in", "topics", "--until", "end"]
COPY_TO_WAREHOUSE = ["warehouse-load", "apply", *STEP_OF, "warehouse", "--until", "end"]


@entry("db-extract", "a table of SQLite", size=10_000, unit="rows", streams=True)
def extract_sqlite(trial: Trial) -> None:
    with closing(sqlite3.connect(trial.directory / "shop.db")) as database, database:
        database.execute(f"CREATE TABLE orders ({ORDER_COLUMNS})")
        database.executemany("INSERT INTO orders VALUES (:id, :ts, :customer, :country, :amount, :card)", orders(trial, trial.size))

    output = trial.measure(["db-extract", "--url", "sqlite:shop.db", "--table", "orders"])
    trial.expect(len(output.text().splitlines()), trial.size, "rows")


@entry("db-extract", "by a cursor in PostgreSQL, into a command", size=10_000, unit="rows", streams=True)
def extract_by_cursor(trial: Trial) -> None:
    database = Database(trial)
    database.create_orders(orders(trial, trial.size))

    cursor = ["--mode", "incremental", "--cursor", "id", "--state", "orders.state"]
    output = trial.measure(["db-extract", "--url", database.url, "--table", "orders", *cursor, "--into", "wc -l"])
    trial.expect(sum(map(int, output.text().split())), trial.size, "rows")


@entry("db-extract", "the log of PostgreSQL, to a file", size=2000, unit="changes", streams=True)
def extract_changes(trial: Trial) -> None:
    database = Database(trial)
    database.create_orders([])
    database.execute("CREATE PUBLICATION orders FOR TABLE orders")
    log = ["--mode", "cdc", "--slot", database.name, "--publication", "orders", "--until", "now"]
    extract = ["db-extract", "--url", database.url, "--table", "orders", *log, "--state", "orders.state", "--out", "changes"]
    trial.run(extract)

    records, _ = changes(trial, trial.size)
    database.apply_changes(records)
    trial.measure(extract)
    trial.expect(len((trial.directory / "changes").read_text().splitlines()), trial.size, "changes")


class Capture:
    """Writes the document of a capture of all tables of `source`, with a copy in a lake and one in `warehouse`."""

    def __init__(self, trial: Trial) -> None:
        self.trial = trial
        self.kafka = Kafka(trial)
        self.source = Database(trial)
        self.warehouse = Database(trial)

        lake = {"kind": "lake", "name": "lake", "capture": "database", "url": "file:lake"}
        warehouse = {"kind": "warehouse", "name": "warehouse", "capture": "database", "url": self.warehouse.url}
        document = empty_pipeline(self.kafka.name, self.kafka.brokers) | {
            "databases": {"shop": {"url": self.source.url}},
            "captures": [{"name": "database", "from": "shop", "tables": ["*"]}],
            "sinks": [lake, warehouse],
        }
        trial.write_json("pipeline.yaml", document)

    def create_tables(self, count: int) -> list[str]:
        tables = [f"orders_{number}" for number in range(count)]
        statements = []
        for table in tables:
            values = ", ".join(map(sql_values, orders(self.trial, ROWS_PER_TABLE)))
            statements += [f"CREATE TABLE {table} ({ORDER_COLUMNS});", f"INSERT INTO {table} VALUES {values};"]

        self.source.execute("\n".join(statements))
        return tables

    def published_rows(self) -> int:
        """Counts the rows and the changes in the topics of all tables, without the records that start a snapshot."""
        topics = [topic for topic in self.kafka.new_topics() if re.fullmatch(r"orders(_\d+)?", topic)]
        kcat = ["kcat", "-b", self.kafka.brokers, "-q", "-e", "-X", "auto.offset.reset=earliest", "-G", f"{self.kafka.name}.count"]
        messages = self.trial.run([*kcat, *topics]).text().splitlines()
        return sum('"op":' in message and '"op":"t"' not in message for message in messages)

    def compare_copies(self, table_count: int) -> None:
        for command in (CAPTURE, COPY_TO_LAKE, COPY_TO_WAREHOUSE):
            self.trial.run(command)

        output = self.trial.measure(["copy-diff", "--pipeline", "pipeline.yaml"])
        self.trial.expect(len(output.records()), 2 * table_count, "compared copies")


@entry("db-capture", "check a database", size=200, unit="tables")
def check_tables(trial: Trial) -> None:
    Capture(trial).create_tables(trial.size)

    output = trial.measure(["db-capture", "check", "--pipeline", "pipeline.yaml"])
    trial.expect(sum(finding["check"] == "table" for finding in output.records("finding")), trial.size, "tables")


@entry("db-capture", "the first run over a database", size=200, unit="tables")
def capture_tables(trial: Trial) -> None:
    capture = Capture(trial)
    capture.create_tables(trial.size)

    trial.measure(CAPTURE)
    trial.expect(capture.published_rows(), ROWS_PER_TABLE * trial.size, "rows")


@entry("db-capture", "the snapshot of a table", size=5000, unit="rows", streams=True)
def capture_snapshot(trial: Trial) -> None:
    capture = Capture(trial)
    capture.source.create_orders(orders(trial, trial.size))

    trial.measure(CAPTURE)
    trial.expect(capture.published_rows(), trial.size, "rows")


@entry("db-capture", "the snapshot of a wide table", size=100, unit="columns")
def capture_columns(trial: Trial) -> None:
    capture = Capture(trial)
    columns = [f"answer_{number}" for number in range(1, trial.size)]
    rows = [{"id": number} | {column: trial.random.randrange(1000) for column in columns} for number in range(WIDE_ROW_COUNT)]
    capture.source.execute(f"CREATE TABLE orders (id bigint PRIMARY KEY, {', '.join(f'{column} int' for column in columns)})")
    capture.source.execute(f"INSERT INTO orders VALUES {', '.join(map(sql_values, rows))}")

    trial.measure(CAPTURE)
    trial.expect(capture.published_rows(), WIDE_ROW_COUNT, "rows")


@entry("db-capture", "the log of PostgreSQL", size=2000, unit="changes", streams=True)
def capture_changes(trial: Trial) -> None:
    capture = Capture(trial)
    capture.source.create_orders([])
    trial.run(CAPTURE)

    records, _ = changes(trial, trial.size)
    capture.source.apply_changes(records)
    trial.measure(CAPTURE)
    trial.expect(capture.published_rows(), trial.size, "changes")


@entry("lake-sink", "the first copy of a capture", size=5, unit="tables")
def copy_to_lake(trial: Trial) -> None:
    Capture(trial).create_tables(trial.size)
    trial.run(CAPTURE)

    trial.measure(COPY_TO_LAKE)
    tables = trial.run(["lake-query", "tables", "--lake", "file:lake"]).records()
    trial.expect([table["rows"] for table in tables], [ROWS_PER_TABLE] * trial.size, "rows")


@entry("warehouse-load", "the first copy of a capture", size=5, unit="tables")
def copy_to_warehouse(trial: Trial) -> None:
    capture = Capture(trial)
    tables = capture.create_tables(trial.size)
    trial.run(CAPTURE)

    trial.measure(COPY_TO_WAREHOUSE)
    counts = capture.warehouse.execute("\n".join(f"SELECT count(*) FROM {table};" for table in tables))
    trial.expect(list(map(int, counts.split())), [ROWS_PER_TABLE] * trial.size, "rows")


@entry("copy-diff", "a table with its copies in a lake and a warehouse", size=2000, unit="rows", streams=True)
def compare_rows(trial: Trial) -> None:
    capture = Capture(trial)
    capture.source.create_orders(orders(trial, trial.size))
    capture.compare_copies(table_count=1)


@entry("copy-diff", "a database with its copies in a lake and a warehouse", size=5, unit="tables")
def compare_tables(trial: Trial) -> None:
    capture = Capture(trial)
    capture.create_tables(trial.size)
    capture.compare_copies(trial.size)
