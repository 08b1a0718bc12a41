//! Reads rows from a file or standard input, and derives a load ID from their SHA-256.

use std::io::Read;

use cli::{Context, Error};
use ndjson::{Line, LineReader};
use sha2::{Digest, Sha256};

const MAX_LINE_BYTES: usize = 16 << 20;

pub(crate) fn content_load_id(sha256: &str) -> String {
    format!("sha256:{sha256}")
}

/// Passes each non-blank line to `on_line`. Returns the SHA-256 of the entire input.
pub(crate) fn read_lines<E: From<Error>>(
    input: impl Read,
    context: &str,
    on_line: &mut dyn FnMut(&Line) -> Result<(), E>,
) -> Result<String, E> {
    let mut lines = LineReader::new(HashingReader { input, hasher: Sha256::new() }, MAX_LINE_BYTES);
    loop {
        while let Some(line) = lines.next_line() {
            if !line.bytes.trim_ascii().is_empty() {
                on_line(&line)?;
            }
        }
        if !lines.fill().context(context)? {
            break;
        }
    }

    if let Some(line) = lines.unterminated_line()
        && !line.bytes.trim_ascii().is_empty()
    {
        on_line(&line)?;
    }
    Ok(data_encoding::HEXLOWER.encode(&lines.input().hasher.finalize_reset()))
}

/// Returns `actual`, or fails if it differs from the hash that was computed before the load. That hash is the
/// load's ID, so rows that were appended since then would be loaded a second time.
pub(crate) fn require_unchanged(
    expected: Option<&str>,
    actual: String,
    context: &str,
) -> cli::Result<String> {
    match expected {
        Some(expected) if expected != actual => {
            Err(Error::unavailable(context, "it changed while it was read"))
        }
        _ => Ok(actual),
    }
}

/// A reader that hashes all bytes that pass through it.
struct HashingReader<R> {
    input: R,
    hasher: Sha256,
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let bytes_read = self.input.read(buffer)?;
        self.hasher.update(&buffer[..bytes_read]);
        Ok(bytes_read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_empty_lines_but_hashes_every_byte() {
        let mut received_lines = Vec::new();
        let input_bytes = b"{}\n\n{\"a\":1}";
        let sha256 = read_lines::<Error>(&input_bytes[..], "reading", &mut |line| {
            received_lines.push((line.number, line.bytes.to_vec()));
            Ok(())
        });
        assert_eq!(received_lines, [(1, b"{}".to_vec()), (3, b"{\"a\":1}".to_vec())]);
        assert_eq!(sha256.unwrap(), files::sha256_hex(input_bytes));
    }

    #[test]
    fn fails_if_the_input_changes_while_it_is_read() {
        assert!(require_unchanged(None, "b".to_owned(), "reading").is_ok());
        assert!(require_unchanged(Some("b"), "b".to_owned(), "reading").is_ok());
        assert_eq!(require_unchanged(Some("a"), "b".to_owned(), "reading").unwrap_err().status(), 3);
    }
}
