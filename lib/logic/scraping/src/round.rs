//! One round over all targets, on a pool of threads.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};

use fault::{FailureReason, Result};
use monitoring_records::{Metric, Scrape};
use process::StopSignal;

use crate::{Reading, ScrapeTarget};

/// The data and the `scrape` record of one target.
#[derive(Debug)]
pub struct ScrapeResult {
    /// The metrics, sorted by ID and name, and the events.
    pub reading: Reading,
    /// The record that says whether they are complete.
    pub scrape: Scrape,
}

/// The settings of a round.
#[derive(Clone, Copy, Debug)]
pub struct Round<'a> {
    /// The protocol: `redfish`, `ipmi` or `snmp`.
    pub source: &'a str,
    /// The targets, in the order in which they are started.
    pub targets: &'a [&'a ScrapeTarget],
    /// The number of targets that are scraped at the same time.
    pub jobs: usize,
    /// The time that each target gets.
    pub timeout: Duration,
    /// The time after which targets are postponed instead of started. The first `jobs` are always started.
    pub last_start: Option<Instant>,
    /// The signal after which no target is started.
    pub stop: &'a StopSignal,
}

impl<'a> Round<'a> {
    /// Calls `read` with each target and its deadline, and passes each result on as soon as it is there. Returns the
    /// first target that was postponed.
    ///
    /// # Errors
    /// Fails if `on_result` does.
    pub fn run(
        &self,
        read: impl Fn(&ScrapeTarget, Instant) -> Reading + Sync,
        mut on_result: impl FnMut(&ScrapeResult) -> Result<()>,
    ) -> Result<Option<&'a ScrapeTarget>> {
        let next_index = AtomicUsize::new(0);
        let first_postponed = AtomicUsize::new(usize::MAX);
        // The bound keeps the memory low if the output is slow.
        let (sender, receiver) = mpsc::sync_channel(self.jobs);

        std::thread::scope(|scope| {
            for _ in 0..self.targets.len().min(self.jobs) {
                let sender = sender.clone();
                scope.spawn(|| self.work(&read, &next_index, &first_postponed, sender));
            }
            drop(sender);

            for result in receiver {
                on_result(&result)?;
            }
            Ok::<_, fault::Error>(())
        })?;
        Ok(self.targets.get(first_postponed.into_inner()).copied())
    }

    /// Scrapes one target after another, until none is left or nobody receives the results.
    #[expect(clippy::needless_pass_by_value, reason = "the receiver ends when the last sender is dropped")]
    fn work(
        &self,
        read: &impl Fn(&ScrapeTarget, Instant) -> Reading,
        next_index: &AtomicUsize,
        first_postponed: &AtomicUsize,
        sender: mpsc::SyncSender<ScrapeResult>,
    ) {
        loop {
            let index = next_index.fetch_add(1, Ordering::Relaxed);
            let Some(target) = self.targets.get(index) else { return };

            let started_at = Instant::now();
            let is_late =
                index >= self.jobs && self.last_start.is_some_and(|last_start| started_at >= last_start);
            let reading = if self.stop.is_requested() {
                Reading::failed(FailureReason::unavailable("interrupted", self.stop.reason()))
            } else if is_late {
                first_postponed.fetch_min(index, Ordering::Relaxed);
                let reason = "not asked: other machines used up --timeout";
                Reading::failed(FailureReason::unavailable(Scrape::NOT_ASKED, reason))
            } else {
                read(target, started_at + self.timeout)
            };

            if sender.send(complete(self.source, target, reading, started_at)).is_err() {
                return;
            }
        }
    }
}

/// Fills in the target and the time of a reading, and adds its `scrape` record.
fn complete(source: &str, target: &ScrapeTarget, mut reading: Reading, started_at: Instant) -> ScrapeResult {
    let now = values::time::format_millis(SystemTime::now()).to_string();
    for metric in &mut reading.metrics {
        metric.target.clone_from(&target.name);
        if metric.time.is_empty() {
            metric.time.clone_from(&now);
        }
    }

    // These messages may quote the target, so normalize them.
    let messages = reading.missed_items.iter_mut().map(|missed| &mut missed.why);
    for message in messages.chain(reading.failure.iter_mut().map(|failure| &mut failure.message)) {
        *message = fault::normalize_message(message);
    }
    for event in &mut reading.events {
        event.target.clone_from(&target.name);
    }

    let sort_key = |metric: &Metric| (metric.labels.get("id").cloned(), metric.name.clone());
    reading.metrics.sort_by_cached_key(sort_key);
    let failure = reading.failure.as_ref();
    let scrape = Scrape {
        target: target.name.clone(),
        source: source.to_owned(),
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
