//! Standard output: records, text, and readers that leave.

use std::borrow::Borrow;
use std::io::{self, BufWriter, ErrorKind, Stdout, Write};

use process::InterruptibleWriter;
use records::Finding;
use serde::Serialize;

use crate::eyes::Eyes;
use crate::{Answer, Error, Format, Result};

/// Where a command's data goes.
///
/// Once the reader has left, writing does nothing and fails nothing: the
/// answer stays what it is. What runs without end looks at [`Out::is_closed`].
/// A reader that hangs is not waited for once the end was asked for: that fails.
#[derive(Debug)]
pub struct Out {
    sink: BufWriter<InterruptibleWriter<Stdout>>,
    closed: bool,
    eyes: Option<Eyes>,
}

impl Out {
    /// Standard output, for records of this format.
    pub fn new(format: Format) -> Self {
        let eyes = (format == Format::Text).then(Eyes::of_stdout);
        Self {
            sink: BufWriter::with_capacity(64 << 10, InterruptibleWriter::new(io::stdout())),
            closed: false,
            eyes,
        }
    }

    /// Prints one record: a line of JSON, or text for eyes.
    ///
    /// # Errors
    /// Fails if standard output does (a full disk); not if its reader left.
    pub fn emit<T: Serialize + ?Sized>(&mut self, record: &T) -> Result<()> {
        if let Some(eyes) = &mut self.eyes {
            let row = serde_json::to_value(record).map_err(io::Error::from);
            return match row {
                Ok(row) => {
                    let full = eyes.push(row);
                    self.write(full.as_bytes())
                }
                Err(error) => self.judge(Err(error)),
            };
        }
        if self.closed {
            return Ok(());
        }
        let written = serde_json::to_writer(&mut self.sink, record)
            .map_err(io::Error::from)
            .and_then(|()| self.sink.write_all(b"\n"));
        self.judge(written)
    }

    /// Whether records go out as JSON rather than as text for eyes.
    pub fn is_json(&self) -> bool {
        self.eyes.is_none()
    }

    /// Prints bytes as they are.
    ///
    /// # Errors
    /// Fails if standard output does; not if its reader left.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        if self.closed {
            return Ok(());
        }
        let written = self.sink.write_all(bytes);
        self.judge(written)
    }

    /// Hands everything printed so far to the reader.
    ///
    /// # Errors
    /// Fails if standard output does; not if its reader left.
    pub fn flush(&mut self) -> Result<()> {
        if let Some(eyes) = &mut self.eyes {
            let rows = eyes.finish();
            self.write(rows.as_bytes())?;
        }
        if self.closed {
            return Ok(());
        }
        let flushed = self.sink.flush();
        self.judge(flushed)
    }

    /// Prints findings, and answers by them: no if one fails or could not be told.
    /// Nothing else makes a status of findings.
    ///
    /// # Errors
    /// Fails if standard output does.
    pub fn findings<F: Borrow<Finding>>(&mut self, findings: impl IntoIterator<Item = F>) -> Result {
        let mut well = true;
        for finding in findings {
            well &= !finding.borrow().is_failing();
            self.emit(finding.borrow())?;
        }
        Ok(Answer::from(well))
    }

    /// Waits until the reader has taken all that was printed; false if it left some of it behind.
    /// One that takes nothing for a while may come to it when we are gone: it is not waited for.
    ///
    /// # Errors
    /// Fails as [`Out::flush`] does.
    pub fn taken(&mut self) -> Result<bool> {
        self.flush()?;
        if !self.closed {
            let drained = self.sink.get_ref().wait_until_drained();
            self.judge(drained)?;
        }
        Ok(!self.closed)
    }

    /// Whether the reader has left: nothing more needs to be found out.
    pub fn is_closed(&self) -> bool {
        self.closed
    }

    fn judge(&mut self, written: io::Result<()>) -> Result<()> {
        match written {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.closed = true;
                Ok(())
            }
            Err(error) => {
                // What the buffer still holds would fail again when it is dropped.
                self.closed = true;
                Err(Error::unavailable("writing standard output", error))
            }
            Ok(()) => Ok(()),
        }
    }
}
