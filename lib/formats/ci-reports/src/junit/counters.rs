//! Checks the counters of a suite against its test cases.

use xml::{Node, non_empty_attribute};

use crate::junit::Outcome;
use crate::junit::outcome::{FAILURE_ELEMENTS, RETRY_ELEMENTS, children_named};

/// A suite counter that disagrees with the suite's test cases. If `failures` or `errors` declares more than there
/// are, the report lacks failed tests.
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

const COUNTER_ATTRIBUTES: [&str; 4] = ["tests", "failures", "errors", "skipped"];

/// The numbers of tests, failures, errors and skipped tests, in the order of `COUNTER_ATTRIBUTES`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Counts {
    cases: [u64; 4],
    /// The same counts with each rerun counted as a test.
    runs: [u64; 4],
    /// The number of failed assertions, subtests and attempts, of which a test case can have several.
    failure_elements: u64,
}

impl Counts {
    /// Counts the test case, or the failed suite, that `node` describes.
    pub(crate) fn record(&mut self, node: Node, outcome: &Outcome) {
        let index = match outcome {
            Outcome::Failed(_) => Some(1),
            Outcome::Error(_) => Some(2),
            Outcome::Skipped(_) => Some(3),
            Outcome::Passed(_) | Outcome::Flaky(_) => None,
        };

        let reruns = children_named(node, &RETRY_ELEMENTS).count() as u64;
        self.cases[0] += 1;
        self.runs[0] += 1 + reruns;
        self.runs[1] += reruns;
        self.failure_elements += reruns;
        if let Some(index) = index {
            self.cases[index] += 1;
            self.runs[index] += 1;
        }

        if matches!(outcome, Outcome::Failed(_) | Outcome::Error(_)) {
            self.failure_elements += children_named(node, &FAILURE_ELEMENTS).count().max(1) as u64;
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        for index in 0..4 {
            self.cases[index] += other.cases[index];
            self.runs[index] += other.runs[index];
        }
        self.failure_elements += other.failure_elements;
    }
}

/// Returns the counters that match no known way of counting: with or without nested suites (`total`,
/// `direct`), with or without reruns, by test case or by assertion.
pub(crate) fn mismatches(suite: Node, direct: Counts, total: Counts) -> Vec<CounterMismatch> {
    let name = non_empty_attribute(suite, "name").unwrap_or_default();
    let declared = COUNTER_ATTRIBUTES.map(|counter| suite.attribute(counter)?.trim().parse::<u64>().ok());
    let [_, failures, errors, _] = declared.map(Option::unwrap_or_default);

    // Runners disagree on what is a failure and what is an error, so only the sum can show that one is
    // missing. Mocha before version 6 counts each failed test as both.
    let declared_failures =
        if name == "Mocha Tests" { failures.max(errors) } else { failures.saturating_add(errors) };
    let lists_all_failures = declared_failures <= total.failure_elements;
    let mismatch = |index: usize| {
        let counter = COUNTER_ATTRIBUTES[index];
        let declared_count = declared[index]?;
        let actual_count = total.cases[index];
        let is_count_of = |counts: &[u64; 4]| counts[index] == declared_count;
        let is_plausible = if matches!(counter, "failures" | "errors") && declared_count > actual_count {
            lists_all_failures
        } else {
            [total.cases, direct.cases, total.runs, direct.runs].iter().any(is_count_of)
        };

        if is_plausible {
            None
        } else {
            Some(CounterMismatch { suite: name.to_owned(), counter, declared_count, actual_count })
        }
    };
    (0..4).filter_map(mismatch).collect()
}
