//! Records of test reports: totals and failures.

use serde::{Deserialize, Serialize};

/// The totals of all test reports of a run, and the gate's result. Every test counts as passed, failed, an
/// error or skipped.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "tests")]
pub struct TestCounts {
    /// Whether the gate passed; null if nothing failed but a report could not be read.
    pub pass: Option<bool>,
    /// The reasons why the gate failed.
    pub why: Vec<String>,
    /// Number of reports read.
    pub reports: u64,
    /// Number of test cases in the reports.
    pub tests: u64,
    /// Number of tests that passed, at the first attempt or on a retry.
    pub passed: u64,
    /// Number of tests that failed.
    pub failed: u64,
    /// Number of tests that could not complete.
    pub errors: u64,
    /// Number of tests that were not run.
    pub skipped: u64,
    /// Number of passed tests that failed an earlier attempt.
    pub flaky: u64,
    /// Number of failures and errors that also failed in the baseline.
    pub known: u64,
    /// Total duration of the tests, in seconds; null if no report has durations.
    pub time_s: Option<f64>,
    /// Counters in the reports that do not match their test cases.
    pub mismatches: Vec<CounterMismatch>,
    /// Files that are not test reports, or could not be read.
    pub unread: Vec<String>,
}

/// A counter in a report that does not match its test cases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CounterMismatch {
    /// Path of the report.
    pub file: String,
    /// The test suite in the report.
    pub suite: String,
    /// The counter: `tests`, `failures`, `errors` or `skipped`.
    pub counter: String,
    /// The value that the report declares.
    pub said: u64,
    /// The actual number of such test cases.
    pub counted: u64,
}

/// A test that failed, had an error, or passed only on a retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "record", rename = "test-failure")]
pub struct TestFailure {
    /// The test's class name.
    pub class: String,
    /// The test's name.
    pub name: String,
    /// Whether the test failed, had an error, or passed only on a retry.
    pub outcome: TestOutcome,
    /// The kind of failure, such as the name of an exception; null if the report has none.
    pub kind: Option<String>,
    /// The failure message.
    pub why: String,
    /// Path of the report.
    pub file: String,
    /// Whether the test also failed in the baseline.
    pub known: bool,
}

/// The outcome of a test that did not pass at the first attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum TestOutcome {
    /// An assertion failed.
    Failed,
    /// The test could not complete.
    Error,
    /// The test passed on a retry.
    Flaky,
}
