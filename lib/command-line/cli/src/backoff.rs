//! Trying again, less and less often.

use std::sync::Arc;
use std::time::Duration;

use process::StopSignal;

use crate::{Error, Result};

/// So often something is tried without getting on.
const TRIES: u32 = 12;
/// The first pause, and the longest.
const FIRST: Duration = Duration::from_millis(50);
const MOST: Duration = Duration::from_secs(5);

/// Waits longer and longer, as long as nothing gets on.
#[derive(Debug)]
pub struct Backoff {
    stop: Arc<StopSignal>,
    tried: u32,
    tries: u32,
}

impl Backoff {
    /// One that gives up after twelve tries, or when the end is asked for.
    pub fn new(stop: &Arc<StopSignal>) -> Self {
        Self { stop: Arc::clone(stop), tried: 0, tries: TRIES }
    }

    /// Gives up after so many tries.
    #[must_use]
    pub fn tries(self, tries: u32) -> Self {
        Self { tries, ..self }
    }

    /// Something got on.
    pub fn reset(&mut self) {
        self.tried = 0;
    }

    /// Waits before another try: 50 ms, 100 ms, … up to 5 s, or as the server asks.
    ///
    /// # Errors
    /// `word: why` once it gives up.
    pub fn wait(&mut self, doing: &str, word: &str, why: &str, asked: Option<Duration>) -> Result<()> {
        self.tried += 1;
        let wait = asked.unwrap_or_else(|| process::backoff_delay(FIRST, MOST, self.tried));
        if self.tried > self.tries || wait > Duration::from_mins(1) {
            return Err(Error::unavailable(doing, format!("{word}: {why}")));
        }
        self.stopped(doing)?;
        if self.stop.sleep(wait) { self.stopped(doing) } else { Ok(()) }
    }

    /// Goes on, unless the end was asked for.
    ///
    /// # Errors
    /// Says who asked for the end.
    pub fn stopped(&self, doing: &str) -> Result<()> {
        if self.stop.is_requested() { Err(Error::unavailable(doing, self.stop.reason())) } else { Ok(()) }
    }
}
