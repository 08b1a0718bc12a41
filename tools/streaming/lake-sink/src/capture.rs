//! Keeps an Iceberg table for each table of a capture, and checks them.

mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;

use capture_stream::{Change, Copies, CopyState, FollowOptions, Rejected, Stream};
use cli::{Answer, Context, Error, Out};
use kafka_options::progress::Console;
use lake::CommittedOffsets;
use lake::conversion::CONVERTED;
use lake::iceberg::{Catalog, Table};
use lake_options::Access;
use message::change::SnapshotRow;
use pipeline::{Pipeline, Sink};
use records::{Finding, Rule, Severity, Status};
use streaming_records::SourceColumns;

use self::writer::{CONTEXT, CopyWriter, Declaration};
use crate::Args;
use crate::iceberg::maintain;
use crate::job::{Job, RowSource};

/// The number of snapshots above which none keeps rows in memory.
const MAX_BUFFERED_SNAPSHOTS: usize = 2;

const UNUSED_PARTITION: Rule = Rule::new(
    "lake-sink",
    "partition-unused",
    Severity::Low,
    "no table of the capture has all columns of the step's `partition`, with types that suit it",
);

/// Runs, checks or maintains a sink with `capture`.
pub(crate) fn run(
    mut job: Job,
    (pipeline, sink): &(Pipeline, Sink),
    access: &Access,
    args: &Args,
    out: &mut Out,
) -> cli::Result {
    let stop = Arc::clone(access.stop);
    let connection =
        args.brokers.connection(pipeline.kafka.as_ref())?.with_stop_check(move || stop.is_requested());
    let stream = Stream::new(pipeline, Stream::find_capture(pipeline, sink.capture())?, connection)?;
    if !args.check && !args.compact && !args.expire {
        if args.input != RowSource::Topics(Vec::new()) {
            return Err(
                Error::invalid("reading arguments", "this step copies a capture").hint("use --in topics")
            );
        }

        let options = FollowOptions {
            sink,
            is_bounded: args.until.is_some(),
            stop: access.stop,
            observer: &Console { metrics: Some(&args.metrics) },
        };
        return capture_stream::follow(&stream, &options, || {
            Tables::open(&job, access, format!("capture.{}", stream.name))
        })
        .map(|()| Answer::Yes);
    }

    let state = stream.read_state()?;
    job.topics = state.source.positions.keys().cloned().collect();
    let mut tables = Tables::open(&job, access, format!("capture.{}", stream.name))?;
    let document = args.pipeline.as_ref().map_or_default(ToString::to_string);
    let mut findings = Vec::new();
    if args.check {
        findings = stream.findings(&state, [sink].into_iter(), &document);
        for (name, table) in state
            .tables
            .iter()
            .filter(|(_, table)| !table.phase.is_dropped() && table.phase.problem().is_none())
        {
            if table.topic.is_empty() || !tables.state(&table.topic).is_ok_and(|stored| stored.is_some()) {
                findings.push(stream.incomplete_copy(
                    sink.name(),
                    name,
                    "the lake has no whole snapshot of it",
                    &document,
                ));
            }
        }

        findings.extend(tables.unused_partition(sink.name()));
    }

    let answer = out.emit_findings(findings)?;
    match (job.topics.is_empty(), args.check) {
        (true, _) => Ok(answer),
        (false, true) => Ok(if maintain::check(&job, &tables.catalog, args, out)? == Answer::Yes {
            answer
        } else {
            Answer::No
        }),
        (false, false) => maintain::maintain(&job, &tables.catalog, args, access.stop, out),
    }
}

pub(crate) struct Tables<'a> {
    job: &'a Job,
    catalog: Catalog,
    /// The name under which a table has the capture's offset. Its `batch` holds the copy's state.
    input: String,
    /// The tables with uncommitted rows. No others are kept open, since their metadata is large.
    writers: BTreeMap<String, CopyWriter>,
}

impl<'a> Tables<'a> {
    pub(crate) fn open(job: &'a Job, access: &Access, input: String) -> cli::Result<Self> {
        let catalog = access.open_catalog(&job.location)?;
        Ok(Self { job, catalog, input, writers: BTreeMap::new() })
    }

    /// Loads a table and its state. Fails if it has the rows of another writer.
    fn load(&self, topic: &str) -> cli::Result<Option<(Table, Option<CopyState>)>> {
        let Some(mut table) = self.catalog.topic_table(topic).context(CONTEXT)? else { return Ok(None) };
        table.complete_rollback(self.job.roll.size.bytes).context(CONTEXT)?;
        let mut offsets = table.offsets().context(CONTEXT)?;
        let lost = table.lost_offsets().context(CONTEXT)?;
        let own = offsets.remove(&self.input);

        // The first snapshot replaces the rows of a Parquet lake.
        if own.is_none()
            && !table.metadata().properties.contains_key(CONVERTED)
            && !lost.contains_key(&self.input)
            && (!offsets.is_empty() || !table.is_empty().context(CONTEXT)?)
        {
            return Err(Error::invalid(
                CONTEXT,
                format!("the table {} has the rows of another writer", table.name()),
            )
            .hint("drop it, or use another `url`, `namespace` or `prefix`"));
        }

        // If a rollback has left these very offsets, it is unknown which rows the table has, so it has no state.
        let json = own.filter(|own| lost.get(&self.input) != Some(own)).and_then(|own| own.batch);
        Ok(Some((table, json.as_deref().map(CopyState::from_json).transpose()?)))
    }

    /// Returns the finding of a `partition` that applies to none of the copies.
    fn unused_partition(&self, step: &str) -> Option<Finding> {
        let levels = &self.job.partition_dirs;
        if levels.iter().all(|level| level.source == pipeline::PartitionSource::Topic) {
            return None;
        }

        // A table that cannot be loaded has a finding of its own.
        let tables = self.job.topics.iter().filter_map(|topic| self.load(topic).ok().flatten());
        let states = tables.filter_map(|(_, state)| state);
        let mut declarations =
            states.filter_map(|state| Declaration::new(&state.columns, levels).ok()).peekable();
        // Without any copy, there is nothing to report yet.
        declarations.peek()?;
        if declarations.any(|declaration| !declaration.definition().partitioning.is_empty()) {
            return None;
        }
        Some(UNUSED_PARTITION.fix("correct or remove `partition`").finding(step, Status::Warn))
    }

    fn take_writer(&mut self, topic: &str) -> cli::Result<CopyWriter> {
        self.writers.remove(topic).ok_or_else(|| Error::unavailable(CONTEXT, "an earlier write has failed"))
    }
}

impl Copies for Tables<'_> {
    fn check_connection(&mut self) -> cli::Result<()> {
        self.catalog.table_names().map(drop).context(CONTEXT)
    }

    fn state(&mut self, topic: &str) -> cli::Result<Option<CopyState>> {
        Ok(self.load(topic)?.and_then(|(_, state)| state))
    }

    fn begin_snapshot(&mut self, topic: &str, columns: &SourceColumns) -> cli::Result<()> {
        let declaration = Declaration::new(columns, &self.job.partition_dirs)?;
        let table = match self.load(topic)? {
            Some((table, _)) => table,
            None => self.catalog.create_table(topic, &declaration.definition()).context(CONTEXT)?,
        };
        let mut writer = CopyWriter::new(self.job, table, &declaration)?;
        writer.table.replace(&declaration.definition()).context(CONTEXT)?;
        self.writers.insert(topic.to_owned(), writer);
        Ok(())
    }

    fn append_rows(&mut self, topic: &str, rows: &[SnapshotRow]) -> cli::Result<Rejected> {
        let mut writer = self.take_writer(topic)?;
        let rejected = writer.append(rows).context(CONTEXT)?;
        if self.writers.len() >= MAX_BUFFERED_SNAPSHOTS {
            writer.table.finish_files().context(CONTEXT)?;
        }
        self.writers.insert(topic.to_owned(), writer);
        Ok(rejected)
    }

    fn apply(
        &mut self,
        topic: &str,
        base: &CopyState,
        columns: &SourceColumns,
        changes: &[Change],
    ) -> cli::Result<Rejected> {
        let Some((table, _)) = self.load(topic)?.filter(|(_, state)| state.as_ref() == Some(base)) else {
            return Err(Error::unavailable(
                CONTEXT,
                "the table was dropped, rolled back, or written by another run",
            ));
        };

        let declaration = Declaration::new(columns, &self.job.partition_dirs)?;
        let mut writer = CopyWriter::new(self.job, table, &declaration)?;
        writer.add_columns(&declaration)?;
        writer.table.set_partitioning(declaration.definition().partitioning).context(CONTEXT)?;

        let rejected = writer.apply(changes).context(CONTEXT)?;
        self.writers.insert(topic.to_owned(), writer);
        Ok(rejected)
    }

    fn commit(&mut self, topic: &str, state: &CopyState) -> cli::Result<()> {
        let mut table = self.take_writer(topic)?.table;
        let offsets = CommittedOffsets {
            to: state.offset.cast_unsigned(),
            batch: Some(state.to_json()?),
            ..CommittedOffsets::default()
        };
        table.commit([(self.input.clone(), offsets)].into()).context(CONTEXT)?;
        if let Err(error) = table.merge_tiny_files() {
            cli::warn(format!("{topic}: small files were not merged: {error}"));
        }

        Ok(())
    }

    fn abort(&mut self, topic: &str) {
        self.writers.remove(topic);
    }
}
