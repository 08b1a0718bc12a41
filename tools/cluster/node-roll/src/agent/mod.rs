//! The agent: answers the operator's requests on a host, for as long as its ssh session lasts.
//!
//! It holds the roll's lock while it gets heartbeats. When they stop, it releases that lock at once, but finishes
//! the current request. A second lock makes the next agent wait for such a request.
//!
//! The agent first prints the version of the protocol. Then each line of its input is a request in JSON, which gets
//! one reply. An empty line is a heartbeat.

mod balancer;
mod connections;
mod control_plane;
mod host;
mod pods;
mod quiesce;

use std::fs::{self, DirBuilder};
use std::io::{self, BufRead, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use cli::{Answer, Context, Out};
use files::Lock;
use maintenance::JournalStore;
use records::host_files::{HISTORY, ROLL_DIR, ROLL_HOLDER, ROLL_LOCK, RUN_DIR};
use serde::Serialize;

use crate::failure::{Failure, Kind, LOCKED, Result};
use crate::journal::{FORMAT_VERSION, Journal};
use crate::protocol::{self, BalancerRequest, LOCK_EXPIRY, Reply, Request, Stored};

const STEP_LOCK: &str = "/run/bareplane/node-roll-step.lock";
/// The time in which the agent of a run that has just ended releases the lock.
const RELEASE_TIME: Duration = Duration::from_secs(2);
/// The time for which a short request waits for the one of an earlier agent.
const SHORT_WAIT: Duration = Duration::from_mins(1);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
enum RollLock {
    #[default]
    Free,
    Held(#[expect(dead_code, reason = "held for its drop")] Lock),
    /// The operator is gone.
    Abandoned,
}

struct Agent {
    root: PathBuf,
    roll_lock: Arc<Mutex<RollLock>>,
}

/// Answers the requests on standard input.
pub(crate) fn serve(root: &Path, out: &mut Out) -> cli::Result {
    let agent = Agent { root: root.to_owned(), roll_lock: Arc::default() };
    let mut reply = |reply: Reply| {
        out.emit(&reply)?;
        out.flush()
    };
    let requests = watch_operator(read_lines(), LOCK_EXPIRY, Arc::clone(&agent.roll_lock));
    reply(agent.create_run_dir().map(|()| protocol::VERSION.into()))?;
    for line in requests {
        let request = serde_json::from_str(&line).invalid("reading a request").map_err(Failure::from);
        reply(request.and_then(|request| agent.answer(request)))?;
    }

    Ok(Answer::Yes)
}

fn read_lines() -> Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        io::stdin().lock().lines().map_while(io::Result::ok).try_for_each(|line| sender.send(line))
    });
    receiver
}

/// Passes requests on, and releases the lock when the input ends or stays silent for `expiry`.
fn watch_operator(lines: Receiver<String>, expiry: Duration, lock: Arc<Mutex<RollLock>>) -> Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let lines = std::iter::from_fn(|| lines.recv_timeout(expiry).ok());
        let _ = lines.filter(|line| !line.is_empty()).try_for_each(|line| sender.send(line));
        *lock.lock().unwrap_or_else(PoisonError::into_inner) = RollLock::Abandoned;
    });
    receiver
}

fn to_reply<T: Serialize>(result: Result<T>) -> Reply {
    Ok(serde_json::to_value(result?).invalid("writing a reply")?)
}

impl Agent {
    fn answer(&self, request: Request) -> Reply {
        match request {
            Request::ReadJournal { holder } => to_reply(self.read_journal(holder.as_deref())),
            Request::WriteJournal { holder, journal } => to_reply(self.write_journal(&holder, &journal)),
            Request::Host { timeout } => self.exclusively(timeout, || to_reply(host::state(&self.root))),
            Request::Run { args, stdin, commands_dir, timeout } => {
                self.exclusively(timeout, || to_reply(Ok(host::run(&args, stdin, &commands_dir, timeout))))
            }
            Request::StopApiServer { pid, grace_period } => self
                .exclusively(SHORT_WAIT, || to_reply(host::stop_api_server(&self.root, pid, grace_period))),
            Request::Reboot => self.exclusively(SHORT_WAIT, || to_reply(host::systemctl(&["reboot"]))),
            Request::Api { server, request } => control_plane::answer_api(&self.root, server, request),
            Request::Etcd(request) => control_plane::answer_etcd(&self.root, request),
            Request::Balancer { socket, vips, request } => match request {
                BalancerRequest::StopKeepalived { .. } | BalancerRequest::StartKeepalived { .. } => {
                    self.exclusively(SHORT_WAIT, || balancer::answer(&socket, &vips, request))
                }
                request => balancer::answer(&socket, &vips, request),
            },
        }
    }

    /// Returns where a file of the host is below the agent's root directory.
    fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    fn create_run_dir(&self) -> Result {
        let path = self.path(RUN_DIR);
        let result = DirBuilder::new().recursive(true).mode(0o755).create(&path);
        Ok(result.invalid(format!("creating {}", path.display())).map_err(|error| error.hint(ROOT_HINT))?)
    }

    /// Takes a lock; `None` if another process still holds it after `timeout`.
    fn acquire(&self, lock: &str, timeout: Duration) -> Result<Option<Lock>> {
        let deadline = Instant::now() + timeout;
        loop {
            match Lock::acquire(&self.path(lock)) {
                Err(files::Error::Locked { .. }) if Instant::now() >= deadline => return Ok(None),
                Err(files::Error::Locked { .. }) => thread::sleep(LOCK_POLL_INTERVAL),
                result => return Ok(Some(result.invalid("locking").map_err(|error| error.hint(ROOT_HINT))?)),
            }
        }
    }

    /// Runs `work` once no other agent works on this host. A request whose operator has left meanwhile is dropped.
    fn exclusively(&self, timeout: Duration, work: impl FnOnce() -> Reply) -> Reply {
        if let Some(_lock) = self.acquire(STEP_LOCK, Duration::ZERO)? {
            return work();
        }
        let lock = self.acquire(STEP_LOCK, timeout)?;
        let is_abandoned =
            matches!(*self.roll_lock.lock().unwrap_or_else(PoisonError::into_inner), RollLock::Abandoned);
        match lock {
            Some(_lock) if !is_abandoned => work(),
            _ => Err(Failure::unavailable("timeout", "the step of an earlier run is still running")),
        }
    }

    fn stored_holder(&self) -> String {
        fs::read_to_string(self.path(ROLL_HOLDER)).unwrap_or_default()
    }

    fn lock_roll(&self, holder: &str) -> Result {
        let mut state = self.roll_lock.lock().unwrap_or_else(PoisonError::into_inner);
        match *state {
            RollLock::Held(_) => Ok(()),
            RollLock::Abandoned => Err(Failure::unavailable(LOCKED, "the lock has expired")),
            RollLock::Free => {
                let lock = self.acquire(ROLL_LOCK, RELEASE_TIME)?.ok_or_else(|| {
                    Failure::unavailable(LOCKED, format!("another roll is running: {}", self.stored_holder()))
                        .or_hint("wait for it; if its machine is gone, the lock expires within a minute")
                })?;
                fs::write(self.path(ROLL_HOLDER), holder).unavailable("naming the lock's holder")?;
                *state = RollLock::Held(lock);
                Ok(())
            }
        }
    }

    fn load_journal(&self) -> Result<Option<Journal>> {
        let store = JournalStore::open(self.path(ROLL_DIR), false).context("opening the journal")?;
        Ok(store.load(FORMAT_VERSION).context("reading the journal")?)
    }

    /// Returns the journal, and the name of another run that holds the roll's lock. With `holder`, first takes the
    /// lock under that name.
    fn read_journal(&self, holder: Option<&str>) -> Result<Stored> {
        if let Some(holder) = holder {
            self.lock_roll(holder)?;
        }

        let is_own =
            matches!(*self.roll_lock.lock().unwrap_or_else(PoisonError::into_inner), RollLock::Held(_));
        let is_locked = !is_own && self.acquire(ROLL_LOCK, RELEASE_TIME)?.is_none();
        Ok(Stored {
            journal: self.load_journal()?,
            holder: if is_locked { Some(self.stored_holder()) } else { None },
        })
    }

    fn write_journal(&self, holder: &str, journal: &Journal) -> Result {
        self.lock_roll(holder)?;
        let stored = self.load_journal()?;
        if stored.as_ref().is_some_and(|stored| stored.epoch > journal.epoch) {
            return Err(Failure::new(Kind::Unavailable, LOCKED, "another run has taken the roll over"));
        }

        let store = JournalStore::open(self.path(ROLL_DIR), true).context("opening the journal")?;
        store.save(journal).context("saving")?;
        let has_just_finished = journal.is_finished && stored.is_some_and(|stored| !stored.is_finished);
        if has_just_finished && let Err(error) = self.append_history(journal) {
            cli::warn(format!("writing {HISTORY}: {error}"));
        }
        Ok(())
    }

    /// Adds the roll to the log that `bareplane history` reads.
    fn append_history(&self, journal: &Journal) -> io::Result<()> {
        let hosts = if journal.done.is_empty() { "no host".to_owned() } else { journal.done.join(", ") };
        let entry = serde_json::json!({
            "time": cli::rfc3339(SystemTime::now()).to_string(),
            "tool": "node-roll",
            "changes": [format!("{} on {hosts}", journal.name)],
        });
        let mut file = fs::OpenOptions::new().create(true).append(true).open(self.path(HISTORY))?;
        file.write_all(format!("{entry}\n").as_bytes())
    }
}

const ROOT_HINT: &str = "log in as root, or use --become";

#[cfg(test)]
mod tests {
    use super::*;

    fn agent_in(root: &Path) -> Agent {
        let agent = Agent { root: root.to_owned(), roll_lock: Arc::default() };
        agent.create_run_dir().unwrap();
        agent
    }

    #[test]
    fn the_lock_names_its_holder_and_expires_without_heartbeats() {
        let root = tempfile::tempdir().unwrap();
        let first = agent_in(root.path());
        let second = agent_in(root.path());
        first.read_journal(Some("ann@desk")).unwrap();
        assert_eq!(second.lock_roll("bob@laptop").unwrap_err().message, "another roll is running: ann@desk");
        let (_silent_operator, lines) = mpsc::channel();
        let requests = watch_operator(lines, Duration::from_millis(1), Arc::clone(&first.roll_lock));
        assert!(requests.recv().is_err());
        assert_eq!(second.lock_roll("bob@laptop"), Ok(()));
        assert_eq!(first.write_journal("ann@desk", &Journal::default()).unwrap_err().code, LOCKED);
    }

    #[test]
    fn a_run_that_was_taken_over_cannot_write() {
        let root = tempfile::tempdir().unwrap();
        let journal = |epoch| Journal { version: FORMAT_VERSION, epoch, ..Journal::default() };
        agent_in(root.path()).write_journal("later", &journal(5)).unwrap();
        assert_eq!(agent_in(root.path()).write_journal("earlier", &journal(4)).unwrap_err().code, LOCKED);
        assert_eq!(agent_in(root.path()).read_journal(None).unwrap().journal, Some(journal(5)));
    }

    #[test]
    fn a_step_does_not_start_while_another_runs() {
        let root = tempfile::tempdir().unwrap();
        let first = agent_in(root.path());
        let second = agent_in(root.path());
        let start_second = || second.exclusively(Duration::from_millis(50), || Ok(true.into()));
        assert!(
            first.exclusively(Duration::ZERO, start_second).unwrap_err().message.contains("still running")
        );
        assert_eq!(start_second(), Ok(true.into()));
    }
}
