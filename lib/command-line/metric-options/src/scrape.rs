//! Prints the results of a round of scrapes, and turns them into an exit status.

use std::time::Instant;

use cli::{Answer, Error, Out, Result, RunContext};
use fault::{FailureReason, FaultKind};
use scraping::{Reading, Round, ScrapeResult, ScrapeTarget};

use crate::MetricOutputArgs;
use crate::page::PageCache;

/// The settings that are common to all scrapes of a command.
#[derive(Clone, Copy, Debug)]
pub struct ScrapeJob<'a> {
    /// The protocol: `redfish`, `ipmi` or `snmp`.
    pub source: &'a str,
    /// The help text for each metric name.
    pub help: &'a [(&'a str, &'a str)],
    /// The targets, in the order in which they are started.
    pub targets: &'a [ScrapeTarget],
    /// The number of targets that are scraped at the same time.
    pub jobs: u16,
    /// The format and destination of the results.
    pub output: &'a MetricOutputArgs,
    /// Whether a next run can continue with the targets that this one has not started by its deadline. Otherwise
    /// the run lasts until all were asked.
    pub is_resumable: bool,
}

/// The totals of one run.
#[derive(Default)]
struct Totals {
    failures: Vec<(String, FailureReason)>,
    postponed: usize,
    has_data: bool,
    is_incomplete: bool,
}

impl ScrapeJob<'_> {
    /// Scrapes the targets. Each gets as much time as `ctx` has now. As soon as a target is done, prints its metrics
    /// sorted by ID and name, its events, and finally a `scrape` record.
    ///
    /// The run begins with the target named `next_target`, and leaves there the first one that it did not ask.
    ///
    /// The answer is yes if everything was read, and no if anything is missing. Missing items are also logged.
    ///
    /// # Errors
    /// Fails if no target could be read. The error is retryable if that of any target is.
    pub fn scrape_all(
        &self,
        next_target: &mut Option<String>,
        ctx: &RunContext,
        out: &mut Out,
        read: impl Fn(&ScrapeTarget, &RunContext) -> Reading + Sync,
    ) -> Result {
        process::raise_open_file_limit();
        let page_cache = self.output.page_cache()?;
        let timeout = ctx.deadline.saturating_duration_since(Instant::now());
        let mut targets: Vec<_> = self.targets.iter().collect();
        let first_index = targets.iter().position(|target| Some(&target.name) == next_target.as_ref());
        targets.rotate_left(first_index.unwrap_or_default());

        let round = Round {
            source: self.source,
            targets: &targets,
            jobs: self.jobs.into(),
            timeout,
            last_start: if self.is_resumable { Some(ctx.deadline) } else { None },
            stop: &ctx.stop,
        };
        let mut totals = Totals::default();
        let first_postponed = round.run(
            |target, deadline| read(target, &RunContext { deadline, ..ctx.clone() }),
            |result| {
                totals.add(result);
                self.print(result, page_cache, out)
            },
        )?;

        if !self.is_resumable && targets.len() > self.jobs.into() && Instant::now() > ctx.deadline {
            cli::warn_with_hint(
                "the run took longer than --timeout, which limits each machine, so runs from cron can overlap",
                "raise --jobs, or use --state, with which a run starts no machine after that time",
            );
        }

        *next_target = first_postponed.map(|target| target.name.clone());
        if let Some(cache) = page_cache {
            self.output.write_page(cache, out)?;
        }
        totals.into_answer(targets.len())
    }

    fn print(&self, result: &ScrapeResult, page_cache: Option<&PageCache>, out: &mut Out) -> Result<()> {
        let ScrapeResult { reading, scrape } = result;
        for missed in &scrape.missed {
            cli::warn(format!("reading {}: {}: {}", scrape.target, missed.id, missed.why));
        }
        for note in &scrape.notes {
            cli::warn(format!("reading {}: {note}", scrape.target));
        }

        let Some(cache) = page_cache else {
            for metric in &reading.metrics {
                out.emit(metric)?;
            }
            for event in &reading.events {
                out.emit(event)?;
            }
            out.emit(scrape)?;
            return out.flush();
        };

        // A postponed target keeps its samples, whose timestamp shows their age.
        if scrape.was_asked() {
            cache.update(self.help, &reading.metrics, scrape);
        }
        Ok(())
    }
}

impl Totals {
    fn add(&mut self, ScrapeResult { reading, scrape }: &ScrapeResult) {
        self.has_data |=
            !reading.events.is_empty() || reading.metrics.iter().any(|metric| metric.value.is_some());
        self.is_incomplete |= !scrape.complete;
        if scrape.was_asked() {
            self.failures.extend(reading.failure.clone().map(|failure| (scrape.target.clone(), failure)));
        } else {
            self.postponed += 1;
        }
    }

    fn into_answer(mut self, target_count: usize) -> Result {
        if self.postponed > 0 {
            let message =
                format!("{} machines were not asked in time, and go first in the next run", self.postponed);
            cli::warn_with_hint(message, "raise --jobs");
        }
        if self.has_data || self.failures.len() + self.postponed < target_count {
            for (target, failure) in &self.failures {
                warn_failure(target, failure);
            }
            return Ok(Answer::from(!self.is_incomplete));
        }

        // No target returned data. Prefer a retryable failure as the result, since a retry may then help.
        self.failures.sort_by_key(|(_, failure)| failure.kind == FaultKind::Invalid);
        let Some((primary_failure, other_failures)) = self.failures.split_first() else {
            return Ok(Answer::Yes);
        };
        for (target, failure) in other_failures {
            warn_failure(target, failure);
        }
        Err(failure_to_error(&primary_failure.0, &primary_failure.1))
    }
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
