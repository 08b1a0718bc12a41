//! Passes or fails a build by its JUnit test reports.
//!
//! It reads JUnit XML, as written by Surefire, pytest, Gradle, Catch2 and many others.
//!
//! To check all reports in a folder:
//!
//! ```console
//! $ junit-gate reports/tests || echo "status $?"
//! junit-gate: 1 failed, --max-failures is 0
//! {"record":"test-failure","class":"shop.BasketTest","name":"neverWorks","outcome":"failed","kind":"org.opentest4j.AssertionFailedError","why":"expected: <1> but was: <0>","file":"reports/tests/TEST-shop.BasketTest.xml","known":false}
//! {"record":"test-failure","class":"shop.BasketTest","name":"worksAtTheSecondTry","outcome":"flaky","kind":"org.opentest4j.AssertionFailedError","why":"<not> yet & \"again\" ==> expected: <2> but was: <1>","file":"reports/tests/TEST-shop.BasketTest.xml","known":false}
//! {"record":"tests","pass":false,"why":["1 failed, --max-failures is 0"],[..]}
//! status 1
//! ```
//!
//! To refuse reports of an earlier run, create a marker file before the tests:
//!
//! ```sh
//! $ touch begun && mvn -B verify
//! $ junit-gate --newer-than begun --flaky fail '**/target/*-reports'
//! ```
//!
//! To accept tests that are known to fail, save them once as a baseline:
//!
//! ```sh
//! $ junit-gate reports >known.ndjson
//! $ junit-gate --baseline known.ndjson reports
//! ```
//!
//! A test counts once, however many of its assertions or subtests failed. One that may fail (Catch2's
//! `[!mayfail]`, `todo` in Node.js) counts as skipped.
//!
//! # Failures
//!
//! - no test that ran, unless you set `--min-tests 0`
//! - a file name or pattern that matches no report
//! - a report older than `--newer-than`
//! - a report whose counters show more failures than it lists, unless the baseline had as many in that suite
//! - an element of unknown meaning in a suite or test case; an unknown `status` makes the test an error
//! - test results in another format, such as those of .NET's runners
//! - a summary of Failsafe that reports a crash or a timeout
//! - a file that is truncated or has a document type
//!
//! A JVM that crashes under Surefire leaves no report, and with `maven.test.failure.ignore` older versions let Maven
//! succeed. So do not set that property.
//!
//! Other XML files, such as the summary of a complete Failsafe run, are named and skipped. A folder that cannot be listed counts as a
//! report that could not be read.
//!
//! # Exit status
//!
//! 0 passed; 1 failed: the last record says why; 2 passed so far, but a report could not be read.

// Each report is parsed by the `junit` crate and added to a `Tally`, which compares the totals with the
// `Limits` and the baseline, and yields the records to print.
mod baseline;
mod counts;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use ci_options::gate::{JunitArgs, ReportArgs, TestCase};
use clap::{Parser, ValueEnum};
use cli::{Context, Input, Out};

use baseline::Baseline;
use counts::{Limits, Tally};

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    reports: ReportArgs,
    /// Number of tests that may fail
    #[arg(long, value_name = "N", default_value = "0")]
    max_failures: u64,
    /// Minimum number of tests that ran
    #[arg(long, value_name = "N", default_value = "1")]
    min_tests: u64,
    /// Percentage of tests that may be skipped [default: 100]
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
    max_skipped_pct: Option<u8>,
    /// What to do about tests that passed only after a retry
    #[arg(long, value_name = "ACTION", default_value = "warn")]
    flaky: Flaky,
    /// Fail on reports older than FILE
    #[arg(long, value_name = "FILE")]
    newer_than: Option<PathBuf>,
    /// Ignore failures listed in FILE, the output of an earlier run
    #[arg(long, value_name = "FILE")]
    baseline: Option<Input>,
    #[command(flatten)]
    junit: JunitArgs,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Flaky {
    /// Print them, but pass
    Warn,
    /// Fail
    Fail,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.junit.report("junit-gate", |cases| gate(args, cases, out))
}

fn gate(args: &Args, cases: &mut Vec<TestCase>, out: &mut Out) -> cli::Result {
    let oldest_allowed = args.newer_than.as_deref().map(modified_at).transpose()?;
    let mut baseline = args.baseline.as_ref().map(Baseline::read).transpose()?.unwrap_or_default();
    let mut tally = Tally::default();
    let is_foreign =
        |error: &ci_reports::junit::Error| matches!(error, ci_reports::junit::Error::UnexpectedRoot(_));
    let unread_reports = args.reports.read(&["xml"], ci_reports::junit::parse, is_foreign, |parsed| {
        let report_time = parsed.file.as_deref().and_then(|file| modified_at(file).ok());
        let is_stale = oldest_allowed
            .zip(report_time)
            .is_some_and(|(oldest_allowed, report_time)| report_time < oldest_allowed);
        tally.add(&parsed.name, parsed.report, is_stale, &mut baseline);
    })?;

    let limits = Limits {
        max_failures: args.max_failures,
        min_tests: args.min_tests,
        max_skipped_pct: args.max_skipped_pct,
        fail_on_flaky: args.flaky == Flaky::Fail,
    };
    let (counts, failures) = tally.evaluate(&limits, &unread_reports);

    // Counters that are too low hide nothing: Surefire's cover only the last attempt.
    let excessive_counters = counts.mismatches.iter().filter(|mismatch| mismatch.said > mismatch.counted);
    for mismatch in excessive_counters {
        cli::warn(counts::describe_mismatch(mismatch));
    }
    for (failure, _) in &failures {
        out.emit(failure)?;
    }

    out.emit(&counts)?;
    cases.extend(ci_options::gate::failed_verdict("junit-gate", &counts.why));
    cases.extend(failures.into_iter().map(|(_, case)| case));
    unread_reports.answer(counts.pass)
}

fn modified_at(file: &Path) -> cli::Result<SystemTime> {
    fs::metadata(file).and_then(|metadata| metadata.modified()).context(format!("reading {}", file.display()))
}
