//! Formats rows as JSON lines, CSV or an aligned text table.

use cli::Out;

use crate::row::{CellKind, Column, Row, write_json_string};

/// Prints rows in one of the line-based formats.
#[derive(Debug)]
pub(crate) enum Printer {
    /// One JSON object per line. `prefixes` holds the text before each value, which is the same in every row.
    Json { prefixes: Vec<String>, line: String },
    /// RFC 4180 with a header, but with LF line endings. A null is an empty field, and an empty string is
    /// `""`.
    Csv { line: String },
    /// An aligned table. Rows are buffered until the column widths are known.
    Table { columns: Vec<Column>, rows: Vec<Vec<String>>, widths: Vec<usize> },
}

/// The maximum number of table rows that are buffered before they are printed.
const MAX_BUFFERED_ROWS: usize = 500;
/// The number of characters at which a table cell is truncated.
const MAX_CELL_WIDTH: usize = 60;

/// Returns the text before each value of a JSON row.
pub(crate) fn json_prefixes(columns: &[Column]) -> Vec<String> {
    let json_prefix = |(index, column): (usize, &Column)| {
        let mut json_prefix = if index == 0 { "{" } else { "," }.to_owned();
        write_json_string(&column.name, &mut json_prefix);
        json_prefix + ":"
    };
    columns.iter().enumerate().map(json_prefix).collect()
}

pub(crate) fn push_json_row(row: &Row, prefixes: &[String], line: &mut String) {
    for ((cell_kind, text), prefix) in row.cells().zip(prefixes) {
        line.push_str(prefix);
        match cell_kind {
            CellKind::Null => line.push_str("null"),
            CellKind::Raw => line.push_str(text),
            CellKind::Text => write_json_string(text, line),
        }
    }
    line.push_str(if prefixes.is_empty() { "{}\n" } else { "}\n" });
}

impl Printer {
    pub(crate) fn json(columns: &[Column]) -> Self {
        Self::Json { prefixes: json_prefixes(columns), line: String::new() }
    }

    pub(crate) fn csv(columns: &[Column], out: &mut Out) -> cli::Result<Self> {
        let mut line = String::new();
        columns.iter().for_each(|column| push_csv_field(&column.name, &mut line));
        end_csv_line(&mut line);
        out.write(line.as_bytes())?;
        Ok(Self::Csv { line })
    }

    pub(crate) fn table(columns: Vec<Column>) -> Self {
        let widths = columns.iter().map(|column| cell_width(&column.name)).collect();
        Self::Table { columns, rows: Vec::new(), widths }
    }

    /// Prints a row, or buffers it if the format is a table.
    pub(crate) fn write_row(&mut self, row: &Row, out: &mut Out) -> cli::Result<()> {
        match self {
            Self::Json { prefixes, line } => {
                line.clear();
                push_json_row(row, prefixes, line);
                out.write(line.as_bytes())
            }
            Self::Csv { line } => {
                line.clear();
                for (cell_kind, text) in row.cells() {
                    if cell_kind == CellKind::Null { line.push(',') } else { push_csv_field(text, line) }
                }
                end_csv_line(line);
                out.write(line.as_bytes())
            }
            Self::Table { rows, .. } => {
                rows.push(row.cells().map(|(cell_kind, text)| table_cell(cell_kind, text)).collect());
                if rows.len() >= MAX_BUFFERED_ROWS { self.flush(out) } else { Ok(()) }
            }
        }
    }

    /// Prints the buffered table rows, below a header.
    pub(crate) fn flush(&mut self, out: &mut Out) -> cli::Result<()> {
        let Self::Table { columns, rows, widths } = self else { return Ok(()) };
        if rows.is_empty() {
            return Ok(());
        }
        for row in &*rows {
            widths
                .iter_mut()
                .zip(row)
                .for_each(|(column_width, text)| *column_width = (*column_width).max(cell_width(text)));
        }
        let header_cells: Vec<_> =
            columns.iter().map(|column| table_cell(CellKind::Text, &column.name)).collect();
        let mut lines = String::new();
        for row in std::iter::once(&header_cells).chain(&*rows) {
            for ((text, column), column_width) in row.iter().zip(&*columns).zip(&*widths) {
                let padding = " ".repeat(column_width.saturating_sub(cell_width(text)));
                let (left_padding, right_padding) =
                    if column.is_number { (&*padding, "") } else { ("", &*padding) };
                lines.extend([left_padding, text, right_padding, "  "]);
            }
            lines.truncate(lines.trim_end_matches(' ').len());
            lines.push('\n');
        }
        rows.clear();
        out.write(lines.as_bytes())
    }
}

/// Formats a value for a table cell: on one line, truncated, and with control characters replaced.
fn table_cell(cell_kind: CellKind, text: &str) -> String {
    if cell_kind == CellKind::Null {
        return "-".to_owned();
    }
    let sanitize = |c: char| match c {
        '\n' => '⏎',
        c if c.is_control() => '\u{fffd}',
        c => c,
    };
    let mut chars = text.chars();
    let mut cell: String = chars.by_ref().take(MAX_CELL_WIDTH).map(sanitize).collect();
    if chars.next().is_some() {
        cell.pop();
        cell.push('…');
    }
    cell
}

fn cell_width(text: &str) -> usize {
    text.chars().count().min(MAX_CELL_WIDTH)
}

/// Appends a CSV field, quoted if necessary, and a comma.
fn push_csv_field(text: &str, line: &mut String) {
    if text.is_empty() || text.contains([',', '"', '\n', '\r']) {
        line.extend(["\"", &text.replace('"', "\"\""), "\","]);
    } else {
        line.extend([text, ","]);
    }
}

/// Replaces the trailing comma with a newline.
fn end_csv_line(line: &mut String) {
    line.pop();
    line.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_csv_fields_only_where_necessary() {
        let mut line = String::new();
        ["a", "", "b,c", "say \"hi\"", "two\nlines"].iter().for_each(|text| push_csv_field(text, &mut line));
        end_csv_line(&mut line);
        assert_eq!(line, "a,\"\",\"b,c\",\"say \"\"hi\"\"\",\"two\nlines\"\n");
    }

    #[test]
    fn table_cells_are_sanitized_and_truncated() {
        assert_eq!(table_cell(CellKind::Text, "a\x1b[31m\nb"), "a\u{fffd}[31m⏎b");
        assert_eq!(table_cell(CellKind::Text, &"é".repeat(100)).chars().count(), MAX_CELL_WIDTH);
    }
}
