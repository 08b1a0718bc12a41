//! Test cases and their outcomes.

use records::{Finding, Status};

/// A test case and its outcome.
#[derive(Clone, Debug, PartialEq)]
pub struct TestCase {
    /// The class name. Jenkins treats the part before the last dot as the package.
    pub class: String,
    /// The test name. CI systems identify a test across runs by class and name.
    pub name: String,
    /// The file that the test refers to.
    pub file: Option<String>,
    /// The duration in seconds, or `None` if it is missing or invalid.
    pub time_s: Option<f64>,
    /// Whether the test passed, was flaky, was skipped, failed or ended with an error.
    pub outcome: Outcome,
}

/// The result of a test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The test passed. Holds optional output, such as a warning, and is usually empty.
    Passed(String),
    /// The test passed only on a retry.
    Flaky(Cause),
    /// The test was not run or does not apply.
    Skipped(Cause),
    /// An assertion of the test failed.
    Failed(Cause),
    /// The test could not run to completion.
    Error(Cause),
}

/// The details of a failure, an error or a skip.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// The `type` attribute, such as the name of an exception.
    pub kind: String,
    /// A one-sentence summary.
    pub message: String,
    /// The full details, such as a stack trace.
    pub details: String,
}

impl TestCase {
    /// Creates a test case without a file or a duration.
    pub fn new(class: impl Into<String>, name: impl Into<String>, outcome: Outcome) -> Self {
        Self { class: class.into(), name: name.into(), file: None, time_s: None, outcome }
    }

    /// Sets the file that the test refers to.
    #[must_use]
    pub fn with_file(self, file: Option<impl Into<String>>) -> Self {
        Self { file: file.map(Into::into), ..self }
    }
}

impl Cause {
    /// Creates a cause from its type, summary and details.
    pub fn new(kind: impl Into<String>, message: impl Into<String>, text: impl Into<String>) -> Self {
        Self { kind: kind.into(), message: message.into(), details: text.into() }
    }
}

/// Converts a finding to a test case whose class is the reporting command. The name omits the line number,
/// which changes as the file is edited.
impl From<&Finding> for TestCase {
    fn from(finding: &Finding) -> Self {
        let subject = finding.file.as_ref().unwrap_or(&finding.target);
        let line = finding.line.map(|line| format!("line {line}"));
        let labeled_fields = [
            ("at", &line),
            ("is", &finding.current),
            ("should be", &finding.want),
            ("fix", &finding.fix),
            ("see", &finding.reference),
        ];

        let detail_lines = labeled_fields
            .iter()
            .filter_map(|(label, value)| Some(format!("{label}: {}\n", value.as_ref()?)));
        let cause = Cause::new(finding.severity.as_str(), &finding.why, detail_lines.collect::<String>());
        let outcome = match finding.status {
            Status::Pass => Outcome::Passed(String::new()),
            Status::Warn => Outcome::Passed(format!("warning: {}\n{}", cause.message, cause.details)),
            Status::Fail => Outcome::Failed(cause),
            Status::Unknown => Outcome::Error(cause),
            Status::NotApplicable => Outcome::Skipped(cause),
        };
        Self::new(&finding.tool, format!("{}: {subject}", finding.check), outcome)
            .with_file(finding.file.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_finding_statuses_to_outcomes() {
        let case_with_status =
            |status| TestCase::from(&Finding { status, why: "it leaks".into(), ..Finding::default() });
        assert!(matches!(case_with_status(Status::Unknown).outcome, Outcome::Error(_)));
        assert!(matches!(case_with_status(Status::Fail).outcome, Outcome::Failed(_)));
        assert!(matches!(case_with_status(Status::NotApplicable).outcome, Outcome::Skipped(_)));
        assert_eq!(case_with_status(Status::Warn).outcome, Outcome::Passed("warning: it leaks\n".into()));
    }

    #[test]
    fn test_name_does_not_depend_on_the_line() {
        let mut finding = Finding { check: "tabs".into(), ..Finding::default() };
        let case_at_line_3 = TestCase::from(&*finding.file("a.yaml").line(3));
        let case_at_line_9 = TestCase::from(&*finding.line(9));
        assert_eq!(
            (&case_at_line_3.name, &case_at_line_3.file),
            (&"tabs: a.yaml".to_owned(), &Some("a.yaml".to_owned()))
        );
        assert_eq!(case_at_line_3.name, case_at_line_9.name);
        assert_ne!(case_at_line_3.outcome, case_at_line_9.outcome);
    }
}
