//! Many machines at once, each for itself.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::{Instant, SystemTime};

use cli::{Answer, Error, Out, Result, RunContext};
use fault::{FailureReason, FaultKind};
use monitoring_records::{Metric, Scrape};

use crate::{Reading, Shown, Target};

/// What a command says of all its readings.
#[derive(Clone, Copy, Debug)]
pub struct Job<'a> {
    /// How machines are asked: `redfish`, `ipmi`, `snmp`.
    pub source: &'a str,
    /// A sentence for each name of a metric.
    pub help: &'a [(&'a str, &'a str)],
}

/// How a machine was read.
struct Done {
    reading: Reading,
    scrape: Scrape,
}

/// Reads all machines, `jobs` at once, and prints what each told as soon as it has ended: its
/// metrics by name and labels, its events, and a `scrape` record as the last.
///
/// Yes if everything was read, no if something is missing. What a machine did not tell is on
/// standard error too.
///
/// # Errors
/// Fails if no machine could be read: as invalid if none of them may be well at another try.
pub fn measure(
    job: &Job,
    targets: &[Target],
    jobs: u16,
    shown: &Shown,
    look: &RunContext,
    out: &mut Out,
    read: impl Fn(&Target) -> Reading + Sync,
) -> Result {
    let page = shown.page();
    let (mut metrics, mut scrapes, mut failures) = (Vec::new(), Vec::new(), Vec::new());
    let mut told = false;
    let next = AtomicUsize::new(0);
    let (sender, done) = mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..targets.len().min(jobs.into()) {
            let (sender, next, read) = (sender.clone(), &next, &read);
            scope.spawn(move || {
                while let Some(target) = targets.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let _ = sender.send(one(job, target, look, read));
                }
            });
        }
        drop(sender);
        for Done { reading, scrape } in done {
            told |= !reading.events.is_empty() || reading.metrics.iter().any(|metric| metric.value.is_some());
            failures.extend(reading.failure.map(|failure| (scrape.target.clone(), failure)));
            for missed in &scrape.missed {
                cli::warn(format!("reading {}: {}: {}", scrape.target, missed.id, missed.why));
            }
            if page.is_some() {
                metrics.extend(reading.metrics);
            } else {
                reading.metrics.iter().try_for_each(|metric| out.emit(metric))?;
                reading.events.iter().try_for_each(|event| out.emit(event))?;
                out.emit(&scrape)?;
                out.flush()?;
            }
            scrapes.push(scrape);
        }
        Ok::<_, Error>(())
    })?;
    if let Some(form) = page {
        metrics.sort_by(|a, b| (&a.target, &a.labels).cmp(&(&b.target, &b.labels)));
        scrapes.sort_by(|a, b| a.target.cmp(&b.target));
        shown.print(form, job.help, &metrics, &scrapes, out)?;
    }
    let well = scrapes.iter().all(|scrape| scrape.complete);
    if told || failures.len() < targets.len() {
        failures.iter().for_each(|(target, failure)| tell(target, failure));
        return Ok(Answer::from(well));
    }
    // Nobody told anything: if one of them may be well next time, another try makes sense.
    failures.sort_by_key(|(_, failure)| failure.kind == FaultKind::Invalid);
    let Some((last, others)) = failures.split_first() else { return Ok(Answer::Yes) };
    others.iter().for_each(|(target, failure)| tell(target, failure));
    Err(error(&last.0, &last.1))
}

fn one(job: &Job, target: &Target, look: &RunContext, read: impl Fn(&Target) -> Reading) -> Done {
    let began = Instant::now();
    let mut reading = if look.stop.is_requested() {
        let failure = FailureReason::unavailable("interrupted", look.stop.reason());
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
    // These words may be the machine's.
    let heard = reading.missed.iter_mut().map(|missed| &mut missed.why);
    heard
        .chain(reading.failure.iter_mut().map(|failure| &mut failure.message))
        .for_each(|why| *why = cli::normalize_message(why));
    reading.events.iter_mut().for_each(|event| event.target.clone_from(&target.name));
    let key = |metric: &Metric| (metric.labels.get("id").cloned(), metric.name.clone());
    reading.metrics.sort_by_cached_key(key);
    let failure = reading.failure.as_ref();
    let scrape = Scrape {
        target: target.name.clone(),
        source: job.source.to_owned(),
        complete: failure.is_none() && reading.missed.is_empty(),
        error: failure.map(|failure| failure.code.to_owned()),
        why: failure.map(|failure| failure.message.clone()),
        missed: std::mem::take(&mut reading.missed),
        metrics: reading.metrics.len() as u64,
        requests: reading.requests,
        elapsed_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
        time: now,
    };
    Done { reading, scrape }
}

fn tell(target: &str, failure: &FailureReason) {
    let message = format!("asking {target}: {}", failure.message);
    match &failure.hint {
        Some(hint) => cli::warn_with_hint(message, hint),
        None => cli::warn(message),
    }
}

fn error(target: &str, failure: &FailureReason) -> Error {
    let doing = format!("asking {target}");
    let error = match failure.kind {
        FaultKind::Invalid => Error::invalid(doing, &failure.message),
        FaultKind::Unavailable => Error::unavailable(doing, &failure.message),
    };
    match &failure.hint {
        Some(hint) => error.hint(hint),
        None => error,
    }
}
