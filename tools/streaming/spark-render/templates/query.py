import argparse
import json
import re
import sys
import tempfile
import time
from collections import Counter, defaultdict
from functools import partial, reduce
from typing import Any

from columns import UNBOUNDED, column_types, columns_header, spark_notation
from common import NAME, add_counts, kafka_options, publish_offsets, start_local_session, start_session, stop_local_session
from comparisons import check_products
from computation import EXACT_DECIMALS, MIN_SCALE, Computation, unbounded_columns
from layers import LAYER_SETTINGS
from plans import Outline
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as f
from pyspark.sql.streaming import DataStreamWriter, StreamingQuery
from repeats import find_interrupted_batch, unsent_messages, with_batch_header
from rows import Reader, Refusal, address, as_messages, as_rejects, columns_of, parse, quote, read_lookup, run_sql
from stores import MAX_BATCH_MESSAGES, UNAVAILABLE, Checkpoint, Topics
from table_results import TableQuery

# Streams: a query over events.

SETTINGS = {
    "spark.sql.variable.substitute": "false",
    # A time that Spark 2 would have read is rejected, instead of ending the job.
    "spark.sql.legacy.timeParserPolicy": "CORRECTED",
} | (EXACT_DECIMALS | LAYER_SETTINGS if STEP["mode"] == "table" else {})
BATCH_SECONDS = 10
RENEWAL_SECONDS = 3600
EARLIEST = -2
OUTPUT = "_bareplane_output"
FIRST_TOPIC = next(iter(STEP["from"].values()))["topic"]
STATEFUL_OPERATOR = re.compile(r"Aggregate|Deduplicate.*|Distinct|GlobalLimit|Intersect|Join")


def stream_results(spark: SparkSession, read: Reader, look_up: Reader) -> DataFrame:
    inputs = {}
    for name, table in STEP["from"].items():
        inputs[name] = parse(name, read).where("error is null").select("row.*")
        if table["time"]:
            inputs[name] = inputs[name].withWatermark(quote(table["time"]["field"]), f'{table["time"]["watermark"]} milliseconds')
    return run_sql(spark, inputs, look_up)


def keeps_state(plan: Any) -> bool:
    """Whether a logical plan combines the rows of streams. A join with a lookup does not."""
    children = [plan.children().apply(index) for index in range(plan.children().size())]
    is_stateful = STATEFUL_OPERATOR.fullmatch(plan.nodeName()) and all(child.isStreaming() for child in children)
    return bool(is_stateful) or any(map(keeps_state, children))


def unbounded_names(name: str, header: str) -> set[str]:
    return {column.lower() for column, kind in column_types(name, header).items() if kind == UNBOUNDED}


def rejected_messages(name: str, read: Reader) -> DataFrame:
    return as_rejects(parse(name, read).observe(name, f.count("error").alias("rejected")))


class Reporter:
    """Publishes the offsets of the query and how many rows it drops, and keeps those that were late."""

    def __init__(self, topics: Topics, checkpoint: Checkpoint) -> None:
        self.topics = topics
        self.checkpoint = checkpoint
        self.counts: dict[str, Counter[str]] = defaultdict(Counter)
        self.last_batches: dict[str, int] = {}
        self.published: Any = None
        self.published_at = 0.0

    def new_batches(self, query: StreamingQuery, side: str = "input") -> list[dict[str, Any]]:
        """Returns those with input, or those with output. Spark also reports a batch that it has not run yet. An unknown count is -1."""
        batches = [json.loads(batch.json()) for batch in query._jsq.recentProgress()
                   if (batch.numInputRows() if side == "input" else batch.sink().numOutputRows()) != 0
                   and batch.batchId() > self.last_batches.get(query.id + side, -1)]
        if batches:
            self.last_batches[query.id + side] = batches[-1]["batchId"]
        return batches

    def keep_late_rows(self, batch: dict[str, Any], counts: dict[str, Counter[str]]) -> None:
        """Spark does not tell which rows it has dropped, so this takes all that were behind the watermark."""
        sources = {topic: source for source in batch["sources"] for topic in source["endOffset"] or {}}
        for topic, name in {table["topic"]: name for name, table in STEP["from"].items() if table["time"]}.items():
            if not (source := sources.get(topic)):
                continue
            ends = source["endOffset"]
            starts = {topic: dict.fromkeys(ends[topic], EARLIEST) | (source["startOffset"] or {}).get(topic, {})}
            messages = self.topics.read(assign=json.dumps({topic: list(map(int, ends[topic]))}),
                                        startingOffsets=json.dumps(starts), endingOffsets=json.dumps(ends))
            is_late = f.col("row")[STEP["from"][name]["time"]["field"]] <= f.to_timestamp(f.lit(batch["eventTime"]["watermark"]))
            late = parse(name, {topic: messages}.__getitem__).where(f.isnull("error") & is_late)
            late = late.withColumn("error", f.lit(f'late for {STEP["name"]}, whose results may lack it'))
            self.topics.write(as_rejects(late))
            counts[topic]["lost"] += late.count()

    def count_lost(self, results: StreamingQuery) -> None:
        for batch in self.new_batches(results):
            if any(state["numRowsDroppedByWatermark"] for state in batch["stateOperators"]):
                self.keep_late_rows(batch, self.counts)
        for batch in self.new_batches(results, "output"):
            if lost := batch.get("observedMetrics", {}).get(OUTPUT, {}).get("lost"):
                self.counts[FIRST_TOPIC]["lost"] += lost

    def report(self, results: StreamingQuery, rejects: StreamingQuery, is_once: bool) -> None:
        progress = results._jsq.lastProgress()
        sources = json.loads(progress.json())["sources"] if progress else []
        ends = {topic: offsets for source in sources for topic, offsets in (source["endOffset"] or {}).items()}
        if not ends:
            return

        counts = self.counts
        for batch in self.new_batches(rejects):
            for name, observed in batch.get("observedMetrics", {}).items():
                counts[STEP["from"][name]["topic"]].update(observed)
        self.count_lost(results)

        is_due = counts or ends != self.published or time.monotonic() > self.published_at + RENEWAL_SECONDS
        if is_due and publish_offsets(self.topics.spark, self.topics.options, ends, partial(add_counts, counts), is_once, self.checkpoint.report()):
            self.published, self.published_at = ends, time.monotonic()
            counts.clear()


class StreamQuery:
    def __init__(self, spark: SparkSession, topics: Topics, checkpoint: Checkpoint) -> None:
        self.spark, self.topics, self.checkpoint, self.reporter = spark, topics, checkpoint, Reporter(topics, checkpoint)
        self.unbounded_columns: set[str] = set()

    @property
    def directory(self) -> str:
        return f'results{self.checkpoint.state.get("generation", "")}'

    def read(self, topic: str) -> DataFrame:
        # Of a backlog in several batches, the partitions that are behind would be late.
        has_watermark = any(table["time"] for table in STEP["from"].values())
        return self.topics.stream(topic).options(**({} if has_watermark else {"maxOffsetsPerTrigger": MAX_BATCH_MESSAGES})).load()

    def check_definition(self, results: DataFrame, is_requested: bool) -> None:
        """Refuses to mix the state of another query into the results, or to replace them by those of a part of the input."""
        checkpoint, inputs = self.checkpoint, sorted(table["topic"] for table in STEP["from"].values())
        is_stateful = keeps_state(results._jdf.queryExecution().analyzed())
        if checkpoint.state.get("definition", STEP["definition"]) != STEP["definition"]:
            if not checkpoint.names(f"{self.directory}/commits") or checkpoint.state.get("is_rebuilding"):
                checkpoint.remove(self.directory)
            elif is_stateful or checkpoint.names(f"{self.directory}/state"):
                raise SystemExit(f"{NAME}: the query has changed, and cannot continue the state of the earlier one\n"
                                 f'hint: kafka-topics rebuild --step {STEP["name"]} computes its results again; kafka-topics apply --adopt continues')
        is_first_run = not checkpoint.names(f"{self.directory}/offsets") and not checkpoint.state.get("request")
        if is_first_run and is_stateful and self.topics.offset_sum(STEP["to"], "latest") and any(self.topics.offset_sum(it, "earliest") for it in inputs):
            raise SystemExit(f'{NAME}: input has expired, so its first results would be partial, and replace those in {STEP["to"]}\n'
                             "hint: restore its checkpoint, or give it a new topic; kafka-topics apply --adopt accepts that")
        if is_requested and inputs != checkpoint.state.get("topics", inputs):
            checkpoint.remove("rejects")
        checkpoint.save(definition=STEP["definition"], topics=inputs)

    def learn_columns(self, is_once: bool) -> None:
        """Takes the columns that the document omits from the newest messages, or else from the last run."""
        for name, table in STEP["from"].items():
            while not table["columns"]:
                known = self.checkpoint.state.get("headers", {})
                if header := self.topics.newest_header(table["topic"]) or known.get(table["topic"]):
                    self.checkpoint.save(headers=known | {table["topic"]: header})
                    table["columns"] = spark_notation(column_types(name, header), {})
                    self.unbounded_columns |= unbounded_names(name, header)
                    continue
                print(f'{NAME}: the results wait, since {table["topic"]} has no message with its columns yet', file=sys.stderr)
                if is_once:
                    sys.exit(UNAVAILABLE)
                time.sleep(BATCH_SECONDS)

    def rebuild(self, messages: DataFrame, columns: str) -> None:
        """Catches up without writing, and then replaces the results in the topic."""
        staged = self.checkpoint.url(f"{self.directory}/staged")

        def stage(batch: DataFrame, number: int) -> None:
            ordered = batch.withColumn("order", f.struct(f.lit(number), f.monotonically_increasing_id()))
            ordered.write.mode("overwrite").parquet(f"{staged}/{number}")

        writer = messages.writeStream.outputMode(STEP["mode"]).foreachBatch(stage).trigger(availableNow=True)
        writer.option("checkpointLocation", self.checkpoint.url(self.directory)).start().awaitTermination()
        results = self.spark.read.parquet(f"{staged}/*")
        if STEP["key"]:
            results = results.groupBy("key").agg(f.max_by("value", "order").alias("value"))
        generation, lost = self.topics.write_generation(results.select("key", "value"), columns)
        for table in STEP["from"].values():
            self.reporter.counts[table["topic"]]["forgets_lost"] = 1
        self.reporter.counts[FIRST_TOPIC]["lost"] += lost
        self.checkpoint.save(is_rebuilding=False, generation_header=generation)
        earlier = (name for name in self.checkpoint.names("") if re.fullmatch(r"results(-\d+)?", name) and name != self.directory)
        for name in [*earlier, f"{self.directory}/staged"]:
            self.checkpoint.remove(name)

    def recover(self, messages: DataFrame, interrupted: int, started_ms: int) -> None:
        """Repeats an interrupted batch without the messages that it has written, and catches up."""
        def write(batch: DataFrame, number: int) -> None:
            self.topics.write(unsent_messages(batch, self.topics, started_ms) if number == interrupted else batch)

        writer = messages.writeStream.outputMode(STEP["mode"]).foreachBatch(write).trigger(availableNow=True)
        results = writer.option("checkpointLocation", self.checkpoint.url(self.directory)).start()
        results.awaitTermination()
        self.reporter.count_lost(results)

    def run(self, is_once: bool) -> None:
        # A running query keeps its snapshot of an Iceberg table, so such a query starts again for each batch.
        is_bounded = is_once or any("namespace" in lookup for lookup in STEP["lookups"].values())

        def start(writer: DataStreamWriter, name: str) -> StreamingQuery:
            writer = writer.trigger(availableNow=True) if is_bounded else writer.trigger(processingTime=f"{BATCH_SECONDS} seconds")
            return writer.format("kafka").options(**self.topics.writer_options, checkpointLocation=self.checkpoint.url(name)).start()

        self.learn_columns(is_once)
        while True:
            rows = stream_results(self.spark, self.read, partial(read_lookup, self.spark))
            if self.unbounded_columns:
                check_products(Outline(rows), self.unbounded_columns)
            self.check_definition(rows, self.topics.take_request(self.checkpoint))
            if self.checkpoint.state.get("is_rebuilding"):
                self.rebuild(as_messages(rows), columns_header(rows.schema))
            messages = address(as_messages(rows), self.topics.max_bytes, columns_header(rows.schema), self.checkpoint.state.get("generation_header", ""))
            messages = with_batch_header(messages).observe(OUTPUT, f.count_if(f.col("topic") != STEP["to"]).alias("lost"))
            if interrupted := find_interrupted_batch(self.checkpoint, self.directory):
                self.recover(messages, *interrupted)
            results = start(messages.writeStream.outputMode(STEP["mode"]), self.directory)
            rejects = start(reduce(lambda left, right: left.union(right), [rejected_messages(name, self.read) for name in STEP["from"]]).writeStream, "rejects")
            while not (results.awaitTermination(BATCH_SECONDS) & rejects.awaitTermination(1)):
                self.reporter.report(results, rejects, is_once)
                if not is_bounded and self.topics.request(self.checkpoint):
                    results.stop()
                    rejects.stop()
            self.reporter.report(results, rejects, is_once)
            if is_once:
                return
            time.sleep(BATCH_SECONDS)


def run(args: argparse.Namespace) -> None:
    spark = start_session(SETTINGS | {"spark.hadoop.fs.s3.impl": "org.apache.hadoop.fs.s3a.S3AFileSystem"})
    # The default of 200 would write as many files of state in each batch.
    if not spark.sparkContext.getConf().contains("spark.sql.shuffle.partitions"):
        spark.conf.set("spark.sql.shuffle.partitions", 4 * spark.sparkContext.defaultParallelism)
    # JDBC reads a time without a zone in that of the JVM.
    zones = spark._jvm.java.util.TimeZone
    zones.setDefault(zones.getTimeZone("UTC"))
    topics = Topics(spark, kafka_options(args.brokers))
    try:
        (TableQuery if STEP["mode"] == "table" else StreamQuery)(spark, topics, topics.open_checkpoint(args.checkpoint)).run(args.once)
    except Refusal as refusal:
        raise SystemExit(f"{NAME}: {refusal.args[0]}: {refusal.args[1]}") from None
    finally:
        topics.admin.close()
        spark.stop()


def run_sample(spark: SparkSession, rows: dict[str, list[str]], directory: str) -> dict[str, Any]:
    """Runs the query as a stream over the rows of each topic and lookup."""
    def as_frame(name: str) -> DataFrame:
        return spark.createDataFrame([(row,) for row in rows.get(name, [])], "value string")

    def save(name: str) -> str:
        path = tempfile.mkdtemp(dir=directory)
        with open(f"{path}/rows", "w", encoding="utf-8") as file:
            file.write("\n".join(rows.get(name, [])))
        return path

    def look_up(name: str) -> DataFrame:
        return spark.read.json(save(name))

    for table in STEP["from"].values():
        if not table["columns"]:
            inferred = look_up(table["topic"])
            times = {table["time"]["field"]: f.current_timestamp()} if table["time"] else {}
            table["columns"] = inferred.withColumns(times).schema.toNullable().toDDL()
    if STEP["mode"] == "table":
        inputs = {name: parse(name, as_frame).where("error is null").select("row.*") for name in STEP["from"]}
        results = as_messages(run_sql(spark, inputs, look_up))
    else:
        writer = as_messages(stream_results(spark, lambda topic: spark.readStream.text(save(topic)), look_up)).writeStream.outputMode(STEP["mode"])
        query = writer.format("memory").queryName("_results").option("checkpointLocation", f"{directory}/checkpoint").trigger(availableNow=True)
        query.start().awaitTermination()
        results = spark.table("_results")
    problems = []
    for name in STEP["from"]:
        messages = parse(name, as_frame).collect()
        errors, accepted = Counter(row.error for row in messages if row.error), [row.row for row in messages if not row.error]
        problems += [(f"from.{name}", f"{count} of {len(messages)} rows are rejected: {error}") for error, count in errors.items()]
        empty = [column for column in columns_of(name).names if accepted and all(row[column] is None for row in accepted)]
        problems += [(f"from.{name}.columns", f"no row of the sample has a value for {column}") for column in empty]
    return {"problems": problems, "results": [row.value for row in results.collect()]}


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


def find_result_columns(spark: SparkSession, headers: dict[str, str]) -> str | None:
    """Analyses the query for tables with these headers, and returns that of its results. Without all, it checks only the syntax."""
    spark._jsparkSession.sessionState().sqlParser().parseQuery(STEP["sql"])
    undeclared = {name for name, table in STEP["from"].items() if not table["columns"]}
    if not headers.keys() >= undeclared | STEP["lookups"].keys():
        return None

    lookups = {name: spark.createDataFrame([], spark_notation(column_types(name, headers[name]), {})) for name in STEP["lookups"]}
    if STEP["mode"] == "table":
        scales = {name: dict.fromkeys(unbounded_columns(name, headers.get(name)), MIN_SCALE) for name in STEP["from"]}
        computation = Computation(spark, {name: headers.get(name) for name in STEP["from"]}, scales, lookups)
        as_messages(computation.run_typed(computation.plain))
        return computation.header

    for name in undeclared:
        STEP["from"][name]["columns"] = spark_notation(column_types(name, headers[name]), {})
    messages = spark.readStream.format("rate").load().select(f.col("value").cast("string"))
    results = stream_results(spark, lambda _: messages, lookups.__getitem__)
    check_products(Outline(results), {column for name in undeclared for column in unbounded_names(name, headers[name])})
    as_messages(results)
    return columns_header(results.schema)


def analyse(path: str) -> None:
    """Writes its report beside the file, since spark-submit mixes the job's output with its own."""
    with open(path, encoding="utf-8") as file:
        headers = {name: json.dumps(header) for name, header in json.load(file).items()}
    spark = start_local_session(SETTINGS)
    try:
        report = {"columns": json.loads(find_result_columns(spark, headers) or "null")}
    except Refusal as error:
        report = {"problem": ": ".join(error.args)}
    except PySparkException as error:
        report = {"problem": str(error).strip().splitlines()[0]}
    with open(f"{path}.report", "w", encoding="utf-8") as file:
        json.dump(report, file)
    spark.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=f"The query {NAME}")
    parser.add_argument("--brokers", default=STEP["brokers"], help="HOST:PORT,...")
    parser.add_argument("--checkpoint", help="a folder that all executors can write to")
    parser.add_argument("--once", action="store_true", help="stop at the current end of the topics")
    parser.add_argument("--sample", metavar="FILE", help="for spark-render --check-run")
    parser.add_argument("--analyse", metavar="FILE", help="for kafka-topics plan")
    args = parser.parse_args()
    if args.analyse:
        return analyse(args.analyse)
    if args.sample:
        return sample(args.sample)
    if not args.checkpoint or not args.brokers:
        parser.error("--checkpoint and --brokers are needed")
    return run(args)


if __name__ == "__main__":
    main()
