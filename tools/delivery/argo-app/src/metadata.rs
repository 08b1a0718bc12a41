//! The labels, annotations and finalizers of an application, which it shares with other writers.
//!
//! An annotation lists those that come from the file, so that a later run, on any machine, knows which
//! ones to remove.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

/// Lists the managed keys of each section, as JSON.
const MANAGED: &str = "bareplane/managed-metadata";
/// Names the file of the last apply that changed the application.
pub(crate) const FILE: &str = "bareplane/file";
/// The annotations that describe an apply, and are no part of a file.
pub(crate) const BOOKKEEPING: [&str; 2] = [MANAGED, FILE];
/// The API server derives a field manager from the user agent.
const FIELD_MANAGER: &str = "bareplane";
const MAPS: [&str; 2] = ["labels", "annotations"];
const FINALIZERS: &str = "finalizers";

/// A copy of the whole object, requests that the controller removes, and its record of sent notifications.
const VOLATILE: [&str; 4] = [
    "kubectl.kubernetes.io/last-applied",
    "argocd.argoproj.io/refresh",
    "argocd.argoproj.io/hydrate",
    "notified.notifications.argoproj.io",
];

/// Pairs of section and key.
type Keys = BTreeSet<(String, String)>;

pub(crate) fn is_volatile(annotation: &str) -> bool {
    VOLATILE.iter().any(|prefix| annotation.starts_with(prefix))
}

pub(crate) fn finalizers(object: &Value) -> Vec<&str> {
    object["metadata"][FINALIZERS].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

/// All keys of the object that a file can manage.
fn present(object: &Value) -> Keys {
    let of_map = |section| {
        let keys = object["metadata"][section].as_object().into_iter().flat_map(Map::keys);
        keys.map(move |key| (section, key.as_str()))
    };
    let all = MAPS
        .into_iter()
        .flat_map(of_map)
        .chain(finalizers(object).into_iter().map(|name| (FINALIZERS, name)));
    all.filter(|(_, key)| !BOOKKEEPING.contains(key) && !is_volatile(key))
        .map(|(section, key)| (section.to_owned(), key.to_owned()))
        .collect()
}

fn recorded(object: &Value) -> Option<Keys> {
    let text = object["metadata"]["annotations"][MANAGED].as_str()?;
    let sections: BTreeMap<String, Vec<String>> = serde_json::from_str(text).ok()?;
    let pairs = sections
        .iter()
        .flat_map(|(section, keys)| keys.iter().map(move |key| (section.clone(), key.clone())));
    Some(pairs.filter(|(section, _)| section == FINALIZERS || MAPS.contains(&section.as_str())).collect())
}

fn record(object: &mut Value, keys: &Keys) {
    let mut sections = BTreeMap::<_, Vec<_>>::new();
    for (section, key) in keys {
        sections.entry(section).or_default().push(key);
    }
    object["metadata"]["annotations"][MANAGED] = json!(sections).to_string().into();
}

/// The keys that a document, or an object in the journal, asks for.
fn claimed(object: &Value) -> Keys {
    recorded(object).unwrap_or_else(|| present(object))
}

/// A key's value; a finalizer has `true`.
fn value(object: &Value, (section, key): &(String, String)) -> Option<Value> {
    if section == FINALIZERS {
        return finalizers(object).contains(&key.as_str()).then_some(Value::Bool(true));
    }
    object["metadata"][section].get(key).cloned()
}

fn set(object: &mut Value, (section, key): &(String, String), value: Option<Value>) {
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

/// The entries of `managedFields` that this command has caused.
pub(crate) fn own_field_sets(object: &Value) -> impl Iterator<Item = &Value> {
    let entries = object["metadata"]["managedFields"].as_array().into_iter().flatten();
    entries.filter(|entry| entry["manager"] == FIELD_MANAGER).map(|entry| &entry["fieldsV1"])
}

/// Early releases wrote no annotation; the API server's `managedFields` show which keys they set.
pub(crate) fn adopt(object: &mut Value) {
    if recorded(object).is_some() {
        return;
    }
    let mut keys = present(object);
    keys.retain(|(section, key)| {
        let field = if section == FINALIZERS { format!("v:{}", json!(key)) } else { format!("f:{key}") };
        own_field_sets(object)
            .any(|fields| fields["f:metadata"][format!("f:{section}")].get(&field).is_some())
    });
    if !keys.is_empty() {
        record(object, &keys);
    }
}

/// Whether `live` has the keys that `wanted` manages, and manages no others.
pub(crate) fn same(live: &Value, wanted: &Value) -> bool {
    let keys = claimed(wanted);
    keys.iter().all(|key| value(live, key) == value(wanted, key))
        && recorded(live).is_none_or(|recorded| recorded.is_subset(&keys))
}

/// Returns the document with the annotation that lists its keys.
pub(crate) fn marked(document: &Value) -> Value {
    let mut marked = document.clone();
    record(&mut marked, &present(document));
    marked
}

/// Returns `live` with the managed keys of `wanted`, without those that only `live` manages.
pub(crate) fn merge(live: &Value, wanted: &Value) -> Value {
    let mut merged = live.clone();
    let mut keys = claimed(wanted);
    keys.extend(recorded(live).unwrap_or_default());
    keys.extend(BOOKKEEPING.map(|key| ("annotations".to_owned(), key.to_owned())));
    let annotations = wanted["metadata"]["annotations"].as_object().into_iter().flat_map(Map::keys);
    keys.extend(
        annotations.filter(|key| is_volatile(key)).map(|key| ("annotations".to_owned(), key.clone())),
    );
    for key in &keys {
        set(&mut merged, key, value(wanted, key));
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(labels: &Value, finalizers: &[&str]) -> Value {
        json!({"metadata": {"labels": labels, "finalizers": finalizers}})
    }

    #[test]
    fn keys_that_the_file_drops_go_and_foreign_ones_stay() {
        let mut live = marked(&object(&json!({"team": "a", "tier": "web"}), &["ours"]));
        live["metadata"]["labels"]["cost"] = json!("7");
        live["metadata"]["finalizers"] = json!(["ours", "theirs"]);
        let document = object(&json!({"team": "a"}), &[]);
        assert!(!same(&live, &document));
        let merged = merge(&live, &marked(&document));
        assert_eq!(merged["metadata"]["labels"], json!({"team": "a", "cost": "7"}));
        assert_eq!(finalizers(&merged), ["theirs"]);
        assert!(same(&merged, &document));
    }

    #[test]
    fn an_application_of_an_early_release_is_adopted_by_its_field_manager() {
        let mut live = object(&json!({"team": "a", "cost": "7"}), &["ours"]);
        live["metadata"]["managedFields"] = json!([
            {"manager": "bareplane", "fieldsV1": {"f:metadata": {"f:labels": {"f:team": {}}, "f:finalizers": {"v:\"ours\"": {}}}}},
            {"manager": "kubectl-label", "fieldsV1": {"f:metadata": {"f:labels": {"f:cost": {}}}}},
        ]);
        adopt(&mut live);
        assert!(same(&live, &object(&json!({"team": "a"}), &["ours"])));
        let merged = merge(&live, &marked(&object(&json!({}), &[])));
        assert_eq!((&merged["metadata"]["labels"], finalizers(&merged).len()), (&json!({"cost": "7"}), 0));
    }
}
