"""Compares the copies of a database with it, by psql, mariadb and PyIceberg. Prints SINK/TABLE for each that differs.

    captured_tables.py SOURCE WAREHOUSE LAKE [PREFIX]

SOURCE and WAREHOUSE are the directories of servers (tests/servers/databases.sh). The copies are in the database `warehouse`.
"""
import base64
import datetime
import decimal
import json
import os
import re
import subprocess
import sys
import uuid
from collections import Counter
from pathlib import Path

TIME = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?([+-]\d\d:\d\d)?")


def parse(text):
    return json.loads(text, parse_float=decimal.Decimal, strict=False)


class Postgres:
    def __init__(self, directory, database="postgres"):
        port = (directory / "port").read_text().strip()
        self.client = ["psql", "-XqAt", "-h", directory, "-p", port, "-U", "postgres", database, "-c"]

    def query(self, sql):
        return subprocess.check_output([*self.client, sql], text=True).split("\n")[:-1]

    def tables(self):
        return self.query("""SELECT relname FROM pg_class
            WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition""")

    def rows(self, table):
        return map(parse, self.query(f'SELECT to_jsonb(whole) FROM "{table}" whole'))


class Mariadb(Postgres):
    def __init__(self, directory):
        self.client = ["mariadb", "--no-defaults", "--default-character-set=utf8mb4", "-BNr", "-S", directory / "s.sock",
                       "-uroot", "shop", "-e"]

    def tables(self):
        return self.query("SHOW TABLES")

    def rows(self, table):
        names = [line.split("\t")[0] for line in self.query(f"SHOW COLUMNS FROM `{table}`")]
        fields = ", ".join(f"'{name}', `{name}`" for name in names)
        return map(parse, self.query(f"SELECT json_object({fields}) FROM `{table}`"))


def lake_rows(directory):
    # The import takes a second, and not every caller reads a lake.
    from pyiceberg.table import StaticTable

    table = StaticTable.from_metadata(os.path.abspath(directory))
    documents = {field.name for field in table.schema().fields if field.doc == "JSON"}
    for row in table.scan().to_arrow().to_pylist():
        yield {name: parse(value) if name in documents and value else value for name, value in row.items()}


def canonical(value):
    if isinstance(value, dict):
        return frozenset((name, canonical(item)) for name, item in value.items() if item is not None)
    if isinstance(value, list):
        return tuple(map(canonical, value))
    if isinstance(value, str) and re.fullmatch(r"\\x([0-9a-f]{2})*", value):
        return base64.b64encode(bytes.fromhex(value[2:])).decode()
    if isinstance(value, str) and TIME.fullmatch(value):
        return datetime.datetime.fromisoformat(value)
    if type(value) in (datetime.date, uuid.UUID):
        return str(value)
    return decimal.Decimal(str(value)) if isinstance(value, float) else value


def main(source, warehouse, lake, prefix=""):
    source = Path(source).resolve()
    source = Mariadb(source) if (source / "s.sock").exists() else Postgres(source)
    warehouse = Postgres(Path(warehouse).resolve(), "warehouse")
    readers = {"warehouse": warehouse.rows, "copy": lambda name: lake_rows(f"{lake}/{name}")}
    tables, row_count = source.tables(), 0
    for table in tables:
        expected = Counter(map(canonical, source.rows(table)))
        row_count += expected.total()
        for sink, read in readers.items():
            try:
                found = Counter(map(canonical, read(prefix + table.lower())))
            except (OSError, subprocess.CalledProcessError):
                found = Counter(["no table"])
            if found != expected:
                print(f"{sink}/{table}")
                lacks, has = ([*rows][:1] for rows in (expected - found, found - expected))
                print(f"{sink}/{table} lacks {lacks!s:.400}, has {has!s:.400}", file=sys.stderr)
    print(f"{len(tables)} tables, {row_count} rows", file=sys.stderr)
    sys.exit(not tables)


if __name__ == "__main__":
    main(*sys.argv[1:])
