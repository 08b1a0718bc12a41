//! The values that a chart gets, merged from its defaults, a file and parameters.
//!
//! Each mapping or list becomes a [`Section`] of scalars. A scalar knows its node if the edited file sets it.

use std::collections::{BTreeMap, HashMap, HashSet};

use yaml::edit::{Node, Stream, Value};

use crate::path::{LocatedNode, Path, Step, children, walk};
use crate::scope::{self, Scope};

/// The most mappings that the merge keys of one mapping are followed to.
const MAX_MERGED_MAPPINGS: usize = 64;

/// One tree of values: a document, or a scope in it.
pub(crate) struct Values<'n> {
    pub(crate) document: usize,
    /// The index of the scope in the document, if the values are those of a scope.
    pub(crate) scope: Option<usize>,
    /// The sections, in the order of their first appearance.
    pub(crate) sections: Vec<Section<'n>>,
    indices: HashMap<Path, usize>,
}

/// The scalars of a mapping by key, or of a list by index.
#[derive(Default)]
pub(crate) struct Section<'n> {
    pub(crate) path: Path,
    pub(crate) scalars: BTreeMap<String, Scalar<'n>>,
    pub(crate) is_list: bool,
    /// The mapping or list, if the edited file has it.
    pub(crate) node: Option<&'n Node>,
}

pub(crate) struct Scalar<'n> {
    /// The text; empty for null.
    pub(crate) text: &'n str,
    pub(crate) origin: Origin,
    /// The node to edit: the anchor for an alias, and `None` for an inherited value.
    pub(crate) node: Option<LocatedNode<'n>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Key,
    Alias,
    Parameter,
    /// The chart's defaults, or a merge key.
    Inherited,
}

/// The nodes of a document that have an anchor, by anchor ID.
type Anchors<'n> = HashMap<usize, LocatedNode<'n>>;

/// The document from which sections are added.
struct Layer<'a, 'n> {
    anchors: &'a Anchors<'n>,
    /// The paths of the nodes that are not values of this tree.
    excluded_paths: &'a HashSet<Path>,
    is_editable: bool,
}

impl<'n> Values<'n> {
    /// Returns the trees of a document: its own over the chart's `defaults`, and one for each scope.
    pub(crate) fn from_document(document: usize, root: &'n Node, defaults: Option<&'n Node>) -> Vec<Self> {
        let new_tree = |scope| Self { document, scope, sections: Vec::new(), indices: HashMap::new() };
        let scopes = scope::all_scopes(root);
        let no_paths = HashSet::new();
        let mut own_tree = new_tree(None);
        if let Some(defaults) = defaults {
            let layer =
                Layer { anchors: &collect_anchors(defaults), excluded_paths: &no_paths, is_editable: false };
            own_tree.add(&layer, defaults, &Path::default(), &Path::default());
        }

        let anchors = collect_anchors(root);
        let excluded_paths = scopes.iter().flat_map(value_paths).collect();
        let layer = Layer { anchors: &anchors, excluded_paths: &excluded_paths, is_editable: true };
        own_tree.add(&layer, root, &Path::default(), &Path::default());

        let mut trees = vec![own_tree];
        for (index, scope) in scopes.iter().enumerate() {
            let mut tree = new_tree(Some(index));
            if let Some((base, node)) = &scope.values {
                tree.add(&Layer { excluded_paths: &no_paths, ..layer }, node, base, &Path::default());
            }
            if let Some((base, list)) = &scope.parameters {
                tree.add_parameters(list, base, &Path::default());
            }
            trees.push(tree);
        }

        trees
    }

    pub(crate) fn section(&self, path: &Path) -> Option<&Section<'n>> {
        self.indices.get(path).map(|index| &self.sections[*index])
    }

    fn section_mut(&mut self, path: &Path) -> &mut Section<'n> {
        let index = *self.indices.entry(path.clone()).or_insert(self.sections.len());
        if index == self.sections.len() {
            self.sections.push(Section { path: path.clone(), ..Section::default() });
        }
        &mut self.sections[index]
    }

    /// Adds the node at `base` + `path` of the document, and its descendants, as the sections from `path` on.
    fn add(&mut self, layer: &Layer<'_, 'n>, node: &'n Node, base: &Path, path: &Path) {
        let is_list = matches!(node.value, Value::List(_));
        // Helm does not merge lists, so a file cannot override one item of the defaults.
        if is_list && !layer.is_editable || !is_list && !matches!(node.value, Value::Map(_)) {
            return;
        }

        let own_path = base.concat(path);
        if is_list && path.last_key() == Some("parameters") {
            self.add_parameters(node, &own_path, path);
        }

        let section = self.section_mut(path);
        section.is_list = is_list;
        section.node = if layer.is_editable { Some(node) } else { None };

        // A later scalar replaces an earlier one, so merged mappings come first, the weakest of them at the start.
        // `is_own` is set for a scalar that can be edited in this mapping.
        let merged_mappings = find_merged_mappings(layer.anchors, node).into_iter().rev();
        let inherited = merged_mappings.flat_map(children).map(|child| (child, false));
        for ((step, child), is_own) in inherited.chain(children(node).map(|child| (child, layer.is_editable)))
        {
            let (origin, (child_path, child)) = match child.value {
                Value::Scalar(..) => (Origin::Key, (own_path.join(step.clone()), child)),
                Value::Alias(id) if layer.anchors.contains_key(&id) => {
                    (Origin::Alias, layer.anchors[&id].clone())
                }
                _ => continue,
            };
            let Some(text) = scalar_text(child) else { continue };

            let origin = if is_own { origin } else { Origin::Inherited };
            let key = match step {
                Step::Index(index) => index.to_string(),
                Step::Key(key) | Step::Selector(_, key) => key,
            };
            section.scalars.insert(
                key,
                Scalar { text, origin, node: if is_own { Some((child_path, child)) } else { None } },
            );
        }

        let unused_source =
            if scope::has_unused_source(node) { Some(Step::Key("source".into())) } else { None };
        for (step, child) in children(node).filter(|(_, child)| child.text().is_none()) {
            if unused_source.as_ref() != Some(&step)
                && !layer.excluded_paths.contains(&own_path.join(step.clone()))
            {
                self.add(layer, child, base, &path.join(step));
            }
        }
    }

    /// Adds a list of names and values, which is at `base` in the document, below `path`.
    fn add_parameters(&mut self, list: &'n Node, base: &Path, path: &Path) {
        for item in list.items() {
            let (Some(name), Some(value)) = (item.get("name").and_then(Node::text), item.get("value")) else {
                continue;
            };
            let (Ok(mut name_path), Some(text)) = (name.parse::<Path>(), scalar_text(value)) else {
                continue;
            };

            let key = match name_path.0.pop() {
                Some(Step::Key(key)) => key,
                Some(Step::Index(index)) => index.to_string(),
                _ => continue,
            };

            let node = Some((base.concat(&scope::parameter_path(name)), value));
            let section = self.section_mut(&path.concat(&name_path));
            section.scalars.insert(key, Scalar { text, origin: Origin::Parameter, node });
        }
    }
}

impl<'n> Section<'n> {
    /// Returns the text of a key; empty if it is missing.
    pub(crate) fn text(&self, key: &str) -> &'n str {
        self.scalars.get(key).map_or("", |scalar| scalar.text)
    }

    pub(crate) fn is_set_in_file(&self, key: &str) -> bool {
        self.scalars.get(key).is_some_and(|scalar| scalar.node.is_some())
    }

    pub(crate) fn path_of(&self, key: &str) -> Path {
        match key.parse() {
            Ok(index) if self.is_list => self.path.join(Step::Index(index)),
            _ => self.path.join_key(key),
        }
    }

    /// Whether the section's name, or its parent's, is `image`, `images` or the like.
    pub(crate) fn is_about_images(&self) -> bool {
        let is_image_key = |step: &Step| matches!(step, Step::Key(key) if key.to_ascii_lowercase().trim_end_matches('s').ends_with("image"));
        self.path.0.iter().rev().take(2).any(is_image_key)
    }

    /// Whether the mapping has this key in a comment, as charts document an optional value.
    pub(crate) fn has_commented_key(&self, stream: &Stream, key: &str) -> bool {
        let Some((node, (first_key, _))) = self.node.and_then(|node| Some((node, node.entries().first()?)))
        else {
            return false;
        };
        let indent = first_key.range.start - stream.line_range(first_key.line).start;
        let is_comment_or_blank =
            |line: &u32| matches!(stream.line_text(*line).trim_start().bytes().next(), None | Some(b'#'));
        let last_line = stream.line_at(node.range.end);

        let lines_before = (1..first_key.line).rev().take_while(is_comment_or_blank);
        let lines_after = (last_line + 1..=stream.line_count()).take_while(is_comment_or_blank);
        lines_before.chain(first_key.line..=last_line).chain(lines_after).any(|line| {
            let Some((before, comment)) = stream.line_text(line).split_once('#') else { return false };
            let comment = comment.trim_prefix(' ');
            before.len() == indent && comment.strip_prefix(key).is_some_and(|rest| rest.starts_with(':'))
        })
    }
}

/// Returns the paths of a scope's values, including those that others override.
fn value_paths(scope: &Scope) -> Vec<Path> {
    if scope.is_argo_source {
        ["values", "valuesObject", "parameters"].map(|key| scope.path.join_key(key)).into()
    } else {
        vec![scope.path.clone()]
    }
}

fn scalar_text(node: &Node) -> Option<&str> {
    if node.is_null() { Some("") } else { node.text() }
}

fn collect_anchors(root: &Node) -> Anchors<'_> {
    let mut anchors = HashMap::new();
    walk(root, &mut Path::default(), &mut |path, node| {
        if node.anchor_id > 0 {
            anchors.insert(node.anchor_id, (path.clone(), node));
        }
    });
    anchors
}

/// Returns the mappings that merge keys (`<<: *name`) add to a mapping, in the order of their precedence.
fn find_merged_mappings<'n>(anchors: &Anchors<'n>, node: &'n Node) -> Vec<&'n Node> {
    let mut mappings = Vec::new();
    let mut stack = vec![node];
    while let Some(mapping) = stack.pop().filter(|_| mappings.len() <= MAX_MERGED_MAPPINGS) {
        mappings.push(mapping);
        let sources =
            mapping.get("<<").into_iter().flat_map(|source| [source].into_iter().chain(source.items()));
        stack.extend(sources.rev().filter_map(|source| match source.value {
            Value::Alias(id) => anchors.get(&id).map(|(_, node)| *node),
            _ => None,
        }));
    }

    // The first one is `node` itself.
    mappings.split_off(1)
}
