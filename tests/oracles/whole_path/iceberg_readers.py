"""Reads an Iceberg table with PyIceberg or with Trino, into the values of values.py."""
import base64
import json
import urllib.request
import uuid

import pyarrow
from pyiceberg import types
from runner import TIMEOUT_SECONDS
from values import Decimal, date_from_days, from_json_value, normalize_timestamp, number, parse_json, timestamp_from_micros

TIMESTAMP_TYPES = (types.TimestampType, types.TimestamptzType)


def to_json(value):
    """Converts a value of a typed column to the form that `parse_json` returns."""
    if isinstance(value, list):
        return list(map(to_json, value))
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, uuid.UUID):
        return str(value)
    if isinstance(value, int | float) and not isinstance(value, bool):
        return number(json.dumps(value))
    return value


def to_rows(table, cells, columns):
    """Converts lists of cells by column name to rows. A column that the table lacks is null."""
    fields = {field.name: field for field in table.schema().fields}

    def value(name, kind, cell):
        if cell is not None and fields[name].doc == "JSON":
            cell = parse_json(cell)
        # No Iceberg type holds a number of more than 38 digits, so its column is text.
        if kind == "number" and isinstance(cell, str):
            return number(cell)
        return from_json_value(kind, to_json(cell))

    count = len(next(iter(cells.values())))
    return list(zip(*([value(name, kind, cell) for cell in cells.get(name, [None] * count)] for name, kind in columns)))


def pyiceberg_rows(table, columns):
    def cells(field, array):
        if isinstance(field.field_type, TIMESTAMP_TYPES):
            return [micros if micros is None else timestamp_from_micros(micros) for micros in array.cast(pyarrow.int64()).to_pylist()]
        if isinstance(field.field_type, types.DateType):
            return [days if days is None else date_from_days(days) for days in array.cast(pyarrow.int32()).to_pylist()]
        return array.to_pylist()

    arrow = table.scan().to_arrow()
    return to_rows(table, {field.name: cells(field, array) for field, array in zip(table.schema().fields, arrow.columns)}, columns)


class Trino:
    """A server that trino_start (tests/servers/trino.sh) has started."""

    def __init__(self, url):
        self.url = url

    def execute(self, sql):
        headers = {"X-Trino-User": "tests", "X-Trino-Time-Zone": "UTC", "X-Trino-Client-Capabilities": "PARAMETRIC_DATETIME"}
        request, rows = urllib.request.Request(f"{self.url}/v1/statement", sql.encode(), headers), []
        while request:
            with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS) as response:
                page = json.load(response)
            if "error" in page:
                raise RuntimeError(f"Trino: {page['error']['message']}: {sql}")
            rows += page.get("data", [])
            request = page.get("nextUri")
        return rows

    def rows(self, table, columns):
        def cell(field_type, value):
            if value is None:
                return None
            if isinstance(field_type, types.ListType):
                return [cell(field_type.element_type, item) for item in value]
            if isinstance(field_type, (*TIMESTAMP_TYPES, types.DateType)):
                return normalize_timestamp(value.removesuffix(" UTC"))
            return Decimal(value) if isinstance(field_type, types.DecimalType) else value

        name, file = f"t{uuid.uuid4().hex}", table.metadata_location.rpartition("/")[2]
        self.execute("CREATE SCHEMA IF NOT EXISTS lake.tests")
        self.execute(f"CALL lake.system.register_table('tests', '{name}', '{table.location()}', '{file}')")
        rows = self.execute(f"SELECT * FROM lake.tests.{name}")
        return to_rows(table, {field.name: [cell(field.field_type, row[i]) for row in rows] for i, field in enumerate(table.schema().fields)}, columns)
