//! Records of log chunks, spooled batches and parser matches.

use serde::{Deserialize, Serialize};

/// The header of a chunk of log lines. Exactly `bytes` bytes of raw lines follow it, whatever they contain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "log-lines")]
pub struct LogLines {
    /// The path that the log is written to, even if the file has since been rotated.
    pub path: String,
    /// The host that the log is on.
    pub host: String,
    /// An identifier that distinguishes this file from others that had the same path.
    pub id: String,
    /// Byte offset of the lines in the file, after decompression if it is compressed.
    pub offset: u64,
    /// Number of bytes that follow, including the last line's terminator.
    pub bytes: u64,
    /// Time at which the lines were read.
    pub time: String,
    /// Whether the log has been idle for a while, so that a multi-line entry at its end is complete.
    pub quiet: bool,
}

/// A batch of rows that is spooled on disk until a command has accepted it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "waiting-batch")]
pub struct WaitingBatch {
    /// The state file next to which the batch is stored.
    pub state: String,
    /// The batch's sequence number. Batches are delivered in this order.
    pub batch: u64,
    /// Number of rows in the batch.
    pub rows: u64,
    /// Size of the rows, in bytes.
    pub bytes: u64,
    /// Whether the batch matches its checksum.
    pub whole: bool,
}

/// The format that a log line was recognized as.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "log-match")]
pub struct LogMatch {
    /// The line number, from 1.
    pub line: u64,
    /// The matching format: `rule 1` and so on, json, logfmt, klog, access, nginx-error, apache-error,
    /// haproxy, syslog, spring-boot, python, postgresql; `goes on` if the line continues the previous one; text
    /// if nothing else matches.
    pub like: String,
}
