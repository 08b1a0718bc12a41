//! Reverts the last apply, on the target that it changed.

use std::path::Path;

use fault::{Context, Error, Result};
use records::Finding;
use serde_json::Value;

use super::apply::{accepted, await_effect, execute_operations, ineffective_findings, remove_if_exists};
use super::diff::refusal_findings;
use super::journal::{Operation, Transaction};
use super::{ObjectServer, OnChanges, is_in_sync};

/// The outcome of an undo.
#[derive(Debug)]
pub enum Undone {
    /// The reverts were sent. The findings are those that were rejected or are not in effect.
    Reverted(Vec<Finding>),
    /// Nothing was changed, since the journal belongs to another server. The text says why.
    OtherTarget(String),
    /// Nothing was changed, since the object of this name was edited after the apply.
    ChangedSince(String),
}

/// Restores what the last apply replaced, by the journal at `path`.
///
/// # Errors
/// Fails if there is nothing to undo, a request fails, or the journal cannot be read.
pub fn undo(
    tool: &'static str,
    server: &mut impl ObjectServer,
    path: &Path,
    on_changes: OnChanges,
) -> Result<Undone> {
    let Some(transaction) = Transaction::load(path)?.filter(|last| !last.operations.is_empty()) else {
        return Err(Error::invalid("undoing", format!("nothing to undo in {}", path.display())));
    };

    let target = server.target()?;
    if let Some(recorded) = &transaction.target
        && !recorded.matches(&target)
    {
        return Ok(Undone::OtherTarget(format!("the last apply changed {recorded}, not {target}")));
    }
    let applied_at = path.metadata().and_then(|file| file.modified());
    let applied_at = applied_at.context(format!("reading {}", path.display()))?;

    let mut reverts = Vec::new();
    for operation in transaction.operations.iter().rev() {
        let name = &operation.name;
        let live_object = server.read(name)?;
        match undo_action(server, operation, live_object.as_ref()) {
            UndoAction::AlreadyReverted => continue,
            UndoAction::Conflict => return Ok(Undone::ChangedSince(name.clone())),
            UndoAction::Write(object) => reverts.push(Operation::new(name, live_object.clone(), object)),
        }

        if transaction.target.is_none()
            && let Some(live_object) = &live_object
            && !server.is_original(name, live_object, applied_at)?
        {
            let reason =
                format!("the journal names no target, and cannot prove that it wrote {name} on {target}");
            return Ok(Undone::OtherTarget(reason));
        }
    }

    let rejected_changes = execute_operations(&reverts, server, on_changes)?;
    let ineffective_names = await_effect(accepted(&reverts, &rejected_changes), server)?;
    if rejected_changes.is_empty() && ineffective_names.is_empty() {
        remove_if_exists(path)?;
    }

    let mut findings: Vec<_> = refusal_findings(tool, &rejected_changes).collect();
    findings.extend(ineffective_findings(tool, &ineffective_names));
    Ok(Undone::Reverted(findings))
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
    // `after` is tested before `before`: if apply only added fields, the object may be in sync with both.
    let is_still_applied = is_in_sync(server, live, operation.after.as_ref()) || live == written_object;
    if !is_still_applied {
        let is_reverted = is_in_sync(server, live, operation.before.as_ref());
        return if is_reverted { UndoAction::AlreadyReverted } else { UndoAction::Conflict };
    }

    // If other fields were edited since, only the applied ones are reverted. An object that apply created would have
    // to be deleted, and the edits with it.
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
