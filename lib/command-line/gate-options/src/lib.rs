//! What gates share: the reports they read, and their findings as test cases, where Jenkins and
//! GitLab show them.
//!
//! A gate flattens [`Junit`] into its arguments and judges inside [`Junit::report`]. Whatever it
//! pushes there becomes a test case; a [`Finding`](records::Finding) turns into one by itself:
//!
//! ```no_run
//! # struct Args { junit: gate_options::Junit }
//! # fn look() -> Vec<records::Finding> { Vec::new() }
//! fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
//!     args.junit.report("disk-gate", |cases| {
//!         let findings = look();
//!         cases.extend(findings.iter().map(Into::into));
//!         out.findings(&findings)
//!     })
//! }
//! ```

mod reports;

use std::path::PathBuf;

use cli::{Answer, Context, Result};
pub use junit::{Cause, Outcome, TestCase};
pub use reports::{Read, Reports, Unread};

/// What the case of the gate itself is called.
const VERDICT: &str = "verdict";

/// The case of the gate itself, where it can say more than no: what speaks against a yes.
pub fn refusal(gate: &str, why: &[String]) -> Option<TestCase> {
    let cause = Cause::new("refused", why.first()?, why.join("\n"));
    Some(TestCase::new(gate, VERDICT, Outcome::Failed(cause)))
}

/// The option `--junit`.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Junit {
    /// Also write the findings to FILE, as a JUnit report for Jenkins and GitLab
    #[arg(id = "junit", long, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl Junit {
    /// Judges, and reports the cases the judge has pushed. A case `verdict` of the gate itself comes
    /// first, unless the judge has pushed a [`refusal`], so that the report is never empty, and fails
    /// whenever the status is not 0. If the
    /// gate says yes, no other case fails either: what it tolerates is skipped.
    ///
    /// # Errors
    /// That of the judge, which is an error in the report too; or the report cannot be written.
    pub fn report(&self, gate: &str, judge: impl FnOnce(&mut Vec<TestCase>) -> Result) -> Result {
        let mut cases = Vec::new();
        let answer = judge(&mut cases);
        let Some(file) = &self.file else { return answer };
        if !cases.iter().any(|case| case.class == gate && case.name == VERDICT) {
            cases.insert(0, verdict(gate, &answer));
        }
        if matches!(answer, Ok(Answer::Yes)) {
            cases.iter_mut().for_each(tolerate);
        }
        let text = junit::write(gate, &cases);
        let attributes = files::Attributes::mode(0o644);
        let written =
            files::replace(file, text.as_bytes(), &attributes).context(format!("writing {}", file.display()));
        match (answer, written) {
            (Ok(Answer::Yes), Err(error)) => Err(error),
            // What the gate says matters more.
            (answer, Err(error)) => {
                cli::warn(error.to_string());
                answer
            }
            (answer, Ok(())) => answer,
        }
    }
}

/// What the gate says, as a case.
fn verdict(gate: &str, answer: &Result) -> TestCase {
    let outcome = match answer {
        Ok(Answer::Yes) => Outcome::Passed(String::new()),
        Ok(_) => Outcome::Failed(Cause::new("refused", format!("{gate} failed"), "")),
        Err(error) => {
            let messages: Vec<_> = error.messages().collect();
            let hint = error.hint_text().map(|hint| format!("\nhint: {hint}")).unwrap_or_default();
            let kind = if error.status() == 2 { "invalid" } else { "unavailable" };
            Outcome::Error(Cause::new(kind, &messages[0], messages.join("\n") + &hint))
        }
    };
    TestCase::new(gate, VERDICT, outcome)
}

fn tolerate(case: &mut TestCase) {
    if let Outcome::Failed(cause) | Outcome::Error(cause) = &mut case.outcome {
        case.outcome = Outcome::Skipped(std::mem::take(cause));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cli::Error;

    /// What the report says when the judge has found something that fails, and answers so.
    fn reported(answer: Result) -> (u8, String) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("junit.xml");
        let junit = Junit { file: Some(file.clone()) };
        let answer = junit.report("a-gate", |cases| {
            cases.push(TestCase::new("a-gate", "x", Outcome::Failed(Cause::new("", "bad", ""))));
            answer
        });
        let status = answer.map_or_else(|error| error.status(), Answer::status);
        (status, std::fs::read_to_string(file).unwrap())
    }

    #[test]
    fn the_report_fails_where_the_status_does_and_nowhere_else() {
        let (status, text) = reported(Ok(Answer::Yes));
        assert!(status == 0 && text.contains(r#"tests="2" failures="0" errors="0" skipped="1""#), "{text}");
        let (status, text) = reported(Ok(Answer::No));
        assert!(status == 1 && text.contains(r#"tests="2" failures="2" errors="0" skipped="0""#), "{text}");
        let (status, text) = reported(Err(Error::unavailable("asking", "no answer").hint("wait")));
        assert!(status == 3 && text.contains(r#"failures="1" errors="1""#), "{text}");
        assert!(text.contains("asking: no answer\nhint: wait"), "{text}");
    }

    #[test]
    fn a_gate_that_says_why_is_heard_once() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let junit = Junit { file: Some(file.path().into()) };
        let answer = junit.report("a-gate", |cases| {
            cases.extend(refusal("a-gate", &["no tests".to_owned(), "old".to_owned()]));
            Ok(Answer::No)
        });
        let text = std::fs::read_to_string(file.path()).unwrap();
        assert!(answer.unwrap() == Answer::No && text.contains(">no tests\nold</failure>"), "{text}");
        assert!(text.contains(r#"tests="1" failures="1""#) && refusal("a-gate", &[]).is_none(), "{text}");
    }

    #[test]
    fn a_yes_that_cannot_be_reported_is_no_yes_but_a_no_stays_one() {
        let junit = Junit { file: Some("/nowhere/junit.xml".into()) };
        assert_eq!(junit.report("a", |_| Ok(Answer::Yes)).unwrap_err().status(), 2);
        assert_eq!(junit.report("a", |_| Ok(Answer::No)).unwrap(), Answer::No);
    }
}
