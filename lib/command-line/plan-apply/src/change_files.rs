//! check, plan, apply and undo of files, as every command says them.

use file_transaction::{
    DesiredEntry, Error as Refusal, FileTree, InspectionReport, RevertedChange, TreeWriter,
};

use cli::{Answer, Context, Out, Result, StepReporter};
use records::{Finding, Rule, Severity};

/// Prints every finding: no if one fails or cannot be told.
///
/// # Errors
/// Fails if standard output does.
pub fn check(tree: &FileTree, report: &InspectionReport, out: &mut Out) -> Result {
    let words: Vec<_> = std::env::args().skip(1).collect();
    let findings = report.findings.iter().map(|judged| {
        let mut finding = judged.finding.clone();
        if finding.fix.as_deref() == Some(&format!("`{} apply`", finding.tool)) {
            finding.fix = Some(format!("`{}`", applied(&finding.tool, &words)));
        }
        finding
    });
    out.emit_findings(findings.chain(unfinished(tree)?))
}

/// Returns a finding if an interrupted run left a change half done.
fn unfinished(tree: &FileTree) -> Result<Option<Finding>> {
    let rule = Rule::new("", "unfinished-change", Severity::High, "an apply or undo was interrupted")
        .fix("apply rolls it back and starts again");
    let id = tree.unfinished().context("reading the journals")?;
    let finding = id.map(|id| rule.pass_if(tree.target(), false).with_current(format!("journal {id}")));
    Ok(finding.map(|finding| Finding { tool: tree.tool().to_owned(), ..finding }))
}

/// The command that makes what was checked right: of the same tree, host and document.
fn applied(tool: &str, words: &[String]) -> String {
    let mut command = tool.to_owned();
    let mut verb = Some("apply");
    for word in words {
        let word = if word == "check" { verb.take().unwrap_or(word) } else { word };
        command.push(' ');
        command.push_str(&quoting::shell_word(word));
    }
    if verb.is_some() { format!("{tool} apply") } else { command }
}

/// Prints what would change: status 1 if anything would.
///
/// # Errors
/// Fails if a file cannot be compared.
pub fn plan(tree: &FileTree, wanted: &[DesiredEntry], out: &mut Out) -> Result {
    let plan = tree.plan(wanted).context("comparing")?;
    plan.changes().try_for_each(|change| out.emit(change))?;
    let answer = out.emit_findings(unfinished(tree)?)?;
    Ok(if plan.is_empty() { answer } else { Answer::No })
}

/// Prints the changes that a report asks for, and the failed checks that they do not fix: status 1 if
/// there are any.
///
/// # Errors
/// Fails if a file cannot be compared.
pub fn plan_report(tree: &FileTree, report: &InspectionReport, out: &mut Out) -> Result {
    let planned = plan(tree, &report.desired, out)?;
    Ok(if out.emit_findings(report.unfixable_failures())? == Answer::Yes { planned } else { Answer::No })
}

/// Takes back what a killed run left unfinished, before the files are looked
/// at: whoever edits files rather than renders them would take a half-made
/// change for what somebody wanted.
///
/// # Errors
/// Fails if somebody else is at it, or a file cannot be written.
pub fn recover(tree: &FileTree, out: &mut Out) -> Result<()> {
    if tree.has_journals().context("comparing")? { take_back(&mut open(tree)?, out) } else { Ok(()) }
}

/// Makes the files so, and prints each change made. What a killed run left
/// unfinished is taken back first. Where nothing has to change, nothing is
/// written.
///
/// # Errors
/// Fails if somebody else is at it, or a file cannot be written: then all
/// are as they were.
pub fn apply(tree: &FileTree, wanted: &[DesiredEntry], keep: usize, out: &mut Out) -> Result {
    if !tree.has_journals().context("comparing")? && tree.plan(wanted).context("comparing")?.is_empty() {
        return Ok(Answer::Yes);
    }
    let mut writer = open(tree)?;
    take_back(&mut writer, out)?;
    let plan = tree.plan(wanted).context("comparing")?;
    writer.apply(&plan, keep).context("writing")?;
    plan.changes().try_for_each(|change| out.emit(change))?;
    Ok(Answer::Yes)
}

/// Puts back what the last apply, or the one of this number, replaced.
/// Refused (status 1, a step record) if a file was edited since (`changed-since`) or the journal was
/// written on another host (`other-target`).
///
/// # Errors
/// Fails if there is nothing to undo, somebody else is at it, or a file
/// cannot be written.
pub fn undo(tree: &FileTree, id: Option<u64>, out: &mut Out) -> Result {
    let mut writer = open(tree)?;
    take_back(&mut writer, out)?;
    match writer.undo(id) {
        Err(refusal @ Refusal::ChangedSince(_)) => {
            cli::warn(format!("undoing: {refusal}"));
            StepReporter::new(out).failed("undo", "changed-since")?;
            Ok(Answer::No)
        }
        Err(Refusal::OtherHost(host)) => {
            let hint = format!("if this is the same host, add --host {}", quoting::shell_word(&host));
            cli::warn_with_hint(format!("undoing: {}", Refusal::OtherHost(host)), hint);
            StepReporter::new(out).failed("undo", "other-target")?;
            Ok(Answer::No)
        }
        taken => {
            tell(taken.context("undoing")?.as_ref(), out)?;
            Ok(Answer::Yes)
        }
    }
}

fn open(tree: &FileTree) -> Result<TreeWriter> {
    tree.open().context("taking the lock")
}

fn take_back(writer: &mut TreeWriter, out: &mut Out) -> Result<()> {
    for taken in writer.recover().context("undoing an unfinished change")? {
        cli::warn(format!("change {} was left unfinished: undone", taken.id));
        tell(Some(&taken), out)?;
    }
    Ok(())
}

fn tell(taken: Option<&RevertedChange>, out: &mut Out) -> Result<()> {
    let Some(taken) = taken else { return Ok(()) };
    for path in &taken.conflicts {
        cli::warn(format!("{} was changed by another program: left alone", path.display()));
    }
    taken.changes.iter().try_for_each(|change| out.emit(change))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cli::Format;
    use std::fs;

    #[test]
    fn a_fix_is_for_what_was_checked() {
        let words = ["check", "--root", "a b", "check", "p.yaml"].map(str::to_owned);
        assert_eq!(applied("node-prep", &words), "node-prep apply --root 'a b' check p.yaml");
        assert_eq!(applied("node-prep", &[]), "node-prep apply");
    }

    #[test]
    fn where_nothing_has_to_change_nothing_is_written_not_even_a_lock() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("f"), "a\n").unwrap();
        let tree = FileTree::new(dir.path(), "t", "cp1");
        let wanted = [DesiredEntry::file("/f", "a\n", 0o644)];
        let answer = apply(&tree, &wanted, 5, &mut Out::new(Format::Json)).unwrap();
        assert_eq!(answer, Answer::Yes);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn an_undo_refuses_what_somebody_edited_since_and_touches_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let tree = FileTree::new(dir.path(), "t", "cp1");
        let out = &mut Out::new(Format::Json);
        apply(&tree, &[DesiredEntry::file("/f", "a\n", 0o644)], 5, out).unwrap();
        fs::write(dir.path().join("f"), "edited\n").unwrap();
        assert_eq!(undo(&tree, None, out).unwrap(), Answer::No);
        assert_eq!(fs::read_to_string(dir.path().join("f")).unwrap(), "edited\n");
    }
}
