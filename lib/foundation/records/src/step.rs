//! The `step` and `next-step` records of commands that work in stages.

use serde::{Deserialize, Serialize};

/// One finished step of a longer job.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "step")]
pub struct Step {
    /// The step's name, a lower-case word.
    pub step: String,
    /// Whether the step succeeded.
    pub ok: bool,
    /// The duration of the step in milliseconds.
    pub elapsed_ms: u64,
    /// The error; null if there was none.
    pub error: Option<String>,
}

/// A follow-up command that the user has to run elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "next-step")]
pub struct NextStep {
    /// The host to run it on, or a kind of host, such as `a control plane`.
    pub on: String,
    /// The command line to run.
    pub command: String,
    /// The purpose of the command.
    pub why: String,
}
