//! Writes the newest row of each key to a key-value store.
//!
//! It reads one JSON object a line, or a CSV, Parquet or Avro file, and writes each row under its key, unless the
//! store already has the same version or a newer one. So you can repeat the same input, in any order.
//!
//! To write the results of stream-agg(1) or a topic to Redis:
//!
//! ```sh
//! $ stream-agg … | nosql-put --store redis --url redis://127.0.0.1 --table minutes --pk country --sk window_start --version-field rev
//! $ kafka-relay --from topic:P --until end --brokers b1:9092 | nosql-put --messages --store redis --url unix:/run/redis.sock --table minutes --pk country
//! ```
//!
//! # Versions
//! `--version-field FIELD` names the version of a row: a whole number up to 2^64, or an RFC 3339 time. With
//! `--messages`, each line is a Kafka message as kafka-relay(1) prints it. Its value is the row, and its
//! offset is the version, unless you use `--version-field`. Times count to the microsecond. Of two different rows with the
//! same key and version, the first is kept, and the other is a bad row.
//!
//! Offsets compare only within a partition. If a message's key does not keep the rows of `--pk` together, each row stores
//! where it came from, as `pos` or `_pos`, and one from another partition or topic is a bad row. Use `--version-field` if
//! partitions were added to the topic, or if another topic has filled the table.
//!
//! A message without a value deletes the row of its key. The store keeps the version, so that an older row
//! does not come back. The key must contain the fields of `--pk` and `--sk`, as `kafka-relay --key` writes
//! them, or as an object.
//!
//! # Snapshots
//! A step of a pipeline whose only topic has the rows of one source or capture follows their snapshots. Once one has
//! ended in all partitions, the rows that it lacks are deleted; until then none is. Rows of other programs and topics stay.
//! A newer snapshot wins, whatever the offsets and the positions in the source's log, so the source may move to another
//! mode or server. A second row of a snapshot with the same key is a bad row, unless `version_field` decides.
//!
//! Such a step reads each key before it writes it, and all keys after a snapshot. It needs the permissions for change
//! records, and asks Kafka for the number of partitions. A message that only marks a snapshot is never a row or a delete.
//!
//! # Change records
//! The change records of db-extract(1) and Debezium are applied, so that the store equals the source table:
//! inserts, updates, deletes, key changes and truncates. `--pk` and `--sk` name columns of the row. No version is
//! needed: each key stores the position of its last change in the source's log, as `pos` or `_pos`, and an older
//! change is skipped. So changes may be repeated, and may come from any topic that is keyed like the table.
//!
//! To keep a copy of a table:
//!
//! ```sh
//! db-extract --url postgres://app@db/shop --table orders --mode cdc --slot orders --state orders.state --into 'nosql-put --store redis --url redis://127.0.0.1 --table orders --pk id'
//! ```
//!
//! Long values that an update omits are taken from the stored row. A change is a bad row if that is missing, if it
//! sets such a value but arrives after that update, or if it has no key. So is the truncate of a partition, since the
//! record does not name the rows. A truncate reads all keys of the table; let only one run write to the table at a
//! time. The key `%bareplane-state` holds the positions of the last change and truncate, and looks like a deleted
//! row.
//!
//! A second snapshot of Debezium does not name the rows that were deleted before it, so it ends the run. If it is of the
//! whole table, remove all keys first. Otherwise, run once with `BAREPLANE_ACCEPT_GAPS=1`.
//!
//! The log of another server may have lower positions. Debezium's changes are then ordered by their time. One of
//! db-extract(1) is a bad row: first remove all keys.
//!
//! Under `--into`, changes are refused if the store lacks earlier batches, until `db-extract --resnapshot` sends all
//! rows again. `BAREPLANE_ACCEPT_GAPS=1` continues without them, and skips changes that need a missing row. A row
//! with a number that is too long for the store is a bad one. Where its original is kept, it is stored with that number as
//! text; so are the plain rows of a source.
//!
//! Debezium's flattened changes may be among plain rows: `__deleted` or a tombstone deletes a row, and a placeholder
//! keeps its value. `--version-field` or the offset orders them. Rows are taken out of Kafka Connect's
//! `{schema, payload}`.
//!
//! If `--pk` names a field of the record itself, such as `after.id`, records are stored as they are.
//!
//! # Keys
//! `--pk` and `--sk` are compared with the key of the source: that in `BAREPLANE_COLUMNS`, or of Debezium's messages. If
//! they differ, the run continues until two rows of the source have the same key here, and then ends with
//! `schema_changed`. Fill a new table under the source's key. Plain rows are checked only if the source's key was this
//! one, and has got further columns.
//!
//! If Debezium's messages had this key and get another one, the run ends with `schema_changed` at once.
//!
//! If a change of db-extract(1) names its row by a replica identity other than the key, a batch with a delete or a key
//! change reads the whole table to find it.
//!
//! # Connecting
//! A URL may contain a password only if it comes from `--url env:NAME` or `file:PATH`. `--ca-file`,
//! `--cert-file`, `--key-file` and `--insecure` apply to all stores; with Redis and `MongoDB` they turn TLS on,
//! and take precedence over the URL. These two are never reached through a proxy. Options in their URLs that
//! have no effect are named in a warning.
//!
//! # Redis
//! Each row is a string with the key `TABLE:PK` or `TABLE:PK:SK`; in these parts, a colon is written `%3A` and
//! a percent sign `%25`. The value is JSON, with the version and the row, or only the version if the row was
//! deleted. To look up a row:
//!
//! ```sh
//! $ redis-cli GET minutes:DE:2026-01-01T00%3A00%3A00Z
//! {"v":"00000000000000000012","row":{"country":"DE","n":3}}
//! ```
//!
//! The URL is `redis://[USER@]HOST[:PORT][,HOST…][/DATABASE]`, the same with `rediss://` for TLS, or
//! `unix:PATH`. Without TLS, other machines need `?tls=disable`. A Redis Cluster is recognized, and any of its
//! nodes will do. Of several other hosts, the primary is used. With Sentinel, the URL is
//! `redis+sentinel://[USER@]HOST[:PORT][,HOST…]/MASTER[/DATABASE]` or `rediss+sentinel://…`; it lists the
//! Sentinels, whose user is `?sentinel_username=`. The URLs of redis-py, Lettuce and go-redis work too, with
//! `db`, `ssl`, `ssl_ca_certs`, `ssl_certfile`, `ssl_keyfile`, `ssl_cert_reqs`, `addr` and `master_name`.
//!
//! To write to a primary that Sentinel watches:
//!
//! ```sh
//! nosql-put --in rows --store redis --url rediss+sentinel://app@s1,s2,s3/shop --password file:pw --ca-file ca.pem --table orders --pk id --version-field rev
//! ```
//!
//! An ACL user needs `+set +getrange +evalsha +script|load` on the keys `TABLE:*`, and `+select` for a database.
//! With replicas it needs `+wait +setrange` and is faster with `+info`; in a cluster, `+cluster|slots +asking`; for
//! truncates, `+scan`.
//!
//! # Redis failover
//! Redis replicates asynchronously. So a row is counted only when all replicas that are in sync have confirmed
//! it (`WAIT`). After a failover, the other rows are sent to the new primary; those that it has count as there
//! already. A replica that confirms nothing for 20 seconds, while its primary stays the same, is given up with a
//! warning. While Sentinel or the cluster could promote a replica, at least one must confirm, or the run ends with
//! status 3. So must one if the Sentinel has no quorum. `?replicas=N` sets a fixed number instead, and 0 turns waiting off.
//!
//! Counted rows can still be lost with the servers that have them: if a primary fails while all its replicas are down, if
//! it restarts without its data, or if a node fails just after it has imported a slot. So can they if you promote a
//! replica that is not in sync. Running the same input again restores them.
//!
//! # `DynamoDB`
//! The table must exist. Its key attributes get the fields of `--pk` and `--sk`. The other fields become
//! attributes, and `_v` is the version. A deleted row has only its key, `_v` and `_deleted`.
//!
//! To copy a topic to a table:
//!
//! ```sh
//! kafka-relay --from topic:P --until end --brokers b1:9092 | nosql-put --messages --store dynamodb --table minutes --pk country --sk window_start
//! ```
//!
//! An item without `_v` was written by another program, and ends the run. Rows above 400 KB, numbers of more
//! than 38 digits, and fields named `_v` or `_deleted` are bad rows. Change records also need the permissions
//! `BatchGetItem` and `Scan`; with a numeric key, their state has the key -1e-39.
//!
//! # `MongoDB`
//! The URL is a connection string: `mongodb://[USER@]HOST[:PORT][,HOST…]/DATABASE` or
//! `mongodb+srv://[USER@]NAME/DATABASE`, with options such as `replicaSet`, `authSource`, `authMechanism`,
//! `tlsCAFile` and `tlsCertificateKeyFile`. `--table` is the collection, or `DATABASE.COLLECTION` if the URL has
//! no database. The primary is found and followed automatically.
//!
//! Users log in with SCRAM-SHA-256, SCRAM-SHA-1, or `authMechanism=MONGODB-X509`. Without `authSource`, the user
//! is looked up in the URL's database, then in `admin`. Kerberos and AWS IAM are not supported. Connections to
//! other machines use TLS, unless you set `?tls=false`. `--fingerprint` is refused.
//!
//! Writes must be confirmed by a majority, so that no failover loses them; `w=0` and `w=1` are ignored. A larger
//! `w`, a tag, `journal` and `wtimeoutMS` are used as given.
//!
//! To copy a topic to a collection:
//!
//! ```sh
//! kafka-relay --from topic:P --until end --brokers b1:9092 | nosql-put --messages --store mongo --url mongodb://app@m1,m2,m3/shop --password file:pw --table minutes --pk country --sk window_start
//! ```
//!
//! `_id` is the key, or `{pk, sk}` if there are two parts. The fields of the row follow, and `_v`, the
//! version. Numbers keep all their digits. A deleted row has only its key, `_v` and `_deleted`; a message
//! with the key `5` deletes both the number and the text. A document without `_v` was written by another
//! program, and ends the run. Rows above 16 MB, numbers of more than 34 digits, versions above 2^63, and fields
//! named `_id`, `_v`, `_deleted` or `$…` are bad rows.
//!
//! # Bad rows
//! A row without a key or a version, or one that the store cannot take, ends the run with status 2, after all
//! earlier rows are written. With `--reject FILE`, it is written to FILE instead, and the run continues.
//! A message then gives the counts. After a crash, FILE may contain a row twice.
//!
//! With `--pipeline` and `--messages`, bad rows go to `TOPIC.reject`, and the run continues. kafka-lag(1) then raises an
//! alarm, until a snapshot is whole that has none.
//!
//! # Waiting
//! If the store is loading, busy, throttling or failing over, requests are retried after 50 ms, 100 ms, … up to
//! 5 s. After twelve tries without progress (`DynamoDB`: `--tries`; Redis that can fail over: two minutes), or
//! after `--timeout`, the run ends with status 3. It does so at once if no host of the URL is reachable at the
//! start. `-v` prints each retry of Redis and `MongoDB`.
//!
//! # Exit status
//! 0 the store has every row or a newer one, or bad rows are in the file of `--reject`; 1 more rows were
//! rejected than `--max-reject` allows; 2 invalid argument or document, a bad row without `--reject`, login
//! refused (`auth`), or no such table (`no_such_table`); 3 interrupted, or the store is unavailable
//! (`network`, `throttled`, `stalled`, `deadline`): try again.

// `config::SinkConfig` merges the arguments with the pipeline document. `loader::Loader` reads the input, has
// `item::ItemParser` turn each line into an `Item`, and sends batches to a `store::Store`: `dynamo`, `mongo`
// or `redis`. Change records go to a `change_merge::Merger` instead, which reaches the store through `changes`.
// So do the rows that `tracking` orders by their messages.
mod changes;
mod config;
mod connect;
mod dynamo;
mod flattened;
mod item;
mod loader;
mod mongo;
mod numbers;
mod redis;
mod rejects;
mod source_key;
mod store;
mod tracking;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::{Parser, ValueEnum};
use cli::{BatchId, Context, Input, Out};
use kafka_options::rejects::{RejectTopics, SinkRejects};
use ndjson::LineReader;
use pipeline::{SecretRef, Span};
use process::StopSignal;
use streaming_records::SourceColumns;

use crate::config::SinkConfig;
use crate::dynamo::Dynamo;
use crate::item::ItemParser;
use crate::loader::{Loader, MAX_LINE_BYTES, Source};
use crate::rejects::Rejects;
use crate::store::{ScanCursor, Store};

#[derive(Parser)]
struct Args {
    /// Type of store
    #[arg(long, value_name = "KIND", required_unless_present = "pipeline")]
    store: Option<StoreKind>,
    /// URL of the store, such as `redis://127.0.0.1`, or `env:NAME` or `file:PATH` that contains it
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Password: `env:NAME` or `file:PATH`
    #[arg(long, value_name = "env:NAME|file:PATH")]
    password: Option<SecretRef>,
    /// Password of the Redis Sentinels [default: none, or that of --password if they need one]
    #[arg(long, value_name = "env:NAME|file:PATH")]
    sentinel_password: Option<SecretRef>,
    /// Table, collection or key prefix to write to
    #[arg(long, value_name = "NAME", required_unless_present = "pipeline")]
    table: Option<String>,
    /// Field with the key, or its first part
    #[arg(long, value_name = "FIELD", required_unless_present = "pipeline")]
    pk: Option<String>,
    /// Field with the second part of the key
    #[arg(long, value_name = "FIELD")]
    sk: Option<String>,
    /// Field that tells which of two rows is newer
    #[arg(long, value_name = "FIELD")]
    version_field: Option<String>,
    /// Take all of these from a sink in this pipeline document
    #[arg(long, value_name = "FILE", requires = "step",
        conflicts_with_all = ["store", "url", "table", "pk", "sk"])]
    pipeline: Option<Input>,
    /// Name of the sink
    #[arg(long, value_name = "NAME", requires = "pipeline")]
    step: Option<String>,
    /// Input file; standard input if `-`
    #[arg(long = "in", value_name = "FILE", default_value = "-")]
    input: Input,
    /// Read Kafka messages, one a line
    #[arg(long)]
    messages: bool,
    /// Print the rows that the table has, instead of writing any
    #[arg(long, conflicts_with_all = ["input", "messages"])]
    dump: bool,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    #[command(flatten)]
    rejects: cli::RejectArgs,
    /// Time limit
    #[arg(long, value_name = "TIME")]
    timeout: Option<Span>,
    #[command(flatten)]
    aws: aws_options::AwsArgs,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
    #[command(flatten)]
    row_input: row_options::RowInputArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum StoreKind {
    /// `DynamoDB` or a compatible store.
    Dynamodb,
    /// `MongoDB` 4.4 or later, or a compatible store.
    Mongo,
    /// Redis 4 or later, or a compatible store.
    #[default]
    Redis,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let config = SinkConfig::from_args(args)?;
    let parser = ItemParser::new(&config.pk, config.sk.as_deref(), config.version_field.as_deref())
        .invalid("reading arguments")?;

    let deadline = args.timeout.map(|timeout| Instant::now() + Duration::from(timeout));
    let stop = StopSignal::on_signals().and_then(|stop| stop.with_deadline(deadline));
    let stop = Arc::new(stop.context("catching signals")?);

    if args.dump {
        let mut store = open_store(&config, args, &stop)?;
        return dump(&mut *store, config.sk.is_some(), out);
    }
    load(&config, parser, args, &stop)
}

/// Writes the input to the store.
fn load(config: &SinkConfig, parser: ItemParser, args: &Args, stop: &Arc<StopSignal>) -> cli::Result {
    let context = format!("reading {}", args.input);
    let input = args.row_input.open(&args.input, stop)?;
    let required_fields = parser.required_fields(args.messages);
    let mut lines = LineReader::new(input, MAX_LINE_BYTES).with_name_checker(required_fields);

    // Only change records can do without a version, so the first line must be one.
    let has_versions = config.version_field.is_some() || args.messages;
    let first_line = if has_versions { None } else { loader::require_change(&mut lines, &context)? };

    let mut store = open_store(config, args, stop)?;
    let sink_rejects = open_rejects(config, args, stop)?;
    let rejects = Rejects::new(context, sink_rejects);
    let source = read_source(config, args)?;
    let mut loader = Loader::new(parser, args.messages, &mut *store, rejects, source);
    let load_result = loader.load_all(first_line, lines);

    // A failed run has counts too, and its error comes before that of the metrics.
    let mut counts = loader.into_counts();
    if load_result.is_err() {
        counts = counts.confirmed_only();
    }
    counts.log(args.rejects.is_enabled() || config.step.is_some());
    let metrics_result = args.metrics.write(&counts.metrics());
    load_result?;
    metrics_result?;

    Ok(args.rejects.answer(counts.rejected_rows + counts.substituted_rows))
}

/// Prints the rows that are not deleted.
fn dump(store: &mut dyn Store, has_sk: bool, out: &mut Out) -> cli::Result {
    let mut cursor = ScanCursor::default();
    while let Some(keys) = store.scan(&mut cursor, has_sk)? {
        for batch in keys.chunks(store.batch_size()) {
            let stored_items = store.fetch(batch, true)?;
            for stored in stored_items.into_iter().flatten() {
                if let Some(row) = stored.row
                    && !stored.is_deleted
                {
                    out.write_rows(format!("{row}\n").as_bytes())?;
                }
            }
        }
    }

    Ok(cli::Answer::Yes)
}

/// A step that reads its topics keeps its bad rows beside them.
fn open_rejects(config: &SinkConfig, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<SinkRejects> {
    let mut topics = None;
    if args.messages
        && let Some((pipeline, step)) = &config.step
    {
        topics = Some(RejectTopics::new(pipeline, &step.name, &step.from[0], &args.platform, stop));
    }
    SinkRejects::open(&args.rejects, topics)
}

/// Collects what the environment and the document tell about the origin of the rows.
fn read_source(config: &SinkConfig, args: &Args) -> cli::Result<Source> {
    let columns = read_source_columns()?;
    let batch = if args.input == Input::Stdin { BatchId::current()? } else { None };
    Ok(Source { batch, columns, is_step: config.step.is_some(), marked_topic: config.marked_topic() })
}

fn read_source_columns() -> cli::Result<Option<SourceColumns>> {
    let text = std::env::var(SourceColumns::VARIABLE).unwrap_or_default();
    if text.is_empty() {
        return Ok(None);
    }

    let columns = SourceColumns::parse(&text).invalid(format!("reading {}", SourceColumns::VARIABLE))?;
    Ok(Some(columns))
}

fn open_store(config: &SinkConfig, args: &Args, stop: &Arc<StopSignal>) -> cli::Result<Box<dyn Store>> {
    let store: Box<dyn Store> = match config.kind {
        StoreKind::Dynamodb => {
            let connection = args.aws.connection(aws::DYNAMODB)?;
            Box::new(Dynamo::open(config, connection, stop)?)
        }
        StoreKind::Mongo => Box::new(connect::open_mongo(config, args, stop)?),
        StoreKind::Redis => Box::new(connect::open_redis(config, args, stop)?),
    };
    Ok(store)
}
