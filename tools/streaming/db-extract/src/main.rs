//! Reads the rows or changes of a database table.
//!
//! It prints one JSON object a line. There are three modes:
//!
//! - `snapshot`: the whole table, in the order of its key
//! - `incremental`: only new rows, found by a cursor: columns that grow with every change, such as the time
//!   of the change and the key
//! - `cdc`: the whole table, and then every change from the database's log
//!
//! With `--state`, a run continues where the last one ended. With `--into`, rows go to another command, and
//! are repeated until that command succeeds. A plain pipe cannot do this, so `--state` refuses one. To only look
//! at rows, leave out `--state`.
//!
//! To load new orders into a lake:
//!
//! ```sh
//! $ db-extract --url postgres://app@db/shop --table orders --mode incremental --cursor updated_at,id --state orders.state --into "record-clean --rule 'trim: [customer]' | lake-sink --lake s3://lake/shop --topic orders"
//! ```
//!
//! To read a table, then only new rows, and to see how a failed batch is repeated:
//!
//! ```console
//! $ sqlite3 a.db "CREATE TABLE orders(id INTEGER PRIMARY KEY, amount DECIMAL, updated_at TEXT);"
//! $ sqlite3 a.db "INSERT INTO orders VALUES (1, 12.5, '2026-01-01 08:00:00'), (2, 7, '2026-01-01 08:00:30')"
//! $ db-extract --url sqlite:a.db --table orders --columns id,amount
//! {"id":1,"amount":12.5}
//! {"id":2,"amount":7}
//! $ db-extract --pipeline pipeline.yaml --step a-orders --state a.state --into cat
//! {"id":1,"amount":12.5,"updated_at":"2026-01-01 08:00:00"}
//! {"id":2,"amount":7,"updated_at":"2026-01-01 08:00:30"}
//! $ sqlite3 a.db "INSERT INTO orders VALUES (3, 1, '2026-01-01 08:00:29')"
//! $ db-extract --pipeline pipeline.yaml --step a-orders --state a.state --into cat
//! {"id":3,"amount":1,"updated_at":"2026-01-01 08:00:29"}
//! $ db-extract --url sqlite:a.db --table orders --columns id --state b.state --into 'cat | false' || echo "status $?"
//! db-extract: handing over to false: it ended with status 1
//! hint: one batch (3 rows) is waiting for the next run
//! status 3
//! $ db-extract --url sqlite:a.db --table orders --columns id --state b.state --into 'cat | wc -l'
//! 3
//! ```
//!
//! # Databases
//! - `sqlite:PATH`, without `cdc`
//! - `postgres://USER@HOST:PORT/DATABASE`, all three modes
//! - `mysql://USER@HOST:PORT/DATABASE` for `MariaDB` and `MySQL`, all three modes
//! - `clickhouse://USER@HOST:PORT/DATABASE`, its HTTP interface, and `redshift://…`, without `cdc`. Their tables have no key,
//!   and a replaced one is not noticed. Both take PostgreSQL's TLS parameters; for plain HTTP add `?sslmode=disable`.
//!   `ClickHouse` is read with FINAL where its engine replaces rows, and without the limits of the user's profile; a profile
//!   that forbids this is refused. Redshift limits a result to what its leader can store, from 8 GB on the smallest node.
//!
//! You can use the URL that your service hands out, its JDBC form, or libpq's `host=… dbname=…`. Give the
//! password with `--password`, or keep the whole URL in `env:NAME` or `file:PATH`. A parameter that only tunes
//! another driver is named in a message. Other unknown parameters are refused.
//!
//! Without a TLS mode, a server on another machine needs a certificate for its name, signed by a CA of the
//! system or of `?sslrootcert=FILE`. A mode that does not verify the server, such as `require`, prints a message.
//!
//! - PostgreSQL: as in libpq, `sslmode`, `sslrootcert` (also `system`), `sslcert`, `sslkey`, `channel_binding`,
//!   `sslnegotiation`, `host` (also a socket's directory), `hostaddr`, `target_session_attrs`,
//!   `load_balance_hosts`, `options`, `application_name`, `connect_timeout` (default 10 seconds), `keepalives`,
//!   `passfile` and `service`; also `search_path`. `sslcrl`, `sslpassword`, `require_auth` and Kerberos are refused.
//! - `MySQL`: as in the mysql client, `ssl-mode`, `ssl-ca`, `ssl-cert`, `ssl-key`, `socket` and `connect-timeout`.
//!
//! A PostgreSQL URL that lacks the user, host or database is completed from the `PG…` variables. A complete URL
//! takes only the password, certificates, `PGAPPNAME` and `PGCONNECT_TIMEOUT` from them; a message names others.
//! `~/.pgpass` and `~/.postgresql` are used.
//!
//! # Pools and failover
//! All modes work behind a transaction pool such as `PgBouncer`, and leave nothing on its connections. Change
//! capture reads PostgreSQL through a replication connection. If the pool or `max_wal_senders` forbids that, it warns and
//! polls the slot. That costs the server more, and takes two of the pool's connections when columns or partitions change.
//!
//! A URL can list hosts: `postgres://app@db1,db2/shop`. A run uses the first that answers; change capture and
//! cursors use PostgreSQL's primary. If that host fails, the status is 3, and the next run continues on another.
//!
//! Change capture continues after a failover in `MariaDB`, in `MySQL` with `gtid_mode=ON`, and in PostgreSQL 17 or
//! later with `sync_replication_slots` on the standby. If the new primary lacks the slot, or changes that were
//! already delivered, the run ends with `wal_lost` or `binlog_purged`. `lsn` then refers to the new server's log.
//!
//! # Late commits
//! A row gets its key or time before it is committed. So with `--state`, a cursor never passes a transaction that is
//! open in the database. The run waits three seconds for it, and then leaves the newest rows to a later run, with a
//! message. In `MariaDB` and `MySQL`, the user needs the privilege PROCESS for that.
//!
//! Where open transactions cannot be seen, the run ends with `cursor_unsafe`: without that privilege, on a replica, in
//! `ClickHouse` and Redshift, and for a sequence with a CACHE. Then give `--overlap 0s` if rows are committed in the
//! cursor's order, or else a time longer than your longest transaction. Times that an application sets need one too.
//!
//! With `--overlap 5s`, each run starts five seconds before the last row, and skips the rows that you already have.
//! The first cursor column must be a time: text in one format, such as `2026-01-01 08:00:00` or RFC 3339, or a
//! number of seconds, milliseconds or microseconds since 1970.
//!
//! Put the key columns at the end of the cursor, so that rows with the same time can be told apart. Rows with
//! a null cursor are never read; if there are any, the exit status is 1.
//!
//! # Change capture
//! `--mode cdc` gives all existing rows, and then every change in commit order. It runs until a signal
//! arrives, or with `--until now`, until it has read everything up to its start.
//!
//! To follow the changes of a table:
//!
//! ```sh
//! db-extract --url postgres://app@db/shop --password file:pw --table orders --mode cdc --slot orders --state orders.state --out changes
//! ```
//!
//! Each change is a `row_change` record with the row `before` and `after`. `op` is r (existing row), c
//! (created), u (updated), d (deleted) or t (all rows truncated). `before` has only what the log has: in
//! PostgreSQL, that is the key, and only if it changed, unless the table has REPLICA IDENTITY FULL. With an
//! identity other than the primary key, every update has its columns. Long values that an update did not change
//! are missing in `after`, and their columns are listed in `unchanged`; they are not null. `json_nulls` lists the
//! columns of `after` whose null is the JSON value `null`, and not SQL's NULL.
//!
//! No record gives two rows the same key. If the key is DEFERRABLE, each transaction is held in memory. If it may
//! have violated the key, you get its net effect: deletes, then updates, then inserts.
//!
//! If the log does not contain all changes, the run is refused with `log_gaps`, and a hint names the setting
//! to change. For example, in `MariaDB`, and in `MySQL` before 9.6, the log lacks rows changed by foreign
//! keys with ON DELETE CASCADE or SET NULL. `--accept-gaps` continues without these changes. Columns that are
//! never in the log, such as generated columns in PostgreSQL, are left out.
//!
//! If a partition is truncated, dropped or detached, the log does not name the removed rows. You get a record
//! `t` with the name of the partition in `src.table` and `src.partition` true, and a message. A partition that is
//! attached with its rows ends the run with `log_gaps`.
//!
//! - PostgreSQL: set `wal_level` to logical, and run `CREATE PUBLICATION orders FOR TABLE orders`. A table
//!   without a primary key first needs `REPLICA IDENTITY FULL`, or its updates and deletes then fail. The first
//!   run creates the replication slot. If you stop using it, run `SELECT pg_drop_replication_slot('orders')`,
//!   or the server keeps its log forever. `--heartbeat` says how often the log is released while the table is
//!   idle. If the slot is lost, the run ends with `wal_lost`.
//! - `MariaDB`, `MySQL`: set `binlog_format` to ROW and `binlog_row_image` to FULL. The user needs
//!   REPLICATION SLAVE and REPLICATION CLIENT (BINLOG MONITOR). `--server-id` must differ from that of all
//!   other replicas. If the server has deleted log that was still needed, the run ends with `binlog_purged`.
//!   XA transactions that change the table end the run, unless they commit in one phase.
//! - `MySQL`, the existing rows: with the privilege LOCK TABLES, writers of the table wait while their reading
//!   starts. Without it, no lock is taken if `gtid_mode` is ON and the columns include a key. Only otherwise is the
//!   global read lock needed, which RDS denies.
//!
//! # Into other commands
//! `--into COMMAND` stores rows in batches beside the state file, and runs the command for each batch. If it
//! fails, the next run repeats the same batch first.
//!
//! - COMMAND is a shell pipeline. Its last command starts after those before it have succeeded, so it never
//!   gets half a batch. Put anything other than a pipeline in `( )`.
//! - `BAREPLANE_BATCH` contains the name of the batch. lake-sink, warehouse-load and `kafka-relay --eos` use
//!   it to store each row once; nosql-put uses its keys. Other commands may get a batch twice after a crash,
//!   and can compare the name.
//! - `BAREPLANE_COLUMNS` contains the types of the columns and the key: see Types. A transaction with another
//!   key starts another batch, and `former_keys` lists the earlier ones.
//! - `BAREPLANE_PREVIOUS_BATCH` contains the number of the last batch that the command got, or 0. A batch whose
//!   rows are all filtered out does not start the last command.
//! - With `--resnapshot` or `--accept-gaps`, `BAREPLANE_ACCEPT_GAPS` is 1. A sink then takes a batch although its
//!   table lacks earlier ones.
//! - Each batch is a separate run of the command. To keep windows open between batches, use
//!   `stream-agg --checkpoint`.
//! - With several `--into`, each command gets all rows. If one fails, the others continue. Always give them
//!   in the same order.
//! - `--roll-bytes` and `--roll-age` set the size of a batch. A lake gets a file for each batch, so use
//!   `--roll-age 5m` for changes that arrive all day. At most sixteen batches wait. The existing rows of
//!   change capture are one batch.
//!
//! # Exactly once
//! The state records which rows were delivered. It is written after the rows, and only then is the database's
//! log released.
//!
//! - `--into COMMAND`: see above.
//! - `--out FILE`: each row is in FILE once. If a run is killed, the next one removes the rows that it will
//!   write again.
//! - standard output that is a file: if the run is killed, the last rows may be repeated. To have each row once,
//!   cut the file to the `bytes` of the state before the next run.
//! - `--ack`: rows count as delivered when the reader confirms them on the standard input of db-extract. It
//!   writes a line with the number of rows it has stored since the state was created. Other rows are
//!   repeated. Change capture waits for a line after each transaction; other modes wait after the output is
//!   closed.
//!
//! If change capture is killed while it reads the existing rows, the next run starts again with the first.
//! Repeated changes have the same `lsn` and `seq`. After a complete snapshot, another run with the same state
//! gives no rows: remove the state to start again.
//!
//! # Values
//! Numbers keep all their digits, also beyond 2^53, so use a JSON parser that keeps them. NaN and Infinity
//! are text. So is a number or a JSON document that parsers refuse, such as 1e400.
//! Bytes are Base64. Text that is not UTF-8 is `{"b64":"…"}`. Times with a zone are RFC 3339 in
//! UTC; times without one stay without. Zero dates, infinity and BC dates are as the database writes them.
//! JSON columns and arrays are JSON. All other types, such as ranges, composites and intervals, are text.
//!
//! # Types
//! The commands of `--into` get the catalog's types in `BAREPLANE_COLUMNS`, so that a sink need not guess them
//! from the first rows. A repeated batch has the types of its own time. The variable holds 100 KiB; further
//! columns are left out, with a message. For a plain pipe, set it from `--describe`:
//!
//! ```console
//! $ sqlite3 b.db "CREATE TABLE refunds(id INTEGER PRIMARY KEY, amount DECIMAL(8,2), reason TEXT)"
//! $ db-extract --url sqlite:b.db --table refunds --describe
//! {"columns":{"id":"int","amount":"decimal(8,2)","reason":"string"},"key":["id"]}
//! $ db-extract --url sqlite:b.db --table refunds --describe row-schema
//! {"id":"int","amount":"decimal(8,2)","reason":"string"}
//! ```
//!
//! Arrays, UUIDs and timestamps without a zone are also in `logical_types`, which Iceberg tables use, as in
//! `{"tags":{"list":"string"},"id":"uuid","at":"local-timestamp"}`.
//!
//! The second form is for `lake-sink --row-schema`. There, a decimal without a limit of at most 38 digits is
//! `decimal(38,18)`, and a column without a type is `json`.
//!
//! # Changed columns
//! If the columns or the key of the table change, the run ends with status 2 and `schema_changed`, before the first
//! changed row. `--accept-schema` continues. Each change has the columns, names and labels of its own moment.
//! What a migration does to existing rows is not in the log, so change capture also stops for one that may have
//! changed them: `--resnapshot` reads them again.
//!
//! The key is the primary key, or else a unique index without nulls. For change capture from PostgreSQL, the replica
//! identity comes first. If that is FULL, the log does not show the key, so waiting changes get the current one.
//!
//! In `MariaDB` and `MySQL`, set `binlog_row_metadata` to FULL. Otherwise the log has no definitions, and
//! db-extract follows the one in its state through each ALTER TABLE. If a column is changed twice before the
//! changes in between are read, their meaning cannot be known, and only `--resnapshot` continues.
//!
//! # Replaced tables
//! With a cursor, or an interrupted snapshot, each run compares the table's storage IDs and its first and last
//! rows up to the position with those in the state. A table or `SQLite` file that was made again with other rows
//! ends the run with `table_replaced`. A copy or a rebuild continues.
//!
//! A restore or a reload also sets a counter back, so that new rows get keys which the cursor has passed. A cursor on an
//! integer key therefore also ends with `table_replaced` in these cases:
//!
//! - the storage IDs have changed, and the last row that was read is gone or differs
//! - rows have appeared up to the position, after the table was emptied or lost its last rows
//! - the table starts with the same key and other rows, and the last sixteen keys are gone
//!
//! Rows that get other values under the same keys count as edited, and a cursor on the key reads no edits. You get a
//! message if that concerns both ends of the table.
//!
//! - PostgreSQL, change capture: a renamed table is followed. A new table of the same name is `schema_changed`;
//!   `--accept-schema` then acts as `--resnapshot`. If the table was out of the publication, or the publication
//!   was created again or got other options or filters, the run ends with `log_gaps`.
//! - `MariaDB`, `MySQL`, change capture: a table that was dropped and created again gives a record `t`. A
//!   renamed table is not followed.
//! - If the table is gone, change capture gives the changes that still wait, and ends with `no_such_table`.
//!
//! `--resnapshot` also recovers from `wal_lost` and `binlog_purged`. Give it once: if that run is interrupted
//! after it has started to read, the next one continues without it.
//!
//! # Exit status
//! 0 all rows were delivered, or a signal ended change capture; 1 some rows have a null cursor or have waited
//! 15 minutes for a transaction, or the database holds more log than `--max-slot-bytes`;
//! 2 invalid argument, document or state, or one of `auth`,
//! `tls`, `no_such_table`, `no_such_column`, `no_publication`, `slot_exists`, `schema_changed`, `wal_lost`,
//! `binlog_purged`, `log_gaps`, `table_replaced`, `cursor_unsafe`, `no_order`;
//! 3 interrupted, or the database, state or disk is unavailable
//! (`network`, `locked`, `deadline`, `partial`): try again.
//!
//! # Notes
//! In PostgreSQL, `MariaDB` and `SQLite` in WAL mode, all rows of a run show the table at one moment. In
//! other modes of `SQLite`, this holds for each batch, and writers wait for one batch at most; but views, and
//! tables without a key that are read by a cursor, block writers until the end. If `SQLite` has no index for
//! the cursor, the rows after the first batch are sorted into a temporary file, and writers wait for that. A snapshot that continues
//! after an interruption shows later rows as they are then. `MySQL` transactions compressed with
//! `binlog_transaction_compression` are unpacked in memory. uuid and inet columns cannot be read from the log
//! of `MariaDB`.

// `job` holds the validated options. `rows` and `changes` read through the `database` crate, and pass each batch to
// `output`, which then saves a `Checkpoint` through `state`; with `--ack`, only once `ack` has confirmed the rows.
mod ack;
mod changes;
mod columns;
mod hints;
mod job;
mod output;
mod rows;
mod run;
mod state;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Out};
use pipeline::{SecretRef, Span};

#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags")]
struct Args {
    /// URL of the database, such as sqlite:a.db or `postgres://app@db/shop`, or `env:NAME` or `file:PATH`
    /// that contains it
    #[arg(long, value_name = "URL", required_unless_present = "pipeline")]
    url: Option<String>,
    /// Password: `env:NAME` or `file:PATH`
    #[arg(long, value_name = "env:NAME|file:PATH")]
    password: Option<SecretRef>,
    /// Table or view to read
    #[arg(long, value_name = "TABLE", required_unless_present_any = ["pipeline", "describe"])]
    table: Option<String>,
    /// Columns to read [default: all]
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    columns: Vec<String>,
    /// How to read the table
    #[arg(long, value_name = "MODE", default_value = "snapshot")]
    mode: Mode,
    /// Cursor columns for incremental reading, most significant first, such as `updated_at,id`
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    cursor: Vec<String>,
    /// How far before the last row to start. Needed, if only as 0s, where open transactions cannot be seen
    #[arg(long, value_name = "TIME")]
    overlap: Option<Span>,
    /// Replication slot for change capture (`PostgreSQL`)
    #[arg(long, value_name = "NAME")]
    slot: Option<String>,
    /// Publication for change capture (`PostgreSQL`)
    #[arg(long, value_name = "NAME")]
    publication: Option<String>,
    /// Server ID of this replica (`MySQL`, `MariaDB`)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    server_id: Option<u32>,
    /// Take all of these from a source in this pipeline document
    #[arg(long, value_name = "FILE", requires = "step",
        conflicts_with_all = ["url", "password", "table", "columns", "mode", "cursor", "overlap",
            "slot", "publication", "server_id"])]
    pipeline: Option<cli::Input>,
    /// Name of the source
    #[arg(long, value_name = "NAME", requires = "pipeline")]
    step: Option<String>,
    /// Store the progress in FILE, and continue from it. Needs --into, --out, --ack, or a file as standard output
    #[arg(long, value_name = "FILE")]
    state: Option<PathBuf>,
    /// Write to FILE instead of standard output
    #[arg(long, value_name = "FILE", conflicts_with_all = ["ack", "into"])]
    out: Option<PathBuf>,
    /// Wait for the reader to confirm rows on standard input
    #[arg(long, requires = "state", conflicts_with = "into")]
    ack: bool,
    #[command(flatten)]
    into: batch_options::IntoArgs,
    /// Continue although columns have changed
    #[arg(long)]
    accept_schema: bool,
    /// Continue although the database's log lacks changes, or the table was replaced
    #[arg(long)]
    accept_gaps: bool,
    /// Read all rows again, and keep the state. Change capture first gives a record `t`
    #[arg(long, requires = "state")]
    resnapshot: bool,
    /// Print the types of the columns, or the names of the tables, instead of rows
    #[arg(long, value_name = "FORM", num_args = 0..=1, default_missing_value = "columns", conflicts_with_all = ["state", "out"])]
    describe: Option<Description>,
    /// When to end change capture [default: when a signal comes]
    #[arg(long, value_name = "POSITION")]
    until: Option<Until>,
    /// How often to release the database's log while the table is idle
    #[arg(long, value_name = "TIME", default_value = "10s")]
    heartbeat: Span,
    /// Exit with status 1 if the database still holds more log than this at the end
    #[arg(long, value_name = "SIZE")]
    max_slot_bytes: Option<pipeline::Size>,
    /// Number of rows to read at once, and between two writes of the state
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    batch: u32,
    /// Maximum number of rows a second
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Time limit
    #[arg(long, value_name = "TIME")]
    timeout: Option<Span>,
    #[command(flatten)]
    metrics: cli::MetricsArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Mode {
    /// The whole table.
    Snapshot,
    /// New rows only.
    Incremental,
    /// The whole table, then every change.
    Cdc,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Description {
    /// The value of `BAREPLANE_COLUMNS`.
    Columns,
    /// The file for `lake-sink --row-schema`.
    RowSchema,
    /// The names of all tables, as a JSON list.
    Tables,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Until {
    /// The end of the log when the run starts.
    Now,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let job = job::Job::from_args(args)?;

    let mut counts = run::Counts::default();
    let mut extract_result = run::run(&job, args, out, &mut counts);
    if args.pipeline.is_some() {
        extract_result = extract_result.map_err(hints::with_document_keys);
    }

    // A failed run has counts too, and its error comes before that of the metrics.
    cli::verbose(counts.to_string());
    let metrics_result = args.metrics.write(&counts.metrics());
    let answer = extract_result?;
    metrics_result?;

    if let Some(column) = &counts.null_cursor_column {
        cli::warn(format!("{}: rows whose {column} is null were not read", job.query.table));
        return Ok(Answer::No);
    }
    Ok(answer)
}
