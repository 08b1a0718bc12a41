//! Open-loop load generator: requests start at a fixed rate, regardless of earlier results.
//!
//! A closed-loop client waits for each response before it sends the next request, so it sends the least while
//! the service is down and hides the outage. Here request n is due at n/rate seconds. The worker pool is
//! large enough to keep that schedule even if every request times out, and each [`Sample`] reports how late
//! the pool itself was.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::probe::Target;

/// Extra workers beyond the maximum that can be busy, in case the host stalls.
const SPARE_WORKERS: u32 = 8;

/// A worker's stack size: enough for a TLS handshake, and small enough for a thousand workers.
const WORKER_STACK_BYTES: usize = 512 << 10;

/// The request rate, timeout and success criteria of a load test.
#[derive(Clone, Debug)]
pub struct LoadConfig {
    /// The number of new requests per second.
    pub rate: u32,
    /// The timeout of each request.
    pub timeout: Duration,
    /// The HTTP statuses that count as success.
    pub expected_statuses: Vec<u16>,
}

impl LoadConfig {
    /// Returns the number of workers needed so that a request never waits for one.
    pub fn workers(&self) -> u32 {
        let busy_micros_per_second = u128::from(self.rate) * self.timeout.as_micros();
        u32::try_from(busy_micros_per_second.div_ceil(1_000_000))
            .unwrap_or(u32::MAX)
            .saturating_add(SPARE_WORKERS)
    }

    /// Returns the time after the start at which request `n` is due.
    fn due_offset(&self, n: u32) -> Duration {
        Duration::from_secs_f64(f64::from(n) / f64::from(self.rate.max(1)))
    }
}

/// The result of one request. Times are relative to [`LoadGenerator::started_at`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sample {
    /// The time at which the request started.
    pub started_at: Duration,
    /// The delay behind schedule, which the local host caused.
    pub start_delay: Duration,
    /// The time at which the request completed or failed.
    pub finished_at: Duration,
    /// The HTTP status; `None` if none was read.
    pub status: Option<u16>,
    /// The error code: that of a [`Cause`](crate::probe::Cause), or `status` for an unexpected status. `None` on
    /// success.
    pub error: Option<&'static str>,
}

/// A running load test.
#[derive(Debug)]
pub struct LoadGenerator {
    started_at: Instant,
    stop: Arc<AtomicBool>,
    workers: Vec<JoinHandle<Vec<Sample>>>,
}

impl LoadGenerator {
    /// Starts the workers. Pass a target from [`Target::without_resumption`], because a new client has no TLS
    /// session to resume.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub fn start(target: &Target, config: &LoadConfig) -> io::Result<Self> {
        let started_at = Instant::now() + Duration::from_millis(20);
        let mut load = Self { started_at, stop: Arc::default(), workers: Vec::new() };
        let next_request = Arc::new(AtomicU32::new(0));
        for _ in 0..config.workers() {
            let target = target.clone();
            let config = config.clone();
            let next_request = Arc::clone(&next_request);
            let stop = Arc::clone(&load.stop);
            let work = move || run_worker(&target, &config, started_at, &next_request, &stop);
            match thread::Builder::new().stack_size(WORKER_STACK_BYTES).spawn(work) {
                Ok(worker) => load.workers.push(worker),
                Err(error) => {
                    load.finish();
                    return Err(error);
                }
            }
        }

        Ok(load)
    }

    /// Returns the time at which the first request is due.
    pub fn started_at(&self) -> Instant {
        self.started_at
    }

    /// Stops new requests, waits for those in flight, and returns all samples in start order.
    pub fn finish(self) -> Vec<Sample> {
        self.stop.store(true, Ordering::SeqCst);
        let mut samples: Vec<_> =
            self.workers.into_iter().flat_map(|worker| worker.join().unwrap_or_default()).collect();
        samples.sort_by_key(|sample| sample.started_at);
        samples
    }
}

fn run_worker(
    target: &Target,
    config: &LoadConfig,
    started_at: Instant,
    next_request: &AtomicU32,
    stop: &AtomicBool,
) -> Vec<Sample> {
    let mut samples = Vec::new();
    loop {
        let due_at = started_at + config.due_offset(next_request.fetch_add(1, Ordering::SeqCst));
        thread::sleep(due_at.saturating_duration_since(Instant::now()));
        if stop.load(Ordering::SeqCst) {
            return samples;
        }

        let sent_at = Instant::now();
        let reply = target.get(sent_at + config.timeout);
        let error = match &reply.error {
            Some(failure) => Some(failure.cause.as_str()),
            None if reply.is_success(&config.expected_statuses) => None,
            None => Some("status"),
        };
        samples.push(Sample {
            started_at: sent_at.saturating_duration_since(started_at),
            start_delay: sent_at.saturating_duration_since(due_at),
            finished_at: (sent_at + reply.elapsed).saturating_duration_since(started_at),
            status: reply.status,
            error,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::probe::Trust;
    use std::net::TcpListener;

    #[test]
    fn keeps_the_rate_while_the_server_does_not_respond() {
        // Connections queue in the backlog and never get a response.
        let silent_listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", silent_listener.local_addr().unwrap());
        let target = Target::new(&url, &Trust::Insecure, None, Instant::now()).unwrap();
        let config =
            LoadConfig { rate: 50, timeout: Duration::from_millis(200), expected_statuses: vec![200] };
        let load = LoadGenerator::start(&target, &config).unwrap();
        thread::sleep(Duration::from_millis(620));

        let samples = load.finish();
        // A closed loop would have made 3 requests per worker; the rate calls for 30.
        assert!((25..=32).contains(&samples.len()), "{}", samples.len());
        assert!(samples.iter().all(|sample| sample.error == Some("timeout")));
        assert!(samples.iter().all(|sample| sample.finished_at > sample.started_at));
    }

    #[test]
    fn has_a_worker_for_every_request_in_flight() {
        let config = LoadConfig { rate: 100, timeout: Duration::from_millis(300), expected_statuses: vec![] };
        assert_eq!(config.workers(), 30 + SPARE_WORKERS);
    }
}
