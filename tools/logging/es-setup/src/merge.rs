//! Merges the fields that es-setup manages into a live object, and keeps all others.
//!
//! An object is in line with the document if merging changes nothing. So a managed field that the
//! document omits is a difference, and a default that the server adds is not.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::objects::{COMMON_COMPONENT, STATE_DELETED, STATE_WRITTEN};

const OWNER_POINTER: &str = "/_meta/bareplane/document";
/// JSON pointer to the names of the fields that es-setup gave a type. An index inherits the list with its
/// mappings.
const FIELD_NAMES_POINTER: &str = "/_meta/bareplane/fields";
const MAPPINGS_POINTER: &str = "/template/mappings";

/// The definitions of a mapping's fields, by dotted name.
pub(crate) type Fields = BTreeMap<String, Value>;

/// Returns `live` with the managed fields of `desired`.
pub(crate) fn merge(live: &Value, desired: &Value) -> Value {
    let mut merged_object = live.clone();
    // The kind of the object follows from a key that only this kind has.
    if desired["policy"].get("phases").is_some() {
        merge_ilm_policy(&mut merged_object["policy"], &desired["policy"]);
    } else if desired["policy"].get("states").is_some() {
        merge_ism_policy(&mut merged_object["policy"], &desired["policy"]);
    } else if desired.get("index_patterns").is_some() {
        merge_index_template(&mut merged_object, desired);
    } else if desired.get("template").is_some() {
        merge_component_template(&mut merged_object, desired);
    } else {
        merged_object.clone_from(desired);
    }

    merged_object
}

/// Returns `earlier` with the unmanaged fields that `live` has gained since.
pub(crate) fn restore(live: &Value, earlier: &Value) -> Value {
    fn add_missing(target: &mut Value, source: &Value) {
        let (Some(target), Some(source)) = (target.as_object_mut(), source.as_object()) else { return };
        for (key, value) in source {
            add_missing(target.entry(key).or_insert_with(|| value.clone()), value);
        }
    }
    let mut restored_object = earlier.clone();
    add_missing(&mut restored_object, &merge(live, earlier));
    restored_object
}

/// Whether `live` has the managed fields of `desired`, and none that `desired` omits.
pub(crate) fn is_same(live: &Value, desired: &Value) -> bool {
    let mut merged_object = merge(live, desired);
    // Templates of early releases do not list their fields, which alone is no reason to write them.
    let field_names = format!("{MAPPINGS_POINTER}{FIELD_NAMES_POINTER}");
    if live.pointer(&field_names).is_none() {
        remove_at(&mut merged_object, &field_names);
    }
    merged_object == *live
}

/// The `name` of the document that wrote an object.
pub(crate) fn owner(object: &Value) -> Option<&str> {
    let object = object.get("policy").unwrap_or(object);
    // An ISM policy has no `_meta`. Its description ends with `(document NAME)`.
    let from_description = || object["description"].as_str()?.strip_suffix(')')?.rsplit_once("(document ");
    object.pointer(OWNER_POINTER).and_then(Value::as_str).or_else(|| Some(from_description()?.1))
}

/// The name of an ISM state that es-setup does not write. Transitions to it cannot be merged.
pub(crate) fn foreign_state(object: &Value) -> Option<&str> {
    let mut names = array_items(&object["policy"]["states"]).filter_map(|state| state["name"].as_str());
    names.find(|name| ![STATE_WRITTEN, STATE_DELETED].contains(name))
}

fn merge_ilm_policy(policy: &mut Value, desired: &Value) {
    for path in [OWNER_POINTER, "/phases/hot/min_age", "/phases/hot/actions/rollover"] {
        copy_at(policy, desired, path);
    }

    let delete_action = "/phases/delete/actions/delete";
    if desired["phases"].get("delete").is_none() {
        remove_at(policy, "/phases/delete");
        return;
    }

    copy_at(policy, desired, "/phases/delete/min_age");
    if policy.pointer(delete_action).is_none() {
        copy_at(policy, desired, delete_action);
    }
}

fn merge_ism_policy(policy: &mut Value, desired: &Value) {
    for path in ["/description", "/default_state"] {
        copy_at(policy, desired, path);
    }
    if ism_templates(policy) != ism_templates(desired) {
        copy_at(policy, desired, "/ism_template");
    }
    policy["states"] = merge_ism_states(policy, desired);
}

/// The patterns and the priority by which ISM attaches a policy to new indexes.
pub(crate) fn ism_templates(policy: &Value) -> Vec<Value> {
    let managed_part = |template: &Value| json!({"index_patterns": template["index_patterns"], "priority": template["priority"]});
    array_items(&policy["ism_template"]).map(managed_part).collect()
}

/// Whether two ISM policies roll over and delete an index at the same time.
pub(crate) fn has_same_lifecycle(policy: &Value, desired: &Value) -> bool {
    policy["default_state"] == desired["default_state"]
        && merge_ism_states(policy, desired) == policy["states"]
}

fn merge_ism_states(policy: &Value, desired: &Value) -> Value {
    let merge_state = |desired: &Value| {
        let Some(live) = array_items(&policy["states"]).find(|live| live["name"] == desired["name"]) else {
            return desired.clone();
        };
        let mut state = live.clone();
        state["actions"] = merge_ism_actions(&live["actions"], &desired["actions"]).into();
        copy_at(&mut state, desired, "/transitions");
        state
    };
    array_items(&desired["states"]).map(merge_state).collect()
}

fn merge_ism_actions(live: &Value, desired: &Value) -> Vec<Value> {
    const ROLLOVER_CONDITIONS: [&str; 4] =
        ["min_primary_shard_size", "min_index_age", "min_size", "min_doc_count"];

    let mut actions: Vec<_> = array_items(live).cloned().collect();
    for kind in ["rollover", "delete"] {
        let is_kind = |action: &Value| action.get(kind).is_some();
        match (actions.iter().position(is_kind), array_items(desired).find(|action| is_kind(action))) {
            (_, None) => actions.retain(|action| !is_kind(action)),
            (None, Some(desired)) => actions.push(desired.clone()),
            (Some(position), Some(desired)) if kind == "rollover" => {
                for condition in &ROLLOVER_CONDITIONS {
                    copy_at(&mut actions[position], desired, &format!("/rollover/{condition}"));
                }
            }
            (Some(_), Some(_)) => {}
        }
    }

    actions
}

fn merge_index_template(template: &mut Value, desired: &Value) {
    for path in [OWNER_POINTER, "/index_patterns", "/priority"] {
        copy_at(template, desired, path);
    }
    for setting in ["number_of_shards", "number_of_replicas", "lifecycle/name"] {
        copy_at(template, desired, &format!("/template/settings/index/{setting}"));
    }
    if template.get("data_stream").is_none() {
        copy_at(template, desired, "/data_stream");
    }

    if uses_common_component(desired) && !uses_common_component(template) {
        let other_components = array_items(&template["composed_of"]).cloned();
        template["composed_of"] =
            std::iter::once(COMMON_COMPONENT.into()).chain(other_components).collect::<Vec<Value>>().into();
    }

    let live_mappings = &template["template"]["mappings"];
    let desired_mappings = &desired["template"]["mappings"];
    let live_fields = flatten_fields(live_mappings);
    let replaced_fields = managed_fields(live_mappings);
    let mut merged_fields = live_fields.clone();
    merged_fields.retain(|name, _| !replaced_fields.contains_key(name));
    merged_fields.extend(managed_fields(desired_mappings));
    if merged_fields != live_fields {
        template["template"]["mappings"]["properties"] = nest_as_properties(merged_fields);
    }

    copy_at(template, desired, &format!("{MAPPINGS_POINTER}{FIELD_NAMES_POINTER}"));
}

pub(crate) fn uses_common_component(template: &Value) -> bool {
    array_items(&template["composed_of"]).any(|name| name == COMMON_COMPONENT)
}

fn merge_component_template(component: &mut Value, desired: &Value) {
    copy_at(component, desired, &format!("{MAPPINGS_POINTER}/date_detection"));
    let (mappings, desired) = (&mut component["template"]["mappings"], &desired["template"]["mappings"]);
    let mut merged_fields = flatten_fields(mappings);
    merged_fields.extend(flatten_fields(desired));
    if merged_fields != flatten_fields(mappings) {
        mappings["properties"] = nest_as_properties(merged_fields);
    }

    // Each dynamic template is a map with one key, its name.
    let rule_name = |rule: &Value| rule.as_object().and_then(|rule| rule.keys().next().cloned());
    let mut rules: Vec<_> = array_items(&mappings["dynamic_templates"]).cloned().collect();
    for desired in array_items(&desired["dynamic_templates"]) {
        match rules.iter().position(|rule| rule_name(rule) == rule_name(desired)) {
            Some(position) => rules[position].clone_from(desired),
            None => rules.push(desired.clone()),
        }
    }

    if !rules.is_empty() {
        mappings["dynamic_templates"] = rules.into();
    }
}

/// Lists the fields of a mapping. An object is listed only if it has parameters of its own.
pub(crate) fn flatten_fields(mappings: &Value) -> Fields {
    let mut definitions = Fields::new();
    for (name, field) in mappings["properties"].as_object().into_iter().flatten() {
        let mut definition = field.as_object().cloned().unwrap_or_default();
        definition.shift_remove("properties");
        if !definition.is_empty() {
            definitions.insert(name.clone(), definition.into());
        }
        definitions.extend(
            flatten_fields(field).into_iter().map(|(child, field)| (format!("{name}.{child}"), field)),
        );
    }

    definitions
}

/// Returns the names in a mapping's list of managed fields, or `None` if an early release wrote the mapping.
pub(crate) fn field_names(mappings: &Value) -> Option<Vec<&str>> {
    Some(array_items(mappings.pointer(FIELD_NAMES_POINTER)?).filter_map(Value::as_str).collect())
}

fn managed_fields(mappings: &Value) -> Fields {
    let mut fields = flatten_fields(mappings);
    if let Some(names) = field_names(mappings) {
        fields.retain(|name, _| names.contains(&name.as_str()));
    }
    fields
}

pub(crate) fn nest_as_properties(fields: Fields) -> Value {
    let mut mappings = json!({"properties": {}});
    // An object sorts before its fields.
    for (name, definition) in fields {
        *name.split('.').fold(&mut mappings, |parent, segment| &mut parent["properties"][segment]) =
            definition;
    }
    mappings["properties"].take()
}

pub(crate) fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Makes `target` equal to `source` at a JSON pointer. Removes the value if `source` has none there.
fn copy_at(target: &mut Value, source: &Value, pointer: &str) {
    let Some(value) = source.pointer(pointer) else { return remove_at(target, pointer) };
    let slot = pointer.split('/').skip(1).fold(target, |parent, key| {
        if !parent.is_object() {
            *parent = Map::new().into();
        }
        &mut parent[key]
    });
    slot.clone_from(value);
}

/// Removes the value at a JSON pointer, and the parents that this leaves empty.
fn remove_at(target: &mut Value, pointer: &str) {
    let Some((parent, key)) = pointer.rsplit_once('/') else { return };
    let Some(fields) = target.pointer_mut(parent).and_then(Value::as_object_mut) else { return };
    if fields.shift_remove(key).is_some() && fields.is_empty() {
        remove_at(target, parent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document;
    use crate::objects::{ServerKind, desired_objects};

    /// The policy and the index template of a stream with these settings.
    fn render(kind: ServerKind, settings: &str) -> [Value; 2] {
        let document_yaml = format!("version: 1\nstreams:\n  a: {{names: [a-*], {settings}}}\n");
        let objects = desired_objects(&document::parse(&document_yaml).unwrap(), kind);
        [1, 2].map(|i| objects[i].object.clone().unwrap())
    }

    #[test]
    fn omitting_a_setting_is_a_difference_and_restores_its_default() {
        let settings = [
            "keep: 9d, rollover: {age: 30d}",
            "rollover: {size: 1GiB}",
            "shards: 2",
            "replicas: 0",
            "priority: 300",
            "fields: {client: ip}",
            "fields: {app.ms: long, a.b.c: date}",
        ];

        for kind in [ServerKind::Elasticsearch, ServerKind::Opensearch] {
            for setting in settings {
                let old_objects = render(kind, setting);
                let new_objects = render(kind, "");
                assert!(
                    !is_same(&old_objects[0], &new_objects[0]) || !is_same(&old_objects[1], &new_objects[1]),
                    "{kind:?} {setting}"
                );
                assert_eq!(
                    [0, 1].map(|i| merge(&old_objects[i], &new_objects[i])),
                    new_objects,
                    "{kind:?} {setting}"
                );
            }
        }
    }

    #[test]
    fn preserves_server_defaults_and_unmanaged_phases() {
        let [desired_policy, _] = render(ServerKind::Elasticsearch, "keep: 9d");
        let mut live_policy = desired_policy.clone();
        live_policy["policy"]["phases"]["delete"]["actions"]["delete"] =
            json!({"delete_searchable_snapshot": true});
        live_policy["policy"]["phases"]["warm"] = json!({"min_age": "2d", "actions": {"readonly": {}}});
        assert!(is_same(&live_policy, &desired_policy));

        let merged_policy = merge(&live_policy, &render(ServerKind::Elasticsearch, "")[0]);
        assert_eq!(
            merged_policy["policy"]["phases"].as_object().unwrap().keys().collect::<Vec<_>>(),
            ["hot", "warm"]
        );

        let [desired_policy, _] = render(ServerKind::Opensearch, "keep: 9d");
        let mut live_policy = desired_policy.clone();
        live_policy["policy"]["ism_template"][0]["last_updated_time"] = 7.into();
        live_policy["policy"]["states"][0]["actions"][0]["retry"] = json!({"count": 3});
        live_policy["policy"]["states"][0]["actions"][0]["rollover"]["copy_alias"] = false.into();
        assert!(is_same(&live_policy, &desired_policy));
    }

    #[test]
    fn restoring_a_policy_keeps_the_foreign_phases_of_both_versions() {
        let [mut earlier, _] = render(ServerKind::Elasticsearch, "");
        let [mut live, _] = render(ServerKind::Elasticsearch, "keep: 9d");
        earlier["policy"]["phases"]["warm"] = json!({"min_age": "2d"});
        live["policy"]["phases"]["cold"] = json!({"min_age": "5d"});
        let restored_policy = restore(&live, &earlier);
        earlier["policy"]["phases"]["cold"] = json!({"min_age": "5d"});
        assert_eq!(restored_policy, earlier);
    }

    #[test]
    fn a_template_of_an_early_release_is_adopted_with_all_its_fields() {
        let [_, desired_template] = render(ServerKind::Elasticsearch, "fields: {client: ip}");
        let mut live_template = desired_template.clone();
        remove_at(&mut live_template, "/template/mappings/_meta");
        assert!(is_same(&live_template, &desired_template));
        let [_, without_fields] = render(ServerKind::Elasticsearch, "");
        assert!(!is_same(&live_template, &without_fields));
        assert_eq!(merge(&live_template, &without_fields), without_fields);
    }
}
