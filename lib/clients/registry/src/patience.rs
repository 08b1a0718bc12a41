//! Trying again: bounded, jittered, and as the registry asks (RFC 9110 §10.2.3).

use std::thread;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};

use crate::Error;

/// The first pause of our own, and the longest.
const FIRST: Duration = Duration::from_millis(200);
const MOST: Duration = Duration::from_secs(5);

/// How often something may still be tried.
#[derive(Debug)]
pub(crate) struct Patience {
    deadline: Instant,
    tries: u32,
    tried: u32,
}

impl Patience {
    pub(crate) fn new(deadline: Instant, tries: u32) -> Self {
        Self { deadline, tries, tried: 0 }
    }

    /// It got further: what went wrong before does not count any more.
    pub(crate) fn renew(&mut self) {
        self.tried = 0;
    }

    /// Waits until another try makes sense; gives the error back if none does.
    pub(crate) fn wait(&mut self, error: Error) -> Result<(), Error> {
        if error.kind() == FaultKind::Invalid {
            return Err(error);
        }
        self.again(error)
    }

    /// The same for an error that another try can mend, whatever it says of itself.
    pub(crate) fn again(&mut self, error: Error) -> Result<(), Error> {
        self.tried += 1;
        let pause = error.retry_after().unwrap_or_else(|| process::backoff_delay(FIRST, MOST, self.tried));
        if self.tried >= self.tries || pause >= self.deadline.saturating_duration_since(Instant::now()) {
            return Err(error);
        }
        thread::sleep(pause);
        Ok(())
    }

    /// Does something until it succeeds or another try makes no sense.
    pub(crate) fn with<T>(mut self, mut work: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
        loop {
            match work() {
                Ok(done) => return Ok(done),
                Err(error) => self.wait(error)?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::asking;

    fn busy(retry_after: Option<Duration>) -> Error {
        asking("x")(http_client::Error::Status { status: 503, retry_after, text: String::new() })
    }

    #[test]
    fn tries_are_counted_until_something_moves() {
        let soon = Instant::now() + Duration::from_mins(1);
        let at_once = || busy(Some(Duration::ZERO));
        let mut patience = Patience::new(soon, 3);
        assert!(patience.wait(at_once()).is_ok() && patience.wait(at_once()).is_ok());
        patience.renew();
        assert!(patience.wait(at_once()).is_ok() && patience.wait(at_once()).is_ok());
        assert!(patience.wait(at_once()).is_err());
    }

    #[test]
    fn a_wait_beyond_the_deadline_is_not_begun() {
        let soon = Instant::now() + Duration::from_secs(10);
        for long in [Duration::from_hours(1), Duration::from_secs(u64::MAX)] {
            assert!(Patience::new(soon, 9).wait(busy(Some(long))).is_err() && Instant::now() < soon);
        }
    }
}
