"""Targets: tables that follow a source, the ways to disturb them, and readers that use their own clients.

Each target has a neighbour in the same place, with the columns `id` and `seat`. A disturbance is a method that
`disturbances` names; it returns true if the target has lost rows.
"""
import json
import shlex

from databases import quote_name
from values import Decimal, from_json_value, is_zero_date

NEIGHBOUR_COLUMNS = [("id", "number"), ("seat", "number")]


class Target:
    # Whether another program has written the rows without the positions of their last changes.
    has_lost_positions = False

    def __init__(self, servers, runner, rng, table, name, partitions):
        self.servers, self.runner, self.rng, self.table, self.partitions = servers, runner, rng, table, partitions
        self.name, self.key, self.neighbour = name, table.key, f"{name}_2"
        self.neighbour_rows, self.renamed = [], {}

    @property
    def columns(self):
        return [(name, column_type.kind) for name, column_type in self.table.columns.items()]

    def stored(self, name, value):
        """Returns the value that the target holds for one of the source."""
        return value

    def migrate(self, name, column_type):
        """Adds or widens a column by hand, if the target needs that."""

    def checkpoint(self):
        """Notes a state to which the target can be rolled back."""

    def maintenance(self):
        """Returns commands that may run at the same time as a load."""
        return []

    def second_opinion(self):
        """Returns the rows as another reader finds them, if there is one."""

    def new_neighbour_rows(self):
        rows = [{"id": len(self.neighbour_rows) + number, "seat": self.rng.randrange(100)} for number in range(5)]
        self.neighbour_rows += [(Decimal(row["id"]), Decimal(row["seat"])) for row in rows]
        return rows

    def write_neighbour(self):
        """Applies changes of another source, whose log is far ahead, to the neighbour."""
        changes = [
            {"record": "row_change", "op": "c", "before": None, "after": row, "src": {"table": "other", "lsn": f"FF/{row['id'] + 1:X}", "seq": 1}}
            for row in self.new_neighbour_rows()
        ]
        self.runner.run_to_completion([*shlex.split(self.load(self.neighbour, ["id"])), "--in", self.lines_file("neighbour", changes)])

    def lines_file(self, name, values):
        (self.runner.directory / name).write_text("".join(json.dumps(value) + "\n" for value in values))
        return name

    def neighbours(self):
        """Yields the name, the columns and the expected rows of each table that loads into the target must not touch."""
        yield self.neighbour, NEIGHBOUR_COLUMNS, self.neighbour_rows
        for name, rows in self.renamed.items():
            yield name, NEIGHBOUR_COLUMNS, rows

    def note_renamed(self, name):
        self.renamed[name] = self.rows(name, NEIGHBOUR_COLUMNS)


class Warehouse(Target):
    """A table in PostgreSQL with the source's unique columns."""

    disturbances = ("write_neighbour", "recreate", "rename", "empty", "rewrite")

    def __init__(self, *args):
        super().__init__(*args)
        self.database = self.servers.warehouse
        self.database.execute(f"CREATE TABLE {self.neighbour} (id bigint PRIMARY KEY, seat bigint)")
        self.create()

    def create(self):
        definitions = [f"{quote_name(name)} {column_type.warehouse_type}" for name, column_type in self.table.columns.items()]
        # Changes that still wait may have columns that the source has dropped since.
        definitions += [f"{quote_name(name)} {column_type.warehouse_type}" for name, column_type in self.table.dropped_columns.items()]
        # Partitions are not read in step, so a load may have a seat's new row before its old one has given it up.
        definitions += ["UNIQUE (seat)"] * (self.partitions == 1)
        self.database.execute(f"CREATE TABLE {self.name} ({', '.join(definitions)}, PRIMARY KEY ({', '.join(self.key)}))")

    def load(self, name, key):
        return f"warehouse-load apply --url {self.database.url} --table {name} --mode merge --key {','.join(key)}"

    def command(self, has_messages):
        return self.load(self.name, self.key)

    def stored(self, name, value):
        return None if is_zero_date(value, self.table.columns[name]) else value

    def migrate(self, name, column_type):
        sql_type = column_type.warehouse_type
        self.database.execute(f"ALTER TABLE {self.name} ADD IF NOT EXISTS {name} {sql_type}; ALTER TABLE {self.name} ALTER {name} TYPE {sql_type}")

    def rows(self, table, columns):
        return list(self.database.rows(table, [(name, self.table.columns[name].warehouse_type, kind) for name, kind in columns]))

    def recreate(self):
        self.database.execute(f"DROP TABLE {self.name}")
        self.create()
        return True

    def rename(self):
        name = f"{self.name}_old{len(self.renamed)}"
        self.database.execute(f"ALTER TABLE {self.name} RENAME TO {name}")
        self.note_renamed(name)
        self.create()
        return True

    def empty(self):
        self.database.execute(f"{self.rng.choice(['TRUNCATE', 'DELETE FROM'])} {self.name}")
        return True

    def rewrite(self):
        """Gives the table new storage, with the same rows."""
        self.database.execute(f"VACUUM FULL {self.name}")

    def clean_up(self):
        self.database.execute(f"DROP TABLE {', '.join([self.name, self.neighbour, *self.renamed])}")


class Redis(Target):
    disturbances = ("write_neighbour", "flush", "roll_back")

    def __init__(self, *args):
        super().__init__(*args)
        self.client, self.checkpoints = self.servers.redis, 0

    def load(self, name, key):
        parts = " ".join(f"--{part} {column}" for part, column in zip(("pk", "sk"), key))
        return f"nosql-put --store redis --url {self.client.url} --table {name} {parts}"

    def command(self, has_messages):
        return self.load(self.name, self.key) + " --messages" * has_messages

    def rows(self, table, columns):
        # A row from before a migration lacks the columns that it added.
        return [tuple(from_json_value(kind, row.get(name)) for name, kind in columns) for row in self.client.rows(table)]

    def checkpoint(self):
        self.client.for_each_key(f"{self.name}:*", f"redis.call('COPY', key, '{self.checkpoints}/' .. key)")
        self.checkpoints += 1

    def roll_back(self):
        """Restores the table's keys of an earlier time, as a restart from an old dump does."""
        prefix = f"{self.rng.randrange(self.checkpoints)}/"
        self.client.for_each_key(f"{self.name}:*", "redis.call('DEL', key)")
        self.client.for_each_key(f"{prefix}{self.name}:*", f"redis.call('COPY', key, key:sub({len(prefix) + 1}))")
        return True

    def flush(self):
        self.client.execute("FLUSHALL")
        self.neighbour_rows = []
        self.write_neighbour()
        return True

    def clean_up(self):
        self.client.execute("FLUSHALL")
