//! Implements `--check`: reports inconsistencies between a lake's log and its files as findings.

use cli::{Context, Error, Out};
use lake::{Inconsistency, Lake};
use lake_options::OpenLake;
use records::{Finding, Severity, Status};

use crate::job::Job;
use crate::{Args, iceberg};

/// Checks a lake of either format. That of a step need not exist before its topics have had a message.
pub(crate) fn check_lake(job: &Job, lake: OpenLake, args: &Args, out: &mut Out) -> cli::Result {
    let result = match lake {
        OpenLake::Parquet(lake) => check(&lake, &job.location.to_string(), out),
        OpenLake::Iceberg(catalog) => iceberg::maintain::check(job, &catalog, args, out),
    };
    #[cfg(not(minimal_build))]
    if result.as_ref().is_err_and(|error| error.status() == 2)
        && crate::topics::are_unused(job, args) == Some(true)
    {
        cli::info("nothing to check: the step's topics have had no message yet");
        return Ok(cli::Answer::Yes);
    }
    result
}

/// Checks the lake and prints its findings. The answer is no if any of them fails.
fn check(lake: &Lake, url: &str, out: &mut Out) -> cli::Result {
    let report = lake.check().context(format!("checking the lake {url}"))?;
    if report.commits == 0 && report.inconsistencies.is_empty() {
        return Err(Error::invalid(format!("checking the lake {url}"), "none found"));
    }
    let is_log_damaged = report.inconsistencies.iter().any(|problem| problem.check.starts_with("log"));
    let answer = out
        .emit_findings(report.inconsistencies.iter().map(|problem| finding(problem, url, is_log_damaged)))?;
    let failure_count = report.inconsistencies.iter().filter(|problem| !problem.may_be_transient).count();
    let lake::CheckReport { commits, files, rows, .. } = report;
    cli::verbose(format!("{commits} commits, {files} files, {rows} rows; {failure_count} problems"));
    Ok(answer)
}

fn finding(problem: &Inconsistency, url: &str, is_log_damaged: bool) -> Finding {
    let (reason, fix) = match problem.check {
        "log-damaged" => ("an entry of the log cannot be read", "restore it from a copy"),
        "log-gap" => ("an entry of the log is missing", "restore it from a copy"),
        "offsets-gap" => {
            ("rows between two commits are not in the lake", "read them again into another topic")
        }
        "offsets-overlap" => ("rows are in the lake twice", "remove the files of one of the two commits"),
        "offsets-held" => ("the entry contradicts its own name", "restore it from a copy"),
        "file-twice" => ("two commits list the same file", "restore the log from a copy"),
        "file-missing" => ("a file of the log is missing, and its rows with it", "restore it from a copy"),
        "file-size" => ("a file is not the one that was committed", "restore it from a copy"),
        "file-rows" => ("a file does not have the committed number of rows", "restore it from a copy"),
        "file-replaced" | "file-compacting" => (
            "a file that compaction or expiry is working on, or was when it was killed: programs that read whole folders read it too",
            "run lake-sink --compact again",
        ),
        _ if problem.may_be_transient => (
            "a file that is being written, or was when a run was killed",
            "the next run of the same topic commits it",
        ),
        _ if is_log_damaged => {
            ("a file that no commit lists", "repair the log first: the missing entry may list it")
        }
        _ => ("a file that no commit lists: programs that read whole folders read it too", "remove it"),
    };
    Finding {
        tool: "lake-sink".to_owned(),
        target: if problem.check.starts_with("file") { url.to_owned() } else { problem.target.clone() },
        check: problem.check.to_owned(),
        status: if problem.may_be_transient { Status::Warn } else { Status::Fail },
        severity: if problem.may_be_transient { Severity::Low } else { Severity::High },
        file: problem.check.starts_with("file").then(|| problem.target.clone()),
        line: None,
        current: problem.current.clone(),
        want: problem.want.clone(),
        why: reason.to_owned(),
        fix: Some(fix.to_owned()),
        reference: None,
    }
}
