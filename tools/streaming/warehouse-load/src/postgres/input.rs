//! The rows of an input, and what it is called by its content.

use std::io::Read;

use cli::{Context, Error};
use ndjson::{Line, LineReader};
use sha2::{Digest, Sha256};

/// The longest row: 16 MiB.
const LINE_BYTES: usize = 16 << 20;

/// A load that goes by its content.
pub(crate) fn by_content(sha256: &str) -> String {
    format!("sha256:{sha256}")
}

/// Rows of an input, one JSON object a line; empty lines are passed over.
pub(crate) fn lines(
    input: impl Read,
    doing: &str,
    take: &mut dyn FnMut(&Line) -> cli::Result<()>,
) -> cli::Result<String> {
    let mut lines = LineReader::new(Hashed { input, hash: Sha256::new() }, LINE_BYTES);
    loop {
        while let Some(line) = lines.next_line() {
            if !line.bytes.trim_ascii().is_empty() {
                take(&line)?;
            }
        }
        if !lines.fill().context(doing)? {
            break;
        }
    }
    if let Some(line) = lines.unterminated_line()
        && !line.bytes.trim_ascii().is_empty()
    {
        take(&line)?;
    }
    Ok(data_encoding::HEXLOWER.encode(&lines.input().hash.finalize_reset()))
}

/// The SHA-256 of what was read, if it is that of before: a load goes by it, and the rows that came
/// meanwhile would be loaded again.
pub(crate) fn unchanged(before: Option<&str>, now: String, doing: &str) -> cli::Result<String> {
    match before {
        Some(before) if before != now => Err(Error::unavailable(doing, "it changed while it was read")),
        _ => Ok(now),
    }
}

/// Knows what was read.
struct Hashed<R> {
    input: R,
    hash: Sha256,
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, room: &mut [u8]) -> std::io::Result<usize> {
        let read = self.input.read(room)?;
        self.hash.update(&room[..read]);
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_lines_are_no_rows_and_every_byte_is_hashed() {
        let (mut seen, text) = (Vec::new(), b"{}\n\n{\"a\":1}");
        let hashed = lines(&text[..], "reading", &mut |line| {
            seen.push((line.number, line.bytes.to_vec()));
            Ok(())
        });
        assert_eq!(seen, [(1, b"{}".to_vec()), (3, b"{\"a\":1}".to_vec())]);
        assert_eq!(hashed.unwrap(), files::sha256_hex(text));
    }

    #[test]
    fn an_input_that_grows_while_it_is_read_is_not_loaded_under_its_old_name() {
        assert!(unchanged(None, "b".to_owned(), "reading").is_ok());
        assert!(unchanged(Some("b"), "b".to_owned(), "reading").is_ok());
        assert_eq!(unchanged(Some("a"), "b".to_owned(), "reading").unwrap_err().status(), 3);
    }
}
