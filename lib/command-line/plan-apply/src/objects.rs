//! The `check`, `plan`, `apply` and `undo` subcommands for objects that a server stores by name.
//!
//! They print what [`file_transaction::objects`] finds and does.

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use cli::{Answer, Out, Result, StepReporter};
use file_transaction::objects::{self, DesiredObject, ObjectServer, Undone};
use records::{Change, host_files};

/// The `--journal` option.
#[derive(Clone, Debug, clap::Args)]
pub struct JournalArgs {
    /// Save the previous state in FILE, for undo [default: in /var/lib/bareplane/undo]
    #[arg(id = "journal", long, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl JournalArgs {
    fn path(&self, tool: &str) -> PathBuf {
        let default_path = || Path::new(host_files::UNDO_DIR).join(tool).join("objects.json");
        self.file.clone().unwrap_or_else(default_path)
    }
}

/// Prints a finding for each object; the answer is no if one differs from the document.
///
/// # Errors
/// Fails if a request fails.
pub fn check(
    tool: &'static str,
    server: &mut impl ObjectServer,
    desired: &[DesiredObject],
    out: &mut Out,
) -> Result {
    let findings = objects::check(tool, server, desired)?;
    out.emit_findings(findings)
}

/// Prints the changes that apply would make, and findings for those it cannot make; the answer is no if
/// there are any.
///
/// # Errors
/// Fails if a request fails.
pub fn plan(
    tool: &'static str,
    server: &mut impl ObjectServer,
    desired: &[DesiredObject],
    out: &mut Out,
) -> Result {
    let mut has_changes = false;
    let findings = objects::plan(tool, server, desired, &mut |changes| {
        has_changes = !changes.is_empty();
        print_changes(changes, out)
    })?;

    let answer = out.emit_findings(findings)?;
    Ok(if has_changes { Answer::No } else { answer })
}

/// Applies the document and prints each change. Writes nothing if nothing differs. A change that is
/// refused or not in effect afterwards is a finding, and makes the answer no.
///
/// # Errors
/// Fails if a request fails or the journal cannot be written; the next apply resumes.
pub fn apply(
    tool: &'static str,
    server: &mut impl ObjectServer,
    desired: &[DesiredObject],
    journal: &JournalArgs,
    out: &mut Out,
) -> Result {
    let applied = objects::apply(tool, server, desired, &journal.path(tool), &mut |changes| {
        print_changes(changes, out)?;
        out.flush()
    })?;
    crate::report_remaining(applied.fixed_count, &applied.findings, out)
}

/// Restores what the last apply replaced. Changes nothing and exits with status 1, with a step record, if the
/// journal belongs to another target (`other-target`) or an object was edited since (`changed-since`).
///
/// # Errors
/// Fails if there is nothing to undo, a request fails, or the journal cannot be read.
pub fn undo(
    tool: &'static str,
    server: &mut impl ObjectServer,
    journal: &JournalArgs,
    out: &mut Out,
) -> Result {
    let undone = objects::undo(tool, server, &journal.path(tool), &mut |changes| {
        print_changes(changes, out)?;
        out.flush()
    })?;

    match undone {
        Undone::Reverted(findings) => out.emit_findings(findings),
        Undone::OtherTarget(reason) => {
            refuse(&reason, "give undo the same connection options as apply", "other-target", out)
        }
        Undone::ChangedSince(name) => {
            let reason = format!("{name} was changed since by another program");
            refuse(&reason, "plan shows how it differs from the document", "changed-since", out)
        }
    }
}

fn print_changes(changes: &[Change], out: &mut Out) -> Result<()> {
    for change in changes {
        out.emit(change)?;
    }
    Ok(())
}

fn refuse(reason: &str, hint: &str, code: &str, out: &mut Out) -> Result {
    cli::warn_with_hint(format!("undoing: {reason}"), hint);
    StepReporter::new(out).failed("undo", code)?;
    Ok(Answer::No)
}
