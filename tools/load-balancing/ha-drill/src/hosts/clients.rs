//! The clients of a turn. Each starts requests at a fixed rate, so a request that hangs hides no later failure.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use cluster_records::HostDrillClient;

const INTERVAL: Duration = Duration::from_millis(200);

/// The start of each request, and its error code if it failed.
pub(super) struct Samples(Vec<(Instant, Option<String>)>);

impl Samples {
    /// Sends requests until `is_over`, and waits for the last ones.
    pub(super) fn collect(request: impl Fn() -> Option<String> + Sync, is_over: &AtomicBool) -> Self {
        let (sender, samples) = mpsc::channel();
        thread::scope(|scope| {
            let mut due_at = Instant::now();
            while !is_over.load(Ordering::SeqCst) {
                scope.spawn(|| sender.send((Instant::now(), request())));
                due_at += INTERVAL;
                thread::sleep(due_at.saturating_duration_since(Instant::now()));
            }
        });
        Self(samples.try_iter().collect())
    }

    /// Counts the failures of a fault with this start and duration.
    pub(super) fn summarize(&self, client: &str, started_at: Instant, duration: Duration) -> HostDrillClient {
        let mut summary = HostDrillClient {
            client: client.to_owned(),
            requests: self.0.len() as u64,
            ..Default::default()
        };
        for (sent_at, error) in self.0.iter().filter_map(|(sent_at, error)| Some((*sent_at, error.as_ref()?)))
        {
            let offset = sent_at.saturating_duration_since(started_at);
            cli::verbose(format!("{client}: {error}, {offset:.1?} after the start of the fault"));
            *summary.errors.entry(error.clone()).or_default() += 1;
            summary.failed += 1;
            summary.failed_on_return += u64::from(offset >= duration);
        }

        summary
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicU32;

    use super::*;

    #[test]
    fn requests_start_while_earlier_ones_hang() {
        let started = AtomicU32::new(0);
        let is_over = AtomicBool::new(false);
        let hang_until_the_third = || {
            is_over.fetch_or(started.fetch_add(1, Ordering::SeqCst) == 2, Ordering::SeqCst);
            while !is_over.load(Ordering::SeqCst) {
                thread::sleep(INTERVAL / 10);
            }
            Some("timeout".to_owned())
        };
        let summary =
            Samples::collect(hang_until_the_third, &is_over).summarize("page", Instant::now(), INTERVAL);
        assert!(summary.failed >= 3 && summary.failed == summary.requests && summary.failed_on_return == 0);
    }
}
