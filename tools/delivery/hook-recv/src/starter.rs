//! Starts a process for each event whose turn it is.

use std::collections::HashSet;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use cli::Context;
use fault::SecretRef;
use process::StopSignal;

use crate::receiver::Counts;
use crate::spool::{Spool, beside};
use crate::{Args, Start, runner};

/// How often it is looked whether the end was asked for, or a pause is over.
const TICK: Duration = Duration::from_millis(250);
/// How often the counts are written, and it is looked for what was cut off.
const LOOK: Duration = Duration::from_secs(15);
/// How often the spool is tidied: at least, and at most, once its log has grown so long. Deliveries that come
/// meanwhile wait for the disk, so there is one long tidying instead of many short ones.
const TIDY: (Duration, Duration) = (Duration::from_mins(1), Duration::from_secs(2));
const LOG_PAGES: u32 = 8192;
/// How often what is old is forgotten.
const FORGET: Duration = Duration::from_hours(1);
/// What ends with us, as all of a container does, has so long to come to its own end.
const GRACE: Duration = Duration::from_secs(8);

/// A process that could not begin is followed by another one after so long.
const PAUSE: Duration = Duration::from_secs(1);

/// Why the starter wakes.
pub(crate) enum Wake {
    /// Something waits; so long is the log of the spool now.
    Came { log_pages: u32 },
    /// The process of an event has ended.
    Ended(u64),
}

pub(crate) struct Starter<'a> {
    args: &'a Args,
    spool: Spool,
    program: PathBuf,
    started: HashSet<u64>,
    wake: Sender<Wake>,
    looked: Option<Instant>,
    forgot: Option<Instant>,
    tidied: Option<Instant>,
    log_pages: u32,
}

impl<'a> Starter<'a> {
    pub(crate) fn new(args: &'a Args, wake: Sender<Wake>) -> cli::Result<Self> {
        let program = std::env::current_exe().context("finding this program")?;
        Ok(Self {
            args,
            spool: Spool::open(&args.spool)?,
            program,
            started: HashSet::new(),
            wake,
            looked: None,
            forgot: None,
            tidied: None,
            log_pages: 0,
        })
    }

    /// Starts what waits, until the end is asked for.
    pub(crate) fn run(
        mut self,
        wakes: &Receiver<Wake>,
        counts: &Counts,
        stop: &StopSignal,
    ) -> cli::Result<()> {
        while !stop.is_requested() {
            if let Err(error) = self.turn(counts) {
                // Deliveries are taken all the same.
                cli::warn(error.to_string());
                stop.sleep(PAUSE);
            }
            self.wait(wakes);
        }
        // Whoever else runs goes on without us.
        let end = Instant::now() + GRACE;
        while std::process::id() == 1 && !self.started.is_empty() && Instant::now() < end {
            self.wait(wakes);
        }
        self.count(counts)
    }

    fn turn(&mut self, counts: &Counts) -> cli::Result<()> {
        let is_time = |last: Option<Instant>, every| last.is_none_or(|last| last.elapsed() >= every);
        if is_time(self.looked, LOOK) {
            self.look()?;
            self.count(counts)?;
            self.looked = Some(Instant::now());
        }
        if is_time(self.tidied, if self.log_pages < LOG_PAGES { TIDY.0 } else { TIDY.1 }) {
            self.spool.tidy().unavailable("tidying the spool")?;
            (self.tidied, self.log_pages) = (Some(Instant::now()), 0);
        }
        if is_time(self.forgot, FORGET) {
            self.spool.forget(*self.args.keep).unavailable("forgetting old events")?;
            self.forgot = Some(Instant::now());
        }
        self.start()
    }

    fn count(&self, counts: &Counts) -> cli::Result<()> {
        counts.write(&self.args.metrics, self.spool.pending().unavailable("counting waiting events")?)
    }

    /// Waits until something may have to be done.
    fn wait(&mut self, wakes: &Receiver<Wake>) {
        let mut next = wakes.recv_timeout(TICK).ok();
        while let Some(wake) = next {
            match wake {
                Wake::Came { log_pages } => self.log_pages = log_pages,
                Wake::Ended(id) => {
                    self.started.remove(&id);
                }
            }
            next = wakes.try_recv().ok();
        }
    }

    fn start(&mut self) -> cli::Result<()> {
        let parallel = usize::try_from(self.args.start.parallel).unwrap_or(usize::MAX);
        if self.started.len() >= parallel {
            return Ok(());
        }
        // Those of an earlier run may still be at work; those on their way may not have said so yet.
        let others = self.running()?.iter().filter(|(id, _)| !self.started.contains(id)).count();
        let free = parallel.saturating_sub(self.started.len() + others);
        let next = self.spool.startable(parallel).unavailable("looking for waiting events")?;
        let next: Vec<_> = next.into_iter().filter(|id| !self.started.contains(id)).take(free).collect();
        next.into_iter().try_for_each(|id| self.begin(id))
    }

    fn begin(&mut self, id: u64) -> cli::Result<()> {
        let Start { parallel, tries, timeout, command } = &self.args.start;
        let mut process = Command::new(&self.program);
        process.arg("run").arg(id.to_string()).arg("--spool").arg(&self.args.spool);
        process.args(["--parallel", &parallel.to_string(), "--tries", &tries.to_string()]);
        process.args(["--timeout", &timeout.to_string(), "--"]).args(command);
        for token in &self.args.tokens {
            if let SecretRef::Env(name) = token {
                process.env_remove(name);
            }
        }
        // A signal of a terminal is for us alone.
        std::os::unix::process::CommandExt::process_group(&mut process, 0);
        let mut child =
            process.stdin(Stdio::null()).stdout(Stdio::null()).spawn().context("starting a command")?;
        self.started.insert(id);
        let wake = self.wake.clone();
        thread::spawn(move || {
            if !child.wait().is_ok_and(|status| status.success()) {
                // It has not begun: another one may do better, but not at once.
                thread::sleep(PAUSE);
            }
            let _ = wake.send(Wake::Ended(id));
        });
        Ok(())
    }

    /// Looks for commands that are said to run, and do not.
    fn look(&mut self) -> cli::Result<()> {
        for (_, slot) in self.running()? {
            // Who takes it meanwhile looks itself.
            if files::Lock::acquire(&beside(&self.args.spool, &format!("slot{slot}"))).is_ok() {
                runner::cut_off(&mut self.spool, slot)?;
            }
        }
        Ok(())
    }

    fn running(&self) -> cli::Result<Vec<(u64, u32)>> {
        self.spool.running().unavailable("looking for running commands")
    }
}
