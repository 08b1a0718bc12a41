//! Where the lines of a topic go: to standard output, or to commands.

use std::collections::BTreeMap;

use batch_spool::Spool;
use cli::{Context, Out};
use kafka::TopicPartition;
use process::StopSignal;

use crate::progress::Result;
use crate::state::State;

/// Lines are handed over by so many bytes.
const BLOCK_BYTES: usize = 256 << 10;

const HANDING: &str = "keeping messages for --into";

/// Who reads what we print.
pub(crate) struct Print<'a> {
    pub(crate) out: &'a mut Out,
    pub(crate) state: Option<State>,
    pub(crate) into: Option<Spool>,
    /// Lines that are not handed over yet, and how many.
    pub(crate) block: (Vec<u8>, u64),
}

impl Print<'_> {
    /// Prints whole lines, one after the other.
    #[inline]
    pub(crate) fn line(&mut self, line: &[u8]) -> Result<()> {
        if self.into.is_none() {
            self.out.write(line)?;
            return Ok(self.out.write(b"\n")?);
        }
        self.block.0.extend_from_slice(line);
        self.block.0.push(b'\n');
        self.block.1 += 1;
        if self.block.0.len() >= BLOCK_BYTES { self.flush() } else { Ok(()) }
    }

    /// Nobody waits for what is in our hands.
    pub(crate) fn flush(&mut self) -> Result<()> {
        if let Some(into) = &mut self.into {
            into.write(&self.block.0, self.block.1).context(HANDING)?;
            self.block.0.clear();
            self.block.1 = 0;
        }
        Ok(self.out.flush()?)
    }

    /// Whether nobody takes any more.
    pub(crate) fn is_closed(&self) -> bool {
        self.out.is_closed() || self.into.as_ref().is_some_and(|into| !into.is_open())
    }

    /// Whether the reader has taken all lines. What it leaves behind when it goes was not given.
    pub(crate) fn taken(&mut self) -> Result<bool> {
        self.flush()?;
        Ok(self.into.is_some() || self.out.wait_until_consumed()?)
    }

    /// Keeps where the next run begins.
    pub(crate) fn keep(&mut self, next: BTreeMap<TopicPartition, i64>) -> Result<()> {
        let Some(state) = &mut self.state else { return Ok(()) };
        state.kept.next = next.into_iter().map(|(place, next)| (place.to_string(), next)).collect();
        match &mut self.into {
            Some(into) => drop(into.mark(&state.kept).context(HANDING)?),
            None => state.write()?,
        }
        Ok(())
    }

    /// Nothing more comes.
    pub(crate) fn finish(&mut self, stop: &StopSignal, endless: bool) -> Result<()> {
        match (self.into.take(), &self.state) {
            (Some(into), Some(state)) => Ok(batch_options::finish(into, &state.kept, stop, endless)?),
            _ => Ok(()),
        }
    }
}
