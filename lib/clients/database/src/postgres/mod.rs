//! The PostgreSQL backend.

mod capture;
mod collations;
mod connect;
mod connection;
mod deferred_key;
mod error;
mod fingerprint;
mod load;
mod log;
mod membership;
mod pgoutput;
mod publication;
mod relations;
mod replica_identity;
mod replication;
mod row_writer;
mod slot;
mod table;
mod timeline;
mod tls;
mod transactions;
pub(crate) mod value;

pub(crate) use capture::SlotLog;
pub(crate) use collations::collations;
pub(crate) use connection::Connection;
pub use connection::{quote_identifier, quote_literal};
pub use load::{Column, CopyIn, Session, Target, ValueType};
pub use replication::count_stream_messages;
pub(crate) use table::{Reader, relations};
pub(crate) use transactions::watch_transactions;
