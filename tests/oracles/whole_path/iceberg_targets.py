"""Iceberg tables as targets (targets.py): in a directory, in S3, and in a REST catalog."""
import datetime
import decimal
import json
import os
import shlex
import time
import warnings
from concurrent.futures import ThreadPoolExecutor

import pyarrow.fs
from iceberg_readers import TIMESTAMP_TYPES, pyiceberg_rows
from pyiceberg import types
from pyiceberg.table import StaticTable
from pyiceberg.table.snapshots import ancestors_of
from runner import Runner
from targets import Target
from values import is_zero_date

# The last year that 64 bits of microseconds since 1970 reach. Engines convert dates to such timestamps.
MAX_TIMESTAMP_YEAR = 294246
# The source types whose numbers can have more digits than any type of Iceberg.
WIDE_NUMBERS = ("numeric", "decimal(65,30)")


def nearest_number(value, field_type):
    """Returns what a numeric column holds for a number with too many digits: a rounded one, or null."""
    if isinstance(field_type, types.DoubleType):
        return decimal.Decimal(repr(float(value)))
    digits, scale = (field_type.precision, field_type.scale) if isinstance(field_type, types.DecimalType) else (18, 0)
    rounded = value.quantize(decimal.Decimal(10) ** -scale, context=decimal.Context(prec=999, rounding=decimal.ROUND_HALF_UP))
    return rounded if rounded.copy_abs() < 10 ** (digits - scale) else None


class Iceberg(Target):
    """A table without a catalog, in a directory."""

    disturbances = ("append_twice", "roll_back", "drop", "compact", "expire", "expire")
    properties = ()

    def __init__(self, *args):
        super().__init__(*args)
        self.url, self.files = f"file:{self.runner.directory}/tables", pyarrow.fs.LocalFileSystem()
        self.partitioning = self.rng.choice(["", "", " --partition name"])

    def sink(self, name):
        """Returns the start of a command for the place of this table."""
        return f"lake-sink --lake {self.url}"

    def command(self, has_messages):
        """`has_messages` is None if the command reads the topic itself."""
        source = {None: "", True: " --messages", False: f" --topic {self.name}"}[has_messages]
        return f"{self.sink(self.name)}{source} --key {','.join(self.key)}{self.partitioning}"

    def topic(self, name):
        return name

    def path(self, name):
        return f"{self.url.removeprefix('file:').removeprefix('s3://')}/{name}"

    def open(self, name):
        return StaticTable.from_metadata(f"{self.url}/{name}", dict(self.properties))

    def rows(self, table, columns):
        opened = self.open(table)
        if table == self.name:
            self.field_types = {field.name: field.field_type for field in opened.schema().fields}
        return pyiceberg_rows(opened, columns)

    def second_opinion(self):
        return self.servers.trino.rows(self.open(self.name), self.columns)

    def stored(self, name, value):
        """Depends on the types that the last read found: a text column holds any value."""
        field_type = self.field_types.get(name)
        if isinstance(field_type, types.DecimalType) and value == "NaN":
            return None
        is_numeric = isinstance(field_type, (types.DecimalType, types.DoubleType, types.LongType))
        if is_numeric and isinstance(value, decimal.Decimal) and self.table.columns[name].sql in WIDE_NUMBERS:
            return nearest_number(value, field_type)
        if value is None or not isinstance(field_type, (*TIMESTAMP_TYPES, types.DateType)):
            return value
        if is_zero_date(value, self.table.columns[name]):
            return None
        is_date = isinstance(field_type, types.DateType)
        if value == "-infinity":
            return "0001-01-01" if is_date else "0001-01-01 00:00:00"
        if value == "infinity" or int(value.partition("-")[0]) > MAX_TIMESTAMP_YEAR:
            return "9999-12-31" if is_date else "9999-12-31 23:59:59.999999"
        return value

    def append(self, file, rows):
        argv = [*shlex.split(self.sink(self.neighbour)), "--topic", self.topic(self.neighbour), "--append", "--in", self.lines_file(file, rows)]
        Runner(self.runner.directory, 0, f"{file}.log").run_to_completion(argv)

    def write_neighbour(self):
        self.append("neighbour", self.new_neighbour_rows())

    def append_twice(self):
        """Appends to the neighbour with two writers at once. One that ends with status 3 is repeated."""
        with ThreadPoolExecutor() as executor:
            list(executor.map(self.append, ["first", "second"], [self.new_neighbour_rows(), self.new_neighbour_rows()]))

    def maintain(self, name, *options):
        return [*shlex.split(self.sink(name)), *self.rng.choice([[], ["--topic", self.topic(name)]]), *options]

    def maintenance(self):
        return [self.maintain(self.name, "--compact", "--expire")]

    def compact(self):
        self.runner.run_to_completion(self.maintain(self.name, "--compact"))

    def expire(self):
        """Runs the daily expiry of the target and of its neighbour, as of ten days later."""
        later = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=10)
        for name in (self.name, self.neighbour):
            self.runner.run_to_completion(self.maintain(name, "--expire", "--at", later.strftime("%Y-%m-%dT%H:%M:%SZ")))

    def roll_back(self):
        table = self.open(self.name)
        # In the middle of `rewrite` the table is empty, as if its owner had deleted the rows.
        earlier = [snapshot for snapshot in ancestors_of(table.current_snapshot(), table.metadata) if not snapshot.summary["rewrite"]]
        earlier = [snapshot for snapshot in earlier if snapshot != table.current_snapshot()]
        # The number of snapshots depends on timing, so draw the same random number in any case.
        fraction = self.rng.random()
        if earlier:
            self.set_snapshot(table, earlier[int(fraction * len(earlier))].snapshot_id)
        return bool(earlier)

    def set_snapshot(self, table, snapshot_id):
        """Commits as Iceberg's HadoopTableOperations does, since PyIceberg commits only through a catalog."""
        directory, file = f"{self.path(self.name)}/metadata", table.metadata_location.rpartition("/")[2]
        with self.files.open_input_stream(f"{directory}/{file}") as stream:
            metadata = json.loads(stream.read())
        now, version = max(time.time_ns() // 10**6, metadata["last-updated-ms"]), int(file[1:].partition(".")[0]) + 1
        metadata["current-snapshot-id"] = metadata["refs"]["main"]["snapshot-id"] = snapshot_id
        metadata["snapshot-log"].append({"snapshot-id": snapshot_id, "timestamp-ms": now})
        metadata.setdefault("metadata-log", []).append({"metadata-file": table.metadata_location, "timestamp-ms": metadata["last-updated-ms"]})
        metadata["last-updated-ms"] = now
        for name, text in {f"v{version}.metadata.json": json.dumps(metadata), "version-hint.text": str(version)}.items():
            with self.files.open_output_stream(f"{directory}/{name}") as stream:
                stream.write(text.encode())

    def drop(self):
        self.files.delete_dir(self.path(self.name))
        return True

    def clean_up(self):
        self.files.delete_dir_contents(self.path(""), missing_dir_ok=True)


class IcebergInS3(Iceberg):
    """A table without a catalog, in the bucket `lake` of the server that the AWS_ variables name."""

    def __init__(self, *args):
        super().__init__(*args)
        endpoint, key, secret = (os.environ[f"AWS_{name}"] for name in ("ENDPOINT_URL", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY"))
        self.url = f"s3://lake/{self.name}"
        self.files = pyarrow.fs.S3FileSystem(endpoint_override=endpoint, access_key=key, secret_key=secret, region="us-east-1")
        self.properties = {"s3.endpoint": endpoint, "s3.access-key-id": key, "s3.secret-access-key": secret, "s3.region": "us-east-1", "s3.resolve-region": "false"}


class IcebergInCatalog(Iceberg):
    """A table in a REST catalog. Its neighbour has the same name and URL, in another namespace."""

    disturbances = (*Iceberg.disturbances, "rename", "rewrite")

    def __init__(self, *args):
        super().__init__(*args)
        self.catalog = self.servers.catalog

    def identifier(self, name):
        return (name if name == self.neighbour else self.name, self.topic(name))

    def topic(self, name):
        return self.name if name == self.neighbour else name

    def sink(self, name):
        return f"lake-sink --lake {self.url} --catalog {self.catalog.uri} --namespace {self.identifier(name)[0]}"

    def open(self, name):
        return self.catalog.load_table(self.identifier(name))

    def set_snapshot(self, table, snapshot_id):
        table.manage_snapshots().rollback_to_snapshot(snapshot_id).commit()

    def drop(self):
        self.catalog.drop_table(self.identifier(self.name))
        return True

    def rename(self):
        name = f"{self.name}_old{len(self.renamed)}"
        self.catalog.rename_table(self.identifier(self.name), self.identifier(name))
        self.note_renamed(name)
        return True

    def rewrite(self):
        """Has another engine write the same rows again, as its compaction or an update does."""
        table = self.open(self.name)
        # PyIceberg cannot write the bounds of a time outside the years 1 to 9999.
        times = [field.name for field in table.schema().fields if isinstance(field.field_type, (*TIMESTAMP_TYPES, types.DateType))]
        table.transaction().set_properties({f"write.metadata.metrics.column.{name}": "counts" for name in times}).commit_transaction()
        with warnings.catch_warnings(action="ignore"):
            table.overwrite(table.scan().to_arrow().cast(table.schema().as_arrow()), snapshot_properties={"rewrite": "true"})
        self.has_lost_positions = True

    def clean_up(self):
        for name in (self.name, self.neighbour, *self.renamed):
            if self.catalog.table_exists(self.identifier(name)):
                self.catalog.drop_table(self.identifier(name))
