"""Key-value sinks, read through their own clients. Each keeps the newest row of a key."""
import bson
import pymongo
from checker import Mismatch
from databases import RedisClient
from sinks import Sink
from values import Decimal, from_json_value


class Store(Sink):
    merges = True

    def __init__(self, table, store_args, has_changes):
        self.table = table.name
        # The first column of a composite key is the partition key.
        parts = " ".join(f"--{part} {name}" for part, name in zip(("pk", "sk"), table.key))
        self.command = f"nosql-put {store_args} --table {self.table} {parts}{'' if has_changes else ' --version-field rev'}"


def field(row, name):
    """A row from before a migration lacks the columns that it added."""
    return row.get(name) if name.startswith("added") else row[name]


class Redis(Store):
    def __init__(self, table, port, has_changes):
        self.client = RedisClient(port)
        super().__init__(table, f"--store redis --url redis://127.0.0.1:{port}", has_changes)

    def rows(self, columns):
        for row in self.client.rows(self.table):
            yield tuple(from_json_value(kind, field(row, name)) for name, kind in columns)

    def clean_up(self):
        self.client.execute("FLUSHALL")


class Mongo(Store):
    def __init__(self, table, port, has_changes):
        url = f"mongodb://127.0.0.1:{port}/shop"
        self.documents = pymongo.MongoClient(url).get_default_database()[table.name]
        super().__init__(table, f"--store mongo --url {url}", has_changes)

    def rows(self, columns):
        for document in self.documents.find():
            if "_v" not in document:
                raise Mismatch(f"a document without a version: {document}")
            if "_deleted" not in document:
                yield tuple(from_json_value(kind, bson_to_json(field(document, name))) for name, kind in columns)

    def clean_up(self):
        self.documents.drop()


def bson_to_json(value):
    """Converts a BSON value to the form that `parse_json` returns."""
    if isinstance(value, dict):
        return {name: bson_to_json(inner) for name, inner in value.items()}
    if isinstance(value, list):
        return list(map(bson_to_json, value))
    if isinstance(value, bson.Decimal128):
        return value.to_decimal()
    return Decimal(repr(value)) if isinstance(value, int | float) and not isinstance(value, bool) else value
