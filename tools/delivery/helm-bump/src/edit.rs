//! Collects the edits of one file, with a record of each changed value.

use cli::Context;
use delivery_records::ChartValue;
use yaml::edit::{Edits, Node, Stream, Style, Value};

use crate::path::Path;

/// A batch of edits to one file.
pub(crate) struct Editor<'s, 't> {
    file: &'s str,
    pub(crate) stream: &'s Stream<'t>,
    pub(crate) edits: Edits<'s, 't>,
    changed_values: Vec<ChartValue>,
}

impl<'s, 't> Editor<'s, 't> {
    pub(crate) fn new(file: &'s str, stream: &'s Stream<'t>) -> Self {
        Self { file, stream, edits: Edits::new(stream), changed_values: Vec::new() }
    }

    pub(crate) fn error_context(&self) -> String {
        format!("editing {}", self.file)
    }

    /// Sets a value to a string. A value that every YAML parser already reads as this string is left alone.
    pub(crate) fn set_string(&mut self, path: &Path, node: &Node, text: &str) -> cli::Result<()> {
        let edits_before = self.edits.len();
        if self.is_json_literal(node) {
            self.edits.replace(node.range.clone(), yaml::edit::double_quote(text));
        } else {
            self.edits.set_text(node, text).context(self.error_context())?;
        }
        self.record_change(path, node, text, edits_before);
        Ok(())
    }

    /// Sets a value, and keeps a number a number and a boolean a boolean.
    pub(crate) fn set_preserving_type(&mut self, path: &Path, node: &Node, text: &str) -> cli::Result<()> {
        if self.is_json_literal(node) && serde_json::from_str::<serde_json::Value>(text).is_err() {
            return self.set_string(path, node, text);
        }
        let edits_before = self.edits.len();
        self.edits.set_preserving_type(node, text).context(format!("editing {}: {path}", self.file))?;
        self.record_change(path, node, text, edits_before);
        Ok(())
    }

    /// Whether this is a number, boolean or null of a JSON file, where a text always needs quotes.
    fn is_json_literal(&self, node: &Node) -> bool {
        matches!(node.value, Value::Scalar(_, Style::Plain))
            && serde_json::from_str::<serde_json::Value>(self.stream.text).is_ok()
    }

    fn record_change(&mut self, path: &Path, node: &Node, text: &str, edits_before: usize) {
        if self.edits.len() > edits_before {
            self.record(node.line, path, node.text(), text);
        }
    }

    pub(crate) fn record(&mut self, line: u32, path: &Path, before: Option<&str>, after: &str) {
        self.changed_values.push(ChartValue {
            file: self.file.to_owned(),
            line,
            field: path.to_string(),
            before: before.map(str::to_owned),
            after: after.to_owned(),
            verified: false,
        });
    }

    /// Returns the edited text, and a record of each changed value.
    pub(crate) fn finish(self) -> cli::Result<(String, Vec<ChartValue>)> {
        // An unchanged file need not be parsed again.
        if self.edits.is_empty() {
            return Ok((self.stream.text.to_owned(), self.changed_values));
        }
        let context = self.error_context();
        Ok((self.edits.apply().context(context)?, self.changed_values))
    }
}
