//! Converts CSV and TSV to JSON lines.
//!
//! The first [`SAMPLE_BYTES`] decide the dialect, the header and the type of each column. A later
//! row that contradicts them is an [`crate::InvalidRow`]: it never changes what earlier rows meant.

mod buffer;
mod cell;
mod comment;
mod date;
mod header;
mod infer;
mod number;
mod sample;
mod split;
#[cfg(test)]
mod tests;
mod writer;

use std::io::{self, Read};

pub use cell::DeclaredType;
pub use date::DateOrder;
pub use number::DecimalMark;
use typed_json::Columns;

use self::buffer::Buffer;
use self::infer::Heading;
use self::sample::{Row, Sample};
use self::split::{Dialect, Field};
use self::writer::{Layout, RowWriter};
use crate::Error;

pub(crate) const SAMPLE_BYTES: usize = 1 << 20;

const MAX_RECORD_BYTES: usize = 16 << 20;

/// The maximum number of columns, which is that of a spreadsheet.
const MAX_COLUMNS: usize = 16_384;

/// The number of bytes that are read and converted at a time, few enough to stay in the CPU cache.
const CHUNK_BYTES: usize = 64 << 10;

/// What the user says about a CSV file. Everything else is detected.
#[derive(Clone, Debug, Default)]
pub struct CsvOptions {
    /// The character between fields.
    pub separator: Option<u8>,
    /// The character around fields, or [`CsvOptions::NO_QUOTE`].
    pub quote: Option<u8>,
    /// The encoding of text without a byte order mark.
    pub encoding: Option<&'static files::text::Encoding>,
    /// The line of the header, from 1.
    pub header_line: Option<usize>,
    /// The names of the columns. Without `header_line`, the file then has no header.
    pub column_names: Vec<String>,
    /// Types by the name of the column. `*` stands for all others.
    pub column_types: Vec<(String, DeclaredType)>,
    /// The types of the columns that the table which receives the rows has already. They replace the guesses, but not
    /// `column_types`.
    pub target_types: Vec<(String, DeclaredType)>,
    /// The decimal mark of all numbers.
    pub decimal_mark: Option<DecimalMark>,
    /// The order of day and month in all dates.
    pub date_order: Option<DateOrder>,
    /// Whether the missing fields of a short row are null. Otherwise the row is invalid.
    pub pads_short_rows: bool,
    /// Whether messages omit the values of cells, which may be secret.
    pub hides_values: bool,
}

impl CsvOptions {
    /// The quote of a file without quoting: a byte that UTF-8 does not have.
    pub const NO_QUOTE: u8 = 0xff;

    pub(crate) fn declared_type(&self, column: &str) -> Option<DeclaredType> {
        let find = |wanted: &str| self.column_types.iter().rfind(|(name, _)| name == wanted);
        find(column).or_else(|| find("*")).map(|(_, declared_type)| *declared_type)
    }

    fn target_type(&self, column: &str) -> Option<DeclaredType> {
        self.target_types.iter().find(|(name, _)| name == column).map(|(_, target_type)| *target_type)
    }
}

/// Returns whether text of an unknown format is a table: two rows with a common separator, or only a header of
/// plain names.
pub(crate) fn is_table(text: &[u8], is_complete: bool) -> bool {
    let mut sample = Sample { text, is_complete, start: 0, first_line: 1, quote: None };
    let is_name = |name: &str| name.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c));
    // A line such as `sep=;` settles it.
    sample.take_separator_line().is_some()
        || sample.detect_dialect().is_some_and(|dialect| {
            match &sample.rows(dialect).take(2).collect::<Vec<_>>()[..] {
                [header] => !dialect.skips_spaces && header.values().all(|(_, name)| is_name(name)),
                _ => true,
            }
        })
}

/// A streaming converter from CSV to JSON lines.
pub(crate) struct CsvConverter {
    /// UTF-8 text, of which the first `position` bytes are converted.
    text: Vec<u8>,
    position: usize,
    is_eof: bool,
    /// Whether the text may have a complete record.
    may_have_record: bool,
    /// The lines before the first record, which become empty lines.
    skipped_lines: usize,
    /// The columns without a value in the sample.
    pub(crate) empty_columns: Vec<String>,
    fields: Vec<Field>,
    writer: RowWriter,
    chunk: Vec<u8>,
}

/// What is known about a file apart from its text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Origin {
    /// The separator of a file with a single column.
    pub(crate) default_separator: u8,
    /// Whether the file is in another encoding than UTF-8.
    pub(crate) is_transcoded: bool,
    /// Whether the head is all of the file.
    pub(crate) is_complete: bool,
}

impl CsvConverter {
    /// Examines `head`, the start of a file. Returns the converter and the types of the columns, and adds what
    /// it leaves out to `notes`.
    pub(crate) fn new(
        head: Vec<u8>,
        origin: Origin,
        options: &CsvOptions,
        notes: &mut Vec<String>,
    ) -> Result<(Self, Columns), Error> {
        // The sample must not depend on how the input was cut into reads.
        let text = &head[..head.len().min(SAMPLE_BYTES)];
        let is_complete = origin.is_complete && head.len() < SAMPLE_BYTES;
        if options.encoding.is_none() {
            require_utf8(text)?;
        }

        let mut sample = Sample { text, is_complete, start: 0, first_line: 1, quote: options.quote };
        let declared_separator = sample.take_separator_line();
        sample.skip_to_line(options.header_line.unwrap_or_default());

        let dialect = match options.separator.or(declared_separator) {
            Some(separator) => sample.dialect_with(separator),
            None => sample.detect_dialect().unwrap_or_else(|| sample.dialect_with(origin.default_separator)),
        };

        // Where the decimal mark is a comma, spreadsheets use semicolons, or tabs in one of their own encodings.
        let expects_point = match dialect.separator {
            b';' => false,
            b'\t' => !origin.is_transcoded,
            _ => true,
        };
        let (layout, position, empty_columns) = examine(sample, dialect, expects_point, options, notes)?;
        let column =
            |(heading, kind): (&Heading, &cell::Kind)| Some((heading.name.clone(), kind.column_type()?));
        let columns = layout.headings.iter().zip(&layout.kinds).filter_map(column).collect();

        let converter = Self {
            text: head,
            position,
            is_eof: origin.is_complete,
            may_have_record: true,
            skipped_lines: layout.first_line - 1,
            empty_columns,
            fields: Vec::new(),
            writer: RowWriter::new(layout),
            chunk: vec![0; CHUNK_BYTES],
        };
        Ok((converter, columns))
    }

    /// Returns whether [`CsvConverter::convert`] may produce lines without reading.
    pub(crate) fn has_buffered_data(&self) -> bool {
        self.may_have_record || self.is_eof
    }

    /// Appends some lines to `out`, possibly none. Reads at most once. Returns `false` after the last row.
    pub(crate) fn convert(
        &mut self,
        input: &mut impl Read,
        out: &mut Vec<u8>,
        notes: &mut Vec<String>,
    ) -> io::Result<bool> {
        if !self.has_buffered_data() {
            self.read(input)?;
        }

        out.resize(out.len() + std::mem::take(&mut self.skipped_lines), b'\n');
        let dialect = self.writer.dialect;
        let buffer = Buffer::new(&self.text);
        while let Some(record) = dialect.split(&self.text, self.position, self.is_eof, &mut self.fields) {
            // Keys make the output larger than the input, by any factor.
            if out.len() >= 2 * CHUNK_BYTES {
                self.may_have_record = true;
                return Ok(true);
            }
            self.writer.write(buffer, self.position, &record, &self.fields, out);
            self.position = record.next;
        }

        self.may_have_record = false;
        if self.is_eof {
            notes.extend(self.writer.finish(out));
            notes.extend(self.writer.comments.note());
        }
        Ok(!self.is_eof)
    }

    fn read(&mut self, input: &mut impl Read) -> io::Result<()> {
        self.text.drain(..std::mem::take(&mut self.position));
        if self.text.len() > MAX_RECORD_BYTES {
            let reason = format!("line {}: the row is longer than 16 MiB", self.writer.line());
            return Err(Error::new(reason).hint("look for a quote that is not closed").into());
        }

        // An incomplete record is split again after each call, so a long one must grow in large steps.
        let min_len = if self.text.len() > CHUNK_BYTES { self.text.len() * 5 / 4 } else { 0 };
        loop {
            let length = input.read(&mut self.chunk)?;
            self.text.extend_from_slice(&self.chunk[..length]);
            self.is_eof = length == 0;
            if length < self.chunk.len() || self.text.len() >= min_len {
                return Ok(());
            }
        }
    }
}

/// Refuses a sample in a legacy encoding. Its last character may be cut off.
fn require_utf8(text: &[u8]) -> Result<(), Error> {
    match std::str::from_utf8(text) {
        Err(error) if error.error_len().is_some() => {
            let line = memchr::memchr_iter(b'\n', &text[..error.valid_up_to()]).count() + 1;
            Err(Error::new(format!("line {line} is not UTF-8")).hint(
                "name its encoding, such as --encoding windows-1252 or windows-1250, or save it as CSV UTF-8",
            ))
        }
        _ => Ok(()),
    }
}

/// Finds the header and the types of the columns. Also returns the position of the first row of data, and the
/// columns without a value.
fn examine(
    sample: Sample,
    dialect: Dialect,
    expects_point: bool,
    options: &CsvOptions,
    notes: &mut Vec<String>,
) -> Result<(Layout, usize, Vec<String>), Error> {
    let mut rows: Vec<Row> = sample.rows(dialect).collect();
    let has_header = options.column_names.is_empty() || options.header_line.is_some();
    let mut position = sample.start;
    let mut first_line = sample.first_line;
    let mut header_text = Vec::new();
    let mut headings = header::headings(&options.column_names);
    if let Some(line) = options.header_line.filter(|line| rows.first().is_none_or(|row| row.line != *line)) {
        return Err(Error::new(format!("line {line} has no header")).hint("check --header-line"));
    }

    if has_header && rows.is_empty() && !sample.is_complete {
        return Err(Error::new("no header in the first 1 MiB").hint("look for a quote that is not closed"));
    }

    if has_header && !rows.is_empty() {
        let index = if options.header_line.is_some() { 0 } else { header::find(&rows)? };
        let header = &rows[index];
        if header.is_malformed {
            return Err(Error::new(format!(
                "line {}: a quote is not closed, or text follows it",
                header.line
            ))
            .hint("use --header-line N or --quote none"));
        }

        if index > 0 {
            notes.push(format!("the header is line {}; the lines above it are left out", header.line));
        }
        if headings.is_empty() {
            headings = header::headings(&header.cells);
        }

        header_text = sample.text[header.start..header.next].to_vec();
        while header_text.pop_if(|byte| matches!(byte, b'\n' | b'\r')).is_some() {}
        position = header.next;
        first_line = header.next_line;

        let header_cells = header.cells.clone();
        rows.drain(..=index);
        rows.retain(|row| row.cells != header_cells);
    }

    check_headings(&headings, options)?;
    rows.pop_if(|row| sample.is_complete && header::is_totals(&row.cells));

    // A comment with separators must not turn the columns into text. It then is an invalid row, with a message.
    if !rows.iter().all(|row| row.has_comment_mark) {
        rows.retain(|row| !row.has_comment_mark);
    }

    // The cells of a ragged row may be in the wrong columns.
    let named_count = headings.iter().rposition(|heading| !heading.is_unnamed).map_or(0, |last| last + 1);
    rows.retain(|row| {
        !row.is_malformed
            && (options.pads_short_rows || row.cells.len() >= named_count)
            && row.values().all(|(index, _)| index < headings.len())
    });

    let is_empty = |index: &usize| rows.iter().all(|row| matches!(row.cell(*index), "" | "\\N"));
    let empty_columns =
        (0..headings.len()).filter(is_empty).map(|index| headings[index].name.clone()).collect();
    let layout = Layout {
        dialect,
        may_end_with_totals: options.header_line.is_none(),
        kinds: infer::column_kinds(&headings, &rows, options, expects_point, notes)?,
        headings,
        header: header_text,
        // A writer that quotes everything has no other way to write a missing value.
        has_empty_strings: rows.iter().any(|row| row.has_unquoted_value),
        pads_short_rows: options.pads_short_rows,
        hides_values: options.hides_values,
        first_line,
    };
    Ok((layout, position, empty_columns))
}

fn check_headings(headings: &[Heading], options: &CsvOptions) -> Result<(), Error> {
    if headings.len() > MAX_COLUMNS {
        return Err(Error::new(format!("more than {MAX_COLUMNS} columns")));
    }

    let exists = |name: &str| {
        name == "*" || headings.is_empty() || headings.iter().any(|heading| heading.name == name)
    };

    match options.column_types.iter().find(|(name, _)| !exists(name)) {
        Some((name, _)) => {
            let names: Vec<&str> = headings.iter().take(20).map(|heading| heading.name.as_str()).collect();
            Err(Error::new(format!("--column-type: no column {name}"))
                .hint(format!("the columns are {}", names.join(", "))))
        }
        None => Ok(()),
    }
}
