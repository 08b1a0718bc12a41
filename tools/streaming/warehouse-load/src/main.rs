//! Loads rows into a warehouse table exactly once.
//!
//! It reads one JSON object a line, or a CSV, Parquet or Avro file. It checks each row against the columns of the
//! table, and loads all rows in one transaction. It remembers each load in a ledger table, so repeating a load
//! does nothing.
//!
//! To preview a load, and run it:
//!
//! ```sh
//! $ warehouse-load plan --url postgres://app@db/shop --table sales.orders --in orders.ndjson
//! $ warehouse-load apply --url postgres://app@db/shop --table sales.orders --in orders.ndjson
//! ```
//!
//! If the database does not answer:
//!
//! ```console
//! $ warehouse-load plan --url postgres://app@127.0.0.1:1/shop --table orders --in payments.ndjson || echo "status $?"
//! warehouse-load: reading orders in postgres://app@127.0.0.1:1/shop: network: error connecting to server: connection refused
//! status 3
//! ```
//!
//! `plan` reads and checks all rows, and prints what would be done. There is no undo: restore the table from
//! a backup.
//!
//! # PostgreSQL
//! The URL, its TLS parameters and the `PG…` variables are those of db-extract(1). Loads work behind a transaction
//! pool such as `PgBouncer`, and leave nothing on its connections. Of several hosts, as in
//! `postgres://app@db1,db2/shop`, the one that accepts writes is used. If it fails during a load, the status is 3:
//! repeat the load, and its rows are in the table once.
//!
//! # Modes
//! `--mode append`, the default, adds the rows. `--mode merge --key id` replaces rows with the same key; the
//! table needs a unique index on the key. If a load has several rows with the same key, the last one is used.
//! Unchanged rows are not written again.
//!
//! # Change records
//! With `--mode merge`, the change records of db-extract(1) and Debezium are applied, so that the table equals the
//! source table: inserts, updates, deletes, key changes and truncates. They may come as lines or as Kafka messages;
//! a message that only marks a snapshot is skipped. The table `bareplane_loads_keys` has the position of each key's last change in the source's
//! log, and an older change is skipped. So changes may be repeated, and may come from any topic that is keyed like
//! the table.
//!
//! To keep a copy of a table:
//!
//! ```sh
//! db-extract --url postgres://app@db/shop --table orders --mode cdc --slot orders --state orders.state --into 'warehouse-load apply --url postgres://app@wh/shop --table orders --mode merge --key id'
//! ```
//!
//! Long values that an update omits are taken from the table. A change is a bad row if their row is missing, if it
//! sets such a value but arrives after that update, or if it has no key. So is the truncate of a partition, since the
//! record does not name the rows.
//!
//! A second snapshot of Debezium does not name the rows that were deleted before it, so it ends the run. If it is of the
//! whole table, empty the target first. Otherwise, run once with `BAREPLANE_ACCEPT_GAPS=1`.
//!
//! The log of another server may have lower positions. Debezium's changes are then ordered by their time. One of
//! db-extract(1) is a bad row: first empty the table, whose positions are then forgotten.
//!
//! If the table has a column for each field of the record (`op`, `before`, `after`, …), records are stored as they
//! are. A load has either rows or change records in an envelope.
//!
//! Debezium's flattened changes may be among plain rows: `__deleted` or a tombstone deletes a row, and a placeholder
//! keeps its value. A table with the column `__deleted` keeps the marked rows. In Kafka messages, the offset orders
//! the rows of a key. Rows are taken out of Kafka Connect's `{schema, payload}`, also with `--mode append`.
//!
//! # Keys
//! `--key` is compared with the key of the source: that in `BAREPLANE_COLUMNS`, or of Debezium's messages. If they
//! differ, the load continues until two rows of the source have the same `--key`, and then ends with
//! `schema_changed`. Give the table the source's key, and repeat the load with it. Plain rows are checked only if
//! the source's key was `--key`, and has got further columns.
//!
//! If Debezium's messages had `--key` and get another key, the load ends with `schema_changed` at once.
//!
//! If a change of db-extract(1) names its row by a replica identity other than `--key`, the row is looked up by those
//! columns. An index on them helps.
//!
//! Rows that exchange the values of another unique index are deleted and inserted again, which triggers see. That is
//! not done if a foreign key with an action on delete refers to the table. The changes of both rows must be in
//! one load, as they are with `db-extract --into`.
//!
//! # Repeated loads
//! Each load has a name: `--load-id`, or the SHA-256 of its rows, or in `db-extract --into` the name of the
//! batch. Names are stored in the table `bareplane_loads`, in the schema of the target table. A load that is
//! already there is skipped with status 0, and the record says `already`. If the name was used for different
//! rows, the run is refused (`load_changed`). Loads into the same table wait for each other.
//!
//! The load is committed only if the number of rows in the table is correct. If, for example, a trigger drops
//! rows, nothing is loaded, and the status is 1.
//!
//! # Replaced tables
//! If the table was dropped, truncated or replaced by an empty one, its loads are removed from the ledger, with a
//! message, and can be repeated. A run that appends from a lake ends with `table_replaced` instead, since a later job
//! may have taken the rows: choose `--on-empty continue` or `refill`. A dump and restore of the database, `VACUUM FULL`
//! or `DELETE` of plain rows changes nothing. Redshift does not show how a table was emptied, so there `DELETE` of all
//! rows counts too.
//!
//! In PostgreSQL, a table that was restored from a backup is also noticed, whether it was created again or truncated
//! first. With `--mode merge`, its loads can be repeated, and those of a lake are. With `--mode append`, the run ends with
//! `table_replaced` if rows are missing. A restore after `DELETE` looks like the work of another job, so it is noticed
//! only in the copy of a table, by missing rows. In Redshift, empty a restored table, and load it again.
//!
//! Under `--into`, change records are refused if the table lacks earlier batches, and so are plain rows if it was
//! restored, until `db-extract --resnapshot` sends all rows again. `BAREPLANE_ACCEPT_GAPS=1` continues without them, and
//! skips changes that need a missing row.
//!
//! # Lakes
//! `--lake URL --topic P` keeps the table equal to that Iceberg table of lake-sink(1). Appended rows are appended, and in
//! a table with a key, rows are merged and deleted by it. A table that was replaced is replaced in one transaction.
//! Compaction loads nothing, and rows that `--expire-rows` removes stay. Only the changes since the last load are read,
//! so you can run this every minute. `--key` merges the rows of a table that has none: the last one wins.
//!
//! A missing table is created with the lake's types and key, new columns are added, and a column's type follows the
//! lake's. A table without a unique index on the key gets one; if it has a key twice, the run ends with `duplicate_key`.
//!
//! To fill a lake and load it, with the settings of the pipeline document:
//!
//! ```sh
//! lake-sink --pipeline pipeline.yaml --step lake --in topics --until end
//! warehouse-load apply --pipeline pipeline.yaml --step warehouse
//! ```
//!
//! A step without `table` loads each topic of its lake into a table of that name. One that fails does not stop the
//! others. In PostgreSQL, a step writes its bad rows to `TOPIC.reject` and goes on; kafka-lag(1) then raises an alarm,
//! until the table is replaced.
//!
//! All rows are loaded again if the snapshots since the last load have expired and did more than append, or if the lake's
//! table was rolled back or created again. The run ends with `load_changed` instead if that would lose rows that only the
//! warehouse has. To load two lakes into one table, give each its own `--ledger`.
//!
//! The commits of a Parquet lake of release 0.3.0 are loaded into an existing table, each once. After the lake is
//! converted, those that the ledger lacks are loaded first, so keep its files until then.
//!
//! # Captures
//! A step with `capture` reads the topics of db-capture(1) until a signal arrives, and keeps a PostgreSQL table for
//! each. It creates and extends them, with the source's key; arrays become `jsonb`, and bytes Base64 text. Changes are
//! committed every two seconds, with their position in the table `bareplane_copies`. A table that fails is named and
//! retried, while the others go on; the status stays 0. A table with the rows of another writer is left alone.
//!
//! A snapshot replaces the rows in one transaction, during which the other tables wait. Views, indexes and grants stay.
//! Readers wait only if columns or the key change, and a view on a column keeps its type from changing. A table is
//! loaded again after it was dropped, truncated, restored or rewritten.
//!
//! # Results of queries
//! In PostgreSQL, a step reads the topics of its lake's queries in the same way, and loads the others from the lake in
//! between. Each gets a table with the query's types and the topic's `key`; results are replaced and deleted. When an edit
//! changes the columns, all rows are replaced at once, and a column that is gone stays, with nulls. A table that fails is
//! named by kafka-lag(1), and with `--until end` by the status. A table that a lake has filled goes on from that lake.
//!
//! # Redshift
//! The URL is `redshift://[USER@]CLUSTER/DATABASE` or `redshift-serverless://WORKGROUP/DATABASE`. Add
//! `?secret=ARN` to log in with a secret of AWS Secrets Manager. Redshift loads only from a lake in S3,
//! with the role of `--role`. To load other rows, write them to a lake first. The JDBC URL of the AWS
//! console works too, if its region is that of `--region`.
//!
//! To load a topic of a lake:
//!
//! ```sh
//! warehouse-load apply --url redshift://app@prod/shop --table sales.orders --lake s3://lake/shop --topic P
//! ```
//!
//! The changed rows are staged in the directory `_load` of the lake's table, so this command must be allowed to write
//! there. Each load is one transaction, which either completes or changes nothing, even if this command is killed. The
//! number of rows is checked. A bad row ends the run: `--reject` is refused, and if COPY cannot read a row, you see the
//! error from `SYS_LOAD_ERROR_DETAIL`.
//!
//! Of two rows with the same `--key` in one load, `--version-field COLUMN` chooses the newer one. Rows whose key exists
//! count as updated, even if they are equal. A new table has names in lower case, and JSON as text.
//!
//! # Columns
//! Fields go to the columns of the same name. An unknown field, or a value that does not fit its column, ends
//! the load with status 2 and `schema_changed`, and names line and field. Values are never rounded or cut.
//! With `--reject FILE`, bad rows are written to FILE instead; after a crash, FILE may contain a row twice.
//!
//! If a field is missing, new rows get null, and merged rows keep their value. Columns with a default or an
//! identity are loaded only if the first row has them, or with `merge`, any row. Computed columns are
//! skipped, and listed in the record.
//!
//! The cells of a CSV file are read as the types of their columns, so digits in a text column keep their spelling.
//!
//! Numbers may be text, so that they keep all digits. Bytes are Base64. Times are RFC 3339, in UTC if they
//! have no zone. Lists go to array columns. Text that contains a JSON object or list is stored as such in a
//! JSON column.
//!
//! Dates and times may be `infinity`, BC, or after the year 9999. JSON's null stays apart from SQL's where the source
//! tells them apart: in a lake, and in the change records of db-extract(1).
//!
//! In change records, in a lake, and with `BAREPLANE_COLUMNS`, a value that PostgreSQL cannot hold has a substitute. Its
//! row is a bad one: `--reject` or the step's `TOPIC.reject` keeps the original, and only then is the substitute loaded.
//! A zero or invalid date is null, or `-infinity` if the column needs a value. A time outside the day, or an infinite
//! number in a column with limits, is null. Zero bytes, and bytes that are not UTF-8, are U+FFFD.
//!
//! Views on a column whose type changes in a capture or a lake are created again, with their owners, grants, options and
//! comments; a materialized view, or one with a trigger, stops the table.
//!
//! # Following the source
//! In PostgreSQL, the table follows a source that declares its types: `db-extract --into`, through
//! `BAREPLANE_COLUMNS`, or Debezium's envelope with a schema. A new field becomes a column. If a value does not
//! fit, a number, text or time column is widened to the declared type; with `--reject`, the row is rejected
//! instead. A field that was masked or renamed on the way gets the type of its values. No column is dropped.
//!
//! A missing table is created from `BAREPLANE_COLUMNS`, or from the types of a CSV, Parquet or Avro file, with
//! `--key` as its primary key. These statements are part of the load's transaction. `plan` shows them, `apply`
//! names them in a message, and `--fixed-columns` turns them off.
//!
//! # dbt
//! `dbt-sources` prints a source with the pipeline's name and `_` for `-`, and `PIPELINE_SCHEMA` for each further schema. It has each
//! table that was loaded, with its columns and its key. `dbt source freshness` fails if the copy of a capture or a query is older
//! than `watch.freshness`, or two scheduled runs, or else 25 hours, plus the `every` of the captures.
//!
//! `dbt-build` runs dbt 1.10 or later from the PATH on the document's `dbt.project`. It writes the profile itself, from the
//! warehouse's URL and password, and sends no usage statistics. dbt's log goes to standard error. Each model or test that fails
//! or warns is a finding `dbt-node`, which kafka-lag(1) repeats from the topic `PIPELINE.dbt.builds` until the next build.
//!
//! ```sh
//! $ warehouse-load dbt-sources --pipeline pipeline.yaml >dbt/models/sources.yml
//! $ warehouse-load dbt-build --pipeline pipeline.yaml
//! ```
//!
//! # Exit status
//! 0 loaded, or loaded before; 1 changes pending (`plan`), the number of rows is wrong, or more rows were
//! rejected than `--max-reject` allows; 2 invalid argument, document or table, a bad row without `--reject`,
//! or one of `auth`, `no_such_table`, `no_such_column`, `schema_changed`, `load_changed`, `load_errors`,
//! `duplicate_key`, `table_replaced`; 3 interrupted, or the database is unavailable (`network`, `throttled`, `locked`, `deadline`): try again.

// `config::LoadConfig` merges the arguments with the pipeline document. `postgres` validates rows and sends
// them with COPY; `redshift` has the cluster copy files from S3. Both record each load in a ledger table in
// the same transaction, so that a repeated load is skipped. `topics` loads each topic of a lake, which
// `lake_source` opens: `iceberg` decides on the loads for both. `changes` is their shared way to apply change
// records.
mod changes;
mod config;
mod dbt;
mod iceberg;
mod lake_source;
mod ledger;
mod postgres;
mod redshift;
mod topics;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand, ValueEnum};
use cli::{Context, Input, Out};
use pipeline::{SecretRef, Sink, Span};
use process::StopSignal;
use streaming_records::Load;

use crate::config::{LoadConfig, RowSource, Step, Warehouse};
use crate::iceberg::Run;
use crate::lake_source::LakeSource;
use crate::postgres::capture::{self, FollowArgs};
use crate::topics::LakeRun;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check all rows, and show what would change
    Plan(LoadArgs),
    /// Load the rows
    Apply(LoadArgs),
    /// Print the tables of a pipeline's warehouse as the sources of dbt
    DbtSources(dbt::DbtArgs),
    /// Run `dbt build` on them, and store its outcome for the health check
    DbtBuild(dbt::DbtArgs),
}

#[derive(clap::Args)]
struct LoadArgs {
    /// URL of the database, such as `postgres://app@db/shop`, or `env:NAME` or `file:PATH` that contains it
    #[arg(long, value_name = "URL", required_unless_present = "pipeline")]
    url: Option<String>,
    /// Password: `env:NAME` or `file:PATH`
    #[arg(long, value_name = "env:NAME|file:PATH")]
    password: Option<SecretRef>,
    /// Target table, as NAME or SCHEMA.NAME
    #[arg(long, value_name = "TABLE", required_unless_present = "pipeline")]
    table: Option<String>,
    /// What to do with rows whose key exists; the key of a lake's table decides by itself
    #[arg(long, value_name = "MODE", default_value = "append")]
    mode: Mode,
    /// Key columns for merge
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    key: Vec<String>,
    /// Column that tells which of two rows with the same key is newer (Redshift)
    #[arg(long, value_name = "COLUMN")]
    version_field: Option<String>,
    /// IAM role to read S3 with: its ARN, or `default` (Redshift)
    #[arg(long, value_name = "ARN")]
    role: Option<String>,
    /// Take all of these from a sink in this pipeline document
    #[arg(long, value_name = "FILE", requires = "step",
        conflicts_with_all = ["url", "password", "table", "key", "mode", "version_field", "role"])]
    pipeline: Option<Input>,
    /// Name of the sink
    #[arg(long, value_name = "NAME", requires = "pipeline")]
    step: Option<String>,
    /// Input file; standard input if `-` [default: `-`, or the lake of the step]
    #[arg(long = "in", value_name = "FILE")]
    input: Option<Input>,
    /// Load from this lake instead: `file:PATH` or `s3://BUCKET/PREFIX`
    #[arg(long, value_name = "URL", conflicts_with_all = ["input", "pipeline"])]
    lake: Option<String>,
    /// Topic in the lake
    #[arg(long, value_name = "NAME", requires = "lake")]
    topic: Option<String>,
    /// Name of this load [default: the batch, or the SHA-256 of the rows]
    #[arg(long, value_name = "ID", value_parser = parse_load_id, conflicts_with = "lake")]
    load_id: Option<String>,
    /// Ledger table, in the schema of the target table
    #[arg(long, value_name = "NAME", default_value = "bareplane_loads")]
    ledger: String,
    /// What to do if a table was emptied after a lake's rows were appended to it [default: refuse]
    #[arg(long, value_name = "ACTION")]
    on_empty: Option<OnEmpty>,
    /// Where to stop reading topics [default: never]
    #[arg(long, value_name = "POSITION", requires = "pipeline")]
    until: Option<Until>,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    /// Never create the table, or add or widen a column
    #[arg(long)]
    fixed_columns: bool,
    #[command(flatten)]
    reject_args: cli::RejectArgs,
    /// Time limit
    #[arg(long, value_name = "TIME")]
    timeout: Option<Span>,
    #[command(flatten)]
    catalog: lake_options::CatalogArgs,
    #[command(flatten)]
    aws: aws_options::AwsArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
    #[command(flatten)]
    row_input: row_options::RowInputArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// Keep them, and add the new rows.
    Append,
    /// Replace them.
    Merge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OnEmpty {
    /// Load the whole lake again.
    Refill,
    /// Load only the new commits.
    Continue,
}

#[derive(Clone, Copy, ValueEnum)]
enum Until {
    /// What the source has published when the run starts.
    End,
}

fn parse_load_id(text: &str) -> Result<String, String> {
    let is_valid = (1..=200).contains(&text.len()) && !text.chars().any(char::is_control);
    if !is_valid {
        return Err("a name is 1 to 200 characters, none of them control".to_owned());
    }
    Ok(text.to_owned())
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Plan(args) => run_load(args, false, out),
        Command::Apply(args) => run_load(args, true, out),
        Command::DbtSources(args) => dbt::print_sources(args, out),
        Command::DbtBuild(args) => dbt::build(args, out),
    }
}

/// Runs `plan` or `apply`.
fn run_load(args: &LoadArgs, should_apply: bool, out: &mut Out) -> cli::Result {
    let document = args.pipeline.as_ref().map(pipeline_options::read).transpose()?;
    let step = match &document {
        Some(pipeline) => Some(config::find_step(pipeline, args)?),
        None => None,
    };

    let deadline = args.timeout.map(|timeout| Instant::now() + Duration::from(timeout));
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline));
    let stop = Arc::new(stop.context("catching signals")?);

    if let Some(step) = step
        && reads_topics(step)
    {
        return follow(step, args, should_apply, &stop, out);
    }

    let config = LoadConfig::from_args(args, step)?;
    let mut total = Load::default();
    let mut run = Run { should_apply, out, total: &mut total };
    let load_result = load(&config, step, args, &stop, &mut run);

    // A failed run has counts too, and its error comes before that of the metrics.
    log_counts(&total);
    let metrics_result = args.metrics.write(&metrics(&total));
    let answer = load_result?;
    metrics_result?;
    Ok(answer)
}

/// Whether a step reads Kafka itself: the tables of a capture, or the results of queries.
fn reads_topics((pipeline, warehouse): Step) -> bool {
    if warehouse.capture.is_some() {
        return true;
    }

    let sink = Sink::Warehouse(warehouse.clone());
    !pipeline.copied_results(&sink).is_empty()
}

/// Loads a file, standard input, or the topics of a lake.
fn load(
    config: &LoadConfig,
    step: Option<Step>,
    args: &LoadArgs,
    stop: &Arc<StopSignal>,
    run: &mut Run,
) -> cli::Result {
    match (&config.source, &config.warehouse) {
        (RowSource::Input(_), Warehouse::Redshift(_)) => Err(redshift::not_in_s3()),
        (RowSource::Input(input), Warehouse::Postgres { url, password }) => {
            let session = postgres::connect(config, url, password.as_deref(), stop)?;
            postgres::load(session, config, input, args, stop, run)
        }
        (RowSource::Lake(location), warehouse) => {
            if matches!(warehouse, Warehouse::Redshift(_)) {
                redshift::check_arguments(args, location)?;
            }

            let lake = LakeSource::new(location, args, stop);
            let lake_run = LakeRun { config, step, lake: &lake, args, stop };

            // The total counts as loaded before, until a topic has something new.
            run.total.already = true;
            let topics = lake_run.topics()?;
            lake_run.load_all(&topics, run)
        }
    }
}

/// Runs a step that reads topics itself.
fn follow(
    step: Step,
    args: &LoadArgs,
    should_apply: bool,
    stop: &Arc<StopSignal>,
    out: &mut Out,
) -> cli::Result {
    let (pipeline, warehouse) = step;
    if !should_apply || args.input.is_some() {
        let work = if warehouse.capture.is_some() { "copies a capture" } else { "reads topics" };
        let reason = format!("this step {work}, so it has no plan and no --in");
        return Err(cli::Error::invalid("reading arguments", reason)
            .hint("kafka-lag shows what waits, and copy-diff what differs"));
    }

    if warehouse.from.is_empty() {
        return capture::follow(pipeline, warehouse, &FollowArgs::from(args), stop);
    }

    let config = LoadConfig::from_args(args, Some(step))?;
    let location = config::lake_location(step)?;
    let lake = LakeSource::new(&location, args, stop);
    let lake_run = LakeRun { config: &config, step: Some(step), lake: &lake, args, stop };
    lake_run.follow(step, out)
}

fn log_counts(load: &Load) {
    let Load { rows, inserted, updated, deleted, unchanged, superseded, rejected, already, .. } = load;
    let suffix = if *already { " (before)" } else { "" };
    let deleted = if *deleted > 0 { format!(" + {deleted} deleted") } else { String::new() };
    cli::verbose(format!(
        "{rows} in = {inserted} inserted + {updated} updated{deleted} + {unchanged} unchanged + {superseded} superseded + {rejected} rejected{suffix}"
    ));
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
fn metrics(load: &Load) -> [(&'static str, &'static str, f64); 7] {
    [
        ("warehouse_load_in_total", "Rows read.", load.rows as f64),
        ("warehouse_load_inserted_total", "Rows that were new.", load.inserted as f64),
        ("warehouse_load_updated_total", "Rows that took another's place.", load.updated as f64),
        ("warehouse_load_deleted_total", "Deletes and truncates applied.", load.deleted as f64),
        ("warehouse_load_unchanged_total", "Rows that were there already.", load.unchanged as f64),
        (
            "warehouse_load_superseded_total",
            "Rows a later one of the load took the place of.",
            load.superseded as f64,
        ),
        ("warehouse_load_rejected_total", "Rows rejected.", load.rejected as f64),
    ]
}
