//! What is wanted of a file, and the file with it.

use cli::{Context, Error};
use delivery_records::ChartValue;
use oci::Reference;
use yaml_edit::{Edits, Node, Stream, Style, Value};

use crate::image::{self, At, Kind, Part};
use crate::path::{Lost, Path, Step, escaped};
use crate::{readers, unset};

/// A value of `--set` or `--set-literal`.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    pub(crate) path: Path,
    pub(crate) text: String,
    /// Whether the text is meant as it is, however incomplete it looks.
    pub(crate) is_literal: bool,
}

impl Assignment {
    /// Refuses a text that is the likely result of an unset variable. `old` is the value that it replaces.
    pub(crate) fn check(&self, old: Option<&str>) -> cli::Result<()> {
        let Self { path, text, is_literal } = self;
        let why = match text.trim() {
            _ if *is_literal => return Ok(()),
            "" => "the value is empty".to_owned(),
            _ if unset::lacks_part(path, old, text) => format!("`{text}` is incomplete"),
            _ => return Ok(()),
        };
        Err(Error::invalid(format!("reading --set {path}"), format!("{why}: is a variable unset?"))
            .hint(format!("if you mean it, use --set-literal {path}={text}")))
    }
}

/// All that is wanted of files that hold values.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wishes {
    pub(crate) sets: Vec<Assignment>,
    pub(crate) images: Vec<Reference>,
    /// Policies of Flux, and the image each of them has chosen.
    pub(crate) policies: Vec<(String, Reference)>,
    /// Every place of an image, not the only one.
    pub(crate) all: bool,
    /// Keys that are missing are made.
    pub(crate) create: bool,
}

/// Which wishes a file could fulfil; those that none could are told.
#[derive(Clone, Debug, Default)]
pub(crate) struct Found {
    pub(crate) sets: Vec<bool>,
    pub(crate) images: Vec<bool>,
    pub(crate) policies: Vec<bool>,
}

impl Found {
    /// Starts with every edit unmatched.
    pub(crate) fn new(wishes: &Wishes) -> Self {
        Self {
            sets: vec![false; wishes.sets.len()],
            images: vec![false; wishes.images.len()],
            policies: vec![false; wishes.policies.len()],
        }
    }
}

/// One file, being edited.
pub(crate) struct Editor<'s, 't> {
    file: &'s str,
    stream: &'s Stream<'t>,
    edits: Edits<'s, 't>,
    values: Vec<ChartValue>,
    /// The offsets of the values that this run empties.
    cleared: Vec<usize>,
}

impl<'s, 't> Editor<'s, 't> {
    pub(crate) fn new(file: &'s str, stream: &'s Stream<'t>) -> Self {
        Self { file, stream, edits: Edits::new(stream), values: Vec::new(), cleared: Vec::new() }
    }

    fn doing(&self) -> String {
        format!("editing {}", self.file)
    }

    /// Gives a version another text. What every reader takes for this text already stays.
    pub(crate) fn put(&mut self, path: &Path, node: &Node, text: &str) -> cli::Result<()> {
        let before = self.edits.len();
        if self.is_json_literal(node) {
            self.edits.replace(node.range.clone(), yaml_edit::double_quote(text));
        } else {
            self.edits.set_text(node, text).context(self.doing())?;
        }
        self.note(path, node, text, before);
        Ok(())
    }

    /// Whether this is a number, boolean or null of a JSON file, where a text always needs quotes.
    fn is_json_literal(&self, node: &Node) -> bool {
        matches!(node.value, Value::Scalar(_, Style::Plain))
            && serde_json::from_str::<serde_json::Value>(self.stream.text).is_ok()
    }

    fn note(&mut self, path: &Path, node: &Node, text: &str, before: usize) {
        if self.edits.len() > before {
            self.values.push(ChartValue {
                file: self.file.to_owned(),
                line: node.line,
                field: path.to_string(),
                before: node.text().map(str::to_owned),
                after: text.to_owned(),
            });
        }
    }

    /// Fulfils what this file can, and notes it.
    pub(crate) fn fulfil(&mut self, wishes: &Wishes, found: &mut Found) -> cli::Result<()> {
        for (number, assignment) in wishes.sets.iter().enumerate() {
            found.sets[number] |= self.set(assignment)?;
        }
        for (number, image) in wishes.images.iter().enumerate() {
            found.images[number] |= self.image(image, wishes.all)?;
        }
        for (number, (policy, image)) in wishes.policies.iter().enumerate() {
            found.policies[number] |= self.policy(policy, image)?;
        }
        Ok(())
    }

    fn set(&mut self, assignment: &Assignment) -> cli::Result<bool> {
        let Assignment { path, text, .. } = assignment;
        // Helm reads numbers as floats, and renders 20260131 as 2.0260131e+07.
        let is_long_version = unset::is_version_key(path) && text.len() > 6 && text.parse::<u64>().is_ok();
        let mut there = false;
        for document in &self.stream.documents {
            let node = match parameter(&document.root, path) {
                Some(node) => Ok(node),
                None => path.find(&document.root),
            };
            match node {
                Ok(node) => {
                    assignment.check(node.text())?;
                    if text.is_empty() {
                        self.cleared.push(node.range.start);
                    }
                    let is_text = || serde_json::from_str::<serde_json::Value>(text).is_err();
                    if is_long_version || self.is_json_literal(node) && is_text() {
                        self.put(path, node, text)?;
                    } else {
                        let before = self.edits.len();
                        self.edits
                            .set_preserving_type(node, text)
                            .context(format!("editing {}: {path}", self.file))?;
                        self.note(path, node, text, before);
                    }
                    there = true;
                }
                Err(Lost::Missing(..)) => {}
                Err(Lost::Barred(why)) => return Err(Error::invalid(self.doing(), format!("{path}: {why}"))),
            }
        }
        Ok(there)
    }

    /// Adds a key that is missing to the mapping it belongs to, the last one of it.
    pub(crate) fn create(&mut self, path: &Path, text: &str) -> cli::Result<()> {
        let refuse =
            |why: &str| Err(Error::invalid(format!("editing {}", self.file), format!("{path}: {why}")));
        let Some(document) = self.stream.documents.first().filter(|it| !it.root.is_null()) else {
            return self.begin(path, text);
        };
        if let Some(last) = parameters(&document.root).flat_map(Node::items).last() {
            return self.create_parameter(last, path, text);
        }
        if let Some(kind) = readers::rejects_top_level_key(&document.root, path) {
            return refuse(&format!("the kind {kind} has no such key: give the full path, from spec on"));
        }
        let Err(Lost::Missing(depth, parent)) = path.find(&document.root) else { return Ok(()) };
        let Some(keys) = keys(&path.0[depth..]) else { return refuse("list items cannot be created") };
        if self.stream.text[parent.range.clone()].starts_with('{') || parent.is_null() {
            self.insert(parent, &keys, path, text);
            return Ok(());
        }
        let Some((first, _)) = parent.entries().first() else {
            return refuse("no mapping to add the key to");
        };
        let line = self.stream.line_range(first.line);
        let indent = &self.stream.text[line.start..first.range.start.max(line.start)];
        if !indent.chars().all(|letter| letter == ' ' || letter == '-') {
            return refuse("the mapping starts in the middle of a line: add the key by hand");
        }
        let lines = block(indent.len(), &keys, text);
        self.add(parent, &lines, lines.len(), path, text);
        Ok(())
    }

    /// Adds the first key to a file that holds nothing but comments.
    fn begin(&mut self, path: &Path, text: &str) -> cli::Result<()> {
        let Some(keys) = keys(&path.0) else {
            return Err(Error::invalid(self.doing(), format!("{path}: list items cannot be created")));
        };
        let old = self.stream.text;
        let end = if old.is_empty() || old.ends_with('\n') { "" } else { self.stream.line_ending() };
        let lines = block(0, &keys, text);
        let new = lines.join(self.stream.line_ending());
        self.edits.replace(old.len()..old.len(), format!("{end}{new}{}", self.stream.line_ending()));
        let line = self.stream.line_count() + u32::try_from(lines.len()).unwrap_or(u32::MAX);
        self.made(line, path, text);
        Ok(())
    }

    /// Adds a key to a mapping in braces, or to one of which nothing is written yet.
    fn insert(&mut self, parent: &Node, keys: &[&str], path: &Path, text: &str) {
        let is_json = self.stream.text.trim_start().starts_with('{');
        let mut pair = String::new();
        for key in keys.iter().rev() {
            let value = if pair.is_empty() { yaml_edit::double_quote(text) } else { format!("{{{pair}}}") };
            let key = if is_json { yaml_edit::double_quote(key) } else { written(key) };
            pair = format!("{key}: {value}");
        }
        if let Some((key, value)) = parent.entries().last() {
            let end = key.range.end.max(value.range.end);
            self.edits.replace(end..end, format!(", {pair}"));
            self.made(self.stream.line_at(end), path, text);
        } else {
            let blank = if parent.range.is_empty() { " " } else { "" };
            self.edits.replace(parent.range.clone(), format!("{blank}{{{pair}}}"));
            self.made(parent.line, path, text);
        }
    }

    /// Adds a parameter of Helm's behind the last one that Argo CD hands on.
    fn create_parameter(&mut self, last: &Node, path: &Path, text: &str) -> cli::Result<()> {
        let line = self.stream.line_range(last.line).start;
        let dash = &self.stream.text[line..last.range.start.max(line)];
        if dash.trim() != "-" {
            let why = format!("{path}: the parameters are on one line, in brackets: add it by hand");
            return Err(Error::invalid(self.doing(), why));
        }
        let indent = " ".repeat(dash.len());
        let lines = [
            format!("{dash}name: {}", yaml_edit::double_quote(&path.to_string())),
            format!("{indent}value: {}", yaml_edit::double_quote(text)),
            format!("{indent}forcestring: true"),
        ];
        self.add(last, &lines, 2, path, text);
        Ok(())
    }

    /// Adds lines behind a value; the new one is on the line of this number among them.
    fn add(&mut self, behind: &Node, lines: &[String], number: usize, path: &Path, text: &str) {
        let end = self.stream.line_at(behind.range.end.saturating_sub(1).max(behind.range.start));
        self.edits.add_lines(end, &lines.join("\n"));
        self.made(end + u32::try_from(number).unwrap_or(u32::MAX), path, text);
    }

    /// Notes a value that was not there before.
    fn made(&mut self, line: u32, path: &Path, text: &str) {
        self.values.push(ChartValue {
            file: self.file.to_owned(),
            line,
            field: path.to_string(),
            before: None,
            after: text.to_owned(),
        });
    }

    fn image(&mut self, image: &Reference, all: bool) -> cli::Result<bool> {
        let roots = self.stream.documents.iter().map(|document| &document.root);
        let places: Vec<_> = roots.flat_map(|root| image::places(root, image)).collect();
        if places.len() > 1 && !all {
            let there: Vec<_> = places.iter().map(|place| place.version().to_string()).collect();
            let why = format!("ambiguous: {} has {} in {} places", self.file, name(image), there.len());
            return Err(Error::invalid("looking for the image", why)
                .hint(format!("use --all for all, or --set for one of them: {}", there.join(", "))));
        }
        for place in &places {
            match &place.kind {
                Kind::Whole(node) => self.put(&place.path, node, &renamed(node, image))?,
                Kind::Parts { tag, digest } => self.parts(tag.as_ref(), digest.as_ref(), image)?,
            }
        }
        Ok(!places.is_empty())
    }

    fn parts(&mut self, tag: Option<&At>, digest: Option<&At>, image: &Reference) -> cli::Result<()> {
        let is_pinned = digest.is_some_and(|(_, node)| {
            node.text().is_some_and(|text| !text.is_empty()) && !self.cleared.contains(&node.range.start)
        });
        match (digest, image.digest.as_ref().map(ToString::to_string)) {
            (Some((path, node)), Some(digest)) => self.put(path, node, &digest)?,
            // A digest wins over the tag: the old image would run on.
            (Some((path, node)), None) if is_pinned => {
                let why =
                    format!("line {}: {path} pins the old image, so a new tag has no effect", node.line);
                return Err(Error::invalid(self.doing(), why).hint(format!(
                    "give the new digest with --image {image}@sha256:…, or clear it with --set-literal {path}="
                )));
            }
            (None, Some(digest)) => {
                let Some((path, node)) = tag else { return Ok(()) };
                // Templates put `:` before it, and take what follows as it is.
                let version = format!("{}@{digest}", image.tag.as_deref().unwrap_or("latest"));
                return self.put(path, node, &version);
            }
            _ => {}
        }
        match (tag, &image.tag) {
            (Some((path, node)), Some(tag)) => self.put(path, node, tag),
            _ => Ok(()),
        }
    }

    fn policy(&mut self, policy: &str, image: &Reference) -> cli::Result<bool> {
        let mut there = false;
        for document in &self.stream.documents {
            for (path, node, part) in image::marked(self.stream, &document.root, policy) {
                let text = match part {
                    Part::Whole => image.to_string(),
                    Part::Name => name(image),
                    Part::Tag => image.tag.clone().ok_or_else(|| {
                        Error::invalid(self.doing(), format!("{path} needs a tag, and {image} has none"))
                    })?,
                    Part::Digest => image.digest.as_ref().map(ToString::to_string).unwrap_or_default(),
                };
                self.put(&path, node, &text)?;
                there = true;
            }
        }
        Ok(there)
    }

    /// The file with all of it, and what is other than before.
    pub(crate) fn finish(self) -> cli::Result<(String, Vec<ChartValue>)> {
        // What stays as it is need not be read again.
        if self.edits.is_empty() {
            return Ok((self.stream.text.to_owned(), self.values));
        }
        let doing = self.doing();
        Ok((self.edits.apply().context(doing)?, self.values))
    }
}

/// The name of an image without tag and digest, as its registry is asked for it.
pub(crate) fn name(image: &Reference) -> String {
    let bare = Reference { tag: None, digest: None, ..image.clone() };
    bare.to_string()
}

/// The text of a place that names an image whole: the name stays as it was written.
fn renamed(node: &Node, image: &Reference) -> String {
    let text = node.text().unwrap_or_default();
    let (bare, ..) = Reference::split(text);
    let tag = image.tag.as_ref().map(|tag| format!(":{tag}")).unwrap_or_default();
    let digest = image.digest.as_ref().map(|digest| format!("@{digest}")).unwrap_or_default();
    format!("{bare}{tag}{digest}")
}

/// The parameters that Argo CD hands to Helm, in `.argocd-source-*.yaml` or an Application.
fn parameters(root: &Node) -> impl Iterator<Item = &Node> {
    [["helm"].as_slice(), &["spec", "source", "helm"]]
        .into_iter()
        .filter_map(|path| root.get_path(path)?.get("parameters"))
}

/// The value of the parameter with this name.
fn parameter<'n>(root: &'n Node, path: &Path) -> Option<&'n Node> {
    let name = path.to_string();
    let mut items = parameters(root).flat_map(Node::items);
    items.find(|item| item.get("name").and_then(Node::text) == Some(&name))?.get("value")
}

/// The keys of steps that are all keys.
fn keys(steps: &[Step]) -> Option<Vec<&str>> {
    steps.iter().map(|step| if let Step::Key(key) = step { Some(key.as_str()) } else { None }).collect()
}

/// Keys below each other with a text below the last, as lines.
fn block(indent: usize, keys: &[&str], text: &str) -> Vec<String> {
    let line = |(depth, key): (usize, &&str)| {
        let value = if depth + 1 == keys.len() {
            format!(" {}", yaml_edit::double_quote(text))
        } else {
            String::new()
        };
        format!("{}{}:{value}", " ".repeat(indent + 2 * depth), written(key))
    };
    keys.iter().enumerate().map(line).collect()
}

/// A key as YAML writes it.
fn written(key: &str) -> String {
    let plain = key.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-./".contains(letter))
        && key.starts_with(|letter: char| letter.is_ascii_alphabetic());
    if plain { key.to_owned() } else { yaml_edit::double_quote(key) }
}

/// The keys beside which something was looked for, in the order they are written.
pub(crate) fn there(node: &Node) -> String {
    match &node.value {
        Value::Map(entries) if !entries.is_empty() => {
            let keys: Vec<_> =
                entries.iter().filter_map(|(key, _)| key.text()).take(12).map(escaped).collect();
            format!("there are: {}", keys.join(", "))
        }
        Value::List(items) => format!("it is a list of {}", items.len()),
        Value::Scalar(_, Style::Block) => "it is a text of several lines".to_owned(),
        _ => "it has no keys".to_owned(),
    }
}
