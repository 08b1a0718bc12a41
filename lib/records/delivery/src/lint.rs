//! What linters say.

use records::Finding;
use serde::{Deserialize, Serialize};

/// What a linter found at a place.
///
/// `target` is the linter, `check` its rule, `why` its message. `status` is `fail` if it counts
/// against the limit, `warn` if it is below `--fail-on` or was there before, `not_applicable` if
/// somebody has suppressed it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LintFinding {
    /// What every finding says.
    #[serde(flatten)]
    pub finding: Finding,
    /// How serious the linter takes it.
    pub level: LintLevel,
    /// By what it is known again when lines move: made of rule, path and the line's text.
    pub fingerprint: String,
    /// Whether it was there before; null if there is nothing to compare with.
    pub known: Option<bool>,
}

/// How serious a linter takes something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum LintLevel {
    /// Good to know.
    Note,
    /// Mend it soon.
    Warning,
    /// It is wrong.
    Error,
}

/// All reports of linters, counted and judged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "lint")]
pub struct LintCounts {
    /// Whether it may go on; null if nothing speaks against it, but a report could not be read.
    pub pass: Option<bool>,
    /// What speaks against it.
    pub why: Vec<String>,
    /// Reports read.
    pub reports: u64,
    /// Findings in them.
    pub findings: u64,
    /// Those that count against the limit.
    pub counted: u64,
    /// Those that were there before.
    pub known: u64,
    /// Those that somebody has suppressed.
    pub suppressed: u64,
    /// Files that are no reports, or could not be read.
    pub unread: Vec<String>,
}
