//! The entries of the catalog that `bareplane` prints.

use serde::{Deserialize, Serialize};

/// One of Bareplane's commands or flows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "command")]
pub struct CommandEntry {
    /// The name, as `bareplane NAME` takes it.
    pub name: String,
    /// Whether it is a command or a flow.
    pub kind: CommandKind,
    /// The task under which it is listed.
    pub task: String,
    /// What it does, in one line.
    pub summary: String,
    /// The package that contains it.
    pub package: String,
    /// The path of the executable; null if it is not installed.
    pub path: Option<String>,
    /// More words by which `bareplane help` finds it.
    pub keywords: Vec<String>,
}

/// The type of a catalog entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CommandKind {
    /// A program that does one job.
    Command,
    /// A shell script that chains commands.
    Flow,
}

/// Returns the hint for a command whose area, such as `logging`, is not installed.
pub fn install_hint(area: &str) -> String {
    format!("install the package bareplane-{area}, or run `scripts/install {area}` in a checkout")
}
