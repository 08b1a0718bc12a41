//! Connections, lent to whoever has a conversation: each has one for itself.

use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use http_client::{Client, Options};

/// Those that nobody uses now.
#[derive(Debug)]
pub(crate) struct Clients {
    options: Options,
    idle: Mutex<Vec<Client>>,
    /// Between two requests.
    gap: Duration,
    /// When the next request may be made.
    next: Mutex<Instant>,
}

/// A client that goes back when its conversation is over.
#[derive(Debug)]
pub(crate) struct Lent {
    client: Client,
    home: Arc<Clients>,
}

impl Clients {
    /// Clients that together make at most so many requests a second.
    pub(crate) fn new(options: Options, rate: Option<u32>) -> Self {
        let gap = rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate.max(1));
        Self { options, idle: Mutex::default(), gap, next: Mutex::new(Instant::now()) }
    }

    /// A client for one request, once it may be made.
    pub(crate) fn lend(self: &Arc<Self>) -> http_client::Result<Lent> {
        thread::sleep(self.turn(Instant::now()));
        self.idle()
    }

    /// How long the next request has to wait for its turn.
    fn turn(&self, now: Instant) -> Duration {
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        let turn = now.max(*next);
        *next = turn + self.gap;
        turn - now
    }

    /// A client for whoever makes no request yet.
    pub(crate) fn idle(self: &Arc<Self>) -> http_client::Result<Lent> {
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let client = idle.map_or_else(|| Client::new(&self.options), Ok)?;
        Ok(Lent { client, home: Arc::clone(self) })
    }
}

impl Deref for Lent {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        self.home.idle.lock().unwrap_or_else(PoisonError::into_inner).push(self.client.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_wait_for_their_turn_and_none_is_saved_up() {
        let clients = Clients::new(Options::default(), Some(10));
        let start = Instant::now() + Duration::from_secs(1);
        let after = |ms| clients.turn(start + Duration::from_millis(ms)).as_millis();
        assert_eq!([after(0), after(0), after(50), after(1000), after(1000)], [0, 100, 150, 0, 100]);
        let clients = Clients::new(Options::default(), None);
        assert_eq!([clients.turn(start), clients.turn(start)], [Duration::ZERO; 2]);
    }
}
