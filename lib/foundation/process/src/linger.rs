//! What comes bit by bit goes on together.

use std::time::{Duration, Instant};

/// So long what was read waits for more: a server takes a thousand rows almost as quickly as one.
const LONGEST: Duration = Duration::from_millis(200);

/// How long a batch that is not full waits for more.
#[derive(Clone, Copy, Debug, Default)]
pub struct Linger {
    since: Option<Instant>,
}

impl Linger {
    /// How much longer this batch may wait. The first who asks begins it.
    pub fn left(&mut self) -> Duration {
        LONGEST.saturating_sub(self.since.get_or_insert_with(Instant::now).elapsed())
    }

    /// The batch is on its way: the next one waits for itself.
    pub fn end(&mut self) {
        self.since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_batch_waits_for_itself() {
        let mut linger = Linger { since: Instant::now().checked_sub(LONGEST) };
        assert_eq!(linger.left(), Duration::ZERO);
        linger.end();
        assert!(linger.left() > Duration::ZERO);
    }
}
