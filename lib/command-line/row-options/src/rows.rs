//! An open input.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Input};
use process::{InterruptibleReader, StopSignal};
use streaming_records::SourceColumns;
use tabular::{RowReader, Source};

/// The rows of a file or of standard input, as JSON lines. Reading warns about lines that are left out.
pub struct Rows {
    reader: RowReader<InterruptibleSource>,
    /// A second handle of the input, for polling.
    file: File,
    stop: Arc<StopSignal>,
    context: String,
    is_quiet: bool,
    /// Whether the next read starts the converter's thread.
    should_read_ahead: bool,
}

pub(crate) struct InterruptibleSource(InterruptibleReader<File>);

impl Read for InterruptibleSource {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Source for InterruptibleSource {
    fn is_ready_within(&self, timeout: Duration) -> bool {
        self.0.is_ready_within(timeout)
    }

    fn file(&self) -> Option<(File, u64)> {
        let mut file = File::from(self.0.as_fd().try_clone_to_owned().ok()?);
        let position = file.stream_position().ok()?;
        if file.metadata().ok()?.is_file() { Some((file, position)) } else { None }
    }
}

impl Rows {
    pub(crate) fn open(
        input: &Input,
        stop: &Arc<StopSignal>,
        new_reader: impl FnOnce(InterruptibleSource) -> RowReader<InterruptibleSource>,
    ) -> cli::Result<Self> {
        let context = format!("reading {input}");
        let file = input.open().context(&context)?;

        // A failed export often leaves an empty file.
        if file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() == 0) {
            cli::warn(format!("{context}: it is empty"));
        }

        let source = InterruptibleSource(InterruptibleReader::new(file.try_clone().context(&context)?, stop));
        Ok(Self {
            reader: new_reader(source),
            file,
            stop: Arc::clone(stop),
            context,
            is_quiet: false,
            should_read_ahead: false,
        })
    }

    /// Turns off the warnings about lines that are left out, for a pass that precedes the real one.
    #[must_use]
    pub fn quiet(self) -> Self {
        Self { is_quiet: true, ..self }
    }

    /// Converts a regular file on another thread, from the first read on.
    #[must_use]
    pub fn read_ahead(self) -> Self {
        Self { should_read_ahead: self.file.metadata().is_ok_and(|metadata| metadata.is_file()), ..self }
    }

    /// Keeps the values of cells out of all messages, for a command that masks them.
    #[must_use]
    pub fn without_values(mut self) -> Self {
        self.reader.hide_values();
        self
    }

    /// Reads the cells of a CSV file as the types of the table that receives them, unless `--column-type` names others.
    /// `target` has its columns, with the type names of [`SourceColumns`]. Call it before the first read.
    #[must_use]
    pub fn with_target(mut self, target: &[(String, String)]) -> Self {
        let parse = |(name, type_name): &(String, String)| {
            Some((name.clone(), type_name.split('(').next()?.parse().ok()?))
        };
        self.reader.set_target_types(target.iter().filter_map(parse).collect());
        self
    }

    /// Detects the format now, as the first read would. This may wait for input.
    ///
    /// # Errors
    /// Fails if reading fails, or if the input is ambiguous or in a format that is not supported.
    pub fn detect(&mut self) -> cli::Result<()> {
        self.reader.detect().context(&self.context)
    }

    /// Returns the column types that the file declares, or that the sample of a CSV file shows. They are known
    /// after the first read. JSON has none, and CSV none for its numbers.
    pub fn columns(&self) -> Option<SourceColumns> {
        let columns =
            self.reader.columns().iter().map(|(name, column_type)| {
                (name.clone(), column_type.to_string(), column_type.logical_type())
            });
        if self.is_converted() { Some(SourceColumns::new(columns)) } else { None }
    }

    /// Returns those of [`Rows::columns`] that may add to or change a table with the columns `target`.
    ///
    /// A type that was guessed from a sample counts only for a column that the table lacks and that has values. An
    /// existing column becomes text only if `--column-type` says so for a CSV file, not by another format's schema.
    pub fn columns_for(&self, target: &[(String, String)]) -> Option<SourceColumns> {
        let mut source = self.columns()?;
        source.columns.retain(|(name, type_name)| {
            let target_type =
                target.iter().find(|(column, _)| column == name).map(|(_, target_type)| target_type);
            match target_type {
                _ if self.reader.is_guessed(name) => {
                    target_type.is_none() && !self.reader.is_empty_column(name)
                }
                Some(target_type) => self.reader.is_csv() || type_name != "string" || target_type == "string",
                None => true,
            }
        });
        Some(source)
    }

    /// Returns whether the input is CSV or TSV. This is known after the first read.
    pub fn is_csv(&self) -> bool {
        self.reader.is_csv()
    }

    /// Returns whether the input is in another format than JSON. This is known after the first read.
    pub fn is_converted(&self) -> bool {
        self.reader.is_converted()
    }

    /// Returns whether data is buffered, so that a read does not need the input.
    pub fn has_buffered_data(&self) -> bool {
        self.reader.has_buffered_data()
    }

    /// Returns whether a read would not block.
    pub fn is_ready(&self) -> bool {
        self.is_ready_within(Duration::ZERO)
    }

    /// Returns whether data is available or arrives within `timeout`.
    pub fn is_ready_within(&self, timeout: Duration) -> bool {
        self.reader.is_ready_within(timeout)
    }
}

impl Read for Rows {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Parquet is read from the file directly, bypassing the interruptible source, so check for a stop here.
        if self.is_converted() && self.stop.is_requested() {
            return Err(io::Error::new(ErrorKind::TimedOut, self.stop.reason()));
        }

        let started =
            if std::mem::take(&mut self.should_read_ahead) { self.reader.read_ahead() } else { Ok(()) };
        let result = started.and_then(|()| self.reader.read(buffer));
        for note in self.reader.take_notes().iter().filter(|_| !self.is_quiet) {
            cli::warn(format!("{}: {note}", self.context));
        }
        result
    }
}

impl AsFd for Rows {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rows").field("context", &self.context).finish_non_exhaustive()
    }
}
