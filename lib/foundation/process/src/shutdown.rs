//! Limits the time between a termination signal and the end of the process.
//!
//! Once a [`StopSignal`](crate::StopSignal) catches signals, the process ends only when its code checks for
//! them. A library's call that blocks, for example while it connects, does not. A watchdog thread then ends the
//! process, as a kill would. It waits for child processes, and for every [`ShutdownInhibitor`].

use std::io::{self, Read};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{WaitId, WaitIdOptions, waitid};
use signal_hook::low_level;

use crate::termination::DeferredTermination;

/// The time after a signal at which the programs of [`run`](crate::run) get SIGTERM.
const GRACE_PERIOD: Duration = Duration::from_secs(8);
/// The further time in which the process may end by itself, counted from its last child or inhibitor.
const EXIT_DELAY: Duration = Duration::from_secs(1);
/// The time for the last message. Standard error may be blocked.
const REPORT_TIMEOUT: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

static REPORT: OnceLock<fn()> = OnceLock::new();
static HAS_WATCHDOG: AtomicBool = AtomicBool::new(false);
static IS_GRACE_PERIOD_OVER: AtomicBool = AtomicBool::new(false);
static INHIBITOR_COUNT: AtomicUsize = AtomicUsize::new(0);

/// Makes this process end within ten seconds of a termination signal. If it has not ended by itself, `report`
/// is called, and the exit status is 3.
pub fn limit_shutdown(report: fn()) {
    let _ = REPORT.set(report);
    // The kernel drops the signals for which process 1 of a container has no handler.
    if std::process::id() == 1 {
        drop(DeferredTermination::begin());
    }
}

/// Suspends the limit of [`limit_shutdown`] until it is dropped, for a step that must be completed or reverted.
#[derive(Debug)]
pub struct ShutdownInhibitor(());

impl ShutdownInhibitor {
    /// Starts such a step.
    #[must_use]
    pub fn acquire() -> Self {
        INHIBITOR_COUNT.fetch_add(1, Ordering::SeqCst);
        Self(())
    }
}

impl Drop for ShutdownInhibitor {
    fn drop(&mut self) {
        INHIBITOR_COUNT.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Whether the grace period after a signal is over, and no step needs more time.
pub(crate) fn is_overdue() -> bool {
    IS_GRACE_PERIOD_OVER.load(Ordering::SeqCst) && INHIBITOR_COUNT.load(Ordering::SeqCst) == 0
}

/// Starts the watchdog for these signals, unless it runs already or no limit is set.
pub(crate) fn start_watchdog(signals: &[i32]) -> io::Result<()> {
    let Some(&report) = REPORT.get() else { return Ok(()) };
    if HAS_WATCHDOG.swap(true, Ordering::SeqCst) {
        return Ok(());
    }

    let (mut reader, writer) = io::pipe()?;
    for &signal in signals {
        low_level::pipe::register(signal, writer.try_clone()?)?;
    }

    thread::Builder::new().name("shutdown".to_owned()).spawn(move || {
        if reader.read_exact(&mut [0]).is_ok() {
            wait_for_limit();
            exit(report);
        }
    })?;
    Ok(())
}

fn wait_for_limit() {
    thread::sleep(GRACE_PERIOD);
    IS_GRACE_PERIOD_OVER.store(true, Ordering::SeqCst);
    let mut busy_at = Instant::now();
    while busy_at.elapsed() < EXIT_DELAY {
        thread::sleep(POLL_INTERVAL);
        if !is_overdue() || has_children() {
            busy_at = Instant::now();
        }
    }
}

/// Whether a child runs, or has not been collected. The call fails only if there is none (`waitid(2)`).
fn has_children() -> bool {
    waitid(WaitId::All, WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT).is_ok()
}

/// Runs no exit handlers: those of C libraries would free what other threads still use.
fn exit(report: fn()) -> ! {
    let (sender, receiver) = mpsc::channel();
    let _ = thread::Builder::new().spawn(move || {
        report();
        sender.send(())
    });
    let _ = receiver.recv_timeout(REPORT_TIMEOUT);
    low_level::exit(3)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::process::Command;

    use signal_hook::consts::SIGTERM;

    use super::*;
    use crate::termination::tests::in_own_process;
    use crate::{RunOptions, StopSignal};

    /// Longer than the watchdog waits by itself.
    const LONG_STEP: Duration = Duration::from_secs(11);

    fn catch_a_signal() {
        limit_shutdown(|| drop(fs::rename("done", "log")));
        let _stop = StopSignal::on_signals().unwrap();
        low_level::raise(SIGTERM).unwrap();
    }

    fn shell(script: &str, must_finish: bool) {
        let options = RunOptions { must_finish, ..RunOptions::with_timeout(Duration::from_mins(1)) };
        crate::run(Command::new("sh").args(["-c", script]), &options).unwrap();
    }

    fn block() {
        thread::sleep(Duration::from_mins(1));
    }

    #[test]
    fn a_blocked_process_ends_after_its_program() {
        let (status, pid) = in_own_process("env", || {
            catch_a_signal();
            shell("echo $$ >done; sleep 50; echo finished >done", false);
            block();
        });
        assert_eq!(status.code(), Some(3));
        assert!(!Path::new("/proc").join(pid.trim().parse::<u32>().unwrap().to_string()).exists());
    }

    #[test]
    fn inhibited_steps_and_programs_that_must_finish_are_waited_for() {
        let (status, log) = in_own_process("env", || {
            catch_a_signal();
            let inhibitor = ShutdownInhibitor::acquire();
            thread::sleep(LONG_STEP);
            shell("sleep 0.5; echo reverted >done", false);
            drop(inhibitor);
            shell("sleep 2; echo installed >>done", true);
            block();
        });
        assert_eq!((status.code(), log.as_str()), (Some(3), "reverted\ninstalled\n"));
    }
}
