//! Rate-limited pool of HTTP clients, each of which serves one request at a time.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use http_client::{Client, Options};

/// A pool of idle HTTP clients that share one rate limit.
#[derive(Debug)]
pub(crate) struct ClientPool {
    options: Options,
    idle_clients: Mutex<Vec<Client>>,
    /// The minimum interval between two requests.
    min_interval: Duration,
    next_request_at: Arc<Mutex<Instant>>,
}

/// A client that returns to its pool when dropped.
#[derive(Debug)]
pub(crate) struct PooledClient {
    client: Client,
    pool: Arc<ClientPool>,
}

impl ClientPool {
    /// Creates a pool whose clients together make at most `rate` requests per second.
    pub(crate) fn new(options: Options, rate: Option<u32>) -> Self {
        let min_interval = rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate.max(1));
        Self {
            options,
            idle_clients: Mutex::default(),
            min_interval,
            next_request_at: Arc::new(Mutex::new(Instant::now())),
        }
    }

    /// Creates a pool of clients with other options, under the same rate limit.
    pub(crate) fn with_options(&self, options: Options) -> Self {
        Self {
            options,
            idle_clients: Mutex::default(),
            min_interval: self.min_interval,
            next_request_at: Arc::clone(&self.next_request_at),
        }
    }

    /// Waits for the rate limit and returns a client for one request.
    pub(crate) fn acquire(self: &Arc<Self>) -> http_client::Result<PooledClient> {
        thread::sleep(self.reserve_slot(Instant::now()));
        self.acquire_unthrottled()
    }

    /// Reserves the next request slot and returns the time until it starts.
    fn reserve_slot(&self, now: Instant) -> Duration {
        let mut next_request_at = self.next_request_at.lock().unwrap_or_else(PoisonError::into_inner);
        let slot = now.max(*next_request_at);
        *next_request_at = slot + self.min_interval;
        slot - now
    }

    /// Returns a client without waiting for the rate limit.
    pub(crate) fn acquire_unthrottled(self: &Arc<Self>) -> http_client::Result<PooledClient> {
        let idle_client = self.idle_clients.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let client = idle_client.map_or_else(|| Client::new(&self.options), Ok)?;
        Ok(PooledClient { client, pool: Arc::clone(self) })
    }
}

impl Deref for PooledClient {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Drop for PooledClient {
    fn drop(&mut self) {
        self.pool.idle_clients.lock().unwrap_or_else(PoisonError::into_inner).push(self.client.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_requests_without_allowing_bursts() {
        let pool = ClientPool::new(Options::default(), Some(10));
        let start = Instant::now() + Duration::from_secs(1);
        let wait_at = |ms| pool.reserve_slot(start + Duration::from_millis(ms)).as_millis();
        assert_eq!(
            [wait_at(0), wait_at(0), wait_at(50), wait_at(1000), wait_at(1000)],
            [0, 100, 150, 0, 100]
        );
        let pool = ClientPool::new(Options::default(), None);
        assert_eq!([pool.reserve_slot(start), pool.reserve_slot(start)], [Duration::ZERO; 2]);
    }
}
