//! Compares and merges saved objects, which a server migrates as it imports them and users add to.

use std::collections::BTreeSet;

use plan_apply::is_superset;
use serde_json::Value;

use crate::export::still;
use crate::object::{DASHBOARD, FILE, KNOWN, Mark, VIEW, known, list, meaning, name, text};
use crate::render::ID_PREFIX;

/// The attributes of a data view that hold its users' formats and fields.
const CUSTOM_FIELDS: [&str; 4] = ["fields", "fieldAttrs", "fieldFormatMap", "runtimeFieldMap"];

/// Whether `live` has all that `wanted` has, and nothing that an earlier version of `wanted` left.
pub(crate) fn is_same(live: &Value, wanted: &Value) -> bool {
    let (live_content, wanted_content) = (meaning(live), meaning(wanted));
    if !is_superset(&live_content, &wanted_content) {
        return false;
    }
    if text(wanted, "type") == VIEW {
        return is_same_view(live, wanted);
    }
    // A migration adds fields, and then only the digest in the mark tells which version was written.
    let is_written_from_wanted = Mark::of(live).is_none_or(|mark| Some(mark) == Mark::of(wanted));
    if is_from_document(wanted) {
        is_written_from_wanted || known(&live_content) == known(&wanted_content)
    } else if is_migrated(live, wanted) {
        is_written_from_wanted || live_content == wanted_content
    } else {
        live_content == wanted_content && named_references(live) == named_references(wanted)
    }
}

fn is_same_view(live: &Value, wanted: &Value) -> bool {
    let (live_view, wanted_view) = (still(live), still(wanted));
    let (attributes, wanted_attributes) = (&live_view["attributes"], &wanted_view["attributes"]);
    let has_fields =
        CUSTOM_FIELDS.iter().all(|it| wanted_attributes.get(it).is_none_or(|value| attributes[it] == *value));
    let mut extra = entries(attributes).filter(|(name, _)| wanted_attributes.get(name).is_none());
    has_fields && extra.all(|(name, value)| is_users_view_attribute(name, wanted) || is_empty(value))
}

/// A document describes only the title and the time field of a data view; an export describes all of it.
fn is_users_view_attribute(name: &str, wanted: &Value) -> bool {
    CUSTOM_FIELDS.contains(&name) || text(wanted, "id").starts_with(ID_PREFIX) && name != "timeFieldName"
}

/// Returns `wanted` with the attributes of `live` that are its users' to set.
pub(crate) fn merge(live: &Value, wanted: &Value) -> Value {
    let is_view = text(wanted, "type") == VIEW;
    // Additions to an object that was also edited may need references that are replaced.
    let keeps_additions = is_from_document(wanted) && Mark::of(live).is_some_and(|mark| mark.fits(live));
    let mut merged = wanted.clone();
    for (name, value) in entries(&live["attributes"]) {
        let wanted_value = wanted["attributes"].get(name);
        let is_kept = if is_view {
            wanted_value.is_none() && is_users_view_attribute(name, wanted)
        } else {
            keeps_additions
                && !KNOWN.contains(&name.as_str())
                && wanted_value.is_none_or(is_empty)
                && !is_empty(value)
        };
        if is_kept {
            merged["attributes"][name] = value.clone();
        }
    }
    merged
}

/// Whether a user changed an object. A data view also changes when it is only used.
pub(crate) fn is_edited(live: &Value, earlier: &Value) -> bool {
    let (live, earlier) = (still(live), still(earlier));
    live["attributes"] != earlier["attributes"] || live["references"] != earlier["references"]
}

fn is_from_document(object: &Value) -> bool {
    Mark::of(object).is_some_and(|mark| mark.token != FILE)
}

fn is_migrated(live: &Value, wanted: &Value) -> bool {
    ["typeMigrationVersion", "migrationVersion"].iter().any(|version| live[version] != wanted[version])
}

/// The references with the names by which the attributes use them. Servers rename those of a dashboard.
fn named_references(object: &Value) -> BTreeSet<(&str, String)> {
    let references = list(&object["references"]).filter(|_| text(object, "type") != DASHBOARD);
    references.map(|reference| (text(reference, "name"), name(reference))).collect()
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Whether a value is one that servers fill in for an absent attribute.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => ["", "{}", "[]"].contains(&text.as_str()),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn exported(kind: &str, attributes: &Value) -> Value {
        let mut object = json!({"type": kind, "id": "a", "attributes": attributes, "references": []});
        Mark::put_of_file(&mut object);
        object
    }

    #[test]
    fn an_attribute_taken_out_of_an_export_is_a_difference_also_after_a_migration() {
        let old = exported("lens", &json!({"title": "L", "state": {"query": "a", "limit": 5}}));
        let new = exported("lens", &json!({"title": "L", "state": {"query": "a"}}));
        assert!(is_same(&old, &old) && !is_same(&old, &new));
        let mut migrated = old.clone();
        migrated["typeMigrationVersion"] = "10.1.0".into();
        migrated["attributes"]["state"]["added"] = true.into();
        assert!(is_same(&migrated, &old) && !is_same(&migrated, &new));
    }

    #[test]
    fn swapped_references_are_a_difference() {
        let with = |first: &str, second: &str| {
            let mut lens = exported("lens", &json!({"title": "L"}));
            lens["references"] = json!([{"name": "left", "type": VIEW, "id": first}, {"name": "right", "type": VIEW, "id": second}]);
            lens
        };
        assert!(!is_same(&with("a", "b"), &with("b", "a")));
    }

    #[test]
    fn an_exported_view_loses_omitted_attributes_but_not_its_users_formats() {
        let live =
            exported(VIEW, &json!({"title": "l-*", "sourceFilters": "[1]", "fieldFormatMap": "{\"a\":1}"}));
        let wanted = exported(VIEW, &json!({"title": "l-*"}));
        assert!(!is_same(&live, &wanted));
        let merged = merge(&live, &wanted);
        assert_eq!(merged["attributes"], json!({"title": "l-*", "fieldFormatMap": "{\"a\":1}"}));
        assert!(is_same(&merged, &wanted));
    }

    #[test]
    fn a_label_of_a_view_counts_and_its_popularity_does_not() {
        let view = |field: &str| {
            exported(VIEW, &json!({"title": "l-*", "fieldAttrs": format!("{{\"a\":{field}}}")}))
        };
        let labelled = view(r#"{"customLabel":"A"}"#);
        assert!(!is_same(&labelled, &view(r#"{"customLabel":"B"}"#)));
        let used = view(r#"{"customLabel":"A","count":3}"#);
        assert!(is_same(&used, &labelled) && !is_edited(&used, &labelled));
    }
}
