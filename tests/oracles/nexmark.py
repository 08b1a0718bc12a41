"""Nexmark's questions about an auction site, for Spark and for DuckDB, on generated events.

    nexmark.py events SEED       writes person, auction and bid as JSON lines
    nexmark.py document FILE     prints the topics and queries of a pipeline, from the Spark SQL in FILE
    nexmark.py judge FILE NAME…  compares the results in NAME.ndjson with the DuckDB SQL in FILE
"""

import json
import random
import re
import sys
from collections import Counter
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import duckdb

COLUMNS = {
    "person": "id bigint, name string, city string, state string, ts timestamp",
    "auction": "id bigint, item string, seller bigint, category bigint, ts timestamp, expires timestamp",
    "bid": "auction bigint, bidder bigint, price bigint, channel string, url string, extra string, ts timestamp",
    "q9": "id bigint, seller bigint, category bigint, expires timestamp, price bigint",
}
# The events cross midnight. A last one in each topic, hours later, closes their windows.
START = datetime(2026, 3, 1, 23, 55, tzinfo=UTC)
EVENTS = 10_000


def events(seed):
    rng = random.Random(seed)
    rows = {"person": [], "auction": [], "bid": []}

    def recent(name, span):
        return max(0, len(rows[name]) - 1 - rng.randrange(rng.choice([2, span])))

    for number in [*range(EVENTS), 500_000, 500_001, 500_004]:
        # Times are unique, and up to three seconds out of order.
        ts = START + timedelta(milliseconds=60 * (number + rng.randrange(50)), microseconds=number % 1000)
        if number % 50 == 0:
            rows["person"].append({"id": len(rows["person"]), "name": f"bidder {number}", "city": rng.choice(["Bend", "Boise", "Kent"]),
                                   "state": rng.choice(["OR", "ID", "CA", "WA", "AZ"]), "ts": ts})
        elif number % 50 < 4:
            rows["auction"].append({"id": len(rows["auction"]), "item": f"lot {number}", "seller": recent("person", 100),
                                    "category": rng.randrange(10, 15), "ts": ts, "expires": ts + timedelta(seconds=rng.randrange(5, 60))})
        else:
            path = "/".join(rng.choices(["art", "toys", "tools"], k=3))
            rows["bid"].append({"auction": recent("auction", 100), "bidder": recent("person", 200), "price": round(10 ** rng.uniform(2, 8)),
                                "channel": rng.choice(["Apple", "Google", "Facebook", "Baidu", "mail"]), "extra": "".join(rng.choices("abcé", k=9)),
                                "url": f"https://shop.test/{path}/item.htm?q=1" + rng.choice(["", f"&channel_id={number}"]), "ts": ts})
    for name, table in rows.items():
        Path(name).write_text("".join(json.dumps(row, default=datetime.isoformat) + "\n" for row in table))


def statements(path):
    """The key and the SQL of each statement, after a line `-- NAME [KEY,…]: TITLE`."""
    parts = re.findall(r"^-- (q\d+) ?([\w,]*):.*\n([^;]*);", Path(path).read_text(), re.MULTILINE)
    return {name: (key.split(",") if key else [], sql) for name, key, sql in parts}


def document(path):
    topics, queries = {name: {"partitions": 2} for name in COLUMNS}, []
    for name, (key, sql) in statements(path).items():
        tables = set(re.findall(r"(?:FROM|JOIN) (\w+)", sql))
        inputs = {table: {"columns": COLUMNS[table], "time": None if table == "q9" else {"field": "ts", "watermark": "4s"}}
                  for table in COLUMNS if table in tables}
        lookups = {"side": {"database": "site", "table": "side"}} if "side" in tables else {}
        queries.append({"name": name, "from": inputs, "lookups": lookups, "sql": sql, "emit": "update" if key else "final", "to": name})
        topics[name] = {"partitions": 1, "key": key}
    print(json.dumps({"topics": topics, "queries": queries}))


def comparable(value):
    if isinstance(value, str) and re.match(r"\d{4}-\d\d-\d\dT", value):
        return datetime.fromisoformat(value).replace(tzinfo=None)
    return round(float(value), 3) if isinstance(value, float | Decimal) else value


def judge(path, *names):
    for name in ("person", "auction", "bid"):
        types = dict(column.split() for column in COLUMNS[name].split(", "))
        duckdb.sql(f"CREATE TABLE {name} AS FROM read_json('{name}', columns = {types})")
    duckdb.sql("CREATE TABLE side AS FROM read_csv('side.csv')")
    for name, (_, sql) in statements(path).items():
        duckdb.sql(f"CREATE VIEW {name} AS {sql}")
    failures = 0
    for name in names:
        messages = [json.loads(line) for line in Path(f"{name}.ndjson").read_text().splitlines()]
        latest = {message["key"] or number: json.loads(message["payload"]) for number, message in enumerate(messages)}
        found = Counter(tuple(map(comparable, row.values())) for row in latest.values())
        wanted = Counter(tuple(map(comparable, row)) for row in duckdb.sql(f"FROM {name}").fetchall())
        is_equal = bool(wanted) and found == wanted
        failures += not is_equal
        print(name, wanted.total(), "equal" if is_equal else f"missing {list(wanted - found)[:2]}, extra {list(found - wanted)[:2]}")
    sys.exit(failures > 0)


{"events": events, "document": document, "judge": judge}[sys.argv[1]](*sys.argv[2:])
