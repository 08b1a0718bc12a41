//! The `change` record, which plan and apply print.

use serde::{Deserialize, Serialize};

/// One change that a command would make, or has made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "change")]
pub struct Change {
    /// The host or object that is changed.
    pub target: String,
    /// The path of the changed file; null if the target is not a file.
    pub path: Option<String>,
    /// The kind of change.
    pub action: Action,
    /// SHA-256 of the content before, in hex; null if there was none.
    pub before_sha256: Option<String>,
    /// SHA-256 of the content after, in hex; null if there will be none.
    pub after_sha256: Option<String>,
    /// The unified diff of a text; null if there is none to show.
    pub diff: Option<String>,
}

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// The target is created.
    Create,
    /// The target gets a new content, mode or owner.
    Update,
    /// The target is deleted.
    Delete,
}
