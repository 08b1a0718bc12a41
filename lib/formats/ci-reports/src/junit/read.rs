//! Parses `JUnit` XML reports.
//!
//! Test runners write many variants of the format. The test cases are authoritative; the counters of each
//! suite are only checked against them.

use std::collections::{BTreeSet, HashMap};

use fault::{Fault, FaultKind};
use xml::{Node, non_empty_attribute};

use crate::junit::TestCase;
use crate::junit::counters::{self, CounterMismatch, Counts};
use crate::junit::outcome::{self, FAILURE_ELEMENTS, RETRY_ELEMENTS, SKIP_ELEMENTS};

/// A parsed test report.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// The test cases in document order.
    pub cases: Vec<TestCase>,
    /// The suite counters that disagree with the test cases.
    pub mismatches: Vec<CounterMismatch>,
    /// The elements of unknown meaning, such as `<crash> in <testcase>`. They may report failures.
    pub unknown_elements: BTreeSet<String>,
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
    /// The document has test results in the format of the runner named here.
    #[error("test results in the format of {0}: make the runner write JUnit XML")]
    UnsupportedFormat(&'static str),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// The elements that can contain test cases.
const SUITE_ELEMENTS: [&str; 3] = ["testsuites", "testsuite", "testrun"];

/// The elements that hold output or metadata, whatever their content.
const DETAIL_ELEMENTS: [&str; 20] = [
    "system-out",
    "system-err",
    "system.out",
    "system.err",
    "stdout",
    "stderr",
    "output",
    "log",
    "logs",
    "properties",
    "property",
    "attachments",
    "attachment",
    "artifacts",
    "description",
    "desc",
    "links",
    "tags",
    "warning",
    "statistics",
];

/// The root elements of other formats of test results, with their runners. `TestNG` is not among them: it
/// writes `JUnit` XML beside its own format.
const OTHER_FORMATS: [(&str, &str); 6] = [
    ("test-run", "NUnit"),
    ("test-results", "NUnit"),
    ("assemblies", "xUnit.net"),
    ("TestRun", "Visual Studio or CppUnit"),
    ("Catch2TestRun", "Catch2"),
    ("Catch", "Catch2"),
];

/// Parses a report. If the XML contains invalid characters, they are replaced and parsing is retried.
///
/// # Errors
/// Fails if the text is not XML, has a document type declaration, or is not a `JUnit` report.
pub fn parse(text: &str) -> Result<Report, Error> {
    let text = text.trim_start();
    let report = parse_strict(text);
    if matches!(report, Err(Error::Xml(xml::Error::Invalid(_))))
        && let Some(repaired_xml) = xml::replace_invalid_chars(text)
    {
        return parse_strict(&repaired_xml);
    }
    report
}

/// Returns an error for a summary of Failsafe whose JVM has crashed or timed out. Such a run leaves no other report.
fn aborted_failsafe_run(root: Node) -> Option<TestCase> {
    if root.tag_name().name() != "failsafe-summary" {
        return None;
    }
    let failure = xml::children(root, "failureMessage").next().map_or_default(xml::text);
    let timeout =
        if root.attribute("timeout") == Some("true") { Some("the run has timed out") } else { None };
    let message = failure.trim().lines().next().or(timeout)?;
    let cause = crate::junit::Cause { message: message.to_owned(), ..crate::junit::Cause::default() };
    Some(TestCase::new("failsafe", "(the run itself)", crate::junit::Outcome::Error(cause)))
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
        let name = root.tag_name().name();
        if let Some(case) = aborted_failsafe_run(root) {
            return Ok(Report { cases: vec![case], ..Report::default() });
        }
        let other_format = OTHER_FORMATS.iter().find(|(element, _)| *element == name);
        return Err(other_format.map_or_else(
            || Error::UnexpectedRoot(name.to_owned()),
            |(_, runner)| Error::UnsupportedFormat(runner),
        ));
    }

    let mut report = Report::default();
    let mut suites: Vec<Suite> = Vec::new();

    // For each element whose children are read, the index of the suite that they belong to.
    let mut suite_indices = HashMap::new();
    for node in root.descendants().filter(Node::is_element) {
        let parent_index = node.parent().and_then(|parent| suite_indices.get(&parent.id()).copied());
        if is_suite(node) {
            suite_indices.insert(node.id(), suites.len());
            let mut direct_counts = Counts::default();
            // Ant and Jenkins put the error of a class that failed to start directly in the suite.
            if let Some(failure) = outcome::parse_failure(node) {
                direct_counts.record(node, &failure);
                report.cases.push(TestCase::new(suite_name(node), "(the suite itself)", failure));
            }
            suites.push(Suite { node, parent_index, direct_counts, total_counts: Counts::default() });
            continue;
        }

        let Some(index) = parent_index else { continue };
        match node.tag_name().name() {
            "testcase" => {
                let case = parse_case(node, suite_name(suites[index].node));
                suites[index].direct_counts.record(node, &case.outcome);
                report.cases.push(case);
                suite_indices.insert(node.id(), index);
            }
            name if is_outcome_element(name) || DETAIL_ELEMENTS.contains(&name) => {}
            name => {
                let parent = node.parent().map_or_default(|parent| parent.tag_name().name());
                report.unknown_elements.insert(format!("<{name}> in <{parent}>"));
            }
        }
    }

    // A suite comes after its parent, so in reverse order its total is complete before it is added to the parent's.
    for index in (0..suites.len()).rev() {
        let direct = suites[index].direct_counts;
        suites[index].total_counts.merge(direct);
        let total = suites[index].total_counts;
        let parent_index = suites[index].parent_index;
        if let Some(parent_index) = parent_index {
            suites[parent_index].total_counts.merge(total);
        }
    }

    report.mismatches = suites
        .iter()
        .flat_map(|suite| counters::mismatches(suite.node, suite.direct_counts, suite.total_counts))
        .collect();
    Ok(report)
}

struct Suite<'a, 'b> {
    node: Node<'a, 'b>,
    parent_index: Option<usize>,
    /// The counts of this suite's own test cases, excluding nested suites.
    direct_counts: Counts,
    /// The counts including nested suites.
    total_counts: Counts,
}

fn is_outcome_element(name: &str) -> bool {
    FAILURE_ELEMENTS.contains(&name) || RETRY_ELEMENTS.contains(&name) || SKIP_ELEMENTS.contains(&name)
}

fn is_suite(node: Node) -> bool {
    SUITE_ELEMENTS.contains(&node.tag_name().name())
}

fn suite_name<'a>(node: Node<'a, '_>) -> &'a str {
    non_empty_attribute(node, "name").unwrap_or_default()
}

fn parse_case(node: Node, suite: &str) -> TestCase {
    let name = non_empty_attribute(node, "name").unwrap_or_default();
    // Some runners put the class into the test name and omit the attribute; use the suite name then.
    let class = non_empty_attribute(node, "classname")
        .or_else(|| non_empty_attribute(node, "class"))
        .unwrap_or(suite);

    TestCase {
        class: class.to_owned(),
        name: name.to_owned(),
        file: non_empty_attribute(node, "file").map(str::to_owned),
        time_s: node.attribute("time").and_then(parse_seconds),
        outcome: outcome::parse(node),
    }
}

/// Parses a duration such as `0.063`, `2,503.1`, or `0,063` with a decimal comma. Rejects negative values.
fn parse_seconds(text: &str) -> Option<f64> {
    let text = text.trim();
    let normalized_number = if text.contains('.') { text.replace(',', "") } else { text.replace(',', ".") };
    normalized_number.parse().ok().filter(|time: &f64| time.is_finite() && *time >= 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::junit::{Cause, Outcome};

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
        let report = parse(&crate::junit::write("s", &expected)).unwrap();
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
        let nested =
            |depth| "<testsuite>".repeat(depth) + "<testcase name='a'/>" + &"</testsuite>".repeat(depth);
        assert_eq!(parse(&nested(65_000)).unwrap().cases.len(), 1);
        assert!(parse(&nested(100_000)).unwrap_err().to_string().contains("too deeply nested"));
    }

    #[test]
    fn counters_may_count_assertions_or_mix_failures_and_errors() {
        let excess = |attributes: &str, content: &str| {
            let report = parse(&format!(
                "<testsuite {attributes}><testcase name='a'>{content}</testcase></testsuite>"
            ))
            .unwrap();
            report.mismatches.iter().any(|mismatch| mismatch.declared_count > mismatch.actual_count)
        };
        assert!(!excess("failures='2' errors='1'", "<failure/><failure/><error/>"));

        assert!(!excess("failures='0' errors='1'", "<failure/>"));
        assert!(!excess("name='Mocha Tests' failures='1' errors='1'", "<failure/>"));
        assert!(excess("failures='1' errors='1'", "<failure/>"));
        assert!(excess("failures='3'", "<failure/><failure/>"));
        assert!(excess("failures='1'", "<skipped message='TEST_CASE tagged with !mayfail'/><failure/>"));
    }

    #[test]
    fn only_an_allowed_failure_is_skipped() {
        let outcome = |skipped: &str| {
            cases(&format!("<testcase name='a'><skipped {skipped}/><failure/></testcase>")).remove(0).outcome
        };
        assert!(matches!(outcome("message='TEST_CASE tagged with !mayfail'"), Outcome::Skipped(_)));
        assert!(matches!(outcome("type='todo'"), Outcome::Skipped(_)));
        assert!(matches!(outcome("type='pytest.skip'"), Outcome::Failed(_)));
    }

    #[test]
    fn content_of_unknown_meaning_is_never_a_pass() {
        for attributes in
            ["status='timedout'", "status='run' result='wedged'", "result='completed' status='FAILED'"]
        {
            let outcome = cases(&format!("<testcase name='a' {attributes}/>")).remove(0).outcome;
            assert!(matches!(outcome, Outcome::Error(_) | Outcome::Failed(_)), "{attributes}");
        }

        let report = parse(
            "<testsuite><properties><any/></properties><group><testcase name='a'><failure/></testcase></group>\
             <testcase name='b'><crash/><system-out><b/></system-out><testcase name='c'><error/></testcase></testcase></testsuite>",
        ).unwrap();
        assert_eq!(
            Vec::from_iter(report.unknown_elements),
            ["<crash> in <testcase>", "<group> in <testsuite>"]
        );
        assert!(matches!(report.cases[1].outcome, Outcome::Error(_)));
        assert!(matches!(parse("<test-run failed='1'/>"), Err(Error::UnsupportedFormat("NUnit"))));
    }
}
