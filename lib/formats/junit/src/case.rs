//! A test, and how it went.

use records::{Finding, Status};

/// One test.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    /// The class it belongs to. Jenkins takes what stands before the last dot for its package.
    pub class: String,
    /// Its name. Whoever shows reports knows a test again by class and name.
    pub name: String,
    /// The file it is about.
    pub file: Option<String>,
    /// How long it took; `None` if nobody said so, or nothing that makes sense.
    pub time_s: Option<f64>,
    /// How it went.
    pub outcome: Outcome,
}

/// How a test went.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Well; the text is what there is to say all the same, mostly nothing.
    Passed(String),
    /// Well, but only at another try.
    Flaky(Cause),
    /// It was not run, or does not count.
    Skipped(Cause),
    /// What was tested is not as it should be.
    Failed(Cause),
    /// The test itself came to no end.
    Error(Cause),
}

/// Why a test did not simply pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cause {
    /// The kind of it, such as the name of an exception.
    pub kind: String,
    /// One sentence.
    pub message: String,
    /// All there is to say.
    pub text: String,
}

impl Case {
    /// A test about no file, of which nobody took the time.
    pub fn new(class: impl Into<String>, name: impl Into<String>, outcome: Outcome) -> Self {
        Self { class: class.into(), name: name.into(), file: None, time_s: None, outcome }
    }

    /// The same, about a file.
    #[must_use]
    pub fn file(self, file: Option<impl Into<String>>) -> Self {
        Self { file: file.map(Into::into), ..self }
    }
}

impl Cause {
    /// A cause with all it has.
    pub fn new(kind: impl Into<String>, message: impl Into<String>, text: impl Into<String>) -> Self {
        Self { kind: kind.into(), message: message.into(), text: text.into() }
    }
}

/// A finding is a test of its command. The line is not part of its name: it moves.
impl From<&Finding> for Case {
    fn from(finding: &Finding) -> Self {
        let about = finding.file.as_ref().unwrap_or(&finding.target);
        let line = finding.line.map(|line| format!("line {line}"));
        let parts = [
            ("at", &line),
            ("is", &finding.current),
            ("should be", &finding.want),
            ("fix", &finding.fix),
            ("see", &finding.reference),
        ];
        let text = parts.iter().filter_map(|(what, said)| Some(format!("{what}: {}\n", said.as_ref()?)));
        let cause = Cause::new(finding.severity.as_str(), &finding.why, text.collect::<String>());
        let outcome = match finding.status {
            Status::Pass => Outcome::Passed(String::new()),
            Status::Warn => Outcome::Passed(format!("warning: {}\n{}", cause.message, cause.text)),
            Status::Fail => Outcome::Failed(cause),
            Status::Unknown => Outcome::Error(cause),
            Status::NotApplicable => Outcome::Skipped(cause),
        };
        Self::new(&finding.tool, format!("{}: {about}", finding.check), outcome).file(finding.file.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_unknown_is_no_passed_test_and_a_warning_is_one_that_speaks() {
        let case = |status| Case::from(&Finding { status, why: "it leaks".into(), ..Finding::default() });
        assert!(matches!(case(Status::Unknown).outcome, Outcome::Error(_)));
        assert!(matches!(case(Status::Fail).outcome, Outcome::Failed(_)));
        assert!(matches!(case(Status::NotApplicable).outcome, Outcome::Skipped(_)));
        assert_eq!(case(Status::Warn).outcome, Outcome::Passed("warning: it leaks\n".into()));
    }

    #[test]
    fn a_finding_whose_line_moves_stays_the_same_test() {
        let mut finding = Finding { check: "tabs".into(), ..Finding::default() };
        let first = Case::from(&*finding.file("a.yaml").line(3));
        let second = Case::from(&*finding.line(9));
        assert_eq!((&first.name, &first.file), (&"tabs: a.yaml".to_owned(), &Some("a.yaml".to_owned())));
        assert_eq!(first.name, second.name);
        assert_ne!(first.outcome, second.outcome);
    }
}
