//! What the reports say together, held against the limits.

use std::collections::BTreeSet;

use delivery_records::{CounterMismatch, TestCounts, TestFailure, TestOutcome};
use gate_options::{Cause, Outcome, TestCase, UnreadReports};
use junit::Report;

/// Tests that failed before, by class and name.
pub(crate) type Known = BTreeSet<(String, String)>;

/// What may be.
pub(crate) struct Limits {
    pub(crate) failures: u64,
    pub(crate) tests: u64,
    pub(crate) skipped_pct: Option<u8>,
    pub(crate) flaky_fail: bool,
}

/// What was read so far.
#[derive(Default)]
pub(crate) struct Seen {
    pub(crate) counts: TestCounts,
    failures: Vec<(TestFailure, TestCase)>,
}

impl Seen {
    pub(crate) fn add(&mut self, file: &str, report: Report, is_stale: bool, known: &Known) {
        let counts = &mut self.counts;
        counts.reports += 1;
        if is_stale {
            counts.why.push(format!("{file} is from an earlier run"));
        }
        for wrong in report.mismatches {
            // A failure that only a counter tells of is one all the same.
            if wrong.declared > wrong.counted && matches!(wrong.counter, "failures" | "errors") {
                counts.why.push(format!(
                    "{file} claims {} {}, but contains {}",
                    wrong.declared, wrong.counter, wrong.counted
                ));
            }
            counts.mismatches.push(CounterMismatch {
                file: file.to_owned(),
                suite: wrong.suite,
                counter: wrong.counter.to_owned(),
                said: wrong.declared,
                counted: wrong.counted,
            });
        }
        for case in report.cases {
            counts.tests += 1;
            if let Some(time) = case.time_s {
                counts.time_s = Some(counts.time_s.unwrap_or_default() + time);
            }
            let (count, outcome) = match &case.outcome {
                Outcome::Passed(_) => (&mut counts.passed, None),
                Outcome::Skipped(_) => (&mut counts.skipped, None),
                Outcome::Flaky(cause) => (&mut counts.passed, Some((TestOutcome::Flaky, cause))),
                Outcome::Failed(cause) => (&mut counts.failed, Some((TestOutcome::Failed, cause))),
                Outcome::Error(cause) => (&mut counts.errors, Some((TestOutcome::Error, cause))),
            };
            *count += 1;
            let Some((outcome, cause)) = outcome else { continue };
            let is_flaky = outcome == TestOutcome::Flaky;
            let is_known = !is_flaky && known.contains(&(case.class.clone(), case.name.clone()));
            counts.flaky += u64::from(is_flaky);
            counts.known += u64::from(is_known);
            self.failures.push((failure(&case, outcome, cause, file, is_known), case));
        }
    }

    /// The judgement, and all that did not simply pass.
    pub(crate) fn judged(
        mut self,
        limits: &Limits,
        unread: &UnreadReports,
    ) -> (TestCounts, Vec<(TestFailure, TestCase)>) {
        let TestCounts { tests, failed, errors, skipped, flaky, known, .. } = self.counts;
        let why = &mut self.counts.why;
        let bad = failed + errors - known;
        if bad > limits.failures {
            why.push(format!("{bad} failed, --max-failures is {}", limits.failures));
        }
        if limits.flaky_fail && flaky > 0 {
            why.push(format!("{flaky} passed only after a retry"));
        }
        if let Some(most) = limits.skipped_pct.filter(|most| skipped * 100 > u64::from(*most) * tests) {
            why.push(format!("{skipped} of {tests} skipped, --max-skipped-pct is {most}"));
        }
        if limits.tests > 0 {
            why.extend(unread.unmatched.iter().map(|pattern| format!("{pattern} matches no test report")));
        }
        // What could not be read may have them.
        if tests < limits.tests && unread.is_complete() {
            why.push(format!("{tests} tests, --min-tests is {}", limits.tests));
        }
        self.counts.pass = unread.verdict(why);
        self.counts.unread.clone_from(&unread.files);
        // To the millisecond, as reports have it.
        self.counts.time_s = self.counts.time_s.map(|time| (time * 1000.0).round() / 1000.0);
        for (failure, case) in &mut self.failures {
            tell(failure, case);
        }
        (self.counts, self.failures)
    }
}

fn failure(case: &TestCase, outcome: TestOutcome, why: &Cause, file: &str, known: bool) -> TestFailure {
    TestFailure {
        class: case.class.clone(),
        name: case.name.clone(),
        outcome,
        kind: Some(why.kind.clone()).filter(|kind| !kind.is_empty()),
        why: why.message.clone(),
        file: file.to_owned(),
        known,
    }
}

/// What is known to fail is no failure of this build.
fn tell(failure: &TestFailure, case: &mut TestCase) {
    if let (true, Outcome::Failed(cause) | Outcome::Error(cause)) = (failure.known, &mut case.outcome) {
        case.outcome = Outcome::Skipped(std::mem::take(cause));
    }
}

/// A wrong counter, in a sentence.
pub(crate) fn told(wrong: &CounterMismatch) -> String {
    let CounterMismatch { file, suite, counter, said, counted } = wrong;
    format!("reading {file}: the suite {suite:?} says {counter}=\"{said}\", but has {counted}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { failures: 0, tests: 1, skipped_pct: None, flaky_fail: false };

    fn judged(inner: &str, known: &[(&str, &str)], limits: &Limits) -> TestCounts {
        let mut seen = Seen::default();
        let known = known.iter().map(|(class, name)| ((*class).to_owned(), (*name).to_owned())).collect();
        seen.add(
            "a.xml",
            junit::parse(&format!("<testsuite name='s'>{inner}</testsuite>")).unwrap(),
            false,
            &known,
        );
        seen.judged(limits, &UnreadReports::default()).0
    }

    #[test]
    fn every_test_is_counted_once_and_flaky_ones_are_among_the_passed() {
        let counts = judged(
            "<testcase name='a' time='1'/><testcase name='b' time='2'><flakyError/></testcase>\
             <testcase name='c'><failure/></testcase><testcase name='d'><error/></testcase>\
             <testcase name='e'><skipped/></testcase>",
            &[],
            &LIMITS,
        );
        assert_eq!(counts.tests, counts.passed + counts.failed + counts.errors + counts.skipped);
        assert_eq!((counts.passed, counts.flaky, counts.time_s), (2, 1, Some(3.0)));
        assert_eq!(counts.why, ["2 failed, --max-failures is 0"]);
    }

    #[test]
    fn no_tests_are_no_pass_unless_somebody_says_so() {
        assert_eq!(judged("", &[], &LIMITS).pass, Some(false));
        assert_eq!(judged("", &[], &Limits { tests: 0, ..LIMITS }).pass, Some(true));
    }

    #[test]
    fn what_failed_before_may_fail_again_and_nothing_else() {
        let both = "<testcase name='a'><failure/></testcase><testcase name='b'><error/></testcase>";
        assert_eq!(judged(both, &[("s", "a"), ("s", "b")], &LIMITS).pass, Some(true));
        assert_eq!(judged(both, &[("s", "a"), ("t", "b")], &LIMITS).why, ["1 failed, --max-failures is 0"]);
    }

    #[test]
    fn skipped_and_flaky_tests_count_where_they_are_limited() {
        let half = "<testcase name='a'><flakyFailure/></testcase><testcase name='b'><skipped/></testcase>";
        assert_eq!(judged(half, &[], &Limits { skipped_pct: Some(50), ..LIMITS }).pass, Some(true));
        assert_eq!(judged(half, &[], &Limits { skipped_pct: Some(49), ..LIMITS }).pass, Some(false));
        assert_eq!(judged(half, &[], &Limits { flaky_fail: true, ..LIMITS }).pass, Some(false));
    }

    #[test]
    fn a_failure_that_only_a_counter_tells_of_is_no_pass() {
        let mut seen = Seen::default();
        let report = junit::parse("<testsuite errors='1'><testcase name='a'/></testsuite>").unwrap();
        seen.add("a.xml", report, false, &Known::new());
        assert_eq!(
            seen.judged(&LIMITS, &UnreadReports::default()).0.why,
            ["a.xml claims 1 errors, but contains 0"]
        );
    }
}
