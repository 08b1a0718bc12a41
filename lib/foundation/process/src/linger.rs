//! Delays a partial batch briefly, so that input that trickles in is sent together.

use std::time::{Duration, Instant};

/// The longest time that a partial batch waits. A server accepts a thousand rows almost as quickly as one.
const MAX_LINGER: Duration = Duration::from_millis(200);

/// A timer that limits how long a partial batch waits for more input.
#[derive(Clone, Copy, Debug, Default)]
pub struct Linger {
    started_at: Option<Instant>,
}

impl Linger {
    /// Returns how much longer the batch may wait. The first call starts the timer.
    pub fn remaining(&mut self) -> Duration {
        MAX_LINGER.saturating_sub(self.started_at.get_or_insert_with(Instant::now).elapsed())
    }

    /// Resets the timer for the next batch, after this one was sent.
    pub fn reset(&mut self) {
        self.started_at = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_restarts_the_timer() {
        let mut linger = Linger { started_at: Instant::now().checked_sub(MAX_LINGER) };
        assert_eq!(linger.remaining(), Duration::ZERO);
        linger.reset();
        assert!(linger.remaining() > Duration::ZERO);
    }
}
