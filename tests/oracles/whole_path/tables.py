"""A source table with random columns, rows and changes."""
import datetime

from columns import EDGE_TYPES, TYPES, Type, decimals, strings

NUMBER = Type("bigint", "number", "bigint", None, "0")
# The types of a modification-time column in each database.
TIME_CURSOR_TYPES = {
    "postgres": [Type("timestamp", "time", "timestamp", None, ""), Type("timestamptz", "time", "timestamptz", None, "")],
    "mariadb": [Type("datetime(6)", "time", "timestamp", None, ""), Type("timestamp(6)", "time", "timestamptz", None, "")],
    "sqlite": [Type("TEXT", "time", "timestamp", None, "")],
}
START_TIME = datetime.datetime(2025, 1, 1)
# No two of these differ only in case, since some databases compare keys case-insensitively.
KEY_NAMES = ["a", "b c", "d:e", "é", "漢", "%", "x'y", "z\\", "1", "01", "/", '"']
# Column names that need quoting or escaping.
UNUSUAL_COLUMN_NAMES = ["Größe", "a b", "select", "x.y", 'q"q', "it's", "Upper", "a-b", "100%", "名", "1", "back\\slash", "ti`ck", "a,b", "a:b", "/a", "{a}"]
ROWS_PER_INSERT = 100
# The type of a column that a migration adds, and that to which another widens it.
NARROW_DECIMAL = Type("decimal(6,2)", "number", "numeric(6,2)", decimals(6, 2), "1.25")
WIDE_DECIMAL = Type("decimal(14,4)", "number", "numeric(14,4)", decimals(14, 4), "1.25")
# How many milliseconds a row may be late.
MAX_LATENESS_MS = 1000


class Table:
    """`key` is the primary key: none, `id`, or `name` and `id`. `rev`, a number or a timestamp, grows with every change."""

    def __init__(self, rng, database, name, key, has_time_cursor=False, excluded_types=()):
        self.rng, self.database, self.name, self.key = rng, database, name, key
        name_type = Type({"postgres": "varchar(40)", "mariadb": "varchar(40) COLLATE utf8mb4_bin", "sqlite": "TEXT"}[database.types], "text", "varchar(40)", strings(40), "a")
        self.has_time_cursor = has_time_cursor
        rev_type = rng.choice(TIME_CURSOR_TYPES[database.types]) if has_time_cursor else NUMBER
        fixed = {"rev": rev_type} | self.key_columns(name_type)
        candidates = [column_type for column_type in self.column_types() if column_type.sql not in excluded_types]
        chosen = rng.sample(candidates, min(len(candidates), rng.randint(2, 8)))
        column_names = rng.sample(UNUSUAL_COLUMN_NAMES, len(chosen)) if rng.random() < 0.5 else [f"c{i}" for i in range(len(chosen))]
        # The record-clean rules refer to the first value column as c0.
        self.value_columns = ["c0", *column_names[1:]]
        self.columns = fixed | dict(zip(self.value_columns, chosen))
        # New rows may have the same `rev` as rows that were already extracted.
        self.rev = 0
        self.keys, self.free_keys, self.next = [], [], 1
        # Called with a column's name and new type before a migration adds or widens it.
        self.before_migration = lambda name, column_type: None
        self.added_columns, self.dropped_columns = 0, {}
        self.create()

    def key_columns(self, name_type):
        return {"id": NUMBER} | ({"name": name_type} if "name" in self.key else {})

    def column_types(self):
        return TYPES[self.database.types] + EDGE_TYPES[self.database.types]

    def constraints(self):
        return [f"PRIMARY KEY ({', '.join(self.key)})"] if self.key else []

    def create(self):
        quote_name = self.database.quote_name
        definitions = [f"{quote_name(name)} {column_type.sql}{'' if name in self.value_columns else ' NOT NULL'}" for name, column_type in self.columns.items()]
        self.database.execute(f"CREATE TABLE {self.name} ({', '.join(definitions + self.constraints())})")
        self.insert(1, is_first_row=True)

    @property
    def names(self):
        return ", ".join(map(self.database.quote_name, self.columns))

    def literal(self, name, value):
        return self.database.literal(self.columns[name].sql, value)

    def random_value(self, name):
        """Returns a random value, or NULL, for a non-key column."""
        return None if self.rng.random() < 0.15 else self.columns[name].generate(self.rng)

    def fresh_key(self):
        """Returns a key that no row has, which is often one that a row had before."""
        if self.free_keys and self.rng.random() < 0.5:
            return self.free_keys.pop(self.rng.randrange(len(self.free_keys)))
        self.next += self.rng.choice([1, 1, 1, 7])
        return {"id": str(self.next - 1)} | ({"name": self.rng.choice(KEY_NAMES)} if "name" in self.key else {})

    def next_rev(self):
        """Returns the `rev` of the next change, which sometimes equals the previous one."""
        self.rev += self.rng.choice([0, 1, 1, 5])
        return self.format_rev(self.rev)

    def format_rev(self, rev):
        """Formats `rev` as a number, or as a timestamp of 1.001 ms per step."""
        return (START_TIME + datetime.timedelta(microseconds=rev * 1001)).isoformat(" ", "microseconds") if self.has_time_cursor else str(rev)

    def late(self):
        """Inserts rows with a past `rev`, as a transaction that commits late does."""
        self.insert(3, rev=self.format_rev(max(0, self.rev - self.rng.randrange(MAX_LATENESS_MS))))

    def insert(self, count, is_first_row=False, rev=None):
        """Inserts `count` rows in one transaction, with the same `rev`."""
        statements = []
        for first in range(0, count, ROWS_PER_INSERT):
            rev, rows = rev or self.next_rev(), []
            for _ in range(min(ROWS_PER_INSERT, count - first)):
                key = self.fresh_key()
                self.keys.append(key)
                row = {"rev": rev} | key
                # A table without a key gets some duplicate rows.
                is_duplicate = not self.key and rows and self.rng.random() < 0.2
                for name, column_type in self.columns.items():
                    if name not in row:
                        row[name] = column_type.first_value if is_first_row else self.random_value(name)
                rows.append(rows[-1] if is_duplicate else "(" + ", ".join(self.literal(name, row[name]) for name in self.columns) + ")")
            statements.append(f"INSERT INTO {self.name} ({self.names}) VALUES {', '.join(rows)};")
        self.database.execute("\n".join(["BEGIN;", *statements, "COMMIT;"]))

    def key_condition(self, keys):
        """Returns an SQL condition that matches these keys; without a primary key, an `id` may match several rows."""
        return " OR ".join("(" + " AND ".join(f"{name} = {self.literal(name, value)}" for name, value in key.items()) + ")" for key in keys)

    def sample_keys(self):
        # The first row never changes, because sinks infer column types from it.
        return self.rng.sample(self.keys[1:], min(len(self.keys) - 1, self.rng.choice([1, 3, 20])))

    def update(self):
        if keys := self.sample_keys():
            self.rev += 1
            names = self.rng.sample(self.value_columns, self.rng.randint(1, len(self.value_columns)))
            changes = [f"{self.database.quote_name(name)} = {self.literal(name, self.random_value(name))}" for name in names]
            self.database.execute(f"UPDATE {self.name} SET rev = {self.literal('rev', self.format_rev(self.rev))}, {', '.join(changes)} WHERE {self.key_condition(keys)}")

    def delete(self):
        if keys := self.sample_keys():
            # A new row with one of these keys must be a newer version of it.
            self.rev += 1
            self.database.execute(f"DELETE FROM {self.name} WHERE {self.key_condition(keys)}")
            self.keys = [key for key in self.keys if key not in keys]
            self.free_keys += keys

    def rename(self):
        """Changes the key of one row."""
        if len(self.keys) > 1:
            old, new = self.keys.pop(self.rng.randrange(1, len(self.keys))), self.fresh_key()
            self.rev += 1
            changes = [f"{name} = {self.literal(name, value)}" for name, value in new.items()]
            self.database.execute(f"UPDATE {self.name} SET rev = {self.literal('rev', self.format_rev(self.rev))}, {', '.join(changes)} WHERE {self.key_condition([old])}")
            self.keys.append(new)
            self.free_keys.append(old)

    def truncate(self):
        self.database.execute(f"TRUNCATE TABLE {self.name}")
        self.keys, self.free_keys = [], self.free_keys + self.keys[:20]
        self.insert(1, is_first_row=True)

    def recreate(self):
        """Drops the table, and creates it again with other rows."""
        self.database.execute(f"DROP TABLE {self.name}")
        self.keys, self.free_keys = [], self.free_keys + self.keys[:20]
        self.create()
        self.insert(self.rng.choice([0, 5, 100]))

    def add_column(self):
        self.added_columns += 1
        name = f"added{self.added_columns}"
        self.before_migration(name, NARROW_DECIMAL)
        self.database.execute(f"ALTER TABLE {self.name} ADD {name} {NARROW_DECIMAL.sql}")
        self.columns[name] = NARROW_DECIMAL
        self.value_columns.append(name)
        self.insert(3)

    def widen_column(self):
        for name in [name for name, column_type in self.columns.items() if column_type is NARROW_DECIMAL][:1]:
            self.before_migration(name, WIDE_DECIMAL)
            action = f"ALTER {name} TYPE" if self.database.types == "postgres" else f"MODIFY {name}"
            self.database.execute(f"ALTER TABLE {self.name} {action} {WIDE_DECIMAL.sql}")
            self.columns[name] = WIDE_DECIMAL
            self.insert(3)

    def drop_column(self):
        if len(self.value_columns) > 2:
            name = self.value_columns.pop(1)
            self.database.execute(f"ALTER TABLE {self.name} DROP {self.database.quote_name(name)}")
            self.dropped_columns[name] = self.columns.pop(name)

    def change(self, kinds):
        """Makes one random change out of `kinds`, which are names of methods."""
        kind = self.rng.choice(kinds)
        if kind == "insert":
            self.insert(self.rng.choice([1, 10, 150]))
        else:
            getattr(self, kind)()

    def rows(self):
        return list(self.database.rows(self.name, [(name, column_type.sql, column_type.kind) for name, column_type in self.columns.items()]))
