//! Handles `CloudFormation` intrinsic functions, whose values are unknown until deployment.

use crate::policy::Condition;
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
pub(crate) fn branches<'a>(node: &'a Node, pointer: &str) -> Vec<(&'a Node, String)> {
    match node.fields() {
        [(name, value)] if name == FN_IF && value.items().len() == 3 => {
            let alternatives = value.items().iter().enumerate().skip(1);
            alternatives
                .flat_map(|(index, branch)| branches(branch, &format!("{pointer}/{FN_IF}/{index}")))
                .collect()
        }
        _ if is_no_value(node) => Vec::new(),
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

/// Parses each `Fn::If` branch, and returns the conditions that all of them have, with the values of all.
pub(crate) fn common_conditions(
    node: &Node,
    parse: &mut dyn FnMut(&Node) -> Vec<Condition>,
) -> Vec<Condition> {
    let Some([_, first, second]) = node.get(FN_IF).map(Node::items) else {
        return if is_no_value(node) { Vec::new() } else { parse(node) };
    };
    let mut conditions = common_conditions(first, parse);
    let others = common_conditions(second, parse);
    conditions.retain_mut(|condition| {
        let other =
            others.iter().find(|other| other.operator == condition.operator && other.key == condition.key);
        other.inspect(|other| condition.values.extend_from_slice(&other.values)).is_some()
    });
    conditions
}

fn is_no_value(node: &Node) -> bool {
    node.get_str("Ref") == Some("AWS::NoValue")
}

/// Converts a node to JSON, with the first branch of each `Fn::If` and the known text of other functions.
pub(crate) fn known_json(node: &Node) -> serde_json::Value {
    match (&node.value, node.get(FN_IF).map(Node::items)) {
        (_, Some([_, first, _])) => known_json(first),
        _ if is_function(node) => placeholder_text(node).into(),
        (Value::Object(fields), _) => {
            fields.iter().map(|(name, value)| (name.clone(), known_json(value))).collect()
        }
        (Value::Array(items), _) => items.iter().map(known_json).collect(),
        _ => node.into(),
    }
}

/// Returns the statically known text of a function's result, with `${}` for each unknown part.
pub(crate) fn placeholder_text(node: &Node) -> String {
    let substituted = node.get("Fn::Sub").and_then(|call| call.items().first().unwrap_or(call).as_str());
    let joined = || {
        let [separator, parts] = node.get("Fn::Join")?.items() else { return None };
        let part_text = |part: &Node| part.as_str().map_or_else(|| placeholder_text(part), str::to_owned);
        Some(parts.items().iter().map(part_text).collect::<Vec<_>>().join(separator.as_str()?))
    };
    let text = substituted.map(mask_variables).or_else(joined);
    // A value that starts with a variable could be anything.
    text.filter(|text| !text.is_empty() && !text.starts_with("${")).unwrap_or_else(|| "${}".to_owned())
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
