//! Where events go, and the state that knows of them.

use std::time::{Duration, Instant};

use batch_spool::Spool;
use cli::{Context, Out, StateArgs};
use serde::Serialize;

use crate::place::{Place, VERSION};

/// How often the state is kept where events are printed.
const KEEP: Duration = Duration::from_secs(1);

const HANDING: &str = "keeping events for --into";

pub(crate) struct Sink<'a> {
    pub(crate) out: &'a mut Out,
    pub(crate) into: Option<Spool>,
    pub(crate) state: &'a StateArgs,
    /// When the state was kept; none if it knows all that was given.
    pub(crate) since: Option<Instant>,
}

/// What the state holds.
#[derive(Serialize)]
pub(crate) struct Content<'a> {
    version: u32,
    #[serde(flatten)]
    place: &'a Place,
}

impl<'a> Content<'a> {
    pub(crate) fn of(place: &'a Place) -> Self {
        Self { version: VERSION, place }
    }
}

impl Sink<'_> {
    /// Whether anybody takes them at all.
    pub(crate) fn is_open(&self) -> bool {
        !self.out.is_closed() && self.into.as_ref().is_none_or(Spool::is_open)
    }

    /// Saves the state before any event is given.
    pub(crate) fn save_start(&mut self, place: &Place) -> cli::Result<()> {
        match &mut self.into {
            Some(into) => into.seal(&Content::of(place)).context(HANDING),
            None => self.state.save(VERSION, place),
        }
    }

    /// Gives so many events; reading could go on behind them from `place`.
    pub(crate) fn give(&mut self, rows: &[u8], events: u64, place: &Place) -> cli::Result<()> {
        if let Some(into) = &mut self.into {
            into.write(rows, events).context(HANDING)?;
            return into.mark(&Content::of(place)).map(drop).context(HANDING);
        }
        self.since.get_or_insert_with(Instant::now);
        self.out.write(rows)?;
        self.flush(place, false)
    }

    /// Nothing comes for a while: what was given does not wait for more.
    pub(crate) fn rest(&mut self, place: &Place) -> cli::Result<()> {
        match &mut self.into {
            Some(into) => into.seal_if_due(&Content::of(place)).map(drop).context(HANDING),
            None => self.flush(place, false),
        }
    }

    /// Hands out what was printed, and keeps the state now and then, or at once if this is the end.
    pub(crate) fn flush(&mut self, place: &Place, is_last: bool) -> cli::Result<()> {
        self.out.flush()?;
        let is_due = self.since.is_some_and(|since| is_last || since.elapsed() >= KEEP);
        // What the reader leaves in the pipe when it goes was not given.
        if self.into.is_none() && is_due && (self.state.path().is_none() || self.out.wait_until_consumed()?) {
            self.state.save(VERSION, place)?;
            self.since = None;
        }
        Ok(())
    }
}
