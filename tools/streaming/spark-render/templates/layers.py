import uuid
from functools import reduce
from typing import Any

from pyspark.sql import DataFrame
from pyspark.sql import functions as f
from pyspark.sql import types as t
from stores import Checkpoint

# Layers: rows by their keys, of which a round reads and writes only those that change.

# The number of keys that are looked up in Parquet's index of pages. For more, the keys of all rows are read.
MAX_LISTED_KEYS = 500
PAGE_ROWS = 1000
# A layer is merged into the next one unless it has this many times as many rows, and at least the minimum.
GROWTH = 4
MIN_LAYER_ROWS = 2000
MAX_ROWS_OF_ONE_TASK = 200_000
LAYER_SETTINGS = {"spark.sql.parquet.pushdown.inFilterThreshold": str(MAX_LISTED_KEYS)}


def settled(rows: DataFrame) -> DataFrame:
    """Computes rows now. Unlike cached ones they lose their plan, which Spark would otherwise walk for each later step."""
    return rows.localCheckpoint()


class Keys:
    """The distinct values of a frame's only column."""

    def __init__(self, frame: DataFrame) -> None:
        self.name = frame.columns[0]
        self.frame = settled(frame.distinct())
        self.listed = [key for (key,) in self.frame.limit(MAX_LISTED_KEYS + 1).collect()]
        self.count = len(self.listed) if len(self.listed) <= MAX_LISTED_KEYS else self.frame.count()

    def select(self, rows: DataFrame) -> DataFrame:
        if self.count > MAX_LISTED_KEYS:
            return rows.join(self.frame, self.name, "semi")
        return rows.where(f.col(self.name).isin(self.listed))

    def as_changes(self, rows: DataFrame) -> DataFrame:
        """Returns these rows, and one without a value for each key that has none."""
        return self.frame.join(rows, self.name, "left")


class Layers:
    """Sorted Parquet files. The first column is the key. A later layer replaces a row, or deletes it by a null in `value`.

    Files never change. Each write returns the `state` that has its result.
    """

    def __init__(self, checkpoint: Checkpoint, directory: str, schema: t.StructType, state: list[dict[str, Any]]) -> None:
        self.checkpoint = checkpoint
        self.directory = directory
        self.schema = schema
        self.key = schema.names[0]
        self.state = state

    @property
    def row_count(self) -> int:
        return sum(layer["rows"] for layer in self.state)

    def read(self, path: str) -> DataFrame:
        return self.checkpoint.spark.read.schema(self.schema).parquet(self.checkpoint.url(path))

    def newest(self, frames: list[DataFrame]) -> DataFrame:
        if not frames:
            return self.checkpoint.spark.range(1).select(*(f.lit(None).cast(field.dataType).alias(field.name) for field in self.schema)).limit(0)
        if len(frames) == 1:
            return frames[0]
        numbered = (frame.select(self.key, f.struct(*self.schema.names).alias("row"), f.lit(number).alias("number")) for number, frame in enumerate(frames))
        return reduce(DataFrame.unionByName, numbered).groupBy(self.key).agg(f.max_by("row", "number").alias("row")).select("row.*")

    def merge(self, frames: list[DataFrame]) -> DataFrame:
        """Like `newest`, without moving the rows of the first and largest frame."""
        if len(frames) < 2:
            return self.newest(frames)
        later = self.newest(frames[1:])
        return frames[0].join(later.select(self.key), self.key, "anti").unionByName(later)

    def all(self) -> DataFrame:
        return self.merge([self.read(layer["path"]) for layer in self.state]).where("value is not null")

    def find(self, keys: Keys) -> DataFrame:
        return self.newest([keys.select(self.read(layer["path"])) for layer in self.state]).where("value is not null")

    def write(self, rows: DataFrame) -> str:
        path = f"{self.directory}/{uuid.uuid4()}"
        rows.select(*self.schema.names).write.option("parquet.page.row.count.limit", PAGE_ROWS).parquet(self.checkpoint.url(path))
        return path

    def replace(self, rows: DataFrame) -> list[dict[str, Any]]:
        # Sorting would compute the rows twice, for a sample of their keys.
        unsorted = self.write(rows)
        count = self.read(unsorted).count()
        path = unsorted
        if count > MIN_LAYER_ROWS:
            path = self.write(self.read(unsorted).sort(self.key))
            self.checkpoint.remove(unsorted)
        return [{"path": path, "rows": count}]

    def add(self, changes: DataFrame, count: int) -> list[dict[str, Any]]:
        kept = list(self.state)
        frames = [changes]
        while kept and kept[-1]["rows"] <= max(GROWTH * count, MIN_LAYER_ROWS):
            layer = kept.pop()
            frames.insert(0, self.read(layer["path"]))
            count += layer["rows"]

        rows = self.merge(frames)
        if not kept:
            return self.replace(rows.where("value is not null"))
        in_order = rows.sort(self.key) if count > MAX_ROWS_OF_ONE_TASK else rows.coalesce(1).sortWithinPartitions(self.key)
        return [*kept, {"path": self.write(in_order), "rows": count}]
