//! Records of the commands that cover the whole platform.
//!
//! The serialized form of each type is a public format, and its doc comments are the descriptions in the
//! JSON Schemas.

mod command;
mod status;

pub use command::{CommandEntry, CommandKind, install_hint};
pub use status::{AreaStatus, HistoryEntry, ProbeResult};
