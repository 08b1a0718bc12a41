import argparse
import json
import os
import re
import tempfile
import time
from collections import Counter, defaultdict
from functools import reduce
from typing import Any, Callable

from common import DAY_US, NAME, kafka_options, password_of, publish_offsets, start_local_session, start_session, stop_local_session
from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as f
from pyspark.sql import types as t
from pyspark.sql.streaming import DataStreamWriter, StreamingQuery

SETTINGS = {
    "spark.sql.variable.substitute": "false",
    # A time that Spark 2 would have read is rejected, instead of ending the job.
    "spark.sql.legacy.timeParserPolicy": "CORRECTED",
}
JSON_OPTIONS = {"ignoreNullFields": "false", "timestampFormat": "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXX",
                "timestampNTZFormat": "yyyy-MM-dd'T'HH:mm:ss.SSSSSS"}
MICROS = {"s": 1_000_000, "ms": 1000, "us": 1}
MALFORMED = "_bareplane_malformed"
MAX_REJECT_BYTES = 1_000_000
BATCH_SECONDS = 10
RENEWAL_SECONDS = 3600
Reader = Callable[[str], DataFrame]


class Refusal(Exception):
    """The key of the step that cannot run, and the reason."""


def quote(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def columns_of(name: str) -> t.StructType:
    try:
        schema = t.DataType.fromDDL(STEP["from"][name]["columns"])
    except PySparkException as error:
        raise Refusal(f"from.{name}.columns", str(error)) from None
    if not isinstance(schema, t.StructType):
        raise Refusal(f"from.{name}.columns", "expected names and types, such as: id bigint, note string")
    event_time = STEP["from"][name]["time"]
    if event_time and (event_time["field"], t.TimestampType()) not in [(field.name, field.dataType) for field in schema]:
        raise Refusal(f"from.{name}.time", f'{event_time["field"]} is no column of the type timestamp')
    return schema


def parse(name: str, read: Reader) -> DataFrame:
    """The messages of an input, with the columns `row`, and `error` for those that are rejected."""
    schema, event_time = columns_of(name), STEP["from"][name]["time"]
    if event_time:
        # Spark would take any number for seconds.
        schema[event_time["field"]].dataType = t.StringType()
    row = f.from_json(f.col("value").cast("string"), schema.add(MALFORMED, "string"), {"columnNameOfCorruptRecord": MALFORMED})
    # The generator keeps the optimizer from parsing a message again for each column and condition.
    messages = read(STEP["from"][name]["topic"]).where("value is not null").withColumn("row", f.explode(f.array(row)))
    error = f.when(f.isnull("row") | f.col("row")[MALFORMED].isNotNull(), "not a JSON object with the types of `columns`")
    row = f.col("row").dropFields(MALFORMED)
    if event_time:
        field, text = event_time["field"], f.col("row")[event_time["field"]]
        time_us = f.unix_micros(f.when(text.rlike(r"^\d{4}-\d\d-\d\d"), text.try_cast("timestamp")))
        if event_time["unit"]:
            time_us = f.coalesce(time_us, (text.try_cast("decimal(24,6)") * MICROS[event_time["unit"]]).try_cast("long"))
        error = error.when(time_us.isNull() | (time_us < 0), f"{field}: not a time since 1970; a number needs time.unit")
        # Every row that reaches a query moves its watermark.
        error = error.when(time_us > f.unix_micros(f.current_timestamp()) + DAY_US, f"{field}: more than a day ahead of the clock")
        row = row.withField(quote(field), f.timestamp_micros(time_us))
    return messages.withColumns({"row": row, "error": error})


def message_key(results: DataFrame) -> Column:
    """As kafka-relay writes it: the text of one field, or a JSON list of several."""
    if missing := [name for name in STEP["key"] if name not in results.columns]:
        raise Refusal("to", f'the results lack {", ".join(missing)} of the topic\'s key')
    lists = [f.to_json(f.array(quote(name)), JSON_OPTIONS) for name in STEP["key"]]
    values = [text.substr(f.lit(2), f.length(text) - 2) for text in lists]
    if len(values) == 1:
        return f.when(values[0].startswith('"'), f.get_json_object(lists[0], "$[0]")).otherwise(values[0])
    return f.concat(f.lit("["), f.concat_ws(",", *values), f.lit("]")) if values else f.lit(None).cast("string")


def results_writer(spark: SparkSession, read: Reader, look_up: Reader) -> DataStreamWriter:
    for name, table in STEP["from"].items():
        rows = parse(name, read).where("error is null").select("row.*")
        if table["time"]:
            rows = rows.withWatermark(quote(table["time"]["field"]), f'{table["time"]["watermark"]} milliseconds')
        rows.createOrReplaceTempView(quote(name))
    for name in STEP["lookups"]:
        look_up(name).createOrReplaceTempView(quote(name))
    # This refuses all other statements, which `sql` would run at once.
    spark._jsparkSession.sessionState().sqlParser().parseQuery(STEP["sql"])
    results = spark.sql(STEP["sql"])
    if repeated := [name for name, count in Counter(results.columns).items() if count > 1]:
        raise Refusal("sql", f"two columns are named {repeated[0]}")
    messages = results.select(message_key(results).alias("key"), f.to_json(f.struct("*"), JSON_OPTIONS).alias("value"))
    return messages.writeStream.outputMode(STEP["mode"])


def rejected_messages(name: str, read: Reader) -> DataFrame:
    messages = parse(name, read).observe(name, f.count("*").alias("rows"), f.count("error").alias("rejected"))
    headers = [f.struct(f.lit(key).alias("key"), f.col(key).cast("string").cast("binary").alias("value")) for key in ("error", "partition", "offset")]
    value = f.when(f.length("value") > MAX_REJECT_BYTES, f.substring("value", 1, 1024)).otherwise(f.col("value"))
    return messages.where("error is not null").select(
        f.concat("topic", f.lit(".reject")).alias("topic"), "key", value.alias("value"), f.array(*headers).alias("headers"))


def read_lookup(spark: SparkSession, name: str) -> DataFrame:
    lookup = STEP["lookups"][name]
    options = lookup["options"] | {option: password_of(place) for option, place in lookup["secrets"].items()}
    if "namespace" not in lookup:
        return spark.read.format("jdbc").options(**options).load()
    if options.get("warehouse", "").startswith("file:"):
        options["warehouse"] = "file:" + os.path.abspath(re.sub("^file:(//)?", "", options["warehouse"]))
    spark.conf.set(f"spark.sql.catalog.lake_{name}", "org.apache.iceberg.spark.SparkCatalog")
    for option, value in options.items():
        spark.conf.set(f"spark.sql.catalog.lake_{name}.{option}", value)
    return spark.table(".".join(map(quote, [f"lake_{name}", *lookup["namespace"], lookup["table"]])))


class Reporter:
    """Publishes the offsets of the query, and how many rows it drops."""

    def __init__(self, spark: SparkSession, options: dict[str, str]) -> None:
        self.spark, self.options = spark, options
        self.last_batches: dict[str, int] = {}
        self.published: Any = None
        self.published_at = 0.0

    def new_batches(self, query: StreamingQuery) -> list[dict[str, Any]]:
        batches = [json.loads(batch.json()) for batch in query._jsq.recentProgress()
                   if batch.numInputRows() and batch.batchId() > self.last_batches.get(query.id, -1)]
        if batches:
            self.last_batches[query.id] = batches[-1]["batchId"]
        return batches

    def report(self, results: StreamingQuery, rejects: StreamingQuery) -> None:
        progress = results._jsq.lastProgress()
        sources = json.loads(progress.json())["sources"] if progress else []
        ends = {topic: offsets for source in sources for topic, offsets in (source["endOffset"] or {}).items()}
        if not ends:
            return
        counts: dict[str, Counter[str]] = defaultdict(Counter)
        for batch in self.new_batches(rejects):
            for name, observed in batch.get("observedMetrics", {}).items():
                counts[STEP["from"][name]["topic"]].update(observed)
        for batch in self.new_batches(results):
            # Spark counts what it drops after a partial aggregation, so only the share is known.
            states = [(state["numRowsDroppedByWatermark"], state["numRowsUpdated"]) for state in batch["stateOperators"]]
            share = max((dropped / (dropped + updated) for dropped, updated in states if dropped), default=0)
            for topic, rows in {topic: source["numInputRows"] for source in batch["sources"] for topic in source["endOffset"] or {}}.items():
                counts[topic]["late"] += round(rows * share)
        if counts or ends != self.published or time.monotonic() > self.published_at + RENEWAL_SECONDS:
            publish_offsets(self.spark, self.options, ends, dict(counts))
            self.published, self.published_at = ends, time.monotonic()


def stream(args: argparse.Namespace) -> None:
    spark = start_session(SETTINGS | {"spark.hadoop.fs.s3.impl": "org.apache.hadoop.fs.s3a.S3AFileSystem"})
    # The default of 200 would write as many files of state in each batch.
    if not spark.sparkContext.getConf().contains("spark.sql.shuffle.partitions"):
        spark.conf.set("spark.sql.shuffle.partitions", 4 * spark.sparkContext.defaultParallelism)
    options = kafka_options(args.brokers)
    reporter = Reporter(spark, options)
    # A running query keeps its snapshot of an Iceberg table, so such a query starts again for each batch.
    is_bounded = args.once or any("namespace" in lookup for lookup in STEP["lookups"].values())

    def read(topic: str) -> DataFrame:
        reader = spark.readStream.format("kafka").options(**options, subscribe=topic, startingOffsets="earliest")
        return reader.option("kafka.isolation.level", "read_committed").load()

    def start(writer: DataStreamWriter, name: str) -> StreamingQuery:
        writer = writer.trigger(availableNow=True) if is_bounded else writer.trigger(processingTime=f"{BATCH_SECONDS} seconds")
        return writer.format("kafka").options(**options, checkpointLocation=f'{args.checkpoint.rstrip("/")}/{name}').start()

    while True:
        results = start(results_writer(spark, read, lambda name: read_lookup(spark, name)).option("topic", STEP["to"]), "results")
        rejects = start(reduce(lambda left, right: left.union(right), [rejected_messages(name, read) for name in STEP["from"]]).writeStream, "rejects")
        while not (results.awaitTermination(BATCH_SECONDS) & rejects.awaitTermination(1)):
            reporter.report(results, rejects)
        reporter.report(results, rejects)
        if args.once:
            return spark.stop()
        time.sleep(BATCH_SECONDS)


def run_sample(spark: SparkSession, rows: dict[str, list[str]], directory: str) -> dict[str, Any]:
    """Runs the query as a stream over the rows of each topic and lookup."""
    def as_frame(name: str) -> DataFrame:
        return spark.createDataFrame([(row,) for row in rows.get(name, [])], "value string")

    def save(name: str) -> str:
        path = tempfile.mkdtemp(dir=directory)
        with open(f"{path}/rows", "w", encoding="utf-8") as file:
            file.write("\n".join(rows.get(name, [])))
        return path

    writer = results_writer(spark, lambda topic: spark.readStream.text(save(topic)), lambda name: spark.read.json(save(name)))
    query = writer.format("memory").queryName("_results").option("checkpointLocation", f"{directory}/checkpoint").trigger(availableNow=True)
    query.start().awaitTermination()
    problems = []
    for name in STEP["from"]:
        messages = parse(name, as_frame).collect()
        errors, accepted = Counter(row.error for row in messages if row.error), [row.row for row in messages if not row.error]
        problems += [(f"from.{name}", f"{count} of {len(messages)} rows are rejected: {error}") for error, count in errors.items()]
        empty = [column for column in columns_of(name).names if accepted and all(row[column] is None for row in accepted)]
        problems += [(f"from.{name}.columns", f"no row of the sample has a value for {column}") for column in empty]
    return {"problems": problems, "results": [row.value for row in spark.table("_results").collect()]}


def sample(path: str) -> None:
    spark = start_local_session(SETTINGS)
    with open(path, encoding="utf-8") as file, tempfile.TemporaryDirectory() as directory:
        try:
            report = run_sample(spark, json.load(file), directory)
        except Refusal as error:
            report = {"problems": [error.args]}
        except PySparkException as error:
            report = {"problems": [("sql", str(error))]}
    print(json.dumps(report), flush=True)
    stop_local_session(spark)


def main() -> None:
    parser = argparse.ArgumentParser(description=f"The query {NAME}")
    parser.add_argument("--brokers", default=STEP["brokers"], help="HOST:PORT,...")
    parser.add_argument("--checkpoint", help="a folder that all executors can write to")
    parser.add_argument("--once", action="store_true", help="stop at the current end of the topics")
    parser.add_argument("--sample", metavar="FILE", help="for spark-render --check-run")
    args = parser.parse_args()
    if args.sample:
        return sample(args.sample)
    if not args.checkpoint or not args.brokers:
        parser.error("--checkpoint and --brokers are needed")
    return stream(args)


if __name__ == "__main__":
    main()
