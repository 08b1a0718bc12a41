//! Reads the rows of a table to its end, in snapshot or incremental mode.

use std::time::Duration;

use cli::Answer;
use database::cursor::{CursorOptions, CursorReader};
use database::{Batch, Overlap, ReadOptions, Reader};

use crate::Mode;
use crate::hints::with_hint;
use crate::job::Job;
use crate::output::Output;

/// The time after which rows that one transaction holds back make the status 1.
const MAX_HOLD: Duration = Duration::from_mins(15);

/// Reads all rows, and keeps no position.
pub(crate) fn read_all(job: &Job, output: &mut Output) -> cli::Result {
    let context = job.context();
    let overlap = job.overlap.filter(|overlap| overlap.ms > 0).map(|overlap| Overlap::new(overlap.ms, &[]));
    let overlap = with_hint(&context, overlap.transpose())?;
    let options = ReadOptions { overlap, wait_policy: output.wait_policy(), ..job.query.clone() };
    let mut reader = with_hint(&context, Reader::open(&job.url, job.password.as_deref(), options))?;
    output.counts.null_cursor_column = with_hint(&context, reader.find_null_cursor_column())?;

    let mut batch = Batch::default();
    loop {
        let has_more = with_hint(&context, reader.next_batch(&mut batch))?;
        output.deliver_batch(&batch)?;
        if !has_more || output.is_closed() {
            return Ok(Answer::Yes);
        }
        output.throttle();
        output.check_not_stopped()?;
    }
}

/// Reads the rows after the checkpoint.
pub(crate) fn read_new(job: &Job, output: &mut Output) -> cli::Result {
    let context = job.context();
    let options = CursorOptions {
        read: ReadOptions { wait_policy: output.wait_policy(), ..job.query.clone() },
        overlap_ms: job.overlap.map_or(0, |overlap| overlap.ms),
        is_declared_safe: job.overlap.is_some(),
        accept_gaps: job.accept_gaps,
        accept_schema: job.accept_schema,
        keeps_digest: false,
    };

    let reader = CursorReader::open(&job.url, job.password.as_deref(), &options, output.checkpoint.clone());
    let mut reader = with_hint(&context, reader)?;
    output.checkpoint = reader.checkpoint();
    output.describe_rows(&reader.columns())?;
    output.counts.null_cursor_column = with_hint(&context, reader.find_null_cursor_column())?;

    deliver_batches(job, &mut reader, output)?;

    let Some(obstacle) = reader.obstacle() else { return Ok(Answer::Yes) };
    cli::warn_with_hint(
        format!("{context}: the newest rows wait for {obstacle}, which may commit earlier ones"),
        "a run after its end delivers them",
    );
    Ok(Answer::from(reader.held_for().is_none_or(|time| time < MAX_HOLD)))
}

fn deliver_batches(job: &Job, reader: &mut CursorReader, output: &mut Output) -> cli::Result<()> {
    let context = job.context();
    let mut batch = Batch::default();
    let mut unsaved_rows = 0;

    loop {
        let has_more = match with_hint(&context, reader.next_batch(&mut batch)) {
            Err(error) if unsaved_rows > 0 => return save(reader, false, output).and(Err(error)),
            has_more => has_more?,
        };
        output.deliver_batch(&batch)?;
        if output.is_closed() {
            return Ok(());
        }

        if !has_more {
            save(reader, job.mode == Mode::Snapshot, output)?;
            output.close_stdout()?;
            return output.wait_for_acks();
        }

        unsaved_rows += batch.rows;
        if is_checkpoint_due(unsaved_rows, reader.seen_rows() as u64) {
            save(reader, false, output)?;
            unsaved_rows = 0;
        }

        output.throttle();
        if output.has_failed_commands() || output.stop.is_requested() {
            if unsaved_rows > 0 {
                save(reader, false, output)?;
            }
            return if output.has_failed_commands() { Ok(()) } else { output.check_not_stopped() };
        }
    }
}

fn save(reader: &CursorReader, is_done: bool, output: &mut Output) -> cli::Result<()> {
    output.checkpoint = reader.checkpoint();
    output.checkpoint.done = is_done;
    output.save()
}

/// Whether a checkpoint is due. The more rows of the `--overlap` period it lists, the less often it is
/// written, so that writing it costs no more than reading the rows.
fn is_checkpoint_due(unsaved_rows: u64, overlap_rows: u64) -> bool {
    unsaved_rows >= overlap_rows / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoint_writes_grow_linearly_with_rows_of_one_timestamp() {
        let lines_written = |rows: u64| {
            let mut unsaved_rows = 0;
            let mut lines = 0;
            for overlap_rows in (500..=rows).step_by(500) {
                unsaved_rows += 500;
                if is_checkpoint_due(unsaved_rows, overlap_rows) {
                    unsaved_rows = 0;
                    lines += overlap_rows;
                }
            }
            lines
        };
        for rows in [4000, 32_000, 256_000] {
            assert!(lines_written(rows) <= 10 * rows, "{} lines for {rows} rows", lines_written(rows));
        }
    }
}
