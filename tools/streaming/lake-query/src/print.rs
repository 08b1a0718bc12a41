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
    Csv { reader: CsvReader, line: String },
    /// An aligned table. Rows are buffered until the column widths are known.
    Table { columns: Vec<Column>, rows: Vec<Vec<String>> },
}

/// What a CSV file is written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CsvReader {
    Program,
    Spreadsheet,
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

    pub(crate) fn csv(columns: &[Column], reader: CsvReader, out: &mut Out) -> cli::Result<Self> {
        // Without the mark, Excel reads a legacy encoding.
        let mut line = String::from(if reader == CsvReader::Spreadsheet { "\u{feff}" } else { "" });
        for column in columns {
            push_csv_text(&column.name, reader, &mut line);
        }
        end_csv_line(&mut line);
        out.write(line.as_bytes())?;
        Ok(Self::Csv { reader, line })
    }

    pub(crate) fn table(columns: Vec<Column>) -> Self {
        Self::Table { columns, rows: Vec::new() }
    }

    /// Prints a row, or buffers it if the format is a table.
    pub(crate) fn write_row(&mut self, row: &Row, out: &mut Out) -> cli::Result<()> {
        match self {
            Self::Json { prefixes, line } => {
                line.clear();
                push_json_row(row, prefixes, line);
                out.write(line.as_bytes())
            }
            Self::Csv { reader, line } => {
                line.clear();
                for (cell_kind, text) in row.cells() {
                    match cell_kind {
                        CellKind::Null => line.push(','),
                        CellKind::Raw => push_csv_field(text, line),
                        CellKind::Text => push_csv_text(text, *reader, line),
                    }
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
        let Self::Table { columns, rows } = self else { return Ok(()) };
        if rows.is_empty() {
            return Ok(());
        }
        rows.insert(0, columns.iter().map(|column| table_cell(CellKind::Text, &column.name)).collect());
        let lines = cli::align_columns(rows, |index| columns[index].is_number);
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

/// Appends a field with a user's text. A spreadsheet may also split at semicolons, depending on its locale.
fn push_csv_text(text: &str, reader: CsvReader, line: &mut String) {
    let is_formula =
        |text: &str| text.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@', '\t', '\r']);
    if reader == CsvReader::Program {
        return push_csv_field(text, line);
    }

    let mut safe_text = String::new();
    for part in text.split_inclusive([';', '\t', '\n']) {
        if is_formula(part) {
            safe_text.push('\'');
        }
        safe_text.push_str(part);
    }
    push_csv_field(&safe_text, line);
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
        for text in &["a", "", "b,c", "say \"hi\"", "two\nlines"] {
            push_csv_field(text, &mut line);
        }
        end_csv_line(&mut line);
        assert_eq!(line, "a,\"\",\"b,c\",\"say \"\"hi\"\"\",\"two\nlines\"\n");
    }

    #[test]
    fn table_cells_are_sanitized_and_truncated() {
        assert_eq!(table_cell(CellKind::Text, "a\x1b[31m\nb"), "a\u{fffd}[31m⏎b");
        assert_eq!(table_cell(CellKind::Text, &"é".repeat(100)).chars().count(), MAX_CELL_WIDTH);
    }

    #[test]
    fn only_a_spreadsheet_gets_an_apostrophe_before_a_formula() {
        let line_for = |reader| {
            let mut line = String::new();
            for text in ["=1+1", "@SUM(A1)", " -2", "a;=b", "a=b"] {
                push_csv_text(text, reader, &mut line);
            }
            line
        };
        assert_eq!(line_for(CsvReader::Program), "=1+1,@SUM(A1), -2,a;=b,a=b,");
        assert_eq!(line_for(CsvReader::Spreadsheet), "'=1+1,'@SUM(A1),' -2,a;'=b,a=b,");
    }
}
