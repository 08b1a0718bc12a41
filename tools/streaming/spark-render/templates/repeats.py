from common import read_sent
from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as f
from rows import header
from stores import Checkpoint, Topics

# Repeats: Spark runs an interrupted batch again, and its Kafka sink has no transactions. Equal results can be right, so
# they are told apart by their batch, and counted within it.


def with_batch_header(messages: DataFrame) -> DataFrame:
    """In a stream, the current time is that of the batch, and stays the same when the batch is repeated."""
    batch = header("bareplane.batch", f.concat_ws(" ", f.lit(STEP["name"]), f.unix_millis(f.current_timestamp())))
    return messages.withColumn("headers", f.concat("headers", f.array(batch)))


def find_interrupted_batch(checkpoint: Checkpoint, directory: str) -> tuple[int, int] | None:
    """Returns the number and the start time of the batch whose offsets Spark has logged, but which it has not committed."""
    last = max((int(name) for name in checkpoint.names(f"{directory}/offsets") if name.isdigit()), default=None)
    if last is None or str(last) in checkpoint.names(f"{directory}/commits"):
        return None
    return last, checkpoint.files.getFileStatus(checkpoint.path(f"{directory}/offsets/{last}")).getModificationTime()


def unsent_messages(batch: DataFrame, topics: Topics, started_ms: int) -> DataFrame:
    """Returns the messages of a batch that its earlier attempts have not written, in their order."""
    content = f.struct(f.col("key").cast("binary").alias("key"), f.col("value").cast("binary").alias("value"), "headers")
    identity = f.sha2(f.to_json(content), 256)
    sent = read_sent(batch.sparkSession, topics.options, STEP["to"], started_ms, identity)
    if sent is None:
        return batch

    ordered = batch.withColumns({"id": identity, "order": f.monotonically_increasing_id()})
    numbered = ordered.withColumn("copy", f.row_number().over(Window.partitionBy("id").orderBy("order")))
    counted = numbered.join(sent.groupBy("id").count(), "id", "left")
    unsent = counted.where(f.col("copy") > f.coalesce("count", f.lit(0)))
    return unsent.repartition(1).sortWithinPartitions("order").select(batch.columns)
