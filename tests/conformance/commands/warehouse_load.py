import json
import shutil
from collections import Counter
from types import MappingProxyType

from conformance import ChangeCommand, require, run
from conformance.change import require_equal

from ._streaming import _Streaming, output, postgres_url, sql

VALUES = {"label": ["a", "it's", "tab\t", None], "amount": [1, -7, None], "paid": [True, False], "tags": [["x"], []]}
DROP_ROWS = (
    "CREATE FUNCTION depot.skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';"
    "CREATE TRIGGER skip BEFORE INSERT ON depot.items FOR EACH ROW EXECUTE FUNCTION depot.skip()"
)


def create_table(columns):
    sql(f"DROP SCHEMA IF EXISTS depot CASCADE; CREATE SCHEMA depot; CREATE TABLE depot.items({columns})")


class FromLake(_Streaming):
    laws = (*_Streaming.laws, "other_source")
    failures = ("constraint", "dropping-trigger")

    def reset(self):
        super().reset()
        create_table("name text")
        (self.work / "lake").mkdir()

    def commit(self, names):
        rows = "".join(json.dumps({"name": name}) + "\n" for name in names)
        output("lake-sink", "--lake", f"file:{self.work}/lake", "--topic", "items", "--append", stdin=rows)

    def add_input(self, rng):
        names = self.new_names(rng)
        self.commit(names)
        return names

    def switch_source(self, rng):
        shutil.rmtree(self.work / "lake")
        self.commit([name.upper() for name in self.arrived])

    def argv(self):
        return [self.command, "apply", "--url", postgres_url(), "--table", "depot.items", "--lake", "file:lake", "--topic", "items"]

    def run_once(self, failure):
        if not failure:
            return super().run_once(None)
        sql(DROP_ROWS if failure == "dropping-trigger" else "ALTER TABLE depot.items ADD CONSTRAINT never CHECK (false) NOT VALID")
        result = super().run_once(None)
        sql("DROP FUNCTION IF EXISTS depot.skip CASCADE; ALTER TABLE depot.items DROP CONSTRAINT IF EXISTS never")
        return result

    def destination(self):
        return sql("SELECT name FROM depot.items")


class Merge(ChangeCommand):
    """A document is a list of rows with some of the table's columns. It is a load, not the wanted state of the table."""

    examples = 2
    verbs = ("plan", "apply")
    mode = ("--mode", "merge", "--key", "id")
    key = "PRIMARY KEY"
    exempt = MappingProxyType({
        "other_owner": "a table takes the loads of many sources, and its rows have no owner",
        "undo_target": "there is no undo",
    })

    def generate(self, rng):
        columns = rng.sample(sorted(VALUES), rng.randint(1, len(VALUES)))
        return [{"id": key} | {name: rng.choice(VALUES[name]) for name in columns} for key in rng.choices(range(6), k=rng.randint(3, 6))]

    def omit(self, rng, document):
        omitted = rng.choice(sorted(document[0].keys() - {"id"}))
        return [{name: value for name, value in row.items() if name != omitted} for row in document[1:]]

    def reset(self):
        create_table(f"id int {self.key}, label text, amount int, paid bool, tags text[], remark text")

    def argv(self, verb, document):
        (self.work / "rows").write_text("".join(json.dumps(row) + "\n" for row in document))
        return [*self.argv_without_input(verb), "--in", "rows"]

    def argv_without_input(self, verb):
        return [self.command, verb, "--url", postgres_url(), "--table", "depot.items", *self.mode]

    def state_of(self, rows):
        """Numbers the rows of each ID, in an order that depends only on their values."""
        copies, state = Counter(), {}
        for row in sorted(rows, key=lambda row: json.dumps([row.get(name) for name in VALUES])):
            copies[row["id"]] += 1
            fields = {name: row[name] for name in ("id", *VALUES) if row.get(name) is not None}
            state |= {f"{row['id']}.{copies[row['id']]}/{name}": value for name, value in fields.items()}
        return state

    def managed_state(self):
        return self.state_of([json.loads(row) for row in sql("SELECT to_json(items) FROM depot.items WHERE id < 100")])

    def expected_rows(self, rows):
        merged = {}
        for row in rows:
            merged[row["id"]] = merged.get(row["id"], {}) | row
        return merged.values()

    def drift(self, rng, document):
        sql(DROP_ROWS)

    def add_foreign(self, rng):
        sql("INSERT INTO depot.items(id, label) VALUES (100, 'theirs'); UPDATE depot.items SET remark = 'checked'")

    def foreign_state(self):
        return {"rows": sql("SELECT id, remark, CASE WHEN id = 100 THEN label END FROM depot.items WHERE remark IS NOT NULL ORDER BY id")}

    def convergence(self, rng):
        """Loads add up: what the second omits stays, as the manual says. Repeating either load changes nothing."""
        first = self.generate(rng)
        for second in (self.omit(rng, first), self.generate(rng)):
            self._state_after_clean_apply(first)
            applied = self._apply_as_planned(second)
            want = self.state_of(self.expected_rows(first + second))
            require(applied.status == 0, f"the second load failed{applied}")
            require_equal(self.managed_state(), want, f"the table is not the sum of both loads{applied}")
            for document in (first, second):
                self.expect([0], "plan", document)
                repeated = self.expect([0], "apply", document)
                require(repeated.records("load")[0]["already"], f"a repeated load is not reported as such{repeated}")
                require_equal(self.managed_state(), want, "a repeated load changed the table")

    def no_silent_difference(self, rng):
        """Rows that do not reach the table, and other rows under the name of an earlier load, are never a success."""
        document = self.generate(rng)
        self.reset()
        self.drift(rng, document)
        self.expect([1], "apply", document, "a trigger dropped the rows")
        self.expect([1], "plan", document, "a load that failed is in the ledger")

        self.reset()
        named = [*self.argv_without_input("apply"), "--load-id", "monday"]
        for rows, status in ((document, 0), (document, 0), (document[1:], 2)):
            result = run(named, stdin="".join(json.dumps(row) + "\n" for row in rows))
            require(result.status == status, f"expected status {status}{result}")
            require_equal(self.managed_state(), self.state_of(self.expected_rows(document)), f"the table changed{result}")


class Append(Merge):
    mode = ()
    key = ""

    def expected_rows(self, rows):
        return rows
