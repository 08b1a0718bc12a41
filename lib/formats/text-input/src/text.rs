//! An input as UTF-8 text, unpacked.

use std::io::{self, ErrorKind, Read};

use crate::Error;
use crate::encoding::{Encoding, Utf16};
use crate::foreign::Foreign;
use crate::unpacking::Unpacking;

/// How much is read and unpacked at a time.
const PIECE_BYTES: usize = 128 << 10;

pub(crate) struct Text<R> {
    pub(crate) input: R,
    unpacking: Option<Unpacking>,
    utf16: Option<Utf16>,
    /// Bytes that were read, and how many of them are gone over.
    read: Vec<u8>,
    gone: usize,
    /// Whether what is unpacked may be more than there was room for.
    is_full: bool,
    /// Whether it began with a mark that is no text.
    has_mark: bool,
    room: Vec<u8>,
}

impl<R: Read> Text<R> {
    pub(crate) fn new(input: R) -> Self {
        let (unpacking, utf16, read) = (None, None, Vec::new());
        let room = vec![0; PIECE_BYTES];
        Self { input, unpacking, utf16, read, gone: 0, is_full: false, has_mark: false, room }
    }

    /// Looks at how the input begins, and adds the first piece to `text`; false if that is all.
    pub(crate) fn begin(&mut self, text: &mut Vec<u8>) -> io::Result<bool> {
        let mut start = Vec::new();
        while start.len() < Foreign::SIGN_BYTES && !start.contains(&b'\n') && self.bytes(&mut start)? {}
        if let Some(foreign) = Foreign::of_bytes(&start) {
            return Err(Error::Foreign(foreign).into());
        }
        self.unpacking = Unpacking::of(&start)?;
        if self.unpacking.is_some() {
            self.read = std::mem::take(&mut start);
            while start.len() < 4 && self.bytes(&mut start)? {}
        }
        let (encoding, mark) = Encoding::of(&start);
        self.has_mark = mark > 0;
        match encoding {
            Encoding::Utf8 => text.extend_from_slice(&start[mark..]),
            Encoding::Utf16 { big } => self.utf16.insert(Utf16::new(big)).put(&start[mark..], text)?,
        }
        Ok(!start.is_empty())
    }

    /// Adds the next piece to `text`; false if there is none.
    pub(crate) fn piece(&mut self, text: &mut Vec<u8>) -> io::Result<bool> {
        if self.utf16.is_none() {
            return self.bytes(text);
        }
        let mut bytes = Vec::new();
        let more = self.bytes(&mut bytes)?;
        if let Some(utf16) = &mut self.utf16 {
            utf16.put(&bytes, text)?;
            if !more {
                utf16.end()?;
            }
        }
        Ok(more)
    }

    /// Whether text is what the input has, byte for byte, but for a mark at its beginning.
    pub(crate) fn is_plain(&self) -> bool {
        self.unpacking.is_none() && self.utf16.is_none()
    }

    pub(crate) fn has_mark(&self) -> bool {
        self.has_mark
    }

    pub(crate) fn is_packed(&self) -> bool {
        self.unpacking.is_some()
    }

    /// Whether there is text that was read already.
    pub(crate) fn holds(&self) -> bool {
        self.is_full || self.gone < self.read.len()
    }

    fn bytes(&mut self, to: &mut Vec<u8>) -> io::Result<bool> {
        let mut room = std::mem::take(&mut self.room);
        let went = self.fill(&mut room);
        to.extend_from_slice(&room[..went.as_ref().copied().unwrap_or_default()]);
        self.room = room;
        went.map(|read| read > 0)
    }

    fn fill(&mut self, room: &mut [u8]) -> io::Result<usize> {
        let Some(unpacking) = &mut self.unpacking else { return read(&mut self.input, room) };
        loop {
            let (went, made) = unpacking.step(&self.read[self.gone..], room)?;
            self.gone += went;
            self.is_full = made == room.len();
            if made > 0 {
                return Ok(made);
            }
            if went == 0 && self.gone < self.read.len() {
                return Err(Error::Damaged("archive", "no more comes out of it".to_owned()).into());
            }
            if self.gone == self.read.len() {
                let length = read(&mut self.input, room)?;
                self.read.clear();
                self.read.extend_from_slice(&room[..length]);
                self.gone = 0;
                if length == 0 {
                    return unpacking.end().map(|()| 0).map_err(Into::into);
                }
            }
        }
    }
}

fn read(input: &mut impl Read, room: &mut [u8]) -> io::Result<usize> {
    loop {
        match input.read(room) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            went => return went,
        }
    }
}
