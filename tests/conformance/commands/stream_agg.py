import itertools
import shlex
import sqlite3
from contextlib import closing

from conformance import run
from conformance.process import with_file_limit

from ._streaming import READER, _Into, _Streaming

WINDOWS = ("--window", "tumbling:1m", "--time", "at", "--time-unit", "s", "--key", "name", "--agg", "n=count", "--watermark", "0s")


class _Windows(_Streaming):
    """An item is the result of a key. A row without a name closes its window, and stays open until the next input."""

    def reset(self):
        super().reset()
        self.minutes = itertools.count(29_000_000, 2)

    def new_rows(self, names):
        start = next(self.minutes) * 60
        return [{"name": name, "at": start} for name in names] + [{"name": None, "at": start + 60}]

    def results_in(self, file):
        return [row["name"] for row in self.rows_in(file) if row["name"] for _ in range(row["n"])]


class GrowingFile(_Windows):
    laws = (*_Streaming.laws, "other_source")
    failures = ("half-a-line",)

    def reset(self):
        super().reset()
        self.append("rows", [])
        self.append("results", [])

    def add_input(self, rng):
        names = self.new_names(rng)
        self.append("rows", self.new_rows(names))
        return names

    def switch_source(self, rng):
        rows = self.work / "rows"
        rows.write_text(rows.read_text().replace("item", "meti"))

    def argv(self):
        return ["stream-agg", *WINDOWS, "--checkpoint", "checkpoint", "--at-eof", "keep", "--out", "results", "rows"]

    def run_once(self, failure):
        complete_bytes = (self.work / "results").read_text().rfind("\n") + 1
        return run(with_file_limit(complete_bytes + 20, self.argv()) if failure else self.argv(), cwd=self.work)

    def destination(self):
        return self.results_in("results")


class Batches(_Into, _Windows):
    def reset(self):
        super().reset()
        self.execute("CREATE TABLE items(id INTEGER PRIMARY KEY, name TEXT, at INTEGER)", [()])

    def execute(self, statement, rows):
        with closing(sqlite3.connect(self.work / "items.db")) as database, database:
            for row in rows:
                database.execute(statement, row)

    def add_input(self, rng):
        names = self.new_names(rng)
        self.execute("INSERT INTO items(name, at) VALUES (:name, :at)", self.new_rows(names))
        return names

    def argv(self):
        source = ["db-extract", "--url", "sqlite:items.db", "--table", "items", "--mode", "incremental", "--cursor", "id"]
        return [*source, "--state", "state", "--into", f"stream-agg {shlex.join(WINDOWS)} --checkpoint checkpoint | {READER}"]

    def destination(self):
        return self.results_in("taken")
