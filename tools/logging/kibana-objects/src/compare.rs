//! Compares and merges saved objects, which a server migrates as it imports them and users add to.

use std::collections::BTreeSet;

use plan_apply::is_superset;
use serde_json::Value;

use crate::export::without_usage_data;
use crate::object::{
    DASHBOARD_TYPE, EXPORT_TOKEN, Mark, SIGNIFICANT_KEYS, VIEW_TYPE, array_items, comparable, name,
    significant_content, str_field,
};
use crate::render::ID_PREFIX;

/// The attributes of a data view that hold its users' formats and fields.
const CUSTOM_FIELD_ATTRIBUTES: [&str; 4] = ["fields", "fieldAttrs", "fieldFormatMap", "runtimeFieldMap"];

/// Whether `live` has everything in `desired`, and nothing left over from an earlier version of `desired`.
pub(crate) fn is_same(live: &Value, desired: &Value) -> bool {
    let live_content = comparable(live);
    let desired_content = comparable(desired);
    if !is_superset(&live_content, &desired_content) {
        return false;
    }
    if str_field(desired, "type") == VIEW_TYPE {
        return is_same_view(live, desired);
    }

    // A migration adds fields. After one, only the digest in the mark identifies the version that was
    // written.
    let is_written_from_desired =
        Mark::from_object(live).is_none_or(|mark| Some(mark) == Mark::from_object(desired));
    if is_from_document(desired) {
        is_written_from_desired || significant_content(&live_content) == significant_content(&desired_content)
    } else if is_migrated(live, desired) {
        is_written_from_desired || live_content == desired_content
    } else {
        live_content == desired_content && named_references(live) == named_references(desired)
    }
}

fn is_same_view(live: &Value, desired: &Value) -> bool {
    let live_view = without_usage_data(live);
    let desired_view = without_usage_data(desired);
    let (attributes, desired_attributes) = (&live_view["attributes"], &desired_view["attributes"]);
    let has_fields = CUSTOM_FIELD_ATTRIBUTES
        .iter()
        .all(|name| desired_attributes.get(name).is_none_or(|value| attributes[name] == *value));
    let mut extra_attributes = entries(attributes).filter(|(name, _)| desired_attributes.get(name).is_none());
    has_fields
        && extra_attributes.all(|(name, value)| is_unmanaged_view_attribute(name, desired) || is_empty(value))
}

/// A document describes only the title and the time field of a data view; an export describes all of it.
fn is_unmanaged_view_attribute(name: &str, desired: &Value) -> bool {
    CUSTOM_FIELD_ATTRIBUTES.contains(&name)
        || str_field(desired, "id").starts_with(ID_PREFIX) && name != "timeFieldName"
}

/// Returns `desired` with those attributes of `live` that users may set.
pub(crate) fn merge(live: &Value, desired: &Value) -> Value {
    let is_view = str_field(desired, "type") == VIEW_TYPE;
    // Additions are dropped if the object was also edited, because they may depend on references that are
    // replaced.
    let keeps_additions =
        is_from_document(desired) && Mark::from_object(live).is_some_and(|mark| mark.matches(live));
    let mut merged_object = desired.clone();
    for (name, value) in entries(&live["attributes"]) {
        let desired_value = desired["attributes"].get(name);
        let should_keep = if is_view {
            desired_value.is_none() && is_unmanaged_view_attribute(name, desired)
        } else {
            keeps_additions
                && !SIGNIFICANT_KEYS.contains(&name.as_str())
                && desired_value.is_none_or(is_empty)
                && !is_empty(value)
        };
        if should_keep {
            merged_object["attributes"][name] = value.clone();
        }
    }

    merged_object
}

/// Whether a user changed an object. Ignores the changes that mere use makes to a data view.
pub(crate) fn is_edited(live: &Value, earlier: &Value) -> bool {
    let live = without_usage_data(live);
    let earlier = without_usage_data(earlier);
    live["attributes"] != earlier["attributes"] || live["references"] != earlier["references"]
}

fn is_from_document(object: &Value) -> bool {
    Mark::from_object(object).is_some_and(|mark| mark.token != EXPORT_TOKEN)
}

fn is_migrated(live: &Value, desired: &Value) -> bool {
    ["typeMigrationVersion", "migrationVersion"].iter().any(|version| live[version] != desired[version])
}

/// The references with the names by which the attributes use them. Servers rename those of a dashboard.
fn named_references(object: &Value) -> BTreeSet<(&str, String)> {
    let references =
        array_items(&object["references"]).filter(|_| str_field(object, "type") != DASHBOARD_TYPE);
    references.map(|reference| (str_field(reference, "name"), name(reference))).collect()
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

    fn exported_object(kind: &str, attributes: &Value) -> Value {
        let mut object = json!({"type": kind, "id": "a", "attributes": attributes, "references": []});
        Mark::stamp_exported(&mut object);
        object
    }

    #[test]
    fn attribute_removed_from_an_export_differs_even_after_a_migration() {
        let old_lens = exported_object("lens", &json!({"title": "L", "state": {"query": "a", "limit": 5}}));
        let new_lens = exported_object("lens", &json!({"title": "L", "state": {"query": "a"}}));
        assert!(is_same(&old_lens, &old_lens) && !is_same(&old_lens, &new_lens));
        let mut migrated_lens = old_lens.clone();
        migrated_lens["typeMigrationVersion"] = "10.1.0".into();
        migrated_lens["attributes"]["state"]["added"] = true.into();
        assert!(is_same(&migrated_lens, &old_lens) && !is_same(&migrated_lens, &new_lens));
    }

    #[test]
    fn swapped_references_are_a_difference() {
        let lens_with = |first: &str, second: &str| {
            let mut lens = exported_object("lens", &json!({"title": "L"}));
            lens["references"] = json!([{"name": "left", "type": VIEW_TYPE, "id": first}, {"name": "right", "type": VIEW_TYPE, "id": second}]);
            lens
        };
        assert!(!is_same(&lens_with("a", "b"), &lens_with("b", "a")));
    }

    #[test]
    fn merging_a_view_drops_omitted_attributes_but_keeps_custom_formats() {
        let live_view = exported_object(
            VIEW_TYPE,
            &json!({"title": "l-*", "sourceFilters": "[1]", "fieldFormatMap": "{\"a\":1}"}),
        );
        let desired_view = exported_object(VIEW_TYPE, &json!({"title": "l-*"}));
        assert!(!is_same(&live_view, &desired_view));
        let merged_view = merge(&live_view, &desired_view);
        assert_eq!(merged_view["attributes"], json!({"title": "l-*", "fieldFormatMap": "{\"a\":1}"}));
        assert!(is_same(&merged_view, &desired_view));
    }

    #[test]
    fn compares_custom_labels_but_ignores_field_popularity() {
        let view = |field: &str| {
            exported_object(VIEW_TYPE, &json!({"title": "l-*", "fieldAttrs": format!("{{\"a\":{field}}}")}))
        };
        let labelled_view = view(r#"{"customLabel":"A"}"#);
        assert!(!is_same(&labelled_view, &view(r#"{"customLabel":"B"}"#)));
        let used_view = view(r#"{"customLabel":"A","count":3}"#);
        assert!(is_same(&used_view, &labelled_view) && !is_edited(&used_view, &labelled_view));
    }
}
