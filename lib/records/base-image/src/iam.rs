//! Policies of AWS: who may do what, and what of it is needed.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Somebody who may do something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "access")]
pub struct Access {
    /// Who: `role deploy`, or the policy, where nobody is known to have it.
    pub who: String,
    /// The pattern of actions, as the policy says it.
    pub action: String,
    /// With what, as the policy says it; `*` is all there is.
    pub resources: Vec<String>,
    /// Whether it depends on conditions.
    pub conditional: bool,
    /// The file that says so.
    pub file: String,
    /// The line in it.
    pub line: u32,
    /// The place in it, a JSON pointer.
    pub pointer: String,
}

/// A policy that allows what was used, and what nobody can know to be unused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "smaller-policy")]
pub struct SmallerPolicy {
    /// The file of the policy as it is.
    pub file: String,
    /// Its place in the file, a JSON pointer.
    pub pointer: String,
    /// The smaller one; null if nothing was used of it.
    pub policy: Option<Value>,
    /// What it does not allow any more: patterns of the policy as it is, each without what is kept.
    pub denied: Vec<String>,
    /// What is kept because events would not tell of its use.
    pub unknown: Vec<String>,
}
