//! The way to whoever takes the events.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Error, HostPort};
use fault::FaultKind;
use process::StopSignal;

use crate::Args;
use crate::host::{Host, Papers};

/// So many messages are on their way at a time.
const AHEAD: usize = 8;
/// A conversation in which nothing was said for so long is begun anew.
const IDLE: Duration = Duration::from_secs(10);
/// The pause after all have failed, and the longest.
const FIRST: Duration = Duration::from_millis(200);
const MOST: Duration = Duration::from_secs(20);

/// A message until it is acknowledged.
pub(crate) struct Sent {
    /// What it is acknowledged by.
    pub(crate) id: String,
    pub(crate) message: Vec<u8>,
    /// Its events.
    pub(crate) count: u64,
    /// Whether somebody was told of them already.
    pub(crate) was_said: bool,
}

pub(crate) struct Way<'a> {
    args: &'a Args,
    papers: Papers,
    stop: Arc<StopSignal>,
    /// Who takes them now, and its number.
    host: Option<Host>,
    at: usize,
    waiting: VecDeque<Sent>,
    /// When something was acknowledged, and how often somebody failed since.
    since: Instant,
    failed: usize,
    /// Those among them that would fail again, one after the other.
    refused: usize,
    /// What was told last.
    told: String,
    pub(crate) acknowledged: u64,
    pub(crate) again: u64,
}

impl<'a> Way<'a> {
    pub(crate) fn new(args: &'a Args, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        Ok(Self {
            args,
            papers: Papers::new(&args.who)?,
            stop: Arc::clone(stop),
            host: None,
            at: 0,
            waiting: VecDeque::new(),
            since: Instant::now(),
            failed: 0,
            refused: 0,
            told: String::new(),
            acknowledged: 0,
            again: 0,
        })
    }

    /// Sends a message; waits only if too many are on their way.
    pub(crate) fn send(&mut self, sent: Sent) -> cli::Result<()> {
        if self.waiting.is_empty() {
            // Balancers end what is idle: nobody need find out by losing something.
            if self.since.elapsed() > IDLE {
                self.host = None;
            }
            self.since = Instant::now();
        }
        self.waiting.push_back(sent);
        if let (Some(host), Some(last)) = (&mut self.host, self.waiting.back_mut()) {
            last.was_said = true;
            if let Err(error) = host.say(&last.message) {
                self.leave(error)?;
            }
        }
        self.settle(AHEAD)
    }

    /// Waits until no more than so many are on their way.
    pub(crate) fn settle(&mut self, most: usize) -> cli::Result<()> {
        while self.waiting.len() > most {
            match self.host.as_mut().map(Host::acknowledged) {
                Some(Ok(id)) => self.done(&id),
                Some(Err(error)) => self.leave(error)?,
                None => self.reach()?,
            }
        }
        Ok(())
    }

    fn done(&mut self, id: &str) {
        // One that is not there was acknowledged by another host before.
        if let Some(at) = self.waiting.iter().position(|sent| sent.id == id)
            && let Some(sent) = self.waiting.remove(at)
        {
            self.acknowledged += sent.count;
            (self.since, self.failed, self.refused) = (Instant::now(), 0, 0);
            self.told.clear();
        }
    }

    /// Goes to the host whose turn it is, and sends what nobody has acknowledged.
    fn reach(&mut self) -> cli::Result<()> {
        let place: &HostPort = &self.args.to[self.at];
        let went =
            Host::open(place, &self.papers, *self.args.ack_timeout, &self.stop).and_then(|mut host| {
                for sent in &mut self.waiting {
                    self.again += if sent.was_said { sent.count } else { 0 };
                    sent.was_said = true;
                    host.say(&sent.message)?;
                }
                Ok(host)
            });
        match went {
            Ok(host) => {
                self.host = Some(host);
                Ok(())
            }
            Err(error) => self.leave(error),
        }
    }

    /// Turns to the next host; fails if nobody is left to turn to.
    fn leave(&mut self, error: Error) -> cli::Result<()> {
        let hosts = self.args.to.len();
        self.host = None;
        self.at = (self.at + 1) % hosts;
        self.failed += 1;
        self.refused = if error.kind() == FaultKind::Invalid { self.refused + 1 } else { 0 };
        if self.refused >= hosts
            || self.since.elapsed() >= *self.args.retry_timeout
            || self.stop.is_requested()
        {
            return Err(error);
        }
        let told = error.to_string();
        if told != self.told {
            match error.hint_text() {
                Some(hint) => cli::warn_with_hint(&told, hint),
                None => cli::warn(&told),
            }
            self.told = told;
        }
        // Not before all of them have had their turn.
        if self.failed.is_multiple_of(hosts) {
            let round = u32::try_from(self.failed / hosts).unwrap_or(u32::MAX);
            let left = self.args.retry_timeout.saturating_sub(self.since.elapsed());
            self.stop.sleep(process::backoff_delay(FIRST, MOST, round).min(left));
        }
        Ok(())
    }
}
