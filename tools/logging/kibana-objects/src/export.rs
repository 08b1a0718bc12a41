//! The `export` subcommand. Its output is stable: it changes only when a user edits an object.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Answer, Context, Out, Result};
use serde_json::{Value, json};

use crate::client::Client;
use crate::object::{DASHBOARD_TYPE, VIEW_TYPE, from_wire, name, references, str_field, to_wire};
use crate::response::{ExportSummary, ObjectId};

/// Prints the dashboards with these titles (all if `titles` is empty), and every object that they refer to.
pub(crate) fn run(client: &Client, titles: &[String], out: &mut Out) -> Result {
    let query = json!({"type": [DASHBOARD_TYPE], "includeReferencesDeep": true});
    let mut objects = client.export(&query)?.unwrap_or_default();
    let summary = take_summary(&mut objects).unavailable("reading the summary of the export")?;
    let mut objects: Vec<_> = objects.into_iter().map(from_wire).collect();
    objects.sort_by_cached_key(name);

    let dashboard_exists = |title: &&String| objects.iter().any(|object| is_dashboard_titled(object, title));
    let unknown_titles: Vec<_> = titles.iter().filter(|title| !dashboard_exists(title)).collect();
    for title in &unknown_titles {
        cli::warn(format!("there is no dashboard `{title}`"));
    }

    let selected_names = reachable_names(&objects, titles);
    for missing_name in summary.missing_references.iter().map(ObjectId::name) {
        let referrer = objects.iter().find(|object| {
            selected_names.contains(&name(object))
                && references(object).any(|reference| reference == missing_name)
        });
        if let Some(referrer) = referrer {
            cli::warn(format!("{} refers to {missing_name}, which does not exist", name(referrer)));
        }
    }

    for object in objects.iter().filter(|object| selected_names.contains(&name(object))) {
        out.write(format!("{}\n", to_wire(&without_usage_data(object))).as_bytes())?;
    }
    Ok(Answer::from(unknown_titles.is_empty() && !selected_names.is_empty()))
}

/// Removes the summary line from an export, and returns it.
fn take_summary(lines: &mut Vec<Value>) -> serde_json::Result<ExportSummary> {
    match lines.iter().position(|line| line["exportedCount"].is_number()) {
        Some(index) => serde_json::from_value(lines.remove(index)),
        None => Ok(ExportSummary::default()),
    }
}

fn is_dashboard_titled(object: &Value, title: &str) -> bool {
    str_field(object, "type") == DASHBOARD_TYPE && str_field(&object["attributes"], "title") == title
}

/// Returns the names of the selected dashboards, and of all objects that they refer to, directly or not.
fn reachable_names(objects: &[Value], titles: &[String]) -> BTreeSet<String> {
    let is_selected =
        |object: &&Value| titles.is_empty() || titles.iter().any(|title| is_dashboard_titled(object, title));
    let mut pending_names: Vec<_> = objects.iter().filter(is_selected).map(name).collect();
    let objects_by_name: BTreeMap<_, _> = objects.iter().map(|object| (name(object), object)).collect();

    let mut visited_names = BTreeSet::new();
    while let Some(next_name) = pending_names.pop() {
        if let Some(object) = objects_by_name.get(&next_name)
            && visited_names.insert(next_name)
        {
            pending_names.extend(references(object));
        }
    }

    visited_names
}

/// Removes from a data view the data that changes through mere use: the cached field list and the popularity
/// counts.
pub(crate) fn without_usage_data(object: &Value) -> Value {
    let mut object = object.clone();
    if str_field(&object, "type") != VIEW_TYPE {
        return object;
    }

    for attribute in ["fields", "fieldAttrs"] {
        let parsed_attribute = object["attributes"][attribute]
            .as_str()
            .and_then(|text| serde_json::from_str::<Value>(text).ok());
        let Some(mut fields) = parsed_attribute else { continue };
        let entries: Vec<&mut Value> = match &mut fields {
            Value::Array(fields) => fields.iter_mut().collect(),
            Value::Object(fields) => fields.values_mut().collect(),
            _ => continue,
        };

        let mut is_customized = false;
        for field in entries.into_iter().filter_map(Value::as_object_mut) {
            field.shift_remove("count");
            // A scripted field or a custom label is a user's edit, and must be exported.
            let is_scripted = field.get("scripted") == Some(&Value::Bool(true));
            let has_custom_attributes = attribute == "fieldAttrs" && !field.is_empty();
            is_customized |= is_scripted || has_custom_attributes;
        }

        let attributes = &mut object["attributes"];
        if is_customized {
            attributes[attribute] = fields.to_string().into();
        } else if let Some(attributes) = attributes.as_object_mut() {
            attributes.shift_remove(attribute);
        }
    }

    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn using_a_view_does_not_change_its_export() {
        let view = |fields: &str, field_attrs: &str| {
            let attributes = json!({"title": "l-*", "fields": fields, "fieldAttrs": field_attrs});
            without_usage_data(&json!({"type": VIEW_TYPE, "id": "v", "attributes": attributes}))["attributes"]
                .clone()
        };

        let cached_fields = r#"[{"name":"a","scripted":false,"count":3}]"#;
        assert_eq!(view(cached_fields, r#"{"a":{"count":7}}"#), json!({"title": "l-*"}));
        let scripted_fields = r#"[{"name":"a","scripted":true,"count":3}]"#;
        let attributes = view(scripted_fields, r#"{"a":{"count":7,"customLabel":"A"}}"#);
        assert_eq!(attributes["fields"], r#"[{"name":"a","scripted":true}]"#);
        assert_eq!(attributes["fieldAttrs"], r#"{"a":{"customLabel":"A"}}"#);
    }

    #[test]
    fn exports_only_objects_reachable_from_the_dashboard() {
        let object = |id: &str, title: &str, targets: &[&str]| {
            let references: Vec<_> =
                targets.iter().map(|id| json!({"type": DASHBOARD_TYPE, "id": id})).collect();
            json!({"type": DASHBOARD_TYPE, "id": id, "attributes": {"title": title}, "references": references})
        };
        // References can form cycles.
        let objects = [object("a", "A", &["b"]), object("b", "B", &["a", "gone"]), object("c", "C", &[])];
        let names = reachable_names(&objects, &["B".to_owned()]);
        assert_eq!(names.into_iter().collect::<Vec<_>>(), ["dashboard/a", "dashboard/b"]);
    }
}
