//! Reports, read.
//!
//! Many programs write them, each in its way. What counts are the test cases; the counters of the
//! suites are only compared with them.

use std::collections::HashMap;

use fault::{Fault, FaultKind};
use xml::{Node, non_empty_attribute};

use crate::{Case, Cause, Outcome};

/// What a report says.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// Its test cases, in order.
    pub cases: Vec<Case>,
    /// Counters that say something else.
    pub mismatches: Vec<Mismatch>,
}

/// A counter of a suite that its test cases do not bear out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The suite.
    pub suite: String,
    /// What it counts: `tests`, `failures`, `errors` or `skipped`.
    pub counter: &'static str,
    /// What it says.
    pub said: u64,
    /// How many there are.
    pub counted: u64,
}

/// Why a text is no report.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It is no XML.
    #[error(transparent)]
    Xml(#[from] xml::Error),
    /// It is something else.
    #[error("not a JUnit report: it begins with <{0}>")]
    Foreign(String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// What holds test cases.
const SUITES: [&str; 3] = ["testsuites", "testsuite", "testrun"];

/// Reads a report.
///
/// # Errors
/// Fails if it is no XML, has a document type, or is no JUnit report.
pub fn read(text: &str) -> Result<Report, Error> {
    let report = of(text);
    if matches!(report, Err(Error::Xml(xml::Error::Invalid(_))))
        && let Some(mended) = xml::replace_invalid_chars(text)
    {
        return of(&mended);
    }
    report
}

fn of(text: &str) -> Result<Report, Error> {
    let document = xml::parse_any_depth(text).map_err(|error| match error {
        xml::Error::DocumentType(root) if !SUITES.contains(&root.as_str()) => Error::Foreign(root),
        error => error.into(),
    })?;
    let root = document.root_element();
    if !is_suite(root) {
        return Err(Error::Foreign(root.tag_name().name().to_owned()));
    }
    let mut report = Report::default();
    let mut suites: Vec<Suite> = Vec::new();
    let mut places = HashMap::new();
    for node in root.descendants().filter(Node::is_element) {
        let outer = node.parent().and_then(|parent| places.get(&parent.id()).copied());
        if is_suite(node) {
            places.insert(node.id(), suites.len());
            suites.push(Suite { node, outer, own: Counts::default(), all: Counts::default() });
            let at = suites.len() - 1;
            // A class that could not even begin, as Ant and Jenkins know it.
            if let Some(cause) = trouble(node) {
                note(&mut report, &mut suites[at], self::suite(node).to_owned(), cause);
            }
        } else if let (Some(outer), "testcase") = (outer, node.tag_name().name()) {
            let (case, runs) = case(node, self::suite(suites[outer].node));
            suites[outer].own.count(&case.outcome, runs);
            report.cases.push(case);
        }
    }
    for at in (0..suites.len()).rev() {
        let own = suites[at].own;
        suites[at].all.add(own);
        let (all, outer) = (suites[at].all, suites[at].outer);
        if let Some(outer) = outer {
            suites[outer].all.add(all);
        }
    }
    report.mismatches = suites.iter().flat_map(Suite::mismatches).collect();
    Ok(report)
}

/// Puts what befell a whole suite among the cases.
fn note(report: &mut Report, suite: &mut Suite, class: String, outcome: Outcome) {
    suite.own.count(&outcome, [1, 0]);
    report.cases.push(Case::new(class, "(the suite itself)", outcome));
}

fn is_suite(node: Node) -> bool {
    SUITES.contains(&node.tag_name().name())
}

fn suite<'a>(node: Node<'a, '_>) -> &'a str {
    non_empty_attribute(node, "name").unwrap_or_default()
}

/// A case, and how often it ran and failed at that beyond what its outcome says.
fn case(node: Node, suite: &str) -> (Case, [u64; 2]) {
    let flaky = tries(node, &["flakyFailure", "flakyError"]).next().map(cause);
    let reruns = tries(node, &["flakyFailure", "flakyError", "rerunFailure", "rerunError"]).count() as u64;
    let outcome = trouble(node).or_else(|| skipped(node)).or_else(|| flaky.map(Outcome::Flaky));
    let name = non_empty_attribute(node, "name").unwrap_or_default();
    // Some write class and name in one.
    let class = non_empty_attribute(node, "classname")
        .or_else(|| non_empty_attribute(node, "class"))
        .unwrap_or(suite);
    let case = Case {
        class: class.to_owned(),
        name: name.to_owned(),
        file: non_empty_attribute(node, "file").map(str::to_owned),
        time_s: node.attribute("time").and_then(seconds),
        outcome: outcome.unwrap_or(Outcome::Passed(String::new())),
    };
    (case, [1 + reruns, reruns])
}

/// What a case says of its tries beside the one that counts.
fn tries<'a, 'b>(node: Node<'a, 'b>, names: &'static [&str]) -> impl Iterator<Item = Node<'a, 'b>> {
    node.children().filter(|child| names.contains(&child.tag_name().name()))
}

/// What an element says of having failed.
fn trouble(node: Node) -> Option<Outcome> {
    let found = |name| xml::children(node, name).next().map(cause);
    if let Some(outcome) =
        found("error").map(Outcome::Error).or_else(|| found("failure").map(Outcome::Failed))
    {
        return Some(outcome);
    }
    // Some say it in a word alone.
    let word = non_empty_attribute(node, "result")
        .or_else(|| non_empty_attribute(node, "status"))
        .filter(|_| !is_suite(node))?;
    match word.to_ascii_lowercase().as_str() {
        "fail" | "failed" | "failure" => Some(Outcome::Failed(Cause::new("", word, ""))),
        "error" => Some(Outcome::Error(Cause::new("", word, ""))),
        _ => None,
    }
}

/// What a case says of not having run. Google's have a word for it instead of an element.
fn skipped(node: Node) -> Option<Outcome> {
    let element = xml::children(node, "skipped").chain(xml::children(node, "ignored")).next();
    let words = ["status", "result"].into_iter().filter_map(|name| non_empty_attribute(node, name));
    let word = words
        .map(str::to_ascii_lowercase)
        .find(|word| ["notrun", "skipped", "suppressed", "disabled", "ignored"].contains(&word.as_str()));
    element.map(cause).or(word.map(|word| Cause::new("", word, ""))).map(Outcome::Skipped)
}

fn cause(node: Node) -> Cause {
    // What Surefire tried again has its trace in an element.
    let text = xml::children(node, "stackTrace").next().map_or_else(|| xml::text(node), xml::text);
    let message = non_empty_attribute(node, "message")
        .map_or_else(|| text.lines().next().unwrap_or_default(), str::trim);
    Cause {
        kind: non_empty_attribute(node, "type").unwrap_or_default().to_owned(),
        message: message.to_owned(),
        text,
    }
}

/// `0.063`, `2,503.1`, or `0,063` where commas stand before decimals. No test ends before it began.
fn seconds(text: &str) -> Option<f64> {
    let text = text.trim();
    let plain = if text.contains('.') { text.replace(',', "") } else { text.replace(',', ".") };
    plain.parse().ok().filter(|time: &f64| time.is_finite() && *time >= 0.0)
}

struct Suite<'a, 'b> {
    node: Node<'a, 'b>,
    /// The suite it is in.
    outer: Option<usize>,
    /// What is in it and in no suite of its own.
    own: Counts,
    /// All that is in it.
    all: Counts,
}

/// Tests, failures, errors, skipped.
#[derive(Clone, Copy, Default)]
struct Counts {
    cases: [u64; 4],
    /// Where a rerun counts like a test.
    runs: [u64; 4],
}

const COUNTERS: [&str; 4] = ["tests", "failures", "errors", "skipped"];

impl Counts {
    fn count(&mut self, outcome: &Outcome, [runs, failed]: [u64; 2]) {
        let at = match outcome {
            Outcome::Failed(_) => Some(1),
            Outcome::Error(_) => Some(2),
            Outcome::Skipped(_) => Some(3),
            Outcome::Passed(_) | Outcome::Flaky(_) => None,
        };
        self.cases[0] += 1;
        self.runs[0] += runs;
        self.runs[1] += failed;
        if let Some(at) = at {
            self.cases[at] += 1;
            self.runs[at] += 1;
        }
    }

    fn add(&mut self, other: Self) {
        for at in 0..4 {
            self.cases[at] += other.cases[at];
            self.runs[at] += other.runs[at];
        }
    }
}

impl Suite<'_, '_> {
    /// The counters that fit neither what is in the suite itself nor what is in it in all, each
    /// counted by tests or by runs.
    fn mismatches(&self) -> impl Iterator<Item = Mismatch> {
        (0..4).filter_map(|at| {
            let said: u64 = self.node.attribute(COUNTERS[at])?.trim().parse().ok()?;
            let counted = [self.all.cases, self.own.cases, self.all.runs, self.own.runs].map(|all| all[at]);
            let suite = suite(self.node).to_owned();
            (!counted.contains(&said)).then_some(Mismatch {
                suite,
                counter: COUNTERS[at],
                said,
                counted: counted[0],
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cases(inner: &str) -> Vec<Case> {
        read(&format!("<testsuite name='s'>{inner}</testsuite>")).unwrap().cases
    }

    #[test]
    fn a_test_that_passed_at_another_try_is_flaky_and_one_that_never_did_has_failed() {
        let found = cases(
            "<testcase name='a'><flakyFailure message='once'><stackTrace>at A</stackTrace></flakyFailure></testcase>\
             <testcase name='b'><failure message='no'/><rerunFailure message='again'/></testcase>",
        );
        assert_eq!(found[0].outcome, Outcome::Flaky(Cause::new("", "once", "at A")));
        assert_eq!(found[1].outcome, Outcome::Failed(Cause::new("", "no", "")));
    }

    #[test]
    fn counters_are_believed_only_where_the_cases_bear_them_out() {
        let one = "<testcase name='a'><failure/></testcase>";
        let wrong = |text: &str| read(text).unwrap().mismatches;
        assert_eq!(wrong(&format!("<testsuite tests='1' failures='1' errors='0'>{one}</testsuite>")), []);
        let lies = wrong(&format!("<testsuite name='s' tests='4' failures='0'>{one}</testsuite>"));
        assert_eq!(
            lies.iter().map(|lie| (lie.counter, lie.said, lie.counted)).collect::<Vec<_>>(),
            [("tests", 4, 1), ("failures", 0, 1)]
        );
        // An outer suite may count what is in the inner ones, or only its own; Surefire counts reruns.
        for outer in ["1", "2"] {
            let text =
                format!("<testsuite tests='{outer}'>{one}<testsuite tests='1'>{one}</testsuite></testsuite>");
            assert_eq!(wrong(&text), []);
        }
        let again = "<testcase name='a'><flakyFailure/><flakyFailure/></testcase>";
        assert_eq!(wrong(&format!("<testsuite tests='3' failures='2'>{again}</testsuite>")), []);
    }

    #[test]
    fn a_suite_that_could_not_begin_is_an_error_and_googles_disabled_test_is_skipped() {
        let found = cases("<error message='no database'/><testcase name='a' status='notrun'/>");
        assert!(matches!(&found[0].outcome, Outcome::Error(cause) if cause.message == "no database"));
        assert!(matches!(found[1].outcome, Outcome::Skipped(_)));
        assert!(matches!(
            cases("<testcase name='a' status='run' result='completed'/>")[0].outcome,
            Outcome::Passed(_)
        ));
        assert!(matches!(cases("<testcase name='a' status='failed'/>")[0].outcome, Outcome::Failed(_)));
    }

    #[test]
    fn times_are_read_as_they_were_meant() {
        assert_eq!(["0.5", "2,503.1", "0,063"].map(seconds), [Some(0.5), Some(2503.1), Some(0.063)]);
        assert_eq!(["-345345", "", "NaN", "fast"].map(seconds), [None; 4]);
    }

    #[test]
    fn what_is_no_report_is_named() {
        assert_eq!(
            read("<checkstyle/>").unwrap_err().to_string(),
            "not a JUnit report: it begins with <checkstyle>"
        );
        assert!(read("<testsuite><testcase name='a'>").unwrap_err().to_string().starts_with("invalid XML: "));
        assert!(matches!(
            read("<!DOCTYPE testsuite><testsuite/>").unwrap_err(),
            Error::Xml(xml::Error::DocumentType(_))
        ));
    }

    #[test]
    fn what_is_written_is_read_again() {
        let why = Cause::new("high", "<b> & \"c\"", "<b> & \"c\"\nline 3");
        let all = [Outcome::Flaky, Outcome::Skipped, Outcome::Failed, Outcome::Error];
        let mut wanted: Vec<_> =
            (0..).zip(all).map(|(n, of)| Case::new("a.b", format!("t{n}"), of(why.clone()))).collect();
        wanted.push(
            Case { time_s: Some(0.25), ..Case::new("a.b", "ü", Outcome::Passed(String::new())) }
                .file(Some("x.c")),
        );
        let report = read(&crate::write("s", &wanted)).unwrap();
        assert_eq!((report.cases, report.mismatches), (wanted, vec![]));
    }

    #[test]
    fn what_a_test_printed_hides_no_result() {
        let cases = cases(
            "<testcase name='a'><failure message='got &#x0;'/><system-out><![CDATA[\u{1b}[0m\0]]></system-out></testcase>",
        );
        assert!(matches!(&cases[0].outcome, Outcome::Failed(cause) if cause.message == "got \u{fffd}"));
    }

    #[test]
    fn a_deep_report_is_read_like_any_other() {
        let deep = "<testsuite>".repeat(100_000) + "<testcase name='a'/>" + &"</testsuite>".repeat(100_000);
        assert_eq!(read(&deep).unwrap().cases.len(), 1);
    }
}
