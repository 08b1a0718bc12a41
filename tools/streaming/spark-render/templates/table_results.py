import sys
import time
from datetime import datetime, timezone
from functools import partial
from typing import Any

from common import NAME, add_counts, publish_offsets
from computation import DECLARED_COLUMNS, Computation, measure_scales, read_used, unbounded_columns
from increments import WEIGHT, Grouping, net
from layers import Keys, Layers, settled
from plans import plan_of
from pyspark.errors import ArithmeticException
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as f
from pyspark.sql import types as t
from rows import address, as_messages, read_lookup
from stores import UNAVAILABLE, Checkpoint, Topics, differences
from tables import Tables

# The results of a query over tables. A round stores them as `pending` before any is written, so that a run after a crash
# completes the same ones. They then are `published`.

PAUSE_SECONDS = 10
COMPARISON_INTERVAL_MS = 86_400_000
# The pause after a comparison that has found wrong results.
RECHECK_INTERVAL_MS = 3_600_000
OUTPUTS = "outputs"

# The old and the new versions of the changed rows, and all old rows, for each input that has any.
Changes = dict[str, tuple[DataFrame, DataFrame, DataFrame]]


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def read_clock(unit: str | None) -> str | None:
    now = datetime.now(timezone.utc)
    return {"time": now.isoformat(), "date": now.date().isoformat()}.get(unit or "")


def fingerprint(table: DataFrame) -> str:
    row_hash = f.xxhash64(f.to_json(f.struct("*"))).cast("decimal(38,0)")
    return f"{table.schema.simpleString()} {table.agg(f.sum(row_hash)).collect()[0][0]}"


class TableQuery:
    def __init__(self, spark: SparkSession, topics: Topics, checkpoint: Checkpoint) -> None:
        self.spark = spark
        self.topics = topics
        self.checkpoint = checkpoint
        self.tables = Tables(topics, checkpoint)
        self.lookups: dict[str, DataFrame] = {}

    def stored(self, output: dict[str, Any]) -> Layers:
        layers = [{"path": output["directory"], "rows": 0}] if "directory" in output else output.get("layers", [])
        return Layers(self.checkpoint, OUTPUTS, t.StructType.fromDDL("key string, value string"), layers)

    def groups(self, grouping: Grouping, state: list[dict[str, Any]]) -> Layers:
        return Layers(self.checkpoint, OUTPUTS, self.fresh_groups(grouping).schema, state)

    def fresh_groups(self, grouping: Grouping) -> DataFrame:
        return grouping.combine(grouping.as_groups(grouping.rows()))

    def current_rows(self) -> dict[str, DataFrame]:
        return {name: self.tables.current_rows(name) for name in STEP["from"]}

    def headers(self) -> dict[str, str | None]:
        return {name: self.tables.of_input(name).get("columns") for name in STEP["from"]}

    def find_changes(self) -> Changes | None:
        """Returns None if they are not known."""
        if not self.checkpoint.state.get("inputs") or any(self.tables.of_input(name).get("is_rewritten", True) for name in STEP["from"]):
            return None
        return {name: rows for name in STEP["from"] if (rows := self.tables.changed_rows(name))}

    def find_scales(self, changes: Changes | None) -> dict[str, dict[str, int]]:
        scales = {}
        for name, header in self.headers().items():
            columns = unbounded_columns(name, header)
            known = self.checkpoint.state.get("scales", {}).get(name, {})
            if changes is None or not known.keys() >= set(columns):
                measured = measure_scales(self.tables.current_rows(name), columns)
            else:
                measured = measure_scales(changes[name][1], columns) if name in changes else {}
            scales[name] = {column: max(known.get(column, 0), measured.get(column, 0)) for column in columns}
        return scales

    def compute(self) -> None:
        state = self.checkpoint.state
        self.lookups = {name: read_used(read_lookup(self.spark, name)).persist() for name in STEP["lookups"]}
        settings = [STEP["definition"], DECLARED_COLUMNS, state.get("generation"), [fingerprint(table) for table in self.lookups.values()]]
        batches = [self.tables.of_input(name).get("batch") for name in STEP["from"]]
        if state.get("inputs") == [settings, batches, read_clock(state.get("clock"))]:
            return

        changes = self.find_changes()
        scales = self.find_scales(changes)
        computation = Computation(self.spark, self.headers(), scales, self.lookups)
        inputs = [settings, batches, read_clock(computation.clock)]
        signature = [settings, computation.signature()]

        output = None
        followed = computation.shape.followed_tables
        if changes and state.get("signature") == signature and all(name.lower() in followed for name in changes):
            output = self.compute_changes(computation, changes)
        pending = (output or self.compute_all(computation)) | {"columns": computation.header, "to": STEP["to"]}
        self.checkpoint.save(pending=pending, inputs=inputs, signature=signature, scales=scales, clock=computation.clock, tables=self.tables.as_computed())

    def store_all(self, results: DataFrame) -> list[dict[str, Any]]:
        layers = self.stored({}).replace(as_messages(results))
        if repeated := self.stored({"layers": layers}).all().groupBy("key").count().where("count > 1").first():
            raise SystemExit(f'{NAME}: several results have the key {repeated.key}; the `key` of {STEP["to"]} must identify one')
        return layers

    def compute_all(self, computation: Computation) -> dict[str, Any]:
        self.remove_unused()
        rows = self.current_rows()
        for name, table in rows.items():
            computation.check_rows(name, table)
            computation.check_older_rows(name, table)

        results = computation.run(rows)
        if not computation.shape.has_groups:
            return {"layers": self.store_all(results), "is_fresh": True}
        grouping = Grouping(self.spark, plan_of(results))
        groups = self.groups(grouping, []).replace(self.fresh_groups(grouping))
        return {"layers": self.store_all(grouping.results(self.groups(grouping, groups).all())), "groups": groups}

    def compute_changes(self, computation: Computation, changes: Changes) -> dict[str, Any] | None:
        """Changes one input after the other. Returns None if all rows are needed after all."""
        rows = self.current_rows() | {name: old_rows for name, (_, _, old_rows) in changes.items()}
        added, removed = [], []
        for name, (before, after, _) in changes.items():
            computation.check_rows(name, after)
            removed.append(computation.run(rows | {name: before}))
            added.append(computation.run(rows | {name: after}))
            rows[name] = self.tables.current_rows(name)

        try:
            if computation.shape.has_groups:
                return self.change_groups(Grouping(self.spark, plan_of(computation.run(rows))), added, removed)
            return self.change_results(added, removed)
        except ArithmeticException:
            # An old row of one table may have met a new row of another.
            return None

    def change_groups(self, grouping: Grouping, added: list[DataFrame], removed: list[DataFrame]) -> dict[str, Any] | None:
        def rows_of(frames: list[DataFrame]) -> list[DataFrame]:
            return [Grouping(self.spark, plan_of(frame)).rows() for frame in frames]

        stored = self.groups(grouping, self.checkpoint.state["published"]["groups"])
        changes = settled(net(rows_of(added), rows_of(removed)))
        keys = Keys(changes.select(grouping.identity()))
        before = settled(stored.find(keys))
        after = settled(grouping.combine(before.select("value.*").unionByName(grouping.as_groups(changes))))
        if grouping.loses_extreme(changes, before, after):
            return None

        groups = stored.add(keys.as_changes(after), keys.count)
        if not grouping.is_group_by_group():
            return {"layers": self.store_all(grouping.results(self.groups(grouping, groups).all())), "groups": groups}
        output = self.change_results([grouping.results(after)], [grouping.results(before)])
        return output and output | {"groups": groups}

    def change_results(self, added: list[DataFrame], removed: list[DataFrame]) -> dict[str, Any] | None:
        stored = self.stored(self.checkpoint.state["published"])
        changes = settled(net(list(map(as_messages, added)), list(map(as_messages, removed))))
        keys = Keys(changes.select("key"))
        weighted = changes.unionByName(stored.find(keys).withColumn(WEIGHT, f.lit(1)))
        after = settled(weighted.groupBy("key", "value").agg(f.sum(WEIGHT).alias(WEIGHT)).where(f.col(WEIGHT) != 0))
        if after.groupBy("key").agg(f.count("*").alias("versions"), f.max(WEIGHT).alias("most")).where("versions > 1 or most != 1").first():
            return None

        path = stored.write(keys.as_changes(after))
        return {"layers": stored.add(stored.read(path), keys.count), "changes": path}

    def publish(self) -> None:
        state = self.checkpoint.state
        if not (pending := state.get("pending")):
            return
        # With another topic, the next results are compared with what that has.
        if pending["to"] == STEP["to"]:
            pending = pending | self.write(pending, state.get("published") or {})
        pending.pop("changes", None)
        self.checkpoint.save(published=pending, pending=None, is_rebuilding=False, output_end=self.topics.offset_sum(STEP["to"], "latest"))

    def write(self, pending: dict[str, Any], published: dict[str, Any]) -> dict[str, Any]:
        """Writes the results that differ, or else all. Returns their generation, and the offsets from which the topic has all."""
        counts = self.tables.counts[next(iter(STEP["from"].values()))["topic"]]
        results = self.stored(pending)
        is_known = all(published.get(name) == pending[name] for name in ("to", "columns")) and "generation" in published
        if not is_known or self.checkpoint.state.get("is_rebuilding"):
            starts = {str(partition): offset for partition, offset in self.topics.offsets(STEP["to"], "latest").items()}
            generation, lost = self.topics.write_generation(results.all(), pending["columns"])
            counts.update(lost=lost, forgets_lost=1)
            return {"generation": generation, "starts": starts}

        changes = results.read(pending["changes"]) if "changes" in pending else differences(self.stored(published).all(), results.all())
        counts.update(lost=self.topics.write_results(changes, pending["columns"], published["generation"]))
        return {"generation": published["generation"], "starts": published.get("starts", {})}

    def check_topic(self) -> None:
        """Has all results written again if some have expired, and compared if someone else has written."""
        state = self.checkpoint.state
        published = state.get("published") or {}
        if published.get("to") != STEP["to"]:
            return

        end = self.topics.offset_sum(STEP["to"], "latest")
        starts = self.topics.offsets(STEP["to"], "earliest")
        has_expired = any(start > published.get("starts", {}).get(str(partition), 0) for partition, start in starts.items())
        if has_expired or end < state.get("output_end", 0):
            self.checkpoint.save(is_rebuilding=True, inputs=None)
        elif end != state.get("output_end"):
            self.checkpoint.save(next_comparison_ms=0, output_end=end)

    def count_wrong_results(self) -> int:
        """Compares the topic with a computation from all rows."""
        published = self.checkpoint.state["published"]
        expected = self.stored(published).all()
        wrong_groups = 0
        if not published.get("is_fresh"):
            computation = Computation(self.spark, self.headers(), self.checkpoint.state["scales"], self.lookups)
            results = computation.run(self.current_rows())
            grouping = Grouping(self.spark, plan_of(results)) if computation.shape.has_groups else None
            if grouping and not grouping.is_group_by_group():
                # A ranking may break its ties otherwise, and a key may be spelled otherwise.
                wrong_groups = differences(self.groups(grouping, published["groups"]).all(), self.fresh_groups(grouping)).count()
            else:
                expected = as_messages(results)

        wrong = differences(self.topics.published(), expected)
        return wrong_groups + address(wrong, self.topics.max_bytes, published["columns"]).where(f.col("topic") == STEP["to"]).count()

    def compare(self) -> None:
        started_at_ms = now_ms()
        if started_at_ms < self.checkpoint.state.get("next_comparison_ms", 0):
            return

        self.tables.compact()
        wrong = self.count_wrong_results()
        interval_ms = RECHECK_INTERVAL_MS if wrong else COMPARISON_INTERVAL_MS
        repair = {"is_rebuilding": True, "inputs": None} if wrong else {}
        self.checkpoint.save(compared_at_ms=started_at_ms, wrong_results=wrong, next_comparison_ms=started_at_ms + interval_ms, **repair)
        if wrong:
            print(f'{NAME}: {wrong} results in {STEP["to"]} differ from a fresh computation; all are written again', file=sys.stderr)
            self.compute()
            self.publish()

    def remove_unused(self) -> None:
        published = self.checkpoint.state.get("published") or {}
        topics = {table["topic"] for table in STEP["from"].values()}
        used = {layer["path"] for layer in self.stored(published).state + published.get("groups", [])} | set(map(self.tables.directory, topics))
        self.checkpoint.save(tables={topic: table for topic, table in self.checkpoint.state["tables"].items() if topic in topics})
        for parent in (name for name in self.checkpoint.names("") if name.startswith(("tables", OUTPUTS))):
            for path in {f"{parent}/{name}" for name in self.checkpoint.names(parent)} - used:
                self.checkpoint.remove(path)
        for topic in topics:
            self.tables.remove_unused_files(topic)

    def run_round(self, is_once: bool) -> None:
        self.publish()
        self.topics.take_request(self.checkpoint)
        for name in STEP["from"]:
            self.tables.catch_up(name)
        if reasons := [reason for name in STEP["from"] if (reason := self.tables.reason_to_wait(name))]:
            print(f"{NAME}: the results wait, since {reasons[0]}", file=sys.stderr)
            if is_once:
                sys.exit(UNAVAILABLE)
            return

        self.check_topic()
        self.compute()
        self.publish()
        self.compare()
        self.remove_unused()
        self.spark.catalog.clearCache()
        counts = self.tables.counts
        if publish_offsets(self.spark, self.topics.options, self.tables.ends, partial(add_counts, counts), is_once, self.checkpoint.report()):
            counts.clear()

    def run(self, is_once: bool) -> None:
        self.run_round(is_once)
        while not is_once:
            time.sleep(PAUSE_SECONDS)
            self.run_round(is_once)
