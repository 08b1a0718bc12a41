//! Writes records as JSON lines, each on the line number on which it starts in the file.

use values::time::TimestampParser;

use super::buffer::Buffer;
use super::cell::Kind;
use super::comment::{self, Comments};
use super::header;
use super::infer::Heading;
use super::number::{self, DecimalMark};
use super::split::{Dialect, Field, Record};
use crate::InvalidRow;

/// The number of bytes up to which a copy has a fixed length, which is faster than an exact one.
const SHORT_COPY_BYTES: usize = 32;

struct Column {
    name: String,
    /// A comma and the key, padded to at least [`SHORT_COPY_BYTES`].
    key: Vec<u8>,
    key_len: usize,
    kind: Kind,
    timestamps: TimestampParser,
}

/// The settings of a [`RowWriter`].
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub(crate) struct Layout {
    pub(crate) dialect: Dialect,
    pub(crate) may_end_with_totals: bool,
    pub(crate) headings: Vec<Heading>,
    pub(crate) kinds: Vec<Kind>,
    /// The text of the header, to recognize it where files were concatenated.
    pub(crate) header: Vec<u8>,
    /// Whether `""` is an empty text and not a missing value.
    pub(crate) has_empty_strings: bool,
    pub(crate) pads_short_rows: bool,
    pub(crate) hides_values: bool,
    pub(crate) first_line: usize,
}

/// Converts the records after the header.
pub(crate) struct RowWriter {
    pub(crate) dialect: Dialect,
    pub(crate) comments: Comments,
    may_end_with_totals: bool,
    columns: Vec<Column>,
    /// The number of fields that a record must have.
    min_fields: usize,
    header: Vec<u8>,
    has_empty_strings: bool,
    hides_values: bool,
    line: usize,
    /// A row that looks like totals, until it is known whether it is the last one.
    held_totals: Option<HeldTotals>,
}

struct HeldTotals {
    line: usize,
    /// Its output, and that of the empty rows after it.
    output: Vec<u8>,
    kind: TotalsKind,
}

/// How much a last row with a label such as `Total` looks like data.
enum TotalsKind {
    /// It does not fit the columns.
    Certain,
    /// It fits, but lacks the texts of other rows. Holds its text.
    Ambiguous(Vec<u8>),
    /// It has a value in each column of text.
    Unlikely,
}

impl RowWriter {
    pub(crate) fn new(layout: Layout) -> Self {
        let used_count =
            layout.kinds.iter().rposition(|kind| *kind != Kind::Unused).map_or(0, |last| last + 1);
        let column = |(Heading { name, .. }, kind)| {
            let mut key = [b",".as_slice(), &typed_json::write::key(&name)].concat();
            let key_len = key.len();
            key.resize(key_len.max(SHORT_COPY_BYTES), 0);
            Column { name, key, key_len, kind, timestamps: TimestampParser::default() }
        };

        Self {
            dialect: layout.dialect,
            comments: Comments::default(),
            may_end_with_totals: layout.may_end_with_totals,
            columns: layout.headings.into_iter().zip(layout.kinds).map(column).collect(),
            min_fields: if layout.pads_short_rows { 0 } else { used_count },
            header: layout.header,
            has_empty_strings: layout.has_empty_strings,
            hides_values: layout.hides_values,
            line: layout.first_line,
            held_totals: None,
        }
    }

    pub(crate) fn line(&self) -> usize {
        self.line
    }

    /// Appends the record at `start` with as many line breaks as it has in the file.
    #[inline]
    pub(crate) fn write(
        &mut self,
        buffer: Buffer,
        start: usize,
        record: &Record,
        fields: &[Field],
        out: &mut Vec<u8>,
    ) {
        let text = buffer.bytes;
        let raw = &text[start..record.end];
        let has_value = |field: &Field| !text[field.start..field.end].trim_ascii().is_empty();

        // DOS ends a file with Ctrl-Z.
        let is_data = (record.is_malformed || fields.iter().any(has_value))
            && raw.trim_prefix("\u{feff}".as_bytes()) != self.header
            && raw != b"\x1a";
        let is_comment =
            fields.len() == 1 && self.min_fields > 1 && comment::has_mark(raw, self.dialect.separator);
        let line = self.line;
        self.line += 1 + record.inner_line_breaks;
        if is_comment {
            self.comments.add(line);
        }

        if is_comment || !is_data {
            let out = self.held_totals.as_mut().map_or(out, |held| &mut held.output);
            return out.resize(out.len() + 1 + record.inner_line_breaks, b'\n');
        }
        if let Some(held) = self.held_totals.take() {
            out.extend_from_slice(&held.output);
        }

        let row_start = out.len();
        let result = if record.is_malformed {
            Err("a quote is not closed, or text follows it".to_owned())
        } else {
            self.write_object(buffer, fields, out)
        };
        if let Err(reason) = &result {
            out.truncate(row_start);
            InvalidRow { reason, text: raw }.write(out);
        }

        out.push(b'\n');
        if record.inner_line_breaks > 0 {
            out.resize(out.len() + record.inner_line_breaks, b'\n');
        }

        // Hold back a row that looks like totals. The next row releases it; if none follows, `finish` decides.
        if !record.is_malformed && header::is_total_label(&text[fields[0].start..fields[0].end]) {
            let cells: Vec<_> =
                fields.iter().map(|field| String::from_utf8_lossy(&text[field.start..field.end])).collect();
            if header::is_totals(&cells) {
                let lacks_text = |(column, field): (&Column, &Field)| {
                    !matches!(column.kind, Kind::Number { .. } | Kind::Unused) && !has_value(field)
                };
                let kind = if result.is_err() {
                    TotalsKind::Certain
                } else if self.may_end_with_totals && self.columns.iter().zip(fields).any(lacks_text) {
                    TotalsKind::Ambiguous(raw.to_vec())
                } else {
                    TotalsKind::Unlikely
                };
                self.held_totals = Some(HeldTotals { line, output: out.split_off(row_start), kind });
            }
        }
    }

    /// Ends the table. Returns a note if its last row has totals.
    pub(crate) fn finish(&mut self, out: &mut Vec<u8>) -> Option<String> {
        let HeldTotals { line, output, kind } = self.held_totals.take()?;
        match kind {
            TotalsKind::Certain => Some(format!("line {line} is left out: it has the totals of the table")),
            TotalsKind::Ambiguous(text) => {
                let reason =
                    "it may have the totals of the table; remove it, or use --header-line N if it is a row";
                InvalidRow { reason, text: &text }.write(out);
                out.push(b'\n');
                None
            }
            TotalsKind::Unlikely => {
                out.extend_from_slice(&output);
                Some(format!("line {line} is read as a row, but may have the totals of the table"))
            }
        }
    }

    // Inlined, it would compete for registers with the loop that splits the records.
    #[inline(never)]
    fn write_object(&mut self, buffer: Buffer, fields: &[Field], out: &mut Vec<u8>) -> Result<(), String> {
        let text = buffer.bytes;
        if fields.len() != self.columns.len() {
            self.check_field_count(text, fields)?;
        }

        let object_start = out.len();
        let missing_field = Field::default();
        for (index, column) in self.columns.iter_mut().enumerate() {
            let field = fields.get(index).unwrap_or(&missing_field);
            let cell = &text[field.start..field.end];
            if matches!(column.kind, Kind::Unused) && cell.trim_ascii().is_empty() {
                continue;
            }

            copy(&column.key, 0, column.key_len, out);
            match column.kind {
                Kind::Text | Kind::Unused
                    if field.is_plain && !cell.is_empty() && buffer.is_validated(field) =>
                {
                    copy_string(text, field, out);
                }
                Kind::Text | Kind::Unused => match cell {
                    [] if field.is_quoted && self.has_empty_strings => out.extend_from_slice(b"\"\""),
                    // The second is how PostgreSQL and MySQL dump a null.
                    [] | b"\\N" => out.extend_from_slice(b"null"),
                    _ => {
                        let raw = buffer.text(field).ok_or_else(|| {
                            format!("column {}: not UTF-8; --encoding names another encoding", column.name)
                        })?;
                        self.dialect.write_string(raw, field, out);
                    }
                },
                Kind::Number { mark, .. } if number::is_plain(cell, mark == Some(DecimalMark::Point)) => {
                    copy(text, field.start, field.end, out);
                }
                Kind::Bool if matches!(cell, b"true" | b"false") => copy(text, field.start, field.end, out),
                Kind::Date { has_time, .. }
                    if field.is_plain
                        && buffer
                            .text(field)
                            .is_some_and(|cell| is_iso(cell, has_time, &mut column.timestamps)) =>
                {
                    // A space may separate date and time, so write a `T` after the quote and `YYYY-MM-DD`.
                    let date_end = out.len() + 11;
                    copy_string(text, field, out);
                    if has_time {
                        out[date_end] = b'T';
                    }
                }
                _ => {
                    let content = self.dialect.content(text, field);
                    column.kind.convert(&content, out).map_err(|mismatch| {
                        let reason = mismatch.describe(&String::from_utf8_lossy(&content), self.hides_values);
                        format!("column {}: {reason}; {}", column.name, mismatch.hint(&column.name))
                    })?;
                }
            }
        }

        // The row has a value, so it has a key, whose comma becomes the brace.
        out[object_start] = b'{';
        out.push(b'}');
        Ok(())
    }

    #[cold]
    fn check_field_count(&self, text: &[u8], fields: &[Field]) -> Result<(), String> {
        let count = fields.len();
        let expected = self.columns.len();
        let mut extra_fields = fields.iter().skip(expected);

        if extra_fields.any(|field| !text[field.start..field.end].trim_ascii().is_empty()) {
            Err(format!(
                "{count} fields, but the header has {expected}; a value with a separator needs quotes"
            ))
        } else if count < self.min_fields {
            let noun = if count == 1 { "field" } else { "fields" };
            Err(format!("{count} {noun}, but the header has {expected}; --null-padding accepts short rows"))
        } else {
            Ok(())
        }
    }
}

/// Returns whether a cell is a date, or a timestamp with seconds, in ISO 8601.
#[inline]
fn is_iso(cell: &str, has_time: bool, timestamps: &mut TimestampParser) -> bool {
    let has_iso_shape = if has_time { cell.as_bytes().get(16) == Some(&b':') } else { cell.len() == 10 };
    has_iso_shape && timestamps.parse(cell).is_some()
}

#[inline]
fn copy_string(text: &[u8], field: &Field, out: &mut Vec<u8>) {
    out.push(b'"');
    copy(text, field.start, field.end, out);
    out.push(b'"');
}

/// Appends `source[start..end]`.
#[inline(always)]
#[expect(clippy::inline_always, reason = "a call costs as much as the copy")]
fn copy(source: &[u8], start: usize, end: usize, out: &mut Vec<u8>) {
    match source[start..].first_chunk::<SHORT_COPY_BYTES>() {
        Some(chunk) if end - start <= SHORT_COPY_BYTES => {
            let new_len = out.len() + end - start;
            out.extend_from_slice(chunk);
            out.truncate(new_len);
        }
        _ => out.extend_from_slice(&source[start..end]),
    }
}
