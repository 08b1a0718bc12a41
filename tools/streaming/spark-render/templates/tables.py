import json
from collections import Counter, defaultdict
from functools import partial
from typing import Any

from columns import column_types, newest_columns, spark_notation
from common import NAME
from computation import DECLARED_COLUMNS
from layers import Keys, Layers, settled
from marks import header_text, last_marks, position_word, snapshot_id
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as f
from pyspark.sql import types as t
from rows import as_rejects, parse
from stores import MAX_BATCH_MESSAGES, Checkpoint, Topics
from table_snapshots import SourceSnapshots

# Tables: the inputs of a query over rows that change. The checkpoint has the current rows of each, and in `undo` the versions
# that the changed ones had when the results were last computed.

STORED_ROWS = "id string, value string, lacks array<string>, snapshot long, partition int"
LONG_NUMBER = r'(?<!\\)":(-?[\d.]{40,})(?=[,}])'
NUMBER_KEY = r'^\{"\w+":(-?\d{1,18})\}$'
# The results are computed from all rows once more than this share has changed, and at least this many.
MAX_CHANGED_SHARE = 0.25
MIN_CHANGED_ROWS = 10_000


def fields_of(text: Column) -> Column:
    """Unlike a map of strings, a variant keeps the digits of a decimal."""
    return f.try_parse_json(text).try_cast("map<string,variant>")


def computed_once(rows: DataFrame, **columns: Column) -> DataFrame:
    """Adds columns. The generator keeps the optimizer from repeating them in each expression that uses them."""
    return rows.select("*", f.inline(f.array(f.struct(*(column.alias(name) for name, column in columns.items())))))


def read_changes(messages: DataFrame) -> DataFrame:
    """Returns the versions of rows in the records of a capture. A deleted one has no `value`."""
    # A variant would make a double of a longer number.
    text = f.regexp_replace(f.col("value").cast("string"), LONG_NUMBER, '":"$1"')
    records = computed_once(messages.select("offset", f.col("key").cast("string"), "value"), record=f.try_parse_json(text))
    sides = {name: f.to_json(f.try_variant_get("record", f"$.{name}", "variant")) for name in ("before", "after")}
    records = computed_once(records, **sides, unchanged=f.try_variant_get("record", "$.unchanged", "array<string>"))
    before, after = (f.when(f.col(name).startswith("{"), f.col(name)) for name in sides)
    names = f.map_keys(fields_of(f.col("key")))

    def id_of(row: Column) -> Column:
        # A table without a key has only snapshots.
        return f.coalesce(f.to_json(f.transform(names, lambda name: fields_of(row)[name])), f.col("offset").cast("string"))

    def version(row_id: Column, value: Column) -> Column:
        return f.struct(row_id.alias("id"), value.alias("value"))

    old = version(id_of(before), f.lit(None).cast("string"))
    new = version(id_of(f.coalesce(after, before)), after)
    has_moved = after.isNotNull() & f.forall(names, lambda name: f.map_contains_key(fields_of(before), name)) & (old["id"] != new["id"])
    # Most records are of this kind, which needs no further parsing.
    has_plain_key = before.isNull() & f.col("key").rlike(NUMBER_KEY)
    plain = version(f.regexp_replace("key", NUMBER_KEY, "[$1]"), after)
    found = f.when(has_plain_key, f.array(plain)).when(before.isNotNull() & has_moved, f.array(old, new)).otherwise(f.array(new))

    versions = records.where(before.isNotNull() | after.isNotNull()).select(f.inline(found), f.coalesce("unchanged", f.array()).alias("lacks"), "offset")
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
    if versions.where(f.size("lacks") > 0).isEmpty():
        last = f.max_by(f.struct("value", "lacks"), "offset")
    else:
        in_order = f.array_sort(f.collect_list(f.struct("offset", "value", "lacks")))
        last = f.aggregate(in_order, f.lit(None).cast("struct<value:string,lacks:array<string>>"), follow)
    origin = f.max(f.struct("snapshot", "offset", "partition")).alias("origin")
    changed = history.agg(last.alias("last"), origin).select("id", "last.*", "origin.snapshot", "origin.partition").where("value is not null")
    return rows.join(ids, "id", "anti").unionByName(changed)


class Tables:
    def __init__(self, topics: Topics, checkpoint: Checkpoint) -> None:
        self.topics = topics
        self.checkpoint = checkpoint
        self.schema = t.StructType.fromDDL(STORED_ROWS)
        self.counts: dict[str, Counter[str]] = defaultdict(Counter)
        self.ends: dict[str, dict[str, int]] = {}

    def directory(self, topic: str) -> str:
        return f'tables{self.checkpoint.state.get("generation", "")}/{topic}'

    def table(self, topic: str) -> dict[str, Any]:
        return dict(self.checkpoint.state.get("tables", {}).get(topic, {}))

    def of_input(self, name: str) -> dict[str, Any]:
        return self.table(STEP["from"][name]["topic"])

    def save_table(self, topic: str, table: dict[str, Any]) -> None:
        self.checkpoint.save(tables=self.checkpoint.state.get("tables", {}) | {topic: table})

    def layers(self, topic: str) -> Layers:
        table = self.table(topic)
        directory = f"{self.directory(topic)}/rows"
        only_layer = [{"path": f'{directory}/{table["batch"]}', "rows": 0}] if "batch" in table else []
        return Layers(self.checkpoint, directory, self.schema, table.get("layers", only_layer))

    def rows(self, topic: str) -> DataFrame:
        return self.layers(topic).all().fillna({"snapshot": 0})

    def current_rows(self, name: str) -> DataFrame:
        """Returns the rows of an input, without those of a snapshot that has not ended."""
        topic = STEP["from"][name]["topic"]
        if STEP["from"][name]["kind"] != "snapshots":
            return self.rows(topic)
        return self.rows(topic).where(f.col("snapshot") == SourceSnapshots(self.table(topic)).complete)

    def changed_rows(self, name: str) -> tuple[DataFrame, DataFrame, DataFrame] | None:
        """Returns the old and the new versions of an input's changed rows, and all its old rows."""
        topic = STEP["from"][name]["topic"]
        if not (undo := self.table(topic).get("undo")):
            return None
        layers = self.layers(topic)
        changed = layers.read(undo["path"])
        before = changed.where("value is not null")
        after = settled(layers.find(Keys(changed.select("id"))))
        return before, after, self.rows(topic).join(changed.select("id"), "id", "anti").unionByName(before)

    def as_computed(self) -> dict[str, Any]:
        """Returns their state once the results have all changes."""
        return {topic: table | {"undo": None, "is_rewritten": False} for topic, table in self.checkpoint.state["tables"].items()}

    def compact(self) -> None:
        """Frees the earlier versions of rows."""
        for topic in {table["topic"] for table in STEP["from"].values()}:
            if len((layers := self.layers(topic)).state) > 1:
                self.save_table(topic, self.table(topic) | {"layers": layers.replace(self.rows(topic))})

    def remove_unused_files(self, topic: str) -> None:
        layers = self.layers(topic)
        used = {layer["path"] for layer in [*layers.state, self.table(topic).get("undo")] if layer}
        for path in {f"{layers.directory}/{name}" for name in self.checkpoint.names(layers.directory)} - used:
            self.checkpoint.remove(path)

    def read_versions(self, name: str, messages: DataFrame) -> DataFrame:
        table = STEP["from"][name]
        if table["kind"] == "changes":
            return read_changes(messages)
        if not table.get("is_source_table"):
            return read_rows(messages, table["kind"] != "events", snapshot_id())
        if table["kind"] == "snapshots":
            return read_rows(messages, False, snapshot_id())
        # An ID is a time, so a cursor's row without marks stays until a snapshot starts after it.
        return read_rows(messages, table["kind"] == "rows", f.when(snapshot_id() > 0, snapshot_id()).otherwise(f.unix_millis("timestamp")))

    def apply_messages(self, name: str, table: dict[str, Any], rows: DataFrame, messages: DataFrame) -> DataFrame:
        """Returns the rows after the messages."""
        if not STEP["from"][name].get("is_source_table") or STEP["from"][name]["kind"] == "changes":
            return apply_versions(rows, settled(self.read_versions(name, messages)))

        snapshots = SourceSnapshots(table)
        if STEP["from"][name]["kind"] == "snapshots":
            rows, messages = snapshots.read_unmarked(rows, messages)
        rows, messages = snapshots.read_marks(rows, messages)
        rows = apply_versions(rows, settled(self.read_versions(name, messages)))

        if snapshots.find_complete(self.topics.offsets(STEP["from"][name]["topic"], "latest"), table["is_whole"]):
            table["is_whole"] = True
        rows = snapshots.remove_outdated(rows)
        table.update(snapshots.state())
        return rows

    def apply_to_keys(self, name: str, table: dict[str, Any], messages: DataFrame) -> None:
        """Reads and writes only the rows that the messages name."""
        layers = self.layers(STEP["from"][name]["topic"])
        versions = settled(self.read_versions(name, messages))
        keys = Keys(versions.select("id"))
        before = settled(layers.find(keys).fillna({"snapshot": 0}))
        is_of_source = STEP["from"][name].get("is_source_table")
        after = self.apply_messages(name, table, before, messages) if is_of_source else apply_versions(before, versions)
        table["layers"] = layers.add(keys.as_changes(after), keys.count)

        undo = table.get("undo")
        changed_count = keys.count + (undo["rows"] if undo else 0)
        if table.get("is_rewritten") or changed_count > max(MIN_CHANGED_ROWS, layers.row_count * MAX_CHANGED_SHARE):
            table |= {"undo": None, "is_rewritten": True}
        else:
            oldest = layers.newest([keys.as_changes(before), *([layers.read(undo["path"])] if undo else [])])
            table["undo"] = {"path": layers.write(oldest.coalesce(1)), "rows": changed_count}

    def apply_batch(self, name: str, messages: DataFrame, batch: int) -> None:
        source = STEP["from"][name]
        topic = source["topic"]
        table = self.table(topic)
        if batch <= table.get("batch", -1):
            return

        messages.persist()
        is_truncate = f.get_json_object(f.col("value").cast("string"), "$.op") == "t" if source["kind"] == "changes" else f.lit(False)
        truncate = f.coalesce(f.max(f.when(is_truncate, f.col("offset"))), f.lit(-1)).alias("truncate")
        last = messages.agg(newest_columns().alias("columns"), f.count("*").alias("messages"), truncate, *last_marks()).collect()[0]
        has_marks = max(last.start, last.end) >= 0
        table |= {"batch": batch, "columns": last["columns"] or table.get("columns"), "has_messages": table.get("has_messages") or last.messages > 0}
        if source["kind"] == "changes" and has_marks:
            # The topic of a capture has one partition.
            table["is_in_snapshot"] = last.start > last.end

        rows = self.rows(topic)
        if last.truncate >= 0:
            table["is_whole"] = True
            rows = rows.limit(0)
        is_in_source_snapshot = source.get("is_source_table") and (has_marks or table.get("pending") or source["kind"] == "snapshots")
        if last.truncate >= 0 or is_in_source_snapshot:
            rows = self.apply_messages(name, table, rows, messages.where(f.col("offset") > last.truncate))
            table |= {"layers": self.layers(topic).replace(rows), "undo": None, "is_rewritten": True}
        else:
            self.apply_to_keys(name, table, messages)

        if source["kind"] == "events" and (DECLARED_COLUMNS[name] or table["columns"]):
            source["columns"] = DECLARED_COLUMNS[name] or spark_notation(column_types(name, table["columns"]), {})
            rejects = as_rejects(parse(name, lambda _: messages))
            self.topics.write(rejects)
            self.counts[topic].update(rejected=rejects.count())
        self.checkpoint.spark.catalog.clearCache()
        self.save_table(topic, table)
        self.remove_unused_files(topic)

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
        if not table.get("columns" if not DECLARED_COLUMNS[name] else "has_messages") and (kind == "changes" or not DECLARED_COLUMNS[name]):
            return f"{topic} has no message with its columns yet"
        return None
