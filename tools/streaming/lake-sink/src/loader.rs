//! The state of a run beside its tables: counts, declared columns, rejected rows, and when to commit.

mod fitter;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cli::{Answer, Error, Out, RejectWriter};
use lake::{InvalidRow, SourceTypes};
use process::StopSignal;
use records::Reject;
use streaming_records::SourceColumns;

pub(crate) use self::fitter::RowFitter;
use crate::Args;
use crate::job::{Job, declared_columns};
use crate::row::Row;

/// The reason for a commit before the files have reached their full size.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CommitTrigger {
    /// The run reached `--roll-age`, received a signal or met a bad row.
    Early,
    End,
}

/// The state of a run that all its topics share.
pub(crate) struct RunState<'a> {
    pub(crate) job: &'a Job,
    pub(crate) counts: Counts,
    pub(crate) out: &'a mut Out,
    pub(crate) stop: &'a StopSignal,
    reject_writer: Option<RejectWriter>,
    /// Set while a step of a pipeline reads topics.
    #[cfg(not(minimal_build))]
    pub(crate) reject_topics: Option<(kafka_options::rejects::RejectProducer, kafka::Connection)>,
    /// The arrival time of the oldest uncommitted row.
    pub(crate) oldest_row_at: Option<Instant>,
    /// The name of the current `--into` batch, whose rows are committed together.
    pub(crate) batch: Option<String>,
    /// Whether a row was taken out of a schema registry's or Kafka Connect's encoding.
    pub(crate) has_decoded_rows: bool,
    pub(crate) fitter: RowFitter,
    /// Whether another run has committed the rows that this run was about to commit.
    pub(crate) is_fenced: bool,
    /// The column types that the source of each topic declares.
    source_types: BTreeMap<String, SourceTypes>,
    /// The types of a topic whose source declares none.
    default_types: SourceTypes,
    /// The key that the command which runs lake-sink declares.
    pub(crate) source_key: Vec<String>,
    /// The columns in the header of each topic's last message that had one.
    pub(crate) message_columns: BTreeMap<String, SourceColumns>,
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
        fitter.may_substitute = args.aside.is_enabled();
        if job.topic.is_some() {
            fitter.set_database_columns(&declared_columns()?);
        }

        Ok(Self {
            job,
            counts: Counts::default(),
            out,
            stop,
            reject_writer: args.aside.open()?,
            #[cfg(not(minimal_build))]
            reject_topics: None,
            oldest_row_at: None,
            batch: None,
            has_decoded_rows: false,
            fitter,
            is_fenced: false,
            source_types: BTreeMap::new(),
            default_types,
            source_key: Vec::new(),
            message_columns: BTreeMap::new(),
            topic_ids: BTreeMap::new(),
        })
    }

    /// Adds the column types that a topic's source declares, for columns that are new or must change.
    pub(crate) fn declare_columns(&mut self, topic: &str, source: &SourceColumns) {
        let types = self.source_types.entry(topic.to_owned()).or_default();
        for (column, type_name) in &source.columns {
            types.declare(column, type_name);
        }
        for (column, declared) in &source.logical_types {
            types.declare_logical(column, declared);
        }

        types.adapt_to(&self.job.partition_dirs);
        if !source.key.is_empty() {
            self.source_key.clone_from(&source.key);
        }
    }

    /// Takes the columns of a message's header in place of the earlier ones.
    pub(crate) fn set_message_columns(&mut self, topic: &str, columns: SourceColumns) {
        self.declare_columns(topic, &SourceColumns { key: Vec::new(), ..columns.clone() });
        self.message_columns.insert(topic.to_owned(), columns);
    }

    /// Forgets what a topic's source has declared before a new snapshot.
    #[cfg(not(minimal_build))]
    pub(crate) fn forget_columns(&mut self, topic: &str) {
        self.source_types.remove(topic);
        self.message_columns.remove(topic);
    }

    /// Returns the key that the source of a topic's rows declares, which may be empty; `None` if it declares nothing.
    #[inline]
    pub(crate) fn declared_key(&self, topic: &str) -> Option<&[String]> {
        if !self.source_key.is_empty() {
            return Some(&self.source_key);
        }
        self.message_columns.get(topic).map(|columns| &columns.key[..])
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

    /// Keeps a row in the reject file and the reject topic, or fails if there is neither.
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
        if !self.keeps_rejects() {
            let field = error.field.map_or_default(|field| format!("{field}: "));
            return Err(Error::invalid(row.location(topic, partition), format!("{field}{}", error.reason))
                .hint("--reject FILE keeps such rows and continues"));
        }

        let origin_bytes = unconverted.map_or_else(|| row.origin.bytes(), |row| row.text.into());
        let reject = Reject {
            rule: if error.field.is_some() { Some("column".to_owned()) } else { None },
            field: error.field,
            error: error.reason,
            ..Reject::new(row.number, &origin_bytes, bytes.max(origin_bytes.len() as u64))
        };
        if let Some(file) = &mut self.reject_writer {
            file.write(&reject)?;
        }

        #[cfg(not(minimal_build))]
        if let Some((producer, connection)) = &mut self.reject_topics {
            producer.write(connection, topic, &reject)?;
        }
        Ok(())
    }

    /// Whether bad rows go to reject topics, and are counted with the offsets.
    pub(crate) fn has_reject_topics(&self) -> bool {
        cfg_select! {
            minimal_build => false,
            _ => self.reject_topics.is_some(),
        }
    }

    pub(crate) fn keeps_rejects(&self) -> bool {
        self.reject_writer.is_some() || self.has_reject_topics()
    }

    /// Makes the rejected rows durable. This precedes each commit, after which they are not read again.
    pub(crate) fn sync_rejects(&mut self) -> cli::Result<()> {
        #[cfg(not(minimal_build))]
        if let Some((producer, _)) = &self.reject_topics {
            producer.flush()?;
        }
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
