//! Where lines go, and the state that knows of them.

use std::time::{Duration, Instant};

use batch_spool::Spool;
use cli::{Context, Out};
use logging_records::LogLines;

use crate::log::Log;
use crate::state::{Content, State};

/// How often the state is kept where lines are printed.
const KEEP: Duration = Duration::from_secs(1);

const HANDING: &str = "keeping lines for --into";

pub(crate) struct Sink<'a> {
    pub(crate) out: &'a mut Out,
    pub(crate) into: Option<Spool>,
    pub(crate) state: Option<State>,
    /// When the state was kept; none if it knows all that was given.
    pub(crate) since: Option<Instant>,
    pub(crate) lines: u64,
    pub(crate) bytes: u64,
}

impl Sink<'_> {
    /// Whether lines are taken without waiting. While they are not, logs are still looked at, so that no
    /// file is deleted unseen.
    pub(crate) fn has_room(&self) -> bool {
        self.into.as_ref().is_none_or(Spool::has_capacity)
    }

    /// Whether anybody takes them at all.
    pub(crate) fn is_open(&self) -> bool {
        !self.out.is_closed() && self.into.as_ref().is_none_or(Spool::is_open)
    }

    /// Gives lines as they are, behind a record that says whose they are.
    pub(crate) fn give(&mut self, head: &LogLines, lines: &[u8]) -> cli::Result<()> {
        let mut line = serde_json::to_vec(head).invalid("writing lines")?;
        line.push(b'\n');
        let count = memchr::memchr_iter(b'\n', lines).count() as u64;
        match &mut self.into {
            Some(into) => into.write(&line, 0).and_then(|()| into.write(lines, count)).context(HANDING)?,
            None => self.out.write(&line).and_then(|()| self.out.write(lines))?,
        }
        self.lines += count;
        self.bytes += lines.len() as u64;
        self.touch();
        Ok(())
    }

    /// Saves the state before any line is given.
    pub(crate) fn save_start(&mut self, logs: &[Log]) -> cli::Result<()> {
        match (&mut self.into, &self.state) {
            (Some(into), _) => into.seal(&Content::of(logs)).context(HANDING),
            (None, Some(state)) => state.keep(logs),
            (None, None) => Ok(()),
        }
    }

    /// Notes that the state has changed, so that it is saved even if no line follows.
    pub(crate) fn touch(&mut self) {
        self.since.get_or_insert_with(Instant::now);
    }

    /// Reading could go on from here.
    pub(crate) fn mark(&mut self, logs: &[Log]) -> cli::Result<()> {
        let Some(into) = &mut self.into else { return Ok(()) };
        if self.since.take().is_some() {
            into.mark(&Content::of(logs)).map(drop).context(HANDING)
        } else {
            into.seal_if_due(&Content::of(logs)).map(drop).context(HANDING)
        }
    }

    /// Hands out what was printed, and keeps the state now and then, or at once if this is the end.
    pub(crate) fn flush(&mut self, logs: &[Log], is_last: bool) -> cli::Result<()> {
        self.out.flush()?;
        let is_due = self.since.is_some_and(|since| is_last || since.elapsed() >= KEEP);
        if let Some(state) = self.state.as_ref().filter(|_| self.into.is_none() && is_due) {
            // What the reader leaves in the pipe when it goes was not given.
            if self.out.wait_until_consumed()? {
                state.keep(logs)?;
                self.since = None;
            }
        }
        Ok(())
    }
}
