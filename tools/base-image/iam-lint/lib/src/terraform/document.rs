//! Builds a policy from the blocks of an `aws_iam_policy_document` that Terraform reads only during the apply.

use serde_json::{Map, Value, json};

use crate::tree::Node;

/// Returns the policy, with `${}` for each value that is not known yet. Returns `None` if an entire
/// statement or action is unknown, or if the document builds on others.
pub(crate) fn policy_document(values: &Node) -> Option<Node> {
    let values_json = Value::from(values);
    for name in ["source_policy_documents", "override_policy_documents"] {
        if values_json.get(name)?.as_array().is_some_and(|documents| !documents.is_empty()) {
            return None;
        }
    }
    let statements: Option<Vec<_>> = values_json["statement"].as_array()?.iter().map(statement).collect();
    let policy = json!({"Version": "2012-10-17", "Statement": statements?});
    Some(Node::parse(&policy.to_string()).ok()?.with_line(values.line))
}

fn statement(block: &Value) -> Option<Value> {
    let mut statement = json!({"Effect": block.get("effect")?.as_str().unwrap_or("Allow")});
    for (name, element) in [
        ("actions", "Action"),
        ("not_actions", "NotAction"),
        ("resources", "Resource"),
        ("not_resources", "NotResource"),
    ] {
        let patterns = strings(block, name);
        if name.ends_with("actions") && patterns.iter().any(|pattern| pattern == "${}") {
            return None;
        }
        if !patterns.is_empty() {
            statement[element] = patterns.into();
        }
    }

    for (name, element) in [("principals", "Principal"), ("not_principals", "NotPrincipal")] {
        for principal in block.get(name)?.as_array().into_iter().flatten() {
            let principal_type = principal["type"].as_str()?.replace('*', "AWS");
            append(&mut statement[element], &principal_type, strings(principal, "identifiers"));
        }
    }
    for condition in block.get("condition")?.as_array().into_iter().flatten() {
        let key = condition["variable"].as_str().unwrap_or("${}");
        append(&mut statement["Condition"][condition["test"].as_str()?], key, strings(condition, "values"));
    }

    Some(statement)
}

/// Returns a list attribute. An unknown list is absent, and an unknown item is null.
fn strings(block: &Value, name: &str) -> Vec<Value> {
    let Some(list) = block.get(name) else { return vec!["${}".into()] };
    // The data source writes policy variables as `&{…}`.
    let text = |item: &Value| item.as_str().map_or("${}".to_owned(), |text| text.replace("&{", "${")).into();
    list.as_array().into_iter().flatten().map(text).collect()
}

fn append(object: &mut Value, name: &str, items: Vec<Value>) {
    let mut fields: Map<_, _> = object.as_object_mut().map_or_default(std::mem::take);
    if let Value::Array(list) = fields.entry(name).or_insert_with(|| json!([])) {
        list.extend(items);
    }
    *object = fields.into();
}
