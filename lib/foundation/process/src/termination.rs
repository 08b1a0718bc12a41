//! Defers the default action of termination signals while child processes run.
//!
//! This takes a handler. A signal mask would be inherited by the child, and would cover only one thread.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use nix::sys::signal::{SigSet, SigmaskHow};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::{flag, low_level};

static STATE: Mutex<State> = Mutex::new(State::Default);
/// Notified when the state becomes [`State::Caught`].
static CAUGHT: Condvar = Condvar::new();

/// The handling of termination signals in this process.
enum State {
    /// No handler is installed.
    Default,
    /// Signals terminate the process as soon as no [`DeferredTermination`] exists.
    Deferrable(Handlers),
    /// A [`StopSignal`](crate::StopSignal) catches the signals, and its owner decides when to exit.
    Caught,
}

struct Handlers {
    guard_count: usize,
    /// The number of the last signal, or 0.
    received: Arc<AtomicUsize>,
    should_terminate: Arc<AtomicBool>,
}

impl Handlers {
    fn install() -> io::Result<Self> {
        let handlers = Self { guard_count: 0, received: Arc::default(), should_terminate: Arc::default() };
        for signal in [SIGTERM, SIGINT, SIGHUP].into_iter().filter(|&signal| !is_ignored(signal)) {
            let number = usize::try_from(signal).unwrap_or_default();
            flag::register_usize(signal, Arc::clone(&handlers.received), number)?;
            let condition = Arc::clone(&handlers.should_terminate);
            // The kernel applies no default action to process 1 of a container.
            if std::process::id() == 1 {
                flag::register_conditional_shutdown(signal, 128 + signal, condition)?;
            } else {
                flag::register_conditional_default(signal, condition)?;
            }
        }

        Ok(handlers)
    }

    fn pending_signal(&self) -> Option<i32> {
        i32::try_from(self.received.load(Ordering::SeqCst)).ok().filter(|&signal| signal != 0)
    }

    fn raise_pending_signal(&self) {
        if let Some(signal) = self.pending_signal() {
            let _ = low_level::raise(signal);
        }
    }
}

impl State {
    fn lock() -> MutexGuard<'static, Self> {
        STATE.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pending_signal(&self) -> Option<i32> {
        if let Self::Deferrable(handlers) = self { handlers.pending_signal() } else { None }
    }
}

/// A guard that keeps termination signals from ending this process. They do so when the last guard of all
/// threads is dropped.
pub(crate) struct DeferredTermination(());

impl DeferredTermination {
    pub(crate) fn begin() -> io::Result<Self> {
        let mut state = State::lock();
        if matches!(*state, State::Default) {
            *state = State::Deferrable(with_signals_blocked(Handlers::install)?);
        }
        if let State::Deferrable(handlers) = &mut *state {
            handlers.guard_count += 1;
            handlers.should_terminate.store(false, Ordering::SeqCst);
        }
        Ok(Self(()))
    }
}

impl Drop for DeferredTermination {
    fn drop(&mut self) {
        let mut state = State::lock();
        let State::Deferrable(handlers) = &mut *state else { return };
        handlers.guard_count -= 1;
        if handlers.guard_count == 0 {
            handlers.should_terminate.store(true, Ordering::SeqCst);
            handlers.raise_pending_signal();
        }
        // While other threads wait for their children, this one must not report the interrupted program as
        // failed, or start the next.
        drop(CAUGHT.wait_while(state, |state| state.pending_signal().is_some()));
    }
}

/// Returns the signal whose default action is being deferred.
pub(crate) fn pending_signal() -> Option<i32> {
    State::lock().pending_signal()
}

/// Leaves termination signals, including a deferred one, to the handlers that the caller has just installed.
pub(crate) fn hand_over() {
    if let State::Deferrable(handlers) = std::mem::replace(&mut *State::lock(), State::Caught) {
        handlers.should_terminate.store(false, Ordering::SeqCst);
        handlers.raise_pending_signal();
        CAUGHT.notify_all();
    }
}

/// Installs handlers with all signals blocked: a signal that arrived during the installation would be lost.
pub(crate) fn with_signals_blocked<T>(install: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let previous_mask = SigSet::all().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    let installed = install();
    previous_mask.thread_set_mask()?;
    installed
}

/// Whether this process ignores the signal, as it does SIGHUP under nohup. A handler would undo that, also for
/// child processes. See `proc_pid_status(5)`; asking `sigaction` would take unsafe code.
pub(crate) fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:\t")?, 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal - 1)) != 0)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::path::Path;
    use std::process::{Command, ExitStatus, Stdio};
    use std::time::Duration;
    use std::{env, fs, thread};

    use super::*;
    use crate::{RunOptions, StopSignal};

    /// Runs `scenario` in a copy of this test program, since signals affect the whole process. Returns its
    /// status, and the file `log` of its working directory.
    #[expect(clippy::exit, reason = "the copy must not go on to the assertions about itself")]
    pub(crate) fn in_own_process(launcher: &str, scenario: fn()) -> (ExitStatus, String) {
        const MARKER: &str = "IS_TEST_SCENARIO";

        if env::var_os(MARKER).is_some() {
            scenario();
            std::process::exit(0);
        }

        let directory = tempfile::tempdir().unwrap();
        let status = Command::new(launcher)
            .arg(env::current_exe().unwrap())
            .args(["--exact", thread::current().name().unwrap()])
            .env(MARKER, "yes")
            .current_dir(&directory)
            .stdout(Stdio::null())
            .status()
            .unwrap();
        (status, fs::read_to_string(directory.path().join("log")).unwrap_or_default())
    }

    fn shell(script: &str) {
        let options = RunOptions::with_timeout(Duration::from_mins(1));
        crate::run(Command::new("sh").args(["-c", script]), &options).unwrap();
    }

    fn assert_terminated_without_orphans(child_count: usize, scenario: fn()) {
        let (status, pids) = in_own_process("env", scenario);
        assert_eq!((status.signal(), pids.lines().count()), (Some(SIGTERM), child_count));
        assert!(pids.lines().all(|pid| !Path::new("/proc").join(pid).exists()), "an orphan among {pids}");
    }

    #[test]
    fn a_signal_right_after_the_spawn_ends_the_child_first() {
        for _ in 0..30 {
            assert_terminated_without_orphans(1, || shell("echo $$ >log; kill $PPID; exec sleep 30"));
        }
    }

    #[test]
    fn a_signal_ends_the_children_of_all_threads_and_starts_no_more() {
        assert_terminated_without_orphans(4, || {
            thread::scope(|scope| {
                for _ in 0..4 {
                    scope.spawn(|| {
                        shell("echo $$ >>log; [ $(wc -l <log) != 4 ] || kill $PPID; exec sleep 30");
                        shell("echo $$ >>log");
                    });
                }
            });
        });
    }

    #[test]
    fn a_signal_between_programs_terminates_at_once() {
        assert_terminated_without_orphans(1, || {
            shell("echo $$ >log");
            low_level::raise(SIGTERM).unwrap();
        });
    }

    #[test]
    fn a_later_stop_signal_takes_over() {
        let (status, _) = in_own_process("env", || {
            shell("true");
            let stop = StopSignal::on_signals().unwrap();
            shell("kill $PPID");
            assert!(stop.sleep(Duration::from_mins(1)));
        });
        assert!(status.success(), "{status}");
    }

    #[test]
    fn under_nohup_a_hangup_affects_neither_this_process_nor_its_children() {
        let (status, log) = in_own_process("nohup", || {
            shell("kill -HUP $PPID $$; echo deferring >>log");
            let stop = StopSignal::on_signals().unwrap();
            shell("kill -HUP $$; echo catching >>log");
            low_level::raise(SIGHUP).unwrap();
            assert!(!stop.is_requested());
        });
        assert_eq!((status.code(), log.as_str()), (Some(0), "deferring\ncatching\n"));
    }
}
