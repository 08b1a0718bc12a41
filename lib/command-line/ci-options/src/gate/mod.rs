//! Shared code of the CI gate commands: reading their input reports ([`ReportArgs`]), and writing their
//! findings as `JUnit` test cases for Jenkins and GitLab.
//!
//! A gate flattens [`JunitArgs`] into its arguments and evaluates its rules inside [`JunitArgs::report`].
//! Each case that it pushes there goes into the report; a [`Finding`](records::Finding) converts into a case:
//!
//! ```no_run
//! # struct Args { junit: ci_options::gate::JunitArgs }
//! # fn run_checks() -> Vec<records::Finding> { Vec::new() }
//! fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
//!     args.junit.report("disk-gate", |cases| {
//!         let findings = run_checks();
//!         cases.extend(findings.iter().map(Into::into));
//!         out.emit_findings(&findings)
//!     })
//! }
//! ```

mod reports;

use std::path::PathBuf;

pub use ci_reports::junit::{Cause, Outcome, TestCase};
use cli::{Answer, Context, Result};
pub use reports::{ParsedReport, ReportArgs, UnreadReports};

/// The name of the test case that holds the gate's overall verdict.
const VERDICT_CASE_NAME: &str = "verdict";

/// Builds a failed verdict case that lists the gate's reasons for failing; `None` if there are none.
pub fn failed_verdict(gate: &str, reasons: &[String]) -> Option<TestCase> {
    let cause = Cause::new("refused", reasons.first()?, reasons.join("\n"));
    Some(TestCase::new(gate, VERDICT_CASE_NAME, Outcome::Failed(cause)))
}

/// The `--junit` option.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct JunitArgs {
    /// Also write the findings to FILE, as a JUnit report for Jenkins and GitLab
    #[arg(id = "junit", long, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl JunitArgs {
    /// Runs `evaluate` and writes the cases that it pushes to the `--junit` file.
    ///
    /// A `verdict` case for the gate itself is inserted first, unless `evaluate` has pushed a
    /// [`failed_verdict`]. The report is therefore never empty, and fails whenever the exit status is not 0.
    /// If the gate fails, its reasons are also logged. If it passes, failed cases that it tolerates are marked as skipped.
    ///
    /// # Errors
    /// Returns the error of `evaluate`, which also appears in the report. Fails if the gate passes and the
    /// report cannot be written.
    pub fn report(&self, gate: &str, evaluate: impl FnOnce(&mut Vec<TestCase>) -> Result) -> Result {
        let mut cases = Vec::new();
        let gate_result = evaluate(&mut cases);
        if matches!(gate_result, Ok(Answer::No)) {
            explain_failure(gate, &cases).iter().for_each(cli::info);
        }

        let Some(file) = &self.file else { return gate_result };
        if !cases.iter().any(|case| case.class == gate && case.name == VERDICT_CASE_NAME) {
            cases.insert(0, verdict_case(gate, &gate_result));
        }
        if matches!(gate_result, Ok(Answer::Yes)) {
            cases.iter_mut().for_each(skip_if_failed);
        }

        let junit_xml = ci_reports::junit::write(gate, &cases);
        let attributes = files::Attributes::mode(0o644);
        let write_result = files::replace(file, junit_xml.as_bytes(), &attributes)
            .context(format!("writing {}", file.display()));

        match (gate_result, write_result) {
            (Ok(Answer::Yes), Err(error)) => Err(error),
            // The gate's own failure takes precedence over the write error.
            (gate_result, Err(error)) => {
                cli::warn(error.to_string());
                gate_result
            }
            (gate_result, Ok(())) => gate_result,
        }
    }
}

/// The number of failed cases that are named in the job's log.
const MAX_LOGGED_CASES: usize = 10;

/// Returns the lines that tell a job's log why the gate failed: the failed cases, then the verdict. A gate that
/// has pushed a [`failed_verdict`] explains itself.
fn explain_failure(gate: &str, cases: &[TestCase]) -> Vec<String> {
    let failures = cases.iter().filter_map(|case| match &case.outcome {
        Outcome::Failed(cause) | Outcome::Error(cause) => Some((case, cause)),
        _ => None,
    });
    let (verdicts, failures): (Vec<_>, Vec<_>) =
        failures.partition(|(case, _)| case.class == gate && case.name == VERDICT_CASE_NAME);
    if let Some((_, verdict)) = verdicts.first() {
        return verdict.details.lines().map(str::to_owned).collect();
    }

    let describe = |(case, cause): &(&TestCase, &Cause)| format!("{}: {}", case.name, cause.message);
    let mut lines: Vec<_> = failures.iter().take(MAX_LOGGED_CASES).map(describe).collect();
    lines.push(match failures.len() {
        0 => "failed: see the records".to_owned(),
        1 => "failed: 1 problem".to_owned(),
        count if count > MAX_LOGGED_CASES => format!("failed: {count} problems; the records have them all"),
        count => format!("failed: {count} problems"),
    });
    lines
}

fn verdict_case(gate: &str, gate_result: &Result) -> TestCase {
    let outcome = match gate_result {
        Ok(Answer::Yes) => Outcome::Passed(String::new()),
        Ok(_) => Outcome::Failed(Cause::new("refused", format!("{gate} failed"), "")),
        Err(error) => {
            let messages: Vec<_> = error.messages().collect();
            let hint = error.hint_text().map_or_default(|hint| format!("\nhint: {hint}"));
            let kind = if error.status() == 2 { "invalid" } else { "unavailable" };
            Outcome::Error(Cause::new(kind, &messages[0], messages.join("\n") + &hint))
        }
    };
    TestCase::new(gate, VERDICT_CASE_NAME, outcome)
}

fn skip_if_failed(case: &mut TestCase) {
    if let Outcome::Failed(cause) | Outcome::Error(cause) = &mut case.outcome {
        case.outcome = Outcome::Skipped(std::mem::take(cause));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cli::Error;

    /// Returns the exit status and the report of a gate that pushes one failed case and returns `answer`.
    fn run_gate(answer: Result) -> (u8, String) {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("junit.xml");
        let junit = JunitArgs { file: Some(file.clone()) };
        let answer = junit.report("a-gate", |cases| {
            cases.push(TestCase::new("a-gate", "x", Outcome::Failed(Cause::new("", "bad", ""))));
            answer
        });
        let status = answer.map_or_else(|error| error.status(), Answer::status);
        (status, std::fs::read_to_string(file).unwrap())
    }

    #[test]
    fn report_fails_exactly_when_the_exit_status_does() {
        let (status, junit_xml) = run_gate(Ok(Answer::Yes));
        assert!(
            status == 0 && junit_xml.contains(r#"tests="2" failures="0" errors="0" skipped="1""#),
            "{junit_xml}"
        );

        let (status, junit_xml) = run_gate(Ok(Answer::No));
        assert!(
            status == 1 && junit_xml.contains(r#"tests="2" failures="2" errors="0" skipped="0""#),
            "{junit_xml}"
        );

        let (status, junit_xml) = run_gate(Err(Error::unavailable("asking", "no answer").hint("wait")));
        assert!(status == 3 && junit_xml.contains(r#"failures="1" errors="1""#), "{junit_xml}");
        assert!(junit_xml.contains("asking: no answer\nhint: wait"), "{junit_xml}");
    }

    #[test]
    fn custom_verdict_replaces_the_default_one() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let junit = JunitArgs { file: Some(file.path().into()) };
        let answer = junit.report("a-gate", |cases| {
            cases.extend(failed_verdict("a-gate", &["no tests".to_owned(), "old".to_owned()]));
            Ok(Answer::No)
        });
        let junit_xml = std::fs::read_to_string(file.path()).unwrap();
        assert!(
            answer.unwrap() == Answer::No && junit_xml.contains(">no tests\nold</failure>"),
            "{junit_xml}"
        );

        assert!(
            junit_xml.contains(r#"tests="1" failures="1""#) && failed_verdict("a-gate", &[]).is_none(),
            "{junit_xml}"
        );
    }

    #[test]
    fn job_log_names_the_first_failures_or_the_gates_own_reasons() {
        let failed =
            |n| TestCase::new("a-gate", format!("rule {n}"), Outcome::Failed(Cause::new("", "bad", "")));
        let mut cases: Vec<_> = (0..12).map(failed).collect();
        let lines = explain_failure("a-gate", &cases);
        assert!(
            lines.len() == 11 && lines[0] == "rule 0: bad" && lines[10].contains("12 problems"),
            "{lines:?}"
        );
        cases.extend(failed_verdict("a-gate", &["no tests".to_owned(), "old".to_owned()]));
        assert_eq!(explain_failure("a-gate", &cases), ["no tests", "old"]);
    }

    #[test]
    fn write_error_overrides_a_pass_but_not_a_failure() {
        let junit = JunitArgs { file: Some("/nowhere/junit.xml".into()) };
        assert_eq!(junit.report("a", |_| Ok(Answer::Yes)).unwrap_err().status(), 2);
        assert_eq!(junit.report("a", |_| Ok(Answer::No)).unwrap(), Answer::No);
    }
}
