//! The first records of a file, from which its dialect is detected.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::comment;
use super::split::{Dialect, Field};

/// The separators that are detected. Of two that fit equally well, the earlier one wins, because it is less
/// likely to be part of a value.
const SEPARATORS: [u8; 4] = *b"\t;|,";

/// The number of records from which the dialect is detected.
const DIALECT_RECORDS: usize = 500;

/// A record of the sample that has at least one value.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub(crate) struct Row<'a> {
    /// The line on which it starts, from 1.
    pub(crate) line: usize,
    /// The line on which the next record starts.
    pub(crate) next_line: usize,
    /// Its position in the text, and that of the next record.
    pub(crate) start: usize,
    pub(crate) next: usize,
    /// The values, without surrounding whitespace.
    pub(crate) cells: Vec<Cow<'a, str>>,
    pub(crate) has_unquoted_value: bool,
    /// Whether a space follows each separator that precedes a value without quotes.
    is_padded: bool,
    /// Whether a space follows any separator.
    has_padding: bool,
    /// Whether a field starts with a space that is not padding, as after a comma in a sentence.
    pub(crate) has_leading_space: bool,
    /// Whether it starts with `#` outside of quotes, and whether it does so like a comment.
    pub(crate) starts_with_hash: bool,
    pub(crate) has_comment_mark: bool,
    pub(crate) is_malformed: bool,
}

impl Row<'_> {
    /// Returns the cells that are not empty, with their indexes.
    pub(crate) fn values(&self) -> impl Iterator<Item = (usize, &str)> {
        self.cells.iter().map(AsRef::<str>::as_ref).enumerate().filter(|(_, cell)| !cell.is_empty())
    }

    pub(crate) fn cell(&self, index: usize) -> &str {
        self.cells.get(index).map_or("", AsRef::as_ref)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample<'a> {
    pub(crate) text: &'a [u8],
    /// Whether this is all of the file.
    pub(crate) is_complete: bool,
    /// The position and the number of the first line to consider.
    pub(crate) start: usize,
    pub(crate) first_line: usize,
    /// The quote that the user named.
    pub(crate) quote: Option<u8>,
}

impl<'a> Sample<'a> {
    /// Skips a first line such as `sep=;`, which Excel understands, and returns its separator.
    pub(crate) fn take_separator_line(&mut self) -> Option<u8> {
        let line = self.text.split(|byte| matches!(byte, b'\n' | b'\r')).next()?;
        let unquoted = line.strip_circumfix(b"\"", b"\"").unwrap_or(line);
        let [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', separator, padding @ ..] = unquoted else {
            return None;
        };
        let is_valid = separator.is_ascii() && *separator != b'"';
        if !is_valid || !padding.iter().all(|byte| byte == separator) {
            return None;
        }

        self.skip_to_line(2);
        Some(*separator)
    }

    /// Skips the lines before `line`, whatever they contain.
    pub(crate) fn skip_to_line(&mut self, line: usize) {
        while self.first_line < line
            && let Some(length) = memchr::memchr2(b'\n', b'\r', &self.text[self.start..])
        {
            self.start += length + if self.text[self.start + length..].starts_with(b"\r\n") { 2 } else { 1 };
            self.first_line += 1;
        }
    }

    /// Returns the complete records that have a value.
    pub(crate) fn rows(self, dialect: Dialect) -> impl Iterator<Item = Row<'a>> {
        let mut start = self.start;
        let mut line = self.first_line;
        let mut fields = Vec::new();
        let records = std::iter::from_fn(move || {
            let record = dialect.split(self.text, start, self.is_complete, &mut fields)?;
            let cell = |field: &Field| match dialect.content(self.text, field) {
                Cow::Borrowed(bytes) => String::from_utf8_lossy(bytes.trim_ascii()),
                Cow::Owned(bytes) => String::from_utf8_lossy(bytes.trim_ascii()).into_owned().into(),
            };
            let has_value = |field: &&Field| field.start < field.end;
            let follows_space =
                |field: &Field| self.text[field.start - 1 - usize::from(field.is_quoted)] == b' ';
            let row = Row {
                line,
                next_line: line + 1 + record.inner_line_breaks,
                start,
                next: record.next,
                cells: fields.iter().map(cell).collect(),
                has_unquoted_value: fields.iter().filter(has_value).any(|field| !field.is_quoted),
                is_padded: fields
                    .iter()
                    .skip(1)
                    .filter(has_value)
                    .all(|field| field.is_quoted || follows_space(field)),
                has_padding: fields.iter().skip(1).any(follows_space),
                has_leading_space: fields
                    .iter()
                    .any(|field| self.text[field.start..field.end].starts_with(b" ")),
                starts_with_hash: self.text[start] == b'#',
                has_comment_mark: comment::has_mark(&self.text[start..record.end], dialect.separator),
                is_malformed: record.is_malformed,
            };
            start = row.next;
            line = row.next_line;
            Some(row)
        });
        records.filter(|row| row.is_malformed || row.values().next().is_some())
    }

    /// Returns the dialect that gives the most records the same number of fields. Returns `None` if no
    /// separator gives half of them more than one.
    pub(crate) fn detect_dialect(self) -> Option<Dialect> {
        let candidates = SEPARATORS.into_iter().map(|separator| self.dialect_with(separator));
        let fits = candidates.filter_map(|dialect| Some((self.fit(dialect)?, dialect)));
        fits.min_by_key(|(fit, _)| *fit).map(|(_, dialect)| dialect)
    }

    /// Detects quotes, escapes and padding for a known separator.
    pub(crate) fn dialect_with(self, separator: u8) -> Dialect {
        let contains = |needle: &[u8]| memchr::memmem::find(self.text, needle).is_some();
        let mut dialect = Dialect::new(separator);
        if let Some(quote) = self.quote {
            dialect.quote = quote;
        } else if contains(&[b'\'', separator, b'\''])
            && !contains(&[separator, b'"'])
            && !contains(&[b'"', separator])
        {
            dialect.quote = b'\'';
        }

        let padded = Dialect { skips_spaces: true, ..dialect };
        if separator != b' '
            && contains(&[separator, b' '])
            && self.rows(padded).take(DIALECT_RECORDS).all(|row| row.is_padded || row.has_comment_mark)
            && self.rows(padded).take(DIALECT_RECORDS).any(|row| row.has_padding && !row.has_comment_mark)
        {
            dialect = padded;
        }

        if contains(&[b'\\', dialect.quote]) {
            let escaped = Dialect { has_backslash_escapes: true, ..dialect };
            if self.count_stray_quotes(escaped) < self.count_stray_quotes(dialect) {
                dialect = escaped;
            }
        }
        dialect
    }

    /// Counts the records with a field that starts with a quote but is not enclosed by it.
    fn count_stray_quotes(self, dialect: Dialect) -> usize {
        let mut start = self.start;
        let mut count = 0;
        let mut fields = Vec::new();
        while let Some(record) = dialect.split(self.text, start, self.is_complete, &mut fields) {
            let is_stray =
                |field: &Field| !field.is_quoted && self.text[field.start..].starts_with(&[dialect.quote]);
            count += usize::from(record.is_malformed || fields.iter().any(is_stray));
            start = record.next;
        }
        count
    }

    /// Rates a dialect; less is better. The rating is the share of records that differ from the usual number
    /// of fields, in thousandths, then that number. Returns `None` if the dialect does not make the text a table.
    fn fit(self, dialect: Dialect) -> Option<(usize, Reverse<usize>)> {
        let width = |row: Row| if row.is_malformed { 0 } else { row.cells.len() };
        let mut rows: Vec<Row> = self.rows(dialect).take(DIALECT_RECORDS).collect();
        if rows.iter().filter(|row| !row.has_comment_mark).count() > 1 {
            rows.retain(|row| !row.has_comment_mark);
        }

        let widths: Vec<usize> = rows.into_iter().map(width).collect();
        let mut counts = BTreeMap::new();
        for width in widths.iter().filter(|width| **width > 1) {
            *counts.entry(*width).or_insert(0) += 1;
        }

        let (usual_width, usual_count) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        // Any number of title rows is one irregularity.
        let title_count = widths.iter().take_while(|width| **width != usual_width).count();
        let body = &widths[title_count..];
        let misses = body.len() - usual_count + title_count.min(1);
        let is_table = body.iter().filter(|width| **width > 1).count() * 2 > body.len()
            && (body.len() > 1 || title_count == 0 || widths[0] > 1);
        is_table.then_some((misses * 1000 / widths.len(), Reverse(usual_width)))
    }
}
