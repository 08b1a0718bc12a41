"""Writes the same rows as Parquet or Avro in several ways, and the JSON lines that they stand for.

    tabular_files.py parquet DIR    with pyarrow: DIR/*.parquet and DIR/expected.ndjson
    tabular_files.py avro DIR       with fastavro: DIR/*.avro and DIR/expected.ndjson

The JSON is made from the Python values, by the rules of db-extract(1).
"""
import base64
import datetime
import decimal
import json
import math
import pathlib
import random
import sys
import uuid

ROWS = 2500


def to_json(value):
    if isinstance(value, dict):
        return "{" + ",".join(f"{to_json(str(key))}:{to_json(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(to_json, value)) + "]"
    if isinstance(value, decimal.Decimal):
        return f"{value:f}"
    if isinstance(value, float) and not math.isfinite(value):
        return f'"{json.dumps(value)}"'
    if isinstance(value, bytes):
        value = base64.b64encode(value).decode()
    elif isinstance(value, (datetime.datetime, datetime.time)):
        digits = "seconds" if value.microsecond == 0 else "microseconds" if value.microsecond % 1000 else "milliseconds"
        value = value.isoformat(timespec=digits).replace("+00:00", "Z")
    elif isinstance(value, (datetime.date, uuid.UUID)):
        value = str(value)
    return json.dumps(value, ensure_ascii=False)


def make_rows():
    dice = random.Random(3)

    def maybe(value):
        return value if dice.random() < 0.8 else None

    def some(make):
        return maybe([make() for _ in range(dice.randrange(4))])

    def moment():
        return datetime.datetime(1970, 1, 1) + datetime.timedelta(microseconds=dice.randrange(-(10**15), 4 * 10**15))

    return [
        {
            "id": number,
            "paid": maybe(dice.random() < 0.5),
            "zip": maybe(dice.choice(["01067", "10115"])),
            "note": maybe(dice.choice(["", 'a "b"\n\\', "Müller 廖"])),
            "price": maybe(decimal.Decimal(f"{dice.randrange(-(10**7), 10**7)}e-2")),
            "wide": maybe(decimal.Decimal(f"{dice.randrange(-(10**37), 10**37)}e-10")),
            "ratio": maybe(dice.choice([0.1, -2.5, 3.0, math.inf, math.nan])),
            "blob": maybe(dice.randbytes(dice.randrange(5))),
            "key": maybe(uuid.UUID(int=dice.getrandbits(128))),
            "day": maybe(moment().date()),
            "clock": maybe(moment().time()),
            "at": maybe(moment().replace(tzinfo=datetime.UTC)),
            "local": maybe(moment()),
            "grid": some(lambda: some(lambda: maybe(dice.randrange(9)))),
            "lines": some(lambda: maybe({"sku": maybe("x"), "tags": maybe({f"t{n}": maybe(n) for n in range(dice.randrange(3))})})),
        }
        for number in range(ROWS)
    ]


def write_parquet(directory, rows):
    import pyarrow as pa
    import pyarrow.parquet as pq

    line = pa.struct({"sku": pa.string(), "tags": pa.map_(pa.string(), pa.int16())})
    types = [pa.uint64(), pa.bool_(), pa.string(), pa.string(), pa.decimal128(9, 2), pa.decimal128(38, 10), pa.float64(), pa.binary()]
    types += [pa.uuid(), pa.date32(), pa.time64("us"), pa.timestamp("ns", "UTC"), pa.timestamp("us")]
    types += [pa.list_(pa.list_(pa.int8())), pa.list_(line)]
    table = pa.Table.from_pylist(rows, pa.schema(zip(rows[0], types, strict=True)))
    for name, options in {
        "snappy": {},
        "gzip": {"compression": "gzip", "row_group_size": 1000, "use_dictionary": False},
        "lz4": {"compression": "lz4", "data_page_version": "2.0", "data_page_size": 100, "write_batch_size": 7},
        "zstd": {"compression": "zstd", "store_decimal_as_integer": True, "use_compliant_nested_type": False},
    }.items():
        pq.write_table(table, directory / f"{name}.parquet", **options)
    pq.write_table(table.select(["id", "at"]), directory / "int96.pq", use_deprecated_int96_timestamps=True)


def write_avro(directory, rows):
    import fastavro

    def logical(physical, name, **attributes):
        return {"type": physical, "logicalType": name, **attributes}

    def array(items):
        return {"type": "array", "items": ["null", items]}

    tags = {"type": "map", "values": ["null", "int"]}
    line = {"type": "record", "name": "Line", "fields": [{"name": "sku", "type": ["null", "string"]}, {"name": "tags", "type": ["null", tags]}]}
    types = ["long", "boolean", "string", "string", logical("bytes", "decimal", precision=9, scale=2)]
    types += [logical("fixed", "decimal", precision=38, scale=10, size=16) | {"name": "Wide"}, "double", "bytes", logical("string", "uuid")]
    types += [logical("int", "date"), logical("long", "time-micros"), logical("long", "timestamp-micros")]
    types += [logical("long", "local-timestamp-micros"), array(array("int")), array(line)]
    fields = [{"name": name, "type": ["null", kind]} for name, kind in zip(rows[0], types, strict=True)]
    for codec in ["null", "deflate", "snappy", "zstandard"]:
        with open(directory / f"{codec}.avro", "wb") as file:
            fastavro.writer(file, {"type": "record", "name": "Row", "fields": fields}, rows, codec=codec)


def main(kind, directory):
    directory, rows = pathlib.Path(directory), make_rows()
    directory.mkdir()
    {"parquet": write_parquet, "avro": write_avro}[kind](directory, rows)
    (directory / "expected.ndjson").write_text("".join(to_json(row) + "\n" for row in rows), encoding="utf-8")


main(*sys.argv[1:])
