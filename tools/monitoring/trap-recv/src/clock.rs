//! SNMP v3 timeliness checks, which reject replayed messages (RFC 3414, 3.2).

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Time window: the maximum age of a message, in seconds.
const TIME_WINDOW_SECS: u32 = 150;

/// Maximum number of tracked engines. Only authenticated senders get an entry.
const MAX_ENGINES: usize = 100_000;

/// Latest engine boots and engine time of each sender, and when they were received, by engine ID.
#[derive(Debug, Default)]
pub(crate) struct RemoteClocks(HashMap<Vec<u8>, (u32, u32, Instant)>);

impl RemoteClocks {
    /// Returns whether an authenticated message is within the time window of its sender's clock, and updates
    /// that clock. Some switches have no clock and always send 0, which is accepted.
    pub(crate) fn check_timeliness(&mut self, engine: &[u8], boots: u32, time: u32) -> bool {
        if (boots, time) == (0, 0) {
            return true;
        }

        let latest_clock = self.0.get(engine).copied();
        if let Some((last_boots, last_time, received_at)) = latest_clock {
            let now = last_time.saturating_add(seconds(received_at.elapsed()));
            if boots < last_boots || boots == last_boots && time.saturating_add(TIME_WINDOW_SECS) < now {
                return false;
            }
            if boots == last_boots && time <= last_time {
                return true;
            }
        } else if self.0.len() >= MAX_ENGINES {
            self.0.clear();
        }

        self.0.insert(engine.to_owned(), (boots, time, Instant::now()));
        true
    }
}

/// This engine's clock, to which senders of informs synchronize. Engine boots is the start time in minutes
/// since 1970, so it never decreases and needs no file. Two starts within a minute are within the time
/// window.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalClock {
    boots: u32,
    started_at: Instant,
}

impl LocalClock {
    pub(crate) fn start() -> Self {
        let since_1970 =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Self { boots: seconds(since_1970 / 60), started_at: Instant::now() }
    }

    pub(crate) fn now(self) -> (u32, u32) {
        (self.boots, seconds(self.started_at.elapsed()))
    }

    /// Returns whether a message's engine boots and time are within the time window of this clock.
    pub(crate) fn is_in_time_window(self, boots: u32, time: u32) -> bool {
        let (local_boots, now) = self.now();
        boots == local_boots && time.abs_diff(now) <= TIME_WINDOW_SECS
    }
}

fn seconds(time: Duration) -> u32 {
    u32::try_from(time.as_secs()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_messages_outside_the_time_window() {
        let mut clocks = RemoteClocks::default();
        let timestamps = [(3, 1000), (3, 900), (3, 800), (2, 5000), (4, 0), (3, 1001)];
        let verdicts = timestamps.map(|(boots, time)| clocks.check_timeliness(b"e", boots, time));
        assert_eq!(verdicts, [true, true, false, false, true, false]);
        assert!(clocks.check_timeliness(b"another", 1, 1) && clocks.check_timeliness(b"e", 0, 0));
    }
}
