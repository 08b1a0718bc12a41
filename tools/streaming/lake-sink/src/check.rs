//! What is wrong with a lake, as findings.

use cli::{Context, Error, Out};
use lake::{Inconsistency, Lake};
use records::{Finding, Severity, Status};

/// Prints what is wrong; no if anything is.
pub(crate) fn check(lake: &Lake, url: &str, out: &mut Out) -> cli::Result {
    let checked = lake.check().context(format!("checking the lake {url}"))?;
    if checked.commits == 0 && checked.inconsistencies.is_empty() {
        return Err(Error::invalid(format!("checking the lake {url}"), "none found"));
    }
    let damaged = checked.inconsistencies.iter().any(|wrong| wrong.check.starts_with("log"));
    let answer =
        out.emit_findings(checked.inconsistencies.iter().map(|wrong| finding(wrong, url, damaged)))?;
    let bad = checked.inconsistencies.iter().filter(|wrong| !wrong.may_be_transient).count();
    let lake::CheckReport { commits, files, rows, .. } = checked;
    cli::verbose(format!("{commits} commits, {files} files, {rows} rows; {bad} problems"));
    Ok(answer)
}

fn finding(wrong: &Inconsistency, url: &str, damaged: bool) -> Finding {
    let (why, fix) = match wrong.check {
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
        _ if wrong.may_be_transient => (
            "a file that is being written, or was when a run was killed",
            "the next run of the same topic commits it",
        ),
        _ if damaged => {
            ("a file that no commit lists", "repair the log first: the missing entry may list it")
        }
        _ => ("a file that no commit lists: programs that read whole folders read it too", "remove it"),
    };
    Finding {
        tool: "lake-sink".to_owned(),
        target: if wrong.check.starts_with("file") { url.to_owned() } else { wrong.target.clone() },
        check: wrong.check.to_owned(),
        status: if wrong.may_be_transient { Status::Warn } else { Status::Fail },
        severity: if wrong.may_be_transient { Severity::Low } else { Severity::High },
        file: wrong.check.starts_with("file").then(|| wrong.target.clone()),
        line: None,
        current: wrong.current.clone(),
        want: wrong.want.clone(),
        why: why.to_owned(),
        fix: Some(fix.to_owned()),
        reference: None,
    }
}
