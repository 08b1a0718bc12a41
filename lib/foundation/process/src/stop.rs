//! Graceful shutdown: turns SIGTERM, SIGINT, SIGHUP or a deadline into a flag that a loop can check and wait
//! on.

use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::{ReloadSignal, shutdown, termination};

/// Tells a loop that a signal or a deadline has requested it to stop.
///
/// Once a `StopSignal` exists, the signals that it catches no longer terminate the process, until the limit of
/// [`limit_shutdown`](crate::limit_shutdown).
#[derive(Debug)]
pub struct StopSignal {
    signal: Arc<AtomicUsize>,
    wake_reader: UnixStream,
    wake_writer: UnixStream,
}

/// The signal flag of the first `StopSignal` in this process. It is set once signals are being caught.
static PROCESS_SIGNAL: OnceLock<Arc<AtomicUsize>> = OnceLock::new();

/// Returns the reason for the stop request of this process, if there was one.
pub fn requested_reason() -> Option<&'static str> {
    let signal = PROCESS_SIGNAL.get()?.load(Ordering::SeqCst);
    if signal != 0 { Some(describe_signal(signal)) } else { None }
}

/// The value that the flag holds, instead of a signal number, after the deadline.
const DEADLINE_REACHED: usize = usize::MAX;

fn describe_signal(signal: usize) -> &'static str {
    if signal == DEADLINE_REACHED { "deadline: --timeout reached" } else { "interrupted" }
}

impl StopSignal {
    /// Catches SIGTERM and SIGINT, and SIGHUP unless it is ignored, as under nohup.
    ///
    /// # Errors
    /// Fails if a socket pair cannot be created or a handler cannot be installed.
    pub fn on_signals() -> io::Result<Self> {
        Self::install(if termination::is_ignored(SIGHUP) {
            &[SIGTERM, SIGINT]
        } else {
            &[SIGTERM, SIGINT, SIGHUP]
        })
    }

    /// Catches SIGTERM and SIGINT as stop requests, and SIGHUP as a reload request.
    ///
    /// # Errors
    /// As [`StopSignal::on_signals`].
    pub fn with_reload() -> io::Result<(Self, ReloadSignal)> {
        Ok((Self::install(&[SIGTERM, SIGINT])?, ReloadSignal::on_signal()?))
    }

    fn install(signals: &[i32]) -> io::Result<Self> {
        termination::with_signals_blocked(|| {
            let stop = Self::register_handlers(signals)?;
            shutdown::start_watchdog(signals)?;
            termination::hand_over();
            Ok(stop)
        })
    }

    fn register_handlers(signals: &[i32]) -> io::Result<Self> {
        let signal = Arc::new(AtomicUsize::new(0));
        let (wake_reader, wake_writer) = UnixStream::pair()?;
        let _ = PROCESS_SIGNAL.set(Arc::clone(&signal));
        for &number in signals {
            let flag_value = usize::try_from(number).unwrap_or_default();
            signal_hook::flag::register_usize(number, Arc::clone(&signal), flag_value)?;
            signal_hook::low_level::pipe::register(number, wake_writer.try_clone()?)?;
        }
        Ok(Self { signal, wake_reader, wake_writer })
    }

    /// Also requests a stop at `deadline`, unless a signal arrives first.
    ///
    /// # Errors
    /// Fails if the timer thread or its descriptor cannot be created.
    pub fn with_deadline(self, deadline: Option<Instant>) -> io::Result<Self> {
        if let Some(deadline) = deadline {
            let signal = Arc::clone(&self.signal);
            let mut wake_writer = self.wake_writer.try_clone()?;
            std::thread::Builder::new().name("deadline".to_owned()).spawn(move || {
                std::thread::sleep(deadline.saturating_duration_since(Instant::now()));
                let _ = signal.compare_exchange(0, DEADLINE_REACHED, Ordering::SeqCst, Ordering::SeqCst);
                let _ = wake_writer.write_all(b"!");
            })?;
        }
        Ok(self)
    }

    /// Whether the deadline caused the stop request, rather than a signal.
    pub fn is_timed_out(&self) -> bool {
        self.signal.load(Ordering::SeqCst) == DEADLINE_REACHED
    }

    /// Returns the reason for the stop request, as text for messages.
    pub fn reason(&self) -> &'static str {
        describe_signal(self.signal.load(Ordering::SeqCst))
    }

    /// Whether a signal has arrived or the deadline has passed.
    pub fn is_requested(&self) -> bool {
        self.signal.load(Ordering::SeqCst) != 0
    }

    /// Returns the number of the received signal; `None` if there was none.
    pub fn signal(&self) -> Option<i32> {
        match self.signal.load(Ordering::SeqCst) {
            0 => None,
            number => i32::try_from(number).ok(),
        }
    }

    /// Sleeps for `duration` or until a stop is requested, and returns whether a stop was requested.
    pub fn sleep(&self, duration: Duration) -> bool {
        let wake_at = Instant::now() + duration;
        loop {
            let remaining_time = wake_at.saturating_duration_since(Instant::now());
            if self.is_requested() || remaining_time.is_zero() {
                return self.is_requested();
            }
            // Round up, or the last millisecond would be a busy loop.
            let remaining_time =
                PollTimeout::try_from(remaining_time.as_millis() + 1).unwrap_or(PollTimeout::MAX);
            let _ = poll(&mut [PollFd::new(self.wake_reader.as_fd(), PollFlags::POLLIN)], remaining_time);
        }
    }
}

/// The descriptor becomes readable on a stop request, for loops that poll several descriptors.
impl AsFd for StopSignal {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.wake_reader.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadline_interrupts_sleep_and_is_not_a_signal() {
        let deadline = Instant::now() + Duration::from_millis(20);
        let stop = StopSignal::on_signals().unwrap().with_deadline(Some(deadline)).unwrap();
        assert!(!stop.is_requested());
        assert!(stop.sleep(Duration::from_mins(5)));
        assert!(stop.is_timed_out() && stop.signal().is_none());
        assert_eq!(stop.reason(), "deadline: --timeout reached");
    }
}
