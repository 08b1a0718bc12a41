//! Implements `--compact` and `--expire`, and rewrites a small topic's files when a column's type changes.

use std::time::UNIX_EPOCH;

use cli::{Answer, Context, Error, Out};
use lake::{CompactionOptions, Lake, Maintenance, MaintenanceReport};
use process::StopSignal;
use streaming_records::LakeMaintenance;

use crate::Args;
use crate::job::Job;

/// The largest topic that a writer rewrites by itself, and the longest log that it reads for this.
const MAX_REWRITE_BYTES: u64 = 256 << 20;
const MAX_REWRITE_FILES: usize = 1000;
const MAX_REWRITE_LOG_ENTRIES: u64 = 10_000;

/// Expires and compacts each selected topic, and prints a record for each. The answer is no if a file could
/// not be read.
pub(crate) fn maintain(
    job: &Job,
    mut lake: Lake,
    args: &Args,
    stop: &StopSignal,
    out: &mut Out,
) -> cli::Result {
    let retention_ms = job.retain.map(|retain| retain.ms);
    let options = CompactionOptions { target_bytes: job.roll.size.bytes, retention_ms };
    let now = args.clock.time().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now_ms = i64::try_from(now.as_millis()).unwrap_or(i64::MAX);
    let mut answer = Answer::Yes;
    for topic in selected_topics(job, &lake, args)? {
        let context = format!("maintaining {topic} in the lake {}", job.location);
        let mut maintenance = Maintenance::start(&mut lake, &topic).context(&context)?;
        // Expiry comes first, so that no file is merged only to be removed.
        if args.expire {
            maintenance.expire(now_ms, retention_ms).context(&context)?;
        }
        if args.compact {
            maintenance.compact(options, || stop.is_requested()).context(&context)?;
        }
        for error in &maintenance.skipped {
            cli::warn(format!("{context}: not compacted: {error}"));
            answer = Answer::No;
        }
        let MaintenanceReport { replaced_files, written_files, expired_files, expired_rows, purged_files } =
            maintenance.report;
        out.emit(&LakeMaintenance {
            topic,
            replaced_files,
            written_files,
            expired_files,
            expired_rows,
            purged_files,
            expired_snapshots: None,
        })?;
        out.flush()?;
        if stop.is_requested() {
            return Err(Error::unavailable(context, stop.reason()));
        }
    }
    Ok(answer)
}

/// Returns the topic of `--topic`, or those of the step that have rows, or all.
fn selected_topics(job: &Job, lake: &Lake, args: &Args) -> cli::Result<Vec<String>> {
    let mut topics: Vec<_> = lake.partitions().map(|(topic, _, _)| topic.to_owned()).collect();
    topics.dedup();
    let context = format!("maintaining the lake {}", job.location);
    match &args.topic {
        _ if topics.is_empty() && job.topics.is_empty() => Err(Error::invalid(context, "none found")),
        Some(topic) if topics.contains(&topic.0) => Ok(vec![topic.0.clone()]),
        Some(topic) => Err(Error::invalid(context, format!("there is no topic {}", topic.0))
            .hint(format!("there are: {}", topics.join(", ")))),
        None => {
            topics.retain(|topic| job.topics.is_empty() || job.topics.contains(topic));
            if topics.is_empty() {
                cli::warn(format!("{context}: it has no rows of the step yet"));
            }
            Ok(topics)
        }
    }
}

/// Rewrites the files that have an earlier type for a column, or warns if the topic is too large for that.
/// The rows are committed, so a failure is only a warning too.
pub(crate) fn rewrite_outdated(lake: &mut Lake, topic: &str, stop: &StopSignal) {
    let reason = match try_rewrite(lake, topic, stop) {
        Ok(true) => {
            return cli::verbose(format!("{topic}: a column has a new type; earlier files were rewritten"));
        }
        Ok(false) => String::new(),
        Err(error) => format!(" ({error})"),
    };
    cli::warn(format!(
        "{topic}: earlier files have another type for a column{reason}; programs that read the folders directly may round its values until you run lake-sink --compact"
    ));
}

fn try_rewrite(lake: &mut Lake, topic: &str, stop: &StopSignal) -> lake::Result<bool> {
    if lake.entry_count() > MAX_REWRITE_LOG_ENTRIES {
        return Ok(false);
    }
    let mut maintenance = Maintenance::start(lake, topic)?;
    let (files, bytes) = maintenance.size();
    if files > MAX_REWRITE_FILES || bytes > MAX_REWRITE_BYTES {
        return Ok(false);
    }
    maintenance.compact(CompactionOptions { target_bytes: 0, retention_ms: None }, || stop.is_requested())?;
    maintenance.skipped.pop().map_or(Ok(!stop.is_requested()), Err)
}
