//! The line that stands for a row which could not be converted.

const PREFIX: &[u8] = b"!invalid row\t";

/// A row that could not be converted to JSON. It takes the row's place among the lines, so that the command
/// treats it like any other invalid line: it stops there, or rejects it and continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidRow<'a> {
    /// What is wrong, and which option helps.
    pub reason: &'a str,
    /// The row as it is in the file. Line breaks in it are written as `\n` and `\r`.
    pub text: &'a [u8],
}

impl<'a> InvalidRow<'a> {
    /// Returns the row that `line` stands for, or `None` for an ordinary line.
    #[inline]
    pub fn from_line(line: &'a [u8]) -> Option<Self> {
        let rest = line.strip_prefix(PREFIX)?;
        let tab = memchr::memchr(b'\t', rest)?;
        Some(Self { reason: str::from_utf8(&rest[..tab]).ok()?, text: &rest[tab + 1..] })
    }

    /// Appends the line, without a line break.
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(PREFIX);
        out.extend(self.reason.bytes().map(|byte| byte.max(b' ')));
        out.push(b'\t');
        for byte in self.text {
            match byte {
                b'\n' => out.extend_from_slice(b"\\n"),
                b'\r' => out.extend_from_slice(b"\\r"),
                _ => out.push(*byte),
            }
        }
    }
}
