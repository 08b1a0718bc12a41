//! Text as UTF-8, however Windows saved it.

use crate::{Error, Result};

/// How text is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Utf8,
    Utf16 { big: bool },
}

impl Encoding {
    /// By its first bytes, with how many of them are a mark and no text.
    pub(crate) fn of(start: &[u8]) -> (Self, usize) {
        match start {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16 { big: false }, 2),
            [0xfe, 0xff, ..] => (Self::Utf16 { big: true }, 2),
            // No text has a zero byte; half of a character is one.
            [1..=255, 0, 1..=255, 0, ..] => (Self::Utf16 { big: false }, 0),
            [0, 1..=255, 0, 1..=255, ..] => (Self::Utf16 { big: true }, 0),
            _ => (Self::Utf8, 0),
        }
    }
}

/// Makes UTF-8 of UTF-16.
#[derive(Debug)]
pub(crate) struct Utf16 {
    big: bool,
    /// What was read of a character that is not whole yet.
    part: Vec<u8>,
}

impl Utf16 {
    pub(crate) fn new(big: bool) -> Self {
        Self { big, part: Vec::new() }
    }

    /// The next piece, as far as its characters are whole.
    pub(crate) fn put(&mut self, bytes: &[u8], text: &mut Vec<u8>) -> Result<()> {
        let bytes = [&std::mem::take(&mut self.part)[..], bytes].concat();
        let unit = |two: &[u8; 2]| if self.big { u16::from_be_bytes(*two) } else { u16::from_le_bytes(*two) };
        let (pairs, odd) = bytes.as_chunks::<2>();
        let mut units: Vec<u16> = pairs.iter().map(unit).collect();
        let waits = units.pop_if(|last| matches!(last, 0xd800..=0xdbff)).is_some();
        self.part.extend_from_slice(&bytes[bytes.len() - odd.len() - if waits { 2 } else { 0 }..]);
        for decoded in char::decode_utf16(units) {
            let decoded = decoded.map_err(|_| Error::NotUtf16)?;
            text.extend_from_slice(decoded.encode_utf8(&mut [0; 4]).as_bytes());
        }
        Ok(())
    }

    /// Nothing follows.
    pub(crate) fn end(&self) -> Result<()> {
        if self.part.is_empty() { Ok(()) } else { Err(Error::Cut("the text")) }
    }
}
