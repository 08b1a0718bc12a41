//! Writes rows to a lake of Iceberg tables.
//!
//! It reads one JSON object a line, a CSV, TSV, Parquet or Avro file, or Kafka topics. Each topic is an Apache Iceberg
//! table (format version 2), which Spark, Trino, Athena and `PyIceberg` read. It prints a record for each file added.
//!
//! To load a file, with a partition for each day:
//!
//! ```console
//! $ lake-sink --topic payments --lake file:lake --partition 'dt=day(ts)' --in payments.ndjson
//! {"record":"lake-file","file":"payments/data/dt=2026-01-01/[..].parquet","rows":5,"bytes":[..],"topic":"payments","partition":"0","first_offset":0,"last_offset":4,"commit":1}
//! ```
//!
//! Loading the same file again adds nothing:
//!
//! ```console
//! $ lake-sink -v --topic payments --lake file:lake --partition 'dt=day(ts)' --in payments.ndjson
//! lake-sink: 5 in = 0 written + 5 held already + 0 rejected
//! ```
//!
//! To load the output of another command, with the settings of the pipeline document:
//!
//! ```sh
//! $ stream-agg … | lake-sink --pipeline pipeline.yaml --step lake --topic P
//! ```
//!
//! # Offsets
//! Rows are numbered from 0. After a crash, start lake-sink again with the same input: it continues where the
//! lake ends, and no row is there twice. `--source` names the input. If the lake already has an input with
//! this name and any of its rows differs, the run is refused. Give each input its own name, such as its date. `--append` adds
//! the rows after the existing ones instead, and adds them again if you repeat the run. Two such runs at once both
//! store their rows, or one ends with status 3. In
//! `db-extract --into`, you need neither: each batch is added once, in one commit.
//!
//! With `--messages`, each line is a Kafka message as kafka-relay(1) prints it. Topic, partition and offset
//! come from the message, and its value is the row. Rows are taken out of Kafka Connect's `{schema, payload}`.
//!
//! `--in topic:P` reads a Kafka topic, from where the lake ends. It reads only committed messages, and needs
//! no consumer group. It runs until a signal arrives; with `--until end`, it ends when it has read all
//! messages that were there at the start.
//!
//! Runs with the same `--group` share the partitions. The lake still decides where each starts; the group's offsets only
//! tell kafka-lag(1) what has been read. With `--until end`, a run reads all partitions, and sets them at its end. A
//! topic with a key or with snapshots is not shared: the run that gets its first partition reads all.
//!
//! With `--schema-registry`, Avro and Protobuf messages are decoded, and their schemas give the types.
//!
//! A topic that was deleted and created again is refused. It is recognized by its ID, or by the last message
//! that the lake has. With `--messages`, it is recognized by an offset that comes again with another message.
//!
//! # Steps of a pipeline
//! With `--pipeline`, what a topic holds decides how it is stored. Events are appended. Changes, edited rows and the
//! revisions of windows are applied by their key, which for a window may have nulls. The step's `key` wins.
//!
//! A snapshot of a source replaces the table in one commit, once it has ended in all partitions. It may be empty, and
//! may bring other columns or another key. Until then it changes nothing, and that is no failure. Expired messages are
//! no gap if a snapshot starts after them. Of a source with `mode: snapshot`, the messages of releases up to 0.3.0 are
//! skipped, unless the step has a `key`.
//!
//! A step that reads topics writes bad rows to `TOPIC.reject`, and goes on. Its group has their number since the last
//! snapshot, for which kafka-lag(1) raises an alarm.
//!
//! # Columns
//! `--row-schema FILE` defines the columns, a JSON object of names and types: bool, int, double,
//! decimal(P,S), string, timestamp, date, json. By default, they are the columns of the lake. A new column
//! gets the type that its source declares, as a Parquet file or `db-extract --into` does, if the values fit
//! it. Otherwise the type is found from the first 10000 rows, or from the first value of a column that is null
//! in all of them. Values of mixed types, nested values and numbers of more than 38 digits are stored as JSON.
//! Numbers with up to 12 decimal places are decimals. Missing fields are null.
//!
//! Columns adapt to later rows: new fields become new columns, whole numbers become decimals, and decimals
//! get more digits. A column that outgrows 38 digits becomes a double if that changes none of its numbers, unless
//! its source declares a decimal.
//! It becomes text only if `--row-schema`, `--column-type`, a database or a message's schema says so, and the type of
//! a key or partition column never changes. Rows that do not fit are rejected. With `--row-schema`, so are rows with an unknown
//! field.
//!
//! The existing columns decide how a CSV file is read: digits keep their spelling in a text column, and a word among
//! numbers is a bad row. Without `--row-schema`, `7` also fits a text column, and `"7"` a numeric one.
//!
//! A value that no column can hold makes a bad row too. Only where `--reject` or `TOPIC.reject` keeps the original does the
//! table get the row with a substitute. Infinite times become 0001-01-01 or 9999-12-31; zero dates, and NaN in a decimal, null.
//! From a database, a number with too many digits is rounded, and one that is too large or of another type is null; to
//! keep them, let record-clean(1) cast the column to text from the start. The substitute for a time from a database, or for
//! that of a `day` or `hour` partition, lacks the digits below a microsecond.
//!
//! # Tables
//! A table's name is the topic's in lowercase, with `_` for `.` and `-`. Rows are committed at `--roll-bytes`, at
//! `--roll-age`, and at the end. A commit is one snapshot, which has its offsets. `--check` compares the current one with
//! the files. To query the lake, use lake-query(1).
//!
//! `--catalog glue` or `--catalog URL` keeps the tables in the AWS Glue Data Catalog or a REST catalog, whose URL
//! may have the parameters `warehouse`, `scope` and `oauth2-server-uri`. A new table is then placed at
//! `URL/NAMESPACE.TABLE-UUID`, and `--namespace a.b` is a nested one. The settings and S3 credentials that a REST
//! catalog hands out are used; remote signing is not. Without a catalog, a table is the folder `URL/TABLE`, and cannot
//! be moved.
//!
//! `--partition` is `FIELD`, `NAME=FIELD`, `NAME=day(FIELD)` or `NAME=hour(FIELD)`, with times in UTC. It is hidden
//! partitioning: queries filter by the column itself. Another value applies to new files. Without it a table keeps its
//! own, unless a step of a pipeline has lost its `partition`.
//!
//! New columns and more digits before the point change only the schema.
//! Any other new type replaces the column, and rewrites the table in the same commit; a key or partition column
//! cannot do that. A column without a declared type appears with its first value. Other engines may rename and
//! drop columns.
//!
//! A new column is a list, struct, map, UUID or timestamp without a zone if its source declares one, the first values
//! fit, and there is no `--row-schema`. Other nested values are JSON text. A struct gains the members of later rows. If
//! the source sends a value that a nested column cannot hold, such as an array of two dimensions, the column becomes
//! JSON. In rows, bytes are Base64, and a map is an object.
//!
//! After a rollback, the table has the offsets of that snapshot: a file or topic is read again from there. If a column
//! got another type in between, run `--compact` before other engines read the table. Under `--into`, a table that
//! lacks earlier batches is refused until `db-extract --resnapshot`; `BAREPLANE_ACCEPT_GAPS=1` continues without them.
//!
//! # Maintenance
//! Run `--compact` and `--expire` daily. Without `--topic` they leave out tables that other programs have created.
//! `--compact` merges small files and applies deletes. `--expire` removes snapshots that are older than
//! `--retain`, but no current row. A file that no snapshot lists is removed after three days, and only if its name has
//! the table's mark. Earlier releases did not mark files, so theirs are counted and kept.
//!
//! With `--expire-rows`, or the step's `expire_rows`, `--expire` also removes the files whose rows are older: by their
//! `day` or `hour` partition, or else by the time of their commit. Compaction then merges only files of about the same
//! age. It is refused for a copy of a table, and for a table with a key but no such partition.
//!
//! ```console
//! $ lake-sink --topic payments --lake file:lake --in payments.ndjson --append >files
//! $ lake-sink --lake file:lake --compact
//! {"record":"lake-maintenance","topic":"payments","replaced_files":2,"written_files":1,"expired_files":0,"expired_rows":0,"purged_files":0}
//! $ lake-sink --lake file:lake --expire --expire-rows 90d --at 2026-06-01T00:00:00Z
//! {"record":"lake-maintenance","topic":"payments","replaced_files":0,"written_files":0,"expired_files":1,"expired_rows":10,"purged_files":0,"expired_snapshots":0}
//! ```
//!
//! A new table keeps 10 metadata files, its last 200 snapshots, and the first snapshot of each earlier hour. The
//! properties `write.metadata.previous-versions-max` and `bareplane.history.recent-snapshots` set these numbers. Set them
//! on an older table that gets many commits; without the second, only `--expire` removes snapshots. In a table with a
//! key, every sixteenth commit also merges files below 4 MiB.
//!
//! # Parquet lakes
//! Releases up to 0.3.0 wrote Parquet files with a log in `_log`. lake-sink refuses to work on a topic of such a lake
//! until it is converted. Stop its writers, and run one of:
//!
//! ```sh
//! lake-sink --in lake:s3://data/lake
//! lake-sink --in lake:s3://data/lake --pipeline pipeline.yaml --step lake
//! lake-sink --in lake:s3://data/lake --lake s3://data/tables --catalog glue --namespace shop
//! ```
//!
//! This copies each topic into a table, at the same URL unless another is given. Writers and warehouses then continue at
//! the same offsets. A killed run continues when it is repeated. Change records are applied, by the document's key or by
//! `--key`. Nothing of the old lake is changed; remove it once the warehouses have loaded it. If an earlier release adds
//! rows to it afterwards, the topic is refused again, until the same command has added those too.
//!
//! # Changes
//! A table with a key follows its source, by the same rules as warehouse-load(1) and nosql-put(1). The inserts,
//! updates, deletes and truncates of db-extract(1) and Debezium are applied in the order of the source's log, and so are
//! flattened changes and tombstones. A change that is older than its row counts as held already. A plain row replaces
//! the one with its key.
//!
//! ```sh
//! db-extract --url postgres://app@db/shop --table orders --mode cdc --slot orders --state orders.state --into 'lake-sink --topic orders --lake s3://data/tables'
//! ```
//!
//! `--key` names the key of a new table. Without it, the table takes the key of `db-extract --mode cdc --into`, and
//! follows when that changes. With another key than its source, the run ends with `schema_changed` before two rows
//! would become one. So it does when Debezium's messages get another key. Without any key, the rows of inserts are
//! appended, and an update or a delete is refused.
//!
//! A second snapshot of Debezium does not name the rows that were deleted before it, so it ends the run. If it is of the
//! whole table, delete the rows of the copy with a query engine. Then run once with `--accept-gap`.
//!
//! Old rows become position deletes. To find them, each commit reads the key columns of the files whose range of
//! the first key column has a changed value. The
//! position of each row is in a column that other engines do not show, and lose if they rewrite the row. Those of about
//! the last million deleted keys are remembered.
//!
//! A column that the source has dropped or renamed is null in each row that is written afterwards. A snapshot of
//! db-capture(1) or `db-extract --resnapshot` writes all rows. After `--accept-schema`, and with Debezium, the other rows
//! keep their values: a record does not tell whether a missing column is gone from all of them.
//!
//! These end the run even with `--reject`: a truncate of a partition, or of one of several source tables; in a topic
//! with several partitions, a truncate or a change without a message key, if no position tells its order. Equality
//! deletes of other writers are refused.
//!
//! # Captures
//! A step with `capture` and `--in topics` keeps an Iceberg table for each table of db-capture(1), with its types and
//! key. Changes are committed after `--roll-age`, and a snapshot replaces all rows in one commit. A table that fails is
//! named and retried, while the others go on; the status stays 0. A table with the rows of another writer is left
//! alone. A row with a substitute also goes to `TOPIC.reject`, and raises its alarm. No records are printed. The step's
//! `partition` applies to each table that has all its columns, with suitable types; `--check` warns if none has.
//!
//! `--check` then also fails for a table that is stopped, lacks rows or has rejects. It fails too for any other table
//! with a key that was created after messages of its topic had expired, until a snapshot of its source replaces it or
//! `--accept-gap` is given.
//!
//! # Buckets
//! Credentials, region and endpoint are found as by the AWS CLI, never in the URL, and sessions are renewed.
//! Failed requests are retried. A killed run can leave parts of a large file that you cannot see, but pay for:
//! give the bucket a lifecycle rule that aborts incomplete uploads.
//!
//! # Limits
//! At most 32 MiB of rows wait in memory, and as many are being encoded; changes take up to 256 MiB. At most 64 files
//! are open for each table. A line is at most 16 MiB long. Late rows create small files in their old partitions. The
//! messages of a snapshot are read twice.
//!
//! # Exit status
//! 0 all rows are in the lake, or were kept as rejects; 1 more rows were rejected than `--max-reject`
//! allows, another run has committed the same rows, or `--check` has found a problem;
//! 2 invalid argument, document or lake, or a bad row
//! without `--reject`; 3 interrupted, another run has changed the table, or the disk is full: try again.

// `Job` holds the validated options. `lines` (a file or pipe) and `topics` (Kafka) pass rows to the `Loader` of
// `iceberg::load`. `capture` and `results` keep the tables that capture-stream drives.
#[cfg(not(minimal_build))]
mod capture;
mod decode;
mod iceberg;
mod job;
mod lines;
mod loader;
mod missed_start;
mod parquet_lake;
#[cfg(not(minimal_build))]
mod results;
mod row;
#[cfg(not(minimal_build))]
mod topic_identity;
#[cfg(not(minimal_build))]
mod topics;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use cli::{Context, Out};
use lake::iceberg::Catalog;
use lake_options::Access;
use pipeline::{Partition, Size, Span};
use process::StopSignal;

use crate::iceberg::load::Loader;
use crate::job::{Job, RowSource};
use crate::loader::RunState;
use crate::parquet_lake::ParquetLake;

#[cfg(not(minimal_build))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The options that `--compact` and `--expire` exclude.
const NOT_WITH_MAINTENANCE: [&str; 8] =
    ["check", "input", "messages", "append", "source", "reject", "row_schema", "until"];

#[derive(Parser)]
#[command(group = clap::ArgGroup::new("maintenance").multiple(true))]
#[expect(clippy::struct_excessive_bools, reason = "options")]
struct Args {
    /// Compare the tables' metadata with their files
    #[arg(long, conflicts_with_all = ["messages", "append", "reject", "row_schema"])]
    check: bool,
    /// Merge small files, and apply deletes
    #[arg(long, group = "maintenance", conflicts_with_all = NOT_WITH_MAINTENANCE)]
    compact: bool,
    /// Remove snapshots older than --retain, with their files
    #[arg(long, group = "maintenance", conflicts_with_all = NOT_WITH_MAINTENANCE)]
    expire: bool,
    /// Age at which --expire removes snapshots [default: 5d]
    #[arg(long, value_name = "TIME", requires = "maintenance")]
    retain: Option<Span>,
    /// Age at which --expire removes rows [default: never]
    #[arg(long, value_name = "AGE", requires = "expire")]
    expire_rows: Option<Span>,
    /// Input: a file, standard input if `-`, topic:NAME,…, topics for those of the step, or lake:URL
    #[arg(long = "in", value_name = "SOURCE", default_value = "-")]
    input: RowSource,
    /// URL of the lake: `file:PATH` or `s3://BUCKET/PREFIX`
    #[arg(long = "lake", value_name = "URL")]
    url: Option<String>,
    /// Format of the tables: iceberg
    #[arg(long, value_name = "FORMAT", value_parser = job::parse_table_format)]
    table_format: Option<()>,
    /// Key columns: changes are applied, and a row replaces the one with its key
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    key: Vec<String>,
    /// Store change records as rows, instead of applying them
    #[arg(long, conflicts_with = "key")]
    keep_changes: bool,
    /// Topic of the rows
    #[arg(long, value_name = "NAME")]
    topic: Option<job::Topic>,
    /// Partitions, outermost first: FIELD, NAME=day(FIELD), …
    #[arg(long = "partition", value_name = "KEY", value_delimiter = ',')]
    partitions: Vec<Partition>,
    /// Take the lake and its settings from this pipeline document
    #[arg(long, value_name = "FILE", requires = "step", conflicts_with_all = ["url", "partitions", "table_format"])]
    pipeline: Option<cli::Input>,
    /// Name of the step in the document
    #[arg(long, value_name = "NAME", requires = "pipeline")]
    step: Option<String>,
    /// Name of this input, if the topic has several [default: 0, or the source of a batch]
    #[arg(long, value_name = "NAME")]
    source: Option<job::Source>,
    /// Add the rows after those in the lake; a repeated run adds them again
    #[arg(long)]
    append: bool,
    /// Read Kafka messages, one a line
    #[arg(long, conflicts_with_all = ["topic", "source", "append"])]
    messages: bool,
    /// Columns and their types
    #[arg(long, value_name = "FILE")]
    row_schema: Option<cli::Input>,
    /// Commit when the files reach this size [default: 128MiB]
    #[arg(long, value_name = "SIZE")]
    roll_bytes: Option<Size>,
    /// Commit when the first row has waited this long [default: 5m]
    #[arg(long, value_name = "TIME")]
    roll_age: Option<Span>,
    #[command(flatten)]
    aside: cli::RejectArgs,
    /// Where to stop reading topics [default: never]
    #[arg(long, value_name = "POSITION")]
    until: Option<Until>,
    /// Share the partitions with the members of this consumer group, and show the lag there
    #[arg(long, value_name = "NAME", conflicts_with_all = ["check", "maintenance"])]
    group: Option<String>,
    /// Continue although messages were deleted before they were read
    #[arg(long)]
    accept_gap: bool,
    /// Give up if no message arrives for this long, although there are some
    #[arg(long, value_name = "TIME", default_value = "60s")]
    stall_timeout: Span,
    #[command(flatten)]
    brokers: kafka_options::BrokerArgs,
    #[command(flatten)]
    storage: StorageArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
    #[command(flatten)]
    clock: cli::ClockArgs,
    #[command(flatten)]
    catalog: lake_options::CatalogArgs,
    #[command(flatten)]
    registry: kafka_options::schemas::RegistryArgs,
    #[command(flatten)]
    row_input: row_options::RowInputArgs,
}

impl Args {
    /// Whether the run checks or maintains tables, instead of writing rows.
    fn is_maintenance(&self) -> bool {
        self.check || self.compact || self.expire
    }

    fn reads_lines(&self) -> bool {
        !self.is_maintenance() && matches!(self.input, RowSource::Input(_))
    }
}

/// The options for reaching a bucket.
#[derive(clap::Args)]
#[command(next_help_heading = "Storage options")]
struct StorageArgs {
    #[command(flatten)]
    aws: aws_options::AwsArgs,
    /// Folder for temporary files [default: $TMPDIR, or /tmp]
    #[arg(long, value_name = "DIR")]
    spool: Option<PathBuf>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Until {
    /// The end of the topics when the run starts.
    End,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let job = Job::from_args(args)?;
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(args.brokers.deadline()));
    let stop = Arc::new(stop.context("catching signals")?);

    let spool_dir = args.storage.spool.clone().unwrap_or_else(std::env::temp_dir);
    let access = Access { aws: &args.storage.aws, catalog: &args.catalog, spool_dir, stop: &stop };
    let catalog = access.open_catalog(&job.location)?;

    if !args.check
        && let RowSource::Lake(url) = &args.input
    {
        return convert(&job, url, &access, catalog, args, out);
    }

    let parquet_lake = ParquetLake::find(&job, args, &access)?;
    // The topics of messages are known only as they arrive.
    if !args.messages
        && let Some(parquet_lake) = &parquet_lake
    {
        parquet_lake.require_converted(&catalog, selected_topics(&job, args))?;
    }

    #[cfg(not(minimal_build))]
    if let Some(step) = job.step.clone() {
        if job.has_capture() {
            return capture::run(job, &step, &access, args, out);
        }

        let (pipeline, sink) = &step;
        let reads_step_topics = args.input == RowSource::Topics(Vec::new());
        if reads_step_topics && !pipeline.copied_results(sink).is_empty() {
            return results::run(job, &step, &access, args, out);
        }
    }

    if args.check {
        return check(&job, &catalog, args, out);
    }
    if args.is_maintenance() {
        return iceberg::maintain::maintain(&job, &catalog, args, &stop, out);
    }

    let state = RunState::new(&job, args, &stop, out)?;
    let mut loader = Loader::new(state, catalog, parquet_lake, args);
    load(&mut loader, args, &stop)
}

/// Copies the topics of the Parquet lake at `url` into tables.
fn convert(
    job: &Job,
    url: &str,
    access: &Access,
    catalog: Catalog,
    args: &Args,
    out: &mut Out,
) -> cli::Result {
    let lake = access.open_parquet(url)?;
    let state = RunState::new(job, args, access.stop, out)?;
    let mut loader = Loader::new(state, catalog, None, args);

    let only_topic = args.topic.as_ref().map(|topic| topic.0.as_str());
    let result = loader.convert(&lake, url, only_topic);
    loader.run().finish(result, args)
}

/// Returns the topics that the run works on; none if those are all.
fn selected_topics<'a>(job: &'a Job, args: &'a Args) -> &'a [String] {
    if let Some(topic) = &job.topic {
        return std::slice::from_ref(topic);
    }
    if let RowSource::Topics(topics) = &args.input
        && !topics.is_empty()
    {
        return topics;
    }
    if args.is_maintenance()
        && let Some(topic) = &args.topic
    {
        return std::slice::from_ref(&topic.0);
    }
    &job.topics
}

/// Checks the tables. Those of a step need not exist before its topics have had a row.
fn check(job: &Job, catalog: &Catalog, args: &Args, out: &mut Out) -> cli::Result {
    let result = iceberg::maintain::check(job, catalog, args, out);

    #[cfg(not(minimal_build))]
    if let Err(error) = &result
        && error.kind() == fault::FaultKind::Invalid
        && topics::are_unused(job, args) == Some(true)
    {
        cli::info("nothing to check: the step's topics have had no row yet");
        return Ok(cli::Answer::Yes);
    }

    result
}

/// Loads the lines or the topics of `--in`.
fn load(loader: &mut Loader, args: &Args, stop: &Arc<StopSignal>) -> cli::Result {
    let result = match &args.input {
        RowSource::Input(input) => lines::load(loader, input, args, stop),
        #[cfg(not(minimal_build))]
        RowSource::Topics(_) | RowSource::Lake(_) => {
            let job = loader.run().job;
            topics::load(loader, selected_topics(job, args), args, stop)
        }
        #[cfg(minimal_build)]
        _ => Err(fault::FailureReason::not_in_minimal_build("Kafka")).context("reading arguments"),
    };
    loader.run().finish(result, args)
}
