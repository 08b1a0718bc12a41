//! Writes rows to standard output or to the `--into` spool, and saves the source's state once they are delivered.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use batch_spool::Spool;
use cli::{Context, Out, Result};
use process::StopSignal;
use serde::Serialize;

use crate::IntoArgs;

/// Interval between saves of the state when rows go to standard output.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

const SPOOL_CONTEXT: &str = "keeping rows for --into";

/// The output of a source that follows a log. Each `state` argument is the content of the state file from which
/// the source would resume after the rows written so far.
pub struct Sink<'a> {
    out: &'a mut Out,
    print: fn(&mut Out, &[u8]) -> Result<()>,
    spool: Option<Spool>,
    state_file: Option<(&'a Path, files::Lock)>,
    /// Time of the first change that the saved state does not cover; `None` if the state is up to date.
    dirty_since: Option<Instant>,
}

impl<'a> Sink<'a> {
    /// Opens the sink, which keeps the state file's lock. Without `--into`, `print` writes the rows.
    ///
    /// # Errors
    /// As [`IntoArgs::open`].
    pub fn open(
        into: &IntoArgs,
        out: &'a mut Out,
        print: fn(&mut Out, &[u8]) -> Result<()>,
        state_file: Option<(&'a Path, files::Lock)>,
        state: &impl Serialize,
        stop: &Arc<StopSignal>,
    ) -> Result<Self> {
        let spool =
            state_file.as_ref().map_or(Ok(None), |(path, lock)| into.open(path, lock, state, stop))?;
        Ok(Self { out, print, spool, state_file, dirty_since: None })
    }

    /// Whether rows can be written without blocking.
    pub fn has_capacity(&self) -> bool {
        self.spool.as_ref().is_none_or(Spool::has_capacity)
    }

    /// Whether the reader or the `--into` pipeline still accepts rows.
    pub fn is_open(&self) -> bool {
        !self.out.is_closed() && self.spool.as_ref().is_none_or(Spool::is_open)
    }

    /// Writes complete lines, which count as `row_count` rows.
    pub fn write(&mut self, lines: &[u8], row_count: u64) -> Result<()> {
        self.mark_dirty();
        match &mut self.spool {
            Some(spool) => spool.write(lines, row_count).context(SPOOL_CONTEXT),
            None => (self.print)(self.out, lines),
        }
    }

    /// Notes that the state has changed, so that it is saved even if no row follows.
    pub fn mark_dirty(&mut self) {
        self.dirty_since.get_or_insert_with(Instant::now);
    }

    /// Saves the state at once. All rows must have been delivered, as before the first one is written.
    pub fn save(&mut self, state: &impl Serialize) -> Result<()> {
        match (&mut self.spool, &self.state_file) {
            (Some(spool), _) => spool.seal(state).context(SPOOL_CONTEXT),
            (None, Some((path, _))) => {
                let context = format!("writing {}", path.display());
                let mut line = serde_json::to_vec(state).invalid(&context)?;
                line.push(b'\n');
                files::replace(path, &line, &files::Attributes::mode(0o600)).context(context)
            }
            (None, None) => Ok(()),
        }
    }

    /// Records the state in the spool as a point at which a batch can end, and ends one that is due.
    pub fn checkpoint(&mut self, state: &impl Serialize) -> Result<()> {
        let Some(spool) = &mut self.spool else { return Ok(()) };
        let result =
            if self.dirty_since.take().is_some() { spool.mark(state) } else { spool.seal_if_due(state) };
        result.map(drop).context(SPOOL_CONTEXT)
    }

    /// Flushes standard output, and saves the state if it has been out of date for a second.
    pub fn flush(&mut self, state: &impl Serialize) -> Result<()> {
        self.flush_and_save(state, SAVE_INTERVAL)
    }

    /// Ends the output after the source has ended with `result`. See [`crate::finish`] for `is_endless`.
    ///
    /// # Errors
    /// Returns the first error, and logs that of the spool if there are two.
    pub fn finish(
        &mut self,
        result: Result<()>,
        state: &impl Serialize,
        stop: &StopSignal,
        is_endless: bool,
    ) -> Result<()> {
        let result = result.and_then(|()| self.flush_and_save(state, Duration::ZERO));
        let spool_result =
            self.spool.take().map_or(Ok(()), |spool| crate::finish(spool, state, stop, is_endless));
        if let (Err(_), Err(spool_error)) = (&result, &spool_result) {
            cli::warn(spool_error.to_string());
        }
        result.and(spool_result)
    }

    fn flush_and_save(&mut self, state: &impl Serialize, min_age: Duration) -> Result<()> {
        self.out.flush()?;
        let is_due = self.dirty_since.is_some_and(|since| since.elapsed() >= min_age);
        // Rows that the reader left in the pipe when it exited were not delivered, so the state must not cover them.
        if is_due && self.spool.is_none() && self.state_file.is_some() && self.out.wait_until_consumed()? {
            self.save(state)?;
            self.dirty_since = None;
        }
        Ok(())
    }
}
