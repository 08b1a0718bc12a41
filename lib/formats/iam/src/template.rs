//! Handles `CloudFormation` intrinsic functions, whose values are unknown until deployment.

use crate::tree::{Node, Value};

const FN_IF: &str = "Fn::If";

/// Whether the node is an intrinsic function, such as `Ref` or `Fn::Sub`.
pub(crate) fn is_function(node: &Node) -> bool {
    matches!(node.fields(), [(name, _)] if name == "Ref" || name.starts_with("Fn::"))
}

/// Whether the node contains an `Fn::If` at any depth.
pub(crate) fn has_branches(node: &Node) -> bool {
    node.fields().iter().any(|(name, value)| name == FN_IF || has_branches(value))
        || node.items().iter().any(has_branches)
}

/// Expands `Fn::If` into all possible values, each with its JSON pointer. Omits `AWS::NoValue`.
fn branches<'a>(node: &'a Node, pointer: &str) -> Vec<(&'a Node, String)> {
    match node.fields() {
        [(name, value)] if name == FN_IF && value.items().len() == 3 => {
            let alternatives = value.items().iter().enumerate().skip(1);
            alternatives
                .flat_map(|(index, branch)| branches(branch, &format!("{pointer}/{FN_IF}/{index}")))
                .collect()
        }
        [(name, value)] if name == "Ref" && value.as_str() == Some("AWS::NoValue") => Vec::new(),
        _ => vec![(node, pointer.to_owned())],
    }
}

/// Returns the items of a list, or a single value, from all `Fn::If` branches, each with its JSON pointer.
pub(crate) fn possible_items<'a>(node: &'a Node, pointer: &str) -> Vec<(&'a Node, String)> {
    let mut expanded_items = Vec::new();
    for (node, pointer) in branches(node, pointer) {
        if let Value::Array(items) = &node.value {
            for (index, item) in items.iter().enumerate() {
                expanded_items.extend(branches(item, &format!("{pointer}/{index}")));
            }
        } else {
            expanded_items.push((node, pointer));
        }
    }
    expanded_items
}

/// Returns the statically known text of a function's result, with `${}` for each unknown part.
pub(crate) fn placeholder_text(node: &Node) -> String {
    let pattern = node.get("Fn::Sub").and_then(|call| call.items().first().unwrap_or(call).as_str());
    // A value that starts with a variable could be anything.
    pattern.filter(|text| !text.starts_with("${")).map_or_else(|| "${}".to_owned(), mask_variables)
}

/// Replaces each template variable with `${}`, since variable names can contain colons. `${!name}` is an
/// escaped IAM policy variable and becomes `${name}`.
pub(crate) fn mask_variables(text: &str) -> String {
    let mut segments = text.split("${");
    let literal_prefix = segments.next().unwrap_or_default().to_owned();
    segments.fold(literal_prefix, |masked, part| match part.strip_prefix('!') {
        Some(literal) => masked + "${" + literal,
        None => masked + "${}" + part.split_once('}').map_or("", |(_, rest)| rest),
    })
}
