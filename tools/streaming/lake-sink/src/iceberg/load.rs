//! Loads rows into Iceberg tables: one for each topic, with all its partitions in one snapshot.
//!
//! An *input* is a partition of a Kafka topic, or a named source of lines; the parameter `partition` stands for both.
//! [`Loader::write_row`] skips a row that the table has, and collects rows as a sample while there is no table. Any
//! other row goes through `apply`, which writes it, and `settle`, which counts it and moves its input's pending offsets
//! past it. A commit stores the rows and these offsets together.

mod convert;
mod creation;
#[cfg(not(minimal_build))]
mod snapshot;

use std::collections::BTreeMap;

use cli::{Context, Error};
use fault::FaultKind;
use lake::iceberg::{Catalog, Committed, Table};
use lake::{CommittedOffsets, InvalidRow, RowIdentity, Schema};
use pipeline::Partition;
use streaming_records::LakeFile;

use super::continuity::Continuity;
use super::key_moves::{KeyMoves, Release};
use super::topic_writer::{NEW_TABLE_HINT, Outcome, RowPolicy, TopicWriter};
use crate::job::TopicPlan;
use crate::loader::{CommitTrigger, RunState};
use crate::parquet_lake::ParquetLake;
use crate::row::{Row, RowOrigin, SampleRows};
use crate::{Args, missed_start};

/// The number of times in a row that a commit is put off, because a change waits for its old row.
const MAX_POSTPONEMENTS: u32 = 3;

/// Routes rows to the writers of their topics' tables, and commits them.
pub(crate) struct Loader<'a> {
    run: RunState<'a>,
    catalog: Catalog,
    /// The open topics; there are few.
    topics: Vec<TopicState>,
    /// The lake of an earlier release at the same URL.
    parquet_lake: Option<ParquetLake>,
    keeps_changes: bool,
    is_appending: bool,
    input_name: String,
}

/// What the rows of a topic are, at the moment.
#[derive(Default)]
enum Phase {
    /// They follow those of the table.
    #[default]
    Following,
    /// They are a snapshot, which replaces the table when it is complete.
    #[cfg_attr(minimal_build, expect(dead_code, reason = "snapshots come from Kafka"))]
    Snapshot,
    /// They come from a Parquet lake. A new table gets these properties.
    Conversion(BTreeMap<String, String>),
}

#[derive(Default)]
struct TopicState {
    name: String,
    plan: TopicPlan,
    phase: Phase,
    partitioning: Vec<Partition>,
    /// The writer; `None` until the table exists.
    writer: Option<TopicWriter>,
    /// The rows from which the columns of a new table are inferred.
    sample: SampleRows,
    committed: BTreeMap<String, CommittedOffsets>,
    /// The offsets of the inputs that have uncommitted rows.
    pending: BTreeMap<String, CommittedOffsets>,
    /// The uncommitted records that were accepted, and those that change no row.
    pending_rows: u64,
    skipped_rows: u64,
    /// The uncommitted rows that were rejected, and those among them that were accepted with a substitute.
    rejected_rows: u64,
    substituted_rows: u64,
    /// The offsets before which inputs have no further rows.
    passed: BTreeMap<String, u64>,
    postponements: u32,
    continuity: Continuity,
    partition_count: usize,
    /// Whether messages had expired before the table got its first one.
    has_missed_start: bool,
    key_moves: KeyMoves,
}

impl TopicState {
    /// Drops the uncommitted rows after a failure, so that no later commit claims their offsets.
    fn abandon(&mut self) {
        self.writer = None;
        self.pending.clear();
        self.passed.clear();
        self.pending_rows = 0;
        self.skipped_rows = 0;
        self.rejected_rows = 0;
        self.substituted_rows = 0;
    }

    /// Moves the offsets past the messages that are no rows. It must not be called while a row waits in `key_moves`.
    fn take_passed_offsets(&mut self) {
        for (input, offset) in std::mem::take(&mut self.passed) {
            let known = self.pending.get(&input).or_else(|| self.committed.get(&input));
            if let Some(known) = known.filter(|known| known.to < offset) {
                let offsets = CommittedOffsets { to: offset, ..known.clone() };
                self.pending.insert(input, offsets);
            }
        }
    }
}

impl<'a> Loader<'a> {
    pub(crate) fn new(
        run: RunState<'a>,
        catalog: Catalog,
        parquet_lake: Option<ParquetLake>,
        args: &Args,
    ) -> Self {
        Self {
            keeps_changes: run.job.keeps_changes,
            run,
            catalog,
            topics: Vec::new(),
            parquet_lake,
            is_appending: args.append,
            input_name: args.input.to_string(),
        }
    }

    fn context(&self, topic: &str) -> String {
        format!("writing {topic} to the lake {}", self.run.job.location)
    }

    /// Returns the index of a topic, and loads its table the first time.
    #[inline]
    fn topic_index(&mut self, topic: &str) -> cli::Result<usize> {
        if let Some(index) = self.topics.iter().position(|state| state.name == topic) {
            return Ok(index);
        }
        if let Some(parquet_lake) = &self.parquet_lake {
            parquet_lake.require_converted(&self.catalog, &[topic.to_owned()])?;
        }
        self.open_state(topic, Phase::Following, self.run.job.partition_dirs.clone())
    }

    /// Loads a topic's table, and returns the topic's index.
    fn open_state(&mut self, topic: &str, phase: Phase, partitioning: Vec<Partition>) -> cli::Result<usize> {
        let job = self.run.job;
        let context = self.context(topic);
        let mut state = TopicState {
            name: topic.to_owned(),
            plan: job.plan(topic),
            phase,
            partitioning,
            ..TopicState::default()
        };

        let mut table = self.catalog.topic_table(topic).context(&context)?;
        if table.is_none()
            && let Some(schema) = &job.schema
            && (!state.plan.key.is_empty() || self.run.source_key.is_empty())
        {
            table =
                Some(self.create_table(&state, schema, &state.plan.key, &lake::SourceTypes::default())?);
        }

        if let Some(mut table) = table {
            complete_rollback(&mut table, job.roll.size.bytes).context(&context)?;
            state.committed = table.offsets().context(&context)?;
            state.continuity = Continuity::new(&table, &state.committed).context(&context)?;
            let is_partition = |input: &str| job.topic.is_none() && input.parse::<u32>().is_ok();
            state.continuity.check_offsets(&state.committed, is_partition, &context)?;
            state.partition_count =
                state.committed.keys().filter(|input| input.parse::<u32>().is_ok()).count();
            state.writer = Some(self.open_writer(&state, table, &state.plan.key)?);
        }

        self.topics.push(state);
        Ok(self.topics.len() - 1)
    }

    /// Moves an input's position past a row. Returns false if the table or this run has the row already.
    #[inline]
    fn advance(&mut self, index: usize, partition: &str, row: &Row) -> cli::Result<bool> {
        let state = &mut self.topics[index];
        let mut is_first = false;
        let offsets = if let Some(offsets) = state.pending.get_mut(partition) {
            offsets
        } else {
            let committed = state.committed.get(partition);
            is_first = committed.is_none();
            let offsets = start_offsets(&self.run, &state.name, committed, row);
            state.pending.entry(partition.to_owned()).or_insert(offsets)
        };

        if row.offset < offsets.from {
            return Ok(false);
        }
        if row.offset < offsets.to {
            row.require_held(&offsets.identity, &state.name, partition)?;
            return Ok(false);
        }

        offsets.to = row.offset + 1;
        offsets.identity.observe(&row.identity, is_first);
        Ok(true)
    }

    /// Returns the offsets of an input, with those of its uncommitted rows.
    #[inline]
    fn position(&self, index: usize, partition: &str) -> Option<&CommittedOffsets> {
        let state = &self.topics[index];
        state.pending.get(partition).or_else(|| state.committed.get(partition))
    }

    #[cold]
    fn check_continuity(&mut self, index: usize, partition: &str, row: &Row) -> cli::Result<()> {
        let context = self.context(&self.topics[index].name);
        let state = &mut self.topics[index];
        let is_from_database = !self.run.source_key.is_empty();
        let has_key = state
            .writer
            .as_ref()
            .map_or(is_from_database || !state.plan.key.is_empty(), |writer| writer.has_key);
        let kinds = [has_key && !self.keeps_changes, is_from_database];
        state.continuity.check_row((partition, state.committed.get(partition)), row, kinds, &context)
    }

    /// Writes a row to its table, which must exist.
    #[inline]
    fn apply(&mut self, index: usize, topic: &str, partition: &str, row: &Row) -> cli::Result<Outcome> {
        let state = &mut self.topics[index];
        if matches!(row.identity, RowIdentity::Message(_)) {
            state.partition_count =
                state.partition_count.max(partition.parse().map_or(1, |number: usize| number + 1));
        }

        let has_partitions =
            matches!(row.identity, RowIdentity::Message(_)) || matches!(state.phase, Phase::Conversion(_));
        let policy = RowPolicy {
            topic,
            fitter: &self.run.fitter,
            source_types: self.run.source_types(topic),
            may_widen: self.run.job.schema.is_none(),
            keeps_changes: self.keeps_changes,
            source_key: &self.run.source_key,
            own_key: &state.plan.key,
            is_partitioned: has_partitions && state.partition_count > 1,
            is_snapshot: matches!(state.phase, Phase::Snapshot),
        };

        let Some(writer) = &mut state.writer else {
            return Err(Error::unavailable(self.context(topic), "an earlier write has failed"));
        };

        let outcome = match writer.write(row, policy) {
            Ok(outcome) => outcome,
            Err(error) => {
                state.abandon();
                return Err(error).context(self.context(topic));
            }
        };
        match self.run.fitter.last_substitute.take() {
            Some(substitute) => self.keep_original(index, partition, row, outcome, substitute),
            None => Ok(outcome),
        }
    }

    /// Rejects the original of a row that was accepted with a substitute, or says what `--reject` would store.
    #[cold]
    fn keep_original(
        &mut self,
        index: usize,
        partition: &str,
        row: &Row,
        outcome: Outcome,
        (column, description): (String, &str),
    ) -> cli::Result<Outcome> {
        let state = &mut self.topics[index];
        match outcome {
            Outcome::Accepted => {
                let reason = format!("the table has a substitute: {description}");
                let kept = self.run.reject(
                    &state.name,
                    partition,
                    row,
                    0,
                    InvalidRow { field: Some(column), reason },
                );
                kept.inspect_err(|_| state.abandon())?;
                state.rejected_rows += 1;
                state.substituted_rows += 1;
                Ok(Outcome::Accepted)
            }
            Outcome::Invalid(error) if !self.run.keeps_rejects() => {
                let reason = format!("{}; with --reject, {description}", error.reason);
                Ok(Outcome::Invalid(InvalidRow { reason, ..error }))
            }
            outcome => Ok(outcome),
        }
    }

    /// Writes the rows that no longer wait for a key change.
    fn release_waiting(&mut self, index: usize, topic: &str, is_at_end: bool) -> cli::Result<()> {
        while let Some(release) = self.topics[index].key_moves.release(is_at_end) {
            // A key change comes in the partitions of both keys. The first copy is applied, and its twin is skipped.
            let (first, twin) = match &release {
                Release::Row(row) => (row, None),
                Release::Pair(rows) => (&rows[0], Some(&rows[1])),
                Release::Unpaired(row) => {
                    let location = row.as_row().location(topic, &row.partition);
                    cli::warn(format!(
                        "{location}: a key change is applied without its copy in the other partition, so its order is not certain"
                    ));
                    (row, None)
                }
            };

            let partition = &first.partition;
            let row = first.as_row();
            let settled =
                self.apply(index, topic, partition, &row).and_then(|outcome| match (twin, outcome) {
                    (Some(twin), Outcome::Accepted) => {
                        // No commit may come between the two copies.
                        self.advance(index, partition, &row)?;
                        self.topics[index].pending_rows += 1;
                        self.settle(index, topic, &twin.partition, &twin.as_row(), Outcome::Skipped)
                    }
                    (twin, outcome) => {
                        self.settle(index, topic, partition, &row, outcome)?;
                        twin.map_or(Ok(()), |twin| {
                            self.settle(index, topic, &twin.partition, &twin.as_row(), Outcome::Skipped)
                        })
                    }
                });

            // The rows behind a bad one must not be committed.
            settled.inspect_err(|_| self.topics[index].key_moves = KeyMoves::default())?;
        }

        Ok(())
    }

    /// Counts a row by its outcome, and commits if that is due.
    #[inline]
    fn settle(
        &mut self,
        index: usize,
        topic: &str,
        partition: &str,
        row: &Row,
        outcome: Outcome,
    ) -> cli::Result<()> {
        let is_skipped = matches!(outcome, Outcome::Skipped);
        let may_commit = match outcome {
            Outcome::Accepted => true,
            // Debezium's next record may need a deleted row, so a commit follows these only once in 65,536 rows.
            Outcome::Deleted | Outcome::Skipped => self.topics[index].pending_rows.is_multiple_of(1 << 16),
            Outcome::Invalid(error) => return self.reject_row(topic, partition, row, 0, error),
            Outcome::Refused { reason, hint } => {
                return Err(Error::invalid(row.location(topic, partition), reason).hint(hint));
            }
        };

        self.advance(index, partition, row)?;
        let state = &mut self.topics[index];
        if is_skipped {
            state.skipped_rows += 1;
        } else {
            state.pending_rows += 1;
        }

        let is_full = state.writer.as_ref().is_some_and(TopicWriter::is_full);
        if may_commit && is_full && self.run.batch.is_none() {
            self.commit(index, CommitTrigger::Early)
        } else {
            Ok(())
        }
    }

    /// Merges the waiting changes, and rejects those that cannot be applied. Returns whether some still wait.
    fn merge_changes(&mut self, index: usize, is_last: bool) -> cli::Result<bool> {
        let topic = self.topics[index].name.clone();
        let context = self.context(&self.topics[index].name);
        let state = &mut self.topics[index];
        let Some(writer) = &mut state.writer else { return Ok(false) };
        self.run.has_decoded_rows |= writer.has_unwrapped_rows;

        let has_waiting = writer.merge(is_last).context(context);
        for (line, error) in std::mem::take(&mut writer.target.rejected) {
            let origin = RowOrigin::Line { bytes: &line.text, name: &self.input_name };
            let row = Row {
                offset: 0,
                number: line.number,
                origin,
                identity: RowIdentity::Line(None),
                value: &line.text,
            };

            if error.field.is_none() {
                return Err(Error::invalid(row.location(&topic, ""), error.message).hint(NEW_TABLE_HINT));
            }

            state.pending_rows = state.pending_rows.saturating_sub(1);
            // This update omits unchanged values, and its row is missing. If gaps are accepted, it is skipped.
            if error.rule == Some("unchanged")
                && !self.run.keeps_rejects()
                && cli::skips_change(
                    &row.location(&topic, ""),
                    &error.message,
                    self.run.counts.rejected_rows == 0,
                )
            {
                self.run.counts.rejected_rows += 1;
                continue;
            }

            self.run.reject(&topic, "", &row, 0, InvalidRow { field: error.field, reason: error.message })?;
            state.rejected_rows += 1;
        }

        has_waiting
    }

    fn commit(&mut self, index: usize, trigger: CommitTrigger) -> cli::Result<()> {
        // A snapshot and a conversion choose their own time.
        if !matches!(self.topics[index].phase, Phase::Following) {
            return Ok(());
        }

        let is_last = trigger == CommitTrigger::End || self.topics[index].postponements >= MAX_POSTPONEMENTS;
        // The offsets are past the changes already, so they cannot be committed without them.
        let has_waiting = self.merge_changes(index, is_last).inspect_err(|_| self.topics[index].abandon())?;
        if has_waiting {
            self.topics[index].postponements += 1;
            return Ok(());
        }

        self.topics[index].postponements = 0;

        let state = &mut self.topics[index];
        state.pending.retain(|input, offsets| {
            state.committed.get(input).is_none_or(|committed| committed.to != offsets.to)
        });

        if state.writer.is_none() || state.pending.is_empty() {
            // Without a table, the changes so far have deleted nothing. Their offsets go with its first commit.
            self.run.counts.duplicate_rows += std::mem::take(&mut state.skipped_rows);
            return Ok(());
        }

        self.commit_pending(index)?;
        if let Some(writer) = &mut self.topics[index].writer {
            writer.merge_tiny_files();
        }
        Ok(())
    }

    /// Commits the rows and the merged changes with the pending offsets, and prints the new files.
    fn commit_pending(&mut self, index: usize) -> cli::Result<()> {
        let context = format!("committing {} to the lake {}", self.topics[index].name, self.run.job.location);
        self.run.sync_rejects()?;

        let state = &mut self.topics[index];
        let Some(writer) = &mut state.writer else {
            return Err(Error::unavailable(context, "an earlier write has failed"));
        };
        if std::mem::take(&mut state.has_missed_start) && (writer.has_key || state.plan.has_marks) {
            missed_start::record(&state.name, &mut writer.target.table);
        }

        let mut offsets = std::mem::take(&mut state.pending);
        let rejected_rows = std::mem::take(&mut state.rejected_rows);
        if self.run.has_reject_topics()
            && let Some(first) = offsets.values_mut().next()
        {
            // Only the sum of all inputs is read.
            first.rejected += rejected_rows;
        }

        let result = writer.commit(offsets.clone(), self.run.source_types(&state.name));
        self.run.is_fenced |= matches!(result, Err(lake::iceberg::Error::Fenced(_)));
        let table_name = writer.target.table.table().name().to_owned();
        let (Committed { sequence_number, files, deleted_rows, rewritten_files }, unapplied_rows) =
            result.inspect_err(|_| state.abandon()).context(context)?;
        let substituted_rows = std::mem::take(&mut state.substituted_rows);
        self.run.counts.rows_written +=
            std::mem::take(&mut state.pending_rows).saturating_sub(unapplied_rows + substituted_rows);

        self.run.counts.duplicate_rows += std::mem::take(&mut state.skipped_rows) + unapplied_rows;
        let first_offset = offsets
            .iter()
            .map(|(input, new)| state.committed.get(input).map_or(new.from, |old| old.to))
            .min();
        for file in files {
            self.run.out.emit(&LakeFile {
                file: state
                    .writer
                    .as_ref()
                    .map_or_default(|writer| writer.target.table.table().display_path(&file.file_path)),
                rows: file.record_count,
                bytes: file.file_size_in_bytes,
                topic: state.name.clone(),
                partition: offsets.keys().cloned().collect::<Vec<_>>().join(","),
                first_offset: first_offset.unwrap_or_default(),
                last_offset: offsets.values().map(|new| new.to.saturating_sub(1)).max().unwrap_or_default(),
                commit: sequence_number,
            })?;
        }

        state.committed.extend(offsets);
        if deleted_rows > 0 {
            cli::verbose(format!("{table_name}: {deleted_rows} rows deleted or replaced"));
        }
        if rewritten_files > 0 {
            cli::info(format!(
                "{table_name}: a column has a new type; {rewritten_files} earlier files were rewritten. After a rollback to an earlier snapshot, run lake-sink --compact before other engines use the table"
            ));
        }
        self.run.out.flush()
    }
}

/// Returns the offsets of an input before `row`, which is its first since the last commit.
#[cold]
fn start_offsets(
    run: &RunState,
    topic: &str,
    committed: Option<&CommittedOffsets>,
    row: &Row,
) -> CommittedOffsets {
    let from = if matches!(row.identity, RowIdentity::Message(_)) { row.offset } else { 0 };
    let mut offsets =
        committed.cloned().unwrap_or(CommittedOffsets { from, to: from, ..CommittedOffsets::default() });

    offsets.last_sha256 = None;
    offsets.batch.clone_from(&run.batch);
    if let Some(id) = run.topic_ids.get(topic) {
        offsets.identity.topic_id = Some(id.clone());
    }
    offsets
}

/// Gives a table that was rolled back the values of the columns whose type has changed since.
fn complete_rollback(table: &mut Table, target_bytes: u64) -> lake::iceberg::Result<()> {
    let rewritten_files = table.complete_rollback(target_bytes)?;
    if rewritten_files > 0 {
        cli::info(format!(
            "{}: after a rollback, {rewritten_files} files were rewritten to its present types",
            table.name()
        ));
    }
    Ok(())
}

/// The operations for the readers of lines and topics.
impl<'a> Loader<'a> {
    pub(crate) fn run(&mut self) -> &mut RunState<'a> {
        &mut self.run
    }

    fn state(&self, topic: &str) -> Option<&TopicState> {
        self.topics.iter().find(|state| state.name == topic)
    }

    /// Reads what the lake has of a topic. `partition_count` is 0 if it is unknown.
    pub(crate) fn open_topic(&mut self, topic: &str, partition_count: usize) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let state = &mut self.topics[index];
        state.partition_count = state.partition_count.max(partition_count);
        Ok(())
    }

    /// Whether a message of an open topic can only be stored rightly by replacing the table.
    pub(crate) fn needs_replacement(&self, topic: &str, partition: &str, starts_snapshot: bool) -> bool {
        let Some(state) = self.state(topic) else { return false };
        let has_rows = state.committed.contains_key(partition) || state.pending.contains_key(partition);
        state.plan.has_only_snapshots || state.plan.has_marks && starts_snapshot && has_rows
    }

    /// Fails if it is unknown which rows of an input the table has, before any is read.
    pub(crate) fn check_layout(&mut self, topic: &str, partition: &str) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let TopicState { continuity, committed, .. } = &self.topics[index];
        continuity.check_offsets(
            committed,
            |input| input == partition && !self.is_appending,
            &self.context(topic),
        )
    }

    /// Returns the offsets that the lake holds of an open topic's partition.
    pub(crate) fn committed_offsets(&self, topic: &str, partition: &str) -> Option<&CommittedOffsets> {
        self.state(topic)?.committed.get(partition)
    }

    #[inline]
    pub(crate) fn write_row(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        self.run.note_pending_row();
        let index = self.topic_index(topic)?;
        if let Some(passed) = self.position(index, partition).filter(|offsets| row.offset < offsets.to) {
            if row.offset < passed.from {
                let reason = format!(
                    "offset {} comes after {}, but a partition's rows must be in order",
                    row.offset, passed.from
                );
                return self.reject_row(topic, partition, &row, 0, InvalidRow { field: None, reason });
            }
            self.advance(index, partition, &row)?;
            self.run.counts.duplicate_rows += 1;
            return Ok(());
        }

        if !self.topics[index].continuity.is_settled() {
            self.check_continuity(index, partition, &row)?;
        }
        if self.topics[index].writer.as_ref().is_some_and(|writer| !writer.has_key) {
            self.take_declared_key(index, partition, &row)?;
        }

        let state = &mut self.topics[index];
        let Some(writer) = &mut state.writer else {
            return if state.sample.push(partition, &row) { self.finish_sampling(topic) } else { Ok(()) };
        };

        let is_message = matches!(row.identity, RowIdentity::Message(_));
        let applies_changes =
            writer.has_key && !self.keeps_changes && matches!(state.phase, Phase::Following);
        if is_message && applies_changes && state.key_moves.hold(partition, &row) {
            return self.release_waiting(index, topic, false);
        }

        let outcome = self.apply(index, topic, partition, &row)?;
        self.settle(index, topic, partition, &row, outcome)
    }

    /// Rejects a row, and skips its offset. `bytes` is its original length if it was truncated.
    pub(crate) fn reject_row(
        &mut self,
        topic: &str,
        partition: &str,
        row: &Row,
        bytes: u64,
        error: InvalidRow,
    ) -> cli::Result<()> {
        self.run.reject(topic, partition, row, bytes, error)?;
        let index = self.topic_index(topic)?;
        self.topics[index].rejected_rows += 1;

        // The offset must not pass rows that still wait.
        if self.topics[index].key_moves.is_waiting(partition) {
            Ok(())
        } else {
            self.advance(index, partition, row).map(drop)
        }
    }

    /// Commits all rows. Before the end of the input, those of a batch have to wait.
    pub(crate) fn commit_all(&mut self, trigger: CommitTrigger) -> cli::Result<()> {
        // A batch is committed whole or not at all.
        if trigger == CommitTrigger::End || self.run.batch.is_none() {
            for index in 0..self.topics.len() {
                self.commit_topic(index, trigger)?;
            }
        }

        self.run.oldest_row_at = None;
        if self.topics.iter().any(|state| !state.key_moves.is_empty() || state.postponements > 0) {
            self.run.note_pending_row();
        }
        Ok(())
    }

    /// Writes the rows of a topic that wait, and commits them with the others.
    fn commit_topic(&mut self, index: usize, trigger: CommitTrigger) -> cli::Result<()> {
        if !matches!(self.topics[index].phase, Phase::Following) {
            return Ok(());
        }

        let topic = self.topics[index].name.clone();
        let written = self
            .finish_sampling(&topic)
            .and_then(|()| self.release_waiting(index, &topic, trigger == CommitTrigger::End));
        self.commit_on_invalid(written)?;

        if self.topics[index].key_moves.is_empty() {
            self.topics[index].take_passed_offsets();
        }
        self.commit(index, trigger)
    }

    /// Commits all topics if the oldest row has reached `--roll-age`.
    pub(crate) fn commit_if_due(&mut self) -> cli::Result<()> {
        if self.run.time_until_commit().is_some_and(|remaining| remaining.is_zero()) {
            self.commit_all(CommitTrigger::Early)?;
        }
        Ok(())
    }

    /// If `result` is an invalid-input error, commits the rows before the bad one. Then returns `result`.
    pub(crate) fn commit_on_invalid(&mut self, result: cli::Result<()>) -> cli::Result<()> {
        let Err(error) = result else { return Ok(()) };
        if error.kind() == FaultKind::Invalid && !self.run.is_fenced {
            // The bad row may have waited, while later messages were passed.
            for state in &mut self.topics {
                state.passed.clear();
            }
            self.commit_all(CommitTrigger::Early)?;
        }
        Err(error)
    }

    /// Returns the columns of an open topic's table, or `None` if it has none yet.
    pub(crate) fn table_schema(&self, topic: &str) -> Option<Schema> {
        Some(self.state(topic)?.writer.as_ref()?.target.table.schema().clone())
    }
}
