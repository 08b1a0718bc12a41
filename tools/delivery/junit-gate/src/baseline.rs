//! The failures of an earlier run, which `--baseline` accepts.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Error, Input};
use delivery_records::CounterMismatch;
use serde_json::Value;

/// Known failures: tests, and failures that only the counters of a suite show.
#[derive(Default)]
pub(crate) struct Baseline {
    /// The failed tests, by class and name.
    pub(crate) tests: BTreeSet<(String, String)>,
    /// The number of failures without a test case, by suite and counter.
    unlisted_failures: BTreeMap<(String, String), u64>,
}

impl Baseline {
    /// Reads earlier output of junit-gate.
    pub(crate) fn read(input: &Input) -> cli::Result<Self> {
        let mut baseline = Self::default();
        for record in input.records::<Value>()? {
            let record = record?;
            match (record["record"].as_str(), record["class"].as_str(), record["name"].as_str()) {
                (Some("test-failure"), Some(class), Some(name)) => {
                    if record["outcome"] != "flaky" {
                        baseline.tests.insert((class.to_owned(), name.to_owned()));
                    }
                }
                (Some("tests"), ..) => {
                    let mismatches: Vec<CounterMismatch> =
                        serde_json::from_value(record["mismatches"].clone()).unwrap_or_default();
                    for mismatch in &mismatches {
                        baseline.add_unlisted(mismatch);
                    }
                }
                _ => {
                    let hint = "create it with: junit-gate REPORT… >FILE";
                    return Err(Error::invalid(
                        format!("reading {input}"),
                        "this is not output of junit-gate",
                    )
                    .hint(hint));
                }
            }
        }

        Ok(baseline)
    }

    pub(crate) fn add_unlisted(&mut self, mismatch: &CounterMismatch) {
        let count =
            self.unlisted_failures.entry((mismatch.suite.clone(), mismatch.counter.clone())).or_default();
        *count = count.saturating_add(unlisted_failures(mismatch));
    }

    /// Whether the baseline covers the failures that a counter shows beyond the test cases. Suites can share
    /// a name, so each known failure is accepted once.
    pub(crate) fn accept_unlisted(&mut self, mismatch: &CounterMismatch) -> bool {
        let remaining =
            self.unlisted_failures.entry((mismatch.suite.clone(), mismatch.counter.clone())).or_default();
        remaining.checked_sub(unlisted_failures(mismatch)).map(|rest| *remaining = rest).is_some()
    }
}

fn unlisted_failures(mismatch: &CounterMismatch) -> u64 {
    if matches!(mismatch.counter.as_str(), "failures" | "errors") {
        mismatch.said.saturating_sub(mismatch.counted)
    } else {
        0
    }
}
