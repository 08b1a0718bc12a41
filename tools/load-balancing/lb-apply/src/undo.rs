//! Putting back what an apply replaced.

use cli::{Answer, Context, Out};
use file_transaction::Error;
use process::StopSignal;

use crate::Place;
use crate::job::Job;
use crate::service::Service;

pub(crate) fn run(
    id: Option<u64>,
    node: Option<&str>,
    place: &Place,
    service: &Service,
    stop: &StopSignal,
    out: &mut Out,
) -> cli::Result {
    let tree = place.tree(node.unwrap_or("localhost"))?;
    let tree = if node.is_some() { tree.explicit_target() } else { tree };
    let mut job = Job::open(tree, place, service, stop, out)?;
    let was_pending = job.pending.is_set();
    // What waits to be confirmed need not wait for its end.
    let waiting = job.writer.unconfirmed().context("reading the journals")?;
    let waiting = waiting.filter(|waiting| id.is_none_or(|id| id == *waiting));
    // What a killed run left is not the change to undo.
    let recovered = if waiting.is_none() { job.recover()? } else { Vec::new() };
    let mut paths = Vec::new();
    for taken in recovered {
        job.tell(&taken)?;
        job.steps.done("recover")?;
        paths.extend(taken.paths);
    }
    job.expect_reload();
    let undone = match waiting {
        Some(waiting) => job.writer.roll_back(waiting).map(Some),
        None => job.writer.undo(id),
    };
    if let Ok(Some(taken)) = &undone {
        job.tell(taken)?;
        // Roll back an unconfirmed change, except for files that were edited since.
        let whole = taken.conflicts.is_empty();
        job.steps.report("undo", whole, (!whole).then_some("changed-since"))?;
        paths.extend(taken.paths.iter().cloned());
    }
    let is_serving = paths.is_empty() || job.serve(&paths)?;
    if is_serving {
        job.pending.set(was_pending);
    }
    match undone {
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
        undone => {
            let taken = undone.context("undoing")?;
            Ok(Answer::from(is_serving && taken.is_none_or(|taken| taken.conflicts.is_empty())))
        }
    }
}
