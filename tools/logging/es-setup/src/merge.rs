//! Merges the fields that es-setup manages into a live object, and keeps all others.
//!
//! An object is in line with the document if merging changes nothing. So a managed field that the
//! document omits is a difference, and a default that the server adds is not.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::objects::{COMMON, DELETED, WRITTEN};

const OWNER: &str = "/_meta/bareplane/document";
/// The names of the fields that es-setup gave a type. An index inherits them with its mappings.
const FIELD_NAMES: &str = "/_meta/bareplane/fields";
const MAPPINGS: &str = "/template/mappings";

/// The definitions of a mapping's fields, by dotted name.
pub(crate) type Fields = BTreeMap<String, Value>;

/// Returns `live` with the managed fields of `wanted`.
pub(crate) fn merge(live: &Value, wanted: &Value) -> Value {
    let mut merged = live.clone();
    if wanted["policy"].get("phases").is_some() {
        ilm_policy(&mut merged["policy"], &wanted["policy"]);
    } else if wanted["policy"].get("states").is_some() {
        ism_policy(&mut merged["policy"], &wanted["policy"]);
    } else if wanted.get("index_patterns").is_some() {
        index_template(&mut merged, wanted);
    } else if wanted.get("template").is_some() {
        component_template(&mut merged, wanted);
    } else {
        merged.clone_from(wanted);
    }
    merged
}

/// Returns `earlier` with the unmanaged fields that `live` has gained since.
pub(crate) fn restore(live: &Value, earlier: &Value) -> Value {
    fn add_missing(target: &mut Value, source: &Value) {
        let (Some(target), Some(source)) = (target.as_object_mut(), source.as_object()) else { return };
        for (key, value) in source {
            add_missing(target.entry(key).or_insert_with(|| value.clone()), value);
        }
    }
    let mut restored = earlier.clone();
    add_missing(&mut restored, &merge(live, earlier));
    restored
}

/// Whether `live` has the managed fields of `wanted`, and none that `wanted` omits.
pub(crate) fn is_same(live: &Value, wanted: &Value) -> bool {
    let mut merged = merge(live, wanted);
    // Templates of early releases do not list their fields, which alone is no reason to write them.
    let field_names = format!("{MAPPINGS}{FIELD_NAMES}");
    if live.pointer(&field_names).is_none() {
        remove(&mut merged, &field_names);
    }
    merged == *live
}

/// The `name` of the document that wrote an object.
pub(crate) fn owner(object: &Value) -> Option<&str> {
    let object = object.get("policy").unwrap_or(object);
    let described = || object["description"].as_str()?.strip_suffix(')')?.rsplit_once("(document ");
    object.pointer(OWNER).and_then(Value::as_str).or_else(|| Some(described()?.1))
}

/// The name of an ISM state that es-setup does not write. Transitions to it cannot be merged.
pub(crate) fn foreign_state(object: &Value) -> Option<&str> {
    let mut names = list(&object["policy"]["states"]).filter_map(|state| state["name"].as_str());
    names.find(|name| ![WRITTEN, DELETED].contains(name))
}

fn ilm_policy(policy: &mut Value, wanted: &Value) {
    for path in [OWNER, "/phases/hot/min_age", "/phases/hot/actions/rollover"] {
        copy(policy, wanted, path);
    }
    let delete_action = "/phases/delete/actions/delete";
    if wanted["phases"].get("delete").is_none() {
        remove(policy, "/phases/delete");
        return;
    }
    copy(policy, wanted, "/phases/delete/min_age");
    if policy.pointer(delete_action).is_none() {
        copy(policy, wanted, delete_action);
    }
}

fn ism_policy(policy: &mut Value, wanted: &Value) {
    for path in ["/description", "/default_state"] {
        copy(policy, wanted, path);
    }
    if ism_templates(policy) != ism_templates(wanted) {
        copy(policy, wanted, "/ism_template");
    }
    policy["states"] = ism_states(policy, wanted);
}

/// The patterns and the priority by which ISM attaches a policy to new indexes.
pub(crate) fn ism_templates(policy: &Value) -> Vec<Value> {
    let managed = |it: &Value| json!({"index_patterns": it["index_patterns"], "priority": it["priority"]});
    list(&policy["ism_template"]).map(managed).collect()
}

/// Whether two ISM policies roll over and delete an index at the same time.
pub(crate) fn has_same_lifecycle(policy: &Value, wanted: &Value) -> bool {
    policy["default_state"] == wanted["default_state"] && ism_states(policy, wanted) == policy["states"]
}

fn ism_states(policy: &Value, wanted: &Value) -> Value {
    let merge_state = |wanted: &Value| {
        let Some(live) = list(&policy["states"]).find(|live| live["name"] == wanted["name"]) else {
            return wanted.clone();
        };
        let mut state = live.clone();
        state["actions"] = ism_actions(&live["actions"], &wanted["actions"]).into();
        copy(&mut state, wanted, "/transitions");
        state
    };
    list(&wanted["states"]).map(merge_state).collect()
}

fn ism_actions(live: &Value, wanted: &Value) -> Vec<Value> {
    const CONDITIONS: [&str; 4] = ["min_primary_shard_size", "min_index_age", "min_size", "min_doc_count"];
    let mut actions: Vec<_> = list(live).cloned().collect();
    for kind in ["rollover", "delete"] {
        let is_kind = |action: &Value| action.get(kind).is_some();
        match (actions.iter().position(is_kind), list(wanted).find(|action| is_kind(action))) {
            (_, None) => actions.retain(|action| !is_kind(action)),
            (None, Some(wanted)) => actions.push(wanted.clone()),
            (Some(at), Some(wanted)) if kind == "rollover" => {
                CONDITIONS.iter().for_each(|it| copy(&mut actions[at], wanted, &format!("/rollover/{it}")));
            }
            (Some(_), Some(_)) => {}
        }
    }
    actions
}

fn index_template(template: &mut Value, wanted: &Value) {
    for path in [OWNER, "/index_patterns", "/priority"] {
        copy(template, wanted, path);
    }
    for setting in ["number_of_shards", "number_of_replicas", "lifecycle/name"] {
        copy(template, wanted, &format!("/template/settings/index/{setting}"));
    }
    if template.get("data_stream").is_none() {
        copy(template, wanted, "/data_stream");
    }
    if uses_common(wanted) && !uses_common(template) {
        let others = list(&template["composed_of"]).cloned();
        template["composed_of"] = std::iter::once(COMMON.into()).chain(others).collect::<Vec<Value>>().into();
    }

    let (live_mappings, wanted_mappings) =
        (&template["template"]["mappings"], &wanted["template"]["mappings"]);
    let (live_fields, replaced) = (fields(live_mappings), managed_fields(live_mappings));
    let mut merged = live_fields.clone();
    merged.retain(|name, _| !replaced.contains_key(name));
    merged.extend(managed_fields(wanted_mappings));
    if merged != live_fields {
        template["template"]["mappings"]["properties"] = properties(merged);
    }
    copy(template, wanted, &format!("{MAPPINGS}{FIELD_NAMES}"));
}

pub(crate) fn uses_common(template: &Value) -> bool {
    list(&template["composed_of"]).any(|name| name == COMMON)
}

fn component_template(component: &mut Value, wanted: &Value) {
    copy(component, wanted, &format!("{MAPPINGS}/date_detection"));
    let (mappings, wanted) = (&mut component["template"]["mappings"], &wanted["template"]["mappings"]);
    let mut merged = fields(mappings);
    merged.extend(fields(wanted));
    if merged != fields(mappings) {
        mappings["properties"] = properties(merged);
    }
    // Each dynamic template is a map with one key, its name.
    let name = |rule: &Value| rule.as_object().and_then(|rule| rule.keys().next().cloned());
    let mut rules: Vec<_> = list(&mappings["dynamic_templates"]).cloned().collect();
    for wanted in list(&wanted["dynamic_templates"]) {
        match rules.iter().position(|rule| name(rule) == name(wanted)) {
            Some(at) => rules[at].clone_from(wanted),
            None => rules.push(wanted.clone()),
        }
    }
    if !rules.is_empty() {
        mappings["dynamic_templates"] = rules.into();
    }
}

/// Lists the fields of a mapping. An object is listed only if it has parameters of its own.
pub(crate) fn fields(mappings: &Value) -> Fields {
    let mut all = Fields::new();
    for (name, field) in mappings["properties"].as_object().into_iter().flatten() {
        let mut definition = field.as_object().cloned().unwrap_or_default();
        definition.shift_remove("properties");
        if !definition.is_empty() {
            all.insert(name.clone(), definition.into());
        }
        all.extend(fields(field).into_iter().map(|(child, field)| (format!("{name}.{child}"), field)));
    }
    all
}

/// The names in a mapping's list of managed fields; none if an early release wrote it.
pub(crate) fn field_names(mappings: &Value) -> Option<Vec<&str>> {
    Some(list(mappings.pointer(FIELD_NAMES)?).filter_map(Value::as_str).collect())
}

fn managed_fields(mappings: &Value) -> Fields {
    let mut fields = fields(mappings);
    if let Some(names) = field_names(mappings) {
        fields.retain(|name, _| names.contains(&name.as_str()));
    }
    fields
}

/// Nests fields as the `properties` of a mapping.
pub(crate) fn properties(fields: Fields) -> Value {
    let mut mappings = json!({"properties": {}});
    // An object sorts before its fields.
    for (name, definition) in fields {
        *name.split('.').fold(&mut mappings, |parent, step| &mut parent["properties"][step]) = definition;
    }
    mappings["properties"].take()
}

pub(crate) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Makes `target` equal to `source` at a JSON pointer, also where `source` has nothing.
fn copy(target: &mut Value, source: &Value, pointer: &str) {
    let Some(value) = source.pointer(pointer) else { return remove(target, pointer) };
    let place = pointer.split('/').skip(1).fold(target, |parent, key| {
        if !parent.is_object() {
            *parent = Map::new().into();
        }
        &mut parent[key]
    });
    place.clone_from(value);
}

/// Removes the value at a JSON pointer, and the parents that this leaves empty.
fn remove(target: &mut Value, pointer: &str) {
    let Some((parent, key)) = pointer.rsplit_once('/') else { return };
    let Some(fields) = target.pointer_mut(parent).and_then(Value::as_object_mut) else { return };
    if fields.shift_remove(key).is_some() && fields.is_empty() {
        remove(target, parent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document;
    use crate::objects::{Kind, wanted};

    /// The policy and the index template of a stream with these settings.
    fn render(kind: Kind, settings: &str) -> [Value; 2] {
        let text = format!("version: 1\nstreams:\n  a: {{names: [a-*], {settings}}}\n");
        let objects = wanted(&document::parse(&text).unwrap(), kind);
        [1, 2].map(|at| objects[at].object.clone().unwrap())
    }

    #[test]
    fn each_omitted_setting_is_a_difference_and_leaves_no_trace() {
        let settings = [
            "keep: 9d, rollover: {age: 30d}",
            "rollover: {size: 1GiB}",
            "shards: 2",
            "replicas: 0",
            "priority: 300",
            "fields: {client: ip}",
            "fields: {app.ms: long, a.b.c: date}",
        ];
        for kind in [Kind::Elasticsearch, Kind::Opensearch] {
            for setting in settings {
                let (old, new) = (render(kind, setting), render(kind, ""));
                assert!(!is_same(&old[0], &new[0]) || !is_same(&old[1], &new[1]), "{kind:?} {setting}");
                assert_eq!([0, 1].map(|at| merge(&old[at], &new[at])), new, "{kind:?} {setting}");
            }
        }
    }

    #[test]
    fn server_defaults_and_foreign_phases_are_no_difference_and_survive() {
        let [wanted, _] = render(Kind::Elasticsearch, "keep: 9d");
        let mut live = wanted.clone();
        live["policy"]["phases"]["delete"]["actions"]["delete"] = json!({"delete_searchable_snapshot": true});
        live["policy"]["phases"]["warm"] = json!({"min_age": "2d", "actions": {"readonly": {}}});
        assert!(is_same(&live, &wanted));
        let merged = merge(&live, &render(Kind::Elasticsearch, "")[0]);
        assert_eq!(
            merged["policy"]["phases"].as_object().unwrap().keys().collect::<Vec<_>>(),
            ["hot", "warm"]
        );

        let [wanted, _] = render(Kind::Opensearch, "keep: 9d");
        let mut live = wanted.clone();
        live["policy"]["ism_template"][0]["last_updated_time"] = 7.into();
        live["policy"]["states"][0]["actions"][0]["retry"] = json!({"count": 3});
        live["policy"]["states"][0]["actions"][0]["rollover"]["copy_alias"] = false.into();
        assert!(is_same(&live, &wanted));
    }

    #[test]
    fn restoring_a_policy_keeps_the_foreign_phases_of_both_versions() {
        let ([mut earlier, _], [mut live, _]) =
            (render(Kind::Elasticsearch, ""), render(Kind::Elasticsearch, "keep: 9d"));
        earlier["policy"]["phases"]["warm"] = json!({"min_age": "2d"});
        live["policy"]["phases"]["cold"] = json!({"min_age": "5d"});
        let restored = restore(&live, &earlier);
        earlier["policy"]["phases"]["cold"] = json!({"min_age": "5d"});
        assert_eq!(restored, earlier);
    }

    #[test]
    fn a_template_of_an_early_release_is_adopted_with_all_its_fields() {
        let [_, wanted] = render(Kind::Elasticsearch, "fields: {client: ip}");
        let mut live = wanted.clone();
        remove(&mut live, "/template/mappings/_meta");
        assert!(is_same(&live, &wanted));
        let [_, without] = render(Kind::Elasticsearch, "");
        assert!(!is_same(&live, &without));
        assert_eq!(merge(&live, &without), without);
    }
}
