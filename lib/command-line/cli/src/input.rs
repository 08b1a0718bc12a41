//! Standard input or a file, and records read from it.

use std::convert::Infallible;
use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read};
use std::marker::PhantomData;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use fault::Fault;
use process::{InterruptibleReader, StopSignal};
use serde::de::DeserializeOwned;
use text_input::{ForeignFormat, InputReader};

use crate::{Context, Error, Result};

/// Where a command reads from: a file, or standard input for `-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Standard input.
    Stdin,
    /// A file.
    File(PathBuf),
}

impl Input {
    /// Reads it whole, byte for byte, up to `limit_bytes`: what is passed on or edited in place.
    ///
    /// # Errors
    /// Fails if it cannot be read or is longer.
    pub fn read(&self, limit_bytes: u64) -> Result<Vec<u8>> {
        let doing = format!("reading {self}");
        whole(self.open().doing(&doing)?, limit_bytes, &doing)
    }

    /// Reads it whole as text, up to `limit_bytes`: unpacked, and in UTF-8 however it was saved.
    ///
    /// # Errors
    /// Fails if it cannot be read, is longer, or is no text.
    pub fn read_text(&self, limit_bytes: u64) -> Result<String> {
        let doing = format!("reading {self}");
        let text = whole(InputReader::text(self.open().doing(&doing)?), limit_bytes, &doing)?;
        String::from_utf8(text)
            .invalid(doing)
            .map_err(|error| error.hint("iconv -f WINDOWS-1252 -t UTF-8 FILE"))
    }

    /// Reads it as a document a person writes, such as the platform's. If it makes no sense as it
    /// is, dashes, quotes and blanks that a word processor changed are taken for what they were.
    ///
    /// # Errors
    /// Everything that is wrong with the document, each with its line.
    pub fn document<T, P: fmt::Display>(
        &self,
        parse: impl Fn(&str) -> std::result::Result<T, Vec<P>>,
    ) -> Result<T> {
        self.document_within(DOCUMENT_BYTES, parse)
    }

    /// The same, up to `limit_bytes`, where a server's own export may stand in its place.
    ///
    /// # Errors
    /// As [`Input::document`].
    pub fn document_within<T, P: fmt::Display>(
        &self,
        limit_bytes: u64,
        parse: impl Fn(&str) -> std::result::Result<T, Vec<P>>,
    ) -> Result<T> {
        let text = self.read_text(limit_bytes)?;
        let parsed = parse(&text).or_else(|problems| match typography::normalize_document(&text) {
            Some(mended) => parse(&mended),
            None => Err(problems),
        });
        parsed.map_err(|problems| match ForeignFormat::detect_text(&text) {
            _ if text.starts_with("{\"record\":") => {
                Error::invalid(format!("reading {self}"), "these are records of a command, not a document")
                    .hint("check the order of the arguments")
            }
            None | Some(ForeignFormat::Yaml) => Error::invalid_all(format!("reading {self}"), problems),
            Some(foreign) => self.is_foreign(foreign),
        })
    }

    /// Reads it whole, up to `limit_bytes`, by what wants JSON there. What is something else is named.
    ///
    /// # Errors
    /// Fails if it cannot be read, is longer, or `parse` does.
    pub fn json<T, E: Fault>(
        &self,
        limit_bytes: u64,
        parse: impl FnOnce(&[u8]) -> std::result::Result<T, E>,
    ) -> Result<T> {
        let text = self.read_text(limit_bytes)?;
        let parsed = parse(text.as_bytes()).doing(format!("reading {self}"));
        parsed.map_err(|error| match ForeignFormat::detect_text(&text) {
            Some(foreign) => self.is_foreign(foreign),
            None if text.trim().is_empty() => Error::invalid(format!("reading {self}"), "it is empty"),
            None => error,
        })
    }

    /// Reads it as records, one JSON object a line, in a list, or over several lines.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn records<T: DeserializeOwned>(&self) -> Result<Records<T>> {
        let lines = BufReader::new(InputReader::records(self.open_rows()?));
        Ok(Records { name: self.to_string(), lines, number: 0, of: PhantomData })
    }

    /// Reads it whole as lines of rows, up to `limit_bytes`.
    ///
    /// # Errors
    /// Fails if it cannot be read, is longer, or holds no rows.
    pub fn read_rows(&self, limit_bytes: u64) -> Result<Vec<u8>> {
        let doing = format!("reading {self}");
        whole(InputReader::records(self.open_rows()?), limit_bytes, &doing)
    }

    /// Opens it for rows, which are read until `stop` is requested.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn rows(&self, stop: &Arc<StopSignal>) -> Result<InputReader<InterruptibleReader<File>>> {
        Ok(InputReader::records(InterruptibleReader::new(self.open_rows()?, stop)))
    }

    /// Opens it for what may hold no row at all, and says so of a file that is empty: an export
    /// that failed leaves one.
    fn open_rows(&self) -> Result<File> {
        let doing = format!("reading {self}");
        let file = self.open().doing(&doing)?;
        if file.metadata().is_ok_and(|about| about.is_file() && about.len() == 0) {
            crate::warn(format!("{doing}: it is empty"));
        }
        Ok(file)
    }

    /// Opens it as it is.
    ///
    /// # Errors
    /// Fails if the system does.
    pub fn open(&self) -> io::Result<File> {
        match self {
            Self::Stdin => {
                if io::stdin().is_terminal() {
                    crate::tell("reading what you type: name a file instead, or end with Ctrl-D");
                }
                io::stdin().as_fd().try_clone_to_owned().map(File::from)
            }
            Self::File(path) => File::open(path),
        }
    }

    fn is_foreign(&self, foreign: ForeignFormat) -> Error {
        Error::invalid(format!("reading {self}"), format!("this is {foreign}"))
            .hint(foreign.conversion_hint())
    }
}

fn whole(input: impl Read, limit_bytes: u64, doing: &str) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    input.take(limit_bytes + 1).read_to_end(&mut content).doing(doing)?;
    if content.len() as u64 > limit_bytes {
        return Err(Error::invalid(doing, format!("longer than {limit_bytes} bytes")));
    }
    Ok(content)
}

impl FromStr for Input {
    type Err = Infallible;

    fn from_str(text: &str) -> std::result::Result<Self, Infallible> {
        Ok(if text == "-" { Self::Stdin } else { Self::File(text.into()) })
    }
}

impl fmt::Display for Input {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stdin => f.write_str("standard input"),
            Self::File(path) => write!(f, "{}", path.display()),
        }
    }
}

/// Nobody writes a longer document.
const DOCUMENT_BYTES: u64 = 1 << 20;

/// The longest line a record may have: 16 MiB.
const LINE_BYTES: u64 = 16 << 20;

/// Records read from an [`Input`], in order; blank lines are passed over.
///
/// An item is an error if its line is no such record: the message names the
/// input and the line. It is the last one to take: what follows a line that
/// is too long would be its rest. A last line that ends within its record is
/// worth another try: whoever wrote it was cut off.
pub struct Records<T> {
    name: String,
    lines: BufReader<InputReader<File>>,
    number: u64,
    of: PhantomData<T>,
}

impl<T: DeserializeOwned> Iterator for Records<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let mut line = Vec::new();
            self.number += 1;
            let doing = format!("reading {} line {}", self.name, self.number);
            match self.lines.by_ref().take(LINE_BYTES).read_until(b'\n', &mut line) {
                Err(error) => return Some(Err(error).doing(doing)),
                Ok(0) => return None,
                Ok(_) if line.len() as u64 == LINE_BYTES && line.last() != Some(&b'\n') => {
                    return Some(Err(Error::invalid(doing, "line longer than 16 MiB")));
                }
                Ok(_) if line.trim_ascii().is_empty() => {}
                Ok(_) => {
                    let record: serde_json::Result<T> = serde_json::from_slice(&line);
                    let is_cut =
                        !line.ends_with(b"\n") && record.as_ref().is_err_and(serde_json::Error::is_eof);
                    return Some(if is_cut { record.unavailable(doing) } else { record.invalid(doing) });
                }
            }
        }
    }
}
