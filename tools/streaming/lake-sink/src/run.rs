//! Rows in, files out, and what was put aside.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, RejectWriter};
use fault::FaultKind;
use lake::{Commit, InvalidRow, Lake, PartitionWriter, PushOutcome, SchemaSampler, Table, WriterOptions};
use message::change::{PlainRowGuard, UnexpectedChangeRecord};
use pipeline::PartitionSource;
use process::StopSignal;
use records::Reject;
use streaming_records::LakeFile;

use crate::Args;
use crate::job::{From, Job};
use crate::{lines, topics};

/// The rows columns are found in, if nobody says them.
const SAMPLE_ROWS: usize = 10_000;
const SAMPLE_BYTES: usize = 16 << 20;

/// What became of the rows; `read` is the sum of the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) read: u64,
    pub(crate) written: u64,
    pub(crate) held: u64,
    pub(crate) rejected: u64,
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn metrics(&self) -> [(&'static str, &'static str, f64); 4] {
        [
            ("lake_sink_in_total", "rows read", self.read as f64),
            ("lake_sink_written_total", "rows that became part of the lake", self.written as f64),
            ("lake_sink_duplicate_total", "rows that were part of it already", self.held as f64),
            ("lake_sink_rejected_total", "rows that were put aside", self.rejected as f64),
        ]
    }

    /// Tells them, aloud if rows were put aside.
    pub(crate) fn say(&self) {
        let Self { read, written, held, rejected } = self;
        let said = format!("{read} in = {written} written + {held} held already + {rejected} rejected");
        if *rejected > 0 { cli::info(said) } else { cli::verbose(said) }
    }
}

/// Reads all there is, and says what became of it however that ends.
pub(crate) fn run(job: &Job, lake: Lake, args: &Args, stop: &Arc<StopSignal>, out: &mut Out) -> cli::Result {
    let mut run = Run {
        job,
        lake,
        out,
        reject: args.aside.open()?,
        counts: Counts::default(),
        topics: BTreeMap::new(),
        since: None,
        batch: None,
        limits: WriterOptions {
            max_commit_bytes: job.roll.size.bytes,
            max_buffered_bytes: ROWS_BYTES,
            max_directories: 1024,
            should_hash_last_row: !args.messages && !matches!(args.input, From::Topics(_)),
        },
        fenced: false,
        plain: job.plain_fields(),
    };
    let went = match &args.input {
        From::Input(input) => lines::all(&mut run, input, args, stop),
        From::Topics(topics) => {
            let topics = if topics.is_empty() { &job.topics } else { topics };
            topics::all(&mut run, topics, args, stop)
        }
    };
    let Run { mut counts, fenced, .. } = run;
    if went.is_err() {
        // What did not get into the lake is read again.
        counts.read = counts.written + counts.held + counts.rejected;
    }
    counts.say();
    let told = args.metrics.write(&counts.metrics());
    match went {
        // Another try would only push the other one out.
        Err(error) if fenced => {
            cli::warn(error.to_string());
            told.map(|()| Answer::No)
        }
        went => went.and(told).map(|()| args.aside.answer(counts.rejected)),
    }
}

/// Rows that are not written yet, in all.
const ROWS_BYTES: usize = 32 << 20;

pub(crate) struct Run<'a> {
    pub(crate) job: &'a Job,
    pub(crate) lake: Lake,
    pub(crate) counts: Counts,
    out: &'a mut Out,
    reject: Option<RejectWriter>,
    topics: BTreeMap<String, Topic>,
    /// When the first row came that is not committed.
    since: Option<Instant>,
    /// The batch the rows are of, if a source gives batches: committed whole.
    pub(crate) batch: Option<String>,
    limits: WriterOptions,
    /// Whether somebody else has committed what we were about to.
    fenced: bool,
    plain: PlainRowGuard,
}

/// A topic's columns, and an open stream for each of its partitions.
#[derive(Default)]
struct Topic {
    columns: Columns,
    streams: BTreeMap<String, PartitionWriter>,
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
    sample: SchemaSampler,
    rows: Vec<Waiting>,
    bytes: usize,
}

/// A row that waits for its columns.
struct Waiting {
    partition: String,
    offset: u64,
    number: u64,
    whole: Vec<u8>,
    name: String,
    value: Vec<u8>,
}

/// A row.
#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    pub(crate) offset: u64,
    /// Its line, or how many messages there were before it.
    pub(crate) number: u64,
    /// What it came in.
    pub(crate) whole: Whole<'a>,
    pub(crate) value: &'a [u8],
}

impl Row<'_> {
    /// Returns the beginning of a message about this row.
    fn location(&self, topic: &str, partition: &str) -> String {
        match &self.whole {
            Whole::Line { name, .. } => format!("reading {name} line {}", self.number),
            Whole::Message(_) => format!("reading topic {topic}/{partition} offset {}", self.offset),
        }
    }
}

/// What a row came in.
#[derive(Clone, Copy)]
pub(crate) enum Whole<'a> {
    /// A line of an input of that name.
    Line { bytes: &'a [u8], name: &'a str },
    /// A message of Kafka.
    Message(&'a kafka::Message<'a>),
}

impl<'a> Whole<'a> {
    /// As it is put aside.
    fn bytes(&self) -> Cow<'a, [u8]> {
        match self {
            Self::Line { bytes, .. } => Cow::Borrowed(bytes),
            Self::Message(message) => {
                let parts = message::MessageRef {
                    topic: Some(message.topic()),
                    partition: Some(message.partition()),
                    offset: Some(message.offset()),
                    time_ms: message.time_ms(),
                    key: message.key(),
                    value: message.value(),
                };
                let mut line = Vec::new();
                message::Writer::default().write(&parts, message.headers(), &mut line);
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

impl Run<'_> {
    /// So many partitions share the room for rows.
    pub(crate) fn share(&mut self, partitions: usize) {
        self.limits.max_buffered_bytes = (ROWS_BYTES / partitions.max(1)).max(1 << 20);
    }

    /// How long the first row may still wait; `None` if there is none.
    pub(crate) fn left(&self) -> Option<Duration> {
        let age = Duration::from(self.job.roll.age);
        self.since.map(|since| age.saturating_sub(since.elapsed()))
    }

    /// Commits what has waited for long enough.
    pub(crate) fn commit_old(&mut self) -> cli::Result<()> {
        if self.left().is_some_and(|left| left.is_zero()) { self.commit_all(Cut::Early) } else { Ok(()) }
    }

    /// What came before a row that ends the run is made part of the lake.
    pub(crate) fn whole(&mut self, taken: cli::Result<()>) -> cli::Result<()> {
        match taken {
            Err(error) if error.kind() == FaultKind::Invalid && !self.fenced => {
                self.commit_all(Cut::Early).and(Err(error))
            }
            taken => taken,
        }
    }

    #[inline]
    pub(crate) fn row(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        self.plain.check(row.value).map_err(|error| {
            Error::invalid(row.location(topic, partition), error).hint(UnexpectedChangeRecord::HINT)
        })?;
        if self.since.is_none() {
            self.since = Some(Instant::now());
        }
        let Some(stream) = self.stream(topic, partition)? else { return self.sample(topic, partition, row) };
        match stream.push(row.offset, row.value).context("writing rows")? {
            PushOutcome::Accepted if stream.is_full() => self.commit(topic, partition),
            PushOutcome::Accepted => Ok(()),
            PushOutcome::Duplicate => {
                self.counts.held += 1;
                Ok(())
            }
            PushOutcome::Invalid(_) if self.widen(topic, row.value)? => self.row(topic, partition, row),
            PushOutcome::Invalid(bad) => self.rejected(topic, partition, &row, 0, bad),
            PushOutcome::Full => {
                self.commit(topic, partition)?;
                self.row(topic, partition, row)
            }
        }
    }

    /// Gives a topic wider columns if that is all a row wants and nobody has said them. The rows so far
    /// stay as they are.
    #[cold]
    fn widen(&mut self, topic: &str, row: &[u8]) -> cli::Result<bool> {
        let Some(state) = self.topics.get(topic).filter(|_| self.job.schema.is_none()) else {
            return Ok(false);
        };
        let named = self.job.folders.iter().filter_map(|folder| match &folder.source {
            PartitionSource::Topic => None,
            PartitionSource::Field(field) | PartitionSource::Day(field) | PartitionSource::Hour(field) => {
                Some(&**field)
            }
        });
        let named: Vec<_> = named.collect();
        let wider = state.columns.table().and_then(|table| table.schema().widened(row, &named));
        let Some(wider) = wider else { return Ok(false) };
        let doing = format!("writing {topic} to the lake {}", self.job.url);
        let table = Arc::new(Table::new(wider, self.job.folders.clone()).invalid(&doing)?);
        // The files of a commit have the same columns, except where it has to be made whole.
        let whole = |stream: &PartitionWriter| self.batch.is_some() || stream.is_replaying();
        let due = state.streams.iter().filter(|(_, stream)| !whole(stream));
        let due: Vec<_> = due.map(|(partition, _)| partition.clone()).collect();
        due.iter().try_for_each(|partition| self.commit(topic, partition))?;
        if let Some(state) = self.topics.get_mut(topic) {
            for stream in state.streams.values_mut() {
                stream.widen(Arc::clone(&table)).context(&doing)?;
            }
            state.columns = Columns::Known(table);
        }
        Ok(true)
    }

    /// The stream rows of a partition go to; none while the columns are not known.
    #[inline]
    pub(crate) fn stream(
        &mut self,
        topic: &str,
        partition: &str,
    ) -> cli::Result<Option<&mut PartitionWriter>> {
        if !self.topics.contains_key(topic) {
            self.topics.insert(topic.to_owned(), Topic::default());
        }
        let Some(state) = self.topics.get_mut(topic) else { return Ok(None) };
        if matches!(state.columns, Columns::Unchecked) {
            state.columns = Columns::Sampling(SampleBuffer::default());
            if let Some(table) = table(self.job, &self.lake, topic, None)? {
                state.columns = Columns::Known(table);
            }
        }
        let Columns::Known(table) = &state.columns else { return Ok(None) };
        if !state.streams.contains_key(partition) {
            let mut stream =
                PartitionWriter::open(&self.lake, topic, partition, 0, Arc::clone(table), self.limits)
                    .context(format!("opening the lake {}", self.job.url))?;
            if let Some(batch) = &self.batch {
                stream.begin_batch(batch);
            }
            state.streams.insert(partition.to_owned(), stream);
        }
        Ok(state.streams.get_mut(partition))
    }

    /// Buffers a row of a topic for which [`Self::stream`] found no columns.
    fn sample(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()> {
        let Some(Topic { columns: Columns::Sampling(buffer), .. }) = self.topics.get_mut(topic) else {
            unreachable!("a topic without a stream is being sampled");
        };
        // What is no row is told when its turn comes.
        let _ = buffer.sample.add_row(row.value);
        buffer.bytes += row.value.len();
        buffer.rows.push(Waiting {
            partition: partition.to_owned(),
            offset: row.offset,
            number: row.number,
            whole: row.whole.bytes().into_owned(),
            name: row.whole.name(),
            value: row.value.to_vec(),
        });
        if buffer.rows.len() >= SAMPLE_ROWS || buffer.bytes >= SAMPLE_BYTES {
            self.settle(topic)?;
        }
        Ok(())
    }

    /// Decides on the columns of a topic, and takes the rows that waited for that.
    pub(crate) fn settle(&mut self, topic: &str) -> cli::Result<()> {
        let Some(state) = self.topics.get_mut(topic) else { return Ok(()) };
        let Columns::Sampling(buffer) = &mut state.columns else { return Ok(()) };
        if buffer.rows.is_empty() {
            return Ok(());
        }
        buffer.bytes = 0;
        let waiting = std::mem::take(&mut buffer.rows);
        let has_fields = !buffer.sample.is_empty();
        if has_fields && let Some(table) = table(self.job, &self.lake, topic, Some(&buffer.sample))? {
            state.columns = Columns::Known(table);
        }
        for Waiting { partition, offset, number, whole, name, value } in waiting {
            let whole = Whole::Line { bytes: &whole, name: &name };
            let row = Row { offset, number, whole, value: &value };
            if has_fields {
                self.row(topic, &partition, row)?;
                continue;
            }
            let why = ndjson::for_each_field(row.value, |_, _| ()).err().map_or_else(
                || "a row without fields, and no earlier row had any".to_owned(),
                |broken| broken.to_string(),
            );
            self.rejected(topic, &partition, &row, 0, InvalidRow { field: None, reason: why })?;
        }
        Ok(())
    }

    /// Commits what there is, except where a commit is made again whose end has not come yet.
    pub(crate) fn commit_all(&mut self, cut: Cut) -> cli::Result<()> {
        let topics: Vec<_> = self.topics.keys().cloned().collect();
        for topic in topics {
            let settled = self.settle(&topic);
            self.whole(settled)?;
            let streams = self.topics.get(&topic).into_iter().flat_map(|state| &state.streams);
            let due = streams.filter(|(_, stream)| cut == Cut::End || !stream.is_replaying());
            let due: Vec<_> = due.map(|(partition, _)| partition.clone()).collect();
            for partition in due {
                self.commit(&topic, &partition)?;
            }
        }
        self.since = None;
        Ok(())
    }

    /// Makes the rows of a partition part of the lake; those put aside are on disk before.
    fn commit(&mut self, topic: &str, partition: &str) -> cli::Result<()> {
        let stream = self.topics.get_mut(topic).and_then(|state| state.streams.get_mut(partition));
        let anything = stream.as_ref().is_none_or(|stream| !stream.is_empty());
        if let Some(reject) = self.reject.as_mut().filter(|_| anything) {
            reject.sync()?;
        }
        let Some(stream) = stream else { return Ok(()) };
        let to = stream.next_offset();
        let commit = stream.commit(&mut self.lake, to);
        self.fenced |= matches!(commit, Err(lake::Error::Fenced { .. }));
        let commit = commit.context(format!("committing to the lake {}", self.job.url))?;
        if let Some(commit) = commit {
            self.counts.written += commit.files.iter().map(|file| file.rows).sum::<u64>();
            records(&commit).try_for_each(|record| self.out.emit(&record))?;
            self.out.flush()?;
        }
        Ok(())
    }

    /// Puts a row aside; `bytes` is its length if it was cut.
    #[cold]
    pub(crate) fn rejected(
        &mut self,
        topic: &str,
        partition: &str,
        row: &Row,
        bytes: u64,
        bad: InvalidRow,
    ) -> cli::Result<()> {
        self.counts.rejected += 1;
        let Some(reject) = &mut self.reject else {
            let field = bad.field.map(|field| format!("{field}: ")).unwrap_or_default();
            return Err(Error::invalid(row.location(topic, partition), format!("{field}{}", bad.reason))
                .hint("--reject FILE keeps such rows and continues"));
        };
        let whole = row.whole.bytes();
        reject.write(&Reject {
            rule: bad.field.is_some().then(|| "column".to_owned()),
            field: bad.field,
            error: bad.reason,
            ..Reject::new(row.number, &whole, bytes.max(whole.len() as u64))
        })?;
        if self.stream(topic, partition)?.is_some_and(|stream| stream.must_commit_before(row.offset)) {
            self.commit(topic, partition)?;
        }
        if let Some(stream) = self.stream(topic, partition)? {
            stream.reject(row.offset, row.value);
        }
        Ok(())
    }
}

/// The columns and folders of a topic, if they are known.
fn table(
    job: &Job,
    lake: &Lake,
    topic: &str,
    sample: Option<&SchemaSampler>,
) -> cli::Result<Option<Arc<Table>>> {
    let doing = format!("writing {topic} to the lake {}", job.url);
    let changed = |what: &str| {
        Err(Error::invalid(&doing, format!("its rows there have different {what}"))
            .hint("use --topic to write these to another topic"))
    };
    if topic.starts_with('_') {
        let why = "its files would begin with `_`, and lake readers skip such files";
        return Err(Error::invalid(&doing, why).hint("use --topic to write these to another topic"));
    }
    let folders: Vec<_> = job.folders.iter().map(ToString::to_string).collect();
    let schema = match (&job.schema, lake.table_layout(topic).context(&doing)?, sample) {
        (_, Some((_, there)), _) if there != folders => return changed("folders"),
        // Who says them may widen them, to text as well.
        (Some(asked), Some((there, _)), _) => match there.merged(asked) {
            Some(both) if both.columns().iter().all(|column| asked.columns().contains(column)) => both,
            _ => return changed("columns"),
        },
        (_, Some((there, _)), _) => there,
        (Some(asked), None, _) => asked.clone(),
        (None, None, Some(sample)) => sample.schema().map_err(|why| Error::invalid(&doing, why))?,
        (None, None, None) => return Ok(None),
    };
    let table = Table::new(schema, job.folders.clone()).invalid(&doing)?;
    Ok(Some(Arc::new(table)))
}

fn records(commit: &Commit) -> impl Iterator<Item = LakeFile> {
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

/// Why a commit is made before its files are large.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cut {
    /// It is time, or somebody asks to end.
    Early,
    /// There is no more.
    End,
}
