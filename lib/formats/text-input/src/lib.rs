//! What people and other programs bring, as the text a command reads.
//!
//! [`Intake`] opens gzip and zstd by how they begin, makes UTF-8 of what Windows saved, and drops a
//! byte order mark. [`Intake::rows`] reads records besides: those of a JSON list and those over
//! several lines come out one a line. What is something else altogether is named, with the way to
//! convert it. Plain lines pass through untouched, into the reader's own buffer.
//!
//! ```
//! use std::io::Read;
//!
//! let mut lines = String::new();
//! text_input::Intake::rows(&b"\xef\xbb\xbf[{\"id\": 1},\r\n {\"id\": 2}]"[..]).read_to_string(&mut lines)?;
//! assert_eq!(lines, "{\"id\":1}\n{\"id\":2}\n");
//!
//! let table = text_input::Intake::rows(&b"id,country\n1,DE\n"[..]).read_to_string(&mut lines).unwrap_err();
//! assert_eq!(table.to_string(), "this is CSV");
//! # Ok::<(), std::io::Error>(())
//! ```

mod encoding;
mod foreign;
mod rows;
mod text;
mod unpacking;

use std::fmt;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::time::Duration;

use fault::{Fault, FaultKind, HintedError};
use process::InterruptibleReader;

pub use crate::foreign::Foreign;
use crate::rows::{Layout, Rows};
use crate::text::Text;
pub use crate::unpacking::packing;

/// Why an input is not what was expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is something else.
    #[error("this is {0}")]
    Foreign(Foreign),
    /// Its end is missing.
    #[error("{0} is cut off")]
    Cut(&'static str),
    /// What was compressed cannot be read again.
    #[error("damaged {0}: {1}")]
    Damaged(&'static str, String),
    /// Half a character of two.
    #[error("neither UTF-8 nor UTF-16")]
    NotUtf16,
    /// It cannot be read again from a place in the middle.
    #[error("not plain JSON lines in UTF-8: positions in it cannot be resumed")]
    NoPlaces,
    /// A small archive of something endless.
    #[error("unpacks to a line of more than 64 MiB")]
    Endless,
}

type Result<T> = std::result::Result<T, Error>;

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Foreign(foreign) => Some(foreign.way_out().to_owned()),
            Self::NoPlaces => Some("convert it to plain lines with record-clean FILE".to_owned()),
            _ => None,
        }
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::new(io::ErrorKind::InvalidData, HintedError::from_fault(&error))
    }
}

/// No command takes a longer line; looking for the end of one that a small archive of zeros unpacks
/// to would keep it busy for long.
const LINE_BYTES: usize = 64 << 20;

/// An input as text.
pub struct Intake<R> {
    text: Text<R>,
    looks_for: Looks,
    begun: bool,
    over: bool,
    rows: Option<Rows>,
    /// What was made and not taken yet.
    made: Vec<u8>,
    taken: usize,
    /// How much was unpacked since a line ended.
    line_bytes: usize,
    room: Vec<u8>,
}

/// What an input is to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Looks {
    Text,
    Rows,
    /// Rows that are found again by their place.
    Places,
}

impl<R: Read> Intake<R> {
    /// Any text.
    pub fn text(input: R) -> Self {
        Self::new(input, Looks::Text)
    }

    /// Records, one JSON object a line however they stand in the input.
    pub fn rows(input: R) -> Self {
        Self::new(input, Looks::Rows)
    }

    /// Records that are found again by their place: lines as they are, or an error. From `offset`
    /// on nothing is looked at: somebody did when the input began.
    pub fn places(input: R, offset: u64) -> Self {
        Self { begun: offset > 0, ..Self::new(input, Looks::Places) }
    }

    fn new(input: R, looks_for: Looks) -> Self {
        Self {
            text: Text::new(input),
            looks_for,
            begun: false,
            over: false,
            rows: None,
            made: Vec::new(),
            taken: 0,
            line_bytes: 0,
            room: Vec::new(),
        }
    }

    /// What is read from.
    pub fn input(&self) -> &R {
        &self.text.input
    }

    /// Whether there is something to read that came from the input already.
    pub fn holds(&self) -> bool {
        self.taken < self.made.len() || self.text.holds()
    }

    /// Makes some text, if there is any.
    fn make(&mut self) -> io::Result<()> {
        self.made.clear();
        self.taken = 0;
        if !self.begun {
            self.begun = true;
            return self.begin();
        }
        self.room.clear();
        self.over = !self.text.piece(&mut self.room)?;
        match &mut self.rows {
            Some(rows) => rows.put(&self.room, &mut self.made),
            None => std::mem::swap(&mut self.room, &mut self.made),
        }
        if self.text.is_packed() && self.looks_for != Looks::Text {
            let ended = self.made.contains(&b'\n');
            self.line_bytes = if ended { 0 } else { self.line_bytes + self.room.len().max(self.made.len()) };
            if self.line_bytes > LINE_BYTES {
                return Err(Error::Endless.into());
            }
        }
        Ok(())
    }

    fn begin(&mut self) -> io::Result<()> {
        let mut head = Vec::new();
        self.over = !self.text.begin(&mut head)?;
        if self.looks_for != Looks::Text {
            let layout = loop {
                if let Some(layout) = Layout::of(&head, self.over)? {
                    break layout;
                }
                self.over = !self.text.piece(&mut head)?;
            };
            if self.looks_for == Looks::Places
                && (layout == Layout::Loose || !self.text.is_plain() || self.text.has_mark())
            {
                return Err(Error::NoPlaces.into());
            }
            if layout == Layout::Loose {
                self.rows.insert(Rows::default()).put(&head, &mut self.made);
                return Ok(());
            }
        }
        self.made = head;
        Ok(())
    }
}

impl<R: Read + AsFd> Intake<InterruptibleReader<R>> {
    /// Whether reading would not wait.
    pub fn is_ready(&self) -> bool {
        self.holds() || self.text.input.is_ready()
    }

    /// Whether there is something to read, or will be so soon.
    pub fn is_ready_within(&self, limit: Duration) -> bool {
        self.holds() || self.text.input.is_ready_within(limit)
    }
}

impl<R: Read> Read for Intake<R> {
    #[inline]
    fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
        while self.taken == self.made.len() {
            if self.over {
                return self.rows.as_ref().map_or(Ok(()), Rows::end).map(|()| 0).map_err(Into::into);
            }
            // Lines as they are need no room of ours.
            if self.begun && self.rows.is_none() && self.text.is_plain() {
                return self.text.input.read(room);
            }
            self.make()?;
        }
        let read = (&self.made[self.taken..]).read(room)?;
        self.taken += read;
        Ok(read)
    }
}

impl<R> fmt::Debug for Intake<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Intake").field("looks_for", &self.looks_for).finish_non_exhaustive()
    }
}
