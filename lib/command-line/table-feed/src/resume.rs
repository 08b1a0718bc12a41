//! Continues from a checkpoint, after checking that it still belongs to the table.

use std::time::{Duration, SystemTime};

use cli::{Context, Error};
use database::{
    Batch, CdcOptions, ChangeStream, Overlap, ReadOptions, Reader, Scalar, TableMatch, WaitPolicy,
};
use pipeline::Mode;
use streaming_records::{Checkpoint, LogPosition};

use crate::Job;

#[expect(
    clippy::missing_errors_doc,
    reason = "each fails if the database does, or if the checkpoint does not fit"
)]
impl Job {
    /// Returns the checkpoint to start from, and whether all rows are read again. `should_resnapshot` demands that.
    pub fn resume(
        &self,
        saved_checkpoint: Option<Checkpoint>,
        should_resnapshot: bool,
    ) -> cli::Result<(Checkpoint, bool)> {
        let checkpoint = saved_checkpoint
            .unwrap_or_else(|| Checkpoint { of: self.description(), ..Checkpoint::default() });
        if !self.has_description(&checkpoint.of) {
            let reason = format!("it belongs to the {}, not to the {}", checkpoint.of, self.description());
            return Err(Error::invalid("continuing from the state", reason).hint("remove it to start over"));
        }
        let should_resnapshot =
            should_resnapshot || self.resnapshot.is_some() && self.resnapshot != checkpoint.resnapshot;
        let mut checkpoint = if should_resnapshot { without_position(checkpoint) } else { checkpoint };
        checkpoint.resnapshot.clone_from(&self.resnapshot);
        Ok((Checkpoint { of: self.description(), ..checkpoint }, should_resnapshot))
    }

    /// Starts to read a snapshot, or the rows after the cursor. Without `is_stored`, no later run uses the checkpoint.
    pub fn open_table(
        &self,
        checkpoint: &mut Checkpoint,
        is_stored: bool,
        wait_policy: WaitPolicy,
    ) -> cli::Result<Reader> {
        let mut reader = with_hint(&self.context(), open_reader(self, checkpoint, is_stored, wait_policy))?;
        check_schema(checkpoint, &reader, self.capture.accept_schema)?;
        if is_stored && !reader.is_ordered() {
            let reason = "no unique columns: an interrupted read could not continue";
            return Err(Error::invalid(self.context(), reason)
                .hint("leave out --state, or give a --cursor of unique columns"));
        }
        if is_stored {
            self.check_table(checkpoint, &mut reader)?;
        }
        checkpoint.columns = reader.columns().to_vec();
        remember_key(checkpoint, &reader.source_columns().key);
        checkpoint.key = Some(reader.source_columns().key.clone());
        Ok(reader)
    }

    /// Moves the checkpoint behind a batch of that reader.
    pub fn advance(&self, checkpoint: &mut Checkpoint, batch: &Batch, has_more: bool) -> cli::Result<()> {
        if let Some(sample) = &mut checkpoint.sample {
            database::extend_sample(sample, &batch.lines);
        }
        if let Some(position) = &batch.position {
            checkpoint.position = Some(position_to_json(position).invalid(self.context())?);
        }
        checkpoint.done = !has_more && self.mode == Mode::Snapshot;
        Ok(())
    }

    /// Starts change capture.
    pub fn open_changes(
        &self,
        checkpoint: &Checkpoint,
        wait_policy: WaitPolicy,
    ) -> cli::Result<ChangeStream> {
        let options = CdcOptions {
            resume_from: checkpoint.log.clone(),
            columns: checkpoint.columns.clone(),
            key: checkpoint.key.clone(),
            has_delivered_rows: checkpoint.rows > 0,
            ..self.capture.clone()
        };
        let query = ReadOptions { wait_policy, ..self.query.clone() };
        with_hint(&self.context(), ChangeStream::open(&self.url, self.password.as_deref(), query, options))
    }

    /// Fails if the table is not the one that the checkpoint's position belongs to, unless gaps are accepted.
    fn check_table(&self, checkpoint: &mut Checkpoint, reader: &mut Reader) -> cli::Result<()> {
        let current = with_hint(&self.context(), reader.sample(checkpoint.position.is_some()))?;
        let table_match = checkpoint.sample.as_ref().map_or(TableMatch::Same, |stored| {
            database::compare_samples((stored, &checkpoint.columns), (&current, reader.columns()))
        });
        let (hint, replaced) = (
            "--resnapshot reads all rows again",
            "the table was created again with other rows: those up to the state's position would be skipped",
        );
        match table_match {
            TableMatch::Same => {}
            TableMatch::Replaced if !self.capture.accept_gaps => {
                return Err(Error::invalid(self.context(), format!("table_replaced: {replaced}"))
                    .hint(format!("{hint}; --accept-gaps continues without them")));
            }
            TableMatch::Replaced | TableMatch::RowsDiffer => cli::warn_with_hint(
                format!(
                    "{}: rows up to the state's position were changed or replaced, and are not read again",
                    self.context()
                ),
                hint,
            ),
        }
        checkpoint.sample = Some(current);
        Ok(())
    }

    /// Warns if the cursor is in the future: one row with a wrong clock hides all rows written after it.
    pub fn warn_if_cursor_in_future(&self, checkpoint: &Checkpoint) {
        let position = checkpoint.position.as_ref().and_then(|position| position.first());
        let (Some(column), Some(last_cursor_value)) =
            (self.query.cursor.first(), position.and_then(|value| value.as_str()))
        else {
            return;
        };
        if is_in_future(last_cursor_value, SystemTime::now()) {
            cli::warn_with_hint(
                format!(
                    "{}: the last {column} is {last_cursor_value}, in the future: rows with earlier times will be missed",
                    self.context()
                ),
                "correct that row's time, then `position` in the state",
            );
        }
    }
}

/// Returns a checkpoint from which all rows are read again. The output continues, and a slot stays this job's.
fn without_position(mut checkpoint: Checkpoint) -> Checkpoint {
    remember_key(&mut checkpoint, &[]);
    let Checkpoint { of, rows, bytes, log, former_keys, .. } = checkpoint;
    Checkpoint {
        of,
        rows,
        bytes,
        former_keys,
        log: log.map(|_| LogPosition::default()),
        ..Checkpoint::default()
    }
}

/// Adds the checkpoint's key to the former ones, unless it is `new_key`.
pub fn remember_key(checkpoint: &mut Checkpoint, new_key: &[String]) {
    let key = checkpoint.key.clone().filter(|key| !key.is_empty() && !database::is_same_key(key, new_key));
    checkpoint.former_keys.extend(key.filter(|key| !checkpoint.former_keys.contains(key)));
}

fn open_reader(
    job: &Job,
    checkpoint: &Checkpoint,
    has_state: bool,
    cancellation: WaitPolicy,
) -> database::Result<Reader> {
    let parse_scalar = |value: &serde_json::Value| serde_json::from_value(value.clone()).ok();
    let after = checkpoint.position.as_ref().and_then(|position| position.iter().map(parse_scalar).collect());
    let should_track_overlap = job.mode == Mode::Incremental && (job.overlap.ms > 0 || has_state);
    let overlap = should_track_overlap.then(|| Overlap::new(job.overlap.ms, &checkpoint.seen)).transpose()?;
    Reader::open(
        &job.url,
        job.password.as_deref(),
        ReadOptions { after, overlap, wait_policy: cancellation, ..job.query.clone() },
    )
}

/// Adds `context` to a database error, and keeps its hint.
///
/// # Errors
/// Fails if `result` does.
pub fn with_hint<T>(context: &str, result: database::Result<T>) -> cli::Result<T> {
    let hint = result.as_ref().err().and_then(|error| error.hint.clone());
    result.context(context).map_err(|error| if let Some(hint) = hint { error.hint(hint) } else { error })
}

/// Fails if the columns or the key differ from those in the checkpoint, unless `accept` is set.
fn check_schema(before: &Checkpoint, reader: &Reader, accept: bool) -> cli::Result<()> {
    let column_change = database::describe_schema_change(&before.columns, reader.columns());
    let key_change = database::describe_key_change(before.key.as_deref(), &reader.source_columns().key);
    let (reason, hint) = match (column_change, key_change) {
        _ if accept || before.columns.is_empty() => return Ok(()),
        (None, None) => return Ok(()),
        (Some(columns), None) => (columns, database::ACCEPT_SCHEMA_HINT),
        (Some(columns), Some(key)) => (format!("{columns}; {key}"), database::ACCEPT_KEY_HINT),
        (None, Some(key)) => (key, database::ACCEPT_KEY_HINT),
    };
    Err(Error::invalid("continuing from the state", format!("schema_changed: {reason}")).hint(hint))
}

/// Whether a time is more than a day after `now`, which no time zone can explain.
fn is_in_future(time: &str, now: SystemTime) -> bool {
    values::time::parse_system_time(time).is_some_and(|time| time > now + Duration::from_hours(24))
}

fn position_to_json(position: &[Scalar]) -> Result<Vec<serde_json::Value>, serde_json::Error> {
    position.iter().map(serde_json::to_value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_a_cursor_more_than_a_day_in_the_future() {
        let now = values::time::parse_system_time("2026-03-02T10:00:00Z").unwrap();
        assert!(is_in_future("2062-03-02 10:01:00", now) && !is_in_future("2026-03-02 23:59:59", now));
        assert!(!is_in_future("no time", now));
    }
}
