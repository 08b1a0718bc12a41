//! Reads documents, records and rows from a file or standard input.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read};
use std::marker::PhantomData;
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use fault::Fault;
use files::text::{ForeignFormat, InputReader};
use process::{InterruptibleReader, StopSignal};
use serde::de::DeserializeOwned;

use crate::{Context, Error, Result, wrong_input};

/// An input argument: a file, or standard input for `-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The process's standard input, selected by `-`.
    Stdin,
    /// The file at this path.
    File(PathBuf),
}

impl Input {
    /// Reads all bytes unchanged, up to `limit_bytes`, for content that is passed on or edited in place.
    ///
    /// # Errors
    /// Fails if the input cannot be read or exceeds the limit.
    pub fn read(&self, limit_bytes: u64) -> Result<Vec<u8>> {
        let context = format!("reading {self}");
        read_limited(self.open().context(&context)?, limit_bytes, &context)
    }

    /// Reads all text, up to `limit_bytes`, decompressing it and converting it to UTF-8 if necessary.
    ///
    /// # Errors
    /// Fails if the input cannot be read, exceeds the limit, or is not text.
    pub fn read_text(&self, limit_bytes: u64) -> Result<String> {
        let context = format!("reading {self}");
        let utf8_bytes =
            read_limited(InputReader::text(self.open().context(&context)?), limit_bytes, &context)?;
        files::text::decode_text(&utf8_bytes).context(context)
    }

    /// Reads and parses a user-written document, such as the platform document.
    ///
    /// # Errors
    /// Fails with all problems of the document, each with its line number.
    pub fn parse_document<T, P: fmt::Display>(
        &self,
        parse: impl Fn(&str) -> std::result::Result<T, Vec<P>>,
    ) -> Result<T> {
        self.parse_document_with_limit(MAX_DOCUMENT_BYTES, parse)
    }

    /// Like [`Input::parse_document`], but with a custom size limit, for input that may be a server's export.
    ///
    /// # Errors
    /// As [`Input::parse_document`].
    pub fn parse_document_with_limit<T, P: fmt::Display>(
        &self,
        limit_bytes: u64,
        parse: impl Fn(&str) -> std::result::Result<T, Vec<P>>,
    ) -> Result<T> {
        if let Some(default) = self.default_document() {
            return default.parse_document_with_limit(limit_bytes, parse);
        }

        let document_text = self.read_text(limit_bytes)?;
        parse(&document_text).map_err(|problems| match ForeignFormat::detect_text(&document_text) {
            _ if document_text.starts_with("{\"record\":") => {
                Error::invalid(format!("reading {self}"), "these are records of a command, not a document")
                    .hint("check the order of the arguments")
            }
            None | Some(ForeignFormat::Yaml | ForeignFormat::Platform) => {
                Error::invalid_all(format!("reading {self}"), problems)
            }
            Some(format) => self.wrong_format_error(format),
        })
    }

    /// Reads all text, up to `limit_bytes`, and passes it to a JSON parser. If the input has another known
    /// format, the error names it.
    ///
    /// # Errors
    /// Fails if the input cannot be read, exceeds the limit, or `parse` fails.
    pub fn parse_json<T, E: Fault>(
        &self,
        limit_bytes: u64,
        parse: impl FnOnce(&[u8]) -> std::result::Result<T, E>,
    ) -> Result<T> {
        let json_text = self.read_text(limit_bytes)?;
        let parse_result = parse(json_text.as_bytes()).context(format!("reading {self}"));
        parse_result.map_err(|error| match ForeignFormat::detect_text(&json_text) {
            Some(format) => self.wrong_format_error(format),
            None if json_text.trim().is_empty() => Error::invalid(format!("reading {self}"), "it is empty"),
            None => error,
        })
    }

    /// Returns an iterator over JSON records: one for each line, in an array, or spread over several lines.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn records<T: DeserializeOwned>(&self) -> Result<Records<T>> {
        let lines = BufReader::new(InputReader::records(self.open_rows()?));
        Ok(Records { name: self.to_string(), lines, line_number: 0, record_type: PhantomData })
    }

    /// Reads all rows as lines, up to `limit_bytes`.
    ///
    /// # Errors
    /// Fails if the input cannot be read, exceeds the limit, or does not consist of rows.
    pub fn read_rows(&self, limit_bytes: u64) -> Result<Vec<u8>> {
        let context = format!("reading {self}");
        read_limited(InputReader::records(self.open_rows()?), limit_bytes, &context)
    }

    /// Opens the input as a stream of rows, whose reads `stop` interrupts.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn rows(&self, stop: &Arc<StopSignal>) -> Result<InputReader<InterruptibleReader<File>>> {
        Ok(InputReader::records(InterruptibleReader::new(self.open_rows()?, stop)))
    }

    /// Opens input that may have no rows. Warns about an empty file, which a failed export often leaves.
    fn open_rows(&self) -> Result<File> {
        let context = format!("reading {self}");
        let file = self.open().context(&context)?;
        if file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() == 0) {
            crate::warn(format!("{context}: it is empty"));
        }
        Ok(file)
    }

    /// Opens the input without any decoding.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn open(&self) -> io::Result<File> {
        match self {
            Self::Stdin => {
                if io::stdin().is_terminal() {
                    crate::Progress::stop();
                    crate::info("reading what you type: end with Ctrl-D, or redirect a file with <");
                }
                io::stdin().as_fd().try_clone_to_owned().map(File::from)
            }
            Self::File(path) => File::open(path),
        }
    }

    fn wrong_format_error(&self, format: ForeignFormat) -> Error {
        Error::invalid(format!("reading {self}"), format!("this is {format}")).hint(format.conversion_hint())
    }
}

fn read_limited(input: impl Read, limit_bytes: u64, context: &str) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    input.take(limit_bytes + 1).read_to_end(&mut content).context(context)?;
    if content.len() as u64 > limit_bytes {
        return Err(Error::invalid(context, format!("longer than {limit_bytes} bytes")));
    }
    Ok(content)
}

impl FromStr for Input {
    type Err = !;

    fn from_str(text: &str) -> std::result::Result<Self, !> {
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

/// The maximum size of a user-written document.
const MAX_DOCUMENT_BYTES: u64 = 1 << 20;

/// The maximum length of a record's line: 16 MiB.
const MAX_LINE_BYTES: u64 = 16 << 20;

/// An iterator over the records of an [`Input`], which skips blank lines.
///
/// A line that is not a valid record yields an error that names the input and the line. Stop at the first
/// error: after an overlong line, the next item would be the rest of that line. A last line that ends in the
/// middle of a record is a retryable error, because its writer was interrupted.
pub struct Records<T> {
    name: String,
    lines: BufReader<InputReader<File>>,
    line_number: u64,
    record_type: PhantomData<T>,
}

impl<T: DeserializeOwned> Iterator for Records<T> {
    type Item = Result<T>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let mut line = Vec::new();
            self.line_number += 1;
            let context = format!("reading {} line {}", self.name, self.line_number);

            match self.lines.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line) {
                Err(error) => return Some(Err(error).context(context)),
                Ok(0) => return None,
                Ok(_) if line.len() as u64 == MAX_LINE_BYTES && line.last() != Some(&b'\n') => {
                    return Some(Err(Error::invalid(context, "line longer than 16 MiB")));
                }
                Ok(_) if line.trim_ascii().is_empty() => {}
                Ok(_) => {
                    let record: serde_json::Result<T> = serde_json::from_slice(&line);
                    let is_truncated =
                        !line.ends_with(b"\n") && record.as_ref().is_err_and(serde_json::Error::is_eof);
                    return Some(if is_truncated {
                        record.unavailable(context)
                    } else {
                        record
                            .invalid(&context)
                            .map_err(|error| wrong_input::explain(&line, &context).unwrap_or(error))
                    });
                }
            }
        }
    }
}
