//! What loading rows has in common for both table formats: counts, rejected rows, and when to commit.

mod fitter;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cli::{Answer, Error, Out, RejectWriter};
use fault::FaultKind;
use lake::{CommittedOffsets, InvalidRow, Schema, SourceTypes};
use process::StopSignal;
use records::Reject;
use streaming_records::SourceColumns;

pub(crate) use self::fitter::RowFitter;
use crate::Args;
use crate::job::{Job, declared_columns};
use crate::missed_start::MissedStart;
use crate::row::Row;

/// Writes the rows of topics and partitions to a lake, each offset exactly once.
pub(crate) trait Loader<'a> {
    fn run(&mut self) -> &mut RunState<'a>;

    /// Reads what the lake has of a topic. `partition_count` is 0 if it is unknown.
    fn open_topic(&mut self, topic: &str, partition_count: usize) -> cli::Result<()>;

    /// Drops uncommitted rows and closes all topics, so that other writers can take over their partitions.
    fn close_topics(&mut self) -> cli::Result<()>;

    /// Reports columns or a partitioning that do not match the lake, before any input is read.
    fn check_layout(&mut self, _topic: &str, _partition: &str) -> cli::Result<()> {
        Ok(())
    }

    /// Returns the offsets that the lake holds of an open topic's partition.
    fn committed_offsets(&self, topic: &str, partition: &str) -> Option<&CommittedOffsets>;

    /// Returns the IDs of the Kafka topics from which the lake has rows under an open topic's name.
    fn held_topic_ids(&self, topic: &str) -> Vec<&str>;

    fn write_row(&mut self, topic: &str, partition: &str, row: Row) -> cli::Result<()>;

    /// Rejects a row, and skips its offset. `bytes` is its original length if it was truncated.
    fn reject_row(
        &mut self,
        topic: &str,
        partition: &str,
        row: &Row,
        bytes: u64,
        error: InvalidRow,
    ) -> cli::Result<()>;

    /// Infers a topic's schema from the rows so far, if it has none yet, and writes them.
    fn finish_sampling(&mut self, topic: &str) -> cli::Result<()>;

    /// Commits all rows. Before the end of the input, those of a batch or a replayed commit have to wait.
    fn commit_all(&mut self, trigger: CommitTrigger) -> cli::Result<()>;

    /// Returns the columns of an open topic's table, or `None` if it has none yet.
    fn table_schema(&self, _topic: &str) -> cli::Result<Option<Schema>> {
        Ok(None)
    }

    /// Notes that an open topic has lost its oldest messages, which matters to a new table.
    fn note_missed_start(&mut self, _topic: &str, _missed_start: MissedStart) {}

    /// Does the work that follows a regular commit.
    fn after_commit(&mut self) {}

    /// Commits all partitions if the oldest row has reached `--roll-age`.
    fn commit_if_due(&mut self) -> cli::Result<()> {
        if self.run().time_until_commit().is_some_and(|remaining| remaining.is_zero()) {
            self.commit_all(CommitTrigger::Early)?;
            self.after_commit();
        }
        Ok(())
    }

    /// If `result` is an invalid-input error, commits the rows before the bad one. Then returns `result`.
    fn commit_on_invalid(&mut self, result: cli::Result<()>) -> cli::Result<()> {
        match result {
            Err(error) if error.kind() == FaultKind::Invalid && !self.run().is_fenced => {
                self.commit_all(CommitTrigger::Early).and(Err(error))
            }
            result => result,
        }
    }
}

/// The reason for a commit before the files have reached their full size.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommitTrigger {
    /// The run reached `--roll-age`, received a signal or met a bad row.
    Early,
    End,
}

/// The state of a run that does not depend on the table format.
pub(crate) struct RunState<'a> {
    pub(crate) job: &'a Job,
    pub(crate) counts: Counts,
    pub(crate) out: &'a mut Out,
    pub(crate) stop: &'a StopSignal,
    reject_writer: Option<RejectWriter>,
    /// The arrival time of the oldest uncommitted row.
    pub(crate) oldest_row_at: Option<Instant>,
    /// The name of the current `--into` batch, whose rows are committed together.
    pub(crate) batch: Option<String>,
    /// With `--append`, the offset at which the input starts. Its rows may be committed at later ones.
    pub(crate) append_offset: Option<u64>,
    /// Whether a row was taken out of a schema registry's or Kafka Connect's encoding.
    pub(crate) has_decoded_rows: bool,
    pub(crate) fitter: Rc<RowFitter>,
    /// Whether another run has committed the rows that this run was about to commit.
    pub(crate) is_fenced: bool,
    /// The column types that the source of each topic declares.
    source_types: BTreeMap<String, SourceTypes>,
    /// The types of a topic whose source declares none.
    default_types: SourceTypes,
    pub(crate) source_key: Vec<String>,
    /// The ID of each Kafka topic that has one.
    pub(crate) topic_ids: BTreeMap<String, String>,
}

impl<'a> RunState<'a> {
    pub(crate) fn new(
        job: &'a Job,
        args: &Args,
        stop: &'a StopSignal,
        out: &'a mut Out,
    ) -> cli::Result<Self> {
        let mut default_types = SourceTypes::default();
        default_types.adapt_to(&job.partition_dirs);
        let mut fitter = RowFitter::new(job);
        if job.topic.is_some() {
            fitter.set_database_columns(&declared_columns()?);
        }
        Ok(Self {
            job,
            counts: Counts::default(),
            out,
            stop,
            reject_writer: args.aside.open()?,
            oldest_row_at: None,
            batch: None,
            append_offset: None,
            has_decoded_rows: false,
            fitter: Rc::new(fitter),
            is_fenced: false,
            source_types: BTreeMap::new(),
            default_types,
            source_key: Vec::new(),
            topic_ids: BTreeMap::new(),
        })
    }

    /// Adds the column types that a topic's source declares, for columns that are new or must change.
    pub(crate) fn declare_columns(&mut self, topic: &str, source: &SourceColumns) {
        let types = self.source_types.entry(topic.to_owned()).or_default();
        source.columns.iter().for_each(|(column, type_name)| types.declare(column, type_name));
        source.logical_types.iter().for_each(|(column, declared)| types.declare_logical(column, declared));
        types.adapt_to(&self.job.partition_dirs);
        if !source.key.is_empty() {
            self.source_key.clone_from(&source.key);
        }
    }

    #[inline]
    pub(crate) fn source_types(&self, topic: &str) -> &SourceTypes {
        self.source_types.get(topic).unwrap_or(&self.default_types)
    }

    /// Starts the timer of `--roll-age`, unless a row is waiting already.
    #[inline]
    pub(crate) fn note_pending_row(&mut self) {
        self.oldest_row_at.get_or_insert_with(Instant::now);
    }

    /// Returns the time until `--roll-age` forces a commit, or `None` if no row is uncommitted.
    pub(crate) fn time_until_commit(&self) -> Option<Duration> {
        let age = Duration::from(self.job.roll.age);
        self.oldest_row_at.map(|oldest| age.saturating_sub(oldest.elapsed()))
    }

    /// Writes a row to the reject file, or fails if there is none.
    #[cold]
    pub(crate) fn reject(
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
            let field = error.field.map_or_default(|field| format!("{field}: "));
            return Err(Error::invalid(row.location(topic, partition), format!("{field}{}", error.reason))
                .hint("--reject FILE keeps such rows and continues"));
        };
        let origin_bytes = unconverted.map_or_else(|| row.origin.bytes(), |row| row.text.into());
        reject.write(&Reject {
            rule: error.field.is_some().then(|| "column".to_owned()),
            field: error.field,
            error: error.reason,
            ..Reject::new(row.number, &origin_bytes, bytes.max(origin_bytes.len() as u64))
        })
    }

    pub(crate) fn keeps_rejects(&self) -> bool {
        self.reject_writer.is_some()
    }

    /// Makes the rejected rows durable. This precedes each commit, after which they are not read again.
    pub(crate) fn sync_rejects(&mut self) -> cli::Result<()> {
        self.reject_writer.as_mut().map_or(Ok(()), RejectWriter::sync)
    }

    /// Reports the counts, even after an error, and returns the run's answer.
    pub(crate) fn finish(&mut self, result: cli::Result<()>, args: &Args) -> cli::Result {
        let counts = &mut self.counts;
        if result.is_err() {
            counts.forget_uncommitted();
        }
        counts.log_summary();
        let metrics_written = args.metrics.write(&counts.metrics());
        match result {
            // Not retryable: a retry would only fence the other run.
            Err(error) if self.is_fenced => {
                cli::warn(error.to_string());
                metrics_written.map(|()| Answer::No)
            }
            result => result.and(metrics_written).map(|()| args.aside.answer(counts.rejected_rows)),
        }
    }
}

/// The row counts of a run. `rows_read` is the sum of the other fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) rows_read: u64,
    pub(crate) rows_written: u64,
    pub(crate) duplicate_rows: u64,
    pub(crate) rejected_rows: u64,
}

impl Counts {
    /// Stops counting the uncommitted rows, which will be read again.
    pub(crate) fn forget_uncommitted(&mut self) {
        self.rows_read = self.rows_written + self.duplicate_rows + self.rejected_rows;
    }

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
    fn log_summary(&self) {
        let Self { rows_read, rows_written, duplicate_rows, rejected_rows } = self;
        let summary = format!(
            "{rows_read} in = {rows_written} written + {duplicate_rows} held already + {rejected_rows} rejected"
        );
        if *rejected_rows > 0 { cli::info(summary) } else { cli::verbose(summary) }
    }
}
