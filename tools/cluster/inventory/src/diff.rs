//! Compares two platform documents.

use std::collections::BTreeMap;

use platform::Platform;
use records::Difference;
use serde_json::Value;

use crate::value::to_normalised_json;

/// Returns the fields that differ, sorted by path.
pub(crate) fn differences(before: &Platform, after: &Platform) -> cli::Result<Vec<Difference>> {
    let mut old_fields = BTreeMap::new();
    let mut new_fields = BTreeMap::new();
    flatten(&to_normalised_json(before)?, String::new(), &mut old_fields);
    flatten(&to_normalised_json(after)?, String::new(), &mut new_fields);

    let mut paths: Vec<_> = old_fields.keys().chain(new_fields.keys()).cloned().collect();
    paths.sort();
    paths.dedup();

    let differences = paths.into_iter().filter_map(|path| {
        let before = old_fields.remove(&path);
        let after = new_fields.remove(&path);
        if before == after { None } else { Some(Difference { path, before, after }) }
    });
    Ok(differences.collect())
}

/// Maps each scalar and each list of scalars to its path. Objects in a list are keyed by name, so that
/// reordering hosts is not a difference.
fn flatten(value: &Value, path: String, leaves: &mut BTreeMap<String, String>) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            for (key, child) in fields {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                flatten(child, path, leaves);
            }
        }
        Value::Array(items) if items.iter().any(Value::is_object) => {
            for item in items {
                let name = item["name"].as_str().unwrap_or_default();
                flatten(item, format!("{path}[{name}]"), leaves);
            }
        }
        Value::String(text) => drop(leaves.insert(path, text.clone())),
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(|item| item.as_str().unwrap_or_default()).collect();
            leaves.insert(path, items.join(","));
        }
        leaf => drop(leaves.insert(path, leaf.to_string())),
    }
}
