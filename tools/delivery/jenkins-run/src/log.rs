//! Follows the console log of a build, and prints each byte exactly once.

use std::io::{self, Read, Write};

use http_client::Response;

/// The position up to which the log has been printed.
#[derive(Debug, Default)]
pub(crate) struct LogFollower {
    /// The offset in the server's log up to which everything is printed.
    offset: u64,
    /// The number of bytes after `offset` that were printed from an interrupted response.
    partial_bytes: u64,
    /// Whether the warning about a truncated log has been printed.
    has_warned_truncated: bool,
    /// Whether the last byte was a carriage return that may be part of a line ending.
    has_pending_cr: bool,
}

/// The state of the log after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogStatus {
    /// The log may still grow.
    More,
    Complete,
    /// The build has no log yet.
    Missing,
}

impl LogFollower {
    /// Returns the offset in the server's log up to which everything is printed.
    pub(crate) fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the URL path of the next part of the log.
    pub(crate) fn next_path(&self, build: &str) -> String {
        format!("{build}/logText/progressiveText?start={}", self.offset)
    }

    /// Prints the new part of the log. After an interrupted response the same offset is requested again, and
    /// the bytes already printed are skipped: the server may send fewer bytes than its log holds, so only the
    /// server knows the next offset.
    ///
    /// # Errors
    /// The inner error means that the log cannot be written; the outer one, that the response failed.
    pub(crate) fn consume(
        &mut self,
        response: Response,
        out: &mut dyn Write,
    ) -> http_client::Result<io::Result<LogStatus>> {
        if response.status() == 404 {
            return Ok(Ok(LogStatus::Missing));
        }

        let response = response.error_for_status()?;
        let numeric_header = |name| response.header(name).and_then(|size| size.trim().parse::<u64>().ok());
        let log_size = numeric_header("x-text-size")
            .ok_or_else(|| http_client::Error::InvalidBody("a log without its size".to_owned()))?;
        let has_more = response.header("x-more-data").is_some_and(|more| more.eq_ignore_ascii_case("true"));
        if log_size < self.offset {
            // For an offset beyond the end, the server sends the whole log again.
            if !self.has_warned_truncated {
                cli::warn(format!(
                    "the server's log became shorter: it lost {} bytes that are printed here",
                    self.offset - log_size
                ));
                self.has_warned_truncated = true;
            }
            return Ok(Ok(if has_more { LogStatus::More } else { LogStatus::Complete }));
        }

        match self.copy(response.reader(), out) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return Ok(Err(error)),
            Err(error) => return Err(to_http_error(error)),
        }

        self.offset = log_size;
        self.partial_bytes = 0;
        Ok(Ok(if has_more { LogStatus::More } else { LogStatus::Complete }))
    }

    /// Copies the body, skipping bytes already printed. The outer error is a read error, the inner one a
    /// write error.
    fn copy(&mut self, mut body: impl Read, out: &mut dyn Write) -> io::Result<io::Result<()>> {
        let mut buffer = vec![0; 64 << 10];
        let mut bytes_to_skip = self.partial_bytes;
        loop {
            let bytes_read = body.read(&mut buffer)?;
            if bytes_read == 0 {
                return Ok(out.flush());
            }
            let skipped_bytes = usize::try_from(bytes_to_skip).unwrap_or(usize::MAX).min(bytes_read);
            bytes_to_skip -= skipped_bytes as u64;
            if let Err(error) = self.print(&buffer[skipped_bytes..bytes_read], out) {
                return Ok(Err(error));
            }
            self.partial_bytes += (bytes_read - skipped_bytes) as u64;
        }
    }

    /// Prints lines as the build wrote them: Jenkins ends each with CRLF, which is converted back to LF.
    fn print(&mut self, mut bytes: &[u8], out: &mut dyn Write) -> io::Result<()> {
        if self.has_pending_cr && !bytes.is_empty() {
            self.has_pending_cr = false;
            if bytes[0] != b'\n' {
                out.write_all(b"\r")?;
            }
        }

        while let Some(index) = bytes.iter().position(|byte| *byte == b'\r') {
            out.write_all(&bytes[..index])?;
            bytes = &bytes[index + 1..];
            match bytes.first() {
                None => self.has_pending_cr = true,
                Some(b'\n') => {}
                Some(_) => out.write_all(b"\r")?,
            }
        }
        out.write_all(bytes)
    }
}

fn to_http_error(error: io::Error) -> http_client::Error {
    let text = error.to_string();
    let inner = error.into_inner().and_then(|inner| inner.downcast::<http_client::Error>().ok());
    inner.map_or(http_client::Error::Connection { code: "reset", text }, |inner| *inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader that fails with a connection reset after its bytes.
    struct InterruptedReader<'a>(&'a [u8]);

    impl Read for InterruptedReader<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() { Err(io::ErrorKind::ConnectionReset.into()) } else { self.0.read(buffer) }
        }
    }

    #[test]
    fn does_not_repeat_bytes_of_an_interrupted_response() {
        let mut log = LogFollower::default();
        let mut out = Vec::new();
        // Interrupted within a UTF-8 character, then later, and then earlier than before.
        for partial in ["gr\u{fc}n".as_bytes().split_at(3).0, "gr\u{fc}n und".as_bytes(), b"gr"] {
            assert!(log.copy(InterruptedReader(partial), &mut out).is_err());
        }
        log.copy("gr\u{fc}n und blau".as_bytes(), &mut out).unwrap().unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "gr\u{fc}n und blau");
    }

    #[test]
    fn converts_crlf_at_any_chunk_boundary() {
        let log_bytes = b"a\r\nb\rc\r\r\n\r\n";
        for cut in 0..=log_bytes.len() {
            let mut log = LogFollower::default();
            let mut out = Vec::new();
            for chunk in [&log_bytes[..cut], &log_bytes[cut..]] {
                log.print(chunk, &mut out).unwrap();
            }
            assert_eq!(out, b"a\nb\rc\r\n\n", "{cut}");
        }
    }
}
