//! Paths to values in a document, as users write them: `api.image.tag`, `hosts[0].name`,
//! `containers[name=api].image`, `annotations.example\.org/team`.

use std::fmt;
use std::str::FromStr;

use yaml::edit::{Node, Value};

/// A path from the root of a document to a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Path(pub(crate) Vec<Step>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Step {
    Key(String),
    /// The list item at this index, from 0.
    Index(usize),
    /// The list item in which this key has this value.
    Selector(String, String),
}

/// The reason why a path cannot be resolved.
#[derive(Debug)]
pub(crate) enum LookupError<'n> {
    /// The step at this index does not exist in this node.
    Missing(usize, &'n Node),
    /// The path crosses an alias, a duplicate key or an ambiguous selector, which cannot be edited.
    Uneditable(String),
}

impl FromStr for Path {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid_error = || {
            format!("`{text}` is not a path such as image.tag, hosts[0].name or containers[name=api].image")
        };
        let mut steps = Vec::new();
        let mut key = String::new();
        let mut chars = text.chars();

        // True at the start and after a dot, where a key is being read or must follow.
        let mut expects_key = true;
        while let Some(c) = chars.next() {
            match c {
                '\\' if expects_key => key.push(chars.next().ok_or_else(invalid_error)?),
                '.' | '[' => {
                    if !key.is_empty() {
                        steps.push(Step::Key(std::mem::take(&mut key)));
                    } else if expects_key && (c == '.' || !steps.is_empty()) {
                        return Err(invalid_error());
                    }

                    expects_key = c == '.';
                    if c == '[' {
                        let (bracket_text, rest) =
                            chars.as_str().split_once(']').ok_or_else(invalid_error)?;
                        chars = rest.chars();
                        steps.push(match (bracket_text.parse(), bracket_text.split_once('=')) {
                            (Ok(index), _) => Step::Index(index),
                            (_, Some((key, value))) if !key.is_empty() => {
                                Step::Selector(key.into(), value.into())
                            }
                            _ => return Err(invalid_error()),
                        });
                    }
                }
                _ if !expects_key => return Err(invalid_error()),
                _ => key.push(c),
            }
        }

        match (key.is_empty(), expects_key) {
            (false, _) => steps.push(Step::Key(key)),
            (true, true) => return Err(invalid_error()),
            (true, false) => {}
        }
        Ok(Self(steps))
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, step) in self.0.iter().enumerate() {
            match step {
                Step::Key(key) => write!(f, "{}{}", if position > 0 { "." } else { "" }, escape_key(key))?,
                Step::Index(index) => write!(f, "[{index}]")?,
                Step::Selector(key, value) => write!(f, "[{key}={value}]")?,
            }
        }
        Ok(())
    }
}

pub(crate) fn escape_key(key: &str) -> String {
    key.replace('\\', "\\\\").replace('.', "\\.").replace('[', "\\[")
}

impl Path {
    pub(crate) fn join(&self, step: Step) -> Self {
        Self(self.0.iter().cloned().chain([step]).collect())
    }

    pub(crate) fn join_key(&self, key: &str) -> Self {
        self.join(Step::Key(key.to_owned()))
    }

    pub(crate) fn concat(&self, rest: &Self) -> Self {
        Self([self.0.as_slice(), &rest.0].concat())
    }

    pub(crate) fn last_key(&self) -> Option<&str> {
        if let Some(Step::Key(key)) = self.0.last() { Some(key) } else { None }
    }

    /// Returns this path without its last step.
    pub(crate) fn parent(&self) -> Option<Self> {
        self.0.split_last().map(|(_, steps)| Self(steps.to_vec()))
    }

    /// Whether the first step is one of these keys.
    pub(crate) fn starts_with_any(&self, keys: &[&str]) -> bool {
        matches!(self.0.first(), Some(Step::Key(key)) if keys.contains(&key.as_str()))
    }

    pub(crate) fn find<'n>(&self, root: &'n Node) -> Result<&'n Node, LookupError<'n>> {
        let mut node = root;
        for (position, step) in self.0.iter().enumerate() {
            let child = match step {
                Step::Key(key) => {
                    let mut entries = node.entries().iter().filter(|(name, _)| name.text() == Some(key));
                    let first_entry = entries.next();
                    if let Some((duplicate, _)) = entries.next() {
                        return Err(LookupError::Uneditable(format!(
                            "line {}: {key} occurs twice",
                            duplicate.line
                        )));
                    }
                    first_entry.map(|(_, value)| value)
                }
                Step::Index(index) => node.items().get(*index),
                Step::Selector(key, value) => {
                    let mut items =
                        node.items().iter().filter(|item| item.get(key).and_then(Node::text) == Some(value));
                    let first_item = items.next();
                    if let Some(other) = items.next() {
                        let reason =
                            format!("line {}: ambiguous: several items have {key}={value}", other.line);
                        return Err(LookupError::Uneditable(reason));
                    }
                    first_item
                }
            };

            node = child.ok_or(LookupError::Missing(position, node))?;
            if matches!(node.value, Value::Alias(_)) {
                let reason = format!("line {}: it is an alias (*…): edit its anchor instead", node.line);
                return Err(LookupError::Uneditable(reason));
            }
        }

        Ok(node)
    }
}

pub(crate) type LocatedNode<'n> = (Path, &'n Node);

/// Returns the values of a mapping or the items of a list, each with its step.
pub(crate) fn children(node: &Node) -> impl Iterator<Item = (Step, &Node)> {
    let keys = node.entries().iter().filter_map(|(key, value)| Some((Step::Key(key.text()?.into()), value)));
    keys.chain(node.items().iter().enumerate().map(|(index, item)| (Step::Index(index), item)))
}

/// Visits every node with its path, parents first.
pub(crate) fn walk<'n>(node: &'n Node, path: &mut Path, visit: &mut impl FnMut(&Path, &'n Node)) {
    visit(path, node);
    for (step, child) in children(node) {
        path.0.push(step);
        walk(child, path, visit);
        path.0.pop();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use yaml::edit::Stream;

    fn path(text: &str) -> Path {
        text.parse().unwrap()
    }

    #[test]
    fn paths_round_trip_and_invalid_ones_are_rejected() {
        for text in
            ["image.tag", "a[0].b", "a[0][1]", "[0].b", "containers[name=api].image", "a\\.b.c", "a\\[b"]
        {
            assert_eq!(path(text).to_string(), text);
        }
        for invalid in [
            "", ".", "a.", ".a", "a..b", "a[", "a[0", "a[name=x", "a[0]\\b", "a[]", "a[x]", "a[0]b", "a.[0]",
            "a\\",
        ] {
            assert!(invalid.parse::<Path>().is_err(), "{invalid}");
        }
    }

    #[test]
    fn a_selector_must_match_one_item() {
        let stream = Stream::parse("[{name: db, alias: a}, {name: db, alias: b}]").unwrap();
        let root = &stream.documents[0].root;
        assert!(matches!(path("[name=db].alias").find(root), Err(LookupError::Uneditable(_))));
        assert!(path("[alias=b].name").find(root).is_ok());
    }

    #[test]
    fn find_rejects_aliases_and_duplicate_keys() {
        let stream = Stream::parse("a: &x {b: 1}\nc: *x\nd: 1\nd: 2\ne: [{name: p, v: 3}]\n").unwrap();
        let root = &stream.documents[0].root;
        assert_eq!(path("a.b").find(root).ok().and_then(Node::text), Some("1"));
        assert_eq!(path("e[name=p].v").find(root).ok().and_then(Node::text), Some("3"));
        assert!(
            matches!(path("c.b").find(root), Err(LookupError::Uneditable(reason)) if reason.contains("alias"))
        );
        assert!(
            matches!(path("d").find(root), Err(LookupError::Uneditable(reason)) if reason.contains("twice"))
        );
        assert!(matches!(path("a.z").find(root), Err(LookupError::Missing(1, _))));
    }
}
