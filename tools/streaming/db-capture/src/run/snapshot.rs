//! Publishes the rows of a table's snapshot, and then the changes that have waited for them.
//!
//! The last message of a snapshot carries its end mark, so the publisher always holds back the latest record. A commit
//! in the middle of a snapshot therefore stores that record with the progress, and a run that continues the snapshot
//! gives it to its own publisher first.

mod start;

use std::time::{Duration, Instant};

use capture_stream::{PartialSnapshot, Phase, Problem};
use cleaner::Cleaned;
use cli::{Context, Error};
use database::ReadOptions;
use database::capture::TableSnapshot;
use fault::FaultKind;
use streaming_records::{Bookmark, KeyRange};

use super::publish::Origin;
use super::{Failure, Run, Table};
use crate::admission::note;
use crate::chunks::Chunks;
use crate::held::HeldChanges;
use crate::publisher::Publisher;

const CONTEXT: &str = "taking its snapshot";
/// The rows of the first chunk. Later ones get as many as can be published in about `CHUNK_TIME`.
const FIRST_CHUNK_ROWS: u32 = 20_000;
const CHUNK_TIME: Duration = Duration::from_millis(500);
/// The size limit of the held-back record in the state. While it is larger, no later run could continue the snapshot.
const MAX_STORED_RECORD_BYTES: usize = 200_000;

pub(super) struct Snapshot {
    pub(super) progress: PartialSnapshot,
    stage: Stage,
    /// Set if the table is read in chunks.
    pub(super) chunks: Option<Chunks>,
    chunk_rows: u32,
    pub(super) held: HeldChanges,
}

enum Stage {
    /// A transaction is open, since this time.
    Reading(Box<TableSnapshot>, Instant),
    /// More rows follow, in another transaction.
    Paused,
    /// All rows are published.
    Changes,
}

impl Snapshot {
    fn new(progress: PartialSnapshot, stage: Stage, chunks: Option<Chunks>, held: HeldChanges) -> Self {
        Self { progress, stage, chunks, chunk_rows: FIRST_CHUNK_ROWS, held }
    }

    pub(super) fn is_in_chunk(&self) -> bool {
        self.chunks.is_some() && matches!(self.stage, Stage::Reading(..))
    }

    /// Whether it is known where the remaining rows start: after a whole chunk, or without chunks, after a stored row.
    fn is_resumable(&self) -> bool {
        match self.stage {
            Stage::Paused => self.chunks.is_some() || self.progress.after.is_some(),
            Stage::Reading(..) => self.chunks.is_none() && self.progress.after.is_some(),
            Stage::Changes => false,
        }
    }

    /// Returns what the next run needs to continue from here, if it can.
    pub(super) fn to_partial(
        &self,
        publisher: &Publisher,
        bookmark: Option<&Bookmark>,
    ) -> Option<PartialSnapshot> {
        if !self.is_resumable() {
            return None;
        }

        let mut chunk = None;
        if let Some(chunks) = &self.chunks {
            // The table's changes continue from the bookmark, so chunks are of no use without it.
            let bookmark = bookmark?;
            chunk = Some((chunks.range.clone(), bookmark.clone()));
        }

        let record = publisher.held_record().filter(|record| record.len() <= MAX_STORED_RECORD_BYTES)?;
        let last_record = String::from_utf8(record.to_vec()).ok()?;
        Some(PartialSnapshot { last_record, chunk, held_changes: self.held.stored, ..self.progress.clone() })
    }

    /// Ends the transaction, which has taken this long, and sizes the next chunk.
    fn end_transaction(&mut self, time: Duration) {
        let rows = self.chunk_rows;
        let next_rows = if time < CHUNK_TIME { rows + rows / 2 } else { rows / 2 };
        self.chunk_rows = next_rows.clamp(1000, 1_000_000);

        let has_rest = self.chunks.as_ref().is_some_and(|chunks| chunks.range.until.is_some());
        self.stage = if has_rest { Stage::Paused } else { Stage::Changes };
    }
}

impl Run<'_> {
    /// Takes up the snapshot that an earlier run has left. Returns whether all that it needs is there.
    pub(super) fn restore_snapshot(&mut self, name: &str, progress: PartialSnapshot) -> cli::Result<bool> {
        let state = &self.tables[name].state;
        let Some(position) = self.state.positions.get(&state.topic) else { return Ok(false) };
        if position.snapshot != progress.id {
            return Ok(false);
        }

        let mut publisher = self.new_publisher(name, &state.topic, &state.columns, position.next())?;
        publisher.continue_snapshot();
        // The earlier run has not sent this record. The new publisher holds it back in turn, until the next one comes.
        let last_record = Cleaned { lines: progress.last_record.clone().into_bytes(), rejects: Vec::new() };
        publisher.publish(self.broker, last_record)?;

        let mut chunks = None;
        let mut held = HeldChanges::default();
        if let Some((range, bookmark)) = progress.chunk.clone() {
            if self.source.log.is_none() {
                return Ok(false);
            }

            let held_topic = self.job.held_topic();
            match HeldChanges::restore(
                self.broker,
                held_topic,
                &state.topic,
                progress.id,
                progress.held_changes,
            )? {
                Some(restored) => held = restored,
                None => return Ok(false),
            }

            chunks = Some(Chunks::new(&state.columns.key, range));
            self.follow(name, bookmark);
        }

        let table = self.table(name);
        table.publisher = Some(publisher);
        table.snapshot = Some(Snapshot::new(progress, Stage::Paused, chunks, held));
        Ok(true)
    }

    fn snapshot_of(&mut self, name: &str) -> Option<&mut Snapshot> {
        self.tables.get_mut(name)?.snapshot.as_mut()
    }

    pub(super) fn continue_snapshot(&mut self, name: &str) -> Result<(), Failure> {
        match self.snapshot_of(name).map(|snapshot| &snapshot.stage) {
            Some(Stage::Reading(..)) => self.publish_rows(name)?,
            Some(Stage::Paused) => self.open_rest(name)?,
            Some(Stage::Changes) => self.publish_held_changes(name)?,
            None => self.copying = None,
        }
        Ok(())
    }

    /// Keeps a snapshot for a later attempt, if a retry may end the error. Otherwise the table fails.
    fn pause_snapshot(&mut self, name: &str, error: Error, waited: Duration) -> cli::Result<()> {
        if self.stop.is_requested() || error.kind() != FaultKind::Unavailable {
            return self.fail_table(name, error);
        }

        cli::warn(format!("{name}: {error}; it continues later"));
        self.postpone(name, waited);

        let table = self.table(name);
        if let Phase::Copying { problem, .. } = &mut table.state.phase {
            *problem = Some(Problem::from_error(&error, problem.as_ref()));
        }
        if let Some(snapshot) = &mut table.snapshot {
            snapshot.stage = Stage::Paused;
        }

        self.copying = None;
        Ok(())
    }

    /// Starts the transaction for the next chunk, or for the rows after an interruption.
    fn open_rest(&mut self, name: &str) -> Result<(), Failure> {
        let started_at = Instant::now();
        let (rows, range) = match self.read_rest(name).context(CONTEXT) {
            Ok(Some((rows, range))) if rows.columns == self.tables[name].state.columns => (rows, range),
            Ok(_) => return Ok(self.require_snapshot(name, "it has changed during its snapshot")?),
            Err(error) => return Ok(self.pause_snapshot(name, error, started_at.elapsed())?),
        };

        let Some(snapshot) = self.snapshot_of(name) else { return Ok(()) };
        snapshot.stage = Stage::Reading(Box::new(rows), Instant::now());
        if let Some((chunks, range)) = snapshot.chunks.as_mut().zip(range) {
            // The new transaction may or may not see the changes that the log has not given yet. Those that arrive
            // between `begin` and `settle` become corrections of the chunk's rows. It sees none of the later ones.
            chunks.begin(range);
            self.read_log_to_end()?;
            if let Some(Snapshot { chunks: Some(chunks), .. }) = self.snapshot_of(name) {
                chunks.settle();
            }
        }
        Ok(())
    }

    /// Opens the next chunk, with its range, or without chunks all rows after the last one. Returns `None` if the table
    /// can no longer be read in that way.
    fn read_rest(&mut self, name: &str) -> database::Result<Option<(TableSnapshot, Option<KeyRange>)>> {
        let options = self.source.read_options(name, &self.rules(name).columns);
        let Some(Snapshot { progress, chunks, chunk_rows, .. }) = &self.tables[name].snapshot else {
            return Ok(None);
        };

        let Some(rest) = chunks.as_ref().and_then(|chunks| chunks.range.rest()) else {
            let parse = |value: &serde_json::Value| serde_json::from_value(value.clone()).ok();
            let after = progress.after.as_ref().and_then(|values| values.iter().map(parse).collect());
            let rows = self.source.snapshot_without_log(ReadOptions { after, ..options }, progress.id)?;
            return Ok(Some((rows, None)));
        };

        let Some(range) = self.source.first_rows_of(name, &rest, *chunk_rows)? else { return Ok(None) };
        let rows = self.source.read_range(ReadOptions { range: Some(range.clone()), ..options })?;
        Ok(rows.map(|rows| (rows, Some(range))))
    }

    /// Whether a snapshot that is read whole can continue after its last row. That row's key is stored in the state
    /// topic, so no rule may hide or change it.
    fn can_continue_after_row(&self, name: &str) -> bool {
        let key = &self.tables[name].state.columns.key;
        let is_public = !key.is_empty() && key.iter().all(|column| self.rules(name).keeps_unchanged(column));
        is_public && self.one_table.is_none() && !self.followed.contains_key(name)
    }

    fn publish_rows(&mut self, name: &str) -> cli::Result<()> {
        let can_continue_after_row = self.can_continue_after_row(name);
        let Some(Table { state, snapshot: Some(snapshot), .. }) = self.tables.get_mut(name) else {
            return Ok(());
        };
        let Stage::Reading(rows, started_at) = &mut snapshot.stage else { return Ok(()) };
        let (mut lines, has_more) = match rows.next_lines().context(CONTEXT) {
            Ok(next) => next,
            Err(error) if snapshot.progress.after.is_some() => {
                return self.pause_snapshot(name, error, Duration::ZERO);
            }
            Err(error) => return self.fail_table(name, error),
        };

        for new_note in rows.warnings.drain(..).map(note) {
            if !snapshot.progress.notes.contains(&new_note) {
                snapshot.progress.notes.push(new_note);
            }
        }

        if let Some(chunks) = &mut snapshot.chunks {
            let Some(corrected) = chunks.correct(lines, !has_more, |row| rows.record_of(row)) else {
                return self
                    .require_snapshot(name, "a row was changed in a way that its chunk cannot follow");
            };
            lines = corrected;
        } else if can_continue_after_row && let Some(position) = &rows.position {
            let to_json = |scalar| serde_json::to_value(scalar).unwrap_or_default();
            snapshot.progress.after = Some(position.iter().map(to_json).collect());
        }

        // This progress is kept, so an earlier attempt's problem is over.
        if let Phase::Copying { problem, .. } = &mut state.phase
            && (snapshot.chunks.is_some() || can_continue_after_row)
        {
            *problem = None;
        }

        let columns = rows.columns.clone();
        if !has_more {
            let time = started_at.elapsed();
            snapshot.end_transaction(time);
        }
        self.publish(name, lines, &columns, Origin::Table)
    }

    fn publish_held_changes(&mut self, name: &str) -> cli::Result<()> {
        let Some(Table { publisher: Some(publisher), snapshot: Some(snapshot), .. }) =
            self.tables.get_mut(name)
        else {
            return Ok(());
        };
        publisher.end_snapshot(self.broker)?;

        match snapshot.held.pop() {
            Ok(Some(lines)) => self.send(name, Cleaned { lines, rejects: Vec::new() }),
            Ok(None) => {
                self.complete_snapshot(name);
                Ok(())
            }
            Err(error) => self.fail_table(name, error),
        }
    }

    fn complete_snapshot(&mut self, name: &str) {
        self.copying = None;
        let bookmark = self.followed.get(name).map(|table| Box::new(table.bookmark.clone()));
        let Table { state, snapshot, .. } = self.table(name);
        let Some(Snapshot { progress, .. }) = snapshot.take() else { return };

        for Problem { message, fix, .. } in progress.notes.iter().filter(|note| !state.notes.contains(note)) {
            cli::warn_with_hint(format!("{name}: {message}"), fix.as_deref().unwrap_or_default());
        }

        state.snapshot = progress.id;
        state.request = progress.request;
        state.settings = progress.settings;
        state.notes = progress.notes;
        state.phase = bookmark.map_or(Phase::Copied, Phase::Following);
        self.postpone_cascades(name, progress.id);
    }
}
