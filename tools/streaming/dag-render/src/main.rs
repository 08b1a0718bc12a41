//! Renders the Airflow DAG of a pipeline.
//!
//! From the pipeline document, it creates one Python file for Airflow 3. The DAG has a task for each source,
//! window step and sink, and for the checks before and after. A task runs after those that write its topics.
//! The same document always gives the same file.
//!
//! To render a DAG, and to check in CI that the file is up to date:
//!
//! ```console
//! $ dag-render --out shop.py pipeline.yaml && sed -n 1p shop.py
//! """The pipeline shop, for Airflow 3.
//! $ dag-render --check shop.py pipeline.yaml && echo the same
//! the same
//! $ grep -c '"id": ' shop.py
//! 12
//! ```
//!
//! # Retries
//! Tasks that end with status 3, or by a signal, are retried up to `retries` times. The first pause is
//! `delay`; each further one is `backoff` times as long (Airflow adds a random part). Statuses 1, 2, 126 and
//! 127 fail the task at once. Spark tasks are retried after any failure. A task that runs longer than
//! `timeout` is stopped.
//!
//! # One at a time
//! A task never runs twice at the same time: it locks its state folder, and its programs stop when the worker
//! dies. If it runs on two machines, the newer run of a source or window replaces the older one.
//!
//! # Schedule
//! `cron` and `timezone` come from the document. When you unpause a DAG, Airflow runs the latest scheduled
//! time since `--start`, even without `catchup`.
//!
//! # Nothing lost
//! If a program of a source fails, the next try repeats its rows, and they are in the topic once. The same
//! holds for key-value stores; to write everything there again, remove the task's `.state` file in the
//! `--state` folder. Change capture never ends, so it is not part of the DAG: run it as a service. The check
//! of a lake fails until the lake has its first file. Change records are applied by key-value stores, by
//! warehouses with `mode: merge`, and by Iceberg lakes with a `key`. You get a message if another step reads columns
//! from them, since its task will fail, or if their topic has several partitions and no key.
//!
//! # Retention
//! A lake with `retain` gets the task `expire.NAME`, which runs after the lake's check and its warehouses.
//! Compaction is not part of the DAG: run `lake-sink --compact` daily.
//!
//! # On the workers
//! Each worker needs the commands on its PATH, the document at `--document`, and the environment variables
//! that the document names. The file contains no secrets, and importing it needs neither a database nor the
//! network. Steps with `engine: spark` run the files that spark-render(1) wrote to `--spark`.
//!
//! # Exit status
//! 0 rendered, or the file of `--check` is up to date; 1 the file differs; 2 invalid document, or a step that
//! cannot be scheduled; 3 the file could not be written.

// `steps` derives the tasks, their commands and their dependencies from the pipeline. `render` writes them as
// Python variables above the fixed code in `templates/dag.py`.
mod steps;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error, Input, Out};
use files::Attributes;
use pipeline::{Mode, Pipeline};
use records::FileRecord;
use serde_json::{Value, json};

use crate::steps::{Step, WorkerPaths};

#[derive(Parser)]
struct Args {
    /// Pipeline document; standard input if `-`
    #[arg(value_name = "FILE", default_value = "-")]
    pipeline: Input,
    /// Write to FILE instead of standard output
    #[arg(long, value_name = "FILE", conflicts_with = "json")]
    out: Option<PathBuf>,
    /// Print the file as a JSON record
    #[arg(long)]
    json: bool,
    /// Compare with FILE; exit with status 1 if it differs
    #[arg(long, value_name = "FILE", conflicts_with_all = ["out", "json"])]
    check: Option<PathBuf>,
    /// Path of the document on the workers [default: /etc/bareplane/PIPELINE.yaml]
    #[arg(long, value_name = "FILE")]
    document: Option<String>,
    /// State folder on the workers [default: /var/lib/bareplane/PIPELINE]
    #[arg(long, value_name = "DIR")]
    state: Option<String>,
    /// Folder with the files of spark-render on the workers
    #[arg(long, value_name = "DIR", default_value = "/etc/bareplane/spark")]
    spark: String,
    /// First day of the schedule; with `catchup`, runs missed since then are made up for
    #[arg(long, value_name = "DATE", default_value = "2026-01-01", value_parser = parse_start_date)]
    start: String,
}

/// The Python code of the DAG, which follows the rendered variables.
const DAG_TEMPLATE: &str = include_str!("../templates/dag.py");

/// The size limit of the file that `--check` reads.
const MAX_DAG_BYTES: u64 = 16 << 20;

fn parse_start_date(text: &str) -> Result<String, String> {
    let digit_pattern = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
    let (month, day) = (text.get(5..7).unwrap_or_default(), text.get(8..10).unwrap_or_default());
    let is_valid =
        digit_pattern.eq(*b"0000-00-00") && ("01"..="12").contains(&month) && ("01"..="28").contains(&day);
    if is_valid {
        Ok(text.to_owned())
    } else {
        Err(format!("`{text}` is not a day such as 2026-01-28; only days 1 to 28 are allowed"))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let pipeline = args.pipeline.parse_document(pipeline::parse)?;
    let errors = steps::validate(&pipeline);
    if !errors.is_empty() {
        return Err(Error::invalid_all(format!("reading {}", args.pipeline), errors));
    }
    for source in pipeline.sources.iter().filter(|source| source.mode == Mode::Cdc) {
        cli::warn(format!(
            "{} captures changes and never ends, so it cannot be a task; run it as a service",
            source.name
        ));
    }
    for pipeline::Warning { path, message: reason, hint, .. } in
        pipeline.warnings().into_iter().chain(pipeline.change_conflicts())
    {
        cli::warn_with_hint(format!("{path}: {reason}"), hint);
    }
    let name = &pipeline.name;
    let (default_document, default_state_dir) =
        (format!("/etc/bareplane/{name}.yaml"), format!("/var/lib/bareplane/{name}"));
    let paths = WorkerPaths {
        document: args.document.as_deref().unwrap_or(&default_document),
        state_dir: args.state.as_deref().unwrap_or(&default_state_dir),
        spark_dir: &args.spark,
    };
    let content = render(&pipeline, &steps::build(&pipeline, &paths), paths.state_dir, &args.start);
    if let Some(path) = &args.check {
        let existing_dag = files::read(path, MAX_DAG_BYTES).context(format!("reading {}", path.display()))?;
        return Ok(Answer::from(existing_dag == content.as_bytes()));
    }
    match &args.out {
        Some(path) => {
            let context = format!("writing {}", path.display());
            files::replace(path, content.as_bytes(), &Attributes::mode(0o644)).context(context)?;
        }
        None if args.json => {
            let (path, sha256) =
                (format!("/etc/bareplane/dags/{name}.py"), files::sha256_hex(content.as_bytes()));
            out.emit(&FileRecord { node: None, path, mode: "0644".to_owned(), sha256, content })?;
        }
        None => out.write(content.as_bytes())?,
    }
    Ok(Answer::Yes)
}

fn render(pipeline: &Pipeline, steps: &[Step], state_dir: &str, start: &str) -> String {
    let name = &pipeline.name;
    let to_python = |value: &Value| quoting::python_literal(value, 0);
    let schedule = to_python(&schedule(pipeline, start));
    let steps = to_python(&steps.iter().map(Step::to_json).collect());
    let (name_literal, state_dir) = (quoting::python_string(name), quoting::python_string(state_dir));
    format!(
        "\"\"\"The pipeline {name}, for Airflow 3.\n\nRendered by dag-render: change the document, not this file. \
         What the document says stands in\nthese variables alone; below them all DAGs are the same.\n\"\"\"\n\n\
         NAME = {name_literal}\nSTATE = {state_dir}\nSCHEDULE = {schedule}\nSTEPS = {steps}\n\n{DAG_TEMPLATE}"
    )
}

/// Returns the `SCHEDULE` variable. A pipeline without a schedule runs only when it is triggered.
fn schedule(pipeline: &Pipeline, start: &str) -> Value {
    let seconds = |span: pipeline::Span| json!(span.ms.div_ceil(1000).max(1));
    match &pipeline.schedule {
        Some(schedule) => json!({
            "cron": schedule.cron,
            "timezone": schedule.timezone,
            "start": start,
            "catchup": schedule.catchup,
            "max_active": schedule.max_active,
            "retries": schedule.retries,
            "delay_s": seconds(schedule.delay),
            "backoff": schedule.backoff,
            "timeout_s": seconds(schedule.timeout),
        }),
        None => json!({
            "cron": null, "timezone": "UTC", "start": start, "catchup": false, "max_active": 1,
            "retries": 3, "delay_s": 30, "backoff": 2, "timeout_s": 1200,
        }),
    }
}
