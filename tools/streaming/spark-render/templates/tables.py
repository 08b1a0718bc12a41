import json
import sys
import time
import uuid
from collections import Counter, defaultdict
from functools import partial
from typing import Any

from columns import columns_header, newest_columns, spark_columns
from common import NAME, add_counts, publish_offsets
from marks import header_text, last_marks, position_word, snapshot_id
from pyspark.errors import AnalysisException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as f
from rows import as_messages, as_rejects, parse, read_lookup, run_sql
from stores import MAX_BATCH_MESSAGES, UNAVAILABLE, Checkpoint, Topics
from table_snapshots import SourceSnapshots

# Tables: a query over rows that change. The checkpoint has the current rows of each input, and the last results. After
# a change the SQL runs on all rows, and the results that differ are written.

STORED_ROWS = "id string, value string, lacks array<string>, snapshot long, partition int"
PAUSE_SECONDS = 10


def fields_of(text: Column) -> Column:
    """Unlike a map of strings, a variant keeps the digits of a decimal."""
    return f.try_parse_json(text).try_cast("map<string,variant>")


def read_changes(messages: DataFrame) -> DataFrame:
    """Returns the versions of rows in the records of a capture. A deleted one has no `value`."""
    record = f.explode(f.array(fields_of(f.col("value").cast("string"))))
    records = messages.select("offset", f.map_keys(fields_of(f.col("key").cast("string"))).alias("names"), record.alias("record"))
    before, after = (f.col("record")[name].try_cast("map<string,variant>") for name in ("before", "after"))

    def version(row: Column, value: Column) -> Column:
        # A table without a key has only snapshots.
        key = f.coalesce(f.to_json(f.transform("names", lambda name: row[name])), f.col("offset").cast("string"))
        return f.struct(key.alias("id"), value.alias("value"))

    old, new = version(before, f.lit(None).cast("string")), version(f.coalesce(after, before), f.to_json(after))
    has_moved = after.isNotNull() & f.forall("names", lambda name: f.map_contains_key(before, name)) & (old["id"] != new["id"])
    unchanged = f.coalesce(f.col("record")["unchanged"].try_cast("array<string>"), f.array())
    rows = records.where(before.isNotNull() | after.isNotNull())
    versions = rows.select(f.inline(f.when(has_moved, f.array(old, new)).otherwise(f.array(new))), unchanged.alias("lacks"), "offset")
    return versions.withColumns({"snapshot": f.lit(0).cast("long"), "partition": f.lit(0)})


def read_rows(messages: DataFrame, is_keyed: bool, snapshot: Column) -> DataFrame:
    """Returns the versions of plain rows. A key moves when its topic gets more partitions, and then only the time orders them."""
    if is_keyed:
        row_id = f.col("key").cast("string")
    else:
        # A NiFi that was killed may repeat a transaction. Its rows then have the same numbers.
        is_from_nifi = header_text("avro.schema").isNotNull() & position_word(2).isNotNull()
        row_id = f.when(is_from_nifi, header_text("bareplane.position"))

    is_bare_mark = f.isnull("value") & f.col("key").cast("string").eqNullSafe("bareplane.mark")
    rows = messages.where(~is_bare_mark).groupBy(f.coalesce(row_id, f.concat_ws(" ", "partition", "offset")).alias("id"), "partition").agg(
        f.max_by(f.col("value").cast("string"), "offset").alias("value"), f.max(f.unix_millis("timestamp")).alias("offset"),
        f.max(snapshot).alias("snapshot"))
    return rows.withColumn("lacks", f.array().cast("array<string>"))


def follow(earlier: Column, later: Column) -> Column:
    """Completes a version with the long values that its update has left out."""
    known = f.map_filter(fields_of(f.coalesce(earlier["value"], f.lit("{}"))), lambda name, _: f.array_contains(later["lacks"], name))
    value = f.when(f.size(later["lacks"]) > 0, f.to_json(f.map_concat(fields_of(later["value"]), known))).otherwise(later["value"])
    lacks = f.when(f.size(later["lacks"]) > 0, f.array_except(later["lacks"], f.map_keys(known))).otherwise(later["lacks"])
    return f.struct(value.alias("value"), lacks.alias("lacks"))


def apply_versions(rows: DataFrame, versions: DataFrame) -> DataFrame:
    ids = versions.select("id")
    history = rows.join(ids, "id", "semi").withColumn("offset", f.lit(-1)).unionByName(versions).groupBy("id")
    in_order = f.array_sort(f.collect_list(f.struct("offset", "value", "lacks")))
    last = f.aggregate(in_order, f.lit(None).cast("struct<value:string,lacks:array<string>>"), follow)
    origin = f.max(f.struct("snapshot", "offset", "partition")).alias("origin")
    changed = history.agg(last.alias("last"), origin).select("id", "last.*", "origin.snapshot", "origin.partition").where("value is not null")
    return rows.join(ids, "id", "anti").unionByName(changed)


class TableQuery:
    def __init__(self, spark: SparkSession, topics: Topics, checkpoint: Checkpoint) -> None:
        self.spark, self.topics, self.checkpoint = spark, topics, checkpoint
        self.counts: dict[str, Counter[str]] = defaultdict(Counter)
        self.ends: dict[str, dict[str, int]] = {}
        self.declared_columns = {name: table["columns"] for name, table in STEP["from"].items()}

    def directory(self, topic: str) -> str:
        return f'tables{self.checkpoint.state.get("generation", "")}/{topic}'

    def table(self, topic: str) -> dict[str, Any]:
        return dict(self.checkpoint.state.get("tables", {}).get(topic, {}))

    def save_table(self, topic: str, table: dict[str, Any]) -> None:
        self.checkpoint.save(tables=self.checkpoint.state.get("tables", {}) | {topic: table})

    def rows(self, topic: str) -> DataFrame:
        if (batch := self.table(topic).get("batch")) is None:
            return self.spark.createDataFrame([], STORED_ROWS)
        rows = self.spark.read.schema(STORED_ROWS).parquet(self.checkpoint.url(f"{self.directory(topic)}/rows/{batch}"))
        return rows.fillna({"snapshot": 0})

    def current_rows(self, name: str) -> DataFrame:
        """Returns the rows of an input, without those of a snapshot that has not ended."""
        topic = STEP["from"][name]["topic"]
        if STEP["from"][name]["kind"] != "snapshots":
            return self.rows(topic)
        return self.rows(topic).where(f.col("snapshot") == SourceSnapshots(self.table(topic)).complete)

    def apply_changes(self, table: dict[str, Any], rows: DataFrame, messages: DataFrame) -> DataFrame:
        """Returns the rows after the messages of a capture, whose topic has one partition."""
        is_truncate = f.get_json_object(f.col("value").cast("string"), "$.op") == "t"
        last = messages.agg(*last_marks(), f.coalesce(f.max(f.when(is_truncate, f.col("offset"))), f.lit(-1)).alias("truncate")).collect()[0]
        if last.truncate >= 0:
            rows, table["is_whole"] = rows.limit(0), True
        if max(last.start, last.end) >= 0:
            table["is_in_snapshot"] = last.start > last.end
        return apply_versions(rows, read_changes(messages.where(f.col("offset") > last.truncate)))

    def apply_source_rows(self, name: str, table: dict[str, Any], rows: DataFrame, messages: DataFrame) -> DataFrame:
        """Returns the rows after the messages of a source."""
        topic, kind = STEP["from"][name]["topic"], STEP["from"][name]["kind"]
        snapshots = SourceSnapshots(table)
        if kind == "snapshots":
            rows, messages = snapshots.read_unmarked(rows, messages)
            snapshot = snapshot_id()
        else:
            # An ID is a time, so a cursor's row without marks stays until a snapshot starts after it.
            snapshot = f.when(snapshot_id() > 0, snapshot_id()).otherwise(f.unix_millis("timestamp"))
        rows, messages = snapshots.read_marks(rows, messages)
        rows = apply_versions(rows, read_rows(messages, kind == "rows", snapshot))

        if snapshots.find_complete(self.topics.offsets(topic, "latest"), table["is_whole"]):
            table["is_whole"] = True
        rows = snapshots.remove_outdated(rows)
        table.update(snapshots.state())
        return rows

    def apply_batch(self, name: str, messages: DataFrame, batch: int) -> None:
        topic, kind = STEP["from"][name]["topic"], STEP["from"][name]["kind"]
        table, rows = self.table(topic), self.rows(topic)
        if batch <= table.get("batch", -1):
            return
        messages.persist()

        last = messages.agg(newest_columns().alias("columns"), f.count("*").alias("messages")).collect()[0]
        table |= {"batch": batch, "columns": last["columns"] or table.get("columns"), "has_messages": table.get("has_messages") or last.messages > 0}
        if kind == "changes":
            rows = self.apply_changes(table, rows, messages)
        elif STEP["from"][name].get("is_source_table"):
            rows = self.apply_source_rows(name, table, rows, messages)
        else:
            rows = apply_versions(rows, read_rows(messages, kind != "events", snapshot_id()))
        if kind == "events":
            rejects = as_rejects(parse(name, lambda _: messages))
            self.topics.write(rejects)
            self.counts[topic].update(rejected=rejects.count())

        directory = f"{self.directory(topic)}/rows"
        rows.write.mode("overwrite").parquet(self.checkpoint.url(f"{directory}/{batch}"))
        messages.unpersist()
        self.save_table(topic, table)
        for other in set(self.checkpoint.names(directory)) - {str(batch)}:
            self.checkpoint.remove(f"{directory}/{other}")

    def catch_up(self, name: str) -> None:
        topic = STEP["from"][name]["topic"]
        if not self.table(topic):
            self.save_table(topic, {"is_whole": self.topics.offset_sum(topic, "earliest") == 0})
        # A query costs seconds even without messages. An open transaction keeps `ends` below the latest offsets.
        if self.ends.get(topic) == {str(number): end for number, end in self.topics.offsets(topic, "latest").items()} and "batch" in self.table(topic):
            return
        messages = self.topics.stream(topic).options(includeHeaders=True, maxOffsetsPerTrigger=MAX_BATCH_MESSAGES).load()
        writer = messages.writeStream.foreachBatch(partial(self.apply_batch, name)).trigger(availableNow=True)
        query = writer.option("checkpointLocation", self.checkpoint.url(f"{self.directory(topic)}/stream")).start()
        query.awaitTermination()
        if progress := query._jsq.lastProgress():
            self.ends |= json.loads(progress.json())["sources"][0]["endOffset"] or {}

    def reason_to_wait(self, name: str) -> str | None:
        topic, kind = STEP["from"][name]["topic"], STEP["from"][name]["kind"]
        table = self.table(topic)
        snapshots = SourceSnapshots(table)
        if kind == "snapshots":
            # The last complete snapshot is the table while the next is read.
            has_snapshot = snapshots.complete or snapshots.unmarked_name
            is_restarted = str(snapshots.complete) in snapshots.pending or snapshots.complete in snapshots.abandoned
            is_in_snapshot = is_restarted or (bool(snapshots.newest) and not has_snapshot)
        else:
            is_in_snapshot = bool(table.get("is_in_snapshot") or snapshots.pending)
        if is_in_snapshot:
            return f"the snapshot of {topic} has not ended"
        if kind == "changes" and not table["is_whole"]:
            raise SystemExit(f"{NAME}: messages of {topic} have expired; db-capture resnapshot publishes that table again")
        if "source" in STEP["from"][name] and kind != "snapshots" and not table["is_whole"]:
            raise SystemExit(f'{NAME}: messages of {topic} have expired; give {STEP["from"][name]["source"]} a new name and a new topic')
        if not table.get("columns" if not self.declared_columns[name] else "has_messages") and (kind == "changes" or not self.declared_columns[name]):
            return f"{topic} has no message with its columns yet"
        return None

    def typed_rows(self, name: str) -> DataFrame:
        source, topic = STEP["from"][name], STEP["from"][name]["topic"]
        source["columns"] = self.declared_columns[name] or spark_columns(name, self.table(topic)["columns"])
        messages = parse(name, lambda _: self.current_rows(name))
        if source["kind"] != "events":
            is_incomplete = f.arrays_overlap("lacks", f.lit(messages.select("row.*").columns))
            error = f.when(is_incomplete, "a long value is missing since its key has changed; use db-capture resnapshot").otherwise(f.col("error"))
            if wrong := messages.select("id", error.alias("error")).where("error is not null").first():
                raise SystemExit(f"{NAME}: the row {wrong.id} of {topic}: {wrong.error}")
        return messages.where("error is null").select("row.*")

    def query(self) -> DataFrame:
        """Refuses SQL that uses a column which a cursor has read only for the newer rows."""
        inputs, look_up = {name: self.typed_rows(name) for name in STEP["from"]}, partial(read_lookup, self.spark)
        results = run_sql(self.spark, inputs, look_up)
        for name, table in STEP["from"].items():
            if "source" not in table or table["kind"] == "snapshots":
                continue
            missing = f.array_except(f.lit(inputs[name].columns), f.json_object_keys("value"))
            for (column,) in self.rows(table["topic"]).select(f.explode(missing)).distinct().collect():
                try:
                    is_used = run_sql(self.spark, inputs | {name: inputs[name].drop(column)}, look_up).columns != results.columns
                except AnalysisException:
                    is_used = True
                if is_used:
                    raise SystemExit(f'{NAME}: the older rows of {table["topic"]} lack the column {column}\n'
                                     f'hint: give the source {table["source"]} a new name, so that it reads all rows again; without a `key`, also a new topic')
        return results

    def compute(self) -> None:
        """Stores the results before any is written, so that a run after a crash completes the same ones."""
        state = self.checkpoint.state
        inputs = [STEP["definition"], self.declared_columns, state.get("generation"), STEP["lookups"] and str(uuid.uuid4()),
                  [self.table(table["topic"]).get("batch") for table in STEP["from"].values()]]
        if inputs == state.get("inputs"):
            return
        results = self.query()
        pending = {"directory": f"outputs/{uuid.uuid4()}", "columns": columns_header(results.schema), "to": STEP["to"]}
        self.remove_unused()
        as_messages(results).write.parquet(self.checkpoint.url(pending["directory"]))
        if repeated := self.stored(pending).groupBy("key").count().where("count > 1").first():
            raise SystemExit(f'{NAME}: several results have the key {repeated.key}; the `key` of {STEP["to"]} must identify one')
        self.checkpoint.save(pending=pending, inputs=inputs)

    def stored(self, output: dict[str, str]) -> DataFrame:
        return self.spark.read.schema("key string, value string").parquet(self.checkpoint.url(output["directory"]))

    def publish(self) -> None:
        state = self.checkpoint.state
        if not (pending := state.get("pending")):
            return
        # With another topic, the next results are compared with what that has.
        if pending["to"] == STEP["to"]:
            published = state.get("published") or {}
            is_known = all(published.get(name) == pending[name] for name in ("to", "columns")) and "generation" in published and not state.get("is_rebuilding")
            counts, results = self.counts[next(iter(STEP["from"].values()))["topic"]], self.stored(pending)
            if is_known:
                generation, lost = published["generation"], self.topics.write_changes(self.stored(published), results, pending["columns"], published["generation"])
            else:
                generation, lost = self.topics.write_generation(results, pending["columns"])
            counts.update(lost=lost, forgets_lost=not is_known)
            pending = pending | {"generation": generation}
        self.checkpoint.save(published=pending, pending=None, is_rebuilding=False)

    def remove_unused(self) -> None:
        used = {self.directory(table["topic"]) for table in STEP["from"].values()} | {(self.checkpoint.state.get("published") or {}).get("directory")}
        kept_tables = {topic: table for topic, table in self.checkpoint.state["tables"].items() if self.directory(topic) in used}
        self.checkpoint.save(tables=kept_tables)
        for parent in (name for name in self.checkpoint.names("") if name.startswith(("tables", "outputs"))):
            for path in {f"{parent}/{name}" for name in self.checkpoint.names(parent)} - used:
                self.checkpoint.remove(path)

    def run(self, is_once: bool) -> None:
        while True:
            self.publish()
            self.topics.take_request(self.checkpoint)
            for name in STEP["from"]:
                self.catch_up(name)
            if reasons := [reason for name in STEP["from"] if (reason := self.reason_to_wait(name))]:
                print(f"{NAME}: the results wait, since {reasons[0]}", file=sys.stderr)
                if is_once:
                    sys.exit(UNAVAILABLE)
            else:
                self.compute()
                self.publish()
                self.remove_unused()
                if publish_offsets(self.spark, self.topics.options, self.ends, partial(add_counts, self.counts), is_once, self.checkpoint.report()):
                    self.counts.clear()
            if is_once:
                return
            time.sleep(PAUSE_SECONDS)
