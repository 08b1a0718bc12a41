//! Renders the Spark job of a window step.
//!
//! It creates a Python file for Spark Structured Streaming that gives the same results as stream-agg(1). Use
//! it if one machine is not enough for a step; later steps notice no difference. The same document always
//! gives the same file.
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
//! # What it does
//! The job reads the topics of the step, and writes each window once, when the watermark has passed it. Bad
//! rows go to V.reject of topic V, with the reason in the header `error`. Late rows go to the step's topic of
//! late rows, unchanged.
//!
//! A job that was killed repeats its last batch, without the messages that its topics have already. If an executor
//! is lost, Spark may still write some again. They have the same header `dedupe`, and the same key: the start of the
//! window and the keys of the row. So a compacted topic or an upsert removes the duplicates.
//!
//! For kafka-lag(1), the job copies its offsets to the consumer group `PIPELINE.STEP.spark`.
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
//! With both rules, the job keeps late rows. If a partition was silent for `idle`, its rows for closed
//! windows are late; stream-agg aggregates them a second time, to the topic of late rows.
//!
//! # Digits
//! Sums, averages, minima, maxima and quantiles are equal to those of stream-agg. `distinct` is exact, but in
//! stream-agg only up to 256. The job removes blanks in lists and objects; stream-agg keeps them.
//!
//! # Limits
//! Joins, deduplication, and windows that are written more than once: use stream-agg. Such steps are refused
//! with status 2. So is a step that reads columns from a source with `mode: cdc`: the job cannot apply updates
//! and deletes.
//!
//! # Checking
//! `--check-run FILE` computes the rows of a file with Spark, on this machine, and with stream-agg. It prints
//! a record for each difference: `before` is the result of stream-agg, `after` that of Spark.
//!
//! ```sh
//! spark-render --pipeline pipeline.yaml --step w-minutes --check-run sample.ndjson --python spark/bin/python
//! ```
//!
//! # Names
//! Names and texts from the document never become code. The job reads secrets when it starts, from where the
//! document says. On Kubernetes, they come from a Secret with the name of the job; its keys are the names of
//! the variables, or `kafka` for a file. Kafka settings are those of librdkafka, and are translated for the
//! Java client.
//!
//! # Kubernetes
//! You need no operator. The manifest has a Deployment, or with `--once` a Job, for the driver, which starts
//! the executors. The checkpoint must be on storage that all pods can write to, such as s3a: or a shared file
//! system.
//!
//! # Exit status
//! 0 rendered, or the results are equal; 1 the results differ; 2 invalid document, no such step, or a step
//! that Spark cannot run; 3 a file could not be written, or Spark failed.

// `Step` validates a window step and builds the job's configuration. `render` and `kubernetes` turn it into
// the job, the submit script and the manifest. `check` compares the job's results with those of stream-agg's
// engine.
mod check;
mod kubernetes;
mod render;
mod step;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Context, Input, Out};
use files::Attributes;
use records::FileRecord;

use crate::render::SubmitOptions;
use crate::step::Step;

#[derive(Parser)]
struct Args {
    /// Pipeline document
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    /// Name of the window step
    #[arg(long, value_name = "NAME")]
    step: String,
    /// File to print
    #[arg(long, value_name = "KIND", default_value = "job")]
    file: FileKind,
    /// Write all files to DIR
    #[arg(long, value_name = "DIR", conflicts_with_all = ["file", "json"])]
    out: Option<PathBuf>,
    /// Print all files as records
    #[arg(long, conflicts_with = "file")]
    json: bool,
    /// Rule for late rows
    #[arg(long, value_name = "RULE", default_value = "row")]
    late: LateRule,
    /// Unit of numeric times, counted since 1970
    #[arg(long, value_name = "UNIT")]
    time_unit: Option<TimeUnit>,
    /// Version of Spark
    #[arg(long, value_name = "VERSION", default_value = "4.2.0", value_parser = parse_spark_version)]
    spark: String,
    /// Where the job stores its checkpoint [default: below /var/lib/bareplane]
    #[arg(long, value_name = "URL")]
    checkpoint: Option<String>,
    /// Container image on Kubernetes [default: apache/spark:VERSION-python3]
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// Number of executors on Kubernetes
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    executors: u32,
    /// Exit at the end of the topics
    #[arg(long)]
    once: bool,
    /// Compute the rows of FILE with Spark and with stream-agg, and show differences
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

fn parse_spark_version(text: &str) -> Result<String, String> {
    let parts: Vec<_> = text.split('.').collect();
    let is_number =
        |part: &&str| (1..=4).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_valid = parts.len() == 3 && parts.iter().all(is_number) && parts[0] == "4";
    if is_valid { Ok(text.to_owned()) } else { Err(format!("`{text}` is not a version such as 4.2.0")) }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let mut document = args.pipeline.parse_document(pipeline::parse)?;
    if let Some(kafka) = &mut document.kafka {
        if kafka.takes_platform_login() {
            kafka.login = args.platform.kafka_login(pipeline::KafkaLogin::new)?;
        }
        kafka.brokers = args.platform.kafka_brokers(&kafka.brokers)?;
    }
    for pipeline::Warning { path, message: reason, hint, steps } in document.warnings() {
        if steps.contains(&args.step) {
            cli::warn_with_hint(format!("{path}: {reason}"), hint);
        }
    }
    let step =
        Step::new(&document, &args.step, args.late, args.time_unit, &format!("reading {}", args.pipeline))?;
    if let Some(sample) = &args.check_run {
        let native_results = check::run_native(&step, args.time_unit, sample)?;
        let spark_results =
            check::run_spark(&step, &render::job(&step), &args.python, sample, *args.timeout)?;
        let differences = check::differences(&step, &native_results, &spark_results);
        differences.iter().try_for_each(|difference| out.emit(difference))?;
        return Ok(Answer::from(differences.is_empty()));
    }
    let default_checkpoint = format!("file:/var/lib/bareplane/{}", step.name);
    let default_image = format!("apache/spark:{}-python3", args.spark);
    let options = SubmitOptions {
        spark_version: &args.spark,
        checkpoint: args.checkpoint.as_deref().unwrap_or(&default_checkpoint),
        image: args.image.as_deref().unwrap_or(&default_image),
        executors: args.executors,
        should_run_once: args.once,
    };
    let render_file = |kind: FileKind| match kind {
        FileKind::Job => ("py", "0755", render::job(&step)),
        FileKind::Submit => ("sh", "0755", render::submit_script(&step, &options)),
        FileKind::Kubernetes => ("yaml", "0644", kubernetes::manifest(&step, &options)),
    };
    if args.out.is_none() && !args.json {
        out.write(render_file(args.file).2.as_bytes())?;
        return Ok(Answer::Yes);
    }
    for (extension, mode, content) in [FileKind::Job, FileKind::Submit, FileKind::Kubernetes].map(render_file)
    {
        let file_name = format!("{}.{extension}", step.name);
        let Some(dir) = &args.out else {
            let sha256 = files::sha256_hex(content.as_bytes());
            let path = format!("/etc/bareplane/spark/{file_name}");
            out.emit(&FileRecord { node: None, path, mode: mode.to_owned(), sha256, content })?;
            continue;
        };
        let path = dir.join(file_name);
        let context = format!("writing {}", path.display());
        std::fs::create_dir_all(dir).context(&context)?;
        let mode = u32::from_str_radix(mode, 8).unwrap_or(0o644);
        files::replace(&path, content.as_bytes(), &Attributes::mode(mode)).context(context)?;
    }
    Ok(Answer::Yes)
}
