//! What test reports say.

use serde::{Deserialize, Serialize};

/// All reports of a run, counted and judged. Every test is passed, failed, an error or skipped.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "tests")]
pub struct TestCounts {
    /// Whether they may go on; null if nothing speaks against it, but a report could not be read.
    pub pass: Option<bool>,
    /// What speaks against it.
    pub why: Vec<String>,
    /// Reports read.
    pub reports: u64,
    /// Test cases in them.
    pub tests: u64,
    /// Those that passed, at the first try or later.
    pub passed: u64,
    /// Those that failed.
    pub failed: u64,
    /// Those that came to no end.
    pub errors: u64,
    /// Those that were not run.
    pub skipped: u64,
    /// Those of the passed that failed before.
    pub flaky: u64,
    /// Those of the failed and the errors that failed in the baseline too.
    pub known: u64,
    /// What the tests took in all; null if no report says so.
    pub time_s: Option<f64>,
    /// Counters of the reports that their test cases do not bear out.
    pub mismatches: Vec<CounterMismatch>,
    /// Files that are no test reports, or could not be read.
    pub unread: Vec<String>,
}

/// A counter that its test cases do not bear out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CounterMismatch {
    /// The report.
    pub file: String,
    /// The suite in it.
    pub suite: String,
    /// The counter: `tests`, `failures`, `errors` or `skipped`.
    pub counter: String,
    /// What it says.
    pub said: u64,
    /// How many there are.
    pub counted: u64,
}

/// A test that did not simply pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "test-failure")]
pub struct TestFailure {
    /// Its class.
    pub class: String,
    /// Its name.
    pub name: String,
    /// What became of it.
    pub outcome: TestOutcome,
    /// The kind of failure, such as the name of an exception; null if the report has none.
    pub kind: Option<String>,
    /// What it says.
    pub why: String,
    /// The report.
    pub file: String,
    /// Whether it failed in the baseline too.
    pub known: bool,
}

/// What became of a test that did not simply pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum TestOutcome {
    /// What was tested is not as it should be.
    Failed,
    /// It came to no end.
    Error,
    /// It passed at another try.
    Flaky,
}
