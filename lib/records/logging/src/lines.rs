//! Whose lines follow.

use serde::{Deserialize, Serialize};

/// Stands before lines of a log, which follow as they are: so many bytes of them, whatever they look like.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "log-lines")]
pub struct LogLines {
    /// The name the log is written under, whatever its file is called by now.
    pub path: String,
    /// The machine it is on.
    pub host: String,
    /// What tells this file from any other that had its name.
    pub id: String,
    /// Where in the file the lines begin, unpacked if it was compressed.
    pub offset: u64,
    /// How many bytes of lines follow, the last one's end among them.
    pub bytes: u64,
    /// When they were read.
    pub time: String,
    /// Nothing came for a while: what the last line began is over.
    pub quiet: bool,
}

/// Rows that wait on the disk until a command has taken them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "waiting-batch")]
pub struct WaitingBatch {
    /// The file of the state they wait beside.
    pub state: String,
    /// Their number: they are taken in this order.
    pub batch: u64,
    /// How many there are.
    pub rows: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Whether they are what was written, by their sum.
    pub whole: bool,
}

/// How a line was understood.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "log-match")]
pub struct LogMatch {
    /// The line, from 1.
    pub line: u64,
    /// What it is like: `rule 1` and so on, json, access, syslog; `goes on` if it belongs to the one before
    /// it; text if it is like nothing else.
    pub like: String,
}
