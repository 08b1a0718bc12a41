//! Records of linter findings and their totals.

use records::Finding;
use serde::{Deserialize, Serialize};

/// One finding of a linter.
///
/// `target` is the linter, `check` its rule, `why` its message. `status` is `fail` if the finding counts
/// against the limit, `warn` if it is below `--fail-on` or in the baseline, and `not_applicable` if it is
/// suppressed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LintFinding {
    /// The fields common to all findings.
    #[serde(flatten)]
    pub finding: Finding,
    /// The severity that the linter assigned.
    pub level: LintLevel,
    /// An identifier that stays the same when lines move. It is derived from the rule, the path and the
    /// line's text.
    pub fingerprint: String,
    /// Whether the finding is in the baseline; null if there is no baseline.
    pub known: Option<bool>,
}

/// The severity that a linter assigns to a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum LintLevel {
    /// An informational message that reports no defect.
    Note,
    /// A problem that should be fixed soon.
    Warning,
    /// A finding that the linter rates as a definite error.
    Error,
}

/// The totals of all linter reports, and the gate's result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "lint")]
pub struct LintCounts {
    /// Whether the gate passed; null if nothing failed but a report could not be read.
    pub pass: Option<bool>,
    /// The reasons why the gate failed.
    pub why: Vec<String>,
    /// Number of reports read.
    pub reports: u64,
    /// Number of findings in the reports.
    pub findings: u64,
    /// Number of findings that count against the limit.
    pub counted: u64,
    /// Number of findings that are in the baseline.
    pub known: u64,
    /// Number of suppressed findings.
    pub suppressed: u64,
    /// Files that are not reports, or could not be read.
    pub unread: Vec<String>,
}
