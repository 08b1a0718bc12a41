//! The labels, annotations and finalizers of an application, which it shares with other writers.
//!
//! An annotation lists those that come from the file, so that a later run, on any machine, knows which
//! ones to remove.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

/// Lists the managed keys of each section, as JSON.
const MANAGED_ANNOTATION: &str = "bareplane/managed-metadata";
/// Names the file of the last apply that changed the application.
pub(crate) const FILE_ANNOTATION: &str = "bareplane/file";
/// The annotations that an apply adds; they never come from the user's file.
pub(crate) const BOOKKEEPING_ANNOTATIONS: [&str; 2] = [MANAGED_ANNOTATION, FILE_ANNOTATION];
/// The API server derives a field manager from the user agent.
pub(crate) const FIELD_MANAGER: &str = "bareplane";
const MAP_SECTIONS: [&str; 2] = ["labels", "annotations"];
const FINALIZERS: &str = "finalizers";

/// Prefixes of the annotations that comparisons ignore: kubectl's copy of the object, requests that the
/// controller removes, and its record of sent notifications.
const VOLATILE_PREFIXES: [&str; 5] = [
    "argocd.argoproj.io/application-set-refresh",
    "kubectl.kubernetes.io/last-applied",
    "argocd.argoproj.io/refresh",
    "argocd.argoproj.io/hydrate",
    "notified.notifications.argoproj.io",
];

/// Metadata keys, as pairs of section (labels, annotations or finalizers) and key.
type MetadataKeys = BTreeSet<(String, String)>;

pub(crate) fn is_volatile(annotation: &str) -> bool {
    VOLATILE_PREFIXES.iter().any(|prefix| annotation.starts_with(prefix))
}

pub(crate) fn finalizers(object: &Value) -> Vec<&str> {
    object["metadata"][FINALIZERS].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

/// All keys of the object that a file can manage.
fn present_keys(object: &Value) -> MetadataKeys {
    let section_keys = |section| {
        let keys = object["metadata"][section].as_object().into_iter().flat_map(Map::keys);
        keys.map(move |key| (section, key.as_str()))
    };
    let all_keys = MAP_SECTIONS
        .into_iter()
        .flat_map(section_keys)
        .chain(finalizers(object).into_iter().map(|name| (FINALIZERS, name)));
    all_keys
        .filter(|(_, key)| !BOOKKEEPING_ANNOTATIONS.contains(key) && !is_volatile(key))
        .map(|(section, key)| (section.to_owned(), key.to_owned()))
        .collect()
}

fn recorded_keys(object: &Value) -> Option<MetadataKeys> {
    let annotation_json = object["metadata"]["annotations"][MANAGED_ANNOTATION].as_str()?;
    let sections: BTreeMap<String, Vec<String>> = serde_json::from_str(annotation_json).ok()?;
    let pairs = sections
        .iter()
        .flat_map(|(section, keys)| keys.iter().map(move |key| (section.clone(), key.clone())));
    Some(
        pairs
            .filter(|(section, _)| section == FINALIZERS || MAP_SECTIONS.contains(&section.as_str()))
            .collect(),
    )
}

fn record_keys(object: &mut Value, keys: &MetadataKeys) {
    let mut sections = BTreeMap::<_, Vec<_>>::new();
    for (section, key) in keys {
        sections.entry(section).or_default().push(key);
    }
    object["metadata"]["annotations"][MANAGED_ANNOTATION] = json!(sections).to_string().into();
}

/// Returns the keys that a document, or an object in the undo journal, manages.
fn claimed_keys(object: &Value) -> MetadataKeys {
    recorded_keys(object).unwrap_or_else(|| present_keys(object))
}

/// Returns the value of a metadata key; a finalizer that is present has the value `true`.
fn get_value(object: &Value, (section, key): &(String, String)) -> Option<Value> {
    if section == FINALIZERS {
        return if finalizers(object).contains(&key.as_str()) { Some(Value::Bool(true)) } else { None };
    }
    object["metadata"][section].get(key).cloned()
}

fn set_value(object: &mut Value, (section, key): &(String, String), value: Option<Value>) {
    if section == FINALIZERS {
        let mut names = finalizers(object);
        if value.is_none() {
            names.retain(|name| name != key);
        } else if !names.contains(&key.as_str()) {
            names.push(key);
        }
        object["metadata"][FINALIZERS] = json!(names);
    } else if let Some(value) = value {
        object["metadata"][section][key] = value;
    } else if let Some(map) = object["metadata"].get_mut(section).and_then(Value::as_object_mut) {
        map.shift_remove(key);
    }
}

/// Returns the field sets of the `managedFields` entries that this command wrote.
fn own_field_sets(object: &Value) -> impl Iterator<Item = &Value> {
    let entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    entries.filter(|entry| entry["manager"] == FIELD_MANAGER).map(|entry| &entry["fieldsV1"])
}

/// Adds the managed-keys annotation to an application that an early release wrote without it. The API
/// server's `managedFields` show which keys that release set.
pub(crate) fn adopt(object: &mut Value) {
    if recorded_keys(object).is_some() {
        return;
    }

    let mut keys = present_keys(object);
    keys.retain(|(section, key)| {
        let field = if section == FINALIZERS { format!("v:{}", json!(key)) } else { format!("f:{key}") };
        own_field_sets(object)
            .any(|fields| fields["f:metadata"][format!("f:{section}")].get(&field).is_some())
    });
    if !keys.is_empty() {
        record_keys(object, &keys);
    }
}

/// Whether `live` has the keys that `desired` manages, and manages no others.
pub(crate) fn is_in_sync(live: &Value, desired: &Value) -> bool {
    let keys = claimed_keys(desired);
    keys.iter().all(|key| get_value(live, key) == get_value(desired, key))
        && recorded_keys(live).is_none_or(|recorded| recorded.is_subset(&keys))
}

pub(crate) fn with_managed_keys(document: &Value) -> Value {
    let mut annotated_document = document.clone();
    record_keys(&mut annotated_document, &present_keys(document));
    annotated_document
}

/// Returns `live` with the managed keys of `desired`, and without the keys that only `live` manages.
pub(crate) fn merge(live: &Value, desired: &Value) -> Value {
    let mut merged_object = live.clone();
    let mut keys = claimed_keys(desired);
    keys.extend(recorded_keys(live).unwrap_or_default());
    keys.extend(BOOKKEEPING_ANNOTATIONS.map(|key| ("annotations".to_owned(), key.to_owned())));

    let annotations = desired["metadata"]["annotations"].as_object().into_iter().flat_map(Map::keys);
    keys.extend(
        annotations.filter(|key| is_volatile(key)).map(|key| ("annotations".to_owned(), key.clone())),
    );
    for key in &keys {
        set_value(&mut merged_object, key, get_value(desired, key));
    }
    merged_object
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(labels: &Value, finalizers: &[&str]) -> Value {
        json!({"metadata": {"labels": labels, "finalizers": finalizers}})
    }

    #[test]
    fn merge_removes_dropped_keys_and_keeps_unmanaged_ones() {
        let mut live_object = with_managed_keys(&object(&json!({"team": "a", "tier": "web"}), &["ours"]));
        live_object["metadata"]["labels"]["cost"] = json!("7");
        live_object["metadata"]["finalizers"] = json!(["ours", "theirs"]);
        let document = object(&json!({"team": "a"}), &[]);
        assert!(!is_in_sync(&live_object, &document));
        let merged_object = merge(&live_object, &with_managed_keys(&document));
        assert_eq!(merged_object["metadata"]["labels"], json!({"team": "a", "cost": "7"}));
        assert_eq!(finalizers(&merged_object), ["theirs"]);
        assert!(is_in_sync(&merged_object, &document));
    }

    #[test]
    fn adopts_keys_of_an_early_release_by_field_manager() {
        let mut live_object = object(&json!({"team": "a", "cost": "7"}), &["ours"]);
        live_object["metadata"]["managedFields"] = json!([
            {"manager": "bareplane", "fieldsV1": {"f:metadata": {"f:labels": {"f:team": {}}, "f:finalizers": {"v:\"ours\"": {}}}}},
            {"manager": "kubectl-label", "fieldsV1": {"f:metadata": {"f:labels": {"f:cost": {}}}}},
        ]);
        adopt(&mut live_object);
        assert!(is_in_sync(&live_object, &object(&json!({"team": "a"}), &["ours"])));

        let merged_object = merge(&live_object, &with_managed_keys(&object(&json!({}), &[])));
        assert_eq!(
            (&merged_object["metadata"]["labels"], finalizers(&merged_object).len()),
            (&json!({"cost": "7"}), 0)
        );
    }
}
