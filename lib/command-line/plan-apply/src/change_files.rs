//! The `check`, `plan`, `apply` and `undo` subcommands for files.

use file_transaction::{
    DesiredEntry, Error as TransactionError, FileTree, InspectionReport, RevertedChange, TreeWriter,
};

use cli::{Answer, Context, Out, Result, StepReporter};
use records::{Finding, Rule, Severity};

/// Prints all findings of a report; the answer is no if one has the status fail or unknown.
///
/// # Errors
/// Fails if the journals cannot be read or standard output cannot be written.
pub fn check(tree: &FileTree, report: &InspectionReport, out: &mut Out) -> Result {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let findings = report.findings.iter().map(|reported| {
        let mut finding = reported.finding.clone();
        if finding.fix.as_deref() == Some(&format!("`{} apply`", finding.tool)) {
            finding.fix = Some(format!("`{}`", apply_command_line(&finding.tool, &args)));
        }
        finding
    });
    out.emit_findings(findings.chain(unfinished_change_finding(tree)?))
}

/// Returns a finding if an interrupted run left a change half done.
fn unfinished_change_finding(tree: &FileTree) -> Result<Option<Finding>> {
    let rule = Rule::new("", "unfinished-change", Severity::High, "an apply or undo was interrupted")
        .fix("apply rolls it back and starts again");
    let id = tree.unfinished_change_id().context("reading the journals")?;
    let finding = id.map(|id| rule.pass_if(tree.target(), false).with_current(format!("journal {id}")));
    Ok(finding.map(|finding| Finding { tool: tree.tool().to_owned(), ..finding }))
}

/// Builds the `apply` command line that matches this `check` invocation: same tree, host and document.
fn apply_command_line(tool: &str, args: &[String]) -> String {
    let mut command = tool.to_owned();
    let mut replacement = Some("apply");
    for arg in args {
        let arg = if arg == "check" { replacement.take().unwrap_or(arg) } else { arg };
        command.push(' ');
        command.push_str(&values::quoting::shell_word(arg));
    }
    if replacement.is_some() { format!("{tool} apply") } else { command }
}

/// Prints the changes that apply would make; the answer is no if there are any.
///
/// # Errors
/// Fails if a file cannot be compared.
pub fn plan(tree: &FileTree, desired: &[DesiredEntry], out: &mut Out) -> Result {
    let plan = tree.plan(desired).context("comparing")?;
    for change in plan.changes() {
        out.emit(change)?;
    }
    let findings_result = out.emit_findings(unfinished_change_finding(tree)?)?;
    Ok(if plan.is_empty() { findings_result } else { Answer::No })
}

/// Prints the changes that a report asks for, and the failed checks that they do not fix: status 1 if
/// there are any.
///
/// # Errors
/// Fails if a file cannot be compared.
pub fn plan_report(tree: &FileTree, report: &InspectionReport, out: &mut Out) -> Result {
    let plan_result = plan(tree, &report.desired_entries, out)?;
    Ok(if out.emit_findings(report.unfixable_failures())? == Answer::Yes { plan_result } else { Answer::No })
}

/// Rolls back a change that a killed run left unfinished. A command that edits files, rather than rendering
/// them, calls this before reading them, or it would mistake a half-applied change for the user's content.
///
/// # Errors
/// Fails if another process holds the lock, or a file cannot be written.
pub fn recover(tree: &FileTree, out: &mut Out) -> Result<()> {
    if tree.has_journals().context("comparing")? {
        roll_back_unfinished(&mut open_writer(tree)?, out)
    } else {
        Ok(())
    }
}

/// Brings the files into the desired state and prints each change, after rolling back any unfinished change.
/// Writes nothing if nothing differs.
///
/// # Errors
/// Fails if another process holds the lock, or a file cannot be written; all files are then unchanged.
pub fn apply(tree: &FileTree, desired: &[DesiredEntry], max_journals: usize, out: &mut Out) -> Result {
    if !tree.has_journals().context("comparing")? && tree.plan(desired).context("comparing")?.is_empty() {
        return Ok(Answer::Yes);
    }

    let mut writer = open_writer(tree)?;
    roll_back_unfinished(&mut writer, out)?;
    let plan = tree.plan(desired).context("comparing")?;
    writer.apply(&plan, max_journals).context("writing")?;
    for change in plan.changes() {
        out.emit(change)?;
    }
    Ok(Answer::Yes)
}

/// Reverts the last apply, or the one with journal number `id`. Refuses (status 1, with a step record) if a
/// file was edited since (`changed-since`) or the journal was written on another host (`other-target`).
///
/// # Errors
/// Fails if there is nothing to undo, another process holds the lock, or a file cannot be written.
pub fn undo(tree: &FileTree, id: Option<u64>, out: &mut Out) -> Result {
    let mut writer = open_writer(tree)?;
    roll_back_unfinished(&mut writer, out)?;
    match writer.undo(id) {
        Err(error @ TransactionError::ChangedSince(_)) => {
            cli::warn(format!("undoing: {error}"));
            StepReporter::new(out).failed("undo", "changed-since")?;
            Ok(Answer::No)
        }
        Err(TransactionError::OtherHost(host)) => {
            let hint = format!("if this is the same host, add --host {}", values::quoting::shell_word(&host));
            cli::warn_with_hint(format!("undoing: {}", TransactionError::OtherHost(host)), hint);
            StepReporter::new(out).failed("undo", "other-target")?;
            Ok(Answer::No)
        }
        reverted => {
            report_reverted(reverted.context("undoing")?.as_ref(), out)?;
            Ok(Answer::Yes)
        }
    }
}

fn open_writer(tree: &FileTree) -> Result<TreeWriter> {
    tree.open().context("taking the lock")
}

fn roll_back_unfinished(writer: &mut TreeWriter, out: &mut Out) -> Result<()> {
    for reverted_change in writer.recover().context("undoing an unfinished change")? {
        cli::warn(format!("change {} was left unfinished: undone", reverted_change.id));
        report_reverted(Some(&reverted_change), out)?;
    }
    Ok(())
}

fn report_reverted(reverted: Option<&RevertedChange>, out: &mut Out) -> Result<()> {
    let Some(reverted) = reverted else { return Ok(()) };
    for path in &reverted.conflicts {
        cli::warn(format!("{} was changed by another program: left alone", path.display()));
    }
    for change in &reverted.changes {
        out.emit(change)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use cli::Format;
    use std::fs;

    #[test]
    fn suggested_apply_repeats_the_check_arguments() {
        let args = ["check", "--root", "a b", "check", "p.yaml"].map(str::to_owned);
        assert_eq!(apply_command_line("node-prep", &args), "node-prep apply --root 'a b' check p.yaml");
        assert_eq!(apply_command_line("node-prep", &[]), "node-prep apply");
    }

    #[test]
    fn apply_without_changes_writes_nothing_not_even_a_lock() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("f"), "a\n").unwrap();
        let tree = FileTree::new(dir.path(), "t", "cp1");
        let desired_entries = [DesiredEntry::file("/f", "a\n", 0o644)];
        let answer = apply(&tree, &desired_entries, 5, &mut Out::new(Format::Json)).unwrap();
        assert_eq!(answer, Answer::Yes);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn undo_refuses_after_an_external_edit_and_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let tree = FileTree::new(dir.path(), "t", "cp1");
        let out = &mut Out::new(Format::Json);
        apply(&tree, &[DesiredEntry::file("/f", "a\n", 0o644)], 5, out).unwrap();
        fs::write(dir.path().join("f"), "edited\n").unwrap();
        assert_eq!(undo(&tree, None, out).unwrap(), Answer::No);
        assert_eq!(fs::read_to_string(dir.path().join("f")).unwrap(), "edited\n");
    }
}
