//! Publishes the tables of a database to Kafka.
//!
//! It runs a capture of the pipeline document: one process, with one replication slot or binlog connection. Each table
//! gets a topic, with all its rows and then every change. lake-sink(1) and warehouse-load(1) keep copies of them,
//! kafka-lag(1) checks all these steps, and copy-diff(1) compares the rows.
//!
//! To see whether the database allows it and what it publishes, to run it, and to copy a table again:
//!
//! ```sh
//! $ db-capture check --pipeline pipeline.yaml
//! $ db-capture run --pipeline pipeline.yaml
//! $ db-capture resnapshot --pipeline pipeline.yaml --table orders
//! ```
//!
//! The document needs a capture:
//!
//! ```console
//! $ db-capture check --pipeline pipeline.yaml || echo "status $?"
//! db-capture: reading the pipeline: it has no `captures`
//! hint: bareplane init pipeline --url DATABASE writes a document with one
//! status 2
//! ```
//!
//! # The database
//! URLs, values and the settings of the server are those of db-extract(1). New tables are found within ten seconds.
//!
//! In PostgreSQL, the slot and the publication are named `bareplane_PIPELINE_STEP`. If the user owns the tables, the
//! step adds them to the publication, except those without a replica identity, whose updates would then fail. Otherwise an
//! administrator creates the publication. A capture that gets a new name and keeps its `prefix` continues with both. The slot of
//! a removed one keeps the log for ever, so kafka-lag fails until `kafka-topics apply --remove` has dropped it.
//!
//! The step never counts as a synchronous standby. If `synchronous_standby_names` has `*` or its `application_name`, it
//! polls the slot. One idle connection waits for a shutdown, so that the stream ends within seconds, whatever is unread.
//!
//! A table is stopped if row security hides rows from the user, or if only snapshots could copy it and would show rows or
//! columns that the publication leaves out. So is one with a value that is not UTF-8, in a database with `SQL_ASCII`.
//!
//! A table whose changes are not all in the log is copied whole instead, after `every` and in each run with `--until`.
//! This concerns a table without a key, an unlogged or unpublished one, and in `MySQL` one that an XA transaction or
//! a foreign key to another database changes. `check` and kafka-lag name each with its remedy. `mode: snapshot` treats all tables so.
//!
//! `MySQL` before 9.6 and `MariaDB` do not log what `ON DELETE CASCADE` and the like do to a table. Its own changes are
//! read from the log. After a delete in a parent, or an update of a referenced column, it is also copied again: after a
//! pause of 19 times its last snapshot, at most `every`. Until then its copies keep the rows that the action has changed.
//!
//! # Names
//! The entries of `tables` and `rules`, and the columns of rules, are compared with the database at the start and whenever it
//! changes. One that matches nothing gets a warning. If it was to hide something, the tables that it may mean are stopped;
//! bareplane-pipeline(5) has the details.
//!
//! If the name of an exclusion, or of `rules` that hide something, resembles no table, it may mean any that a pattern selects.
//! The first run then publishes nothing, and ends with status 2; `check` fails with the finding `first-run`. To exclude a
//! table that is created later, write a pattern, such as `!payroll*`.
//!
//! `check` prints a finding `table` for each table, with the columns that are published, masked, hashed or left out. It fails
//! for a table that would be stopped. A finding `entry` warns of a name or pattern that matches nothing. `check` does not read
//! the state in Kafka, so only `run` recognizes a renamed table or column.
//!
//! # Migrations
//! - A new column that is null in all rows is added to the copies.
//! - The table is copied again after a new column with a default, a wider type, a time zone for a timestamp, a dropped
//!   column, a removed, attached or rewritten partition, a new cascade, a renamed enum label, a replaced table, or changed `rules`. The copies keep a dropped column, as null.
//! - It is also copied again if a column of the key is dropped, and other columns that it had become the key.
//! - Any other new key, a renamed column, or a type that cannot hold the old values stops that table. Its copies stay as they
//!   are until `resnapshot`. A column that is dropped while another is added counts as renamed.
//! - The copies of a dropped or renamed table keep their rows.
//! - A new table is stopped until a person approves it. So is one with a new or renamed column that would be published,
//!   if its rules hide anything and list no `columns`. A request for its snapshot approves it, if it is made after the
//!   alarm; `resnapshot --waiting` takes all. `on_new_table: publish` ends both waits.
//! - A table is copied again if the key of its `hash` changes. One that the document no longer selects keeps its topic and
//!   its copies, and kafka-lag warns until `kafka-topics apply --remove` has removed them.
//! - If an excluded table is renamed, or one whose rules hide something, it is stopped until the document has its new name.
//!   `MySQL` and `SQLite` have no IDs of tables, so there a new table is stopped if it has the column names of a hidden one, or
//!   appears while one vanishes. So is a detached partition of it, and its shadow table of pt-online-schema-change, gh-ost, LHM, pg-osc or `pg_repack`.
//!
//! All tables are copied again if the slot or the binlog is lost, or the server is restored to an earlier state. One is if a sink finds that messages have expired.
//!
//! # Snapshots
//! They are taken one at a time, while the changes of the other tables flow. If a table's key starts with an integer or a
//! UUID that no rule hides or changes, it is read in chunks of about half a second, each in a transaction of its own. After
//! a restart it continues with the next chunk; its own changes wait in the topic `PIPELINE.STEP.held`. Any other table is
//! read in one transaction, which gives way to a migration that waits for it. That snapshot then starts again, unless the
//! table has a key and its changes are not read from the log.
//!
//! `resnapshot` only needs Kafka; `--stopped` takes all stopped tables. The source acts on it at once, or in its next run. Readers see the old copy until the new
//! one is whole.
//!
//! # Sources
//! An entry of `sources` is a capture of one table, into a declared topic. That topic decides the keys, the partitions and
//! the encoding. With `mode: snapshot` and `incremental`, the values are plain rows. Each JSON message has the header
//! `bareplane.columns`, and `bareplane.json_nulls` lists the columns of a plain row whose null is JSON's, and not SQL's.
//!
//! Where a capture stops a table, a source ends with status 2 and keeps its position; a service waits for the remedy. A
//! source with `mode: cdc` is copied again by itself only if no window or query would count its rows again, and it has no
//! `never_deleted`. Otherwise that takes `resnapshot`, and its snapshot is one Kafka transaction. New rules apply to the
//! next rows. `dedupe` keeps digests of its keys in the state topic, about 30 bytes each, until the next snapshot.
//!
//! A cursor never passes an open transaction; see db-extract(1). The state topic holds its last values, so no rule
//! may hide a text among them. If a cursor on the key feeds a store or a query over the table, the rows behind it are read again in
//! 5 % of the time, up to 2 GiB. After an edit or a delete, the table is then copied again, or kafka-lag fails if that
//! could harm a reader. `never_edited` with `never_deleted` ends this comparison.
//!
//! `--state` imports the file of db-extract once, with the batches that wait beside it. Without a position, a topic that has
//! messages is written only after `resnapshot`.
//!
//! # Cleaning
//! The rules are those of record-clean(1). A jq expression must keep the change record and its columns. A table with `mask`
//! or `hash` publishes only its listed `columns`. Another table that has all these columns may be a backup or a renamed one,
//! so it is stopped until `rules` names it. A new rule does not remove earlier messages from the topic, or earlier snapshots
//! from a lake; `kafka-topics erase` does.
//!
//! # Topics
//! A topic's name is `prefix` and the table's name. It gets a hash if that has other characters than letters, digits, `.`,
//! `_` and `-`, is longer than 54, or is taken. A topic that already has messages is used only after `resnapshot`. Only
//! the first partition is written, exactly once.
//!
//! The values are the `row_change` records of db-extract(1), and the keys are JSON objects. A snapshot starts with a
//! record `t`. `bareplane.columns` has the types and the key, as `db-extract --describe` prints them, and the collations, at the start of a
//! snapshot and after a new column.
//!
//! Each message, also of a source, has the header `bareplane.position`: the step, the ID of the last snapshot, and a
//! number. In each partition, a snapshot starts at the number 0, and its last message adds `end`. Where no row can carry
//! such a mark, as for an empty table, a message with the key `bareplane.mark` and no value does.
//!
//! `TOPIC.reject` gets the rows that a step cannot take, without the columns that rules hide. `PIPELINE.STEP.state` has the positions, so no step needs a disk;
//! do not delete it. A second source replaces the first.
//!
//! # Limits
//! At most 2000 tables; a further one is stopped. A row of more than 16 MiB is rejected. A transaction of the database must be published within
//! Kafka's `transaction.timeout.ms`, here 15 minutes. A warehouse commits the changes of all tables together; a lake cannot.
//!
//! # Exit status
//! 0 a signal ended the run, or all was published apart from the tables that are named as stopped; 1 `check` has failed; 2
//! invalid argument or document, or `auth`, `no_publication`, `slot_exists`; 3 the database or Kafka is unavailable: try again.

// `run` is the loop, which `supervise` connects to its `broker` and its `source`, the database. `check` tells what it would
// do. `admission` decides whether a table may be published, and `publisher` turns records into messages.

mod admission;
mod broker;
mod check;
mod chunks;
mod held;
mod job;
mod publisher;
mod request;
mod run;
#[cfg(test)]
mod simulation;
mod source;
mod supervise;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use capture_stream::Stream;
use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use kafka_options::BrokerArgs;
use process::StopSignal;

use crate::job::Job;
use crate::request::Request;
use crate::supervise::Supervisor;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check that the database allows the capture, and list what it publishes
    Check(StepArgs),
    /// Publish the tables and their changes
    Run(Box<RunArgs>),
    /// Have tables copied again, with the columns and the key that they have now
    Resnapshot {
        /// Table to copy; may be repeated
        #[arg(long, value_name = "TABLE", required_unless_present_any = ["stopped", "waiting"])]
        table: Vec<String>,
        /// Copy all tables that are stopped in the source, except those that wait for approval
        #[arg(long)]
        stopped: bool,
        /// Approve all new tables and columns that wait for it
        #[arg(long)]
        waiting: bool,
        #[command(flatten)]
        step: StepArgs,
    },
}

#[derive(clap::Args)]
struct StepArgs {
    /// Pipeline document
    #[arg(long, value_name = "FILE")]
    pipeline: Input,
    /// Name of the capture, or of a source [default: the only one]
    #[arg(long, value_name = "NAME")]
    step: Option<String>,
    #[command(flatten)]
    brokers: BrokerArgs,
}

#[derive(clap::Args)]
struct RunArgs {
    #[command(flatten)]
    step: StepArgs,
    /// When to end [default: when a signal comes]
    #[arg(long, value_name = "POSITION")]
    until: Option<Until>,
    /// For a source: take over the state file that db-extract has kept for it, if there is one
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    #[command(flatten)]
    registry: kafka_options::schemas::RegistryArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Until {
    /// The end of the log, once all snapshots are taken.
    Now,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let step = match &args.command {
        Command::Check(step) | Command::Resnapshot { step, .. } => step,
        Command::Run(args) => &args.step,
    };
    let pipeline = pipeline_options::read(&step.pipeline)?;
    let source = pipeline.captured_sources().find(|(source, _)| step.step.as_ref() == Some(&source.name));
    let capture = match &source {
        Some((_, capture)) => capture,
        None => Stream::find_capture(&pipeline, step.step.as_deref())?,
    };

    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(step.brokers.deadline()));
    let stop = Arc::new(stop.context("catching signals")?);
    let connect = || {
        let stop = Arc::clone(&stop);
        let mut connection = step.brokers.connection(pipeline.kafka.as_ref())?;
        // Each message of a source repeats the types of its columns.
        if source.is_some() {
            connection = connection.set_default("compression.type", "lz4").context("connecting to Kafka")?;
        }
        Stream::new(&pipeline, capture, connection.with_stop_check(move || stop.is_requested()))
    };

    match (&args.command, &source) {
        (Command::Check(_), None) => check::run(&pipeline, capture, &stop, out),
        (Command::Check(_), Some(_)) => Err(Error::invalid("reading --step", "`check` is for captures")
            .hint("db-extract --describe shows the columns of a source")),
        (Command::Run(args), None) if args.state.is_some() => {
            Err(Error::invalid("reading arguments", "--state is for a source"))
        }
        (Command::Run(args), _) => {
            let stream = connect()?;
            let job = Job {
                pipeline: &pipeline,
                document: &step.pipeline,
                capture,
                first_name: &stream.first_name,
                source: source.as_ref().map(|(source, _)| *source),
                is_bounded: args.until.is_some(),
                state_file: args.state.as_deref(),
                metrics: &args.metrics,
                slice: run::MAX_ROUND,
            };
            Supervisor { job: &job, stream: &stream, registry: &args.registry, stop: &stop }.run()?;
            Ok(Answer::Yes)
        }
        (Command::Resnapshot { table, stopped, waiting, .. }, _) => {
            let stream = connect()?;
            let request = Request { named: table, has_stopped: *stopped, has_waiting: *waiting };
            let tables = match &source {
                Some((source, _)) => request.source_table(&stream, &source.table)?,
                None => request.tables(&stream)?,
            };
            request::submit(&stream, &tables)
        }
    }
}
