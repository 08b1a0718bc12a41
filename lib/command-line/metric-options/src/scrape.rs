//! Scrapes many targets concurrently; the failure of one does not affect the others.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::{Instant, SystemTime};

use cli::{Answer, Error, Out, Result, RunContext};
use fault::{FailureReason, FaultKind};
use monitoring_records::{Metric, Scrape};

use crate::{MetricOutputArgs, Reading, ScrapeTarget};

/// The metadata that is common to all scrapes of a command.
#[derive(Clone, Copy, Debug)]
pub struct ScrapeJob<'a> {
    /// The protocol: `redfish`, `ipmi` or `snmp`.
    pub source: &'a str,
    /// The help text for each metric name.
    pub help: &'a [(&'a str, &'a str)],
}

/// The data and the `scrape` record of one target.
struct ScrapeResult {
    reading: Reading,
    scrape: Scrape,
}

/// Scrapes all targets, `jobs` at a time. As soon as a target is done, prints its metrics sorted by ID and
/// name, its events, and finally a `scrape` record.
///
/// The answer is yes if everything was read, and no if anything is missing. Missing items are also logged.
///
/// # Errors
/// Fails if no target could be read. The error is retryable if that of any target is.
pub fn scrape_all(
    job: &ScrapeJob,
    targets: &[ScrapeTarget],
    jobs: u16,
    output: &MetricOutputArgs,
    ctx: &RunContext,
    out: &mut Out,
    read: impl Fn(&ScrapeTarget) -> Reading + Sync,
) -> Result {
    let page_cache = output.page_cache()?;
    let (mut failures, mut has_data, mut all_complete) = (Vec::new(), false, true);
    let next_index = AtomicUsize::new(0);
    // The bound keeps the memory low if the output is slow.
    let (sender, receiver) = mpsc::sync_channel(jobs.into());
    std::thread::scope(|scope| {
        for _ in 0..targets.len().min(jobs.into()) {
            let (sender, next_index, read) = (sender.clone(), &next_index, &read);
            scope.spawn(move || {
                while let Some(target) = targets.get(next_index.fetch_add(1, Ordering::Relaxed)) {
                    if sender.send(scrape_one(job, target, ctx, read)).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender);
        for ScrapeResult { reading, scrape } in receiver {
            has_data |=
                !reading.events.is_empty() || reading.metrics.iter().any(|metric| metric.value.is_some());
            failures.extend(reading.failure.map(|failure| (scrape.target.clone(), failure)));
            for missed in &scrape.missed {
                cli::warn(format!("reading {}: {}: {}", scrape.target, missed.id, missed.why));
            }
            scrape.notes.iter().for_each(|note| cli::warn(format!("reading {}: {note}", scrape.target)));
            if let Some(cache) = page_cache {
                cache.update(job.help, &reading.metrics, &scrape);
            } else {
                reading.metrics.iter().try_for_each(|metric| out.emit(metric))?;
                reading.events.iter().try_for_each(|event| out.emit(event))?;
                out.emit(&scrape)?;
                out.flush()?;
            }
            all_complete &= scrape.complete;
        }
        Ok::<_, Error>(())
    })?;
    if let Some(cache) = page_cache {
        output.write_page(cache, out)?;
    }
    if has_data || failures.len() < targets.len() {
        failures.iter().for_each(|(target, failure)| warn_failure(target, failure));
        return Ok(Answer::from(all_complete));
    }
    // No target returned data. Prefer a retryable failure as the result, since a retry may then help.
    failures.sort_by_key(|(_, failure)| failure.kind == FaultKind::Invalid);
    let Some((primary_failure, other_failures)) = failures.split_first() else { return Ok(Answer::Yes) };
    other_failures.iter().for_each(|(target, failure)| warn_failure(target, failure));
    Err(failure_to_error(&primary_failure.0, &primary_failure.1))
}

fn scrape_one(
    job: &ScrapeJob,
    target: &ScrapeTarget,
    ctx: &RunContext,
    read: impl Fn(&ScrapeTarget) -> Reading,
) -> ScrapeResult {
    let started_at = Instant::now();
    let mut reading = if ctx.stop.is_requested() {
        let failure = FailureReason::unavailable("interrupted", ctx.stop.reason());
        Reading { failure: Some(failure), ..Reading::default() }
    } else {
        read(target)
    };
    let now = cli::rfc3339(SystemTime::now()).to_string();
    for metric in &mut reading.metrics {
        metric.target.clone_from(&target.name);
        if metric.time.is_empty() {
            metric.time.clone_from(&now);
        }
    }
    // These messages may quote the target, so normalize them.
    let messages = reading.missed_items.iter_mut().map(|missed| &mut missed.why);
    messages
        .chain(reading.failure.iter_mut().map(|failure| &mut failure.message))
        .for_each(|message| *message = cli::normalize_message(message));
    reading.events.iter_mut().for_each(|event| event.target.clone_from(&target.name));
    let sort_key = |metric: &Metric| (metric.labels.get("id").cloned(), metric.name.clone());
    reading.metrics.sort_by_cached_key(sort_key);
    let failure = reading.failure.as_ref();
    let scrape = Scrape {
        target: target.name.clone(),
        source: job.source.to_owned(),
        complete: failure.is_none() && reading.missed_items.is_empty(),
        error: failure.map(|failure| failure.code.to_owned()),
        why: failure.map(|failure| failure.message.clone()),
        missed: std::mem::take(&mut reading.missed_items),
        notes: std::mem::take(&mut reading.notes),
        metrics: reading.metrics.len() as u64,
        requests: reading.requests,
        elapsed_ms: u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX),
        time: now,
    };
    ScrapeResult { reading, scrape }
}

fn warn_failure(target: &str, failure: &FailureReason) {
    let message = format!("asking {target}: {}", failure.message);
    match &failure.hint {
        Some(hint) => cli::warn_with_hint(message, hint),
        None => cli::warn(message),
    }
}

fn failure_to_error(target: &str, failure: &FailureReason) -> Error {
    let context = format!("asking {target}");
    let error = match failure.kind {
        FaultKind::Invalid => Error::invalid(context, &failure.message),
        FaultKind::Unavailable => Error::unavailable(context, &failure.message),
    };
    match &failure.hint {
        Some(hint) => error.hint(hint),
        None => error,
    }
}
