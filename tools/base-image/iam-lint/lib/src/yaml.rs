//! Parses YAML into the tree of a JSON document. `CloudFormation`'s short forms become the long ones:
//! `!Sub x` is `{"Fn::Sub": "x"}`.

use std::collections::HashSet;

use yaml::syntax::{ErrorKind, Tag, Tree, expand_aliases};

use crate::tree::{Error, Node, Value};

/// Parses a YAML stream. Several documents become an array.
pub(crate) fn parse(text: &str) -> Result<Node, Error> {
    let Tree { documents, error, .. } = Tree::parse(text);
    error.map_or(Ok(()), Err)?;
    let roots = documents.iter().map(|document| expand_aliases(&document.root).map(|root| convert(&root)));
    let mut roots = roots.collect::<Result<Vec<_>, _>>()?;
    Ok(if roots.len() == 1 { roots.remove(0) } else { Node { line: 1, value: Value::Array(roots) } })
}

fn convert(node: &yaml::syntax::Node) -> Node {
    // Numbers stay text, so that an account ID keeps its leading zeros.
    let value = match (&node.value, node.plain_text()) {
        (_, Some("" | "~" | "null")) => Value::Literal("null".to_owned()),
        (_, Some(text @ ("true" | "false"))) => Value::Literal(text.to_owned()),
        (yaml::syntax::Value::Scalar(text, _), _) => Value::Text(text.clone()),
        (yaml::syntax::Value::List(items), _) => Value::Array(items.iter().map(convert).collect()),
        _ => convert_mapping(node),
    };
    expand_short_form(Node { line: node.line, value }, node.tag.as_deref())
}

fn convert_mapping(mapping: &yaml::syntax::Node) -> Value {
    let mut fields = Vec::new();
    let mut merged_fields = Vec::new();
    for (key, value) in mapping.entries() {
        let value = convert(value);
        match convert(key).value {
            Value::Text(name) if name == "<<" => {
                let sources = value.items().iter().chain([&value]);
                merged_fields.extend(sources.flat_map(Node::fields).cloned());
            }
            Value::Text(name) | Value::Literal(name) => fields.push((name, value)),
            // A function as a key, or a template's `{{ … }}`, is a name that is not known yet.
            _ => fields.push(("${}".to_owned(), value)),
        }
    }

    if !merged_fields.is_empty() {
        let mut names: HashSet<_> = fields.iter().map(|(name, _)| name.clone()).collect();
        fields.extend(merged_fields.into_iter().filter(|(name, _)| names.insert(name.clone())));
    }
    Value::Object(fields)
}

fn expand_short_form(node: Node, tag: Option<&Tag>) -> Node {
    let Some(tag) = tag.filter(|tag| !tag.is_yaml_core_schema()) else { return node };
    let name = if tag.suffix == "Ref" { tag.suffix.clone() } else { format!("Fn::{}", tag.suffix) };
    Node { line: node.line, value: Value::Object(vec![(name, node)]) }
}

impl From<yaml::syntax::Error> for Error {
    fn from(yaml::syntax::Error { line, kind, .. }: yaml::syntax::Error) -> Self {
        match kind {
            ErrorKind::Syntax(reason) => Self::Yaml { line, reason },
            ErrorKind::Alias(reason) => Self::Yaml { line, reason: reason.to_owned() },
            ErrorKind::TooDeep => Self::TooDeep(line),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn expands_short_forms_aliases_and_merge_keys() {
        let tree =
            parse("a: &a {b: !Ref B, c: 012}\nd: {c: true, <<: *a}\ne: !If [C, !Sub '${x}', ~]\n").unwrap();
        let expected = json!({"a": {"b": {"Ref": "B"}, "c": "012"}, "d": {"c": true, "b": {"Ref": "B"}},
            "e": {"Fn::If": ["C", {"Fn::Sub": "${x}"}, null]}});
        assert_eq!(serde_json::Value::from(&tree), expected);
        assert_eq!(tree.get("e").unwrap().line, 3);
    }

    #[test]
    fn aliases_cannot_exceed_the_limits() {
        let links: Vec<_> = (1..40).map(|index| format!("- &a{index} [*a{0}, *a{0}]", index - 1)).collect();
        let error = parse(&format!("- &a0 x\n{}", links.join("\n"))).unwrap_err();
        assert!(error.to_string().contains("too much data"), "{error}");
    }
}
