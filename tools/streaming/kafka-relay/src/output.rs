//! Writes consumed messages to standard output or to the `--into` commands, and saves the state file.

use std::collections::BTreeMap;

use batch_spool::Spool;
use cli::{Context, Out};
use kafka::{TopicIdentity, TopicPartition};
use process::StopSignal;

use crate::progress::Result;
use crate::state::State;

/// The buffer size at which lines are passed to `--into`.
const BLOCK_BYTES: usize = 256 << 10;

const SPOOL_CONTEXT: &str = "keeping messages for --into";

/// The destination of lines: standard output, or the `--into` commands.
pub(crate) struct Output<'a> {
    out: &'a mut Out,
    pub(crate) state: Option<State>,
    pub(crate) into_spool: Option<Spool>,
    /// The lines buffered for `--into`.
    line_buffer: Vec<u8>,
    buffered_line_count: u64,
}

impl<'a> Output<'a> {
    pub(crate) fn new(out: &'a mut Out, state: Option<State>, into_spool: Option<Spool>) -> Self {
        Self { out, state, into_spool, line_buffer: Vec::new(), buffered_line_count: 0 }
    }

    #[inline]
    pub(crate) fn write_line(&mut self, line: &[u8]) -> Result<()> {
        if self.into_spool.is_none() {
            self.out.write_rows(line)?;
            return Ok(self.out.write_rows(b"\n")?);
        }
        self.line_buffer.extend_from_slice(line);
        self.line_buffer.push(b'\n');
        self.buffered_line_count += 1;
        if self.line_buffer.len() >= BLOCK_BYTES { self.flush() } else { Ok(()) }
    }

    /// Passes all buffered lines on, so that the reader does not wait for them.
    pub(crate) fn flush(&mut self) -> Result<()> {
        if let Some(into) = &mut self.into_spool {
            into.write(&self.line_buffer, self.buffered_line_count).context(SPOOL_CONTEXT)?;
            self.line_buffer.clear();
            self.buffered_line_count = 0;
        }
        Ok(self.out.flush()?)
    }

    /// Whether standard output or `--into` has stopped accepting lines.
    pub(crate) fn is_closed(&self) -> bool {
        self.out.is_closed() || self.into_spool.as_ref().is_some_and(|into| !into.is_open())
    }

    /// Flushes, and returns whether the reader has consumed all lines. Lines left in the pipe by a reader
    /// that exits are not delivered. In a group, neither are batches on this disk, which other members cannot see.
    pub(crate) fn confirm_delivery(&mut self, has_group: bool) -> Result<bool> {
        self.flush()?;
        if has_group
            && let Some(into) = &mut self.into_spool
            && let Some(state) = &self.state
        {
            return Ok(into.drain(&state.checkpoint).context(SPOOL_CONTEXT)?);
        }
        Ok(self.into_spool.is_some() || self.out.wait_until_consumed()?)
    }

    /// Saves the offsets at which the next run resumes.
    pub(crate) fn save_offsets(
        &mut self,
        offsets: BTreeMap<TopicPartition, i64>,
        topic: &TopicIdentity,
    ) -> Result<()> {
        let Some(state) = &mut self.state else { return Ok(()) };
        state.checkpoint.topic.clone_from(topic);
        state.checkpoint.next =
            offsets.into_iter().map(|(partition, offsets)| (partition.to_string(), offsets)).collect();
        match &mut self.into_spool {
            Some(into) => drop(into.mark(&state.checkpoint).context(SPOOL_CONTEXT)?),
            None => state.write()?,
        }
        Ok(())
    }

    /// Finishes the last `--into` batch at the end of the run.
    pub(crate) fn finish(&mut self, stop: &StopSignal, is_unbounded: bool) -> Result<()> {
        match (self.into_spool.take(), &self.state) {
            (Some(into), Some(state)) => {
                Ok(batch_options::finish(into, &state.checkpoint, stop, is_unbounded)?)
            }
            _ => Ok(()),
        }
    }
}
