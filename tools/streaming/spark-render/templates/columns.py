import json
from typing import Any

from marks import header_text
from pyspark.sql import Column
from pyspark.sql import functions as f
from pyspark.sql import types as t

# Columns: the headers in which a writer tells the types of its rows.

SPARK_TYPES = {"bool": "boolean", "int": "bigint", "json": "string"}
# The type of a number whose digits are not declared, and its scale where the values are not known.
UNBOUNDED = "decimal"
DEFAULT_SCALE = 18
AVRO_TYPES = {"boolean": "boolean", "int": "bigint", "long": "bigint", "float": "double", "double": "double", "date": "date",
              "timestamp-millis": "timestamp", "timestamp-micros": "timestamp"}


def newest_columns() -> Column:
    """Aggregates messages to their last header with columns: ours, or NiFi's."""
    text = f.coalesce(header_text("bareplane.columns"), header_text("avro.schema"))
    return f.max_by(text, f.when(text.isNotNull(), f.struct("timestamp", "offset")))


def avro_type(declared: Any) -> str:
    if isinstance(declared, list):
        return avro_type(next((branch for branch in declared if branch != "null"), "string"))
    if isinstance(declared, str):
        return AVRO_TYPES.get(declared, "string")
    if declared.get("logicalType") != "decimal":
        return avro_type(declared.get("logicalType", declared["type"]))
    return f'decimal({declared["precision"]},{declared.get("scale", 0)})' if declared["precision"] <= 38 else UNBOUNDED


def edit_columns(types: dict[str, str], verb: str, names: Any) -> dict[str, str]:
    """Applies what a cleaning rule does to the columns."""
    if verb in ("keep", "drop"):
        return {name: kind for name, kind in types.items() if (name in names) == (verb == "keep")}
    if verb == "rename":
        return {names.get(name, name): kind for name, kind in types.items() if name in names or name not in names.values()}
    if verb == "copy":
        return types | {name: types[original] for name, original in names.items() if original in types}
    return types | {name: kind for name, kind in names.items() if verb == "set" or name not in types}


def column_types(name: str, header: str) -> dict[str, str]:
    """Reads the header of an input or a lookup. NiFi's is from before the cleaning."""
    described = json.loads(header)
    if "fields" in described:
        types = {field["name"]: avro_type(field["type"]) for field in described["fields"]}
        for verb, names in STEP["from"][name].get("edits", []):
            types = edit_columns(types, verb, names)
    else:
        types = {column: SPARK_TYPES.get(kind, kind) for column, kind in described["columns"].items()}
        types |= {column: "timestamp_ntz" for column, kind in described.get("logical_types", {}).items() if kind == "local-timestamp"}
    if (event_time := STEP["from"].get(name, {}).get("time")) and event_time["field"] in types:
        types[event_time["field"]] = "timestamp"
    return types


def column_collations(name: str, header: str | None) -> dict[str, str]:
    """Reads the collations in the header of an input. NiFi's are from before the cleaning."""
    described = json.loads(header or "{}")
    collations: dict[str, str] = described.get("collations", {})
    if "fields" not in described:
        return collations

    for verb, names in STEP["from"][name].get("edits", []):
        if verb != "add":
            collations = edit_columns(collations, "drop" if verb == "set" else verb, names)
    return collations


def spark_notation(types: dict[str, str], scales: dict[str, int]) -> str:
    types = types | {column: f"decimal(38,{scales.get(column, DEFAULT_SCALE)})" for column, kind in types.items() if kind == UNBOUNDED}
    return ", ".join(f'`{column.replace("`", "``")}` {kind}' for column, kind in types.items())


def columns_header(schema: t.StructType, collations: dict[str, str] | None = None) -> str:
    kinds = {t.BooleanType: "bool", t.IntegralType: "int", (t.FloatType, t.DoubleType): "double", (t.StringType, t.BinaryType): "string",
             (t.TimestampType, t.TimestampNTZType): "timestamp", t.DateType: "date"}
    columns = {field.name: next((kind for types, kind in kinds.items() if isinstance(field.dataType, types)), "json") for field in schema}
    columns |= {field.name: field.dataType.simpleString() for field in schema if isinstance(field.dataType, t.DecimalType)}
    local_times = {field.name: "local-timestamp" for field in schema if isinstance(field.dataType, t.TimestampNTZType)}
    header = {"columns": columns, "key": STEP["key"], "logical_types": local_times}
    return json.dumps(header | ({"collations": collations} if collations else {}), separators=(",", ":"))
