//! Compares the copies of a database with their source.
//!
//! For each table of a capture and each of its sinks, it reads all rows of both sides, and compares their number and
//! a checksum. The source's rows are cleaned first. If they differ, it names the keys.
//!
//! To compare all copies, and one table in one sink:
//!
//! ```sh
//! $ copy-diff --format text pipeline.yaml
//! $ copy-diff --step warehouse --table orders pipeline.yaml
//! ```
//!
//! The document needs a capture; see db-capture(1):
//!
//! ```console
//! $ copy-diff pipeline.yaml || echo "status $?"
//! copy-diff: reading the pipeline: no such sink copies a capture or a query over tables
//! hint: bareplane init pipeline --url DATABASE writes a document with one
//! status 2
//! ```
//!
//! # A database in use
//! A copy is always a little behind. So a table that differs is read again, and its copy gets the time of `--wait` to
//! catch up. Rows that change at the source meanwhile are counted, but not compared. Under Airflow, give it more than the
//! time between two runs. This needs about 300 bytes of memory for each row of that table.
//!
//! # Continuous comparison
//! `--follow` is the step that a capture's `verify` adds. It compares ranges of 100,000 keys, and pauses so that it reads the
//! database in `load_percent` of the time. A table whose key does not start with an integer or a UUID is one range. Memory does not
//! grow with a range: its keys go to temporary files. The progress is in the capture's state topic.
//!
//! A key that has changed since the copy was read is left out. db-capture reads the other differing keys again, and publishes
//! the rows that are still wrong. kafka-lag then names them as `copy-differs`, until a whole comparison finds no difference.
//! Tables that only snapshots copy are not compared, since they lag by design.
//!
//! # Results of queries
//! For a query over tables, each store is compared with the query's topic, up to the offsets that its step has applied. Both sides
//! are held in memory. The finding `results-equal` tells whether that topic equals a fresh computation: the job compares them once
//! a day, and whenever someone else has written to the topic. dag-render(1) adds a daily task `verify.SINK.results`.
//!
//! # Values
//! Numbers and times are compared by their value, and JSON without the order of its keys. A value that a copy cannot
//! hold equals its substitute: a zero date, or NaN in a decimal, equals null, and a time outside the years 1 to 9999
//! equals the nearest day inside. A rounded number is a difference. Columns that only the copy has are ignored. In a table
//! without a key, the whole row counts as one. At most 20 keys of each kind are named.
//!
//! # Exit status
//! 0 all copies equal their source; 1 one differs, or could not be read; 2 invalid argument or document; 3 Kafka or a
//! database is unavailable: try again.

// `source` reads the rows of a table, and `compare` finds the keys that differ. `follow` compares range by range, through a `Spill`.
// `results` compares the results of queries.

mod compare;
mod follow;
mod results;
mod source;
mod spill;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use capture_stream::{Decision, Selection, State, Stream};
use clap::Parser;
use cli::{Answer, Context, Error, Input, Out};
use copies::Store;
use lake_options::Access;
use pipeline::{Sink, Span};
use process::StopSignal;
use records::{Finding, Rule, Severity, Status};

use crate::results::Comparer;
use crate::source::{Database, SourceTable};

#[derive(Parser)]
struct Args {
    /// Pipeline document
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    /// Compare only the copies of this sink, capture or query
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
    /// Compare only this table; may be repeated
    #[arg(long, value_name = "TABLE")]
    table: Vec<String>,
    /// How long a copy that differs may take to catch up [default: the sink's commit interval and 10s]
    #[arg(long, value_name = "TIME")]
    wait: Option<Span>,
    /// Compare all the time, as the capture's `verify` says, and have wrong rows copied again
    #[arg(long, conflicts_with_all = ["table", "wait"])]
    follow: bool,
    /// When to end --follow [default: when a signal comes]
    #[arg(long, value_name = "POSITION", requires = "follow")]
    until: Option<Until>,
    #[command(flatten)]
    brokers: kafka_options::BrokerArgs,
    #[command(flatten)]
    aws: aws_options::AwsArgs,
    #[command(flatten)]
    catalog: lake_options::CatalogArgs,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Until {
    /// Once no range is due, the budget is spent, or five minutes have passed.
    End,
}

const EQUAL: Rule =
    Rule::new("copy-diff", "copy-equal", Severity::High, "a copy must have the rows of its source");
/// The status of an error that no retry ends. Such an error concerns one copy, so the others are still compared.
const PERMANENT_ERROR_STATUS: u8 = 2;
/// The time that a change may take, besides the sink's commit interval.
const TRANSIT_TIME: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let pipeline = pipeline_options::read(&args.pipeline)?;
    let is_selected = |sink: &&Sink| {
        sink.capture().is_some_and(|capture| {
            args.step.as_deref().is_none_or(|step| step == capture || step == sink.name())
        })
    };

    let mut results = results::select(&pipeline, args.step.as_deref());
    if results.is_empty() && !pipeline.sinks.iter().any(|sink| is_selected(&sink)) {
        return Err(Error::invalid(
            "reading the pipeline",
            "no such sink copies a capture or a query over tables",
        )
        .hint("bareplane init pipeline --url DATABASE writes a document with one"));
    }

    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(args.brokers.deadline()));
    let stop = Arc::new(stop.context("catching signals")?);
    let access =
        Access { aws: &args.aws, catalog: &args.catalog, spool_dir: std::env::temp_dir(), stop: &stop };
    if args.follow {
        let capture = Stream::find_capture(&pipeline, args.step.as_deref())?;
        let signal = Arc::clone(&stop);
        let connection =
            args.brokers.connection(pipeline.kafka.as_ref())?.with_stop_check(move || signal.is_requested());
        return follow::run(&Stream::new(&pipeline, capture, connection)?, args, &access, &stop)
            .map(|()| Answer::Yes);
    }

    let mut is_equal = true;
    let mut compared = Vec::new();
    for sink in pipeline.sinks.iter().filter(is_selected) {
        let capture = Stream::find_capture(&pipeline, sink.capture())?;
        let stream = Stream::new(&pipeline, capture, args.brokers.connection(pipeline.kafka.as_ref())?)?;
        let settings = &pipeline.databases[&capture.from];
        let database = Database::new(&settings.url, settings.password.as_ref(), &stop)?;
        let pair =
            Pair { state: stream.read_state()?, copy: open_store(sink, &access)?, stream, database, sink };
        let State { source, tables, .. } = &pair.state;
        let selection = Selection::new(capture, &pair.database.relations()?, &source.hidden, tables);

        for (table, decision) in &selection.tables {
            if matches!(decision, Decision::LeaveOut(_))
                || !args.table.is_empty() && !args.table.contains(table)
            {
                continue;
            }
            is_equal &= out.emit_findings([pair.compare(table, &selection, args, &stop)?])? == Answer::Yes;
            out.flush()?;
            compared.push(table.clone());
        }
    }

    results.retain(|(_, topic)| args.table.is_empty() || args.table.contains(topic));
    if !results.is_empty() {
        let connection = &args.brokers.connection(pipeline.kafka.as_ref())?;
        let cluster = &connection.cluster().context("connecting to Kafka")?;
        let comparer = Comparer {
            pipeline: &pipeline,
            path: &args.pipeline.to_string(),
            connection,
            cluster,
            access: &access,
        };
        is_equal &= out.emit_findings(comparer.findings(&results)?)? == Answer::Yes;
        compared.extend(results.iter().map(|(_, topic)| (*topic).clone()));
    }

    match args.table.iter().find(|name| !compared.contains(name)) {
        Some(name) => Err(Error::invalid("reading --table", format!("no capture has a table {name}"))),
        None if compared.is_empty() => {
            Err(Error::invalid("reading the database", "`tables` selects no table"))
        }
        None => Ok(Answer::from(is_equal)),
    }
}

fn open_store(sink: &Sink, access: &Access) -> cli::Result<Store> {
    Store::open(sink, access.stop, |lake| access.open_step(lake))?
        .ok_or_else(|| Error::invalid(sink.name(), "only lakes and PostgreSQL can be compared"))
}

/// A source and one of its sinks.
struct Pair<'a> {
    stream: Stream<'a>,
    state: State,
    database: Database,
    sink: &'a Sink,
    copy: Store,
}

impl Pair<'_> {
    fn compare(
        &self,
        table: &str,
        selection: &Selection,
        args: &Args,
        stop: &StopSignal,
    ) -> cli::Result<Finding> {
        let target = format!("{}/{table}", self.sink.name());
        if let Some(Decision::Withhold(problem)) = selection.tables.get(table) {
            let finding = EQUAL.finding(&target, Status::Fail).with_current(&problem.message);
            return Ok(Finding { fix: problem.fix.clone(), ..finding });
        }

        let Some(state) = self.state.tables.get(table).filter(|state| state.snapshot > 0) else {
            let fix = Some("kafka-lag names the reason".to_owned());
            return Ok(Finding {
                fix,
                ..EQUAL.finding(&target, Status::Fail).with_current("it has not been published")
            });
        };

        let wait =
            args.wait.map_or(Duration::from(self.sink.commit_interval()) + TRANSIT_TIME, Duration::from);
        let pause = || {
            if stop.sleep(wait) {
                Err(Error::unavailable("waiting for the copy", stop.reason()))
            } else {
                Ok(())
            }
        };

        let mut rules = selection.rules(table).clone();
        args.pipeline.locate_secrets(&mut rules);
        let outcome = SourceTable::open(&self.database, table, rules, state).and_then(|source| {
            compare::compare(
                &source.cleaned_columns,
                &|on_row| source.read(None, on_row),
                &|on_row| self.copy.read(&state.topic, None, on_row),
                pause,
            )
        });

        let finding = match outcome {
            Ok(outcome) => EQUAL
                .pass_if(&target, outcome.is_equal)
                .with_current(outcome.copy)
                .with_expected(outcome.source),
            Err(error) if error.status() == PERMANENT_ERROR_STATUS => {
                EQUAL.unknown(&target, &error.to_string())
            }
            Err(error) => return Err(error),
        };

        let fix = if finding.is_failing() {
            Some(capture_stream::resnapshot_command(self.stream.capture, table, &args.pipeline.to_string()))
        } else {
            None
        };
        Ok(Finding { fix, ..finding })
    }
}
