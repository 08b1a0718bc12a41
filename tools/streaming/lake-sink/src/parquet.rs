//! Loads rows into a lake of Parquet files: infers and widens schemas, and commits each partition's files.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use cli::{Context, Error};
use lake::{
    ColumnType, Commit, CommittedOffsets, InvalidRow, Lake, NumberRange, OutgrownColumn, PartitionWriter,
    PushOutcome, Schema, SchemaSampler, Table, Widening, WriterOptions,
};
use message::change::{Decoder, PlainRowGuard, UnexpectedChangeRecord};
use pipeline::PartitionSource;
use streaming_records::{LakeFile, SourceColumns};

use crate::job::Job;
use crate::loader::{CommitTrigger, Loader, RunState};
use crate::maintain;
use crate::row::{Row, RowOrigin, SampleRows};

/// The total memory for buffered rows, shared by all partitions.
const MAX_BUFFERED_BYTES: usize = 32 << 20;

/// Routes rows to the [`PartitionWriter`] of their topic and partition, and commits the writers' files.
pub(crate) struct ParquetLoader<'a> {
    run: RunState<'a>,
    lake: Lake,
    topics: BTreeMap<String, TopicState>,
    writer_options: WriterOptions,
    /// The number of Kafka partitions that share the memory for buffered rows.
    partition_count: usize,
    plain_fields: PlainRowGuard,
    connect_decoder: Decoder,
}

/// A topic's columns, and an open writer for each of its partitions.
#[derive(Default)]
struct TopicState {
    columns: Columns,
    writers: BTreeMap<String, PartitionWriter>,
    /// The numbers that were found in outgrown columns, so that a column is not read again for each row.
    held_numbers: BTreeMap<String, NumberRange>,
    /// The log entry for which this run last rewrote outdated files, or warned about them.
    rewritten_for: Option<u64>,
    /// The column types of the last Kafka Connect schema.
    connect_types: Vec<(String, String)>,
}

/// The progress of determining a topic's columns.
#[derive(Default)]
enum Columns {
    /// The lake has not been queried for the topic's table yet.
    #[default]
    Unchecked,
    /// Neither the lake nor the job has a schema, so rows are buffered to infer one.
    Sampling(SampleRows),
    Known(Arc<Table>),
}

impl Columns {
    fn table(&self) -> Option<&Arc<Table>> {
        match self {
            Self::Known(table) => Some(table),
            Self::Unchecked | Self::Sampling(_) => None,
        }
    }
}

impl<'a> ParquetLoader<'a> {
    /// Creates a loader. With `has_line_offsets`, a row's offset is its line number.
    pub(crate) fn new(run: RunState<'a>, lake: Lake, has_line_offsets: bool) -> Self {
        let writer_options = WriterOptions {
            max_commit_bytes: run.job.roll.size.bytes,
            max_buffered_bytes: MAX_BUFFERED_BYTES,
            max_directories: 1024,
            should_hash_last_row: has_line_offsets,
        };
        Self {
            plain_fields: run.job.plain_fields(),
            connect_decoder: Decoder::default(),
            run,
            lake,
            topics: BTreeMap::new(),
            writer_options,
            partition_count: 0,
        }
    }

    /// Returns whether a topic's rows are stored with Kafka Connect's wrapper, in the columns `schema` and `payload`.
    fn keeps_connect_wrapper(&mut self, topic: &str, partition: &str) -> cli::Result<bool> {
        self.partition_writer(topic, partition)?;
        let schema =
            self.topics.get(topic).and_then(|state| state.columns.table()).map(|table| table.schema());
        Ok(schema.is_some_and(|schema| schema.position("schema").and(schema.position("payload")).is_some()))
    }

    /// Writes the row inside Kafka Connect's `{schema, payload}`, with the types of that schema.
    fn write_unwrapped(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        self.run.has_decoded_rows = true;
        let types = self.connect_decoder.column_types();
        if let Some(state) = self.topics.get_mut(topic).filter(|state| state.connect_types != types) {
            state.connect_types = types.to_vec();
            self.run.declare_columns(
                topic,
                &SourceColumns { columns: types.to_vec(), ..SourceColumns::default() },
            );
        }
        self.write_plain(topic, partition, row)
    }

    #[inline]
    fn write_plain(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        let writer = match self.topics.get_mut(topic).and_then(|state| state.writers.get_mut(partition)) {
            Some(writer) => writer,
            None => match self.partition_writer(topic, partition)? {
                Some(writer) => writer,
                None => return self.buffer_sample(topic, partition, row),
            },
        };
        match writer.push(row.offset, row.value).context("writing rows")? {
            PushOutcome::Accepted => {
                identify(writer, &row);
                if writer.is_full() { self.commit(topic, partition) } else { Ok(()) }
            }
            PushOutcome::Duplicate => {
                row.require_held(writer.identity(), topic, partition)?;
                self.run.counts.duplicate_rows += 1;
                Ok(())
            }
            PushOutcome::Invalid(error) => self.write_invalid(topic, partition, row, error),
            PushOutcome::Full => {
                self.commit(topic, partition)?;
                self.write_plain(topic, partition, row)
            }
        }
    }

    /// Writes a row again after widening the schema or fitting its values, or else rejects it.
    #[cold]
    fn write_invalid(
        &mut self,
        topic: &str,
        partition: &str,
        row: Row,
        error: InvalidRow,
    ) -> cli::Result<()> {
        let Some(error) = self.widen(topic, row.value, error)? else {
            return self.write_plain(topic, partition, row);
        };
        let table = self.topics.get(topic).and_then(|state| state.columns.table()).cloned();
        let Some(table) = table.filter(|_| error.field.is_some()) else {
            return self.reject_row(topic, partition, &row, 0, error);
        };
        let (fitter, source) = (Rc::clone(&self.run.fitter), self.run.source_types(topic).clone());
        let widen = |field: &[u8]| self.widen(topic, field, error.clone()).map(|error| error.is_none());
        match fitter.fit(topic, row.value, (table.schema(), &source, &[]), false, widen)? {
            Some(value) => self.write_plain(topic, partition, Row { value: &value, ..row }),
            None => self.reject_row(topic, partition, &row, 0, error),
        }
    }

    /// Widens a topic's schema if that makes an invalid row fit and `--row-schema` is not set. Otherwise returns
    /// the reason to reject the row.
    #[cold]
    fn widen(&mut self, topic: &str, row: &[u8], error: InvalidRow) -> cli::Result<Option<InvalidRow>> {
        let table = self.topics.get(topic).and_then(|state| state.columns.table());
        let Some(table) = table.filter(|_| self.run.job.schema.is_none()).cloned() else {
            return Ok(Some(error));
        };
        let partition_fields =
            self.run.job.partition_dirs.iter().filter_map(|partition_dir| match &partition_dir.source {
                PartitionSource::Topic => None,
                PartitionSource::Field(field)
                | PartitionSource::Day(field)
                | PartitionSource::Hour(field) => Some(&**field),
            });
        let partition_fields: Vec<_> = partition_fields.collect();
        let widening = table.schema().widening(row, &partition_fields, self.run.source_types(topic));
        let Some(Widening { schema, outgrown }) = widening else { return Ok(Some(error)) };
        for column in &outgrown {
            let Some(new_type) = self.retype_numbers(topic, column)? else {
                let reason =
                    "neither a decimal nor a double holds both this number and the column's earlier ones";
                return Ok(Some(InvalidRow { field: Some(column.name.clone()), reason: reason.to_owned() }));
            };
            // The lake has the new type already, even if the next column stops this row.
            if let Some(table) = self.topics.get(topic).and_then(|state| state.columns.table()) {
                self.set_schema(topic, table.schema().clone().with_type(&column.name, new_type))?;
            }
        }
        if outgrown.is_empty() {
            if !table.schema().is_stored_like(&schema) {
                self.commit_divisible(topic)?;
            }
            self.set_schema(topic, schema)?;
        }
        Ok(None)
    }

    /// Commits a topic's partitions before its columns change. The files of a commit share one schema, except
    /// in a batch or a replayed commit, which cannot be split.
    fn commit_divisible(&mut self, topic: &str) -> cli::Result<()> {
        let writers = self.topics.get(topic).into_iter().flat_map(|state| &state.writers);
        let due_partitions = writers.filter(|(_, writer)| self.run.batch.is_none() && !writer.is_replaying());
        let due_partitions: Vec<_> = due_partitions.map(|(partition, _)| partition.clone()).collect();
        due_partitions.iter().try_for_each(|partition| self.commit(topic, partition))
    }

    /// Switches a topic's writers to a wider schema.
    fn set_schema(&mut self, topic: &str, schema: Schema) -> cli::Result<()> {
        let context = format!("writing {topic} to the lake {}", self.run.job.location);
        let table = Arc::new(Table::new(schema, self.run.job.partition_dirs.clone()).invalid(&context)?);
        let Some(state) = self.topics.get_mut(topic) else { return Ok(()) };
        for writer in state.writers.values_mut() {
            writer.widen(Arc::clone(&table)).context(&context)?;
        }
        state.columns = Columns::Known(table);
        Ok(())
    }

    /// Gives an outgrown column a type that holds its new number and all earlier ones, if there is one.
    fn retype_numbers(&mut self, topic: &str, column: &OutgrownColumn) -> cli::Result<Option<ColumnType>> {
        let known = self.topics.get(topic).and_then(|state| state.held_numbers.get(&column.name));
        if known.is_some_and(|held| column.type_for(*held).is_none()) {
            return Ok(None);
        }
        self.commit_divisible(topic)?;
        let context = format!("widening {} of {topic} in the lake {}", column.name, self.run.job.location);
        let Some(state) = self.topics.get_mut(topic) else { return Ok(None) };
        let held = state.held_numbers.entry(column.name.clone()).or_default();
        for writer in state.writers.values_mut() {
            writer.observe_numbers(&column.name, held).context(&context)?;
        }
        self.lake.retype_numbers(topic, column, held).context(&context)
    }

    /// Returns the writer of a partition, opening it if needed; `None` while the columns are unknown.
    fn partition_writer(
        &mut self,
        topic: &str,
        partition: &str,
    ) -> cli::Result<Option<&mut PartitionWriter>> {
        if !self.topics.contains_key(topic) {
            self.topics.insert(topic.to_owned(), TopicState::default());
        }
        let Some(state) = self.topics.get_mut(topic) else { return Ok(None) };
        if matches!(state.columns, Columns::Unchecked) {
            state.columns = Columns::Sampling(SampleRows::default());
            if let Some(table) = resolve_table(self.run.job, &self.lake, topic, None)? {
                state.columns = Columns::Known(table);
            }
        }
        let Columns::Known(table) = &state.columns else { return Ok(None) };
        if !state.writers.contains_key(partition) {
            let mut writer = PartitionWriter::open(
                &self.lake,
                topic,
                partition,
                0,
                Arc::clone(table),
                self.writer_options,
            )
            .context(format!("opening the lake {}", self.run.job.location))?;
            if let Some(batch) = &self.run.batch {
                writer.begin_batch(batch);
            }
            if let Some(offset) = self.run.append_offset {
                writer.begin_append(offset);
            }
            if let Some(id) = self.run.topic_ids.get(topic) {
                writer.set_topic_id(id);
            }
            state.writers.insert(partition.to_owned(), writer);
        }
        Ok(state.writers.get_mut(partition))
    }

    /// Buffers a row of a topic for which [`Self::partition_writer`] found no columns.
    fn buffer_sample(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        let Some(TopicState { columns: Columns::Sampling(buffer), .. }) = self.topics.get_mut(topic) else {
            unreachable!("a topic without a stream is being sampled");
        };
        if buffer.push(partition, &row) {
            self.finish_sampling(topic)?;
        }
        Ok(())
    }

    /// Commits a partition's rows to the lake, after syncing the reject file.
    fn commit(&mut self, topic: &str, partition: &str) -> cli::Result<()> {
        let writer = self.topics.get_mut(topic).and_then(|state| state.writers.get_mut(partition));
        let has_rows = writer.as_ref().is_none_or(|writer| !writer.is_empty());
        if has_rows {
            self.run.sync_rejects()?;
        }
        let Some(writer) = writer else { return Ok(()) };
        let end_offset = writer.next_offset();
        let commit = writer.commit(&mut self.lake, end_offset);
        self.run.is_fenced |= matches!(commit, Err(lake::Error::Fenced { .. }));
        let commit = commit.context(format!("committing to the lake {}", self.run.job.location))?;
        if let Some(commit) = commit {
            self.run.counts.rows_written += commit.files.iter().map(|file| file.rows).sum::<u64>();
            file_records(&commit).try_for_each(|record| self.run.out.emit(&record))?;
            self.run.out.flush()?;
        }
        Ok(())
    }
}

impl<'a> Loader<'a> for ParquetLoader<'a> {
    fn run(&mut self) -> &mut RunState<'a> {
        &mut self.run
    }

    fn open_topic(&mut self, _topic: &str, partition_count: usize) -> cli::Result<()> {
        self.partition_count += partition_count;
        self.writer_options.max_buffered_bytes =
            (MAX_BUFFERED_BYTES / self.partition_count.max(1)).max(1 << 20);
        Ok(())
    }

    fn close_topics(&mut self) -> cli::Result<()> {
        self.topics.clear();
        self.partition_count = 0;
        self.lake.refresh().context(format!("opening the lake {}", self.run.job.location))
    }

    fn check_layout(&mut self, topic: &str, partition: &str) -> cli::Result<()> {
        if self.lake.has_topic(topic) {
            self.partition_writer(topic, partition)?;
        }
        Ok(())
    }

    fn committed_offsets(&self, topic: &str, partition: &str) -> Option<&CommittedOffsets> {
        self.lake.committed_offsets(topic, partition)
    }

    fn held_topic_ids(&self, topic: &str) -> Vec<&str> {
        let held = self.lake.partitions().filter(|(name, _, _)| *name == topic);
        held.filter_map(|(_, _, offsets)| offsets.identity.topic_id.as_deref()).collect()
    }

    #[inline]
    fn write_row(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        self.plain_fields.check(row.value).map_err(|error| {
            Error::invalid(row.location(topic, partition), error).hint(UnexpectedChangeRecord::HINT)
        })?;
        self.run.note_pending_row();
        match self.connect_decoder.plain_row(row.value).transpose() {
            Some(unwrapped) if !self.keeps_connect_wrapper(topic, partition)? => match unwrapped {
                Ok(value) => self.write_unwrapped(topic, partition, Row { value: value.as_bytes(), ..row }),
                Err(error) => {
                    self.finish_sampling(topic)?;
                    self.reject_row(
                        topic,
                        partition,
                        &row,
                        0,
                        InvalidRow { field: None, reason: error.to_string() },
                    )
                }
            },
            _ => self.write_plain(topic, partition, row),
        }
    }

    #[cold]
    fn reject_row(
        &mut self,
        topic: &str,
        partition: &str,
        row: &Row,
        bytes: u64,
        error: InvalidRow,
    ) -> cli::Result<()> {
        self.run.reject(topic, partition, row, bytes, error)?;
        if self
            .partition_writer(topic, partition)?
            .is_some_and(|writer| writer.must_commit_before(row.offset))
        {
            self.commit(topic, partition)?;
        }
        if let Some(writer) = self.partition_writer(topic, partition)? {
            writer.reject(row.offset, row.value);
            identify(writer, row);
        }
        Ok(())
    }

    fn finish_sampling(&mut self, topic: &str) -> cli::Result<()> {
        let Some(state) = self.topics.get_mut(topic) else { return Ok(()) };
        let Columns::Sampling(buffer) = &mut state.columns else { return Ok(()) };
        if buffer.is_empty() {
            return Ok(());
        }
        let buffered_rows = std::mem::take(buffer);
        let mut sampler = SchemaSampler::with_source_types(self.run.source_types(topic).clone())
            .partitioned_by(&self.run.job.partition_dirs);
        for (_, row) in buffered_rows.iter() {
            // An invalid row is reported when it is written.
            let _ = sampler.add_row(row.value);
        }
        if self.run.append_offset.is_some() || self.partition_count > 0 {
            // Another run may have created the topic in the meantime.
            self.lake.refresh().context(format!("opening the lake {}", self.run.job.location))?;
        }
        let has_fields = !sampler.is_empty();
        if has_fields && let Some(table) = resolve_table(self.run.job, &self.lake, topic, Some(&sampler))? {
            state.columns = Columns::Known(table);
        }
        for (partition, row) in buffered_rows.iter() {
            if has_fields {
                self.write_plain(topic, partition, row)?;
                continue;
            }
            let reason = ndjson::for_each_field(row.value, |_, _| ()).err().map_or_else(
                || "a row without fields, and no earlier row had any".to_owned(),
                |error| error.to_string(),
            );
            self.reject_row(topic, partition, &row, 0, InvalidRow { field: None, reason })?;
        }
        Ok(())
    }

    fn commit_all(&mut self, trigger: CommitTrigger) -> cli::Result<()> {
        let topics: Vec<_> = self.topics.keys().cloned().collect();
        for topic in topics {
            let sampling_result = self.finish_sampling(&topic);
            self.commit_on_invalid(sampling_result)?;
            let writers = self.topics.get(&topic).into_iter().flat_map(|state| &state.writers);
            let due_partitions =
                writers.filter(|(_, writer)| trigger == CommitTrigger::End || !writer.is_replaying());
            let due_partitions: Vec<_> = due_partitions.map(|(partition, _)| partition.clone()).collect();
            for partition in due_partitions {
                self.commit(&topic, &partition)?;
            }
        }
        self.run.oldest_row_at = None;
        Ok(())
    }

    fn table_schema(&self, topic: &str) -> cli::Result<Option<Schema>> {
        let layout =
            self.lake.table_layout(topic).context(format!("opening the lake {}", self.run.job.location))?;
        Ok(layout.map(|(schema, _)| schema))
    }

    /// Rewrites the earlier files of the topics in which a column's type has changed.
    fn after_commit(&mut self) {
        for (topic, state) in &mut self.topics {
            let outdated_since = self.lake.outdated_since(topic);
            if outdated_since.is_some() && outdated_since != state.rewritten_for {
                state.rewritten_for = outdated_since;
                maintain::rewrite_outdated(&mut self.lake, topic, self.run.stop);
            }
        }
    }
}

/// Records the identity of a row that was accepted or rejected, whose value may have been rewritten.
#[inline]
fn identify(writer: &mut PartitionWriter, row: &Row) {
    writer.identify(row.offset, row.identity);
    if let RowOrigin::Line { bytes, .. } = row.origin
        && !std::ptr::eq(bytes, row.value)
    {
        writer.set_last_line(bytes);
    }
}

/// Determines a topic's schema and partitioning from the job, the lake or a sample. Returns `None` if none
/// has a schema.
fn resolve_table(
    job: &Job,
    lake: &Lake,
    topic: &str,
    sample: Option<&SchemaSampler>,
) -> cli::Result<Option<Arc<Table>>> {
    let context = format!("writing {topic} to the lake {}", job.location);
    let layout_mismatch = |aspect: &str| {
        Err(Error::invalid(&context, format!("its rows there have different {aspect}"))
            .hint("use --topic to write these to another topic"))
    };
    if topic.starts_with('_') {
        let reason = "its files would begin with `_`, and lake readers skip such files";
        return Err(Error::invalid(&context, reason).hint("use --topic to write these to another topic"));
    }
    let partition_dirs: Vec<_> = job.partition_dirs.iter().map(ToString::to_string).collect();
    let schema = match (&job.schema, lake.table_layout(topic).context(&context)?, sample) {
        (_, Some((_, existing)), _) if existing != partition_dirs => return layout_mismatch("folders"),
        // An explicit schema may widen the existing columns, even to text.
        (Some(requested), Some((existing, _)), _) => match existing.merged_with(requested) {
            Some(merged) if merged.columns().iter().all(|column| requested.columns().contains(column)) => {
                merged
            }
            _ => return layout_mismatch("columns"),
        },
        (_, Some((existing, _)), _) => existing,
        (Some(requested), None, _) => requested.clone(),
        (None, None, Some(sample)) => {
            sample.provisional_schema().map_err(|reason| Error::invalid(&context, reason))?
        }
        (None, None, None) => return Ok(None),
    };
    let table = Table::new(schema, job.partition_dirs.clone()).invalid(&context)?;
    Ok(Some(Arc::new(table)))
}

fn file_records(commit: &Commit) -> impl Iterator<Item = LakeFile> {
    commit.files.iter().map(|file| LakeFile {
        file: file.file.clone(),
        rows: file.rows,
        bytes: file.bytes,
        topic: commit.topic.clone(),
        partition: commit.partition.clone(),
        first_offset: commit.from,
        last_offset: commit.to - 1,
        commit: commit.number,
    })
}
