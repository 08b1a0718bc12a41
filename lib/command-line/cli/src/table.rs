//! Renders records as an aligned table, for `--format text`.

use std::fmt::Write;
use std::io::IsTerminal;

use serde_json::Value;
use terminal_size::{Width, terminal_size};
use unicode_width::UnicodeWidthStr;

use crate::message::strip_control_chars;

/// Rows of one record type, buffered so that column widths can be computed.
#[derive(Debug, Default)]
pub(crate) struct Table {
    header: Vec<String>,
    rows: Vec<Vec<String>>,
    /// The maximum line width; `None` for no limit.
    max_width: Option<usize>,
}

/// The maximum number of rows that are buffered before they are printed.
const MAX_BUFFERED_ROWS: usize = 500;

impl Table {
    /// Creates a table whose lines are at most `max_width` columns wide.
    pub(crate) fn with_max_width(max_width: Option<usize>) -> Self {
        Self { max_width, ..Self::default() }
    }

    /// Adds a record. Returns the rendered earlier rows if the record has other fields or the buffer is full.
    pub(crate) fn push(&mut self, record: Value) -> String {
        let Value::Object(fields) = record else { return format!("{record}\n") };
        let visible_fields = fields.iter().filter(|(name, _)| *name != "record");
        let (header, row): (Vec<_>, Vec<_>) =
            visible_fields.map(|(name, value)| (name.to_uppercase(), format_cell(value))).unzip();
        let rendered_rows = if header == self.header && self.rows.len() < MAX_BUFFERED_ROWS {
            String::new()
        } else {
            self.finish()
        };

        self.header = header;
        self.rows.push(row);
        rendered_rows
    }

    /// Renders the buffered rows. Omits empty columns, and prints a column with the same value in every row
    /// once, above the table.
    pub(crate) fn finish(&mut self) -> String {
        let rows = std::mem::take(&mut self.rows);
        let Some(first_row) = rows.first() else { return String::new() };
        let non_empty_columns = (0..self.header.len()).filter(|&c| rows.iter().any(|row| row[c] != "-"));
        let (constant_columns, columns): (Vec<_>, Vec<_>) =
            non_empty_columns.partition(|&c| rows.len() > 2 && rows.iter().all(|row| row[c] == first_row[c]));

        // If all rows are identical, print them as rows anyway.
        let (constant_columns, columns) =
            if columns.is_empty() { (columns, constant_columns) } else { (constant_columns, columns) };
        let mut table_text = String::new();
        if !constant_columns.is_empty() {
            let constant_columns: Vec<_> =
                constant_columns.iter().map(|&c| format!("{} {}", self.header[c], first_row[c])).collect();
            let _ = writeln!(table_text, "all: {}\n", constant_columns.join(", "));
        }

        let max_cell_width = |c: usize| rows.iter().map(|row| row[c].width()).max().unwrap_or_default();
        let line_width: usize =
            columns.iter().map(|&c| max_cell_width(c).max(self.header[c].width()) + 2).sum();
        if self.max_width.is_some_and(|max_width| line_width > max_width + 2) {
            return table_text + &self.render_vertical(&rows, &columns);
        }

        let shown_cells = |row: &Vec<String>| columns.iter().map(|&c| row[c].clone()).collect();
        let lines: Vec<_> = std::iter::once(&self.header).chain(&rows).map(shown_cells).collect();
        table_text + &align_columns(&lines, |_| false)
    }

    /// Renders rows that are too wide for the terminal with one field on each line.
    fn render_vertical(&self, rows: &[Vec<String>], columns: &[usize]) -> String {
        let label_width = columns.iter().map(|&c| self.header[c].width()).max().unwrap_or_default() + 2;
        let value_width = self.max_width.unwrap_or(usize::MAX).saturating_sub(label_width).max(20);
        let render_row = |row: &Vec<String>| {
            let mut row_text = String::new();
            for &column in columns.iter().filter(|&&c| row[c] != "-") {
                let wrapped_cell = wrap(&row[column], value_width);
                let mut lines = wrapped_cell.lines();
                let _ = writeln!(
                    row_text,
                    "{:label_width$}{}",
                    self.header[column],
                    lines.next().unwrap_or_default()
                );
                for line in lines {
                    let _ = writeln!(row_text, "{:label_width$}{line}", "");
                }
            }

            row_text
        };
        rows.iter().map(render_row).collect::<Vec<_>>().join("\n")
    }
}

/// Returns a line for each row, with the cells of a column below each other.
pub fn align_columns(rows: &[Vec<String>], is_right_aligned: impl Fn(usize) -> bool) -> String {
    let column_width = |index: usize| rows.iter().map(|row| row[index].width()).max().unwrap_or_default();
    let widths: Vec<_> = (0..rows.first().map_or(0, Vec::len)).map(column_width).collect();

    let mut text = String::new();
    for row in rows {
        let mut line = String::new();
        for (index, cell) in row.iter().enumerate() {
            let padding = " ".repeat(widths[index] - cell.width());
            if is_right_aligned(index) {
                line.extend([&padding, cell, "  "]);
            } else {
                line.extend([cell, &padding, "  "]);
            }
        }
        text.extend([line.trim_end(), "\n"]);
    }

    text
}

/// Returns the width of standard output, at least 40; `None` if it is not a terminal.
pub fn terminal_columns() -> Option<usize> {
    let size = terminal_size().filter(|_| std::io::stdout().is_terminal());
    size.map(|(Width(columns), _)| usize::from(columns).max(40))
}

/// Prints `text` after `label`, wrapped to `columns` columns and aligned below its start. Removes control
/// characters from both.
pub fn wrap_text(label: &str, text: &str, columns: usize) -> String {
    let label = strip_control_chars(label);
    let wrapped_text = wrap(&strip_control_chars(text), columns.saturating_sub(label.width()).max(20));
    let aligned_text = format!("{label}{}", indent(&wrapped_text, label.width()).trim_start());
    format!("{}\n", aligned_text.trim_end())
}

/// Wraps text at spaces into lines of at most `columns` columns.
pub(crate) fn wrap(text: &str, columns: usize) -> String {
    let mut wrapped_text = String::new();
    for line in text.lines() {
        let mut width = 0;
        for word in line.split(' ') {
            let word_width = word.width();
            if width > 0 && width + 1 + word_width > columns {
                wrapped_text.push('\n');
                width = 0;
            } else if width > 0 {
                wrapped_text.push(' ');
                width += 1;
            }
            wrapped_text.push_str(word);
            width += word_width;
        }

        wrapped_text.push('\n');
    }

    wrapped_text
}

pub(crate) fn indent(text: &str, spaces: usize) -> String {
    text.lines().map(|line| format!("{:spaces$}{line}\n", "")).collect()
}

fn format_cell(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => strip_control_chars(text).replace('\n', "⏎"),
        Value::Array(items) => match items.iter().map(format_cell).collect::<Vec<_>>().join(",") {
            empty if empty.is_empty() => "-".into(),
            list => list,
        },
        Value::Object(fields) => {
            let non_null_fields = fields.iter().filter(|(_, value)| !value.is_null());
            match non_null_fields
                .map(|(name, value)| format!("{name}={}", format_cell(value)))
                .collect::<Vec<_>>()
                .join(" ")
            {
                empty if empty.is_empty() => "-".into(),
                fields => fields,
            }
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn aligns_columns_and_omits_empty_ones() {
        let mut table = Table::default();
        table.push(json!({"record":"r","name":"a","note":null,"n":10}));
        table.push(json!({"record":"r","name":"lo\u{1b}ng","note":null,"n":2}));
        let table_text = table.finish();
        let lines: Vec<_> = table_text.lines().collect();
        assert_eq!(lines.len(), 3);
        assert!(!table_text.contains("NOTE"));
        assert_eq!(lines[1].find("10"), lines[2].find('2'));
        assert!(lines[2].starts_with("long "), "{table_text:?}");
    }

    #[test]
    fn prints_constant_columns_once() {
        let mut table = Table::default();
        table.push(json!({"record":"r","cluster":"lab","name":"東京"}));
        table.push(json!({"record":"r","cluster":"lab","name":"b"}));
        table.push(json!({"record":"r","cluster":"lab","name":"c"}));
        assert_eq!(table.finish(), "all: CLUSTER lab\n\nNAME\n東京\nb\nc\n");
    }

    #[test]
    fn prints_wide_rows_with_one_field_per_line() {
        let mut table = Table::with_max_width(Some(30));
        table.push(json!({"record":"r","name":"a","why":"one two three four five six"}));
        assert_eq!(table.finish(), "NAME  a\nWHY   one two three four five\n      six\n");
    }
}
