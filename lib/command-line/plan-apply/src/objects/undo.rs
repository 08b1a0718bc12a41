//! Reverts the last apply, on the target that it changed.

use cli::{Answer, Context, Error, Out, Result, StepReporter};
use serde_json::Value;

use super::apply::{await_effect, execute_operations, ineffective_findings, remove_if_exists};
use super::diff::refusal_findings;
use super::journal::{Operation, Transaction};
use super::{JournalArgs, ObjectServer, is_in_sync};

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
    let path = journal.path(tool);
    let Some(transaction) = Transaction::load(&path)?.filter(|last| !last.operations.is_empty()) else {
        return Err(Error::invalid("undoing", format!("nothing to undo in {}", path.display())));
    };

    let target = server.target()?;
    if let Some(recorded_identity) =
        transaction.target.as_ref().filter(|recorded_identity| !recorded_identity.matches(&target))
    {
        let reason = format!("the last apply changed {recorded_identity}, not {target}");
        return refuse(&reason, "give undo the same connection options as apply", "other-target", out);
    }

    let applied_at = path.metadata().and_then(|file| file.modified());
    let applied_at = applied_at.context(format!("reading {}", path.display()))?;

    let mut reverts = Vec::new();
    for operation in transaction.operations.iter().rev() {
        let name = &operation.name;
        let live_object = server.read(name)?;
        match undo_action(server, operation, live_object.as_ref()) {
            UndoAction::AlreadyReverted => continue,
            UndoAction::Conflict => {
                let reason = format!("{name} was changed since by another program");
                return refuse(&reason, "plan shows how it differs from the document", "changed-since", out);
            }
            UndoAction::Write(object) => reverts.push(Operation::new(name, live_object.clone(), object)),
        }

        if let (None, Some(live_object)) = (&transaction.target, &live_object)
            && !server.is_original(name, live_object, applied_at)?
        {
            let reason =
                format!("the journal names no target, and cannot prove that it wrote {name} on {target}");
            return refuse(&reason, "give undo the same connection options as apply", "other-target", out);
        }
    }

    let rejected_changes = execute_operations(&reverts, server, out)?;
    let accepted_reverts = reverts
        .iter()
        .filter(|revert| rejected_changes.iter().all(|rejection| rejection.name != revert.name));
    let ineffective_names = await_effect(accepted_reverts.collect(), server)?;
    if rejected_changes.is_empty() && ineffective_names.is_empty() {
        remove_if_exists(&path)?;
    }

    out.emit_findings(
        refusal_findings(tool, &rejected_changes).chain(ineffective_findings(tool, &ineffective_names)),
    )
}

fn refuse(reason: &str, hint: &str, code: &str, out: &mut Out) -> Result {
    cli::warn_with_hint(format!("undoing: {reason}"), hint);
    StepReporter::new(out).failed("undo", code)?;
    Ok(Answer::No)
}

enum UndoAction {
    AlreadyReverted,
    /// Reverting would destroy a later edit.
    Conflict,
    /// Write this object, or delete it.
    Write(Option<Value>),
}

fn undo_action(server: &impl ObjectServer, operation: &Operation, live: Option<&Value>) -> UndoAction {
    // The server may have stored something other than what was sent.
    let written_object = operation.read_back.as_ref().or(operation.after.as_ref());
    // `after` is tested first, because `before` may be a subset of it.
    if !is_in_sync(server, live, operation.after.as_ref()) && live != written_object {
        let is_reverted = is_in_sync(server, live, operation.before.as_ref());
        return if is_reverted { UndoAction::AlreadyReverted } else { UndoAction::Conflict };
    }
    match (live, &operation.read_back) {
        (Some(live), Some(read_back)) if server.is_edited(live, read_back) => match &operation.before {
            Some(before) => UndoAction::Write(revert_fields(Some(before), Some(read_back), Some(live))),
            None => UndoAction::Conflict,
        },
        _ => UndoAction::Write(operation.before.clone()),
    }
}

/// A three-way merge: fields that apply changed get their old value, all others keep the live one.
fn revert_fields(before: Option<&Value>, written: Option<&Value>, live: Option<&Value>) -> Option<Value> {
    if before == written {
        return live.cloned();
    }

    let (Some(Value::Object(written)), Some(Value::Object(live))) = (written, live) else {
        return before.cloned();
    };

    let old_fields = match before {
        Some(Value::Object(fields)) => Some(fields),
        Some(_) => return before.cloned(),
        None => None,
    };
    let old_names = old_fields.into_iter().flat_map(|fields| fields.keys());
    let reverted_fields = old_names.chain(live.keys()).filter_map(|name| {
        let old_value = old_fields.and_then(|fields| fields.get(name));
        Some((name.clone(), revert_fields(old_value, written.get(name), live.get(name))?))
    });
    let reverted_fields: serde_json::Map<_, _> = reverted_fields.collect();
    if before.is_some() || !reverted_fields.is_empty() { Some(Value::Object(reverted_fields)) } else { None }
}
