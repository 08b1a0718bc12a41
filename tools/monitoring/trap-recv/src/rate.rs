//! Limits the message rate of each source address.

use std::collections::HashMap;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::{Duration, Instant};

/// A limit of `count` messages per `window`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate {
    count: u64,
    window: Duration,
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || "write COUNT/TIME, such as 1000/10s".to_owned();
        let (count, window) = text.split_once('/').ok_or_else(syntax_error)?;
        let count = count.parse().ok().filter(|count| *count > 0).ok_or_else(syntax_error)?;
        let window: cli::Duration = window.parse().map_err(|_| syntax_error())?;
        if window.is_zero() { Err(syntax_error()) } else { Ok(Self { count, window: *window }) }
    }
}

/// Counters of one source address in its current rate window.
#[derive(Clone, Copy, Debug)]
struct SourceWindow {
    started_at: Instant,
    count: u64,
    filtered_count: u64,
    has_warned: bool,
}

/// Fixed-window rate limiter, by source address.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    rate: Rate,
    windows: HashMap<IpAddr, SourceWindow>,
    swept_at: Instant,
}

/// Maximum number of tracked addresses, which are easy to spoof. At the limit, all windows are reset.
const MAX_SOURCES: usize = 100_000;

impl RateLimiter {
    pub(crate) fn new(rate: Rate) -> Self {
        Self { rate, windows: HashMap::new(), swept_at: Instant::now() }
    }

    /// Counts a message from `from` and returns whether it is within the limit.
    pub(crate) fn admit(&mut self, from: IpAddr) -> bool {
        let now = Instant::now();
        if self.windows.len() >= MAX_SOURCES && !self.windows.contains_key(&from) {
            self.close_windows(|_| true);
        }

        let new_window = SourceWindow { started_at: now, count: 0, filtered_count: 0, has_warned: false };
        let window = self.windows.entry(from).or_insert(new_window);
        if now.duration_since(window.started_at) >= self.rate.window {
            warn_about_drops(from, window, self.rate);
            *window = new_window;
        }

        window.count += 1;
        let is_admitted = window.count <= self.rate.count;
        window.filtered_count += u64::from(!is_admitted);
        is_admitted
    }

    /// Returns true only on the first call for `from` in its current window.
    pub(crate) fn should_warn(&mut self, from: IpAddr) -> bool {
        self.windows.get_mut(&from).is_some_and(|window| !std::mem::replace(&mut window.has_warned, true))
    }

    /// Removes expired windows and warns about their dropped messages, at most once per second.
    pub(crate) fn sweep_expired(&mut self) {
        if self.swept_at.elapsed() >= Duration::from_secs(1) {
            self.swept_at = Instant::now();
            let length = self.rate.window;
            self.close_windows(|window| window.started_at.elapsed() >= length);
        }
    }

    /// Removes all windows and warns about their dropped messages.
    pub(crate) fn finish(&mut self) {
        self.close_windows(|_| true);
    }

    fn close_windows(&mut self, predicate: impl Fn(&SourceWindow) -> bool) {
        let rate = self.rate;
        self.windows.retain(|from, window| {
            let should_close = predicate(window);
            if should_close {
                warn_about_drops(*from, window, rate);
            }
            !should_close
        });
    }
}

fn warn_about_drops(from: IpAddr, window: &SourceWindow, rate: Rate) {
    if window.filtered_count > 0 {
        let filtered = window.filtered_count;
        let limit = rate.count;
        let seconds = rate.window.as_secs_f64();
        cli::warn(format!("{filtered} messages from {from} were left out: more than {limit} in {seconds} s"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_each_address_separately() {
        let mut limiter = RateLimiter::new("2/1h".parse().unwrap());
        let [noisy_address, quiet_address] = [1, 2].map(|last| IpAddr::from([10, 0, 0, last]));
        let verdicts: Vec<_> = [noisy_address, noisy_address, noisy_address, quiet_address]
            .into_iter()
            .map(|from| limiter.admit(from))
            .collect();
        assert_eq!(verdicts, [true, true, false, true]);
        assert_eq!(limiter.windows[&noisy_address].filtered_count, 1);
        assert!(limiter.should_warn(noisy_address) && !limiter.should_warn(noisy_address));
    }

    #[test]
    fn rejects_malformed_rates() {
        for invalid_rate in ["", "10", "0/1s", "5/0s", "5/x", "-1/1s"] {
            assert!(invalid_rate.parse::<Rate>().is_err(), "{invalid_rate}");
        }
    }
}
