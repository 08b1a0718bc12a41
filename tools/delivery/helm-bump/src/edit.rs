//! Applies the requested value edits to one file.

use cli::{Context, Error};
use delivery_records::ChartValue;
use oci::Reference;
use yaml_edit::{Edits, Node, Stream, Style, Value};

use crate::image::{self, LocatedNode, MarkerField, ReferenceLayout};
use crate::path::{LookupError, Path, Step, escape_key};
use crate::{readers, unset};

/// A value of `--set` or `--set-literal`.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) path: Path,
    pub(crate) new_value: String,
    /// Whether the text is accepted even if it looks incomplete.
    pub(crate) is_literal: bool,
}

impl Assignment {
    /// Refuses a text that is the likely result of an unset variable. `old` is the value that it replaces.
    pub(crate) fn check(&self, old: Option<&str>) -> cli::Result<()> {
        let Self { path, new_value, is_literal } = self;
        let reason = match new_value.trim() {
            _ if *is_literal => return Ok(()),
            "" => "the value is empty".to_owned(),
            _ if unset::lacks_part(path, old, new_value) => format!("`{new_value}` is incomplete"),
            _ => return Ok(()),
        };
        Err(Error::invalid(format!("reading --set {path}"), format!("{reason}: is a variable unset?"))
            .hint(format!("if you mean it, use --set-literal {path}={new_value}")))
    }
}

/// The requested edits of values files.
#[derive(Clone, Debug, Default)]
pub(crate) struct ValueEdits {
    pub(crate) assignments: Vec<Assignment>,
    pub(crate) images: Vec<Reference>,
    /// Flux image policies, each with the image to set.
    pub(crate) policies: Vec<(String, Reference)>,
    /// Whether to change every occurrence of an image, instead of requiring exactly one.
    pub(crate) all_occurrences: bool,
    /// Whether to create missing keys.
    pub(crate) create_missing: bool,
}

/// One flag for each requested edit, set once it has matched in some file.
#[derive(Clone, Debug, Default)]
pub(crate) struct MatchedEdits {
    pub(crate) assignments: Vec<bool>,
    pub(crate) images: Vec<bool>,
    pub(crate) policies: Vec<bool>,
}

impl MatchedEdits {
    /// Starts with every edit unmatched.
    pub(crate) fn new(edits: &ValueEdits) -> Self {
        Self {
            assignments: vec![false; edits.assignments.len()],
            images: vec![false; edits.images.len()],
            policies: vec![false; edits.policies.len()],
        }
    }
}

/// Collects the edits of one file.
pub(crate) struct Editor<'s, 't> {
    file: &'s str,
    stream: &'s Stream<'t>,
    edits: Edits<'s, 't>,
    changed_values: Vec<ChartValue>,
    /// The offsets of the values that this run empties.
    cleared_offsets: Vec<usize>,
}

impl<'s, 't> Editor<'s, 't> {
    pub(crate) fn new(file: &'s str, stream: &'s Stream<'t>) -> Self {
        Self {
            file,
            stream,
            edits: Edits::new(stream),
            changed_values: Vec::new(),
            cleared_offsets: Vec::new(),
        }
    }

    fn error_context(&self) -> String {
        format!("editing {}", self.file)
    }

    /// Sets a value to a string. A value that every YAML parser already reads as this string is left alone.
    pub(crate) fn set_string(&mut self, path: &Path, node: &Node, text: &str) -> cli::Result<()> {
        let edits_before = self.edits.len();
        if self.is_json_literal(node) {
            self.edits.replace(node.range.clone(), yaml_edit::double_quote(text));
        } else {
            self.edits.set_text(node, text).context(self.error_context())?;
        }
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
            self.changed_values.push(ChartValue {
                file: self.file.to_owned(),
                line: node.line,
                field: path.to_string(),
                before: node.text().map(str::to_owned),
                after: text.to_owned(),
            });
        }
    }

    /// Applies the edits that match in this file, and marks them in `matched`.
    pub(crate) fn apply(&mut self, edits: &ValueEdits, matched: &mut MatchedEdits) -> cli::Result<()> {
        for (index, assignment) in edits.assignments.iter().enumerate() {
            matched.assignments[index] |= self.apply_assignment(assignment)?;
        }
        for (index, image) in edits.images.iter().enumerate() {
            matched.images[index] |= self.set_image(image, edits.all_occurrences)?;
        }
        for (index, (policy, image)) in edits.policies.iter().enumerate() {
            matched.policies[index] |= self.set_policy_values(policy, image)?;
        }
        Ok(())
    }

    fn apply_assignment(&mut self, assignment: &Assignment) -> cli::Result<bool> {
        let Assignment { path, new_value, .. } = assignment;
        // Helm reads numbers as floats, and renders 20260131 as 2.0260131e+07.
        let is_long_version =
            unset::is_version_key(path) && new_value.len() > 6 && new_value.parse::<u64>().is_ok();
        let mut is_matched = false;
        for document in &self.stream.documents {
            let node = match find_helm_parameter(&document.root, path) {
                Some(node) => Ok(node),
                None => path.find(&document.root),
            };
            match node {
                Ok(node) => {
                    assignment.check(node.text())?;
                    if new_value.is_empty() {
                        self.cleared_offsets.push(node.range.start);
                    }
                    let is_text = || serde_json::from_str::<serde_json::Value>(new_value).is_err();
                    if is_long_version || self.is_json_literal(node) && is_text() {
                        self.set_string(path, node, new_value)?;
                    } else {
                        let edits_before = self.edits.len();
                        self.edits
                            .set_preserving_type(node, new_value)
                            .context(format!("editing {}: {path}", self.file))?;
                        self.record_change(path, node, new_value, edits_before);
                    }
                    is_matched = true;
                }
                Err(LookupError::Missing(..)) => {}
                Err(LookupError::Uneditable(reason)) => {
                    return Err(Error::invalid(self.error_context(), format!("{path}: {reason}")));
                }
            }
        }
        Ok(is_matched)
    }

    /// Adds a missing key at the end of its parent mapping.
    pub(crate) fn create(&mut self, path: &Path, text: &str) -> cli::Result<()> {
        let reject =
            |reason: &str| Err(Error::invalid(format!("editing {}", self.file), format!("{path}: {reason}")));
        let Some(document) = self.stream.documents.first().filter(|document| !document.root.is_null()) else {
            return self.create_in_empty_file(path, text);
        };
        if let Some(last_parameter) = helm_parameters(&document.root).flat_map(Node::items).last() {
            return self.create_parameter(last_parameter, path, text);
        }
        if let Some(kind) = readers::rejects_top_level_key(&document.root, path) {
            return reject(&format!("the kind {kind} has no such key: give the full path, from spec on"));
        }
        let Err(LookupError::Missing(depth, parent)) = path.find(&document.root) else { return Ok(()) };
        let Some(keys) = mapping_keys(&path.0[depth..]) else {
            return reject("list items cannot be created");
        };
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
                yaml_edit::double_quote(text)
            } else {
                format!("{{{entry_text}}}")
            };
            let key = if is_json { yaml_edit::double_quote(key) } else { format_key(key) };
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
    fn create_parameter(&mut self, last: &Node, path: &Path, text: &str) -> cli::Result<()> {
        let line = self.stream.line_range(last.line).start;
        let dash = &self.stream.text[line..last.range.start.max(line)];
        if dash.trim() != "-" {
            let reason = format!("{path}: the parameters are on one line, in brackets: add it by hand");
            return Err(Error::invalid(self.error_context(), reason));
        }
        let indent = " ".repeat(dash.len());
        let lines = [
            format!("{dash}name: {}", yaml_edit::double_quote(&path.to_string())),
            format!("{indent}value: {}", yaml_edit::double_quote(text)),
            format!("{indent}forcestring: true"),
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

    /// Records a newly created value.
    fn record_creation(&mut self, line: u32, path: &Path, text: &str) {
        self.changed_values.push(ChartValue {
            file: self.file.to_owned(),
            line,
            field: path.to_string(),
            before: None,
            after: text.to_owned(),
        });
    }

    fn set_image(&mut self, image: &Reference, all_occurrences: bool) -> cli::Result<bool> {
        let roots = self.stream.documents.iter().map(|document| &document.root);
        let occurrences: Vec<_> = roots.flat_map(|root| image::find_occurrences(root, image)).collect();
        if occurrences.len() > 1 && !all_occurrences {
            let paths: Vec<_> =
                occurrences.iter().map(|occurrence| occurrence.version_path().to_string()).collect();
            let reason =
                format!("ambiguous: {} has {} in {} places", self.file, image_name(image), paths.len());
            return Err(Error::invalid("looking for the image", reason)
                .hint(format!("use --all for all, or --set for one of them: {}", paths.join(", "))));
        }
        for occurrence in &occurrences {
            match &occurrence.layout {
                ReferenceLayout::Combined(node) => {
                    self.set_string(&occurrence.path, node, &with_new_version(node, image))?;
                }
                ReferenceLayout::Split { tag, digest } => {
                    self.set_tag_and_digest(tag.as_ref(), digest.as_ref(), image)?;
                }
            }
        }
        Ok(!occurrences.is_empty())
    }

    fn set_tag_and_digest(
        &mut self,
        tag: Option<&LocatedNode>,
        digest: Option<&LocatedNode>,
        image: &Reference,
    ) -> cli::Result<()> {
        let is_pinned = digest.is_some_and(|(_, node)| {
            node.text().is_some_and(|text| !text.is_empty())
                && !self.cleared_offsets.contains(&node.range.start)
        });
        match (digest, image.digest.as_ref().map(ToString::to_string)) {
            (Some((path, node)), Some(digest)) => self.set_string(path, node, &digest)?,
            // A digest overrides the tag, so the old image would keep running.
            (Some((path, node)), None) if is_pinned => {
                let reason =
                    format!("line {}: {path} pins the old image, so a new tag has no effect", node.line);
                return Err(Error::invalid(self.error_context(), reason).hint(format!(
                    "give the new digest with --image {image}@sha256:…, or clear it with --set-literal {path}="
                )));
            }
            (None, Some(digest)) => {
                let Some((path, node)) = tag else { return Ok(()) };
                // Templates join the name and this value with `:`, so the digest can be appended to the tag.
                let version = format!("{}@{digest}", image.tag.as_deref().unwrap_or("latest"));
                return self.set_string(path, node, &version);
            }
            _ => {}
        }
        match (tag, &image.tag) {
            (Some((path, node)), Some(tag)) => self.set_string(path, node, tag),
            _ => Ok(()),
        }
    }

    fn set_policy_values(&mut self, policy: &str, image: &Reference) -> cli::Result<bool> {
        let mut is_matched = false;
        for document in &self.stream.documents {
            for (path, node, part) in image::find_marked(self.stream, &document.root, policy) {
                let new_value = match part {
                    MarkerField::Reference => image.to_string(),
                    MarkerField::Name => image_name(image),
                    MarkerField::Tag => image.tag.clone().ok_or_else(|| {
                        Error::invalid(
                            self.error_context(),
                            format!("{path} needs a tag, and {image} has none"),
                        )
                    })?,
                    MarkerField::Digest => image.digest.as_ref().map(ToString::to_string).unwrap_or_default(),
                };
                self.set_string(&path, node, &new_value)?;
                is_matched = true;
            }
        }
        Ok(is_matched)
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

/// Returns an image's full name, without tag and digest.
pub(crate) fn image_name(image: &Reference) -> String {
    let untagged_image = Reference { tag: None, digest: None, ..image.clone() };
    untagged_image.to_string()
}

/// Returns the image reference in `node` with the tag and digest of `image`; the name keeps its spelling.
fn with_new_version(node: &Node, image: &Reference) -> String {
    let old_reference = node.text().unwrap_or_default();
    let (untagged_name, ..) = Reference::split(old_reference);
    let tag = image.tag.as_ref().map(|tag| format!(":{tag}")).unwrap_or_default();
    let digest = image.digest.as_ref().map(|digest| format!("@{digest}")).unwrap_or_default();
    format!("{untagged_name}{tag}{digest}")
}

/// Returns the lists of parameters that Argo CD passes to Helm, in `.argocd-source-*.yaml` or an Application.
fn helm_parameters(root: &Node) -> impl Iterator<Item = &Node> {
    [["helm"].as_slice(), &["spec", "source", "helm"]]
        .into_iter()
        .filter_map(|path| root.get_path(path)?.get("parameters"))
}

/// Returns the value of the Helm parameter whose name is `path`.
fn find_helm_parameter<'n>(root: &'n Node, path: &Path) -> Option<&'n Node> {
    let name = path.to_string();
    let mut items = helm_parameters(root).flat_map(Node::items);
    items.find(|item| item.get("name").and_then(Node::text) == Some(&name))?.get("value")
}

/// Returns the keys of the steps, or `None` if any step selects a list item.
fn mapping_keys(steps: &[Step]) -> Option<Vec<&str>> {
    steps.iter().map(|step| if let Step::Key(key) = step { Some(key.as_str()) } else { None }).collect()
}

/// Renders nested keys as lines of block YAML, with `text` as the value of the innermost.
fn nested_key_lines(indent: usize, keys: &[&str], text: &str) -> Vec<String> {
    let line = |(depth, key): (usize, &&str)| {
        let value = if depth + 1 == keys.len() {
            format!(" {}", yaml_edit::double_quote(text))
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
    if is_plain { key.to_owned() } else { yaml_edit::double_quote(key) }
}

/// Describes the content of a node in which a key was not found, for the error message.
pub(crate) fn describe_content(node: &Node) -> String {
    match &node.value {
        Value::Map(entries) if !entries.is_empty() => {
            let keys: Vec<_> =
                entries.iter().filter_map(|(key, _)| key.text()).take(12).map(escape_key).collect();
            format!("there are: {}", keys.join(", "))
        }
        Value::List(items) => format!("it is a list of {}", items.len()),
        Value::Scalar(_, Style::Block) => "it is a text of several lines".to_owned(),
        _ => "it has no keys".to_owned(),
    }
}
