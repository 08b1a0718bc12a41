//! Passes or fails a build by its JUnit test reports.
//!
//! It reads JUnit XML, as written by Surefire, pytest, Gradle, Catch2 and many others.
//!
//! To check all reports in a folder:
//!
//! ```console
//! $ junit-gate reports/tests || echo "status $?"
//! {"record":"test-failure","class":"shop.BasketTest","name":"neverWorks","outcome":"failed","kind":"org.opentest4j.AssertionFailedError","why":"expected: <1> but was: <0>","file":"reports/tests/TEST-shop.BasketTest.xml","known":false}
//! {"record":"test-failure","class":"shop.BasketTest","name":"worksAtTheSecondTry","outcome":"flaky","kind":"org.opentest4j.AssertionFailedError","why":"<not> yet & \"again\" ==> expected: <2> but was: <1>","file":"reports/tests/TEST-shop.BasketTest.xml","known":false}
//! {"record":"tests","pass":false,"why":["1 failed, --max-failures is 0"],[..]}
//! status 1
//! ```
//!
//! To refuse reports of an earlier run, create a marker file before the tests:
//!
//! ```sh
//! $ touch begun && mvn -B verify -Dmaven.test.failure.ignore
//! $ junit-gate --newer-than begun --flaky fail '**/target/surefire-reports'
//! ```
//!
//! To accept tests that are known to fail, save them once as a baseline:
//!
//! ```sh
//! $ junit-gate reports >known.ndjson
//! $ junit-gate --baseline known.ndjson reports
//! ```
//!
//! # Failures
//!
//! - no tests at all, unless you set `--min-tests 0`
//! - a file name or pattern that matches no report
//! - a report older than `--newer-than`
//! - a report whose counters show more failures than its test cases
//! - a file that is truncated or has a document type
//!
//! Other XML files, such as Failsafe's summary, are named and skipped.
//!
//! # Exit status
//!
//! 0 passed; 1 failed: the last record says why; 2 passed so far, but a report could not be read.

mod counts;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;

use clap::{Parser, ValueEnum};
use cli::{Context, Error, Input, Out};
use gate_options::{JunitArgs, ReportArgs, TestCase};
use serde_json::Value;

use counts::{Known, Limits, Seen};

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    reports: ReportArgs,
    /// Number of tests that may fail
    #[arg(long, value_name = "N", default_value = "0")]
    max_failures: u64,
    /// Minimum number of tests
    #[arg(long, value_name = "N", default_value = "1")]
    min_tests: u64,
    /// Percentage of tests that may be skipped [default: 100]
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
    max_skipped_pct: Option<u8>,
    /// What to do about tests that passed only after a retry
    #[arg(long, value_name = "WHAT", default_value = "warn")]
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
    let since = args.newer_than.as_deref().map(written).transpose()?;
    let known = args.baseline.as_ref().map(baseline).transpose()?.unwrap_or_default();
    let mut seen = Seen::default();
    let is_foreign = |error: &junit::Error| matches!(error, junit::Error::UnexpectedRoot(_));
    let unread = args.reports.read(&["xml"], junit::parse, is_foreign, |read| {
        let then = read.file.as_deref().and_then(|file| written(file).ok());
        let is_stale = since.zip(then).is_some_and(|(since, then)| then < since);
        seen.add(&read.name, read.report, is_stale, &known);
    })?;
    let limits = Limits {
        failures: args.max_failures,
        tests: args.min_tests,
        skipped_pct: args.max_skipped_pct,
        flaky_fail: args.flaky == Flaky::Fail,
    };
    let (counts, failures) = seen.judged(&limits, &unread);
    // One that says less hides nothing: Surefire's counters are those of the last try alone.
    let hiding = counts.mismatches.iter().filter(|wrong| wrong.said > wrong.counted);
    hiding.for_each(|wrong| cli::warn(counts::told(wrong)));
    failures.iter().try_for_each(|(failure, _)| out.emit(failure))?;
    out.emit(&counts)?;
    cases.extend(gate_options::failed_verdict("junit-gate", &counts.why));
    cases.extend(failures.into_iter().map(|(_, case)| case));
    unread.answer(counts.pass)
}

/// When a file was written last.
fn written(file: &Path) -> cli::Result<SystemTime> {
    fs::metadata(file).and_then(|about| about.modified()).context(format!("reading {}", file.display()))
}

/// The tests that failed in an earlier run.
fn baseline(input: &Input) -> cli::Result<Known> {
    let mut known = Known::new();
    for record in input.records::<Value>()? {
        let record = record?;
        match (record["record"].as_str(), record["class"].as_str(), record["name"].as_str()) {
            (Some("test-failure"), Some(class), Some(name)) => {
                if record["outcome"] != "flaky" {
                    known.insert((class.to_owned(), name.to_owned()));
                }
            }
            (Some("tests"), ..) => {}
            _ => {
                let hint = "create it with: junit-gate REPORT… >FILE";
                return Err(
                    Error::invalid(format!("reading {input}"), "this is not output of junit-gate").hint(hint)
                );
            }
        }
    }
    Ok(known)
}
