//! The log of a build as it grows: each byte once.

use std::io::{self, Read, Write};

use http_client::Response;

/// What was printed, and where to go on.
#[derive(Debug, Default)]
pub(crate) struct Log {
    /// Up to here the server's log is printed whole.
    start: u64,
    /// So many bytes behind it are printed as well, of an answer that broke off.
    ahead: u64,
    /// Whether it was told that the server has lost some of it.
    is_short: bool,
    /// Whether the last byte was a carriage return that may belong to a line's end.
    has_return: bool,
}

/// What an answer brought.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Came {
    /// There may be more.
    More,
    /// This was the end.
    End,
    /// The build has no log yet.
    Nothing,
}

impl Log {
    /// How much of the server's log is printed.
    pub(crate) fn start(&self) -> u64 {
        self.start
    }

    /// What to ask for.
    pub(crate) fn path(&self, build: &str) -> String {
        format!("{build}/logText/progressiveText?start={}", self.start)
    }

    /// Prints what is new. An answer that breaks off is asked for again, and what was printed of it left out:
    /// the server may send fewer bytes than its log has, so only it knows where to go on.
    ///
    /// # Errors
    /// The inner one if the log cannot be printed.
    pub(crate) fn take(
        &mut self,
        answer: Response,
        out: &mut dyn Write,
    ) -> http_client::Result<io::Result<Came>> {
        if answer.status() == 404 {
            return Ok(Ok(Came::Nothing));
        }
        let answer = answer.error_for_status()?;
        let number = |name| answer.header(name).and_then(|size| size.trim().parse::<u64>().ok());
        let size = number("x-text-size")
            .ok_or_else(|| http_client::Error::InvalidBody("a log without its size".to_owned()))?;
        let has_more = answer.header("x-more-data").is_some_and(|more| more.eq_ignore_ascii_case("true"));
        if size < self.start {
            // Asked for what is behind its end, it sends the whole log again.
            if !self.is_short {
                cli::warn(format!(
                    "the server's log became shorter: it lost {} bytes that are printed here",
                    self.start - size
                ));
                self.is_short = true;
            }
            return Ok(Ok(if has_more { Came::More } else { Came::End }));
        }
        match self.copy(answer.reader(), out) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return Ok(Err(error)),
            Err(error) => return Err(broken(error)),
        }
        (self.start, self.ahead) = (size, 0);
        Ok(Ok(if has_more { Came::More } else { Came::End }))
    }

    /// The inner error is that of who reads the log here.
    fn copy(&mut self, mut body: impl Read, out: &mut dyn Write) -> io::Result<io::Result<()>> {
        let (mut room, mut printed) = (vec![0; 64 << 10], self.ahead);
        loop {
            let read = body.read(&mut room)?;
            if read == 0 {
                return Ok(out.flush());
            }
            let known = usize::try_from(printed).unwrap_or(usize::MAX).min(read);
            printed -= known as u64;
            if let Err(error) = self.print(&room[known..read], out) {
                return Ok(Err(error));
            }
            self.ahead += (read - known) as u64;
        }
    }

    /// Prints lines as the build wrote them: Jenkins ends each with a carriage return and a line feed.
    fn print(&mut self, mut bytes: &[u8], out: &mut dyn Write) -> io::Result<()> {
        if self.has_return && !bytes.is_empty() {
            self.has_return = false;
            if bytes[0] != b'\n' {
                out.write_all(b"\r")?;
            }
        }
        while let Some(at) = bytes.iter().position(|byte| *byte == b'\r') {
            out.write_all(&bytes[..at])?;
            bytes = &bytes[at + 1..];
            match bytes.first() {
                None => self.has_return = true,
                Some(b'\n') => {}
                Some(_) => out.write_all(b"\r")?,
            }
        }
        out.write_all(bytes)
    }
}

fn broken(error: io::Error) -> http_client::Error {
    let text = error.to_string();
    let inner = error.into_inner().and_then(|inner| inner.downcast::<http_client::Error>().ok());
    inner.map_or(http_client::Error::Connection { code: "reset", text }, |inner| *inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Breaks off after its text.
    struct Cut<'a>(&'a [u8]);

    impl Read for Cut<'_> {
        fn read(&mut self, room: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() { Err(io::ErrorKind::ConnectionReset.into()) } else { self.0.read(room) }
        }
    }

    #[test]
    fn what_was_printed_of_a_broken_answer_is_not_printed_again() {
        let (mut log, mut out) = (Log::default(), Vec::new());
        // In the middle of a letter, twice, and then shorter than before.
        for cut in ["gr\u{fc}n".as_bytes().split_at(3).0, "gr\u{fc}n und".as_bytes(), b"gr"] {
            assert!(log.copy(Cut(cut), &mut out).is_err());
        }
        log.copy("gr\u{fc}n und blau".as_bytes(), &mut out).unwrap().unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "gr\u{fc}n und blau");
    }

    #[test]
    fn lines_end_as_the_build_ended_them_wherever_they_are_cut() {
        let text = b"a\r\nb\rc\r\r\n\r\n";
        for cut in 0..=text.len() {
            let (mut log, mut out) = (Log::default(), Vec::new());
            for part in [&text[..cut], &text[cut..]] {
                log.print(part, &mut out).unwrap();
            }
            assert_eq!(out, b"a\nb\rc\r\n\n", "{cut}");
        }
    }
}
