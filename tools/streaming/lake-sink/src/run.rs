//! Writes rows to the lake: infers and widens schemas, commits files, and records rejected rows.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, RejectWriter};
use fault::FaultKind;
use lake::{
    ColumnType, Commit, InputIdentity, InvalidRow, Lake, NumberRange, OutgrownColumn, PartitionWriter,
    PushOutcome, RowIdentity, Schema, SchemaSampler, SourceTypes, Table, Widening, WriterOptions,
};
use message::change::{PlainRowGuard, UnexpectedChangeRecord};
use pipeline::PartitionSource;
use process::StopSignal;
use records::Reject;
use streaming_records::{LakeFile, SourceColumns};

use crate::Args;
use crate::job::{Job, RowSource};
use crate::topic_identity::recreated_error;
use crate::{lines, maintain, topics};

/// The number of rows from which a schema is inferred if none is given.
const SAMPLE_ROWS: usize = 10_000;
const SAMPLE_BYTES: usize = 16 << 20;

/// The row counts of a run. `read_rows` is the sum of the other fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) rows_read: u64,
    pub(crate) rows_written: u64,
    pub(crate) duplicate_rows: u64,
    pub(crate) rejected_rows: u64,
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 4] {
        [
            ("lake_sink_in_total", "rows read", self.rows_read as f64),
            ("lake_sink_written_total", "rows that became part of the lake", self.rows_written as f64),
            ("lake_sink_duplicate_total", "rows that were part of it already", self.duplicate_rows as f64),
            ("lake_sink_rejected_total", "rows rejected", self.rejected_rows as f64),
        ]
    }

    /// Logs the counts; without `-v`, only if rows were rejected.
    pub(crate) fn log_summary(&self) {
        let Self { rows_read, rows_written, duplicate_rows, rejected_rows } = self;
        let summary = format!(
            "{rows_read} in = {rows_written} written + {duplicate_rows} held already + {rejected_rows} rejected"
        );
        if *rejected_rows > 0 { cli::info(summary) } else { cli::verbose(summary) }
    }
}

/// Loads the whole input, and reports the counts even after an error.
pub(crate) fn run(job: &Job, lake: Lake, args: &Args, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let mut loader = Loader {
        job,
        lake,
        out,
        reject_writer: args.aside.open()?,
        counts: Counts::default(),
        topics: BTreeMap::new(),
        oldest_row_at: None,
        batch: None,
        writer_options: WriterOptions {
            max_commit_bytes: job.roll.size.bytes,
            max_buffered_bytes: MAX_BUFFERED_BYTES,
            max_directories: 1024,
            should_hash_last_row: !args.messages && !matches!(args.input, RowSource::Topics(_)),
        },
        is_fenced: false,
        plain_fields: job.plain_fields(),
        source_types: SourceTypes::default(),
        topic_ids: BTreeMap::new(),
        stop,
    };
    loader.source_types.adapt_to(&job.partition_dirs);
    let load_result = match &args.input {
        RowSource::Input(input) => lines::load(&mut loader, input, args, stop),
        RowSource::Topics(topics) => {
            let topics = if topics.is_empty() { &job.topics } else { topics };
            topics::load(&mut loader, topics, args, stop)
        }
    };
    if load_result.is_ok() {
        loader.rewrite_outdated();
    }
    let Loader { mut counts, is_fenced, .. } = loader;
    if load_result.is_err() {
        // Do not count uncommitted rows: the next run reads them again.
        counts.rows_read = counts.rows_written + counts.duplicate_rows + counts.rejected_rows;
    }
    counts.log_summary();
    let metrics_written = args.metrics.write(&counts.metrics());
    match load_result {
        // Not retryable: a retry would only fence the other run.
        Err(error) if is_fenced => {
            cli::warn(error.to_string());
            metrics_written.map(|()| Answer::No)
        }
        load_result => load_result.and(metrics_written).map(|()| args.aside.answer(counts.rejected_rows)),
    }
}

/// The total memory for buffered rows, shared by all partitions.
const MAX_BUFFERED_BYTES: usize = 32 << 20;

/// Routes rows to the [`PartitionWriter`] of their topic and partition, and commits the writers' files.
pub(crate) struct Loader<'a> {
    pub(crate) job: &'a Job,
    pub(crate) lake: Lake,
    pub(crate) counts: Counts,
    out: &'a mut Out,
    reject_writer: Option<RejectWriter>,
    topics: BTreeMap<String, TopicState>,
    /// The arrival time of the oldest uncommitted row.
    oldest_row_at: Option<Instant>,
    /// The name of the current `--into` batch, whose rows are committed together.
    pub(crate) batch: Option<String>,
    writer_options: WriterOptions,
    /// Whether another run has committed the rows that this run was about to commit.
    is_fenced: bool,
    plain_fields: PlainRowGuard,
    /// The column types that the source declares.
    source_types: SourceTypes,
    /// The ID of each Kafka topic that has one.
    pub(crate) topic_ids: BTreeMap<String, String>,
    stop: &'a StopSignal,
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
}

/// The progress of determining a topic's columns.
#[derive(Default)]
enum Columns {
    /// The lake has not been queried for the topic's table yet.
    #[default]
    Unchecked,
    /// Neither the lake nor the job has a schema, so rows are buffered to infer one.
    Sampling(SampleBuffer),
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

/// The rows from which a schema is inferred. They are written once it is known.
#[derive(Default)]
struct SampleBuffer {
    sampler: SchemaSampler,
    rows: Vec<BufferedRow>,
    bytes: usize,
}

/// A row that is buffered until the schema is inferred.
struct BufferedRow {
    partition: String,
    offset: u64,
    number: u64,
    origin_bytes: Vec<u8>,
    input_name: String,
    identity: RowIdentity,
    value: Vec<u8>,
}

/// An input row, with its position and origin.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    pub(crate) offset: u64,
    /// The line number, or the message's position in this run.
    pub(crate) number: u64,
    /// The line or message that contained the row.
    pub(crate) origin: RowOrigin<'a>,
    pub(crate) identity: RowIdentity,
    pub(crate) value: &'a [u8],
}

impl Row<'_> {
    /// Fails if this row, whose offset the lake holds, is another message than the one that it holds.
    pub(crate) fn require_held(&self, held: &InputIdentity, topic: &str, partition: &str) -> cli::Result<()> {
        match self.identity {
            RowIdentity::Message(message) if held.contradicts(&message) => {
                let evidence =
                    format!("the lake has another message of {topic}/{partition} at offset {}", self.offset);
                Err(recreated_error(&self.location(topic, partition), &evidence))
            }
            _ => Ok(()),
        }
    }

    /// Returns the context for an error message about this row.
    fn location(&self, topic: &str, partition: &str) -> String {
        match &self.origin {
            RowOrigin::Line { name, .. } => format!("reading {name} line {}", self.number),
            RowOrigin::Message(_) => format!("reading topic {topic}/{partition} offset {}", self.offset),
        }
    }
}

/// The line or message that contained a row.
#[derive(Clone, Copy)]
pub(crate) enum RowOrigin<'a> {
    /// A line of the input called `name`.
    Line { bytes: &'a [u8], name: &'a str },
    /// A Kafka message.
    Message(&'a kafka::Message<'a>),
}

impl<'a> RowOrigin<'a> {
    /// Returns the line, or the message as JSON, for the reject file.
    fn bytes(&self) -> Cow<'a, [u8]> {
        match self {
            Self::Line { bytes, .. } => Cow::Borrowed(bytes),
            Self::Message(message) => {
                let message_ref = message::MessageRef {
                    topic: Some(message.topic()),
                    partition: Some(message.partition()),
                    offset: Some(message.offset()),
                    time_ms: message.time_ms(),
                    key: message.key(),
                    value: message.value(),
                };
                let mut line = Vec::new();
                message::Writer::default().write(&message_ref, message.headers(), &mut line);
                Cow::Owned(line)
            }
        }
    }

    fn name(&self) -> String {
        match self {
            Self::Line { name, .. } => (*name).to_owned(),
            Self::Message(message) => format!("topic {}", message.topic()),
        }
    }
}

impl Loader<'_> {
    /// Adds the column types that the source declares, for columns that are new or must change.
    pub(crate) fn declare_columns(&mut self, source: &SourceColumns) {
        for (column, type_name) in &source.columns {
            self.source_types.declare(column, type_name);
        }
        self.source_types.adapt_to(&self.job.partition_dirs);
    }

    /// Rewrites the earlier files of the topics in which a column's type has changed.
    fn rewrite_outdated(&mut self) {
        for (topic, state) in &mut self.topics {
            let outdated_since = self.lake.outdated_since(topic);
            if outdated_since.is_some() && outdated_since != state.rewritten_for {
                state.rewritten_for = outdated_since;
                maintain::rewrite_outdated(&mut self.lake, topic, self.stop);
            }
        }
    }

    /// Divides the memory for buffered rows among this many partitions.
    pub(crate) fn divide_buffer(&mut self, partitions: usize) {
        self.writer_options.max_buffered_bytes = (MAX_BUFFERED_BYTES / partitions.max(1)).max(1 << 20);
    }

    /// Returns the time until `--roll-age` forces a commit, or `None` if no row is uncommitted.
    pub(crate) fn time_until_commit(&self) -> Option<Duration> {
        let age = Duration::from(self.job.roll.age);
        self.oldest_row_at.map(|oldest| age.saturating_sub(oldest.elapsed()))
    }

    /// Commits all partitions if the oldest row has reached `--roll-age`.
    pub(crate) fn commit_if_due(&mut self) -> cli::Result<()> {
        if self.time_until_commit().is_some_and(|remaining| remaining.is_zero()) {
            self.commit_all(CommitTrigger::Early)?;
            self.rewrite_outdated();
        }
        Ok(())
    }

    /// If `result` is an invalid-input error, commits the rows before the bad one. Then returns `result`.
    pub(crate) fn commit_on_invalid(&mut self, result: cli::Result<()>) -> cli::Result<()> {
        match result {
            Err(error) if error.kind() == FaultKind::Invalid && !self.is_fenced => {
                self.commit_all(CommitTrigger::Early).and(Err(error))
            }
            result => result,
        }
    }

    #[inline]
    pub(crate) fn write_row(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        self.plain_fields.check(row.value).map_err(|error| {
            Error::invalid(row.location(topic, partition), error).hint(UnexpectedChangeRecord::HINT)
        })?;
        if self.oldest_row_at.is_none() {
            self.oldest_row_at = Some(Instant::now());
        }
        let Some(writer) = self.partition_writer(topic, partition)? else {
            return self.buffer_sample(topic, partition, row);
        };
        match writer.push(row.offset, row.value).context("writing rows")? {
            PushOutcome::Accepted => {
                writer.identify(row.offset, row.identity);
                if writer.is_full() { self.commit(topic, partition) } else { Ok(()) }
            }
            PushOutcome::Duplicate => {
                row.require_held(writer.identity(), topic, partition)?;
                self.counts.duplicate_rows += 1;
                Ok(())
            }
            PushOutcome::Invalid(error) => match self.widen(topic, row.value, error)? {
                None => self.write_row(topic, partition, row),
                Some(error) => self.reject_row(topic, partition, &row, 0, error),
            },
            PushOutcome::Full => {
                self.commit(topic, partition)?;
                self.write_row(topic, partition, row)
            }
        }
    }

    /// Widens a topic's schema if that makes an invalid row fit and `--row-schema` is not set. Otherwise returns
    /// the reason to reject the row.
    #[cold]
    fn widen(&mut self, topic: &str, row: &[u8], error: InvalidRow) -> cli::Result<Option<InvalidRow>> {
        let table = self.topics.get(topic).and_then(|state| state.columns.table());
        let Some(table) = table.filter(|_| self.job.schema.is_none()).cloned() else {
            return Ok(Some(error));
        };
        let partition_fields =
            self.job.partition_dirs.iter().filter_map(|partition_dir| match &partition_dir.source {
                PartitionSource::Topic => None,
                PartitionSource::Field(field)
                | PartitionSource::Day(field)
                | PartitionSource::Hour(field) => Some(&**field),
            });
        let partition_fields: Vec<_> = partition_fields.collect();
        let widening = table.schema().widening(row, &partition_fields, &self.source_types);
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
        let due_partitions = writers.filter(|(_, writer)| self.batch.is_none() && !writer.is_replaying());
        let due_partitions: Vec<_> = due_partitions.map(|(partition, _)| partition.clone()).collect();
        due_partitions.iter().try_for_each(|partition| self.commit(topic, partition))
    }

    /// Switches a topic's writers to a wider schema.
    fn set_schema(&mut self, topic: &str, schema: Schema) -> cli::Result<()> {
        let context = format!("writing {topic} to the lake {}", self.job.url);
        let table = Arc::new(Table::new(schema, self.job.partition_dirs.clone()).invalid(&context)?);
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
        let context = format!("widening {} of {topic} in the lake {}", column.name, self.job.url);
        let Some(state) = self.topics.get_mut(topic) else { return Ok(None) };
        let held = state.held_numbers.entry(column.name.clone()).or_default();
        for writer in state.writers.values_mut() {
            writer.observe_numbers(&column.name, held).context(&context)?;
        }
        self.lake.retype_numbers(topic, column, held).context(&context)
    }

    /// Returns the writer of a partition, opening it if needed; `None` while the columns are unknown.
    #[inline]
    pub(crate) fn partition_writer(
        &mut self,
        topic: &str,
        partition: &str,
    ) -> cli::Result<Option<&mut PartitionWriter>> {
        if !self.topics.contains_key(topic) {
            self.topics.insert(topic.to_owned(), TopicState::default());
        }
        let Some(state) = self.topics.get_mut(topic) else { return Ok(None) };
        if matches!(state.columns, Columns::Unchecked) {
            state.columns = Columns::Sampling(SampleBuffer {
                sampler: SchemaSampler::with_source_types(self.source_types.clone()),
                ..SampleBuffer::default()
            });
            if let Some(table) = resolve_table(self.job, &self.lake, topic, None)? {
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
            .context(format!("opening the lake {}", self.job.url))?;
            if let Some(batch) = &self.batch {
                writer.begin_batch(batch);
            }
            if let Some(id) = self.topic_ids.get(topic) {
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
        // An invalid row is reported later, when the buffered rows are written.
        let _ = buffer.sampler.add_row(row.value);
        buffer.bytes += row.value.len();
        buffer.rows.push(BufferedRow {
            partition: partition.to_owned(),
            offset: row.offset,
            number: row.number,
            origin_bytes: row.origin.bytes().into_owned(),
            input_name: row.origin.name(),
            identity: row.identity,
            value: row.value.to_vec(),
        });
        if buffer.rows.len() >= SAMPLE_ROWS || buffer.bytes >= SAMPLE_BYTES {
            self.finish_sampling(topic)?;
        }
        Ok(())
    }

    /// Infers a topic's schema from its sample, and writes the buffered rows.
    pub(crate) fn finish_sampling(&mut self, topic: &str) -> cli::Result<()> {
        let Some(state) = self.topics.get_mut(topic) else { return Ok(()) };
        let Columns::Sampling(buffer) = &mut state.columns else { return Ok(()) };
        if buffer.rows.is_empty() {
            return Ok(());
        }
        buffer.bytes = 0;
        let buffered_rows = std::mem::take(&mut buffer.rows);
        let has_fields = !buffer.sampler.is_empty();
        if has_fields && let Some(table) = resolve_table(self.job, &self.lake, topic, Some(&buffer.sampler))?
        {
            state.columns = Columns::Known(table);
        }
        for BufferedRow { partition, offset, number, origin_bytes, input_name, identity, value } in
            buffered_rows
        {
            let origin = RowOrigin::Line { bytes: &origin_bytes, name: &input_name };
            let row = Row { offset, number, origin, identity, value: &value };
            if has_fields {
                self.write_row(topic, &partition, row)?;
                continue;
            }
            let reason = ndjson::for_each_field(row.value, |_, _| ()).err().map_or_else(
                || "a row without fields, and no earlier row had any".to_owned(),
                |error| error.to_string(),
            );
            self.reject_row(topic, &partition, &row, 0, InvalidRow { field: None, reason })?;
        }
        Ok(())
    }

    /// Commits all partitions. Before the end of the input, skips those that are replaying a commit and have
    /// not reached its last offset.
    pub(crate) fn commit_all(&mut self, trigger: CommitTrigger) -> cli::Result<()> {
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
        self.oldest_row_at = None;
        Ok(())
    }

    /// Commits a partition's rows to the lake, after syncing the reject file.
    fn commit(&mut self, topic: &str, partition: &str) -> cli::Result<()> {
        let writer = self.topics.get_mut(topic).and_then(|state| state.writers.get_mut(partition));
        let has_rows = writer.as_ref().is_none_or(|writer| !writer.is_empty());
        if let Some(reject) = self.reject_writer.as_mut().filter(|_| has_rows) {
            reject.sync()?;
        }
        let Some(writer) = writer else { return Ok(()) };
        let end_offset = writer.next_offset();
        let commit = writer.commit(&mut self.lake, end_offset);
        self.is_fenced |= matches!(commit, Err(lake::Error::Fenced { .. }));
        let commit = commit.context(format!("committing to the lake {}", self.job.url))?;
        if let Some(commit) = commit {
            self.counts.rows_written += commit.files.iter().map(|file| file.rows).sum::<u64>();
            file_records(&commit).try_for_each(|record| self.out.emit(&record))?;
            self.out.flush()?;
        }
        Ok(())
    }

    /// Rejects a row. `bytes` is its original length if it was truncated.
    #[cold]
    pub(crate) fn reject_row(
        &mut self,
        topic: &str,
        partition: &str,
        row: &Row,
        bytes: u64,
        error: InvalidRow,
    ) -> cli::Result<()> {
        self.counts.rejected_rows += 1;
        // A row that could not be converted to JSON comes with its own reason and text.
        let unconverted = row_options::InvalidRow::from_line(row.value);
        let error = unconverted
            .as_ref()
            .map_or(error, |row| InvalidRow { field: None, reason: row.reason.to_owned() });
        let Some(reject) = &mut self.reject_writer else {
            let field = error.field.map(|field| format!("{field}: ")).unwrap_or_default();
            return Err(Error::invalid(row.location(topic, partition), format!("{field}{}", error.reason))
                .hint("--reject FILE keeps such rows and continues"));
        };
        let origin_bytes = unconverted.map_or_else(|| row.origin.bytes(), |row| row.text.into());
        reject.write(&Reject {
            rule: error.field.is_some().then(|| "column".to_owned()),
            field: error.field,
            error: error.reason,
            ..Reject::new(row.number, &origin_bytes, bytes.max(origin_bytes.len() as u64))
        })?;
        if self
            .partition_writer(topic, partition)?
            .is_some_and(|writer| writer.must_commit_before(row.offset))
        {
            self.commit(topic, partition)?;
        }
        if let Some(writer) = self.partition_writer(topic, partition)? {
            writer.reject(row.offset, row.value);
            writer.identify(row.offset, row.identity);
        }
        Ok(())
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
    let context = format!("writing {topic} to the lake {}", job.url);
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

/// The reason for a commit before the files have reached their full size.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommitTrigger {
    /// The run reached `--roll-age`, received a signal or met a bad row.
    Early,
    /// The input has ended.
    End,
}
