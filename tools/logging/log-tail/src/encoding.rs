//! Finds the ends of lines in UTF-8 and UTF-16, and converts the latter.

/// The encoding of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Utf8,
    Utf16 { big_endian: bool },
}

impl Encoding {
    /// Returns the encoding, and the length of its byte order mark. A log that was emptied while its writer went on has
    /// no mark, so UTF-16 is also recognized without one.
    pub(crate) fn detect(head: &[u8]) -> (Self, usize) {
        match head {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16 { big_endian: false }, 2),
            [0xfe, 0xff, ..] => (Self::Utf16 { big_endian: true }, 2),
            [1..=255, 0, 1..=255, 0, ..] => (Self::Utf16 { big_endian: false }, 0),
            [0, 1..=255, 0, 1..=255, ..] => (Self::Utf16 { big_endian: true }, 0),
            _ => (Self::Utf8, 0),
        }
    }
}

/// The number of bytes from which an encoding is detected.
pub(crate) const HEAD_BYTES: usize = 4;

/// Returns the size of a code unit.
pub(crate) fn unit_bytes(encoding: Encoding) -> usize {
    if encoding == Encoding::Utf8 { 1 } else { 2 }
}

fn units(bytes: &[u8], big_endian: bool) -> impl DoubleEndedIterator<Item = u16> + ExactSizeIterator {
    let pairs = bytes.as_chunks().0.iter();
    pairs.map(move |pair| if big_endian { u16::from_be_bytes(*pair) } else { u16::from_le_bytes(*pair) })
}

/// Returns the length of the complete lines.
pub(crate) fn lines_length(encoding: Encoding, bytes: &[u8]) -> usize {
    match encoding {
        Encoding::Utf8 => memchr::memrchr(b'\n', bytes).map_or(0, |end| end + 1),
        Encoding::Utf16 { big_endian } => {
            units(bytes, big_endian).rposition(|unit| unit == u16::from(b'\n')).map_or(0, |end| 2 * end + 2)
        }
    }
}

/// Returns the length of the bytes without the start of a character that they end in.
pub(crate) fn character_end(encoding: Encoding, bytes: &[u8]) -> usize {
    let is_cut = |length: &usize| bytes[bytes.len() - length].leading_ones() as usize > (*length).max(1);
    let cut_length = match encoding {
        Encoding::Utf8 => (1..4).find(is_cut).unwrap_or(0),
        Encoding::Utf16 { big_endian } => {
            2 * usize::from(matches!(units(bytes, big_endian).next_back(), Some(0xd800..=0xdbff)))
        }
    };
    bytes.len() - cut_length
}

/// Converts UTF-16 to terminated lines of UTF-8, each with its offset in `bytes`.
pub(crate) fn decode_lines(bytes: &[u8], big_endian: bool) -> Vec<(u64, String)> {
    let units = units(bytes, big_endian).collect::<Vec<_>>();
    let mut next_offset = 0;
    let lines = units.split_inclusive(|unit| *unit == u16::from(b'\n')).map(|line| {
        let offset = next_offset;
        let mut text = String::from_utf16_lossy(line);
        next_offset += 2 * line.len() as u64;
        if !text.ends_with('\n') {
            text.push('\n');
        }
        (offset, text)
    });
    lines.collect()
}
