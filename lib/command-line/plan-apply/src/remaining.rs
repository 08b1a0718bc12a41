//! Reports the problems that remain for the user after an apply.

use cli::{Out, Result};
use file_transaction::InspectionReport;
use records::{Finding, Status};

/// Prints the findings that remain after `fixed` changes. If one fails, logs both counts and answers no.
///
/// # Errors
/// Fails if standard output cannot be written.
pub fn report_remaining(fixed: usize, remaining: &[Finding], out: &mut Out) -> Result {
    let findings_result = out.emit_findings(remaining)?;
    match remaining.iter().filter(|finding| finding.is_failing()).count() {
        0 => {}
        1 => cli::warn(format!("{fixed} fixed, 1 needs you")),
        count => cli::warn(format!("{fixed} fixed, {count} need you")),
    }
    Ok(findings_result)
}

/// Compares the inspections before and after an apply, and prints the checks that still fail.
///
/// # Errors
/// Fails if standard output cannot be written.
pub fn verify(before: &InspectionReport, after: &InspectionReport, out: &mut Out) -> Result {
    let failures = |report: &InspectionReport| -> Vec<Finding> {
        let findings = report.findings.iter().map(|reported| &reported.finding);
        findings.filter(|finding| finding.status == Status::Fail).cloned().collect()
    };
    let remaining_failures = failures(after);
    report_remaining(
        failures(before).len().saturating_sub(remaining_failures.len()),
        &remaining_failures,
        out,
    )
}
