//! Finds out whether another balancer serves the API while this one cannot.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use cli::Context;

use crate::Args;
use crate::urls::{UrlChecker, is_local_address};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Longer than the time by which one haproxy can see a recovered API server before another.
const MIN_YIELD_DELAY: Duration = Duration::from_secs(3);
const MAX_YIELD_DELAY: Duration = Duration::from_mins(10);

/// The check of `--peer-url`.
#[derive(Debug)]
pub(crate) struct PeerCheck {
    urls: UrlChecker,
    vip: Option<IpAddr>,
    /// Set with `--watch`. A thread then sends the requests, so that a silent peer delays no round.
    is_watching: bool,
    is_degraded: AtomicBool,
    should_yield: AtomicBool,
}

impl PeerCheck {
    pub(crate) fn start(args: &Args, deadline: Instant) -> cli::Result<Arc<Self>> {
        let check = Arc::new(Self {
            urls: UrlChecker::new(&args.peer_urls, args, deadline)?,
            vip: args.vip,
            is_watching: args.watch,
            is_degraded: AtomicBool::new(false),
            should_yield: AtomicBool::new(false),
        });
        if args.watch && !args.peer_urls.is_empty() {
            let check = Arc::clone(&check);
            thread::Builder::new().spawn(move || check.watch()).unavailable("starting a thread")?;
        }

        Ok(check)
    }

    /// Returns whether to give up the address. `is_degraded`: this node serves applications, but not the API.
    pub(crate) fn should_yield(&self, is_degraded: bool, deadline: Instant) -> bool {
        if !self.is_watching {
            return is_degraded && self.is_peer_better(deadline);
        }
        self.is_degraded.store(is_degraded, Ordering::Relaxed);
        is_degraded && self.should_yield.load(Ordering::Relaxed)
    }

    /// Once the address has left this node, only a peer that has taken it counts: its keepalived may be down.
    fn is_peer_better(&self, deadline: Instant) -> bool {
        let has_left = self.vip.is_some_and(|vip| matches!(is_local_address(vip), Ok(false)));
        let results = self.urls.run(has_left, deadline);
        results.iter().any(|result| result.check.ok && (!has_left || result.check.name == "vip"))
    }

    fn watch(&self) {
        let mut timer = YieldTimer::default();
        loop {
            if self.is_degraded.load(Ordering::Relaxed) {
                timer.observe(self.is_peer_better(Instant::now() + REQUEST_TIMEOUT), Instant::now());
            } else {
                timer = YieldTimer::default();
            }
            self.should_yield.store(timer.has_expired, Ordering::Relaxed);
            thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Delays a handover, and backs off after each one that did not last.
#[derive(Default)]
struct YieldTimer {
    better_since: Option<Instant>,
    failed_handovers: u32,
    has_expired: bool,
}

impl YieldTimer {
    fn observe(&mut self, is_peer_better: bool, now: Instant) {
        self.failed_handovers += u32::from(self.has_expired && !is_peer_better);
        self.better_since = if is_peer_better { Some(self.better_since.unwrap_or(now)) } else { None };
        let delay = (MIN_YIELD_DELAY * 10_u32.saturating_pow(self.failed_handovers)).min(MAX_YIELD_DELAY);
        self.has_expired = self.better_since.is_some_and(|since| now >= since + delay);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which the node yields, given whether a peer is better in each second.
    fn yields_at(seconds: u64, is_peer_better: impl Fn(u64) -> bool) -> Vec<u64> {
        let start = Instant::now();
        let mut timer = YieldTimer::default();
        let yields = |second: &u64| {
            timer.observe(is_peer_better(*second), start + Duration::from_secs(*second));
            timer.has_expired
        };
        (0..seconds).filter(yields).collect()
    }

    #[test]
    fn a_peer_that_is_briefly_ahead_does_not_get_the_address() {
        assert!(yields_at(20, |second| second % 3 != 0).is_empty());
    }

    #[test]
    fn a_failed_handover_is_retried_ten_times_later() {
        assert_eq!(yields_at(37, |second| second != 4), [3, 35, 36]);
    }
}
