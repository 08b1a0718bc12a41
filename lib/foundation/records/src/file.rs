//! The `file` record, which renderers print.

use serde::{Deserialize, Serialize};

/// The desired content and mode of one file on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "file")]
pub struct FileRecord {
    /// The node that the file is for; null if it is for any node.
    pub node: Option<String>,
    /// The absolute path on the node.
    pub path: String,
    /// The permission bits in octal, such as `0644`.
    pub mode: String,
    /// SHA-256 of the content, in hex.
    pub sha256: String,
    /// The content, UTF-8.
    pub content: String,
}
