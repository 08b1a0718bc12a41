"""Writes the change records of a model table, as a topic with three partitions delivers them, and the table's rows.

    changes.py native|debezium SEED COUNT CHANGES ROWS

The table has the key `id`. Its history has a snapshot, inserts, updates, deletes, key changes and one truncate. Updates
that leave `doc` alone omit it, as PostgreSQL does with long values. The partitions are printed one after the other.
"""
import base64
import datetime
import json
import random
import sys

FORM, SEED, COUNT, CHANGES, ROWS = sys.argv[1:]
ROW_SCHEMA = [
    {"field": "id", "type": "int64"},
    {"field": "amount", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2", "connect.decimal.precision": "8"}},
    {"field": "day", "type": "int32", "name": "io.debezium.time.Date"},
    {"field": "doc", "type": "string"},
]
SCHEMA = {"type": "struct", "fields": [{"field": name, "type": "struct", "fields": ROW_SCHEMA} for name in ("before", "after")]}
rng, table, partitions = random.Random(SEED), {}, [[], [], []]


def new_row(key: int, lsn: int) -> dict:
    return {"id": key, "cents": rng.randint(-99999, 99999), "day": rng.randint(-400, 30000), "doc": f"é \"{lsn}\\"}


def plain(row: dict, omits_doc: bool = False) -> dict:
    day = datetime.date(1970, 1, 1) + datetime.timedelta(days=row["day"])
    return {"id": row["id"], "amount": row["cents"] / 100, "day": day.isoformat()} | ({} if omits_doc else {"doc": row["doc"]})


def encoded(row: dict, omits_doc: bool) -> dict:
    amount = base64.b64encode(row["cents"].to_bytes(3, "big", signed=True)).decode()
    return {"id": row["id"], "amount": amount, "day": row["day"], "doc": "__debezium_unavailable_value" if omits_doc else row["doc"]}


def send(key: int | None, value: dict | None, headers: list | None = None) -> None:
    number = (key or 0) % 3
    message = {"record": "message", "topic": "T", "partition": number, "offset": len(partitions[number])}
    partitions[number].append(message | {"key": None if key is None else json.dumps({"id": key}), "headers": headers or [], "value": value})


def emit(op: str, lsn: int, old_key: int | None, row: dict | None, omits_doc: bool = False) -> None:
    key, before = row["id"] if row else old_key, None if old_key is None else {"id": old_key}
    if FORM == "native":
        source = {"db": "shop", "table": "orders", "lsn": f"0/{lsn:X}", "tx": None, "seq": None if op == "r" else 1, "ts": None}
        send(key, {"record": "row_change", "op": op, "before": before, "after": row and plain(row, omits_doc), "unchanged": ["doc"] * omits_doc, "src": source})
        return
    headers = []
    if row and before:
        emit("d", lsn, old_key, None)
        op, headers, before = "c", [["__debezium.oldkey", json.dumps(before)]], None
    payload = {"op": op, "before": before, "after": row and encoded(row, omits_doc), "source": {"table": "orders", "lsn": lsn}}
    send(key, {"schema": SCHEMA, "payload": payload}, headers)
    if op == "d":
        send(key, None)


for key in range(10):
    table[key] = new_row(key, 1)
    emit("r", 1, None, table[key])
for lsn in range(2, int(COUNT) + 2):
    key, other_key, kind = rng.randrange(40), rng.randrange(40), rng.random()
    if lsn == int(COUNT) // 2:
        table.clear()
        emit("t", lsn, None, None)
    elif key not in table:
        table[key] = new_row(key, lsn)
        emit("c", lsn, None, table[key])
    elif kind < 0.25:
        del table[key]
        emit("d", lsn, key, None)
    else:
        new_key = other_key if kind < 0.6 and other_key not in table else key
        old_row, row, omits_doc = table.pop(key), new_row(new_key, lsn), rng.random() < 0.6
        table[new_key] = row | ({"doc": old_row["doc"]} if omits_doc else {})
        emit("u", lsn, None if new_key == key else key, row, omits_doc)

with open(CHANGES, "w") as out:
    out.writelines(json.dumps(message) + "\n" for partition in partitions for message in partition)
with open(ROWS, "w") as out:
    out.writelines(json.dumps(plain(row)) + "\n" for row in table.values())
