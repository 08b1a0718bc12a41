//! Journals changes, applies them and reads them back.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::time::Duration;

use fault::{Context, Result};
use records::{Finding, Rule, Severity};

use super::diff::{Diff, refusal_findings};
use super::journal::{Operation, Transaction, suspended_path};
use super::{DesiredObject, ObjectServer, OnChanges, RefusedChange, ServerIdentity, is_in_sync};

/// The delays before re-reading a write that is not visible yet: some servers are eventually consistent.
const READ_BACK_DELAYS: [Duration; 2] = [Duration::from_millis(250), Duration::from_millis(1500)];

/// The outcome of an apply.
#[derive(Debug)]
pub struct Applied {
    /// The number of changes that are in effect.
    pub fixed_count: usize,
    /// The changes that were refused or are not in effect, and the differences that no write removes.
    pub findings: Vec<Finding>,
}

/// Applies the document, with the journal at `path`. Writes nothing if nothing differs.
///
/// # Errors
/// Fails if a request fails or the journal cannot be written; the next apply resumes.
pub fn apply(
    tool: &'static str,
    server: &mut impl ObjectServer,
    desired: &[DesiredObject],
    path: &Path,
    on_changes: OnChanges,
) -> Result<Applied> {
    let Diff { operations, mut refused_changes } = Diff::compute(server, desired)?;
    let target = server.target()?;
    let last_transaction = Transaction::load(path)?;
    let resumed_transaction = find_unfinished(last_transaction.as_ref(), path, &target)?;

    let mut ineffective_names = Vec::new();
    let mut fixed_count = 0;
    if !operations.is_empty() || resumed_transaction.is_some() {
        suspend_other_transaction(last_transaction.as_ref(), path, &target)?;
        let suspended_journal = suspended_path(path, &target);
        let mut transaction = Transaction::start(target, merge_operations(resumed_transaction, &operations));
        transaction.store(path)?;
        remove_if_exists(&suspended_journal)?;

        let rejected_changes = execute_operations(&operations, server, on_changes)?;
        let accepted_operations = accepted(&operations, &rejected_changes);
        let accepted_count = accepted_operations.len();
        ineffective_names = await_effect(accepted_operations, server)?;
        fixed_count = accepted_count - ineffective_names.len();
        refused_changes.extend(rejected_changes);

        finish_transaction(&mut transaction, server)?;
        match last_transaction {
            // An apply that changed nothing must not take away the undo of the one before.
            Some(last) if transaction.operations.is_empty() && last.is_finished => last.store(path)?,
            _ => transaction.store(path)?,
        }
    }

    let mut findings: Vec<_> = refusal_findings(tool, &refused_changes).collect();
    findings.extend(ineffective_findings(tool, &ineffective_names));
    findings.extend(server.unresolved_findings(desired)?);
    Ok(Applied { fixed_count, findings })
}

/// Returns the operations that the server has not rejected.
pub(super) fn accepted<'a>(operations: &'a [Operation], rejected: &[RefusedChange]) -> Vec<&'a Operation> {
    let rejected_names: HashSet<_> = rejected.iter().map(|rejection| &rejection.name).collect();
    operations.iter().filter(|operation| !rejected_names.contains(&operation.name)).collect()
}

/// Returns the transaction that a killed or failed apply left for this target.
fn find_unfinished(
    last: Option<&Transaction>,
    path: &Path,
    target: &ServerIdentity,
) -> Result<Option<Transaction>> {
    let is_for_target =
        |last: &Transaction| last.target.as_ref().is_none_or(|recorded| recorded.matches(target));
    match last {
        Some(last) if !last.is_finished && is_for_target(last) => Ok(Some(last.clone())),
        _ => Transaction::load(&suspended_path(path, target)),
    }
}

/// Keeps another target's unfinished transaction for its next apply.
fn suspend_other_transaction(last: Option<&Transaction>, path: &Path, target: &ServerIdentity) -> Result<()> {
    match last {
        Some(last @ Transaction { is_finished: false, target: Some(other), .. })
            if !other.matches(target) =>
        {
            last.store(&suspended_path(path, other))
        }
        _ => Ok(()),
    }
}

/// Adds operations to those of a resumed apply, so that undo restores the state before both.
fn merge_operations(resumed: Option<Transaction>, operations: &[Operation]) -> Vec<Operation> {
    let mut merged_operations = resumed.map_or_default(|resumed| resumed.operations);
    let positions: HashMap<_, _> = merged_operations
        .iter()
        .enumerate()
        .map(|(index, operation)| (operation.name.clone(), index))
        .collect();
    for operation in operations {
        match positions.get(&operation.name) {
            Some(&index) => merged_operations[index].after.clone_from(&operation.after),
            None => merged_operations.push(operation.clone()),
        }
    }

    merged_operations
}

/// Sends operations, reports those that the server accepts, and returns the others.
pub(super) fn execute_operations(
    operations: &[Operation],
    server: &mut impl ObjectServer,
    on_changes: OnChanges,
) -> Result<Vec<RefusedChange>> {
    let mut all_rejected = Vec::new();
    for batch in operations.chunks(server.batch_size()) {
        let changes: Vec<_> = batch
            .iter()
            .map(|operation| DesiredObject { name: operation.name.clone(), object: operation.after.clone() })
            .collect();
        let rejected_changes = server.apply_batch(&changes)?;

        let records: Vec<_> =
            accepted(batch, &rejected_changes).into_iter().map(Operation::to_change_record).collect();
        on_changes(&records)?;
        all_rejected.extend(rejected_changes);
    }

    Ok(all_rejected)
}

/// Reads accepted operations back, and returns the names of those that are not in effect.
pub(super) fn await_effect(
    mut pending: Vec<&Operation>,
    server: &mut impl ObjectServer,
) -> Result<Vec<String>> {
    let mut delays = READ_BACK_DELAYS.into_iter();
    loop {
        server.invalidate_cache();
        for operation in std::mem::take(&mut pending) {
            let live_object = server.read(&operation.name)?;
            if !is_in_sync(server, live_object.as_ref(), operation.after.as_ref()) {
                pending.push(operation);
            }
        }
        match delays.next() {
            Some(delay) if !pending.is_empty() => std::thread::sleep(delay),
            _ => return Ok(pending.into_iter().map(|operation| operation.name.clone()).collect()),
        }
    }
}

pub(super) fn ineffective_findings(tool: &'static str, names: &[String]) -> impl Iterator<Item = Finding> {
    let message = "the server accepted the change, but it is not in effect";
    let rule = Rule::new(tool, "in-effect", Severity::High, message).fix("plan shows the difference");
    names.iter().map(move |name| rule.pass_if(name, false))
}

/// Records what the server stored, and drops the operations that changed nothing.
fn finish_transaction(transaction: &mut Transaction, server: &mut impl ObjectServer) -> Result<()> {
    for operation in &mut transaction.operations {
        operation.read_back = server.read(&operation.name)?;
    }
    transaction.operations.retain(|operation| operation.read_back != operation.before);
    transaction.is_finished = true;
    Ok(())
}

pub(super) fn remove_if_exists(path: &Path) -> Result<()> {
    if path.exists() { files::remove(path).context(format!("removing {}", path.display())) } else { Ok(()) }
}
