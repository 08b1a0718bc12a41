//! Passes or fails an image by its scan and a policy.
//!
//! It reads the output of img-scan, for one or many images, and prints a verdict for each. If an image is
//! refused, the messages name the packages to upgrade, with the number of violations of each:
//!
//! ```console
//! $ scan-gate --at 2026-06-01T00:00:00Z scan-policy.yaml scan.ndjson >verdict || echo "status $?"
//! scan-gate: shop/api:1.4 is refused: 1 violation; upgrade this package
//! scan-gate:   libssl3 3.0.9-1 -> 3.0.13-1 (1, up to high)
//! status 1
//! $ grep -o '"pass":[a-z]*' verdict
//! "pass":false
//! ```
//!
//! To push an image only if it passes:
//!
//! ```sh
//! $ img-scan --db vulns.db oci:build:1 | scan-gate scan-policy.yaml && img-push oci:build:1 registry.lan/shop/api:1.4
//! ```
//!
//! With `--junit FILE` Jenkins and GitLab show the violations as failed tests:
//!
//! ```console
//! $ scan-gate --at 2026-06-01T00:00:00Z --junit gate.xml scan-policy.yaml scan.ndjson >verdict || grep -A 1 CVE-2024 gate.xml
//! scan-gate: shop/api:1.4 is refused: 1 violation; upgrade this package
//! scan-gate:   libssl3 3.0.9-1 -> 3.0.13-1 (1, up to high)
//!     <testcase classname="scan-gate" name="CVE-2024-0727: pkg:deb/debian/libssl3 in shop/api:1.4">
//!       <failure message="1 of this severity, 0 allowed" type="high">1 of this severity, 0 allowed
//! ```
//!
//! # The policy
//! A policy with all its fields:
//!
//! ```yaml
//! version: 1
//! max: {critical: 0, high: 0, unknown: 0}  # how many of a severity may pass; medium and lower: any, unless named
//! grace: {critical: 3d, high: 14d}         # does not count yet, from the day there is a fix
//! only_fixed: true                         # what has no fix does not count
//! exploited: deny                          # what is known to be exploited never passes; or as_others
//! incomplete_scan: deny                    # neither does an image with unchecked packages; or warn
//! base: {max: {high: 5}}                   # rules that differ for packages of the base image
//! waivers:
//! - {id: CVE-2023-0464, package: openssl, reason: we verify no policies, expires: "2026-09-30"}
//! ```
//!
//! Only `version` is required. Without the rest an image fails if it has a finding of critical, high or
//! unknown severity, or one that is known to be exploited.
//!
//! Malware never passes without a waiver: `max`, `grace` and `only_fixed` do not apply to it.
//!
//! A finding of unknown severity may be a critical one. So `max` keeps the limit of 0 for each of the three that it does
//! not name, and `unknown` has the grace of `high` unless it has its own.
//!
//! A waiver needs a reason and an expiry date. It matches any name of a vulnerability, and a package or
//! its source package. Findings that the scan marks as harmless (VEX) are waived too.
//!
//! # Incomplete scans
//! An incomplete scan does not pass:
//!
//! - `truncated`: the last record of img-scan is missing, or names another number of findings
//! - `no_data`, `stale_data`, `unreadable`: some packages could not be checked, or the database has no current list of
//!   exploited vulnerabilities while the image has findings or the policy says `exploited: deny`. `incomplete_scan`
//!   in the policy can decide these cases
//!
//! It can still fail for the findings it has.
//!
//! # Exit status
//! 0 all images pass; 1 an image fails; 2 invalid arguments, policy or record; 3 no image fails, but a
//! scan is incomplete: scan again.

// `policy` parses the policy, `evaluate` turns the findings of each image into a `Verdict`, and `cases`
// converts verdicts into `JUnit` test cases.
mod cases;
mod evaluate;
mod policy;
mod upgrades;

use std::process::ExitCode;
use std::time::SystemTime;

use ci_options::gate::{JunitArgs, TestCase};
use clap::Parser;
use cli::{Answer, Error, Input, Out};
use delivery_records::{Coverage, DataState, Verdict, Vulnerability};
use fault::FaultKind;
use serde::Deserialize;

use crate::policy::Policy;

#[derive(Parser)]
struct Args {
    /// Policy to check against
    policy: Input,
    /// Output of img-scan; `-` is standard input
    #[arg(default_value = "-")]
    scan: Input,
    /// Use this as the current time (RFC 3339) [default: now]
    #[arg(long, value_name = "TIME")]
    at: Option<cli::Timestamp>,
    #[command(flatten)]
    junit: JunitArgs,
}

/// The number of packages of an image that are named in the job's log.
const MAX_LOGGED_UPGRADES: usize = 20;

/// A record of img-scan's output.
#[derive(Deserialize)]
#[serde(tag = "record", rename_all = "lowercase")]
enum Record {
    Finding(Box<Vulnerability>),
    Coverage(Coverage),
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.junit.report("scan-gate", |cases| gate(args, cases, out))
}

fn gate(args: &Args, cases: &mut Vec<TestCase>, out: &mut Out) -> cli::Result {
    let policy = args.policy.parse_document(policy::parse)?;
    if args.policy == Input::Stdin && args.scan == Input::Stdin {
        return Err(Error::invalid("reading arguments", "only one of policy and scan can be standard input"));
    }

    let now = args.at.map_or_else(SystemTime::now, Into::into);
    let verdicts = judge_scans(&policy, &args.scan, now)?;
    add_test_cases(&verdicts, cases);

    for verdict in &verdicts {
        if out.is_json() {
            out.emit(verdict)?;
        } else {
            out.write(upgrades::render_text(verdict).as_bytes())?;
        }
    }

    warn_about_tolerated_gaps(&verdicts);
    exit_status(&verdicts)
}

/// Returns a verdict for each image in the input. The scan of an image is its findings, and then its coverage.
fn judge_scans(policy: &Policy, input: &Input, now: SystemTime) -> cli::Result<Vec<Verdict>> {
    let mut verdicts = Vec::new();
    let mut findings = Vec::new();
    let mut is_truncated = false;
    for record in input.records::<Record>()? {
        match record {
            Ok(Record::Finding(vuln)) => findings.push(*vuln),
            Ok(Record::Coverage(coverage)) => {
                verdicts.push(evaluate::verdict(policy, &findings, Some(&coverage), now));
                warn_about_exploited_list(policy, &coverage, &findings);
                warn_about_unknown_base(policy, &coverage, &findings);
                findings.clear();
            }
            // The findings read so far may be enough to fail the image.
            Err(error) if error.kind() == FaultKind::Unavailable => {
                cli::warn(error.to_string());
                is_truncated = true;
                break;
            }
            Err(error) => return Err(error),
        }
    }

    // The last scan lacks its coverage, or there is none at all.
    if is_truncated || !findings.is_empty() || verdicts.is_empty() {
        verdicts.push(evaluate::verdict(policy, &findings, None, now));
    }

    Ok(verdicts)
}

/// Adds the summary of the refused images, and then the test cases of each verdict.
fn add_test_cases(verdicts: &[Verdict], cases: &mut Vec<TestCase>) {
    let mut reasons = Vec::new();
    for verdict in verdicts {
        if verdict.pass == Some(false) {
            reasons.extend(upgrades::summary(verdict, MAX_LOGGED_UPGRADES));
        }
    }

    cases.extend(ci_options::gate::failed_verdict("scan-gate", &reasons));
    cases.extend(verdicts.iter().flat_map(cases::from_verdict));
}

fn warn_about_unknown_base(policy: &Policy, coverage: &Coverage, findings: &[Vulnerability]) {
    let is_unmarked = !findings.is_empty() && findings.iter().all(|finding| finding.in_base.is_none());
    if policy.base_rules != policy.app_rules && is_unmarked {
        cli::warn_with_hint(
            format!("{}: the policy's rules for the base were not applied", coverage.target),
            "name the base image with `img-scan --base`",
        );
    }
}

fn warn_about_exploited_list(policy: &Policy, coverage: &Coverage, findings: &[Vulnerability]) {
    if let Some(gap) = evaluate::exploited_list_gap(policy, coverage, findings) {
        let state = if gap == DataState::None { "missing" } else { "too old, or has no date" };
        cli::warn_with_hint(
            format!("{}: the database's list of exploited vulnerabilities is {state}", coverage.target),
            "add the feed kev with vulndb-build, or set `exploited: as_others` in the policy",
        );
    }
}

/// Warns of each image that has passed or failed although its scan is incomplete.
fn warn_about_tolerated_gaps(verdicts: &[Verdict]) {
    for verdict in verdicts {
        if verdict.pass.is_some()
            && let Some(target) = &verdict.target
            && let Some(error) = &verdict.error
        {
            cli::warn(format!("{target}: not everything in it was judged: {error}"));
        }
    }
}

/// Maps the verdicts to the exit status. A failed image takes precedence over an undecided one.
fn exit_status(verdicts: &[Verdict]) -> cli::Result {
    if verdicts.iter().any(|verdict| verdict.pass == Some(false)) {
        return Ok(Answer::No);
    }

    let Some(undecided_verdict) = verdicts.iter().find(|verdict| verdict.pass.is_none()) else {
        return Ok(Answer::Yes);
    };

    let target = undecided_verdict.target.as_deref().unwrap_or("a scan");
    let reason = undecided_verdict.error.as_deref().unwrap_or("unknown");
    Err(Error::unavailable(format!("judging {target}"), reason).hint(incomplete_scan_hint(reason)))
}

fn incomplete_scan_hint(code: &str) -> &'static str {
    match code {
        "truncated" => "the scan stopped early: its own status is ${PIPESTATUS[0]} in bash",
        "no_data" => "give img-scan a database with the data that these packages and the policy need",
        "unreadable" => "the scan lists files that it could not read: repair them, or scan with --allow-gaps",
        "stale_data" => {
            "rebuild the database, or raise --max-db-age; releases past their end of life get no new data: use a newer base image"
        }
        _ => "run the scan again",
    }
}
