//! Keys whose presence switches a protection on.
//!
//! A key without a value is null, and null counts as absent. So `firewall:` above a comment looks like a firewall,
//! but would be none. Such a key is refused.

use crate::parse::join_path;
use crate::problem::{Problem, Problems};
use crate::tree::{Entry, Node, Value};

/// A key that switches a protection on.
#[derive(Clone, Copy, Debug)]
pub struct Protection {
    /// The key's path, with dots. `*` is any key or list item, and `**` any number of them.
    pub path: &'static str,
    /// A value that switches the protection on, as YAML on one line.
    pub example: &'static str,
    /// The consequence of leaving the key out, such as `the hosts get no firewall`.
    pub without: &'static str,
    /// Whether it is on without its key, and off only with the value `off`.
    pub is_default: bool,
}

impl Protection {
    /// Creates a protection from its fields, in their order.
    pub const fn new(path: &'static str, example: &'static str, without: &'static str) -> Self {
        Self { path, example, without, is_default: false }
    }

    /// Creates a protection that is on without its key.
    pub const fn by_default(path: &'static str, example: &'static str, without: &'static str) -> Self {
        Self { path, example, without, is_default: true }
    }

    fn hint(&self, key: &str) -> String {
        let other_way = if self.is_default { "give it the value off" } else { "remove the key" };
        format!(
            "to switch it on, write for example `{key}: {}`; otherwise {other_way}, and {}",
            self.example, self.without
        )
    }

    /// Returns the entries of the document that have this key, each with its path.
    fn entries<'a>(&self, tree: &'a Node) -> Vec<(String, &'a Entry)> {
        let mut found = Vec::new();
        collect_entries(tree, "", &self.path.split('.').collect::<Vec<_>>(), &mut found);
        found
    }
}

/// Adds a problem for each protection whose key has no value. JSON gets none: programs write null for every
/// absent key.
pub fn refuse_empty_protections(text: &str, tree: &Node, protections: &[Protection], problems: &Problems) {
    if serde_json::from_str::<serde_json::Value>(text).is_ok() {
        return;
    }

    for protection in protections {
        for (path, entry) in protection.entries(tree) {
            if entry.node.value == Value::Null {
                problems.push(Problem {
                    line: entry.line,
                    column: entry.column,
                    path,
                    message: "has no value".to_owned(),
                    hint: Some(protection.hint(&entry.key)),
                });
            }
        }
    }
}

/// Adds an example to each problem of a protection that is written as a switch, such as `firewall: true`.
pub fn add_protection_hints(problems: &mut [Problem], tree: &Node, protections: &[Protection]) {
    for protection in protections {
        for (path, entry) in protection.entries(tree).into_iter().filter(|(_, entry)| is_switch(&entry.node))
        {
            for problem in problems.iter_mut().filter(|problem| problem.path == path) {
                problem.hint.get_or_insert_with(|| protection.hint(&entry.key));
            }
        }
    }
}

fn is_switch(node: &Node) -> bool {
    match &node.value {
        Value::Text(text) => {
            ["on", "off", "yes", "no", "enabled", "disabled", "none"].contains(&text.to_lowercase().as_str())
        }
        value => matches!(value, Value::Boolean(_)),
    }
}

fn collect_entries<'a>(node: &'a Node, path: &str, pattern: &[&str], found: &mut Vec<(String, &'a Entry)>) {
    let [segment, after @ ..] = pattern else { return };
    let rest = if *segment == "**" {
        collect_entries(node, path, after, found);
        pattern
    } else {
        after
    };

    let is_wildcard = segment.starts_with('*');
    match &node.value {
        Value::Map(entries) => {
            for entry in entries.iter().filter(|entry| is_wildcard || entry.key == *segment) {
                let path = join_path(path, &entry.key);
                collect_entries(&entry.node, &path, rest, found);
                if rest.is_empty() {
                    found.push((path, entry));
                }
            }
        }
        Value::List(items) if is_wildcard => {
            for (index, item) in items.iter().enumerate() {
                collect_entries(item, &format!("{path}[{index}]"), rest, found);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused_paths(pattern: &'static str, text: &str) -> Vec<String> {
        let problems = Problems::default();
        let protections = [Protection::new(pattern, "{}", "it is off")];
        refuse_empty_protections(text, &crate::parse(text).unwrap(), &protections, &problems);
        problems.into_sorted().into_iter().map(|problem| problem.path).collect()
    }

    #[test]
    fn warns_only_of_a_key_that_is_present_and_null() {
        for text in ["lock:\n  # pin: 7\n", "lock: ~", "lock: null", "{lock: }"] {
            assert_eq!(refused_paths("lock", text), ["lock"], "{text}");
        }
        for text in ["door:", "lock: {}", "door: {lock: }", r#"{"lock": null}"#] {
            assert!(refused_paths("lock", text).is_empty(), "{text}");
        }
    }

    #[test]
    fn wildcards_match_keys_and_items() {
        let text = "doors: [{lock: 1}, {lock: , inner: {a.b: {lock: }}}]";
        assert_eq!(refused_paths("doors.*.lock", text), ["doors[1].lock"]);
        assert_eq!(refused_paths("doors.**.lock", text), ["doors[1].lock", "doors[1].inner.a.b.lock"]);
    }
}
