//! Writes records and text to standard output, and handles a closed pipe.

use std::borrow::Borrow;
use std::io::{self, BufWriter, ErrorKind, Stdout, Write};

use process::InterruptibleWriter;
use records::Finding;
use serde::Serialize;

use crate::progress::SharedOutput;
use crate::text_format::TextFormatter;
use crate::{Answer, Error, Format, Result};

/// A command's buffered standard output.
///
/// Once the reader has closed the pipe, writes do nothing and succeed, so the command's answer is unaffected.
/// A command that runs indefinitely checks [`Out::is_closed`]. After a stop request, a write that is blocked
/// by a stalled reader fails.
#[derive(Debug)]
pub struct Out {
    sink: BufWriter<SharedOutput<InterruptibleWriter<Stdout>>>,
    is_closed: bool,
    formatter: Option<TextFormatter>,
    /// The start of a row whose line has not ended yet; only used for text.
    partial_row: Vec<u8>,
}

impl Out {
    /// Creates a writer that prints records to standard output in this format.
    pub fn new(format: Format) -> Self {
        let formatter = (format == Format::Text).then(TextFormatter::for_stdout);
        Self {
            sink: BufWriter::with_capacity(
                64 << 10,
                SharedOutput::new(InterruptibleWriter::new(io::stdout())),
            ),
            is_closed: false,
            formatter,
            partial_row: Vec::new(),
        }
    }

    /// Prints one record, as a line of JSON or as human-readable text.
    ///
    /// # Errors
    /// Fails if standard output cannot be written, for example on a full disk. A closed pipe is not an error.
    pub fn emit<T: Serialize + ?Sized>(&mut self, record: &T) -> Result<()> {
        if let Some(formatter) = &mut self.formatter {
            let row = serde_json::to_value(record).map_err(io::Error::from);
            return match row {
                Ok(row) => {
                    let rendered_text = formatter.push(row);
                    self.write(rendered_text.as_bytes())
                }
                Err(error) => self.check_write(Err(error)),
            };
        }

        if self.is_closed {
            return Ok(());
        }

        let write_result = serde_json::to_writer(&mut self.sink, record)
            .map_err(io::Error::from)
            .and_then(|()| self.sink.write_all(b"\n"));
        self.check_write(write_result)
    }

    /// Whether records are printed as JSON rather than as human-readable text.
    pub fn is_json(&self) -> bool {
        self.formatter.is_none()
    }

    /// Prints bytes unchanged.
    ///
    /// # Errors
    /// Fails if standard output cannot be written. A closed pipe is not an error.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        if self.is_closed {
            return Ok(());
        }
        let write_result = self.sink.write_all(bytes);
        self.check_write(write_result)
    }

    /// Prints lines of JSON: unchanged, or as human-readable text. A line may be split over several calls.
    ///
    /// # Errors
    /// As [`Out::write`].
    #[inline]
    pub fn write_rows(&mut self, lines: &[u8]) -> Result<()> {
        if self.is_json() { self.write(lines) } else { self.write_rows_as_text(lines) }
    }

    fn write_rows_as_text(&mut self, lines: &[u8]) -> Result<()> {
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            self.partial_row.extend_from_slice(line);
            if line.ends_with(b"\n") {
                let line = std::mem::take(&mut self.partial_row);
                if let Ok(row @ serde_json::Value::Object(_)) = serde_json::from_slice(&line) {
                    self.emit(&row)?;
                } else {
                    self.flush()?;
                    self.write(&line)?;
                }
            }
        }

        Ok(())
    }

    /// Flushes all buffered output.
    ///
    /// # Errors
    /// Fails if standard output cannot be written. A closed pipe is not an error.
    pub fn flush(&mut self) -> Result<()> {
        if let Some(formatter) = &mut self.formatter {
            let rows = formatter.finish();
            self.write(rows.as_bytes())?;
        }
        if self.is_closed {
            return Ok(());
        }
        let flush_result = self.sink.flush();
        self.check_write(flush_result)
    }

    /// Prints findings, and returns [`Answer::No`] if any has the status `fail` or `unknown`. This is the
    /// only place that derives an exit status from findings.
    pub fn emit_findings<F: Borrow<Finding>>(&mut self, findings: impl IntoIterator<Item = F>) -> Result {
        let mut all_passed = true;
        for finding in findings {
            all_passed &= !finding.borrow().is_failing();
            self.emit(finding.borrow())?;
        }
        Ok(Answer::from(all_passed))
    }

    /// Waits until the reader has consumed all output, and returns false if it closed the pipe first. A
    /// reader that stays idle for a while is not waited for, since it may read the rest after this process
    /// exits.
    ///
    /// # Errors
    /// As [`Out::flush`].
    pub fn wait_until_consumed(&mut self) -> Result<bool> {
        self.flush()?;
        if !self.is_closed {
            let drain_result = self.sink.get_ref().writer.wait_until_drained();
            self.check_write(drain_result)?;
        }
        Ok(!self.is_closed)
    }

    /// Whether the reader has closed the pipe, so that the command can stop producing output.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    fn check_write(&mut self, write_result: io::Result<()>) -> Result<()> {
        match write_result {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.is_closed = true;
                Ok(())
            }
            Err(error) => {
                // Stop writing: flushing the rest of the buffer would only fail again.
                self.is_closed = true;
                Err(Error::unavailable("writing standard output", error))
            }
            Ok(()) => Ok(()),
        }
    }
}
