//! Reads tables of PostgreSQL, `MySQL`, `SQLite`, `ClickHouse` and Redshift as NDJSON, in an order that allows resuming.
//!
//! A [`Reader`] reads one table in batches. Each [`Batch`] holds complete lines and the position, a list of
//! [`Scalar`]s, to resume after. The [`cursor`] module reads the rows that follow a stored checkpoint. The
//! [`capture`] module reads snapshots of tables and then every change to them (change data capture, CDC).
//! The [`load`] module writes rows into a PostgreSQL table. A [`Url`] has the hosts, the
//! login and the TLS settings. PostgreSQL connections are safe behind a transaction pool.
//!
//! Values are converted without loss: integers and decimals become JSON numbers with all their digits, bytes
//! become base64, and times keep the value that the database returns.
//!
//! ```
//! # let dir = tempfile::tempdir().unwrap();
//! # let path = dir.path().join("a.db");
//! # rusqlite::Connection::open(&path).unwrap().execute_batch("create table t(id integer primary key, n); insert into t values(1,9007199254740993)").unwrap();
//! let url: database::Url = format!("sqlite:{}", path.display()).parse().unwrap();
//! let options = database::ReadOptions { table: "t".into(), ..database::ReadOptions::default() };
//! let mut reader = database::Reader::open(&url, None, options).unwrap();
//! let mut batch = database::Batch::default();
//! reader.next_batch(&mut batch).unwrap();
//! assert_eq!(batch.lines, b"{\"id\":1,\"n\":9007199254740993}\n");
//! ```

#[cfg(not(minimal_build))]
mod analytical;
pub mod capture;
pub mod collation_sql;
mod column_types;
pub mod cursor;
mod description;
mod error;
mod gap;
mod hosts;
pub mod jdbc;
mod json;
#[cfg(not(minimal_build))]
pub mod load;
#[cfg(not(minimal_build))]
mod mysql;
mod overlap;
#[cfg(not(minimal_build))]
mod postgres;
mod reader;
mod sample;
mod scalar;
mod schema;
mod sqlite;
mod time;
mod tls;
mod url;
mod url_text;
mod wait;

#[cfg(not(minimal_build))]
#[doc(hidden)]
pub use analytical::clickhouse_nested_to_json;
pub use description::{Description, ReadKind};
pub use error::{Error, Result};
#[cfg(not(minimal_build))]
#[doc(hidden)]
pub use mysql::columns_after_statement;
pub use overlap::{Overlap, SeenRow};
#[cfg(not(minimal_build))]
#[doc(hidden)]
pub use postgres::count_stream_messages;
pub use reader::{
    Batch, ReadOptions, Reader, Warning, collations, first_rows_of, first_rows_with, relations, table_names,
};
pub use scalar::Scalar;
pub use schema::{describe_key_change, describe_schema_change, is_same_key, remember_key};
pub use url::{
    ChannelBinding, Environment, Host, Keepalive, ParsedUrl, Server, TargetSession, Tls, TlsFiles, TlsMode,
    Url,
};
pub use url_text::UrlText;
pub use wait::WaitPolicy;
