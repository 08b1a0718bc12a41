//! What `CloudFormation` fills in later.

use crate::tree::{Node, Value};

const IF: &str = "Fn::If";

/// Whether it is a call such as `Ref` or `Fn::Sub`.
pub(crate) fn is_function(node: &Node) -> bool {
    matches!(node.fields(), [(name, _)] if name == "Ref" || name.starts_with("Fn::"))
}

/// Whether a part of it depends on a condition of the template.
pub(crate) fn has_branches(node: &Node) -> bool {
    node.fields().iter().any(|(name, value)| name == IF || has_branches(value))
        || node.items().iter().any(has_branches)
}

/// All that a value may become, each with its place.
fn branches<'a>(node: &'a Node, pointer: &str) -> Vec<(&'a Node, String)> {
    match node.fields() {
        [(name, value)] if name == IF && value.items().len() == 3 => {
            let both = value.items().iter().enumerate().skip(1);
            both.flat_map(|(at, one)| branches(one, &format!("{pointer}/{IF}/{at}"))).collect()
        }
        [(name, value)] if name == "Ref" && value.text() == Some("AWS::NoValue") => Vec::new(),
        _ => vec![(node, pointer.to_owned())],
    }
}

/// The items of a list, or the value alone, in whichever way the conditions turn out.
pub(crate) fn members<'a>(node: &'a Node, pointer: &str) -> Vec<(&'a Node, String)> {
    let mut all = Vec::new();
    for (node, pointer) in branches(node, pointer) {
        if let Value::List(items) = &node.value {
            for (at, item) in items.iter().enumerate() {
                all.extend(branches(item, &format!("{pointer}/{at}")));
            }
        } else {
            all.push((node, pointer));
        }
    }
    all
}

/// What is known of a call's result; `${}` stands for the rest.
pub(crate) fn text(node: &Node) -> String {
    let pattern = node.get("Fn::Sub").and_then(|call| call.items().first().unwrap_or(call).text());
    // What begins with a variable may be anything.
    pattern.filter(|text| !text.starts_with("${")).map_or_else(|| "${}".to_owned(), blanked)
}

/// A text without the names of its variables, which have colons. `${!…}` is a variable of IAM.
pub(crate) fn blanked(text: &str) -> String {
    let mut parts = text.split("${");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |done, part| match part.strip_prefix('!') {
        Some(kept) => done + "${" + kept,
        None => done + "${}" + part.split_once('}').map_or("", |(_, rest)| rest),
    })
}
