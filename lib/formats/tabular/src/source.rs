//! The input of a reader, whose start can be read twice.

use std::fs::File;
use std::io::{self, Read};
use std::time::Duration;

/// A file or a pipe.
pub trait Source: Read {
    /// Waits up to `timeout`, and returns whether a read would return without blocking.
    fn is_ready_within(&self, timeout: Duration) -> bool;

    /// Returns a handle for random access and the current position, if the input is a regular file.
    fn file(&self) -> Option<(File, u64)>;
}

impl Source for &[u8] {
    fn is_ready_within(&self, _: Duration) -> bool {
        true
    }

    fn file(&self) -> Option<(File, u64)> {
        None
    }
}

/// A source with the bytes that format detection has read from it, which are read again first.
pub(crate) struct Replay<S> {
    head: Vec<u8>,
    position: usize,
    /// Whether the source has ended. A terminal reports that only once.
    is_eof: bool,
    pub(crate) source: S,
}

impl<S: Source> Replay<S> {
    pub(crate) fn new(source: S) -> Self {
        Self { head: Vec::new(), position: 0, is_eof: false, source }
    }

    /// Returns a reader from the start of the input that consumes nothing.
    pub(crate) fn peek(&mut self) -> Peek<'_, S> {
        Peek { replay: self, position: 0 }
    }

    /// Returns a handle for random access, if the input is all of a regular file.
    pub(crate) fn file(&self) -> Option<File> {
        self.source.file().filter(|(_, position)| *position == self.head.len() as u64).map(|(file, _)| file)
    }

    pub(crate) fn has_buffered_data(&self) -> bool {
        self.position < self.head.len() || self.is_eof
    }
}

impl<S: Read> Read for Replay<S> {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.position == self.head.len() && !self.is_eof {
            return self.source.read(buffer);
        }
        let length = (&self.head[self.position..]).read(buffer)?;
        self.position += length;
        Ok(length)
    }
}

/// See [`Replay::peek`].
pub(crate) struct Peek<'a, S> {
    replay: &'a mut Replay<S>,
    position: usize,
}

impl<S: Source> Peek<'_, S> {
    pub(crate) fn is_ready_within(&self, timeout: Duration) -> bool {
        self.position < self.replay.head.len()
            || self.replay.is_eof
            || self.replay.source.is_ready_within(timeout)
    }
}

impl<S: Read> Read for Peek<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = if self.position == self.replay.head.len() && !self.replay.is_eof {
            let length = self.replay.source.read(buffer)?;
            self.replay.head.extend_from_slice(&buffer[..length]);
            self.replay.is_eof = length == 0;
            length
        } else {
            (&self.replay.head[self.position..]).read(buffer)?
        };
        self.position += length;
        Ok(length)
    }
}
