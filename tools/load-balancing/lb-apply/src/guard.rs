//! Changes that go away by themselves unless they are confirmed.
//!
//! The guard is this program again, in a session of its own. While it holds
//! the lock `guard` of the change's journal, an unconfirmed change stays;
//! once its time is up it takes the tree's lock like everybody else and takes
//! the change back. Its clock is the monotonic one of its own process.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cli::{Answer, Context, Error, Out, StepReporter};
use file_transaction::{FileTree, JournalState, TreeWriter};
use process::StopSignal;

use crate::job::{self, Job};
use crate::pending::PendingReload;
use crate::service::Service;
use crate::{Apply, Place};

/// How long the guard may take to stand.
const START: Duration = Duration::from_secs(5);
/// How long it waits for a lock somebody else holds, besides what the service may take.
const LOCK: Duration = Duration::from_mins(2);
/// Between two looks at the journal.
const PAUSE: Duration = Duration::from_millis(100);

/// Starts the guard of a change and waits until it stands.
pub(crate) fn start(id: u64, time: cli::Duration, args: &Apply, writer: &TreeWriter) -> cli::Result<()> {
    let doing = "starting the guard";
    let path = writer.journal_path(id).join("guard.log");
    let log = OpenOptions::new().create(true).append(true).mode(0o600).open(&path).context(doing)?;
    let program = std::env::current_exe().context(doing)?;
    let mut child = Command::new(program)
        .args(["guard", &id.to_string(), "--confirm-within", &time.to_string()])
        .args(args.place.arguments())
        .args(args.service.arguments())
        .stdin(Stdio::null())
        .stdout(log.try_clone().context(doing)?)
        .stderr(log)
        .spawn()
        .context(doing)?;
    let end = Instant::now() + START;
    while !fs::read_to_string(&path).is_ok_and(|log| stands(&log)) {
        if child.try_wait().context(doing)?.is_some() || Instant::now() > end {
            let _ = child.kill();
            let hint = format!("see {}", path.display());
            return Err(Error::unavailable(doing, "it is not running").hint(hint));
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

/// Whether its first record is there; what it complains of is in the same file.
fn stands(log: &str) -> bool {
    log.lines().any(|line| line.contains(r#""step":"guard","ok":true"#))
}

/// Waits for the confirmation; takes the change back if it does not come.
pub(crate) fn watch(
    id: u64,
    time: Duration,
    place: &Place,
    service: &Service,
    stop: &StopSignal,
    out: &mut Out,
) -> cli::Result {
    // Fails only for the leader of a group, which is in nobody's way either.
    let _ = nix::unistd::setsid();
    let tree = place.tree("localhost")?;
    let _standing = tree.guard(id).context("guarding")?;
    StepReporter::new(out).done("guard")?;
    let mut respite = Respite { time, end: Instant::now() + time, verified: false };
    let open = || {
        let state = tree.state(id).context("reading the journal")?;
        Ok::<_, Error>(
            state.filter(|state| matches!(state, JournalState::Prepared | JournalState::Unconfirmed)),
        )
    };
    let writer = loop {
        stop.sleep(PAUSE);
        let Some(state) = open()? else { return Ok(Answer::Yes) };
        if !stop.is_requested() && !respite.is_over(state, Instant::now()) {
            continue;
        }
        // An apply reloads and verifies, and perhaps does both again to go back.
        let writer = wait_for_lock(&tree, place, LOCK + 4 * service.patience())?;
        // It may have verified just now: then the time only begins.
        let Some(state) = open()? else { return Ok(Answer::Yes) };
        if stop.is_requested() || respite.is_over(state, Instant::now()) {
            break writer;
        }
    };
    if stop.is_requested() {
        cli::warn(format!("stopped by a signal before change {id} was confirmed"));
    } else {
        cli::warn(format!("change {id} was not confirmed within {}", cli::Duration::from(time)));
    }
    let pending = PendingReload::new(&tree, place)?;
    Job { tree, writer, service, stop, steps: StepReporter::new(out), pending }.roll_back(id)
}

/// The time a change has to be confirmed. It runs from the end of the
/// verification; until then it is for an apply that dies.
struct Respite {
    time: Duration,
    end: Instant,
    verified: bool,
}

impl Respite {
    fn is_over(&mut self, state: JournalState, now: Instant) -> bool {
        if state == JournalState::Unconfirmed && !self.verified {
            (self.verified, self.end) = (true, now + self.time);
        }
        now >= self.end
    }
}

/// Whoever holds the lock may be the apply we guard, or a confirmation that just made it.
fn wait_for_lock(tree: &FileTree, place: &Place, time: Duration) -> cli::Result<TreeWriter> {
    let end = Instant::now() + time;
    loop {
        match place.open(tree) {
            Err(file_transaction::Error::Files(files::Error::Locked { .. })) if Instant::now() < end => {
                std::thread::sleep(PAUSE);
            }
            opened => return opened.context("locking"),
        }
    }
}

/// Keeps the change that waits.
pub(crate) fn confirm(place: &Place, keep: usize, out: &mut Out) -> cli::Result {
    let mut steps = StepReporter::new(out);
    let mut writer = job::lock(&place.tree("localhost")?, place, &mut steps)?;
    let Some(id) = writer.unconfirmed().context("reading the journals")? else {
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
    fn a_guard_that_only_complains_does_not_stand() {
        assert!(!stands("lb-apply: guarding: too many open files\n"));
        let step = records::Step { step: "guard".into(), ok: true, elapsed_ms: 1, error: None };
        assert!(stands(&serde_json::to_string(&step).unwrap()));
    }

    #[test]
    fn a_verification_longer_than_the_time_leaves_all_of_it_to_confirm() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut respite = Respite { time: 5 * second, end: start + 5 * second, verified: false };
        assert!(!respite.is_over(JournalState::Prepared, start + 4 * second));
        assert!(respite.is_over(JournalState::Prepared, start + 8 * second), "the apply may have died");
        assert!(!respite.is_over(JournalState::Unconfirmed, start + 9 * second), "it has just verified");
        assert!(!respite.is_over(JournalState::Unconfirmed, start + 13 * second));
        assert!(respite.is_over(JournalState::Unconfirmed, start + 14 * second));
    }
}
