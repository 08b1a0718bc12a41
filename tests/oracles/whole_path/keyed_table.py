"""A source table whose keys move: between rows, and between columns."""
from columns import SPECIAL_TYPES
from tables import KEY_NAMES, NUMBER, Table

KEYS = [["id"], ["name", "id"], ["seat"]]


class KeyedTable(Table):
    """`key` is one of KEYS, and `seat` is always unique. `identity` is PostgreSQL's replica identity, out of `identities`."""

    def __init__(self, rng, database, name, is_supported, identities, is_deferrable):
        self.is_supported, self.identities, self.is_deferrable = is_supported, identities, is_deferrable
        self.identity = "DEFAULT"
        super().__init__(rng, database, name, rng.choice(KEYS[:2]))
        if identities:
            self.set_identity(rng.choice([identity for identity in identities if identity != "INDEX"]))

    def key_columns(self, name_type):
        return {"id": NUMBER, "name": name_type, "seat": NUMBER}

    def column_types(self):
        return list(filter(self.is_supported, super().column_types() + SPECIAL_TYPES[self.database.types]))

    def primary_key(self):
        return f"PRIMARY KEY ({', '.join(self.key)}){' DEFERRABLE' * self.is_deferrable}"

    def constraints(self):
        return [self.primary_key(), f"CONSTRAINT {self.name}_seat UNIQUE (seat)"]

    def unused(self, column, taken):
        """Returns a number that is not taken. The range is small, so a row has often had it before."""
        taken = {key[column] for key in taken}
        return str(self.rng.choice([number for number in range(len(taken) + 10) if str(number) not in taken]))

    def fresh_key(self):
        name = self.rng.choice(KEY_NAMES)
        rivals = {"id": self.keys, "name": [key for key in self.keys if key["name"] == name], "seat": []}[self.key[0]]
        return {"id": self.unused("id", rivals), "name": name, "seat": self.unused("seat", self.keys)}

    def set_columns(self, key, values):
        """Returns the statement that changes key columns of a row, and changes `key` to match."""
        changes = ", ".join(f"{name} = {self.literal(name, value)}" for name, value in values.items())
        statement = f"UPDATE {self.name} SET {changes} WHERE {self.key_condition([key])};"
        key.update(values)
        return statement

    def change_id(self):
        """Changes the `id` of a row, but not its `seat`."""
        for key in self.sample_keys()[:1]:
            self.database.execute(self.set_columns(key, {"id": self.unused("id", self.keys)}))

    def swap(self, columns):
        """Exchanges the values of two rows in one transaction, by way of a third value."""
        if len(self.keys) > 2:
            first, second = self.rng.sample(self.keys[1:], 2)
            of_first, of_second = ({name: key[name] for name in columns} for key in (first, second))
            steps = [(first, {columns[-1]: "-1"}), (second, of_first), (first, of_second)]
            self.database.execute("\n".join(["BEGIN;", *(self.set_columns(*step) for step in steps), "COMMIT;"]))

    def swap_seats(self):
        self.swap(["seat"])

    def swap_keys(self):
        self.swap(self.key)

    def swap_deferred(self):
        """Exchanges the keys of two rows directly, so that both have the same key for a moment."""
        if len(self.keys) > 2 and self.key != ["seat"]:
            first, second = self.rng.sample(self.keys[1:], 2)
            of_first, of_second = ({name: key[name] for name in self.key} for key in (first, second))
            steps = [self.set_columns(first, of_second), self.set_columns(second, of_first)]
            self.database.execute("\n".join(["BEGIN; SET CONSTRAINTS ALL DEFERRED;", *steps, "COMMIT;"]))

    def change_key(self):
        """Moves the primary key to other columns, after deleting the rows that would violate it."""
        self.key = self.rng.choice([key for key in KEYS if key != self.key])
        kept = {}
        for key in self.keys:
            kept.setdefault(tuple(key[name] for name in self.key), key)
        if duplicates := [key for key in self.keys if key not in kept.values()]:
            self.database.execute(f"DELETE FROM {self.name} WHERE {self.key_condition(duplicates)}")
        self.keys = list(kept.values())
        old_key = f"CONSTRAINT {self.name}_pkey" if self.database.types == "postgres" else "PRIMARY KEY"
        self.database.execute(f"ALTER TABLE {self.name} DROP {old_key}, ADD {self.primary_key()}")
        self.insert(10)

    def set_identity(self, identity):
        self.identity = identity
        self.database.execute(f"ALTER TABLE {self.name} REPLICA IDENTITY {f'USING INDEX {self.name}_seat' if identity == 'INDEX' else identity}")

    def change_identity(self):
        self.set_identity(self.rng.choice(self.identities))

    def rename_column(self):
        """Renames a column that a migration added, and writes all rows again: the log has no record of a renaming."""
        for old in [name for name in self.value_columns if name.startswith("added")][:1]:
            self.added_columns += 1
            new = f"added{self.added_columns}"
            self.before_migration(new, self.columns[old])
            self.database.execute(f"ALTER TABLE {self.name} RENAME COLUMN {old} TO {new}; UPDATE {self.name} SET rev = rev + 1")
            self.columns[new] = self.dropped_columns[old] = self.columns.pop(old)
            self.value_columns[self.value_columns.index(old)] = new
