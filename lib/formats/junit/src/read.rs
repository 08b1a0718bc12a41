//! Parses `JUnit` XML reports.
//!
//! Test runners write many variants of the format. The test cases are authoritative; the counters of each
//! suite are only checked against them.

use std::collections::HashMap;

use fault::{Fault, FaultKind};
use xml::{Node, non_empty_attribute};

use crate::{Cause, Outcome, TestCase};

/// A parsed test report.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// The test cases in document order.
    pub cases: Vec<TestCase>,
    /// The suite counters that disagree with the test cases.
    pub mismatches: Vec<CounterMismatch>,
}

/// A suite counter that disagrees with the suite's test cases.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CounterMismatch {
    /// The name of the suite.
    pub suite: String,
    /// The attribute name: `tests`, `failures`, `errors` or `skipped`.
    pub counter: &'static str,
    /// The value of the attribute.
    pub declared_count: u64,
    /// The actual number of matching test cases.
    pub actual_count: u64,
}

/// An error from parsing a report.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The text is not acceptable XML.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// The root element, named here, is not a test suite.
    #[error("not a JUnit report: it begins with <{0}>")]
    UnexpectedRoot(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// The elements that can contain test cases.
const SUITE_ELEMENTS: [&str; 3] = ["testsuites", "testsuite", "testrun"];

/// Parses a report. If the XML contains invalid characters, they are replaced and parsing is retried.
///
/// # Errors
/// Fails if the text is not XML, has a document type declaration, or is not a `JUnit` report.
pub fn parse(text: &str) -> Result<Report, Error> {
    let report = parse_strict(text);
    if matches!(report, Err(Error::Xml(xml::Error::Invalid(_))))
        && let Some(repaired_xml) = xml::replace_invalid_chars(text)
    {
        return parse_strict(&repaired_xml);
    }
    report
}

fn parse_strict(text: &str) -> Result<Report, Error> {
    let document = xml::parse_any_depth(text).map_err(|error| match error {
        xml::Error::DocumentType(root) if !SUITE_ELEMENTS.contains(&root.as_str()) => {
            Error::UnexpectedRoot(root)
        }
        error => error.into(),
    })?;
    let root = document.root_element();
    if !is_suite(root) {
        return Err(Error::UnexpectedRoot(root.tag_name().name().to_owned()));
    }
    let mut report = Report::default();
    let mut suites: Vec<Suite> = Vec::new();
    let mut suite_indices = HashMap::new();
    for node in root.descendants().filter(Node::is_element) {
        let parent_index = node.parent().and_then(|parent| suite_indices.get(&parent.id()).copied());
        if is_suite(node) {
            suite_indices.insert(node.id(), suites.len());
            suites.push(Suite {
                node,
                parent_index,
                direct_counts: Counts::default(),
                total_counts: Counts::default(),
            });
            let index = suites.len() - 1;
            // Ant and Jenkins put the error of a class that failed to start directly in the suite.
            if let Some(cause) = parse_failure(node) {
                add_suite_failure(&mut report, &mut suites[index], self::suite_name(node).to_owned(), cause);
            }
        } else if let (Some(parent_index), "testcase") = (parent_index, node.tag_name().name()) {
            let (case, runs) = parse_case(node, self::suite_name(suites[parent_index].node));
            suites[parent_index].direct_counts.record(&case.outcome, runs);
            report.cases.push(case);
        }
    }
    for index in (0..suites.len()).rev() {
        let direct = suites[index].direct_counts;
        suites[index].total_counts.merge(direct);
        let (total, parent_index) = (suites[index].total_counts, suites[index].parent_index);
        if let Some(parent_index) = parent_index {
            suites[parent_index].total_counts.merge(total);
        }
    }
    report.mismatches = suites.iter().flat_map(Suite::mismatches).collect();
    Ok(report)
}

/// Records a suite-level failure as a synthetic test case.
fn add_suite_failure(report: &mut Report, suite: &mut Suite, class: String, outcome: Outcome) {
    suite.direct_counts.record(&outcome, [1, 0]);
    report.cases.push(TestCase::new(class, "(the suite itself)", outcome));
}

fn is_suite(node: Node) -> bool {
    SUITE_ELEMENTS.contains(&node.tag_name().name())
}

fn suite_name<'a>(node: Node<'a, '_>) -> &'a str {
    non_empty_attribute(node, "name").unwrap_or_default()
}

/// Parses a test case. Also returns its number of runs and of failed reruns.
fn parse_case(node: Node, suite: &str) -> (TestCase, [u64; 2]) {
    let flaky_cause = retry_elements(node, &["flakyFailure", "flakyError"]).next().map(parse_cause);
    let reruns =
        retry_elements(node, &["flakyFailure", "flakyError", "rerunFailure", "rerunError"]).count() as u64;
    let outcome =
        parse_failure(node).or_else(|| parse_skipped(node)).or_else(|| flaky_cause.map(Outcome::Flaky));
    let name = non_empty_attribute(node, "name").unwrap_or_default();
    // Some runners put the class into the test name and omit the attribute; use the suite name then.
    let class = non_empty_attribute(node, "classname")
        .or_else(|| non_empty_attribute(node, "class"))
        .unwrap_or(suite);
    let case = TestCase {
        class: class.to_owned(),
        name: name.to_owned(),
        file: non_empty_attribute(node, "file").map(str::to_owned),
        time_s: node.attribute("time").and_then(parse_seconds),
        outcome: outcome.unwrap_or(Outcome::Passed(String::new())),
    };
    (case, [1 + reruns, reruns])
}

/// Returns the child elements with the given names, which record the other attempts of a retried test.
fn retry_elements<'a, 'b>(node: Node<'a, 'b>, names: &'static [&str]) -> impl Iterator<Item = Node<'a, 'b>> {
    node.children().filter(|child| names.contains(&child.tag_name().name()))
}

/// Returns the error or failure that an element reports, if any.
fn parse_failure(node: Node) -> Option<Outcome> {
    let child_cause = |name| xml::children(node, name).next().map(parse_cause);
    if let Some(outcome) =
        child_cause("error").map(Outcome::Error).or_else(|| child_cause("failure").map(Outcome::Failed))
    {
        return Some(outcome);
    }
    // Some runners report the result only in an attribute.
    let status = non_empty_attribute(node, "result")
        .or_else(|| non_empty_attribute(node, "status"))
        .filter(|_| !is_suite(node))?;
    match status.to_ascii_lowercase().as_str() {
        "fail" | "failed" | "failure" => Some(Outcome::Failed(Cause::new("", status, ""))),
        "error" => Some(Outcome::Error(Cause::new("", status, ""))),
        _ => None,
    }
}

/// Returns the outcome of a skipped test. Google Test uses an attribute instead of an element.
fn parse_skipped(node: Node) -> Option<Outcome> {
    let element = xml::children(node, "skipped").chain(xml::children(node, "ignored")).next();
    let statuses = ["status", "result"].into_iter().filter_map(|name| non_empty_attribute(node, name));
    let status = statuses
        .map(str::to_ascii_lowercase)
        .find(|status| ["notrun", "skipped", "suppressed", "disabled", "ignored"].contains(&status.as_str()));
    element.map(parse_cause).or(status.map(|status| Cause::new("", status, ""))).map(Outcome::Skipped)
}

fn parse_cause(node: Node) -> Cause {
    // Surefire puts the trace of a rerun in a `stackTrace` element.
    let details = xml::children(node, "stackTrace").next().map_or_else(|| xml::text(node), xml::text);
    let message = non_empty_attribute(node, "message")
        .map_or_else(|| details.lines().next().unwrap_or_default(), str::trim);
    Cause {
        kind: non_empty_attribute(node, "type").unwrap_or_default().to_owned(),
        message: message.to_owned(),
        details,
    }
}

/// Parses a duration such as `0.063`, `2,503.1`, or `0,063` with a decimal comma. Rejects negative values.
fn parse_seconds(text: &str) -> Option<f64> {
    let text = text.trim();
    let normalized_number = if text.contains('.') { text.replace(',', "") } else { text.replace(',', ".") };
    normalized_number.parse().ok().filter(|time: &f64| time.is_finite() && *time >= 0.0)
}

struct Suite<'a, 'b> {
    node: Node<'a, 'b>,
    /// The index of the enclosing suite.
    parent_index: Option<usize>,
    /// The counts of this suite's own test cases, excluding nested suites.
    direct_counts: Counts,
    /// The counts including nested suites.
    total_counts: Counts,
}

/// The numbers of tests, failures, errors and skipped tests, in the order of `COUNTER_ATTRIBUTES`.
#[derive(Clone, Copy, Default)]
struct Counts {
    cases: [u64; 4],
    /// The same counts with each rerun counted as a test.
    runs: [u64; 4],
}

const COUNTER_ATTRIBUTES: [&str; 4] = ["tests", "failures", "errors", "skipped"];

impl Counts {
    fn record(&mut self, outcome: &Outcome, [runs, failed_reruns]: [u64; 2]) {
        let index = match outcome {
            Outcome::Failed(_) => Some(1),
            Outcome::Error(_) => Some(2),
            Outcome::Skipped(_) => Some(3),
            Outcome::Passed(_) | Outcome::Flaky(_) => None,
        };
        self.cases[0] += 1;
        self.runs[0] += runs;
        self.runs[1] += failed_reruns;
        if let Some(index) = index {
            self.cases[index] += 1;
            self.runs[index] += 1;
        }
    }

    fn merge(&mut self, other: Self) {
        for index in 0..4 {
            self.cases[index] += other.cases[index];
            self.runs[index] += other.runs[index];
        }
    }
}

impl Suite<'_, '_> {
    /// Returns the counters that match no known way of counting: with or without nested suites, and with or
    /// without reruns.
    fn mismatches(&self) -> impl Iterator<Item = CounterMismatch> {
        (0..4).filter_map(|index| {
            let declared_count: u64 = self.node.attribute(COUNTER_ATTRIBUTES[index])?.trim().parse().ok()?;
            let plausible_counts = [
                self.total_counts.cases,
                self.direct_counts.cases,
                self.total_counts.runs,
                self.direct_counts.runs,
            ]
            .map(|counts| counts[index]);
            let suite = suite_name(self.node).to_owned();
            (!plausible_counts.contains(&declared_count)).then_some(CounterMismatch {
                suite,
                counter: COUNTER_ATTRIBUTES[index],
                declared_count,
                actual_count: plausible_counts[0],
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cases(inner: &str) -> Vec<TestCase> {
        parse(&format!("<testsuite name='s'>{inner}</testsuite>")).unwrap().cases
    }

    #[test]
    fn passing_retry_is_flaky_and_failing_retry_is_failed() {
        let parsed_cases = cases(
            "<testcase name='a'><flakyFailure message='once'><stackTrace>at A</stackTrace></flakyFailure></testcase>\
             <testcase name='b'><failure message='no'/><rerunFailure message='again'/></testcase>",
        );
        assert_eq!(parsed_cases[0].outcome, Outcome::Flaky(Cause::new("", "once", "at A")));
        assert_eq!(parsed_cases[1].outcome, Outcome::Failed(Cause::new("", "no", "")));
    }

    #[test]
    fn reports_counters_that_disagree_with_the_cases() {
        let failing_case = "<testcase name='a'><failure/></testcase>";
        let mismatches = |text: &str| parse(text).unwrap().mismatches;
        assert_eq!(
            mismatches(&format!("<testsuite tests='1' failures='1' errors='0'>{failing_case}</testsuite>")),
            []
        );
        let reported_mismatches =
            mismatches(&format!("<testsuite name='s' tests='4' failures='0'>{failing_case}</testsuite>"));
        assert_eq!(
            reported_mismatches
                .iter()
                .map(|mismatch| (mismatch.counter, mismatch.declared_count, mismatch.actual_count))
                .collect::<Vec<_>>(),
            [("tests", 4, 1), ("failures", 0, 1)]
        );
        // An outer suite may or may not count its nested suites, and Surefire counts reruns.
        for outer_count in ["1", "2"] {
            let report_xml = format!(
                "<testsuite tests='{outer_count}'>{failing_case}<testsuite tests='1'>{failing_case}</testsuite></testsuite>"
            );
            assert_eq!(mismatches(&report_xml), []);
        }
        let retried_case = "<testcase name='a'><flakyFailure/><flakyFailure/></testcase>";
        assert_eq!(mismatches(&format!("<testsuite tests='3' failures='2'>{retried_case}</testsuite>")), []);
    }

    #[test]
    fn parses_suite_errors_and_status_attributes() {
        let parsed_cases = cases("<error message='no database'/><testcase name='a' status='notrun'/>");
        assert!(matches!(&parsed_cases[0].outcome, Outcome::Error(cause) if cause.message == "no database"));
        assert!(matches!(parsed_cases[1].outcome, Outcome::Skipped(_)));
        assert!(matches!(
            cases("<testcase name='a' status='run' result='completed'/>")[0].outcome,
            Outcome::Passed(_)
        ));
        assert!(matches!(cases("<testcase name='a' status='failed'/>")[0].outcome, Outcome::Failed(_)));
    }

    #[test]
    fn parses_durations_with_separators() {
        assert_eq!(["0.5", "2,503.1", "0,063"].map(parse_seconds), [Some(0.5), Some(2503.1), Some(0.063)]);
        assert_eq!(["-345345", "", "NaN", "fast"].map(parse_seconds), [None; 4]);
    }

    #[test]
    fn rejects_other_documents_with_a_reason() {
        assert_eq!(
            parse("<checkstyle/>").unwrap_err().to_string(),
            "not a JUnit report: it begins with <checkstyle>"
        );
        assert!(
            parse("<testsuite><testcase name='a'>").unwrap_err().to_string().starts_with("invalid XML: ")
        );
        assert!(matches!(
            parse("<!DOCTYPE testsuite><testsuite/>").unwrap_err(),
            Error::Xml(xml::Error::DocumentType(_))
        ));
    }

    #[test]
    fn written_report_round_trips() {
        let cause = Cause::new("high", "<b> & \"c\"", "<b> & \"c\"\nline 3");
        let variants = [Outcome::Flaky, Outcome::Skipped, Outcome::Failed, Outcome::Error];
        let mut expected: Vec<_> = (0..)
            .zip(variants)
            .map(|(n, variant)| TestCase::new("a.b", format!("t{n}"), variant(cause.clone())))
            .collect();
        expected.push(
            TestCase { time_s: Some(0.25), ..TestCase::new("a.b", "ü", Outcome::Passed(String::new())) }
                .with_file(Some("x.c")),
        );
        let report = parse(&crate::write("s", &expected)).unwrap();
        assert_eq!((report.cases, report.mismatches), (expected, vec![]));
    }

    #[test]
    fn tolerates_control_characters_in_test_output() {
        let cases = cases(
            "<testcase name='a'><failure message='got &#x0;'/><system-out><![CDATA[\u{1b}[0m\0]]></system-out></testcase>",
        );
        assert!(matches!(&cases[0].outcome, Outcome::Failed(cause) if cause.message == "got \u{fffd}"));
    }

    #[test]
    fn parses_deeply_nested_suites() {
        let nested_xml =
            "<testsuite>".repeat(100_000) + "<testcase name='a'/>" + &"</testsuite>".repeat(100_000);
        assert_eq!(parse(&nested_xml).unwrap().cases.len(), 1);
    }
}
