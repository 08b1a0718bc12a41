//! Relays lines from standard input to a topic.

use std::sync::Arc;

use cli::{BatchId, Context, Error};
use fault::FaultKind;
use ndjson::{FieldNameChecker, Line, LineReader};
use process::StopSignal;
use row_options::{InvalidRow, Rows};
use topic_messages::{Header, InvalidMessage};

use crate::batch_marker::BatchMarker;
use crate::format::{self, LineFormat};
use crate::job::{Endpoint, Job};
use crate::progress::{Progress, RateLimiter, RelayError, Result, map_kafka_error};
use crate::rejects::{Rejection, Rejects};
use crate::target::Target;

const STDIN_CONTEXT: &str = "reading standard input";

/// Relays standard input until its end, then commits or aborts.
pub(crate) fn relay(job: &Job, stop: &Arc<StopSignal>, progress: &mut Progress) -> Result<()> {
    let Endpoint::Topic(topic) = &job.to else { return Ok(()) };
    // A raw value may be any text, so raw input is converted from CSV and the like only if it must be JSON. With
    // `--reject` it is not converted even then: the lines that are not JSON are rejected.
    let needs_json = !job.key_paths.is_empty() || job.codec.encodes_values();
    let rows = if job.format != LineFormat::Raw || needs_json && job.reject.is_none() {
        job.row_input.open(&cli::Input::Stdin, stop)?
    } else {
        job.row_input.open_text(&cli::Input::Stdin, stop)?
    };

    let mut target = Target::open(job, topic)?;
    let batch = BatchId::current()?.filter(|_| job.txn_id.is_some());
    let marker = batch.map(|batch| BatchMarker::open(job, topic, &batch)).transpose()?;
    if let Some(marker) = &marker
        && marker.is_committed()?
    {
        cli::verbose(format!("topic {topic} has this batch"));
        return Ok(());
    }

    target.begin()?;
    let mut rejects = Rejects::open(job.reject.as_ref())?;
    let rate_limiter = RateLimiter::new(job.rate);
    let relay_result = LineRelay {
        job,
        format: job.format,
        is_converted: false,
        stop,
        target: &mut target,
        rejects: &mut rejects,
        rate_limiter,
        progress,
    }
    .relay_all(rows);

    // Flush the rejects first, so that they are stored by the time the commit is visible.
    let flush_result = rejects.flush().map_err(RelayError::from);
    let commit_result = finish(job, &mut target, marker.as_ref(), relay_result.and(flush_result));
    progress.produced_ranges = target.delivered();
    progress.written_count = progress.produced_ranges.values().map(|range| range.count).sum();
    if job.txn_id.is_some() && commit_result.is_err() {
        progress.read_count = 0;
        progress.rejected_count = 0;
    }

    // Do not count messages that were neither delivered nor rejected: the error reports their loss.
    progress.added_count = target.take_added_count().min(progress.written_count);
    progress.read_count =
        progress.read_count.min(progress.written_count - progress.added_count + progress.rejected_count);
    commit_result
}

/// Returns the fields that keys and headers are taken from, to warn about those that never occur.
fn referenced_fields(job: &Job, format: LineFormat) -> FieldNameChecker {
    let mut name_checker = FieldNameChecker::new();
    let headers = job.headers.iter().filter_map(Header::path).map(|path| ("--header", path));
    for (option, path) in job.key_paths.iter().map(|path| ("--key", path)).chain(headers) {
        // The paths were validated when the arguments were parsed.
        let _ = match format {
            LineFormat::Raw => name_checker.add_field(option, path),
            LineFormat::Envelope => name_checker.add_nested_field(option, "value", path),
            // kcat prints the value as a JSON string, so its fields cannot be tracked.
            LineFormat::Kcat => Ok(()),
        };
    }

    name_checker
}

/// Commits the sent messages. After an error, aborts the transaction, or without one flushes the messages
/// sent so far.
fn finish(job: &Job, target: &mut Target, marker: Option<&BatchMarker>, relayed: Result<()>) -> Result<()> {
    match (relayed, &job.txn_id) {
        (Ok(()), _) => {
            let commit_result = match marker.map(BatchMarker::offsets).transpose()? {
                Some((next, group)) => target.commit(Some((&next, group))),
                None => target.commit(None),
            };
            let commit_result = commit_result.map_err(map_kafka_error(target.context()));
            if commit_result.is_err() {
                let _ = target.abort();
            }
            commit_result.map_err(|error| mark_partial(job, error))
        }
        (Err(error), Some(_)) => {
            let _ = target.abort();
            Err(error)
        }
        (Err(error), None) => {
            let _ = target.commit(None);
            Err(mark_partial(job, error))
        }
    }
}

/// Marks a retryable error of a run without transactions as `partial`, because some messages may be in the
/// topic.
fn mark_partial(job: &Job, error: RelayError) -> RelayError {
    match error {
        RelayError::Failed(error) if job.txn_id.is_none() && error.kind() == FaultKind::Unavailable => {
            let reason = error.messages().next().unwrap_or_default();
            let hint = "the topic has part of the input; with --eos it has all of it or nothing";
            RelayError::Failed(Error::unavailable("partial", reason).hint(hint))
        }
        error => error,
    }
}

/// Sends input lines to the target topic.
struct LineRelay<'a> {
    job: &'a Job,
    format: LineFormat,
    /// Whether the lines are the rows of a CSV, Parquet or Avro file.
    is_converted: bool,
    stop: &'a StopSignal,
    target: &'a mut Target,
    rejects: &'a mut Rejects,
    rate_limiter: RateLimiter,
    progress: &'a mut Progress,
}

impl LineRelay<'_> {
    fn relay_all(&mut self, mut rows: Rows) -> Result<()> {
        rows.detect()?;
        self.is_converted = rows.is_converted();
        if self.is_converted {
            self.format = LineFormat::Raw;
        }

        // JSON escapes can make a line up to six times as long as its message.
        let is_verbatim = self.format == LineFormat::Raw && !self.job.codec.encodes_values();
        let max_line_bytes = self.job.max_message_bytes.saturating_mul(if is_verbatim { 1 } else { 6 });
        let mut lines = LineReader::new(rows, max_line_bytes.saturating_add(4096))
            .with_name_checker(referenced_fields(self.job, self.format));
        loop {
            while let Some(line) = lines.next_line() {
                let line_bytes = line.bytes.len();
                self.relay_line(&line)?;
                self.rate_limiter.record(line_bytes);
                while let Some(wait) = self.rate_limiter.delay() {
                    if self.stop.sleep(wait) {
                        return Err(Error::unavailable(STDIN_CONTEXT, self.stop.reason()).into());
                    }
                }
            }

            // Check before blocking, so that a slow writer learns of a failed delivery by its next line, not
            // at the end of the input.
            self.target.check_deliveries()?;
            if !lines.fill().context(STDIN_CONTEXT)? {
                break;
            }
        }

        if let Some(line) = lines.unterminated_line() {
            self.relay_line(&line)?;
        }
        if !self.target.has_seen_changes() {
            cli::warn_missing_fields(lines.name_checker());
        }
        Ok(())
    }

    fn relay_line(&mut self, line: &Line) -> Result<()> {
        let keeps_blank_lines = self.format == LineFormat::Raw && !self.is_converted;
        if !keeps_blank_lines && line.bytes.trim_ascii().is_empty() && !line.is_too_long() {
            return Ok(());
        }

        let invalid_row = if self.is_converted { InvalidRow::from_line(line.bytes) } else { None };
        let invalid_message = if let Some(row) = invalid_row {
            Some(InvalidMessage::new(row.reason))
        } else if line.is_too_long() {
            Some(InvalidMessage::new(format!("{} bytes are more than --max-bytes", line.length_bytes)))
        } else {
            match format::parse_line(self.format, line.bytes) {
                Ok(record) => self.target.send(record)?,
                Err(invalid_message) => Some(invalid_message),
            }
        };

        if let Some(invalid_message) = invalid_message {
            let row = invalid_row.map_or(line.bytes, |row| row.text);
            let rejection = Rejection {
                line: line.number,
                reason: &invalid_message,
                row,
                row_bytes: line.length_bytes - (line.bytes.len() - row.len()) as u64,
                message: None,
            };
            self.rejects.write("reading standard input line", &rejection, Some(self.target))?;
            self.progress.rejected_count += 1;
        }

        self.progress.read_count += 1;
        Ok(())
    }
}
