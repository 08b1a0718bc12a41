//! `lb-apply undo`: restores the files that an apply replaced.

use cli::{Answer, Context, Out};
use file_transaction::Error;
use process::StopSignal;

use crate::LocationArgs;
use crate::job::Job;
use crate::service::Service;

pub(crate) fn run(
    id: Option<u64>,
    node: Option<&str>,
    location: &LocationArgs,
    service: &Service,
    stop: &StopSignal,
    out: &mut Out,
) -> cli::Result {
    let tree = location.tree(node.unwrap_or("localhost"))?;
    let tree = if node.is_some() { tree.explicit_target() } else { tree };
    let mut job = Job::open(tree, location, service, stop, out)?;
    let was_pending = job.pending_reload.is_set();

    // An unconfirmed change can be undone before its confirmation window ends.
    let unconfirmed_id = job.writer.unconfirmed_change_id().context("reading the journals")?;
    let unconfirmed_id = unconfirmed_id.filter(|unconfirmed_id| id.is_none_or(|id| id == *unconfirmed_id));

    // Recover from a killed run first: its partial change is not the one to undo.
    let recovered_changes = if unconfirmed_id.is_none() { job.recover()? } else { Vec::new() };
    let mut paths = Vec::new();
    for rollback in recovered_changes {
        job.report_rollback(&rollback)?;
        job.steps.done("recover")?;
        paths.extend(rollback.paths);
    }

    job.mark_reload_pending();
    let undo_result = match unconfirmed_id {
        Some(unconfirmed_id) => job.writer.roll_back(unconfirmed_id).map(Some),
        None => job.writer.undo(id),
    };
    if let Ok(Some(rollback)) = &undo_result {
        job.report_rollback(rollback)?;
        // Roll back an unconfirmed change, except for files that were edited since.
        let is_complete = rollback.conflicts.is_empty();
        job.steps.report("undo", is_complete, (!is_complete).then_some("changed-since"))?;
        paths.extend(rollback.paths.iter().cloned());
    }

    let is_serving = paths.is_empty() || job.reload_and_verify(&paths)?;
    if is_serving {
        job.pending_reload.set(was_pending);
    }

    match undo_result {
        Err(error @ Error::ChangedSince(_)) => {
            cli::warn(format!("undoing: {error}"));
            job.steps.failed("undo", "changed-since")?;
            Ok(Answer::No)
        }
        Err(error @ Error::OtherHost(_)) => {
            cli::warn_with_hint(format!("undoing: {error}"), "if this is the same host, name it with --node");
            job.steps.failed("undo", "other-target")?;
            Ok(Answer::No)
        }
        undo_result => {
            let rollback = undo_result.context("undoing")?;
            Ok(Answer::from(is_serving && rollback.is_none_or(|rollback| rollback.conflicts.is_empty())))
        }
    }
}
