//! Loads rows into Iceberg tables: one for each topic, with all its partitions in one snapshot.

use std::collections::BTreeMap;

use cli::{Context, Error};
use lake::iceberg::{Catalog, Committed, Table, TableDefinition, TableWriter};
use lake::{CommittedOffsets, InvalidRow, RowIdentity, Schema, SourceTypes};
use message::change::{Decoder, is_change};
use pipeline::Partition;
use streaming_records::LakeFile;

use super::continuity::Continuity;
use super::inference::{Inferred, declared_schema, infer};
use super::key_moves::{KeyMoves, Release};
use super::topic_writer::{NEW_TABLE_HINT, Outcome, RowPolicy, TopicWriter, invalid, needs_key};
use crate::Args;
use crate::loader::{CommitTrigger, Loader, RunState};
use crate::missed_start::MissedStart;
use crate::row::{Row, RowOrigin, SampleRows};

/// The number of times in a row that a commit is put off, because a change waits for its old row.
const MAX_POSTPONEMENTS: u32 = 3;

/// Routes rows to the writers of their topics' tables, and commits them.
pub(crate) struct IcebergLoader<'a> {
    run: RunState<'a>,
    catalog: Catalog,
    /// The open topics; there are few.
    topics: Vec<TopicState>,
    pub(super) partitioning: Vec<Partition>,
    pub(super) keeps_changes: bool,
    is_appending: bool,
    input_name: String,
}

#[derive(Default)]
struct TopicState {
    name: String,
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
    postponements: u32,
    continuity: Continuity,
    partition_count: usize,
    /// The messages that had expired before the table got its first one.
    missed_start: Option<MissedStart>,
    key_moves: KeyMoves,
}

impl TopicState {
    /// Drops the uncommitted rows after a failure, so that no later commit claims their offsets.
    fn abandon(&mut self) {
        (self.writer, self.pending, self.pending_rows, self.skipped_rows) = Default::default();
    }
}

impl<'a> IcebergLoader<'a> {
    pub(crate) fn new(run: RunState<'a>, catalog: Catalog, args: &Args) -> Self {
        let (partitioning, keeps_changes) = (run.job.partition_dirs.clone(), run.job.keeps_changes);
        Self {
            run,
            catalog,
            topics: Vec::new(),
            partitioning,
            keeps_changes,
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
        let mut state = TopicState { name: topic.to_owned(), ..TopicState::default() };
        let job = self.run.job;
        let table = match (self.catalog.topic_table(topic).context(self.context(topic))?, &job.schema) {
            (None, Some(schema)) if !job.key.is_empty() || self.run.source_key.is_empty() => {
                Some(self.create_table(topic, schema, &job.key, &SourceTypes::default())?)
            }
            (table, _) => table,
        };
        if let Some(mut table) = table {
            complete_rollback(&mut table, job.roll.size.bytes).context(self.context(topic))?;
            state.committed = table.offsets().context(self.context(topic))?;
            state.continuity = Continuity::new(&table, &state.committed).context(self.context(topic))?;
            let is_partition = |input: &str| job.topic.is_none() && input.parse::<u32>().is_ok();
            state.continuity.check_offsets(&state.committed, is_partition, &self.context(topic))?;
            state.partition_count =
                state.committed.keys().filter(|input| input.parse::<u32>().is_ok()).count();
            state.writer = Some(self.open_writer(topic, table)?);
        }
        self.topics.push(state);
        Ok(self.topics.len() - 1)
    }

    fn create_table(
        &self,
        topic: &str,
        schema: &Schema,
        key: &[String],
        source_types: &SourceTypes,
    ) -> cli::Result<Table> {
        let definition = TableDefinition { schema, key, partitioning: &self.partitioning, source_types };
        self.catalog.create_table(topic, &definition).context(self.context(topic))
    }

    fn open_writer(&self, topic: &str, table: Table) -> cli::Result<TopicWriter> {
        let (job, context) = (self.run.job, self.context(topic));
        let mut writer =
            TableWriter::new(table, &job.key, &self.partitioning, job.roll.size.bytes).context(&context)?;
        if let Some(requested) = &job.schema {
            let merged = writer.schema().merged_with(requested);
            if !merged.is_some_and(|merged| {
                requested.columns().iter().all(|column| merged.columns().contains(column))
            }) {
                return Err(Error::invalid(
                    &context,
                    "--row-schema has narrower or other types than its table",
                ));
            }
            writer
                .widen(requested, &SourceTypes::default())
                .context(&context)?
                .map_err(|reason| Error::invalid(&context, reason))?;
        }
        if self.is_appending && cli::BatchId::current()?.is_none() {
            writer.set_appending();
        }
        Ok(TopicWriter::new(writer, crate::job::declared_columns()?))
    }

    /// Moves an input's position past a row. Returns false if the table or this run has the row already.
    #[inline]
    fn advance(&mut self, index: usize, partition: &str, row: &Row) -> cli::Result<bool> {
        let state = &mut self.topics[index];
        let is_first = !state.pending.contains_key(partition) && !state.committed.contains_key(partition);
        if !state.pending.contains_key(partition) {
            let from = if matches!(row.identity, RowIdentity::Message(_)) { row.offset } else { 0 };
            let mut offsets = state.committed.get(partition).cloned().unwrap_or(CommittedOffsets {
                from,
                to: from,
                ..CommittedOffsets::default()
            });
            (offsets.last_sha256, offsets.batch) = (None, self.run.batch.clone());
            if let Some(id) = self.run.topic_ids.get(&state.name) {
                offsets.identity.topic_id = Some(id.clone());
            }
            state.pending.insert(partition.to_owned(), offsets);
        }
        let Some(offsets) = state.pending.get_mut(partition) else { return Ok(false) };
        if row.offset < offsets.from {
            let reason = format!(
                "offset {} comes after {}, but a partition's rows must be in order",
                row.offset, offsets.from
            );
            return Err(Error::invalid(row.location(&state.name, partition), reason));
        }
        if row.offset < offsets.to {
            row.require_held(&offsets.identity, &state.name, partition)?;
            return Ok(false);
        }
        offsets.to = row.offset + 1;
        offsets.identity.observe(row.identity, is_first);
        Ok(true)
    }

    /// Whether an input's position is past this row already.
    #[inline]
    fn has_passed(&self, index: usize, partition: &str, row: &Row) -> bool {
        let state = &self.topics[index];
        state
            .pending
            .get(partition)
            .or_else(|| state.committed.get(partition))
            .is_some_and(|offsets| row.offset < offsets.to)
    }

    #[cold]
    fn check_continuity(&mut self, index: usize, partition: &str, row: &Row) -> cli::Result<()> {
        let context = self.context(&self.topics[index].name);
        let (state, is_from_database) = (&mut self.topics[index], !self.run.source_key.is_empty());
        let has_key = state
            .writer
            .as_ref()
            .map_or(is_from_database || !self.run.job.key.is_empty(), |writer| writer.has_key);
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
        let policy = RowPolicy {
            topic,
            fitter: &self.run.fitter,
            source_types: self.run.source_types(topic),
            may_widen: self.run.job.schema.is_none(),
            keeps_changes: self.keeps_changes,
            source_key: &self.run.source_key,
            own_key: &self.run.job.key,
            is_partitioned: matches!(row.identity, RowIdentity::Message(_)) && state.partition_count > 1,
        };
        match state.writer.as_mut().map(|writer| writer.write(row, policy)) {
            Some(Ok(outcome)) => Ok(outcome),
            Some(Err(error)) => {
                state.abandon();
                Err(error).context(self.context(topic))
            }
            None => Err(Error::unavailable(self.context(topic), "an earlier write has failed")),
        }
    }

    /// Writes the rows that no longer wait for a key change.
    fn release_waiting(&mut self, index: usize, topic: &str, is_at_end: bool) -> cli::Result<()> {
        while let Some(release) = self.topics[index].key_moves.release(is_at_end) {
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
            let (partition, row) = (&first.partition, first.as_row());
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
            Outcome::Deleted | Outcome::Skipped => self.topics[index].pending_rows.is_multiple_of(1 << 16),
            Outcome::Invalid(error) => return self.reject_row(topic, partition, row, 0, error),
            Outcome::Refused { reason, hint } => {
                return Err(Error::invalid(row.location(topic, partition), reason).hint(hint));
            }
        };
        self.advance(index, partition, row)?;
        let state = &mut self.topics[index];
        *if is_skipped { &mut state.skipped_rows } else { &mut state.pending_rows } += 1;
        let is_full = state.writer.as_ref().is_some_and(TopicWriter::is_full);
        if may_commit && is_full && self.run.batch.is_none() {
            self.commit(index, CommitTrigger::Early)
        } else {
            Ok(())
        }
    }

    /// Merges the waiting changes, and rejects those that cannot be applied. Returns whether some still wait.
    fn merge_changes(&mut self, index: usize, is_last: bool) -> cli::Result<bool> {
        let (topic, context) = (self.topics[index].name.clone(), self.context(&self.topics[index].name));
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
            // The row of such a change is in the gap.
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
        }
        has_waiting
    }

    /// Returns the offsets that a topic's table holds.
    pub(super) fn held_offsets(&mut self, topic: &str) -> cli::Result<&BTreeMap<String, CommittedOffsets>> {
        self.topic_index(topic).map(|index| &self.topics[index].committed)
    }

    /// Commits a topic's rows under other offsets than those that they came with.
    pub(super) fn commit_as(
        &mut self,
        topic: &str,
        offsets: BTreeMap<String, CommittedOffsets>,
    ) -> cli::Result<()> {
        self.finish_sampling(topic)?;
        let index = self.topic_index(topic)?;
        self.topics[index].pending = offsets;
        self.commit(index, CommitTrigger::End)
    }

    fn commit(&mut self, index: usize, trigger: CommitTrigger) -> cli::Result<()> {
        let is_last = trigger == CommitTrigger::End || self.topics[index].postponements >= MAX_POSTPONEMENTS;
        // The offsets are past the changes already, so they cannot be committed without them.
        if self.merge_changes(index, is_last).inspect_err(|_| self.topics[index].abandon())? {
            self.topics[index].postponements += 1;
            return Ok(());
        }
        self.topics[index].postponements = 0;
        let context = format!("committing {} to the lake {}", self.topics[index].name, self.run.job.location);
        let state = &mut self.topics[index];
        state.pending.retain(|input, offsets| {
            state.committed.get(input).is_none_or(|committed| committed.to != offsets.to)
        });
        let Some(writer) = state.writer.as_mut().filter(|_| !state.pending.is_empty()) else {
            // Without a table, the changes so far have deleted nothing. Their offsets go with its first commit.
            self.run.counts.duplicate_rows += std::mem::take(&mut state.skipped_rows);
            return Ok(());
        };
        self.run.sync_rejects()?;
        if let Some(missed_start) = state.missed_start.take()
            && writer.has_key
        {
            missed_start.record(&state.name, &mut writer.target.table);
        }
        let offsets = std::mem::take(&mut state.pending);
        let result = writer.commit(offsets.clone());
        self.run.is_fenced |= matches!(result, Err(lake::iceberg::Error::Fenced(_)));
        let table_name = writer.target.table.table().name().to_owned();
        let (Committed { sequence_number, files, deleted_rows, rewritten_files }, unapplied_rows) =
            result.inspect_err(|_| state.abandon()).context(context)?;
        self.run.counts.rows_written +=
            std::mem::take(&mut state.pending_rows).saturating_sub(unapplied_rows);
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

impl<'a> Loader<'a> for IcebergLoader<'a> {
    fn run(&mut self) -> &mut RunState<'a> {
        &mut self.run
    }

    fn open_topic(&mut self, topic: &str, partition_count: usize) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let state = &mut self.topics[index];
        state.partition_count = state.partition_count.max(partition_count);
        Ok(())
    }

    fn note_missed_start(&mut self, topic: &str, missed_start: MissedStart) {
        let on_new_table =
            self.topics.iter_mut().filter(|state| state.name == topic && state.committed.is_empty());
        on_new_table.for_each(|state| state.missed_start = Some(missed_start));
    }

    fn close_topics(&mut self) -> cli::Result<()> {
        self.topics.clear();
        Ok(())
    }

    fn check_layout(&mut self, topic: &str, partition: &str) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let TopicState { continuity, committed, .. } = &self.topics[index];
        continuity.check_offsets(
            committed,
            |input| input == partition && !self.is_appending,
            &self.context(topic),
        )
    }

    fn committed_offsets(&self, topic: &str, partition: &str) -> Option<&CommittedOffsets> {
        self.topics.iter().find(|state| state.name == topic)?.committed.get(partition)
    }

    fn held_topic_ids(&self, topic: &str) -> Vec<&str> {
        let offsets =
            self.topics.iter().filter(|state| state.name == topic).flat_map(|state| state.committed.values());
        offsets.filter_map(|offsets| offsets.identity.topic_id.as_deref()).collect()
    }

    #[inline]
    fn write_row(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        self.run.note_pending_row();
        let index = self.topic_index(topic)?;
        if self.has_passed(index, partition, &row) {
            self.advance(index, partition, &row)?;
            self.run.counts.duplicate_rows += 1;
            return Ok(());
        }
        if !self.topics[index].continuity.is_settled() {
            self.check_continuity(index, partition, &row)?;
        }
        let state = &mut self.topics[index];
        let Some(writer) = &mut state.writer else {
            return if state.sample.push(partition, &row) { self.finish_sampling(topic) } else { Ok(()) };
        };
        let is_message = matches!(row.identity, RowIdentity::Message(_));
        if is_message && writer.has_key && !self.keeps_changes && state.key_moves.hold(partition, &row) {
            return self.release_waiting(index, topic, false);
        }
        let outcome = self.apply(index, topic, partition, &row)?;
        self.settle(index, topic, partition, &row, outcome)
    }

    fn reject_row(
        &mut self,
        topic: &str,
        partition: &str,
        row: &Row,
        bytes: u64,
        error: InvalidRow,
    ) -> cli::Result<()> {
        self.run.reject(topic, partition, row, bytes, error)?;
        let index = self.topic_index(topic)?;
        // The offset must not pass rows that still wait.
        if self.topics[index].key_moves.is_waiting(partition) {
            Ok(())
        } else {
            self.advance(index, partition, row).map(drop)
        }
    }

    fn finish_sampling(&mut self, topic: &str) -> cli::Result<()> {
        let index = self.topic_index(topic)?;
        let sample = std::mem::take(&mut self.topics[index].sample);
        if sample.is_empty() {
            return Ok(());
        }
        let job = self.run.job;
        let first_change = sample.iter().find(|(_, row)| !self.keeps_changes && is_change(row.value));
        let key = if job.key.is_empty() && first_change.is_some() {
            self.run.source_key.clone()
        } else {
            job.key.clone()
        };
        if let Some((partition, row)) = first_change.filter(|_| key.is_empty()) {
            return self.settle(index, topic, partition, &row, needs_key());
        }
        let applies_changes = !key.is_empty() && !self.keeps_changes;
        let inferred = infer(&sample, self.run.source_types(topic), &self.partitioning, applies_changes);
        let Inferred { schema, source_types } =
            inferred.map_err(|reason| Error::invalid(self.context(topic), reason))?;
        // The table must exist to remember the batch.
        let schema =
            schema.or_else(|| declared_schema(&source_types, &key).filter(|_| first_change.is_some()));
        let Some(schema) = job.schema.as_ref().or(schema.as_ref()) else {
            for (partition, row) in sample.iter() {
                let outcome = match Decoder::default().decode(&row.origin.bytes()) {
                    Ok(Some(_)) if applies_changes => Outcome::Skipped,
                    Err(error) => invalid(error),
                    _ => match ndjson::for_each_field(row.value, |_, _| ()) {
                        Ok(()) => invalid("a row without values, and no earlier row had any"),
                        Err(error) => invalid(error),
                    },
                };
                self.settle(index, topic, partition, &row, outcome)?;
            }
            return Ok(());
        };
        let source_types = if job.schema.is_some() { SourceTypes::default() } else { source_types };
        let table = self.create_table(topic, schema, &key, &source_types)?;
        // Another run may have created the table first, and written rows of the same input.
        if let Some(input) = table
            .offsets()
            .context(self.context(topic))?
            .into_keys()
            .find(|input| !self.is_appending && sample.iter().any(|(partition, _)| partition == input))
        {
            self.run.is_fenced = true;
            return Err(lake::iceberg::Error::Fenced(input)).context(self.context(topic));
        }
        self.topics[index].writer = Some(self.open_writer(topic, table)?);
        sample.iter().try_for_each(|(partition, row)| self.write_row(topic, partition, row))
    }

    fn commit_all(&mut self, trigger: CommitTrigger) -> cli::Result<()> {
        // A batch is committed whole or not at all.
        for index in (0..self.topics.len())
            .filter(|_| trigger == CommitTrigger::End || self.run.batch.is_none())
            .collect::<Vec<_>>()
        {
            let topic = self.topics[index].name.clone();
            let written = self
                .finish_sampling(&topic)
                .and_then(|()| self.release_waiting(index, &topic, trigger == CommitTrigger::End));
            self.commit_on_invalid(written)?;
            self.commit(index, trigger)?;
        }
        self.run.oldest_row_at = None;
        if self.topics.iter().any(|state| !state.key_moves.is_empty() || state.postponements > 0) {
            self.run.note_pending_row();
        }
        Ok(())
    }

    fn table_schema(&self, topic: &str) -> cli::Result<Option<Schema>> {
        let writer =
            self.topics.iter().find(|state| state.name == topic).and_then(|state| state.writer.as_ref());
        Ok(writer.map(|writer| writer.target.table.schema().clone()))
    }
}
