"""Writes and reads tables with every type of Iceberg's format version 2, with PyIceberg and the catalog $CATALOG.

    iceberg_types.py create TABLE      creates a table with every type, and writes and prints random rows
    iceberg_types.py evolve TABLE      renames, adds, drops and promotes members; prints the table's rows
    iceberg_types.py partition TABLE   creates an empty table that is partitioned by the rarer types
    iceberg_types.py migrate TABLE     creates a table from files without field IDs and partition column; prints its rows
    iceberg_types.py random TABLE FROM TO   prints random rows with these ids
    iceberg_types.py same TABLE WANT FILE…  fails unless the table and each FILE have the JSON lines of WANT, and each
                                            data file has the partition and the metrics of its rows
    iceberg_types.py types TABLE       prints the type of each column, without field IDs
    iceberg_types.py parquet FILE      writes a Parquet file with nested columns
"""
import base64
import datetime
import decimal
import json
import os
import random
import re
import struct
import sys
import uuid

import pyarrow
import pyarrow.parquet
from pyiceberg import transforms
from pyiceberg import types as t
from pyiceberg.catalog import load_catalog
from pyiceberg.conversions import from_bytes
from pyiceberg.io.pyarrow import schema_to_pyarrow
from pyiceberg.manifest import DataFile, DataFileContent, FileFormat
from pyiceberg.partitioning import PartitionField, PartitionSpec
from pyiceberg.schema import Schema
from pyiceberg.typedef import Record
from pyiceberg.utils import datetime as epoch

decimal.getcontext().prec = 99
IDS = iter(range(1, 1000))
EPOCH = datetime.datetime(1970, 1, 1)
PRIMITIVES = {
    "flag": t.BooleanType(), "small": t.IntegerType(), "large": t.LongType(), "single": t.FloatType(), "wide": t.DoubleType(),
    "price": t.DecimalType(9, 2), "huge": t.DecimalType(38, 10), "day": t.DateType(), "clock": t.TimeType(),
    "local": t.TimestampType(), "instant": t.TimestamptzType(), "text": t.StringType(), "uid": t.UUIDType(),
    "three": t.FixedType(3), "blob": t.BinaryType(),
}


def fields(required=(), **members):
    return [t.NestedField(next(IDS), name, kind, name in required) for name, kind in members.items()]


def record(required=(), **members):
    return t.StructType(*fields(required, **members))


def array(element, required=False):
    return t.ListType(next(IDS), element, required)


def mapping(key, value, required=False):
    return t.MapType(next(IDS), key, next(IDS), value, required)


def generate(kind, rng, required=True):
    if not required and rng.random() < 0.2:
        return None
    count = rng.choice([0, 1, 3])
    micros = datetime.timedelta(microseconds=rng.randrange(-(10**16), 10**17))
    match kind:
        case t.StructType():
            return {field.name: generate(field.field_type, rng, field.required) for field in kind.fields}
        case t.ListType():
            return [generate(kind.element_type, rng, kind.element_required) for _ in range(count)]
        case t.MapType():
            keys = {repr(key): key for key in (generate(kind.key_type, rng) for _ in range(count))}
            return [(key, generate(kind.value_type, rng, kind.value_required)) for key in keys.values()]
        case t.DecimalType():
            return decimal.Decimal(rng.randrange(1 - 10**kind.precision, 10**kind.precision)).scaleb(-kind.scale)
    return {
        "boolean": rng.random() < 0.5, "int": rng.choice([-(2**31), 2**31 - 1, rng.randrange(99)]), "long": rng.randrange(-(2**63), 2**63),
        "float": rng.randrange(-999, 999) / 8, "double": rng.choice([5e-324, 1.7976931348623157e308, rng.random()]),
        "date": (EPOCH + micros).date(), "time": (EPOCH + micros).time(), "timestamp": EPOCH + micros,
        "timestamptz": (EPOCH + micros).replace(tzinfo=datetime.UTC), "string": rng.choice(["", "null", 'é"\\\n', "x" * 99]),
        "uuid": rng.randbytes(16), "fixed[3]": rng.randbytes(3), "binary": rng.randbytes(rng.choice([0, 1, 99])),
    }[str(kind)]


def to_json(value, kind):
    """Returns the documented JSON form of a Python value."""
    if value is None:
        return "null"
    match kind:
        case t.StructType():
            return "{" + ",".join(f"{json.dumps(field.name)}:{to_json(value.get(field.name), field.field_type)}" for field in kind.fields) + "}"
        case t.ListType():
            return "[" + ",".join(to_json(item, kind.element_type) for item in value) + "]"
        case t.MapType():
            pairs = ((to_json(key, kind.key_type), to_json(item, kind.value_type)) for key, item in value)
            return "{" + ",".join((key if key[0] == '"' else json.dumps(key)) + ":" + item for key, item in pairs) + "}"
        case t.DecimalType():
            return f"{value:.{kind.scale}f}"
        case t.UUIDType():
            value = str(uuid.UUID(bytes=value) if isinstance(value, bytes) else value)
        case t.FixedType() | t.BinaryType():
            value = base64.b64encode(value).decode()
        case t.DateType() | t.TimeType() | t.TimestampType() | t.TimestamptzType():
            value = value.isoformat()
    return json.dumps(value)


def from_json(value, kind):
    if value is None:
        return None
    match kind:
        case t.StructType():
            assert all(kind.field_by_name(name) for name in value), value
            return {field.name: from_json(value.get(field.name), field.field_type) for field in kind.fields}
        case t.ListType():
            return [from_json(item, kind.element_type) for item in value]
        case t.MapType():
            is_json = isinstance(kind.key_type, t.LongType | t.IntegerType | t.StructType)
            return [(from_json(json.loads(key) if is_json else key, kind.key_type), from_json(item, kind.value_type)) for key, item in value.items()]
        case t.FloatType():
            return struct.unpack("f", struct.pack("f", value))[0]
        case t.StringType() if not isinstance(value, str):
            return json.dumps(value, separators=(",", ":"), default=float)
    return {
        t.DoubleType: float, t.DecimalType: decimal.Decimal, t.UUIDType: uuid.UUID, t.FixedType: base64.b64decode, t.BinaryType: base64.b64decode,
        t.DateType: datetime.date.fromisoformat, t.TimeType: datetime.time.fromisoformat, t.TimestamptzType: datetime.datetime.fromisoformat,
        t.TimestampType: lambda text: datetime.datetime.fromisoformat(text.removesuffix("Z")),
    }.get(type(kind), lambda same: same)(value)


def catalog():
    return load_catalog("rest", type="rest", uri=os.environ["CATALOG"])


def load(name):
    return catalog().load_table(("shop", name))


def create_table(name, schema, **options):
    catalog().create_namespace_if_not_exists("shop")
    return catalog().create_table(("shop", name), schema, **options)


def random_rows(table, start, end):
    rng = random.Random(start)
    return [generate(table.schema().as_struct(), rng) | {"id": number} for number in range(start, end)]


def print_rows(table, rows):
    sys.stdout.writelines(to_json(row, table.schema().as_struct()) + "\n" for row in rows)


def plain_type(kind):
    """Returns an Arrow type without UUIDs, which Arrow does not build from Python values, and without field IDs."""
    def plain(field):
        return pyarrow.field(field.name, plain_type(field.type), field.nullable)

    if pyarrow.types.is_struct(kind):
        return pyarrow.struct(map(plain, kind))
    if pyarrow.types.is_map(kind):
        return pyarrow.map_(plain(kind.key_field), plain(kind.item_field))
    if pyarrow.types.is_large_list(kind):
        return pyarrow.large_list(plain(kind.value_field))
    return getattr(kind, "storage_type", kind)


def to_arrow(table, rows):
    return pyarrow.Table.from_pylist(rows, pyarrow.schema(plain_type(pyarrow.struct(schema_to_pyarrow(table.schema())))))


def create(name):
    # A list of structs is required, because PyIceberg makes an empty one of a null.
    table = create_table(name, Schema(*fields(
        ["id", "lines"], id=t.LongType(), **PRIMITIVES, every=record(**PRIMITIVES), tags=array(t.StringType(), True),
        grid=array(array(t.IntegerType())), lines=array(record(["sku"], sku=t.UUIDType(), amount=t.DecimalType(9, 2), n=t.IntegerType())),
        index=mapping(t.LongType(), mapping(t.DateType(), array(t.BinaryType()), True)),
        points=mapping(record(["x"], x=t.IntegerType(), y=t.StringType()), t.TimeType()),
        address=record(city=t.StringType(), zip=t.StringType(), old=record(gone=array(t.LongType()))),
    )))
    rows = random_rows(table, 0, 300)
    table.append(to_arrow(table, rows).cast(schema_to_pyarrow(table.schema(), include_field_ids=False)))
    print_rows(table, rows)


def evolve(name):
    table = load(name)
    with table.update_schema() as update:
        update.rename_column("address.city", "town")
        update.delete_column("address.zip")
        update.add_column(("address", "old", "fresh"), t.LongType())
        update.delete_column("address.old.gone")
        update.update_column("lines.element.n", t.LongType())
        update.update_column("every.single", t.DoubleType())
    with table.update_schema() as update:
        update.add_column(("address", "city"), t.StringType())
        update.add_column(("address", "zip"), t.LongType())
    print_rows(table, table.scan().to_arrow().to_pylist())


def partition(name):
    schema = Schema(*fields(["uid"], id=t.LongType(), uid=t.UUIDType(), other=t.UUIDType(), clock=t.TimeType(), three=t.FixedType(3),
                            blob=t.BinaryType(), event=record(at=t.TimestampType())))
    levels = {
        "uid": transforms.BucketTransform(4), "other": transforms.IdentityTransform(), "clock": transforms.BucketTransform(3),
        "three": transforms.IdentityTransform(), "blob": transforms.TruncateTransform(2), "event.at": transforms.DayTransform(),
    }
    spec = (PartitionField(schema.find_field(path).field_id, 1000 + n, transform, f"p{n}") for n, (path, transform) in enumerate(levels.items()))
    create_table(name, schema, partition_spec=PartitionSpec(*spec))


def migrate(name):
    schema = Schema(*fields(id=t.LongType(), region=t.StringType(), day=t.DateType(), who=record(name=t.StringType(), scores=array(t.LongType()))))
    spec = (PartitionField(schema.find_field(name).field_id, 1000 + n, transforms.IdentityTransform(), name) for n, name in enumerate(["region", "day"]))
    table = create_table(name, schema, partition_spec=PartitionSpec(*spec))
    with table.transaction() as transaction:
        transaction.set_properties({"schema.name-mapping.default": table.schema().name_mapping.model_dump_json()})
        with transaction.update_snapshot().fast_append() as append:
            for number, region in enumerate(["north", "north", "south", None]):
                rows = [row | {"region": region, "day": datetime.date(2026, 1, 2)} for row in random_rows(table, number * 10, number * 10 + 10)]
                path = os.path.abspath(f"{name}-{number}.parquet")
                pyarrow.parquet.write_table(to_arrow(table, rows).drop(["region", "day"]), path, use_compliant_nested_type=False)
                append.append_data_file(DataFile.from_args(
                    content=DataFileContent.DATA, file_path=f"file://{path}", file_format=FileFormat.PARQUET, record_count=len(rows),
                    partition=Record(region, epoch.date_to_days(rows[0]["day"])), file_size_in_bytes=os.path.getsize(path),
                ))
                print_rows(table, rows)


def stored_values(rows, path):
    """Returns the values of a column or member as manifests have them."""
    convert = {datetime.datetime: epoch.datetime_to_micros, datetime.date: epoch.date_to_days, datetime.time: epoch.time_to_micros, uuid.UUID: lambda u: u.bytes}
    for value in rows:
        for name in path.split("."):
            value = value and value[name]
        yield convert.get(type(value), lambda same: same)(value)


def primitives(kind):
    """Yields the primitive fields outside of lists and maps."""
    for field in getattr(kind, "fields", []):
        yield from [field] if field.field_type.is_primitive else primitives(field.field_type)


def check_file(table, file):
    if pyarrow.parquet.read_metadata(path := re.sub("^file:(//)?", "", file.file_path)).created_by != "bareplane":
        return
    schema = next(schema for schema in reversed(table.metadata.schemas) if all(field.field_id in file.column_sizes for field in primitives(schema)))
    rows = pyarrow.parquet.ParquetFile(path).read().to_pylist()
    for index, level in enumerate(table.specs()[file.spec_id].fields):
        transform = level.transform.transform(schema.find_type(level.source_id))
        values = set(map(transform, stored_values(rows, schema.find_column_name(level.source_id))))
        assert values == {getattr(file.partition[index], "bytes", file.partition[index])}, (level, values, file.partition)
    for field in primitives(schema):
        field_id, path = field.field_id, schema.find_column_name(field.field_id)
        values = [value for value in stored_values(rows, path) if value is not None]
        assert (file.value_counts[field_id], file.null_value_counts[field_id]) == (len(rows), len(rows) - len(values)), path
        if values and not isinstance(field.field_type, t.FloatType | t.DoubleType):
            lower, upper = (from_bytes(field.field_type, bounds[field_id]) for bounds in (file.lower_bounds, file.upper_bounds))
            assert lower <= min(values) and max(values) <= upper, path


def same(name, want, *others):
    table = load(name)
    kind = table.schema().as_struct()

    def read(path):
        with open(path) as lines:
            return [from_json(json.loads(line, parse_float=decimal.Decimal), kind) for line in lines]

    wanted = sorted(to_json(row, kind) for row in read(want))
    for reader, rows in [("PyIceberg", table.scan().to_arrow().to_pylist()), *((path, read(path)) for path in others)]:
        lines = sorted(to_json(row, kind) for row in rows)
        for line, wanted_line in zip(lines, wanted, strict=True):
            assert line == wanted_line, f"{reader} has\n{line}\nfor\n{wanted_line}"
    for task in table.scan().plan_files():
        check_file(table, task.file)


def types(name):
    kinds = {field.name: "json" if field.doc == "JSON" else str(field.field_type) for field in load(name).schema().fields}
    print(re.sub(r"\d+: | optional", "", json.dumps(kinds)))


def parquet(path):
    pyarrow.parquet.write_table(pyarrow.table({
        "uid": pyarrow.array([uuid.UUID(int=7).bytes], pyarrow.uuid()), "local": pyarrow.array([EPOCH], pyarrow.timestamp("ms")),
        "who": [{"name": "Ann", "scores": [1.5, None]}], "stock": pyarrow.array([[(7, True)]], pyarrow.map_(pyarrow.int32(), pyarrow.bool_())),
    }), path)


def print_random(name, start, end):
    print_rows(table := load(name), random_rows(table, int(start), int(end)))


VERBS = {verb.__name__: verb for verb in (create, evolve, partition, migrate, same, types, parquet)} | {"random": print_random}
VERBS[sys.argv[1]](*sys.argv[2:])
