//! Writes events to standard output or to the `--into` spool, and saves the read position.

use std::time::{Duration, Instant};

use batch_spool::Spool;
use cli::{Context, Out, StateArgs};
use serde::Serialize;

use crate::position::{Position, STATE_VERSION};

/// Interval between saves of the state when events go to standard output.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

const SPOOL_CONTEXT: &str = "keeping events for --into";

pub(crate) struct Sink<'a> {
    pub(crate) out: &'a mut Out,
    pub(crate) spool: Option<Spool>,
    pub(crate) state: &'a StateArgs,
    /// Time of the first write that the saved state does not cover; `None` if the state is up to date.
    pub(crate) dirty_since: Option<Instant>,
}

/// The content of the state file.
#[derive(Serialize)]
pub(crate) struct StateContent<'a> {
    version: u32,
    #[serde(flatten)]
    position: &'a Position,
}

impl<'a> StateContent<'a> {
    pub(crate) fn new(position: &'a Position) -> Self {
        Self { version: STATE_VERSION, position }
    }
}

impl Sink<'_> {
    /// Whether the reader or the `--into` pipeline still accepts events.
    pub(crate) fn is_open(&self) -> bool {
        !self.out.is_closed() && self.spool.as_ref().is_none_or(Spool::is_open)
    }

    /// Saves the start position, before any event is written.
    pub(crate) fn save_start(&mut self, position: &Position) -> cli::Result<()> {
        match &mut self.spool {
            Some(spool) => spool.seal(&StateContent::new(position)).context(SPOOL_CONTEXT),
            None => self.state.save(STATE_VERSION, position),
        }
    }

    /// Writes `event_count` events. `position` is where reading would resume after them.
    pub(crate) fn write(&mut self, rows: &[u8], event_count: u64, position: &Position) -> cli::Result<()> {
        if let Some(spool) = &mut self.spool {
            spool.write(rows, event_count).context(SPOOL_CONTEXT)?;
            return spool.mark(&StateContent::new(position)).map(drop).context(SPOOL_CONTEXT);
        }
        self.dirty_since.get_or_insert_with(Instant::now);
        self.out.write_rows(rows)?;
        self.flush(position, false)
    }

    /// Delivers pending events while the journal is idle.
    pub(crate) fn tick(&mut self, position: &Position) -> cli::Result<()> {
        match &mut self.spool {
            Some(spool) => spool.seal_if_due(&StateContent::new(position)).map(drop).context(SPOOL_CONTEXT),
            None => self.flush(position, false),
        }
    }

    /// Flushes standard output. Saves the state if `SAVE_INTERVAL` has passed, or if this is the last flush.
    pub(crate) fn flush(&mut self, position: &Position, is_last: bool) -> cli::Result<()> {
        self.out.flush()?;
        let is_due = self.dirty_since.is_some_and(|since| is_last || since.elapsed() >= SAVE_INTERVAL);
        // Events that the reader left in the pipe when it exited were not delivered, so the state must not
        // cover them.
        if self.spool.is_none()
            && is_due
            && (self.state.path().is_none() || self.out.wait_until_consumed()?)
        {
            self.state.save(STATE_VERSION, position)?;
            self.dirty_since = None;
        }
        Ok(())
    }
}
