import json
import sys
import time
from typing import Any

from columns import newest_columns
from common import NAME
from py4j.protocol import Py4JJavaError
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as f
from pyspark.sql.streaming import DataStreamReader
from rows import address

# Stores: the job's checkpoint and its topics.

DEFAULT_MESSAGE_BYTES = 1 << 20
MAX_MESSAGE_BYTES = 16 << 20
FRAMING_BYTES = 300
RECENT_OFFSETS = 1000
UNAVAILABLE = 3
MAX_BATCH_MESSAGES = 1_000_000
REPORTED = ("request", "compared_at_ms", "wrong_results", "output_end")


def differences(old: DataFrame, new: DataFrame) -> DataFrame:
    """Returns the rows that are new or different, and one without a value for each that is gone. The first column is the key."""
    return new.join(old.withColumnRenamed("value", "old"), new.columns[0], "full").where("not value <=> old").drop("old")


class Checkpoint:
    """The job's directory. Beside Spark's own files, it has a small `state`, which is replaced atomically."""

    def __init__(self, spark: SparkSession, url: str) -> None:
        self.spark = spark
        self.base, self.hadoop = url.rstrip("/"), spark._jvm.org.apache.hadoop.fs
        self.files = self.path("").getFileSystem(spark._jsparkSession.sessionState().newHadoopConf())
        self.location: str = self.files.makeQualified(self.path("")).toString()
        self.version = max((int(name) for name in self.names("job") if name.isdigit()), default=0)
        self.state: dict[str, Any] = {}
        if self.version:
            file = self.files.open(self.path(f"job/{self.version}"))
            self.state = json.loads(bytes(file.readAllBytes()))
            file.close()

    def url(self, name: str) -> str:
        return f"{self.base}/{name}"

    def path(self, name: str) -> Any:
        return self.hadoop.Path(self.url(name))

    def names(self, directory: str) -> list[str]:
        path = self.path(directory)
        return [entry.getPath().getName() for entry in self.files.listStatus(path)] if self.files.exists(path) else []

    def remove(self, name: str) -> None:
        self.files.delete(self.path(name), True)

    def save(self, **changes: Any) -> None:
        if self.version and self.state | changes == self.state:
            return
        self.state |= changes
        file = self.files.create(self.path("job/new"), True)
        file.write(bytearray(json.dumps(self.state).encode()))
        file.close()

        is_newest = not self.version or self.files.exists(self.path(f"job/{self.version}"))
        if not is_newest or not self.files.rename(self.path("job/new"), self.path(f"job/{self.version + 1}")):
            raise SystemExit(f"{NAME}: the checkpoint cannot be written; does another job use it?")
        self.remove(f"job/{self.version}")
        self.version += 1

    def report(self) -> dict[str, Any]:
        """Returns what kafka-topics and copy-diff read of the job."""
        return {"checkpoint": self.location} | {name: self.state[name] for name in REPORTED if name in self.state}


class Topics:
    def __init__(self, spark: SparkSession, options: dict[str, str]) -> None:
        self.spark, self.options, self.kafka = spark, options, spark._jvm.org.apache.kafka
        settings = spark._jvm.java.util.Properties()
        for name, value in options.items():
            settings.put(name[len("kafka."):], value)
        self.admin = self.kafka.clients.admin.AdminClient.create(settings)
        limit = self.size_limit()
        self.max_bytes = limit - FRAMING_BYTES
        self.writer_options = {"kafka.max.request.size": str(max(limit, DEFAULT_MESSAGE_BYTES))} | options
        self.request_group = f"{NAME}.rebuild"

    def size_limit(self) -> int:
        resources = self.kafka.common.config.ConfigResource
        topic = resources(resources.Type.TOPIC, STEP["to"])
        try:
            return min(int(self.admin.describeConfigs([topic]).all().get()[topic].get("max.message.bytes").value()), MAX_MESSAGE_BYTES)
        except Py4JJavaError:
            return DEFAULT_MESSAGE_BYTES

    def offsets(self, topic: str, end: str) -> dict[int, int]:
        """Returns the `earliest` or the `latest` offset of each partition."""
        count = self.admin.describeTopics([topic]).allTopicNames().get()[topic].partitions().size()
        wanted = {self.kafka.common.TopicPartition(topic, number): getattr(self.kafka.clients.admin.OffsetSpec, end)() for number in range(count)}
        return {partition.partition(): found.offset() for partition, found in self.admin.listOffsets(wanted).all().get().items()}

    def offset_sum(self, topic: str, end: str) -> int:
        return sum(self.offsets(topic, end).values())

    def request(self, checkpoint: Checkpoint) -> dict[str, Any] | None:
        """Returns what kafka-topics has asked of this definition of the query, unless that is done."""
        try:
            offsets = self.admin.listConsumerGroupOffsets(self.request_group).partitionsToOffsetAndMetadata().get()
        except Py4JJavaError:
            return None
        requests = (json.loads(offset.metadata()) for offset in offsets.values() if offset)
        own = (it for it in requests if "task" in it and it["definition"] == STEP["definition"])
        return next((it for it in own if it["id"] != checkpoint.state.get("request")), None)

    def open_checkpoint(self, url: str) -> Checkpoint:
        """A renamed query continues in the checkpoint of its former name, to which its own then points."""
        checkpoint = Checkpoint(self.spark, url)
        request = self.request(checkpoint)
        if request and request["task"] == "continue":
            former = Checkpoint(self.spark, request["checkpoint"])
            if former.location == checkpoint.location:
                checkpoint.save(owner=NAME)
            elif former.version and checkpoint.state.keys() <= {"moved_to"}:
                former.save(owner=NAME)
                checkpoint.save(moved_to=former.location)

        if "moved_to" in checkpoint.state:
            checkpoint = Checkpoint(self.spark, checkpoint.state["moved_to"])
        if (owner := checkpoint.state.get("owner", NAME)) != NAME:
            raise SystemExit(f"{NAME}: its checkpoint was handed over to {owner}\nhint: end this job, or give its query another name")
        return checkpoint

    def take_request(self, checkpoint: Checkpoint) -> bool:
        """Notes in the checkpoint what was asked, so that the next round does it. Returns whether that accepts this definition."""
        if not (request := self.request(checkpoint)):
            return False

        task = request["task"]
        changes = {
            "rebuild": {"definition": STEP["definition"], "generation": f'-{request["id"]}', "is_rebuilding": True, "tables": {}},
            "adopt": {"definition": STEP["definition"]},
            "republish": {"is_rebuilding": True, "inputs": None},
        }
        checkpoint.save(request=request["id"], **changes.get(task, {}))
        # Its offset would count as lag.
        self.admin.deleteConsumerGroups([self.request_group])
        if task == "rebuild":
            print(f"{NAME}: computing all results again; the earlier ones stay until then", file=sys.stderr)
        return task in ("rebuild", "adopt")

    def stream(self, topic: str) -> DataStreamReader:
        reader = self.spark.readStream.format("kafka").options(**self.options, subscribe=topic, startingOffsets="earliest")
        return reader.option("kafka.isolation.level", "read_committed")

    def read(self, **options: str) -> DataFrame:
        return self.spark.read.format("kafka").options(**self.options, **options).option("kafka.isolation.level", "read_committed").load()

    def write(self, messages: DataFrame) -> None:
        messages.write.format("kafka").options(**self.writer_options).save()

    def published(self) -> DataFrame:
        """Returns the results that are in the output topic. A key moves when that gets more partitions, and then only the time orders them."""
        messages = self.read(subscribe=STEP["to"]).where("key is not null").groupBy(f.col("key").cast("string").alias("key"), "partition")
        in_partitions = messages.agg(f.max_by(f.col("value").cast("string"), "offset").alias("value"), f.max("timestamp").alias("time"))
        return in_partitions.groupBy("key").agg(f.max_by("value", "time").alias("value")).where("value is not null")

    def write_results(self, results: DataFrame, columns: str, generation: str) -> int:
        """Writes results and tombstones. Returns how many are too large."""
        messages = address(results, self.max_bytes, columns, generation).persist()
        self.write(messages)
        lost: int = messages.where(f.col("topic") != STEP["to"]).count()
        messages.unpersist()
        return lost

    def write_generation(self, results: DataFrame, columns: str) -> tuple[str, int]:
        """Writes all results, and their number, by which a reader knows that it has them. Returns the header for later ones."""
        count = address(results, self.max_bytes, columns).where(f.col("topic") == STEP["to"]).count()
        generation = f"{time.time_ns() // 1_000_000} {count}"
        changes = differences(self.published().withColumn("value", f.lit("")), results)
        return generation, self.write_results(changes, columns, f"{generation} snapshot")

    def newest_header(self, topic: str) -> str | None:
        """Returns the columns that the last messages of a topic name."""
        starts, ends = self.offsets(topic, "earliest"), self.offsets(topic, "latest")
        recent = {topic: {number: max(starts[number], end - RECENT_OFFSETS) for number, end in ends.items()}}
        messages = self.read(assign=json.dumps({topic: list(ends)}), startingOffsets=json.dumps(recent), includeHeaders="true")
        header: str | None = messages.agg(newest_columns()).collect()[0][0]
        return header
