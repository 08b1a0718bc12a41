"""The rows and the pipeline documents of a shop, in any size, for the entries of the streaming commands."""

import csv
import io
import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from ..trial import Trial

type Row = dict[str, Any]
type Rule = dict[str, Any]
type Document = dict[str, Any]

COUNTRIES = ["DE", "FR", "IT", "PL", "SE", "ES", "NL", "AT"]
FIRST_ORDER_TIME = datetime(2026, 1, 1, tzinfo=UTC)
ORDER_INTERVAL = timedelta(milliseconds=200)
CUSTOMERS = 1000
ORDER_COLUMNS = "id bigint PRIMARY KEY, ts timestamptz, customer text, country text, amount numeric(12,2), card text"

CLEANING_RULES: list[Rule] = [{"require": ["id", "ts"]}, {"trim": ["customer"]}, {"cast": {"amount": "decimal(12,2)"}}, {"mask": {"card": 4}}]
STEPS_PER_SUBJECT = 5


def order(trial: Trial, number: int, interval: timedelta = ORDER_INTERVAL) -> Row:
    time = FIRST_ORDER_TIME + interval * (number + trial.random.random())
    return {
        "id": number,
        "ts": time.isoformat(timespec="milliseconds"),
        "customer": f"customer-{trial.random.randrange(CUSTOMERS)}",
        "country": trial.random.choice(COUNTRIES),
        "amount": trial.random.randrange(100, 50_000) / 100,
        "card": f"4{trial.random.randrange(10**15):015}",
    }


def orders(trial: Trial, count: int, interval: timedelta = ORDER_INTERVAL) -> list[Row]:
    """Returns orders by their time, one in each `interval`."""
    return [order(trial, number, interval) for number in range(count)]


def changes(trial: Trial, count: int) -> tuple[list[Row], int]:
    """Returns inserts, updates and deletes of orders in Debezium's envelope, and the number of orders that remain."""
    live: list[Row] = []
    records = []
    for number in range(count):
        operation = trial.random.choices("cud", weights=[6, 3, 1])[0] if live else "c"
        before = None if operation == "c" else live.pop(trial.random.randrange(len(live)))

        after = None
        if operation != "d":
            after = order(trial, number)
            after["id"] = before["id"] if before else number
            live.append(after)

        source = {"connector": "postgresql", "db": "shop", "schema": "public", "table": "orders", "lsn": 1000 + 100 * number}
        records.append({"op": operation, "before": before, "after": after, "source": source})
    return records, len(live)


def write_csv(trial: Trial, name: str, rows: list[Row]) -> Path:
    text = io.StringIO()
    writer = csv.DictWriter(text, list(rows[0]), lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    return trial.write(name, text.getvalue())


def rule_options(rules: list[Rule]) -> list[str]:
    return [f"--rule={json.dumps(rule)}" for rule in rules]


def empty_pipeline(name: str = "shop", brokers: str = "kafka.lan:9092") -> Document:
    return {"version": 1, "name": name, "kafka": {"brokers": [brokers]}}


def step_names(document: Document) -> list[str]:
    lists = ["sources", "captures", "transforms", "windows", "queries", "sinks"]
    return [step["name"] for key in lists for step in document.get(key, [])]


def pipeline(trial: Trial, step_count: int, name: str = "shop", brokers: str = "kafka.lan:9092") -> Document:
    """Returns a document in which each table has a source, a transform, a window, a query and a warehouse.

    One lake stores all results. It takes the place of the first warehouse, so that the number of steps is exact.
    """
    document = empty_pipeline(name, brokers)
    document["databases"] = {"shop": {"url": "postgres://app@db.lan/shop", "password": "env:SHOP_PASSWORD"}}
    document |= {"topics": {}, "sources": [], "transforms": [], "windows": [], "queries": [], "sinks": []}
    lake: Document = {"kind": "lake", "name": "lake", "from": [], "url": "file:/srv/lake", "retain": "7d"}

    for number in range(step_count // STEPS_PER_SUBJECT):
        table = f"{trial.random.choice(['orders', 'payments', 'refunds', 'visits'])}{number}"
        lake["from"] += _add_subject(trial, document, table)

    document["sinks"][0] = lake
    return document


def _add_subject(trial: Trial, document: Document, table: str) -> list[str]:
    """Adds the steps of one table. Returns the topics of their results."""
    raw, clean, counts, large = (f"{document['name']}-{table}-{stage}" for stage in ("raw", "clean", "counts", "large"))
    document["topics"] |= {raw: {"key": ["id"]}, clean: {}, counts: {}, large: {}}
    time = {"field": "ts", "watermark": f"{trial.random.randint(1, 10)}m"}

    source = {"name": table, "from": "shop", "table": table, "mode": "incremental", "cursor": ["id"], "to": raw}
    document["sources"].append(source)
    document["transforms"].append({"name": f"{table}-clean", "from": raw, "clean": CLEANING_RULES, "to": clean})

    window = {"time": time, "window": {"tumbling": "1m"}, "by": ["country"], "aggregates": {"n": "count", "total": "sum(amount)"}}
    document["windows"].append({"name": f"{table}-counts", "from": [clean], "to": counts, **window})

    rows = {"topic": clean, "columns": "id bigint, ts timestamp, amount decimal(12,2)", "time": time}
    sql = f"SELECT id, ts, amount FROM {table} WHERE amount > {trial.random.randrange(100, 400)}"
    document["queries"].append({"name": f"{table}-large", "from": {table: rows}, "sql": sql, "to": large})

    warehouse = {"url": "postgres://app@dwh.lan/dwh", "password": "env:DWH_PASSWORD", "table": table}
    document["sinks"].append({"kind": "warehouse", "name": f"{table}-dwh", "from": "lake", "topic": counts, **warehouse})
    return [counts, large]
