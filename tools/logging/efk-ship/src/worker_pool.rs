//! Worker threads that send bulk requests in parallel.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use cli::{Context, Error};
use elastic::{Bulk, DeliveryReport, Index};
use process::StopSignal;

/// Time that requests in flight get to finish after a shutdown signal.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(7);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A finished bulk request, with the outcome of all its documents or the error that ended it.
type CompletedBulk = (Bulk, Result<DeliveryReport, elastic::Error>);

/// Pool of worker threads, each of which sends one bulk request at a time.
pub(crate) struct WorkerPool {
    requests: Sender<Bulk>,
    completed: Receiver<CompletedBulk>,
    worker_count: usize,
    in_flight: usize,
    stop: Arc<StopSignal>,
}

impl WorkerPool {
    /// Starts one worker for each element of `indexes`. Each has its own connection to `server`.
    pub(crate) fn new(indexes: Vec<Index>, server: &str, stop: &Arc<StopSignal>) -> Self {
        let (requests, queue) = channel::<Bulk>();
        let (results, completed) = channel();
        let queue = Arc::new(Mutex::new(queue));
        let worker_count = indexes.len();
        let has_warned = Arc::new(AtomicBool::new(false));
        for index in indexes {
            let queue = Arc::clone(&queue);
            let results = results.clone();
            let has_warned = Arc::clone(&has_warned);
            let server = server.to_owned();

            thread::spawn(move || {
                loop {
                    let next_request = queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                    let Ok(mut bulk) = next_request else { return };
                    let delivery_result = index.deliver(&mut bulk, |reason| {
                        if !has_warned.swap(true, Ordering::Relaxed) {
                            cli::warn(format!(
                                "{server}: the server accepts nothing, trying again: {reason}"
                            ));
                        }
                    });

                    if delivery_result.is_ok() && has_warned.swap(false, Ordering::Relaxed) {
                        cli::info("the server accepts events again");
                    }
                    if results.send((bulk, delivery_result)).is_err() {
                        return;
                    }
                }
            });
        }

        Self { requests, completed, worker_count, in_flight: 0, stop: Arc::clone(stop) }
    }

    /// Queues a bulk request. The caller must make sure that a worker is idle.
    pub(crate) fn submit(&mut self, bulk: Bulk) -> cli::Result<()> {
        self.in_flight += 1;
        self.requests.send(bulk).unavailable("sending events")
    }

    /// Whether every worker has a request in flight.
    pub(crate) fn is_full(&self) -> bool {
        self.in_flight == self.worker_count
    }

    /// Waits for the next request to finish. Returns `None` if no request is in flight.
    pub(crate) fn wait(&mut self) -> cli::Result<Option<CompletedBulk>> {
        let mut stop_requested_at = None;
        while self.in_flight > 0 {
            match self.completed.recv_timeout(POLL_INTERVAL) {
                Ok(completed) => {
                    self.in_flight -= 1;
                    return Ok(Some(completed));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(error) => return Err(error).unavailable("sending events"),
            }

            if self.stop.is_requested()
                && stop_requested_at.get_or_insert_with(Instant::now).elapsed() >= SHUTDOWN_GRACE_PERIOD
            {
                return Err(Error::unavailable("sending events", self.stop.reason()));
            }
        }

        Ok(None)
    }
}
