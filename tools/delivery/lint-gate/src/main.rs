//! Passes or fails a build by its linter reports.
//!
//! It reads reports of SpotBugs, PMD and CPD, and any report in Checkstyle or SARIF format. A bug that is in
//! both of Maven's SpotBugs reports, `spotbugsXml.xml` and `spotbugs.xml`, counts once.
//!
//! To fail on any warning or error:
//!
//! ```console
//! $ lint-gate reports/checkstyle-result.xml >found || echo "status $?"
//! lint-gate: 2 findings of warning or worse, --max is 0
//! status 1
//! $ grep -o '"why":\[[^]]*]' found
//! "why":["2 findings of warning or worse, --max is 0"]
//! ```
//!
//! # New findings only
//!
//! To accept existing findings, save them once as a baseline:
//!
//! ```sh
//! $ lint-gate target >known.ndjson
//! $ lint-gate --new-only known.ndjson target
//! ```
//!
//! A finding is recognized by its rule, its file and the text of its line, so it may move within the file.
//! For this, run lint-gate in the folder of the sources, or name that folder with `--source`. A baseline
//! written with `--to` works as well.
//!
//! # Other formats
//!
//! To show the findings in GitLab's merge requests:
//!
//! ```yaml
//! lint:  # .gitlab-ci.yml
//!   script: lint-gate --to codequality target >codequality.json
//!   artifacts: {when: always, reports: {codequality: codequality.json}}
//! ```
//!
//! # Levels
//!
//! `error`, `warning`, `note`. These are priorities 1, 2 and 3 of SpotBugs, and priorities 1 and 2, 3, and 4
//! and 5 of PMD. Duplicated code is a warning. A SARIF result without a level has that of its rule, or is a
//! warning. Results that a SARIF report marks as suppressed or known do not count.
//!
//! # Failures
//!
//! - a file name or pattern that matches no report
//! - a report that lists files or classes the linter could not read
//! - a report with an element, or a SARIF `kind` or `level`, of unknown meaning
//! - findings in the own format of `eslint`, `cppcheck`, `codenarc` or Android Lint
//!
//! Files of other formats are named and skipped. A `.sarif` file that is not SARIF, an `.xml` or `.json` file that is
//! neither XML nor JSON, and a folder that cannot be listed count as reports that could not be read.
//!
//! A rule that PMD did not run because it is misconfigured is named, and does not fail the gate.
//!
//! # Exit status
//!
//! 0 passed; 1 failed: the last record says why; 2 passed so far, but a report could not be read.

// Each report is parsed by the `lint` crate and added to a `FindingCollector`, which fingerprints the findings with
// their source lines (`Sources`) and compares them with the `Baseline`. `export` converts the result to SARIF
// or GitLab Code Quality.
mod export;
mod findings;
mod source;

use std::path::PathBuf;
use std::process::ExitCode;

use ci_options::gate::{JunitArgs, ReportArgs, TestCase};
use clap::{Parser, ValueEnum};
use cli::{Input, Out};
use delivery_records::LintLevel;

use findings::{Baseline, FindingCollector};
use source::Sources;

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    reports: ReportArgs,
    /// Count findings of this level or worse
    #[arg(long, value_name = "LEVEL", default_value = "warning")]
    fail_on: Level,
    /// Number of findings to accept
    #[arg(long, value_name = "N", default_value = "0")]
    max: u64,
    /// Ignore findings listed in this file, the output of an earlier run
    #[arg(long, value_name = "BASELINE")]
    new_only: Option<Input>,
    /// Folder of the sources [default: the current folder]
    #[arg(long, value_name = "DIR", default_value = ".", hide_default_value = true)]
    source: PathBuf,
    /// Print a report in this format instead of records
    #[arg(long, value_name = "FORMAT")]
    to: Option<OutputFormat>,
    #[command(flatten)]
    junit: JunitArgs,
}

#[derive(Clone, Copy, ValueEnum)]
enum Level {
    Note,
    Warning,
    Error,
}

#[derive(Clone, Copy, ValueEnum)]
enum OutputFormat {
    /// SARIF 2.1.0
    Sarif,
    /// GitLab Code Quality
    Codequality,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.junit.report("lint-gate", |cases| gate(args, cases, out))
}

fn gate(args: &Args, cases: &mut Vec<TestCase>, out: &mut Out) -> cli::Result {
    let baseline = args.new_only.as_ref().map(Baseline::read).transpose()?;
    let mut collector = FindingCollector::new(Sources::new(&args.source), baseline);
    let is_foreign =
        |error: &ci_reports::lint::Error| matches!(error, ci_reports::lint::Error::UnknownFormat(_));
    let unread_reports =
        args.reports.read(&["xml", "sarif", "json"], ci_reports::lint::parse, is_foreign, |parsed| {
            for warning in &parsed.report.warnings {
                cli::warn(format!("reading {}: {warning}", parsed.name));
            }
            collector.add(&parsed.name, parsed.report);
        })?;

    collector.add_derived_findings();
    if let [first_location, ..] = collector.missing_lines() {
        let count = collector.missing_lines().len();
        let message = format!(
            "looking up lines: {count} files are not below {}, such as {first_location}",
            args.source.display()
        );
        cli::warn_with_hint(message, "give the folder of the sources with --source");
    }

    let min_level = match args.fail_on {
        Level::Note => LintLevel::Note,
        Level::Warning => LintLevel::Warning,
        Level::Error => LintLevel::Error,
    };
    let (counts, findings) = collector.evaluate(min_level, args.max, &unread_reports);
    match args.to {
        None => {
            for finding in &findings {
                out.emit(finding)?;
            }
            out.emit(&counts)?;
        }
        Some(format) => {
            let report_json = match format {
                OutputFormat::Sarif => export::to_sarif(&findings),
                OutputFormat::Codequality => export::to_codequality(&findings),
            };
            out.write(format!("{report_json:#}\n").as_bytes())?;
        }
    }

    cases.extend(ci_options::gate::failed_verdict("lint-gate", &counts.why));
    cases.extend(findings.iter().map(|finding| TestCase::from(&finding.finding)));
    unread_reports.answer(counts.pass)
}
