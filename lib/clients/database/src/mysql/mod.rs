//! The `MySQL` and `MariaDB` backend.

mod changes;
mod compression;
mod connection;
mod gaps;
mod position;
mod statement;
mod table;
mod transaction;
mod value;

pub(crate) use changes::BinlogSource;
pub(crate) use table::Reader;
