"""Sinks: the command that loads rows into each, and a reader that uses the sink's own client.

`merges` is true if a sink keeps only the newest row of each key, and false if it keeps every row.
"""
import json
import pathlib
import shlex
import subprocess
from decimal import Decimal

import duckdb
from databases import quote_name
from values import from_json_value, parse_json, timestamp_from_micros


class Sink:
    merges = False
    # Commands that must run after `command` before the rows are readable.
    after = ()

    def migrate(self, name, column_type):
        """Adds or widens a column by hand, if the sink has columns."""

    def clean_up(self):
        """Drops the sink's data from its server."""


def export(python, directory, table):
    """Has PyIceberg write a table's rows to rows.parquet, the oldest first. Returns the names of its JSON columns."""
    command = [python, pathlib.Path(__file__).parents[1] / "iceberg_tables.py", "pyiceberg", "export", table]
    return json.loads(subprocess.run(command, cwd=directory, check=True, stdout=subprocess.PIPE).stdout)


class Lake(Sink):
    """An Iceberg table without a key, to which rows and change records are appended."""

    def __init__(self, directory, table, rng, python, options):
        self.directory, self.python = directory, python
        self.lake, self.name = directory / "lake", table.name
        self.command = f"lake-sink --lake file:{self.lake} --topic {self.name} {options}"
        if table.has_time_cursor and table.columns["rev"].sql != "TEXT" and rng.random() < 0.5:
            self.command += " --partition 'hour=hour(rev)'"

    def rows(self, columns):
        """Yields the rows in order of arrival."""
        if not (self.lake / self.name / "metadata/version-hint.text").exists():
            return iter(())
        subprocess.run(["lake-sink", "--check", "--lake", f"file:{self.lake}"], check=True, capture_output=True)
        json_columns = export(self.python, self.directory, self.lake / self.name)
        return parquet_rows(self.directory / "rows.parquet", columns, json_columns)


class Iceberg(Sink):
    """An Iceberg table in a directory, which PyIceberg reads. In half of the rounds it is also compacted."""

    def __init__(self, directory, table, rng, python):
        self.directory, self.path, self.python = directory, directory / "tables" / table.name, python
        # A table has no order of arrival, so each key must have only its last row.
        self.merges = bool(table.key)
        sink = f"lake-sink --lake file:{directory}/tables --topic {table.name}"
        self.command = sink + f" --key {','.join(table.key)}" * self.merges
        if table.has_time_cursor and table.columns["rev"].sql != "TEXT" and rng.random() < 0.5:
            self.command += " --partition 'hour=hour(rev)'"
        if rng.random() < 0.5:
            self.after = [["sh", "-c", f"test ! -e {self.path}/metadata/version-hint.text || exec {sink} --compact --expire"]]

    def rows(self, columns):
        json_columns = export(self.python, self.directory, self.path)
        return parquet_rows(self.directory / "rows.parquet", columns, json_columns)


def parquet_rows(file, columns, json_columns):
    """Yields the rows of a Parquet file, in its order."""
    db = duckdb.connect()
    files = f"read_parquet('{file}')"
    parquet_types = dict(db.execute(f"SELECT column_name, column_type FROM (DESCRIBE SELECT * FROM {files})").fetchall())

    def select_expression(name):
        if parquet_types[name].startswith("TIMESTAMP"):
            return f"epoch_us({quote_name(name)})"
        return f"{quote_name(name)}::varchar" if parquet_types[name].startswith(("DECIMAL", "DATE")) else quote_name(name)

    def value(name, kind, cell):
        if cell is None:
            return None
        if parquet_types[name].startswith("TIMESTAMP"):
            return timestamp_from_micros(cell)
        if parquet_types[name].startswith("DECIMAL"):
            return from_json_value(kind, Decimal(cell))
        return from_json_value(kind, parse_json(cell) if name in json_columns else cell)

    names = [name for name, _ in columns if name in parquet_types]
    rows = db.execute(f"SELECT {', '.join(map(select_expression, names))} FROM {files}").fetchall()
    for row in rows:
        cells = dict(zip(names, row))
        yield tuple(value(name, kind, cells.get(name)) for name, kind in columns)


class Warehouse(Sink):
    """PostgreSQL, in another database than the source, optionally loaded from a lake."""

    def __init__(self, table, rng, database, lake=None, must_merge=False):
        self.database, self.table = database, table
        self.merges = must_merge or bool(table.key) and rng.random() < 0.7
        key = f", UNIQUE ({', '.join(table.key)})" if table.key else ""
        definitions = [f"{quote_name(name)} {column_type.warehouse_type}" for name, column_type in table.columns.items()]
        database.execute(f"CREATE TABLE {table.name} ({', '.join(definitions)}{key if self.merges else ''})")
        self.command = f"warehouse-load apply --url {database.url} --table {table.name}"
        if self.merges:
            self.command += f" --mode merge --key {','.join(table.key)}"
        if lake:
            self.after = [[*self.command.split(), "--lake", f"file:{lake.lake}", "--topic", table.name]]
            self.command = lake.command

    def migrate(self, name, column_type):
        sql_type = column_type.warehouse_type
        self.database.execute(f"ALTER TABLE {self.table.name} ADD IF NOT EXISTS {name} {sql_type}; ALTER TABLE {self.table.name} ALTER {name} TYPE {sql_type}")

    def rows(self, columns):
        return self.database.rows(self.table.name, [(name, self.table.columns[name].warehouse_type, kind) for name, kind in columns])

    def clean_up(self):
        self.database.execute(f"DROP TABLE {self.table.name}")


# For each type, a narrower one that cannot hold all of its values.
NARROW_TYPES = {
    "int": "smallint",
    "bigint": "smallint",
    "numeric": "numeric(10,2)",
    "numeric(12,2)": "numeric(6,1)",
    "double precision": "real",
    "text": "varchar(5)",
    "varchar(40)": "varchar(2)",
    "timestamp": "timestamp(3)",
    "timestamptz": "timestamptz(0)",
}


class Strict(Sink):
    """A warehouse with narrow columns: each row must be either loaded unchanged or rejected intact."""

    def __init__(self, directory, table, database):
        self.database, self.table, self.reject_file = database, table, directory / "aside"
        exact_columns = {"rev", *table.key}
        self.types = {name: column_type.warehouse_type if name in exact_columns else NARROW_TYPES.get(column_type.warehouse_type, column_type.warehouse_type) for name, column_type in table.columns.items()}
        database.execute(f"CREATE TABLE {table.name} ({', '.join(f'{quote_name(name)} {column_type}' for name, column_type in self.types.items())})")
        self.command = f"warehouse-load apply --url {database.url} --table {table.name} --reject {self.reject_file}"

    def rows(self, columns):
        yield from self.database.rows(self.table.name, [(name, self.types[name], kind) for name, kind in columns])
        if self.reject_file.exists():
            for line in self.reject_file.read_text(encoding="utf-8").split("\n")[:-1]:
                row = parse_json(line)["row"]
                yield tuple(from_json_value(kind, row[name]) for name, kind in columns)

    def clean_up(self):
        self.database.execute(f"DROP TABLE {self.table.name}")


class File(Sink):
    """One file per batch; a redelivered batch overwrites its file."""

    def __init__(self, directory, table, rng):
        self.directory = directory / "batches"
        self.directory.mkdir()
        self.command = f'cat >{shlex.quote(str(self.directory))}/"${{BAREPLANE_BATCH:-all-0}}"'

    def rows(self, columns):
        for path in sorted(self.directory.iterdir(), key=lambda path: int(path.name.rsplit("-", 1)[1])):
            for line in path.read_text(encoding="utf-8").split("\n")[:-1]:
                row = parse_json(line)
                # A change event may lack a field, but a row never lacks a column.
                yield tuple(from_json_value(kind, row.get(name) if kind == "raw" else row[name]) for name, kind in columns)
