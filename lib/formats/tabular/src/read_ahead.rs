//! Converts rows on another thread, while the caller works on the earlier ones.

use std::sync::mpsc::{Receiver, sync_channel};
use std::{io, thread};

use crate::Error;

/// The number of converted chunks that may wait for the caller: some megabytes, so that it has work while this
/// thread waits for a core.
const QUEUED_CHUNKS: usize = 32;

#[derive(Default)]
struct Chunk {
    lines: Vec<u8>,
    notes: Vec<String>,
}

/// The receiving end of a converter's thread. The thread stops after an error, or when this is dropped.
pub(crate) struct ReadAhead(Receiver<(Chunk, io::Result<bool>)>);

impl ReadAhead {
    /// Calls `convert` on a new thread until it returns false. It appends lines and notes.
    pub(crate) fn spawn(
        mut convert: impl FnMut(&mut Vec<u8>, &mut Vec<String>) -> io::Result<bool> + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, receiver) = sync_channel(QUEUED_CHUNKS);
        thread::Builder::new().name("convert".to_owned()).spawn(move || {
            let mut capacity = 0;
            loop {
                let mut chunk = Chunk { lines: Vec::with_capacity(capacity), ..Chunk::default() };
                let result = convert(&mut chunk.lines, &mut chunk.notes);
                let has_more = matches!(result, Ok(true));
                capacity = chunk.lines.capacity();
                if sender.send((chunk, result)).is_err() || !has_more {
                    return;
                }
            }
        })?;
        Ok(Self(receiver))
    }

    /// Waits for the next chunk, which replaces `lines`. Returns whether more follow.
    pub(crate) fn receive(&self, lines: &mut Vec<u8>, notes: &mut Vec<String>) -> io::Result<bool> {
        let (chunk, result) = self.0.recv().map_err(|_| Error::new("reading failed before"))?;
        *lines = chunk.lines;
        notes.extend(chunk.notes);
        result
    }
}
