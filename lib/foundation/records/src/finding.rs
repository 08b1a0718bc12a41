//! The `finding` record: the result of a check, and how to fix a failure.

use serde::{Deserialize, Serialize};

/// The outcome of one check on one target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "finding")]
pub struct Finding {
    /// The command that ran the check.
    pub tool: String,
    /// The host, object or document that was checked.
    pub target: String,
    /// The check's stable identifier, lower case with hyphens.
    pub check: String,
    /// The outcome.
    pub status: Status,
    /// The severity of a failure.
    pub severity: Severity,
    /// The file that was checked; null if the target is not a file.
    pub file: Option<String>,
    /// The line in `file`, from 1; null if the finding is about the whole file.
    pub line: Option<u32>,
    /// The current value; null if it is absent or unknown.
    pub current: Option<String>,
    /// The expected value; null if there is no single right value.
    pub want: Option<String>,
    /// The reason that the check matters, in one sentence.
    pub why: String,
    /// The recommended fix; null if no action is needed.
    pub fix: Option<String>,
    /// The source of the rule, such as a man page, RFC or issue; null if it needs none.
    #[serde(rename = "ref")]
    pub reference: Option<String>,
}

/// Chainable setters for the optional fields.
impl Finding {
    /// Sets the file that was checked.
    pub fn file(&mut self, path: impl Into<String>) -> &mut Self {
        self.file = Some(path.into());
        self
    }

    /// Sets the line in the file.
    pub fn line(&mut self, line: u32) -> &mut Self {
        self.line = Some(line);
        self
    }

    /// Sets the value that the check observed on the target.
    pub fn current(&mut self, current: impl Into<String>) -> &mut Self {
        self.current = Some(current.into());
        self
    }

    /// Sets the value that the check expects on the target.
    pub fn want(&mut self, want: impl Into<String>) -> &mut Self {
        self.want = Some(want.into());
        self
    }

    /// Sets the recommended fix.
    pub fn fix(&mut self, fix: impl Into<String>) -> &mut Self {
        self.fix = Some(fix.into());
        self
    }

    /// Sets the source of the rule.
    pub fn reference(&mut self, reference: impl Into<String>) -> &mut Self {
        self.reference = Some(reference.into());
        self
    }
}

/// The outcome of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The target meets the check.
    Pass,
    /// The target works, but is at risk.
    Warn,
    /// The target does not meet the check.
    Fail,
    /// The outcome could not be determined; never counts as a pass.
    #[default]
    Unknown,
    /// The check does not apply to this target.
    NotApplicable,
}

/// The severity of a failed check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Not rated; must not be treated as harmless.
    #[default]
    Unknown,
    /// For information only.
    Info,
    /// Should be fixed eventually.
    Low,
    /// Should be fixed soon.
    Medium,
    /// The service suffers if something else fails.
    High,
    /// The service is suffering already.
    Critical,
}

impl Severity {
    /// Returns the severity's name in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Info => "info",
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
            Self::Critical => "critical",
        }
    }
}
