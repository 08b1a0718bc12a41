//! Writes rows to standard output or to the `--into` spool, and saves the source's state once they are delivered.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use batch_spool::{Loss, Spool};
use cli::{Context, Out, Result};
use process::StopSignal;
use serde::Serialize;

use crate::ShipperArgs;

/// Interval between saves of the state when rows go to standard output.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

const SPOOL_CONTEXT: &str = "keeping rows for --into";

/// The output of a source that follows a log. Each `state` argument is the content of the state file from which
/// the source would resume after the rows written so far. With `--into`, rows wait in a spool on disk, which delivers
/// them in batches to the commands of that option.
///
/// The source calls [`Sink::write`] for its rows, and [`Sink::finish`] at the end. In between, it offers its state
/// to two methods: [`Sink::checkpoint`] saves it only with `--into`, and [`Sink::flush`] only without.
pub struct Sink<'a> {
    out: &'a mut Out,
    print: fn(&mut Out, &[u8]) -> Result<()>,
    spool: Option<Spool>,
    state_file: Option<(&'a Path, files::Lock)>,
    /// Time of the first change that the saved state does not cover; `None` if the state is up to date.
    dirty_since: Option<Instant>,
    is_endless: bool,
    was_full: bool,
}

impl<'a> Sink<'a> {
    /// Opens the sink, which keeps the state file's lock. Without `--into`, `print` writes the rows. A source
    /// that `is_endless` runs until it is stopped.
    ///
    /// # Errors
    /// As [`ShipperArgs::open`].
    pub fn open(
        into: &ShipperArgs,
        out: &'a mut Out,
        print: fn(&mut Out, &[u8]) -> Result<()>,
        state_file: Option<(&'a Path, files::Lock)>,
        state: &impl Serialize,
        stop: &Arc<StopSignal>,
        is_endless: bool,
    ) -> Result<Self> {
        let spool = state_file
            .as_ref()
            .map_or(Ok(None), |(path, lock)| into.open((path, lock), state, stop, is_endless))?;
        Ok(Self { out, print, spool, state_file, dirty_since: None, is_endless, was_full: false })
    }

    /// Whether the source may write more rows.
    pub fn has_capacity(&self) -> bool {
        self.spool.as_ref().is_none_or(Spool::has_capacity)
    }

    /// Whether the source should go on reading the input that is already there. This stays true after
    /// [`Sink::has_failed`] while the spool has room, since the next run delivers those rows.
    pub fn is_open(&self) -> bool {
        !self.out.is_closed() && (!self.has_failed() || self.has_capacity())
    }

    /// Whether the commands of `--into` get no more rows in this run, so that the source should not wait for further input.
    pub fn has_failed(&self) -> bool {
        self.spool.as_ref().is_some_and(|spool| !spool.is_open())
    }

    /// Returns the size of the rows in the spool.
    pub fn pending_bytes(&self) -> u64 {
        self.spool.as_ref().map_or(0, Spool::pending_bytes)
    }

    /// Returns the spool of `--into`.
    pub fn spool(&self) -> Option<&Spool> {
        self.spool.as_ref()
    }

    /// Returns the number of deliveries that have failed in a row.
    pub fn failure_count(&self) -> u32 {
        self.spool.as_ref().map_or(0, Spool::failure_count)
    }

    /// Reports and returns what the spool has lost since the last call, for the source to add to its state.
    pub fn take_loss(&mut self) -> Option<Loss> {
        self.spool.as_mut().and_then(crate::take_loss).inspect(|_| self.mark_dirty())
    }

    /// Logs that an endless source pauses, if the spool has become full since the last call.
    pub fn report_pause(&mut self) {
        let is_full = !self.has_capacity();
        let has_become_full = is_full && !self.was_full;
        self.was_full = is_full;
        if has_become_full && self.is_endless {
            cli::warn_with_hint(
                format!(
                    "the spool or its disk is full, with {} bytes waiting: reading pauses",
                    self.pending_bytes()
                ),
                "what is deleted meanwhile may be lost; raise --max-spool-bytes, or free the disk",
            );
        }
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

    /// Saves the state at once, and ends the batch. Without a spool, all rows must have been delivered,
    /// as is the case before the first one is written.
    pub fn save(&mut self, state: &impl Serialize) -> Result<()> {
        match (&mut self.spool, &self.state_file) {
            (Some(spool), _) => spool.seal(state).context(SPOOL_CONTEXT),
            (None, Some((path, _))) => {
                files::write_state(path, state).context(format!("writing {}", path.display()))
            }
            (None, None) => Ok(()),
        }
    }

    /// Records the state in the spool as a point at which a batch can end, and ends one that is due.
    pub fn checkpoint(&mut self, state: &impl Serialize) -> Result<()> {
        let Some(spool) = &mut self.spool else { return Ok(()) };
        if spool.is_disk_full() {
            return Ok(());
        }

        // `mark` also seals a batch that is due. An unchanged state needs no new mark.
        let has_changed = self.dirty_since.take().is_some();
        let result = if has_changed { spool.mark(state) } else { spool.seal_if_due(state) };
        result.map(drop).context(SPOOL_CONTEXT)
    }

    /// Flushes standard output, and saves the state if it has been out of date for a second.
    pub fn flush(&mut self, state: &impl Serialize) -> Result<()> {
        self.flush_and_save(state, SAVE_INTERVAL)
    }

    /// Ends the output after the source has ended with `result`.
    ///
    /// # Errors
    /// Returns the first error, and logs that of the spool if there are two.
    pub fn finish(&mut self, result: Result<()>, state: &impl Serialize, stop: &StopSignal) -> Result<()> {
        let result = result.and_then(|()| self.flush_and_save(state, Duration::ZERO));
        let spool_result = self.spool.take().map_or(Ok(()), |mut spool| {
            // Rows may have been written since the last checkpoint, if the disk was full then.
            if result.is_ok() && self.dirty_since.is_some() {
                spool.mark(state).context(SPOOL_CONTEXT)?;
            }
            crate::finish(spool, state, stop, self.is_endless)
        });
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
