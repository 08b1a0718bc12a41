//! Totals the test reports, and compares the totals with the limits.

use ci_options::gate::{Cause, Outcome, TestCase, UnreadReports};
use ci_reports::junit::Report;
use delivery_records::{CounterMismatch, TestCounts, TestFailure, TestOutcome};

use crate::baseline::Baseline;

/// Thresholds on failed, skipped and flaky tests, and on the number of tests, beyond which the build fails.
pub(crate) struct Limits {
    pub(crate) max_failures: u64,
    pub(crate) min_tests: u64,
    pub(crate) max_skipped_pct: Option<u8>,
    pub(crate) fail_on_flaky: bool,
}

/// The counts and failures of the reports read so far.
#[derive(Default)]
pub(crate) struct Tally {
    pub(crate) counts: TestCounts,
    failures: Vec<(TestFailure, TestCase)>,
}

impl Tally {
    pub(crate) fn add(&mut self, file: &str, report: Report, is_stale: bool, baseline: &mut Baseline) {
        let counts = &mut self.counts;
        counts.reports += 1;
        if is_stale {
            counts.why.push(format!("{file} is from an earlier run"));
        }

        let unknown_elements = report.unknown_elements.iter();
        counts.why.extend(
            unknown_elements.map(|element| format!("{file} has {element}, whose meaning is unknown")),
        );

        for mismatch in report.mismatches {
            let mismatch = CounterMismatch {
                file: file.to_owned(),
                suite: mismatch.suite,
                counter: mismatch.counter.to_owned(),
                said: mismatch.declared_count,
                counted: mismatch.actual_count,
            };

            // A failure that appears only in a counter still fails the build.
            if !baseline.accept_unlisted(&mismatch) {
                counts.why.push(format!(
                    "{file} claims {} {}, but contains {}",
                    mismatch.said, mismatch.counter, mismatch.counted
                ));
            }
            counts.mismatches.push(mismatch);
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
            let is_known = !is_flaky && baseline.tests.contains(&(case.class.clone(), case.name.clone()));
            counts.flaky += u64::from(is_flaky);
            counts.known += u64::from(is_known);
            self.failures.push((failure_record(&case, outcome, cause, file, is_known), case));
        }
    }

    /// Returns the counts with the verdict, and every failed or flaky test.
    pub(crate) fn evaluate(
        mut self,
        limits: &Limits,
        unread: &UnreadReports,
    ) -> (TestCounts, Vec<(TestFailure, TestCase)>) {
        let TestCounts { tests, failed, errors, skipped, flaky, known: known_failures, .. } = self.counts;
        let reasons = &mut self.counts.why;
        let new_failures = failed + errors - known_failures;
        if new_failures > limits.max_failures {
            reasons.push(format!("{new_failures} failed, --max-failures is {}", limits.max_failures));
        }
        if limits.fail_on_flaky && flaky > 0 {
            reasons.push(format!("{flaky} passed only after a retry"));
        }

        if let Some(max_pct) =
            limits.max_skipped_pct.filter(|max_pct| skipped * 100 > u64::from(*max_pct) * tests)
        {
            reasons.push(format!("{skipped} of {tests} skipped, --max-skipped-pct is {max_pct}"));
        }
        if limits.min_tests > 0 {
            reasons.extend(
                unread.unmatched_patterns.iter().map(|pattern| format!("{pattern} matches no test report")),
            );
        }

        // The missing tests may be in the reports that could not be read.
        let ran = tests.saturating_sub(skipped);
        if ran < limits.min_tests && unread.is_complete() {
            let others = if skipped > 0 { format!(" ran and {skipped} were skipped") } else { String::new() };
            reasons.push(format!("{ran} tests{others}, --min-tests is {}", limits.min_tests));
        }

        self.counts.pass = unread.verdict(reasons);
        self.counts.unread.clone_from(&unread.files);

        // Round to milliseconds, the precision of reports.
        self.counts.time_s = self.counts.time_s.map(|time| (time * 1000.0).round() / 1000.0);
        for (failure, case) in &mut self.failures {
            skip_if_known(failure, case);
        }
        (self.counts, self.failures)
    }
}

fn failure_record(
    case: &TestCase,
    outcome: TestOutcome,
    cause: &Cause,
    file: &str,
    is_known: bool,
) -> TestFailure {
    TestFailure {
        class: case.class.clone(),
        name: case.name.clone(),
        outcome,
        kind: Some(cause.kind.clone()).filter(|kind| !kind.is_empty()),
        why: cause.message.clone(),
        file: file.to_owned(),
        known: is_known,
    }
}

/// Marks a known failure as skipped in the `JUnit` output, since it does not fail this build.
fn skip_if_known(failure: &TestFailure, case: &mut TestCase) {
    if let (true, Outcome::Failed(cause) | Outcome::Error(cause)) = (failure.known, &mut case.outcome) {
        case.outcome = Outcome::Skipped(std::mem::take(cause));
    }
}

/// Describes a counter that disagrees with the test cases.
pub(crate) fn describe_mismatch(mismatch: &CounterMismatch) -> String {
    let CounterMismatch { file, suite, counter, said: declared, counted } = mismatch;
    format!("reading {file}: the suite {suite:?} says {counter}=\"{declared}\", but has {counted}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits =
        Limits { max_failures: 0, min_tests: 1, max_skipped_pct: None, fail_on_flaky: false };

    fn evaluate(inner: &str, known_failures: &[(&str, &str)], limits: &Limits) -> TestCounts {
        let mut tally = Tally::default();
        let mut baseline = Baseline::default();
        baseline.tests =
            known_failures.iter().map(|(class, name)| ((*class).to_owned(), (*name).to_owned())).collect();
        tally.add(
            "a.xml",
            ci_reports::junit::parse(&format!("<testsuite name='s'>{inner}</testsuite>")).unwrap(),
            false,
            &mut baseline,
        );
        tally.evaluate(limits, &UnreadReports::default()).0
    }

    #[test]
    fn every_test_is_counted_once_and_flaky_ones_are_among_the_passed() {
        let counts = evaluate(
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
    fn skipped_tests_do_not_count_as_tests() {
        assert_eq!(evaluate(r#"<testcase name="a"><skipped/></testcase>"#, &[], &LIMITS).pass, Some(false));
    }

    #[test]
    fn fails_without_tests_unless_min_tests_is_zero() {
        assert_eq!(evaluate("", &[], &LIMITS).pass, Some(false));
        assert_eq!(evaluate("", &[], &Limits { min_tests: 0, ..LIMITS }).pass, Some(true));
    }

    #[test]
    fn ignores_only_failures_in_the_baseline() {
        let two_failures = "<testcase name='a'><failure/></testcase><testcase name='b'><error/></testcase>";
        assert_eq!(evaluate(two_failures, &[("s", "a"), ("s", "b")], &LIMITS).pass, Some(true));
        assert_eq!(
            evaluate(two_failures, &[("s", "a"), ("t", "b")], &LIMITS).why,
            ["1 failed, --max-failures is 0"]
        );
    }

    #[test]
    fn enforces_limits_on_skipped_and_flaky_tests() {
        let flaky_and_skipped =
            "<testcase name='a'><flakyFailure/></testcase><testcase name='b'><skipped/></testcase>";
        assert_eq!(
            evaluate(flaky_and_skipped, &[], &Limits { max_skipped_pct: Some(50), ..LIMITS }).pass,
            Some(true)
        );
        assert_eq!(
            evaluate(flaky_and_skipped, &[], &Limits { max_skipped_pct: Some(49), ..LIMITS }).pass,
            Some(false)
        );

        assert_eq!(
            evaluate(flaky_and_skipped, &[], &Limits { fail_on_flaky: true, ..LIMITS }).pass,
            Some(false)
        );
    }

    #[test]
    fn fails_on_an_error_that_appears_only_in_a_counter() {
        let mut tally = Tally::default();
        let report =
            ci_reports::junit::parse("<testsuite errors='1'><testcase name='a'/></testsuite>").unwrap();
        tally.add("a.xml", report, false, &mut Baseline::default());
        assert_eq!(
            tally.evaluate(&LIMITS, &UnreadReports::default()).0.why,
            ["a.xml claims 1 errors, but contains 0"]
        );
    }

    #[test]
    fn the_baseline_accepts_as_many_unlisted_failures_as_it_had() {
        let run = |failures: &[u8], baseline: &mut Baseline| {
            let mut tally = Tally::default();
            for count in failures {
                let report = ci_reports::junit::parse(&format!(
                    "<testsuite name='s' failures='{count}'><testcase name='a'/></testsuite>"
                ));
                tally.add("a.xml", report.unwrap(), false, baseline);
            }
            tally.evaluate(&LIMITS, &UnreadReports::default()).0
        };

        let earlier_run = run(&[2], &mut Baseline::default());
        for (failures, is_accepted) in [(&[2][..], true), (&[1], true), (&[3], false), (&[2, 1], false)] {
            let mut baseline = Baseline::default();
            baseline.add_unlisted(&earlier_run.mismatches[0]);
            assert_eq!(run(failures, &mut baseline).pass, Some(is_accepted), "{failures:?}");
        }
    }

    #[test]
    fn fails_on_an_element_of_unknown_meaning() {
        let counts = evaluate("<testcase name='a'><crash/></testcase>", &[], &LIMITS);
        assert_eq!(counts.why, ["a.xml has <crash> in <testcase>, whose meaning is unknown"]);
    }
}
