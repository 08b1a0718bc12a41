//! Compares and patches the spec of an application, whatever fields it has.

use serde_json::{Map, Value};

/// These maps hold user data, so an empty value in them is significant.
const VERBATIM_KEYS: [&str; 9] = [
    "valuesObject",
    "labels",
    "annotations",
    "commonLabels",
    "commonAnnotations",
    "elements",
    "values",
    "matchLabels",
    "input",
];

/// Returns a spec without its empty fields, which Argo CD omits when it writes one (argo-cd#15898).
pub(crate) fn without_empty_fields(value: &Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(significant_fields(fields)),
        Value::Array(items) => items.iter().map(without_empty_fields).collect(),
        other => other.clone(),
    }
}

fn significant_fields(fields: &Map<String, Value>) -> Map<String, Value> {
    let mut significant = Map::new();
    for (key, value) in fields {
        let is_verbatim = VERBATIM_KEYS.contains(&key.as_str());
        let value = if is_verbatim { value.clone() } else { without_empty_fields(value) };
        if is_significant(key, &value) {
            significant.insert(key.clone(), value);
        }
    }

    significant
}

/// Whether a field means something else than its absence, as `enabled: false` and `automated: {}` do.
fn is_significant(key: &str, value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(flag) => *flag || key == "enabled",
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty() || ["automated", "clusters"].contains(&key),
        Value::Number(_) => true,
    }
}

/// Returns the JSON merge patch (RFC 7396) from `live` to `desired`; removed fields become null.
pub(crate) fn merge_patch(live: &Value, desired: &Value) -> Value {
    let (Value::Object(live_fields), Value::Object(desired_fields)) = (live, desired) else {
        return desired.clone();
    };

    let mut patch = Map::new();
    for key in live_fields.keys() {
        if !desired_fields.contains_key(key) {
            patch.insert(key.clone(), Value::Null);
        }
    }
    for (key, desired_value) in desired_fields {
        let live_value = live_fields.get(key).unwrap_or(&Value::Null);
        patch.insert(key.clone(), merge_patch(live_value, desired_value));
    }

    Value::Object(patch)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn merge_patch_nulls_removed_fields() {
        let live_spec = json!({"source": {"path": "a", "helm": {"x": 1}}, "syncPolicy": {"automated": {}}});
        let desired_spec = json!({"source": {"path": "b"}, "project": "p"});
        let change = json!({"source": {"path": "b", "helm": null}, "project": "p", "syncPolicy": null});
        assert_eq!(merge_patch(&live_spec, &desired_spec), change);
    }

    #[test]
    fn empty_fields_are_not_a_difference() {
        let written_spec = json!({"source": {"helm": {"valueFiles": [], "skipCrds": false}}, "ignoreDifferences": [],
            "syncPolicy": {"automated": {"prune": false}, "syncOptions": null}});
        assert_eq!(without_empty_fields(&written_spec), json!({"syncPolicy": {"automated": {}}}));

        for significant in [
            json!({"automated": {"enabled": false}}),
            json!({"revisionHistoryLimit": 0}),
            json!({"generators": [{"clusters": {}}, {"list": {"elements": [{"debug": false, "suffix": ""}]}}]}),
            json!({"managedNamespaceMetadata": {"labels": {"istio-injection": ""}}}),
            json!({"helm": {"valuesObject": {"debug": false, "nodeSelector": {}}}}),
        ] {
            assert_eq!(without_empty_fields(&significant), significant);
        }
    }
}
