//! The PostgreSQL backend.

mod changes;
mod connection;
mod load;
mod pgoutput;
mod publication;
mod row_writer;
mod slot;
mod table;
mod value;

pub(crate) use changes::SlotSource;
pub use connection::{quote_identifier, quote_literal};
pub use load::{Column, CopyIn, Session, Target, ValueType};
pub(crate) use table::Reader;
