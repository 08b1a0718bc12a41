//! Writes lines to standard output or to the `--into` spool, and saves the read positions.

use std::time::{Duration, Instant};

use batch_spool::Spool;
use cli::{Context, Out};
use logging_records::LogLines;

use crate::log::Log;
use crate::state::{StateContent, StateFile};

/// Interval between saves of the state when lines go to standard output.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

const SPOOL_CONTEXT: &str = "keeping lines for --into";

pub(crate) struct Sink<'a> {
    pub(crate) out: &'a mut Out,
    pub(crate) spool: Option<Spool>,
    pub(crate) state: Option<StateFile>,
    /// Time of the first change that the saved state does not cover; `None` if the state is up to date.
    pub(crate) dirty_since: Option<Instant>,
    pub(crate) line_count: u64,
    pub(crate) byte_count: u64,
}

impl Sink<'_> {
    /// Whether lines can be written without blocking. While they cannot, the caller keeps scanning, so that
    /// no file is deleted unnoticed.
    pub(crate) fn has_capacity(&self) -> bool {
        self.spool.as_ref().is_none_or(Spool::has_capacity)
    }

    /// Whether the reader or the `--into` pipeline still accepts lines.
    pub(crate) fn is_open(&self) -> bool {
        !self.out.is_closed() && self.spool.as_ref().is_none_or(Spool::is_open)
    }

    /// Writes a `log-lines` record, followed by the unchanged lines that it describes.
    pub(crate) fn write(&mut self, header: &LogLines, lines: &[u8]) -> cli::Result<()> {
        let mut record = serde_json::to_vec(header).invalid("writing lines")?;
        record.push(b'\n');
        let line_count = memchr::memchr_iter(b'\n', lines).count() as u64;
        match &mut self.spool {
            Some(spool) => {
                spool
                    .write(&record, 0)
                    .and_then(|()| spool.write(lines, line_count))
                    .context(SPOOL_CONTEXT)?;
            }
            None => self.out.write(&record).and_then(|()| self.out.write(lines))?,
        }
        self.line_count += line_count;
        self.byte_count += lines.len() as u64;
        self.mark_dirty();
        Ok(())
    }

    /// Saves the start positions, before any line is written.
    pub(crate) fn save_start(&mut self, logs: &[Log]) -> cli::Result<()> {
        match (&mut self.spool, &self.state) {
            (Some(spool), _) => spool.seal(&StateContent::new(logs)).context(SPOOL_CONTEXT),
            (None, Some(state)) => state.save(logs),
            (None, None) => Ok(()),
        }
    }

    /// Notes that the state has changed, so that it is saved even if no line follows.
    pub(crate) fn mark_dirty(&mut self) {
        self.dirty_since.get_or_insert_with(Instant::now);
    }

    /// Records the current positions in the spool, as a point from which reading can resume.
    pub(crate) fn checkpoint(&mut self, logs: &[Log]) -> cli::Result<()> {
        let Some(spool) = &mut self.spool else { return Ok(()) };
        if self.dirty_since.take().is_some() {
            spool.mark(&StateContent::new(logs)).map(drop).context(SPOOL_CONTEXT)
        } else {
            spool.seal_if_due(&StateContent::new(logs)).map(drop).context(SPOOL_CONTEXT)
        }
    }

    /// Flushes standard output. Saves the state if `SAVE_INTERVAL` has passed, or if this is the last flush.
    pub(crate) fn flush(&mut self, logs: &[Log], is_last: bool) -> cli::Result<()> {
        self.out.flush()?;
        let is_due = self.dirty_since.is_some_and(|since| is_last || since.elapsed() >= SAVE_INTERVAL);
        if let Some(state) = self.state.as_ref().filter(|_| self.spool.is_none() && is_due) {
            // Lines that the reader left in the pipe when it exited were not delivered, so the state must not
            // cover them.
            if self.out.wait_until_consumed()? {
                state.save(logs)?;
                self.dirty_since = None;
            }
        }
        Ok(())
    }
}
