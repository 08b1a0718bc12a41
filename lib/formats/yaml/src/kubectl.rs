//! Converts YAML manifests to JSON as kubectl and Helm do.
//!
//! Kubernetes' tools read YAML through `sigs.k8s.io/yaml`, a dialect of YAML 1.1: `no` and `off` are false,
//! `0644` is octal, and aliases and merge keys (`<<`) are expanded. [`parse_all`] refuses what it cannot convert
//! in the same way, such as custom tags, and a key that occurs twice.
//!
//! ```
//! let documents = yaml::kubectl::parse_all("{debug: no, country: 'no', mode: 0644}").unwrap();
//! assert_eq!(documents[0].value.to_string(), r#"{"debug":false,"country":"no","mode":420}"#);
//! ```

mod scalar;

use std::collections::HashSet;

use crate::syntax::{Node, Tree, expand_aliases};
use serde_json::{Map, Value};

use crate::parse::{finish, problem, syntax_problem};
use crate::{Problem, Problems};

/// A document of a YAML stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// The 1-based line of the document's value.
    pub line: u32,
    /// The 1-based column of the document's value.
    pub column: u32,
    /// The content, with aliases and merge keys expanded.
    pub value: Value,
}

/// Parses all `---`-separated documents of a file. Skips empty ones.
///
/// # Errors
/// Returns all problems found. A syntax error or an exceeded limit stops parsing, so it is the last one.
pub fn parse_all(text: &str) -> Result<Vec<Document>, Vec<Problem>> {
    let tree = Tree::parse(text);
    let mut documents = Vec::new();
    let problems = Problems::default();
    for document in &tree.documents {
        let root = match expand_aliases(&document.root) {
            Ok(root) => root,
            Err(error) => return finish(documents, problems, Some(error.into())),
        };
        let value = convert(&root, &problems);
        if !value.is_null() {
            documents.push(Document { line: root.line, column: root.column, value });
        }
    }

    finish(documents, problems, syntax_problem(&tree))
}

fn convert(node: &Node, problems: &Problems) -> Value {
    let report = |node: &Node, message| problems.push(problem((node.line, node.column), "", message, None));
    if let crate::syntax::Value::List(items) = &node.value {
        return items.iter().map(|item| convert(item, problems)).collect();
    }
    if let Some(text) = node.text() {
        return resolve_scalar(node, text).map_err(|message| report(node, message)).unwrap_or_default();
    }

    let mut fields = Map::new();
    let mut own_keys = HashSet::new();
    for (key, value) in node.entries() {
        let name =
            if key.plain_text() == Some("<<") { None } else { Some(scalar::to_key(convert(key, problems))) };
        let value = convert(value, problems);
        match name {
            None => merge(&mut fields, value).unwrap_or_else(|message| report(key, message)),
            Some(Ok(name)) if own_keys.insert(name.clone()) => drop(fields.insert(name, value)),
            Some(Ok(name)) => report(key, format!("the key {name:?} occurs twice")),
            Some(Err(message)) => report(key, message),
        }
    }

    fields.into()
}

fn resolve_scalar(node: &Node, text: &str) -> Result<Value, String> {
    match &node.tag {
        Some(tag) if tag.is_yaml_core_schema() => scalar::resolve_tagged(text, &tag.suffix),
        Some(_) => Err("custom tags (!) are not supported; quote the text if it begins with `!`".to_owned()),
        None => node.plain_text().map_or_else(|| Ok(text.into()), scalar::resolve_plain),
    }
}

/// Applies a merge key. Of several mappings the first wins. Unlike in the YAML specification, the merged keys
/// replace those written before `<<`.
fn merge(fields: &mut Map<String, Value>, merged: Value) -> Result<(), String> {
    let mappings = if let Value::Array(items) = merged { items } else { vec![merged] };
    for mapping in mappings.into_iter().rev() {
        let Value::Object(mapping) = mapping else {
            return Err("`<<` needs a mapping, or a list of mappings".to_owned());
        };
        fields.extend(mapping);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn value(text: &str) -> Value {
        parse_all(text).unwrap().remove(0).value
    }

    #[test]
    fn expands_aliases_and_merge_keys() {
        let document =
            value("a: &a {p: 1, q: 1}\nb: &b {q: 2, r: 2}\nc: {<<: [*a, *b], r: 3}\nd: {p: 4, <<: *a}\n");
        assert_eq!(
            (&document["c"], &document["d"]),
            (&json!({"p": 1, "q": 1, "r": 3}), &json!({"p": 1, "q": 1}))
        );
    }

    #[test]
    fn resolves_keys_and_tags() {
        assert_eq!(
            value("{on: !!str no, 0x10: !!int '7', 'off': , 1.5: a}"),
            json!({"true": "no", "16": 7, "off": null, "1.5": "a"})
        );
    }

    #[test]
    fn reports_every_problem_with_its_line() {
        let problems = parse_all("yes: 1\non: 2\nb: !vault x\n---\n<<: 1\nc: [\n").unwrap_err();
        assert_eq!(problems.iter().map(|problem| problem.line).take(3).collect::<Vec<_>>(), [2, 3, 5]);
        assert!(problems[3].message.starts_with("invalid YAML"));
    }

    #[test]
    fn aliases_cannot_exceed_the_limits() {
        let chain =
            |item: fn(usize) -> String| "- &a0 x\n".to_owned() + &(1..100).map(item).collect::<String>();
        let message = |text: &str| parse_all(text).unwrap_err().remove(0).message;
        assert!(message(&chain(|n| format!("- &a{n} [*a{0}, *a{0}]\n", n - 1))).contains("too much data"));
        assert!(message(&chain(|n| format!("- &a{n} [*a{}]\n", n - 1))).contains("nested deeper"));
        assert!(message("&a [*a]").contains("inside its anchor"));
    }
}
