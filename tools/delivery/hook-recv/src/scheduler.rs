//! Starts a process for each event that is ready, and maintains the spool.

use std::collections::HashSet;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use cli::Context;
use fault::SecretRef;
use process::StopSignal;

use crate::receiver::Counters;
use crate::spool::{Spool, sidecar_path};
use crate::{Args, CommandArgs, runner};

/// The interval between checks for a shutdown request and for due retries.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval at which metrics are written and interrupted commands are detected.
const STATUS_INTERVAL: Duration = Duration::from_secs(15);
/// The checkpoint interval: normally, and once the WAL has reached `LARGE_WAL_PAGES`. Deliveries wait for the
/// disk during a checkpoint, so one long checkpoint is preferred to many short ones.
const CHECKPOINT_INTERVALS: (Duration, Duration) = (Duration::from_mins(1), Duration::from_secs(2));
const LARGE_WAL_PAGES: u32 = 8192;
/// The interval at which old events are deleted.
const PRUNE_INTERVAL: Duration = Duration::from_hours(1);
/// The time that commands get to finish if they would die with this process, as in a container.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(8);

/// The delay before a retry after a scheduling error or a process that failed to start.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A notification that wakes the scheduler.
pub(crate) enum Wakeup {
    /// Deliveries were stored, and the WAL has this size.
    Stored { wal_pages: u32 },
    /// The process of an event has ended.
    Exited(u64),
}

pub(crate) struct Scheduler<'a> {
    args: &'a Args,
    spool: Spool,
    program: PathBuf,
    started_event_ids: HashSet<u64>,
    wakeup_sender: Sender<Wakeup>,
    status_checked_at: Option<Instant>,
    pruned_at: Option<Instant>,
    checkpointed_at: Option<Instant>,
    wal_pages: u32,
}

impl<'a> Scheduler<'a> {
    pub(crate) fn new(args: &'a Args, wakeup_sender: Sender<Wakeup>) -> cli::Result<Self> {
        let program = std::env::current_exe().context("finding this program")?;
        Ok(Self {
            args,
            spool: Spool::open(&args.spool)?,
            program,
            started_event_ids: HashSet::new(),
            wakeup_sender,
            status_checked_at: None,
            pruned_at: None,
            checkpointed_at: None,
            wal_pages: 0,
        })
    }

    /// Starts pending events until shutdown is requested.
    pub(crate) fn run(
        mut self,
        wakeups: &Receiver<Wakeup>,
        counters: &Counters,
        stop: &StopSignal,
    ) -> cli::Result<()> {
        while !stop.is_requested() {
            if let Err(error) = self.tick(counters) {
                // The receiver keeps accepting deliveries despite the error.
                cli::warn(error.to_string());
                stop.sleep(RETRY_DELAY);
            }
            self.wait(wakeups);
        }

        // Running commands outlive this process, unless it is PID 1 of a container.
        let deadline = Instant::now() + SHUTDOWN_GRACE;
        while std::process::id() == 1 && !self.started_event_ids.is_empty() && Instant::now() < deadline {
            self.wait(wakeups);
        }
        self.write_metrics(counters)
    }

    fn tick(&mut self, counters: &Counters) -> cli::Result<()> {
        let is_due = |last: Option<Instant>, interval| last.is_none_or(|last| last.elapsed() >= interval);
        if is_due(self.status_checked_at, STATUS_INTERVAL) {
            self.detect_interrupted()?;
            self.write_metrics(counters).unwrap_or_else(|error| cli::warn(error.to_string()));
            self.status_checked_at = Some(Instant::now());
        }

        if is_due(
            self.checkpointed_at,
            if self.wal_pages < LARGE_WAL_PAGES { CHECKPOINT_INTERVALS.0 } else { CHECKPOINT_INTERVALS.1 },
        ) {
            self.spool.checkpoint().unavailable("tidying the spool")?;
            self.checkpointed_at = Some(Instant::now());
            self.wal_pages = 0;
        }

        if is_due(self.pruned_at, PRUNE_INTERVAL) {
            self.spool.prune(*self.args.keep).unavailable("forgetting old events")?;
            self.pruned_at = Some(Instant::now());
        }
        self.start_ready_events()
    }

    fn write_metrics(&self, counters: &Counters) -> cli::Result<()> {
        counters.write(&self.args.metrics, self.spool.pending_count().unavailable("counting waiting events")?)
    }

    /// Waits for a wakeup or the poll interval, and handles all queued wakeups.
    fn wait(&mut self, wakeups: &Receiver<Wakeup>) {
        let mut next_wakeup = wakeups.recv_timeout(POLL_INTERVAL).ok();
        while let Some(wakeup) = next_wakeup {
            match wakeup {
                Wakeup::Stored { wal_pages } => self.wal_pages = wal_pages,
                Wakeup::Exited(id) => {
                    self.started_event_ids.remove(&id);
                }
            }
            next_wakeup = wakeups.try_recv().ok();
        }
    }

    fn start_ready_events(&mut self) -> cli::Result<()> {
        let parallel = usize::try_from(self.args.command.parallel).unwrap_or(usize::MAX);
        if self.started_event_ids.len() >= parallel {
            return Ok(());
        }

        // Commands of an earlier run may still be running, and new processes may not have claimed their
        // events yet.
        let inherited_count =
            self.running_events()?.iter().filter(|(id, _)| !self.started_event_ids.contains(id)).count();
        let free_slots = parallel.saturating_sub(self.started_event_ids.len() + inherited_count);
        let ready_ids = self.spool.ready_events(parallel).unavailable("looking for waiting events")?;
        let ready_ids: Vec<_> = ready_ids
            .into_iter()
            .filter(|id| !self.started_event_ids.contains(id))
            .take(free_slots)
            .collect();
        for id in ready_ids {
            self.spawn_runner(id)?;
        }

        Ok(())
    }

    fn spawn_runner(&mut self, id: u64) -> cli::Result<()> {
        let CommandArgs { parallel, tries, timeout, command } = &self.args.command;
        let mut process = Command::new(&self.program);
        process.arg("run").arg(id.to_string()).arg("--spool").arg(&self.args.spool);
        process.args(["--parallel", &parallel.to_string(), "--tries", &tries.to_string()]);
        process.args(["--timeout", &timeout.to_string(), "--"]).args(command);

        for token in &self.args.tokens {
            if let SecretRef::Env(name) = token {
                process.env_remove(name);
            }
        }

        process.stdin(Stdio::null()).stdout(Stdio::null());
        // The runner finishes its command, and records the result, also after the receiver was stopped.
        let mut child = process::spawn_detached(&mut process).context("starting a command")?;
        self.started_event_ids.insert(id);

        let wakeup_sender = self.wakeup_sender.clone();
        thread::spawn(move || {
            if !child.wait().is_ok_and(|status| status.success()) {
                // The runner failed to start the command; delay the next attempt.
                thread::sleep(RETRY_DELAY);
            }
            let _ = wakeup_sender.send(Wakeup::Exited(id));
        });
        Ok(())
    }

    /// Finds events that are recorded as running, but whose process is gone.
    fn detect_interrupted(&mut self) -> cli::Result<()> {
        for (_, slot) in self.running_events()? {
            // The lock is held during the report, so that no runner claims an event in this slot meanwhile.
            if let Ok(_lock) = files::Lock::acquire(&sidecar_path(&self.args.spool, &format!("slot{slot}"))) {
                runner::report_interrupted(&mut self.spool, slot)?;
            }
        }
        Ok(())
    }

    fn running_events(&self) -> cli::Result<Vec<(u64, u32)>> {
        self.spool.running_events().unavailable("looking for running commands")
    }
}
