//! Adds keys and Helm parameters to a file.

use cli::Error;
use yaml::edit::Node;

use crate::edit::Editor;
use crate::path::{LookupError, Path, Step};
use crate::scope::Scope;

impl Editor<'_, '_> {
    /// Adds a value to the Helm values of a manifest: as a parameter if it has any, since they override the rest.
    pub(crate) fn create_in_scope(
        &mut self,
        root: &Node,
        scope: &Scope,
        path: &Path,
        text: &str,
    ) -> cli::Result<()> {
        if let Some(last) = scope.parameters.as_ref().and_then(|(_, list)| list.items().last()) {
            // The Application's schema is case-sensitive. Argo CD Image Updater writes its own files in lower case.
            let force_key = if root.get("kind").is_some() { "forceString" } else { "forcestring" };
            return self.create_parameter(last, force_key, path, text);
        }

        let Some((base, _)) = &scope.values else {
            return Err(Error::invalid(
                self.error_context(),
                format!("{path}: the source has no values to add it to"),
            ));
        };
        self.create(Some(root), &base.concat(path), text)
    }

    /// Adds a missing key at the end of its parent mapping. `root` is `None` if the file has no document.
    pub(crate) fn create(&mut self, root: Option<&Node>, path: &Path, text: &str) -> cli::Result<()> {
        let context = self.error_context();
        let reject = |reason: &str| Err(Error::invalid(&context, format!("{path}: {reason}")));
        let Some(root) = root.filter(|root| !root.is_null()) else {
            return self.create_in_empty_file(path, text);
        };
        let (depth, parent) = match path.find(root) {
            Ok(node) => return self.set_string(path, node, text),
            Err(LookupError::Missing(depth, parent)) => (depth, parent),
            Err(LookupError::Uneditable(reason)) => return reject(&reason),
        };

        let Some(keys) = mapping_keys(&path.0[depth..]) else {
            return reject("list items cannot be created");
        };
        if keys.len() > 1 && parent.get("<<").is_some() {
            return reject("a new mapping could hide one of the merge key (<<): add the key by hand");
        }
        if self.stream.text[parent.range.clone()].starts_with('{') || parent.is_null() {
            self.insert_flow_entry(parent, &keys, path, text);
            return Ok(());
        }

        let Some((first_key, _)) = parent.entries().first() else {
            return reject("no mapping to add the key to");
        };
        let line = self.stream.line_range(first_key.line);
        let indent = &self.stream.text[line.start..first_key.range.start.max(line.start)];
        if !indent.chars().all(|letter| letter == ' ' || letter == '-') {
            return reject("the mapping starts in the middle of a line: add the key by hand");
        }

        let lines = nested_key_lines(indent.len(), &keys, text);
        self.insert_lines(parent, &lines, lines.len(), path, text);
        Ok(())
    }

    /// Adds the first key to a file that holds nothing but comments.
    fn create_in_empty_file(&mut self, path: &Path, text: &str) -> cli::Result<()> {
        let Some(keys) = mapping_keys(&path.0) else {
            return Err(Error::invalid(
                self.error_context(),
                format!("{path}: list items cannot be created"),
            ));
        };

        let existing_text = self.stream.text;
        let missing_newline = if existing_text.is_empty() || existing_text.ends_with('\n') {
            ""
        } else {
            self.stream.line_ending()
        };

        let lines = nested_key_lines(0, &keys, text);
        let added_text = lines.join(self.stream.line_ending());
        self.edits.replace(
            existing_text.len()..existing_text.len(),
            format!("{missing_newline}{added_text}{}", self.stream.line_ending()),
        );

        let line = self.stream.line_count() + u32::try_from(lines.len()).unwrap_or(u32::MAX);
        self.record_creation(line, path, text);
        Ok(())
    }

    /// Adds a key to a flow mapping (in braces) or to an empty value.
    fn insert_flow_entry(&mut self, parent: &Node, keys: &[&str], path: &Path, text: &str) {
        let is_json = self.stream.text.trim_start().starts_with('{');
        let mut entry_text = String::new();
        for key in keys.iter().rev() {
            let value = if entry_text.is_empty() {
                yaml::edit::double_quote(text)
            } else {
                format!("{{{entry_text}}}")
            };
            let key = if is_json { yaml::edit::double_quote(key) } else { format_key(key) };
            entry_text = format!("{key}: {value}");
        }

        if let Some((key, value)) = parent.entries().last() {
            let end = key.range.end.max(value.range.end);
            self.edits.replace(end..end, format!(", {entry_text}"));
            self.record_creation(self.stream.line_at(end), path, text);
        } else {
            let separator = if parent.range.is_empty() { " " } else { "" };
            self.edits.replace(parent.range.clone(), format!("{separator}{{{entry_text}}}"));
            self.record_creation(parent.line, path, text);
        }
    }

    /// Adds a Helm parameter after the last one that Argo CD passes to Helm.
    fn create_parameter(&mut self, last: &Node, force_key: &str, path: &Path, text: &str) -> cli::Result<()> {
        let line = self.stream.line_range(last.line).start;
        let dash = &self.stream.text[line..last.range.start.max(line)];
        if dash.trim() != "-" {
            let reason = format!("{path}: the parameters are on one line, in brackets: add it by hand");
            return Err(Error::invalid(self.error_context(), reason));
        }

        let indent = " ".repeat(dash.len());
        let lines = [
            format!("{dash}name: {}", yaml::edit::double_quote(&path.to_string())),
            format!("{indent}value: {}", yaml::edit::double_quote(text)),
            format!("{indent}{force_key}: true"),
        ];
        self.insert_lines(last, &lines, 2, path, text);
        Ok(())
    }

    /// Inserts lines after a node. The new value is on the inserted line `value_line`, counted from 1.
    fn insert_lines(&mut self, after: &Node, lines: &[String], value_line: usize, path: &Path, text: &str) {
        let end = self.stream.line_at(after.range.end.saturating_sub(1).max(after.range.start));
        self.edits.add_lines(end, &lines.join("\n"));
        self.record_creation(end + u32::try_from(value_line).unwrap_or(u32::MAX), path, text);
    }

    fn record_creation(&mut self, line: u32, path: &Path, text: &str) {
        self.record(line, path, None, text);
    }
}

/// Returns the keys of the steps, or `None` if any step selects a list item.
fn mapping_keys(steps: &[Step]) -> Option<Vec<&str>> {
    steps.iter().map(|step| if let Step::Key(key) = step { Some(key.as_str()) } else { None }).collect()
}

/// Renders nested keys as lines of block YAML, with `text` as the value of the innermost.
fn nested_key_lines(indent: usize, keys: &[&str], text: &str) -> Vec<String> {
    let line = |(depth, key): (usize, &&str)| {
        let value = if depth + 1 == keys.len() {
            format!(" {}", yaml::edit::double_quote(text))
        } else {
            String::new()
        };
        format!("{}{}:{value}", " ".repeat(indent + 2 * depth), format_key(key))
    };
    keys.iter().enumerate().map(line).collect()
}

/// Formats a key for YAML, in quotes if necessary.
fn format_key(key: &str) -> String {
    let is_plain = key.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-./".contains(letter))
        && key.starts_with(|letter: char| letter.is_ascii_alphabetic());
    if is_plain { key.to_owned() } else { yaml::edit::double_quote(key) }
}
