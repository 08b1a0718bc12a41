//! Renders the Spark job of a window or a SQL query.
//!
//! It creates a Python file for Spark Structured Streaming. That of a window step gives the same results as
//! stream-agg(1), so later steps notice no difference. That of a query runs its SQL. The same document always gives the
//! same file.
//!
//! To print the job, or to write all files to a folder:
//!
//! ```console
//! $ spark-render --pipeline pipeline.yaml --step w-minutes | sed -n 2p
//! """Windows of event time: shop.w-minutes, as stream-agg(1) computes them.
//! $ spark-render --pipeline pipeline.yaml --step w-minutes --out spark && ls spark
//! shop.w-minutes.py
//! shop.w-minutes.sh
//! shop.w-minutes.yaml
//! ```
//!
//! To run it:
//!
//! ```sh
//! $ sh spark/shop.w-minutes.sh                  # on a cluster that spark-submit knows
//! $ kubectl apply -f spark/shop.w-minutes.yaml  # on Kubernetes
//! ```
//!
//! # Windows
//! The job reads the topics of the step, and writes each window once, when the watermark has passed it. Bad
//! rows go to V.reject of topic V, with the reason in the header `error`. Late rows go to the step's `time.late`, or to
//! `PIPELINE.STEP.late`, unchanged.
//!
//! A job that was killed repeats its last batch, without the messages that its topics have already. If an executor
//! is lost, Spark may still write some again. They have the same header `dedupe`, and the same key: the start of the
//! window and the keys of the row. So a compacted topic or an upsert removes the duplicates.
//!
//! For kafka-lag(1), the job copies its offsets to the consumer group `PIPELINE.STEP.spark`, with its totals of late and
//! rejected rows.
//!
//! # Late rows
//! By default (`--late row`), a row is late by the same rule as in stream-agg: only earlier rows of its own
//! partition count. `--late batch` is Spark's own rule: one watermark for all partitions, which moves only
//! between batches. The differences are:
//!
//! - a row that is late only by rows of its own batch is counted; stream-agg calls it late
//! - a row in a partition that is behind the others is late; stream-agg counts it
//! - a row of a session is late only when its own gap has passed
//!
//! With both rules, a row more than a day ahead of the clock is counted, but closes no other window, and the job
//! keeps late rows. If a partition was silent for `idle`, its rows for closed
//! windows are late; stream-agg aggregates them a second time, to the topic of late rows. Unlike stream-agg, the job
//! does not wait for the other partitions after all were silent. If they have different producers, choose an `idle`
//! that outlasts an outage.
//!
//! The rows of a snapshot advance their partition only at its end mark. A row of a closed window is not late if the last
//! snapshots of a source with `mode: snapshot` had one with the same values in the fields that the step reads.
//!
//! # Digits
//! Sums, averages, minima, maxima, quantiles and `distinct` are equal to those of stream-agg.
//! The job removes blanks in lists and objects; stream-agg keeps them.
//!
//! # Limits of windows
//! Windows that are written more than once need stream-agg; such a step is refused with status 2. So is a step that
//! reads columns from a source with `mode: cdc`: the job cannot apply updates and deletes. Unlike stream-agg, it finds
//! duplicates and join partners in all partitions. If another window reads its results, one task writes them, in order.
//!
//! # Queries
//! Each entry of `from` is a streaming table, with a watermark if it has a `time`. Lookups are read again for each
//! batch, about every ten seconds, so a row is joined with their state at that time. Each result is a JSON object, and
//! its key comes from the topic's `key`.
//!
//! A job that was stopped or killed repeats its last batch, without the results that its topic has already; it knows them by the
//! header `bareplane.batch`. Results can still be written twice if Spark retries a task while the job runs, as after the loss of an
//! executor, or if a lookup has changed them before the repeat. A key on the topic and its sinks absorbs that.
//!
//! A message that does not fit `columns` goes to TOPIC.reject. So does one without a valid time, or more than a day
//! ahead of the clock, since it would move the watermark. In another column of the type timestamp, a number counts seconds,
//! unless it is too large for that; then it has the `unit` of `time`. An error in an expression ends the job at that row
//! each time; use `try_cast` and `try_divide`.
//!
//! Late rows follow Spark's own rule: one watermark for all partitions, so a partition that lags by more loses rows. If a
//! batch drops any, all its rows behind the watermark go to TOPIC.reject. So does the start of a result that is too large
//! for its topic. kafka-lag(1) reports both as `rows-lost`. After a restart, the watermark of a join moves only once each
//! input has had new rows.
//!
//! The checkpoint has a fingerprint of the query. After an edit, one that keeps state fails until `kafka-topics rebuild`.
//! Comments, layout, `columns` and the length of a watermark are no part of it.
//!
//! # Columns
//! An input needs no `columns` if it is written by a query, by a source, or by a capture.
//! The job then takes them from the newest message. Each result has its own in
//! the header `bareplane.columns`.
//!
//! # Queries over tables
//! A captured table is read as a table. So is the topic of a source, or one with revised results, if the input has neither
//! `columns` nor `time`. The results then equal the same SQL on the database. The checkpoint has the current rows of each
//! input. The SQL runs on them as a batch, so it may be any SELECT, and an edit takes effect for all results. SQL that reads the
//! clock runs in each round; with only `current_date`, also when the day changes.
//!
//! - a capture brings inserts, updates and deletes
//! - a source's snapshot replaces all rows once it has ended in every partition, also if it is empty
//! - with a cursor, a row replaces the one with the topic's `key`; deleted rows stay, and older rows lack a new column, until
//!   the source starts again with a snapshot
//!
//! A result that is new or different is written. One that is gone gets a tombstone. So the topic needs a `key` that identifies
//! a result, and no other writer. If the columns change, all results are written again, with a new `bareplane.generation` in
//! their headers; lakes and warehouses replace their table once they have all of these.
//!
//! The results stay as they are during a snapshot, and while a value that the SQL uses does not fit its type. If messages of a
//! table had expired before the first run, the job names the remedy. If results expire, it writes all again.
//!
//! Once a day, and when someone else has written to its topic, the job compares that with a computation from all rows. A
//! difference is repaired, and is the finding `results-differ` of kafka-lag(1).
//!
//! # The cost of a round
//! A round reads only the changed rows of a table that the SQL uses once, through filters, inner joins, the left side of a left
//! join, or `UNION ALL`. One `GROUP BY` may follow, with `count`, `min`, `max`, and `sum` or `avg` of exact numbers. Other tables and
//! the lookups are read whole. What follows the aggregate, such as a ranking, costs in proportion to the groups.
//!
//! All rows are read for any other SQL, after a snapshot or a change of a lookup, when a group loses its least or greatest value,
//! and when a quarter of a table has changed. The checkpoint keeps the old version of a row for up to a day.
//!
//! # Text and numbers
//! db-capture(1) and nifi-flow(1) name the collation of each column. Where Spark cannot compute what the database would, the plan and the job refuse
//! the query, and name the column. `COLLATE` and one of Spark's collations then says what you want instead.
//!
//! - `MySQL`, a collation that ignores case: `=`, `IN`, joins, `GROUP BY` and `DISTINCT` work, but no order and no search such as
//!   `LIKE`. The job stops at a character that Spark would compare otherwise; it takes ASCII, accents, Greek, Russian, Han and
//!   Hangul, but no emoji, no ligature or stroked letter, and in `general_ci` no sharp s. The collations of single languages are refused
//! - PostgreSQL, a locale other than C, or an enum: all works but the order. `char(N)` and `citext` can be compared, but not searched
//! - lookups are compared like the other tables; the messages of other programs and of NiFi's other drivers, and events, by their bytes
//!
//! A `numeric` without a declared scale gets that of its values, and at least 9. Sums and products are exact, or the job fails at
//! 38 digits. The dialect is Spark's: `/` of whole numbers and their `avg` are doubles, and a quotient may end at another digit.
//!
//! # Checking
//! `--check-run FILE` computes the rows of a file with Spark, on this machine, and with stream-agg. It prints
//! a record for each difference: `before` is the result of stream-agg, `after` that of Spark.
//!
//! ```sh
//! spark-render --pipeline pipeline.yaml --step w-minutes --check-run sample.ndjson --python spark/bin/python
//! ```
//!
//! A query runs on the file as a stream, without any server. Each line is a message of kafka-relay(1), or a plain row
//! if the query has one topic. For the rows of a lookup, `topic` is its name; their types are inferred. Whatever Spark
//! refuses, rejected rows and columns without any value are findings, with the document's line. The first results go to
//! standard error.
//!
//! # Names
//! Apart from `sql` and `columns`, no text of the document becomes code. The job reads secrets when it starts, from
//! where the document says, and has Spark redact them. Of a file with certificates it passes on only those.
//! Kafka settings are those of librdkafka, and are translated for the Java client.
//!
//! # Jars
//! Spark downloads the Kafka connector from Maven Central at its start, and where needed hadoop-aws (700 MB), a JDBC
//! driver and Iceberg's runtime. That runtime needs `spark.version: 4.1.3`. With `spark.offline`, it downloads nothing:
//! fetch the jars with `--file pom`, and put them into Spark's folder `jars`.
//!
//! # Kubernetes
//! You need no operator. The manifest has a Deployment, or with `--once` a Job, for the driver, which starts the
//! executors on different nodes where it can. `workloads` sets their number, CPU request and heap, and `pods` applies to all.
//! The state of a query has four partitions for each executor of its first run, which limits how far it scales.
//!
//! A checkpoint in `file:` is on a volume with `ReadWriteMany`. For `s3a:`, put the `AWS_` variables into the Secret
//! `PIPELINE-STEP`, with `AWS_ENDPOINT_URL` for another server than Amazon's, unless Spark has `fs.s3a.endpoint`. That Secret also has the document's
//! variables and files; a message names the keys of the files.
//!
//! # Exit status
//! 0 rendered, or the results are equal; 1 the results differ, or the query has findings;
//! 2 invalid document, no such step, or a step
//! that Spark cannot run; 3 a file could not be written, or Spark failed.

// `step` and `query` build the configuration of a `Job`. `render` and `kubernetes` render its submit script and its
// manifest, and `output` prints or writes them. `check` and `query_check` judge a `local_run`.

mod check;
mod columns;
mod job;
mod kubernetes;
mod libraries;
mod local_run;
mod output;
mod pods;
mod query;
mod query_check;
mod render;
mod step;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Error, Input, Out};
use pipeline::Pipeline;

use crate::job::Job;
use crate::step::Step;

#[derive(Parser)]
struct Args {
    /// Pipeline document
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    /// Name of the window step or query
    #[arg(long, value_name = "NAME")]
    step: String,
    /// File to print
    #[arg(long, value_name = "KIND", default_value = "job")]
    file: FileKind,
    /// Write all files to DIR
    #[arg(long, value_name = "DIR", conflicts_with_all = ["file", "json"])]
    out: Option<PathBuf>,
    /// Stored units and DAGs pass it.
    #[arg(long, hide = true)]
    earlier: Option<PathBuf>,
    /// Print all files as records
    #[arg(long, conflicts_with = "file")]
    json: bool,
    /// Rule for late rows
    #[arg(long, value_name = "RULE", default_value = "row")]
    late: LateRule,
    /// Unit of numeric times, counted since 1970
    #[arg(long, value_name = "UNIT")]
    time_unit: Option<TimeUnit>,
    /// Version of Spark [default: spark.version of the document, or 4.2.0]
    #[arg(long, value_name = "VERSION", value_parser = pipeline::Spark::parse_version)]
    spark: Option<String>,
    /// Where the job stores its checkpoint [default: below spark.checkpoints of the document, or /var/lib/bareplane]
    #[arg(long, value_name = "URL")]
    checkpoint: Option<String>,
    /// Container image on Kubernetes [default: apache/spark:VERSION-python3]
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// Number of executors on Kubernetes, unless `workloads` has it [default: 2]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    executors: Option<u32>,
    /// Exit at the end of the topics
    #[arg(long)]
    once: bool,
    /// Run the step on the rows of FILE, and show differences from stream-agg, or errors of the query
    #[arg(long, value_name = "FILE", conflicts_with_all = ["file", "json", "out"])]
    check_run: Option<PathBuf>,
    /// Python with Spark installed, for --check-run
    #[arg(long, value_name = "PROGRAM", default_value = "python3", requires = "check_run")]
    python: PathBuf,
    /// Time limit for --check-run
    #[arg(long, value_name = "TIME", default_value = "10m", requires = "check_run")]
    timeout: cli::Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum FileKind {
    /// The Python file of the job.
    Job,
    /// A shell script that submits the job.
    Submit,
    /// A Kubernetes manifest.
    Kubernetes,
    /// A Maven project that fetches the jars.
    Pom,
}

/// The rule that decides which rows are late.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum LateRule {
    /// By earlier rows of the same partition, as in stream-agg.
    Row,
    /// By earlier batches, as in Spark.
    Batch,
}

impl LateRule {
    fn as_str(self) -> &'static str {
        match self {
            Self::Row => "row",
            Self::Batch => "batch",
        }
    }
}

/// The unit of a numeric timestamp.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum TimeUnit {
    /// Seconds.
    S,
    /// Milliseconds.
    Ms,
    /// Microseconds.
    Us,
}

impl TimeUnit {
    fn as_str(self) -> &'static str {
        match self {
            Self::S => "s",
            Self::Ms => "ms",
            Self::Us => "us",
        }
    }

    /// Returns the number of microseconds in one unit.
    fn micros(self) -> i128 {
        match self {
            Self::S => 1_000_000,
            Self::Ms => 1000,
            Self::Us => 1,
        }
    }
}

impl From<pipeline::TimeUnit> for TimeUnit {
    fn from(unit: pipeline::TimeUnit) -> Self {
        match unit {
            pipeline::TimeUnit::S => Self::S,
            pipeline::TimeUnit::Ms => Self::Ms,
            pipeline::TimeUnit::Us => Self::Us,
        }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (mut document, text) = args.pipeline.parse_document(|text| {
        let document = pipeline::parse(text);
        document.map(|document| (document, text.to_owned()))
    })?;
    complete_document(&mut document, args)?;

    let query_index = document.queries.iter().position(|query| query.name == args.step);
    match query_index {
        Some(index) => run_query(args, &document, &text, index, out),
        None => run_window(args, &document, out),
    }
}

/// Adds `--spark`, and the platform's brokers and login.
fn complete_document(document: &mut Pipeline, args: &Args) -> cli::Result<()> {
    if let Some(version) = &args.spark {
        document.spark.version = Some(version.clone());
    }

    if let Some(kafka) = &mut document.kafka {
        if kafka.takes_platform_login() {
            kafka.login = args.platform.kafka_login(pipeline::KafkaLogin::new)?;
        }
        kafka.brokers = args.platform.kafka_brokers(&kafka.brokers)?;
    }
    Ok(())
}

/// Renders or checks the query with this index. `text` is that of the document, for the lines of findings.
fn run_query(args: &Args, document: &Pipeline, text: &str, index: usize, out: &mut Out) -> cli::Result {
    let context = format!("reading {}", args.pipeline);
    let query = &document.queries[index];
    let job = query::job(document, query).map_err(|reason| Error::invalid(context, reason))?;
    let Some(sample) = &args.check_run else { return output::write(args, document, job, out) };

    let findings = query_check::check(args, text, (index, query), &job.python(), sample)?;
    out.emit_findings(findings)
}

/// Renders a window step, or compares its results with those of stream-agg.
fn run_window(args: &Args, document: &Pipeline, out: &mut Out) -> cli::Result {
    let context = format!("reading {}", args.pipeline);
    let step = Step::new(document, &args.step, args.late, args.time_unit, &context)?;
    let job = Job::new(document, &args.step, step.config.clone());
    let Some(sample) = &args.check_run else { return output::write(args, document, job, out) };

    let native_results = check::run_native(&step, sample)?;
    let spark_output = local_run::run(&job.python(), &args.python, sample, *args.timeout)?;
    let spark_results = check::spark_results(&step, &spark_output)?;

    let differences = check::differences(&step, &native_results, &spark_results);
    for difference in &differences {
        out.emit(difference)?;
    }
    Ok(Answer::from(differences.is_empty()))
}
