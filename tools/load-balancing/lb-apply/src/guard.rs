//! Rolls back a change that is not confirmed in time (`--confirm-within`).
//!
//! The guard is a second `lb-apply` process in its own session. An unconfirmed change stays in place as long
//! as the guard holds the `guard` lock of its journal. When the time expires, the guard acquires the tree's
//! lock like any other run and rolls the change back. It uses its own monotonic clock.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, StepReporter};
use file_transaction::{FileTree, JournalState, TreeWriter};
use process::{ShutdownInhibitor, StopSignal};

use crate::job::{self, Job};
use crate::pending::PendingReload;
use crate::service::Service;
use crate::{ApplyArgs, LocationArgs};

/// Timeout for the guard process to report that it is running.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for acquiring the tree's lock, in addition to the time for reloads and verification.
const LOCK_TIMEOUT: Duration = Duration::from_mins(2);
/// Interval between polls of the journal or the lock.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Spawns the guard process for change `id` and waits until it is running.
pub(crate) fn start(
    id: u64,
    timeout: cli::Duration,
    args: &ApplyArgs,
    writer: &TreeWriter,
) -> cli::Result<()> {
    let context = "starting the guard";
    let path = writer.journal_path(id).join("guard.log");
    let log = OpenOptions::new().create(true).append(true).mode(0o600).open(&path).context(context)?;
    let program = std::env::current_exe().context(context)?;
    let mut child = Command::new(program)
        .args(["guard", &id.to_string(), "--confirm-within", &timeout.to_string()])
        .args(args.location.to_args())
        .args(args.service.to_args())
        .stdin(Stdio::null())
        .stdout(log.try_clone().context(context)?)
        .stderr(log)
        .spawn()
        .context(context)?;

    let deadline = Instant::now() + STARTUP_TIMEOUT;
    while !fs::read_to_string(&path).is_ok_and(|log| has_started(&log)) {
        if child.try_wait().context(context)?.is_some() || Instant::now() > deadline {
            let _ = child.kill();
            let hint = format!("see {}", path.display());
            return Err(Error::unavailable(context, "it is not running").hint(hint));
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

/// Returns whether the guard's log has its startup record. The log also holds its error messages.
fn has_started(log: &str) -> bool {
    log.lines().any(|line| line.contains(r#""step":"guard","ok":true"#))
}

/// Runs in the guard process: waits for the confirmation, and rolls the change back if it does not come in
/// time.
pub(crate) fn watch(
    id: u64,
    timeout: Duration,
    location: &LocationArgs,
    service: &Service,
    stop: &StopSignal,
    out: &mut Out,
) -> cli::Result {
    // setsid(2) fails only for a process group leader, which is already outside its parent's group.
    let _ = nix::unistd::setsid();
    let tree = location.tree("localhost")?;
    let _guard_lock = tree.guard(id).context("guarding")?;
    StepReporter::new(out).done("guard")?;

    let inhibitor = ShutdownInhibitor::acquire();
    let mut window = ConfirmationWindow { timeout, deadline: Instant::now() + timeout, is_verified: false };
    let pending_state = || {
        let state = tree.state(id).context("reading the journal")?;
        Ok::<_, Error>(
            state.filter(|state| matches!(state, JournalState::Prepared | JournalState::Unconfirmed)),
        )
    };

    let writer = loop {
        stop.sleep(POLL_INTERVAL);
        let Some(state) = pending_state()? else { return Ok(Answer::Yes) };
        if !stop.is_requested() && !window.has_expired(state, Instant::now()) {
            continue;
        }
        // The apply may hold the lock for four steps: reload and verify, then both again for a rollback.
        let writer = wait_for_lock(&tree, location, LOCK_TIMEOUT + 4 * service.step_timeout())?;
        // Check again: if the apply has just finished verifying, the window only starts now.
        let Some(state) = pending_state()? else { return Ok(Answer::Yes) };
        if stop.is_requested() || window.has_expired(state, Instant::now()) {
            break writer;
        }
    };

    if stop.is_requested() {
        cli::warn(format!("stopped by a signal before change {id} was confirmed"));
    } else {
        cli::warn(format!("change {id} was not confirmed within {}", cli::Duration::from(timeout)));
    }

    let pending_reload = PendingReload::new(&tree, location)?;
    Job { tree, writer, service, stop, steps: StepReporter::new(out), pending_reload, _inhibitor: inhibitor }
        .roll_back(id)
}

/// The period in which a change must be confirmed. It restarts when the verification ends; before that, it
/// bounds the wait for an apply that was killed.
struct ConfirmationWindow {
    timeout: Duration,
    deadline: Instant,
    is_verified: bool,
}

impl ConfirmationWindow {
    fn has_expired(&mut self, state: JournalState, now: Instant) -> bool {
        if state == JournalState::Unconfirmed && !self.is_verified {
            (self.is_verified, self.deadline) = (true, now + self.timeout);
        }
        now >= self.deadline
    }
}

/// Waits up to `timeout` for the tree's lock, which the guarded apply or a last-moment `confirm` may hold.
fn wait_for_lock(tree: &FileTree, location: &LocationArgs, timeout: Duration) -> cli::Result<TreeWriter> {
    let deadline = Instant::now() + timeout;
    loop {
        match location.open(tree) {
            Err(file_transaction::Error::Files(files::Error::Locked { .. })) if Instant::now() < deadline => {
                std::thread::sleep(POLL_INTERVAL);
            }
            opened => return opened.context("locking"),
        }
    }
}

/// Commits the change that awaits confirmation.
pub(crate) fn confirm(location: &LocationArgs, keep: usize, out: &mut Out) -> cli::Result {
    let mut steps = StepReporter::new(out);
    let mut writer = job::lock(&location.tree("localhost")?, location, &mut steps)?;
    let Some(id) = writer.unconfirmed_change_id().context("reading the journals")? else {
        cli::warn("confirming: no change is waiting for confirmation");
        return Ok(Answer::No);
    };
    writer.commit(id, keep).context("closing the journal")?;
    steps.done("confirm")?;
    Ok(Answer::Yes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_with_only_errors_means_not_started() {
        assert!(!has_started("lb-apply: guarding: too many open files\n"));
        let step = records::Step { step: "guard".into(), ok: true, elapsed_ms: 1, error: None };
        assert!(has_started(&serde_json::to_string(&step).unwrap()));
    }

    #[test]
    fn confirmation_window_restarts_after_a_long_verification() {
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let mut window =
            ConfirmationWindow { timeout: 5 * second, deadline: start + 5 * second, is_verified: false };
        assert!(!window.has_expired(JournalState::Prepared, start + 4 * second));
        assert!(window.has_expired(JournalState::Prepared, start + 8 * second), "the apply may have died");
        assert!(!window.has_expired(JournalState::Unconfirmed, start + 9 * second), "it has just verified");
        assert!(!window.has_expired(JournalState::Unconfirmed, start + 13 * second));
        assert!(window.has_expired(JournalState::Unconfirmed, start + 14 * second));
    }
}
