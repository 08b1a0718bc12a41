"""The commands that write rows to a lake, a warehouse or a key-value store, and the one that queries a lake."""

import json
from datetime import timedelta
from pathlib import Path

from ..entry import entry
from ..trial import Output, Trial
from .shop import changes, empty_pipeline, orders, write_csv
from .stream_servers import Database, Kafka, Redis

LAKE = ["--lake", "file:lake"]
SINK = ["lake-sink", *LAKE, "--topic", "orders"]
BY_DAY = ["--partition", "dt=day(ts)"]
ORDERS_PER_DAY = 24
ORDERS_PER_COMMIT = 20
# Memory grows with the input until this many changes fill a batch.
CHANGE_BATCH = 50_000
QUERIED_ORDERS = 2000


def write_orders(trial: Trial, count: int) -> Path:
    return trial.write_records("orders.ndjson", orders(trial, count))


def write_days(trial: Trial) -> Path:
    return trial.write_records("orders.ndjson", orders(trial, ORDERS_PER_DAY * trial.size, timedelta(days=1) / ORDERS_PER_DAY))


def rows_in_files(output: Output) -> int:
    return sum(file["rows"] for file in output.records("lake-file"))


def rows_in_table(trial: Trial) -> int:
    [result] = trial.run(["lake-query", *LAKE, "--sql", "SELECT count(*) AS n FROM orders"]).records()
    return int(result["n"])


@entry("lake-sink", "JSON lines, from a pipe", size=10_000, unit="rows", streams=True)
def sink_pipe(trial: Trial) -> None:
    output = trial.measure([*SINK, *BY_DAY], stdin=write_orders(trial, trial.size))
    trial.expect(rows_in_files(output), trial.size, "rows")


@entry("lake-sink", "a CSV file", size=10_000, unit="rows", streams=True)
def sink_csv(trial: Trial) -> None:
    output = trial.measure([*SINK, *BY_DAY, write_csv(trial, "orders.csv", orders(trial, trial.size))])
    trial.expect(rows_in_files(output), trial.size, "rows")


@entry("lake-sink", "a topic", size=5000, unit="messages", streams=True)
def sink_topic(trial: Trial) -> None:
    kafka = Kafka(trial)
    topic = kafka.create_topic("orders")
    kafka.produce(topic, orders(trial, trial.size))

    output = trial.measure(["lake-sink", *LAKE, "--in", f"topic:{topic}", "--until", "end", "--brokers", kafka.brokers])
    trial.expect(rows_in_files(output), trial.size, "rows")


@entry("lake-sink", "apply change records by their key", size=2000, unit="changes")
def sink_changes(trial: Trial) -> None:
    records, remaining = changes(trial, trial.size)
    trial.measure([*SINK, "--key", "id", trial.write_records("changes.ndjson", records)])
    trial.expect(rows_in_table(trial), remaining, "rows")


@entry("lake-sink", "one run after the other, into one table", size=10, unit="commits")
def sink_commits(trial: Trial) -> None:
    rows = orders(trial, ORDERS_PER_COMMIT * trial.size)
    for start in range(0, len(rows), ORDERS_PER_COMMIT):
        trial.write_records(f"batches/{start:08}", rows[start : start + ORDERS_PER_COMMIT])

    output = trial.measure(["sh", "-ec", 'for batch in batches/*; do "$@" --append "$batch"; done', "sh", *SINK])
    trial.expect(rows_in_files(output), len(rows), "rows")


@entry("lake-sink", "compact two files a day", size=30, unit="days")
def compact(trial: Trial) -> None:
    for _ in range(2):
        trial.run([*SINK, *BY_DAY, "--append", write_days(trial)])

    [result] = trial.measure(["lake-sink", *LAKE, "--compact"]).records()
    trial.expect(result["replaced_files"], 2 * trial.size, "replaced files")


def count_by(trial: Trial, column: str, condition: str = "true") -> int:
    aggregates = "count(*) AS n, sum(amount), median(amount), count(DISTINCT card)"
    sql = trial.write("query.sql", f"SELECT {column}, {aggregates} FROM orders WHERE {condition} GROUP BY 1")
    return sum(group["n"] for group in trial.measure(["lake-query", *LAKE], stdin=sql).records())


@entry("lake-query", "aggregates by customer", size=20_000, unit="rows")
def query_rows(trial: Trial) -> None:
    trial.run([*SINK, write_orders(trial, trial.size)])
    trial.expect(count_by(trial, "customer"), trial.size, "rows")


@entry("lake-query", "aggregates over a file for each day", size=50, unit="files")
def query_files(trial: Trial) -> None:
    trial.run([*SINK, *BY_DAY, write_days(trial)])
    trial.expect(count_by(trial, "country"), ORDERS_PER_DAY * trial.size, "rows")


@entry("lake-query", "conditions joined by OR", size=15, unit="conditions")
def query_conditions(trial: Trial) -> None:
    rows = orders(trial, QUERIED_ORDERS)
    trial.run([*SINK, trial.write_records("orders.ndjson", rows)])

    conditions = [f"(id = {row['id']} AND country = '{row['country']}')" for row in trial.random.sample(rows, trial.size)]
    trial.expect(count_by(trial, "country", " OR ".join(conditions)), trial.size, "rows")


@entry("lake-query", "print a table as CSV", size=10_000, unit="rows", streams=True)
def export_rows(trial: Trial) -> None:
    trial.run([*SINK, write_orders(trial, trial.size)])
    output = trial.measure(["lake-query", *LAKE, "--format", "csv", "--sql", "SELECT * FROM orders"])
    trial.expect(len(output.text().splitlines()), 1 + trial.size, "lines")


@entry("lake-query", "the page of the document", size=3, unit="charts")
def page(trial: Trial) -> None:
    trial.run([*SINK, write_orders(trial, QUERIED_ORDERS)])
    sql = "SELECT country, sum(amount) AS total FROM orders WHERE amount > {} GROUP BY 1"
    charts = [{"title": f"Totals {number}", "plot": "bar", "sql": sql.format(trial.random.randrange(400))} for number in range(trial.size)]
    document = empty_pipeline() | {
        "topics": {"orders": {}},
        "sinks": [{"kind": "lake", "name": "lake", "from": ["orders"], "url": "file:lake"}],
        "page": {"url": "file:shop.html", "charts": charts},
    }

    trial.measure(["lake-query", "page", "--pipeline", trial.write_json("pipeline.yaml", document)])
    trial.expect((trial.directory / "shop.html").read_text().count("<svg"), trial.size, "charts")


def load_orders(trial: Trial, *options: str | Path, stdin: Path | None = None) -> int:
    """Loads an empty table, and returns the number of its rows."""
    warehouse = Database(trial)
    warehouse.create_orders([])
    trial.measure(["warehouse-load", "apply", "--url", warehouse.url, "--table", "orders", *options], stdin=stdin)
    return warehouse.count("orders")


@entry("warehouse-load", "append a CSV file", size=5000, unit="rows", streams=True)
def load_csv(trial: Trial) -> None:
    rows = write_csv(trial, "orders.csv", orders(trial, trial.size))
    trial.expect(load_orders(trial, rows), trial.size, "rows")


@entry("warehouse-load", "merge change records, from a pipe", size=CHANGE_BATCH, unit="changes", streams=True)
def load_changes(trial: Trial) -> None:
    records, remaining = changes(trial, trial.size)
    lines = trial.write_records("changes.ndjson", records)
    trial.expect(load_orders(trial, "--mode", "merge", "--key", "id", stdin=lines), remaining, "rows")


@entry("warehouse-load", "a table of a lake", size=5000, unit="rows", streams=True)
def load_lake(trial: Trial) -> None:
    trial.run([*SINK, write_orders(trial, trial.size)])
    trial.expect(load_orders(trial, *LAKE, "--topic", "orders"), trial.size, "rows")


def put_orders(trial: Trial, *options: str | Path, stdin: Path | None = None) -> int:
    """Writes to an empty Redis, and returns the number of its rows that are not deleted."""
    redis = Redis(trial)
    trial.measure(["nosql-put", "--store", "redis", "--url", redis.url, "--table", "orders", "--pk", "id", *options], stdin=stdin)
    return sum("row" in json.loads(value) for value in redis.values())


@entry("nosql-put", "a file, to Redis", size=3000, unit="rows", streams=True)
def put_file(trial: Trial) -> None:
    trial.expect(put_orders(trial, "--version-field", "ts", write_orders(trial, trial.size)), trial.size, "rows")


@entry("nosql-put", "messages from a pipe, to Redis", size=3000, unit="messages", streams=True)
def put_messages(trial: Trial) -> None:
    place = {"record": "message", "topic": "orders", "partition": 0}
    messages = [{**place, "offset": row["id"], "key": str(row["id"]), "value": row} for row in orders(trial, trial.size)]
    trial.expect(put_orders(trial, "--messages", stdin=trial.write_records("messages.ndjson", messages)), trial.size, "rows")


@entry("nosql-put", "change records, to Redis", size=CHANGE_BATCH, unit="changes", streams=True)
def put_changes(trial: Trial) -> None:
    records, remaining = changes(trial, trial.size)
    trial.expect(put_orders(trial, trial.write_records("changes.ndjson", records)), remaining, "rows")
