//! Edits TOML text in place, keeping every other byte unchanged.
//!
//! The parser only provides positions; the edits are spliced into the text. Serializing the document again
//! would lose its line endings and some of its comments.

use std::ops::Range;

use toml_edit::{Array, Document, Item, Value};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ParseError {
    pub(crate) line: u32,
    pub(crate) reason: String,
}

/// TOML source text, with its parsed document.
#[derive(Clone, Debug)]
pub(crate) struct TomlText {
    document: Document<String>,
}

/// The position at which a new key is inserted.
enum InsertionPoint {
    /// In a table with a header, at byte `offset`, with this indentation.
    Table { offset: usize, indent: String, key: String },
    /// In an inline table whose closing brace is at byte `end`.
    Inline { end: usize, is_empty: bool, key: String },
    /// In a new table at the end of the file.
    Append,
}

impl TomlText {
    pub(crate) fn parse(text: impl Into<String>) -> Result<Self, ParseError> {
        let text = text.into();
        match Document::parse(text.clone()) {
            Ok(document) => Ok(Self { document }),
            Err(error) => {
                let offset = error.span().map_or(0, |span| span.start);
                Err(ParseError { line: line_number(&text, offset), reason: error.message().to_owned() })
            }
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        self.document.raw()
    }

    pub(crate) fn root(&self) -> &Item {
        self.document.as_item()
    }

    pub(crate) fn get(&self, path: &[&str]) -> Option<&Item> {
        path.iter().try_fold(self.document.as_item(), |item, key| item.get(key))
    }

    pub(crate) fn line(&self, item: &Item) -> Option<u32> {
        item.span().map(|span| line_number(self.as_str(), span.start))
    }

    /// Formats a value on one line, and a string without its quotes; `None` for a table.
    pub(crate) fn display_value(&self, item: &Item) -> Option<String> {
        if let Some(text) = item.as_str() {
            return Some(text.to_owned());
        }
        let source_text = &self.as_str()[item.as_value()?.span()?];
        Some(source_text.split_whitespace().collect::<Vec<_>>().join(" "))
    }

    /// Returns the strings of the array at `path`; `None` if it is not an array.
    pub(crate) fn get_strings(&self, path: &[&str]) -> Option<Vec<&str>> {
        Some(self.get(path)?.as_array()?.iter().filter_map(Value::as_str).collect())
    }

    /// Sets the key at `path` to `value`, which is TOML source text.
    pub(crate) fn set(&mut self, path: &[&str], value: &str) -> Result<(), ParseError> {
        if let Some(span) = self.get(path).and_then(Item::span) {
            return self.splice(span, value);
        }

        let newline = self.newline();
        match self.insertion_point(path) {
            InsertionPoint::Table { offset, indent, key } => {
                self.splice(offset..offset, &format!("{indent}{key} = {value}{newline}"))
            }
            InsertionPoint::Inline { end, is_empty, key } => {
                let inserted_text =
                    if is_empty { format!(" {key} = {value} ") } else { format!(", {key} = {value}") };
                let trailing_space = if is_empty {
                    0
                } else {
                    self.as_str()[..end].len() - self.as_str()[..end].trim_end().len()
                };
                self.splice(end - trailing_space..end - trailing_space, &inserted_text)
            }
            InsertionPoint::Append => {
                let (table, key) = path.split_at(path.len() - 1);
                let source_text = self.as_str();
                let separator = if source_text.is_empty() { "" } else { newline };
                let separator = if source_text.is_empty() || source_text.ends_with('\n') {
                    separator.to_owned()
                } else {
                    separator.repeat(2)
                };

                let section = format!(
                    "{separator}[{}]{newline}{} = {value}{newline}",
                    dotted_key(table),
                    quote_key(key[0])
                );
                self.splice(source_text.len()..source_text.len(), &section)
            }
        }
    }

    /// Inserts a line at the start of the file, after any byte order mark.
    pub(crate) fn prepend_line(&mut self, line: &str) -> Result<(), ParseError> {
        let newline = self.newline();
        let start = if self.as_str().starts_with('\u{feff}') { '\u{feff}'.len_utf8() } else { 0 };
        self.splice(start..start, &format!("{line}{newline}"))
    }

    /// Appends a string to the array at `path`, creating the array if necessary.
    pub(crate) fn push(&mut self, path: &[&str], text: &str) -> Result<(), ParseError> {
        let quoted_value = quoted(text);
        let last_item_span = self.array(path).and_then(|array| array.iter().last()?.span());
        match last_item_span {
            Some(last_item_span) => {
                self.splice(last_item_span.end..last_item_span.end, &format!(", {quoted_value}"))
            }
            None => self.set(path, &format!("[{quoted_value}]")),
        }
    }

    /// Removes every occurrence of a string from the array at `path`.
    pub(crate) fn remove(&mut self, path: &[&str], text: &str) -> Result<(), ParseError> {
        while let Some(array) = self.array(path) {
            let Some(index) = array.iter().position(|value| value.as_str() == Some(text)) else { break };
            let spans: Vec<Range<usize>> = array.iter().filter_map(Value::span).collect();
            match (spans.get(index + 1), index.checked_sub(1)) {
                (Some(next), _) => self.splice(spans[index].start..next.start, "")?,
                (None, Some(before)) => self.splice(spans[before].end..spans[index].end, "")?,
                (None, None) => self.set(path, "[]")?,
            }
        }
        Ok(())
    }

    fn array(&self, path: &[&str]) -> Option<&Array> {
        self.get(path)?.as_array()
    }

    /// Finds the insertion point for a new key, starting from the deepest existing table on `path`.
    fn insertion_point(&self, path: &[&str]) -> InsertionPoint {
        let depth = (0..path.len()).rev().find(|n| self.get(&path[..*n]).is_some_and(Item::is_table_like));
        let deepest = depth.unwrap_or_default();
        let mut depth = deepest;

        loop {
            let relative_key = dotted_key(&path[depth..]);
            match self.get(&path[..depth]) {
                Some(Item::Value(Value::InlineTable(table))) => match (table.span(), table.is_dotted()) {
                    (Some(span), false) => {
                        return InsertionPoint::Inline {
                            end: span.end - 1,
                            is_empty: table.is_empty(),
                            key: relative_key,
                        };
                    }
                    _ => depth -= 1,
                },
                // Subtables of a table with a header may be defined anywhere in the file.
                Some(Item::Table(table)) if !table.is_dotted() => {
                    // The key goes into this table if it is its own, or if it continues a dotted key of the table.
                    let has_header = depth == 0 || !table.is_implicit();
                    if has_header && (depth < deepest || depth + 1 == path.len()) {
                        return self.end_of_table(table, &path[..depth], relative_key);
                    }
                    return InsertionPoint::Append;
                }
                _ if depth == 0 => return InsertionPoint::Append,
                _ => depth -= 1,
            }
        }
    }

    /// Returns the position after a table's last key, or after its header if it has none.
    fn end_of_table(&self, table: &toml_edit::Table, path: &[&str], key: String) -> InsertionPoint {
        let source_text = self.as_str();
        let entry_spans = table.iter().filter_map(|(key, item)| {
            let end = value_end(item)?;
            let start = table.key(key).and_then(toml_edit::Key::span).map_or(end, |span| span.start);
            Some((end, start))
        });
        let (end, start, extra_indent) = match (entry_spans.max(), table.span()) {
            (Some((end, start)), _) => (end, start, ""),
            (None, Some(header)) if !path.is_empty() => (header.end, header.start, "  "),
            _ => return InsertionPoint::Table { offset: 0, indent: String::new(), key },
        };

        let line_start = source_text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let mut indent: String =
            source_text[line_start..start].chars().take_while(|c| c.is_whitespace()).collect();
        if !indent.is_empty() {
            indent.push_str(extra_indent);
        }

        match source_text[end..].find('\n') {
            Some(newline) => InsertionPoint::Table { offset: end + newline + 1, indent, key },
            None => {
                // The file's last line has no newline, so add one before the key.
                InsertionPoint::Table {
                    offset: source_text.len(),
                    indent: format!("{}{indent}", self.newline()),
                    key,
                }
            }
        }
    }

    fn splice(&mut self, range: Range<usize>, replacement: &str) -> Result<(), ParseError> {
        let mut edited_text = self.as_str().to_owned();
        edited_text.replace_range(range, replacement);
        *self = Self::parse(edited_text)?;
        Ok(())
    }

    /// Returns the file's line ending, as used by its first line.
    fn newline(&self) -> &'static str {
        match self.as_str().find('\n') {
            Some(offset) if self.as_str()[..offset].ends_with('\r') => "\r\n",
            _ => "\n",
        }
    }
}

/// Returns the end offset of an item that is written within its table's own lines; `None` for a table with a
/// header.
fn value_end(item: &Item) -> Option<usize> {
    match item {
        Item::Value(value) => match (value.span(), value.as_inline_table()) {
            (Some(span), _) => Some(span.end),
            (None, Some(table)) => {
                table.iter().filter_map(|(_, value)| value.span()).map(|span| span.end).max()
            }
            _ => None,
        },
        Item::Table(table) if table.is_dotted() => table.iter().filter_map(|(_, item)| value_end(item)).max(),
        _ => None,
    }
}

fn line_number(text: &str, offset: usize) -> u32 {
    let preceding_lines = text.get(..offset).unwrap_or(text).matches('\n').count();
    u32::try_from(preceding_lines + 1).unwrap_or(u32::MAX)
}

/// Joins keys with dots, quoting those that need it.
pub(crate) fn dotted_key(path: &[&str]) -> String {
    path.iter().map(|key| quote_key(key)).collect::<Vec<_>>().join(".")
}

/// Formats a string as a TOML value. JSON's escapes are valid in TOML.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn quote_key(key: &str) -> String {
    let is_bare = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    if !key.is_empty() && key.chars().all(is_bare) { key.to_owned() } else { quoted(key) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(text: &str, path: &str, value: &str) -> String {
        let mut text = TomlText::parse(text).unwrap();
        text.set(&path.split('/').collect::<Vec<_>>(), value).unwrap();
        text.as_str().to_owned()
    }

    #[test]
    fn replaces_a_value_in_place() {
        let toml_source = "# top\r\n[a.\"b.c\"]\r\n\tx = 'old' # why\r\ny = 1";
        assert_eq!(set(toml_source, "a/b.c/x", "\"new\""), toml_source.replace("'old'", "\"new\""));
    }

    #[test]
    fn inserts_a_key_after_the_last_one_of_its_table() {
        let toml_source = "[a]\n  x = 1 # one\n\n  [a.b]\n    y = [\n 1,\n ]\n\n[c]\n";
        assert_eq!(set(toml_source, "a/z", "2"), toml_source.replace("# one\n", "# one\n  z = 2\n"));
        assert_eq!(set(toml_source, "a/b/z", "2"), toml_source.replace("]\n\n[c]", "]\n    z = 2\n\n[c]"));
        assert_eq!(set(toml_source, "c/z", "2"), format!("{toml_source}z = 2\n"));
        assert_eq!(set("[c]", "c/z", "2"), "[c]\nz = 2\n");
        assert_eq!(
            set("[a]\n  [a.b]\n    [a.b.c]\n", "a/b/z", "2"),
            "[a]\n  [a.b]\n    z = 2\n    [a.b.c]\n"
        );
        assert_eq!(set("x = 1\n[c]\n", "z", "2"), "x = 1\nz = 2\n[c]\n");
        assert_eq!(set("[c]\n", "z", "2"), "z = 2\n[c]\n");
    }

    #[test]
    fn appends_a_new_table_at_the_end() {
        assert_eq!(set("", "a/b.c/x", "1"), "[a.\"b.c\"]\nx = 1\n");
        assert_eq!(set("[a.b]\r\ny = 1", "a/c/x", "1"), "[a.b]\r\ny = 1\r\n\r\n[a.c]\r\nx = 1\r\n");
        assert_eq!(set("[a.b]\ny = 1\n", "a/x", "1"), "[a.b]\ny = 1\n\n[a]\nx = 1\n");
    }

    #[test]
    fn keeps_dotted_and_inline_styles() {
        assert_eq!(set("[a]\nb.c.d = 1\n", "a/b/c/x", "1"), "[a]\nb.c.d = 1\nb.c.x = 1\n");
        assert_eq!(set("[a]\nb.c.d = 1\n", "a/b/e/x", "1"), "[a]\nb.c.d = 1\nb.e.x = 1\n");
        assert_eq!(set("a = { b = { c = 1 } }\n", "a/b/x", "1"), "a = { b = { c = 1, x = 1 } }\n");
        assert_eq!(set("a = {}\n", "a/b/x", "1"), "a = { b.x = 1 }\n");
        assert_eq!(set("a.b = 1\n", "a/c/x", "1"), "a.b = 1\na.c.x = 1\n");
    }

    #[test]
    fn removes_and_appends_array_items_in_place() {
        let remove_item = |text: &str, removed: &str| {
            let mut text = TomlText::parse(text).unwrap();
            text.remove(&["l"], removed).unwrap();
            text.as_str().to_owned()
        };
        assert_eq!(remove_item("l = [\"a\", \"cri\"] # x\n", "cri"), "l = [\"a\"] # x\n");
        assert_eq!(remove_item("l = [\n  'cri',\n  'b', # B\n]\n", "cri"), "l = [\n  'b', # B\n]\n");
        assert_eq!(remove_item("l = ['cri', 'cri']\n", "cri"), "l = []\n");

        let mut text = TomlText::parse("l = ['a', # A\n]\nm = []\n").unwrap();
        text.push(&["l"], "b").unwrap();
        text.push(&["m"], "b").unwrap();
        assert_eq!(text.as_str(), "l = ['a', \"b\", # A\n]\nm = [\"b\"]\n");
    }

    #[test]
    fn reports_the_line_of_a_syntax_error() {
        assert_eq!(TomlText::parse("a = 1\nb = = 2\n").unwrap_err().line, 2);
    }
}
