//! Reads any supported input as JSON lines.

use std::io::{self, Read, Seek};
use std::time::Duration;

use files::text::InputReader;
use typed_json::Columns;

use crate::avro_file::AvroConverter;
use crate::csv::{CsvConverter, Origin};
use crate::detect::{self, Text};
use crate::parquet_file::ParquetConverter;
use crate::read_ahead::ReadAhead;
use crate::source::{Replay, Source};
use crate::{DeclaredType, Error, Format, Options};

/// A reader that yields the rows of its source as JSON lines.
///
/// Creating it reads nothing; the first read detects the format. A row keeps its line number in a text file,
/// so the output can have empty lines. In a binary file, the line number is the number of the row.
pub struct RowReader<S> {
    state: State<S>,
    options: Options,
    columns: Columns,
    /// The columns without a value in the sample; `None` unless the input is CSV or TSV.
    empty_csv_columns: Option<Vec<String>>,
    notes: Vec<String>,
    /// Converted lines, of which the caller has read `position` bytes.
    lines: Vec<u8>,
    position: usize,
    is_finished: bool,
}

enum State<S> {
    Undetected(Replay<S>),
    /// JSON lines or text, which need no conversion.
    Lines(InputReader<Replay<S>>),
    Csv(InputReader<Replay<S>>, Box<CsvConverter>),
    Parquet(Box<ParquetConverter>),
    Avro(InputReader<Replay<S>>, Box<AvroConverter>),
    /// Another thread has the state of a converter.
    Ahead(ReadAhead),
    Failed,
}

impl<S: Source> State<S> {
    /// Appends the next converted lines to the empty `lines`. Returns whether more follow.
    fn convert(&mut self, lines: &mut Vec<u8>, notes: &mut Vec<String>) -> io::Result<bool> {
        match self {
            Self::Csv(reader, converter) => converter.convert(reader, lines, notes),
            Self::Avro(reader, converter) => converter.convert(reader, lines),
            Self::Parquet(converter) => converter.convert(lines).map_err(Into::into),
            Self::Ahead(thread) => thread.receive(lines, notes),
            Self::Undetected(_) | Self::Lines(_) | Self::Failed => {
                Err(Error::new("reading failed before").into())
            }
        }
    }
}

impl<S: Source + Send + 'static> RowReader<S> {
    /// Detects the format, and converts the remaining rows on another thread. The source must never have to wait
    /// for data, since the reader then always counts as ready.
    ///
    /// # Errors
    /// Fails like [`RowReader::detect`].
    pub fn read_ahead(&mut self) -> io::Result<()> {
        self.detect()?;
        if self.is_converted() {
            let mut state = std::mem::replace(&mut self.state, State::Failed);
            self.state = State::Ahead(ReadAhead::spawn(move |lines, notes| state.convert(lines, notes))?);
        }
        Ok(())
    }
}

impl<S: Source> RowReader<S> {
    /// Creates a reader for rows in any supported format.
    pub fn new(source: S, options: Options) -> Self {
        Self::with_state(State::Undetected(Replay::new(source)), options)
    }

    /// Creates a reader that passes on any text, decompressed and in UTF-8.
    pub fn text(source: S) -> Self {
        Self::with_state(State::Lines(InputReader::text(Replay::new(source))), Options::default())
    }

    fn with_state(state: State<S>, options: Options) -> Self {
        Self {
            state,
            options,
            columns: Vec::new(),
            empty_csv_columns: None,
            notes: Vec::new(),
            lines: Vec::new(),
            position: 0,
            is_finished: false,
        }
    }

    /// Keeps the values of cells out of all messages.
    pub fn hide_values(&mut self) {
        self.options.csv.hides_values = true;
    }

    /// Reads the cells of a CSV file as the types that the receiving table has. Call it before the first read.
    pub fn set_target_types(&mut self, types: Vec<(String, DeclaredType)>) {
        self.options.csv.target_types = types;
    }

    /// Returns whether a column's type in [`RowReader::columns`] is only a guess from the cells of a CSV file.
    pub fn is_guessed(&self, column: &str) -> bool {
        self.is_csv() && self.options.csv.declared_type(column).is_none()
    }

    /// Returns whether a column of a CSV file has no value in the sample.
    pub fn is_empty_column(&self, column: &str) -> bool {
        self.empty_csv_columns.iter().flatten().any(|name| name == column)
    }

    /// Returns whether the input is CSV or TSV, which is known after the first read.
    pub fn is_csv(&self) -> bool {
        self.empty_csv_columns.is_some()
    }

    /// Returns the columns whose type the file declares or its sample shows. They are known after the first
    /// read. JSON has none.
    pub fn columns(&self) -> &Columns {
        &self.columns
    }

    /// Returns whether the rows are converted from another format than JSON, which is known after the first
    /// read.
    pub fn is_converted(&self) -> bool {
        !matches!(self.state, State::Undetected(_) | State::Lines(_) | State::Failed)
    }

    /// Removes and returns the notes about lines that were left out, such as titles.
    pub fn take_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.notes)
    }

    /// Returns whether a read does not need the source.
    pub fn has_buffered_data(&self) -> bool {
        let has_input = |reader: &InputReader<Replay<S>>| {
            reader.has_buffered_data() || reader.input().has_buffered_data()
        };

        self.position < self.lines.len()
            || match &self.state {
                State::Undetected(_) => false,
                State::Lines(reader) => has_input(reader),
                State::Csv(reader, converter) => converter.has_buffered_data() || has_input(reader),
                State::Avro(reader, converter) => converter.has_buffered_data() || has_input(reader),
                State::Parquet(_) | State::Ahead(_) | State::Failed => true,
            }
    }

    /// Returns whether data is available or arrives within `timeout`.
    pub fn is_ready_within(&self, timeout: Duration) -> bool {
        self.has_buffered_data()
            || match &self.state {
                State::Undetected(input) => input.source.is_ready_within(timeout),
                State::Lines(reader) | State::Csv(reader, _) | State::Avro(reader, _) => {
                    reader.input().source.is_ready_within(timeout)
                }
                State::Parquet(_) | State::Ahead(_) | State::Failed => true,
            }
    }

    /// Detects the format, unless that is done. This reads from the source.
    ///
    /// # Errors
    /// Fails if reading fails, or if the input is ambiguous or in a format that is not supported.
    pub fn detect(&mut self) -> io::Result<()> {
        if matches!(self.state, State::Undetected(_))
            && let State::Undetected(input) = std::mem::replace(&mut self.state, State::Failed)
        {
            self.state = self.open(input)?;
        }
        Ok(())
    }

    fn open(&mut self, mut input: Replay<S>) -> io::Result<State<S>> {
        let Options { format, promised_format, csv } = &self.options;
        if *format == Some(Format::Json) {
            return Ok(State::Lines(InputReader::records(input)));
        }

        match (detect::binary_format(&mut input)?, *format) {
            (Some((found, _)), Some(format)) if found != format => {
                return Err(Error::new(format!("this is {found}, not {format}"))
                    .hint("omit --in-format")
                    .into());
            }
            (None, Some(format @ (Format::Parquet | Format::Avro))) => {
                return Err(Error::new(format!("this is not {format}")).hint("omit --in-format").into());
            }
            (Some((Format::Avro, _)), _) => {
                // The magic number is ASCII, so the bytes pass unchanged, apart from decompression.
                let mut reader = InputReader::text(input);
                let converter = AvroConverter::new(&mut reader)?;
                self.columns = converter.columns();
                return Ok(State::Avro(reader, Box::new(converter)));
            }
            (Some((_, is_compressed)), _) => {
                let file = match input.file().filter(|_| !is_compressed) {
                    Some(file) => file,
                    None if is_compressed => spool(InputReader::text(input))?,
                    None => spool(input)?,
                };
                let converter = ParquetConverter::new(file)?;
                self.columns = converter.columns();
                return Ok(State::Parquet(Box::new(converter)));
            }
            (None, _) => {}
        }

        let head = match detect::text_kind(&mut input, *format, *promised_format, csv.encoding)? {
            Text::Table(head) => head,
            Text::Other => return Ok(State::Lines(InputReader::records(input).with_encoding(csv.encoding))),
            Text::BrokenJson => {
                return Ok(State::Lines(InputReader::text(input).with_encoding(csv.encoding)));
            }
        };

        let mut reader = InputReader::text(input).with_encoding(csv.encoding);
        // The reader starts again at the first byte. Skip the head, which the converter gets as it is.
        io::copy(&mut (&mut reader).take(head.text.len() as u64), &mut io::sink())?;
        let mut csv = csv.clone();
        csv.separator = csv.separator.or((*format == Some(Format::Tsv)).then_some(b'\t'));

        let default_separator = if *promised_format == Some(Format::Tsv) { b'\t' } else { b',' };
        let origin = Origin {
            default_separator,
            is_transcoded: reader.is_transcoded(),
            is_complete: head.is_complete,
        };
        let (converter, columns) = CsvConverter::new(head.text, origin, &csv, &mut self.notes)?;
        self.columns = columns;
        self.empty_csv_columns = Some(converter.empty_columns.clone());
        Ok(State::Csv(reader, Box::new(converter)))
    }
}

/// Copies the input to a file without a name, because Parquet has its index at the end.
fn spool(mut input: impl Read) -> io::Result<std::fs::File> {
    let mut file = tempfile::tempfile().map_err(|error| {
        Error::new(format!("creating a temporary file: {error}")).hint("set TMPDIR, or name the Parquet file")
    })?;
    io::copy(&mut io::BufReader::with_capacity(256 << 10, &mut input), &mut file)?;
    file.rewind()?;
    Ok(file)
}

impl<S: Source> Read for RowReader<S> {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.position == self.lines.len() && !self.is_finished {
            self.lines.clear();
            self.position = 0;
            let has_more = match &mut self.state {
                State::Undetected(_) => self.detect().map(|()| true),
                State::Lines(reader) => return reader.read(buffer),
                state => state.convert(&mut self.lines, &mut self.notes),
            };
            self.is_finished = !has_more.inspect_err(|_| self.lines.clear())?;
        }

        let length = (&self.lines[self.position..]).read(buffer)?;
        self.position += length;
        Ok(length)
    }
}
