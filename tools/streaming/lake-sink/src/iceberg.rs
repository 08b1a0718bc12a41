//! The commands for a lake of Iceberg tables.

pub(crate) mod convert;
mod key_moves;
pub(crate) mod load;
mod log_order;
pub(crate) mod maintain;
mod topic_writer;
mod truncates;
