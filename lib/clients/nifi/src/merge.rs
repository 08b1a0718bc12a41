//! Keeps what users have added to a rendered flow, since NiFi replaces a group's content as a whole.
//!
//! Rendered components have identifiers of UUID version 5 (see [`crate::uuid`]); NiFi gives all others
//! version 3 or 4.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::check::{array_items, visit_groups};

const COMPONENT_LISTS: [&str; 9] = [
    "processGroups",
    "processors",
    "controllerServices",
    "connections",
    "funnels",
    "labels",
    "inputPorts",
    "outputPorts",
    "remoteProcessGroups",
];

/// The fields of rendered components that no document determines, and that keep their live value.
const UNMANAGED_FIELDS: [&str; 19] = [
    "comments",
    "style",
    "annotationData",
    "bulletinLevel",
    "runDurationMillis",
    "bends",
    "labelIndex",
    "zIndex",
    "loadBalanceCompression",
    "partitioningAttribute",
    "defaultFlowFileExpiration",
    "defaultBackPressureObjectThreshold",
    "defaultBackPressureDataSizeThreshold",
    "executionEngine",
    "maxConcurrentTasks",
    "statelessFlowTimeout",
    "flowFileConcurrency",
    "flowFileOutboundPolicy",
    "logFileSuffix",
];

/// Decides whether a property that the rendered service lacks keeps its live value, by class, name and value.
pub type KeepsProperty<'a> = &'a dyn Fn(&str, &str, &Value) -> bool;

fn is_rendered_id(id: &Value) -> bool {
    id.as_str().is_some_and(|id| id.as_bytes().get(14) == Some(&b'5'))
}

pub(crate) fn is_rendered(component: &Value) -> bool {
    is_rendered_id(&component["identifier"])
}

/// Returns the snapshot without the components that users have added. Their connections to and from
/// rendered components stay, since they change what the flow does.
pub fn rendered_part(snapshot: &Value) -> Value {
    fn strip(group: &mut Value) {
        for name in COMPONENT_LISTS {
            let Some(components) = group.get_mut(name).and_then(Value::as_array_mut) else { continue };
            components.retain(|component| {
                is_rendered(component)
                    || ["source", "destination"].iter().any(|end| is_rendered_id(&component[*end]["id"]))
            });
            if name == "processGroups" {
                components.iter_mut().for_each(strip);
            }
        }
    }
    let mut snapshot = snapshot.clone();
    strip(&mut snapshot["flowContents"]);
    snapshot
}

/// Names the components that users have added to a group and the groups within it.
pub fn added_components(group: &Value) -> Vec<String> {
    let mut names = Vec::new();
    visit_groups(group, "", &mut |path, group| {
        for component in COMPONENT_LISTS
            .iter()
            .flat_map(|name| array_items(&group[*name]))
            .filter(|component| !is_rendered(component))
        {
            let texts =
                ["name", "label", "componentType"].into_iter().filter_map(|field| component[field].as_str());
            names.extend(texts.filter(|text| !text.is_empty()).take(1).map(|name| format!("{path}/{name}")));
        }
    });
    names
}

/// Returns the snapshot that replaces `live`: `desired`, plus the components and settings that users have
/// added.
///
/// A connection that a user has drawn into a rendered component, or from one that is removed, is dropped.
///
/// # Errors
/// Names the users' components that would be deleted with a group, or that use a service that is removed.
pub fn merge(desired: &Value, live: &Value, keeps: KeepsProperty) -> Result<Value, Vec<String>> {
    let mut merged = desired.clone();
    let mut lost = Vec::new();
    merge_group(&mut merged["flowContents"], &live["flowContents"], keeps, &mut lost);
    if let Some(comments) = live["flowContents"].get("comments") {
        merged["flowContents"]["comments"] = comments.clone();
    }
    let ids = identifiers(&merged["flowContents"]);
    drop_dangling_connections(&mut merged["flowContents"], &ids);
    let removed = &identifiers(&live["flowContents"]) - &ids;
    visit_groups(&merged["flowContents"], "", &mut |path, group| {
        for component in array_items(&group["processors"]).chain(array_items(&group["controllerServices"])) {
            let mut values =
                component["properties"].as_object().into_iter().flat_map(|properties| properties.values());
            if values.any(|value| value.as_str().is_some_and(|id| removed.contains(id))) {
                lost.push(format!("{path}/{}", component["name"].as_str().unwrap_or_default()));
            }
        }
    });
    for section in ["externalControllerServices", "parameterContexts", "parameterProviders"] {
        for (name, live) in live[section].as_object().into_iter().flatten() {
            let entry = &mut merged[section][name];
            if entry.is_null() {
                *entry = live.clone();
            } else if let Some(inherited) = live.get("inheritedParameterContexts") {
                entry["inheritedParameterContexts"] = inherited.clone();
            }
        }
    }
    if lost.is_empty() { Ok(merged) } else { Err(lost) }
}

fn merge_group(group: &mut Value, live: &Value, keeps: KeepsProperty, lost: &mut Vec<String>) {
    copy_fields(group, live, UNMANAGED_FIELDS.into_iter().filter(|field| *field != "comments"));
    let rendered = |group: &Value| -> BTreeSet<String> {
        let components = COMPONENT_LISTS
            .iter()
            .flat_map(|name| array_items(&group[*name]))
            .filter(|component| is_rendered(component));
        components.map(|component| component["identifier"].to_string()).collect()
    };
    // New components are placed for the rendered layout, and would cover moved ones.
    let keeps_layout = rendered(group).is_subset(&rendered(live));
    for name in COMPONENT_LISTS {
        let mut components: Vec<_> = array_items(&group[name]).cloned().collect();
        for old in array_items(&live[name]) {
            match components.iter_mut().find(|component| component["identifier"] == old["identifier"]) {
                Some(component) if is_rendered(old) && component["type"] == old["type"] => {
                    copy_fields(component, old, keeps_layout.then_some("position"));
                    match name {
                        "processGroups" => merge_group(component, old, keeps, lost),
                        _ => merge_component(name, component, old, keeps),
                    }
                }
                Some(_) => {}
                None if is_rendered(old) => lost.extend(added_components(old)),
                None if is_rendered_id(&old["destination"]["id"]) => {}
                None => components.push(old.clone()),
            }
        }
        group[name] = components.into();
    }
}

fn merge_component(list: &str, component: &mut Value, live: &Value, keeps: KeepsProperty) {
    copy_fields(component, live, UNMANAGED_FIELDS);
    match list {
        "connections" => copy_fields(component, live, ["name"]),
        "processors" if live["scheduledState"] == "DISABLED" => {
            copy_fields(component, live, ["scheduledState"]);
        }
        "controllerServices" => {
            for (name, value) in live["properties"].as_object().into_iter().flatten() {
                if keeps(live["type"].as_str().unwrap_or_default(), name, value) {
                    component["properties"][name] = value.clone();
                    // A descriptor tells NiFi that the value identifies a service.
                    if let Some(descriptor) = live["propertyDescriptors"].get(name) {
                        component["propertyDescriptors"][name] = descriptor.clone();
                    }
                }
            }
        }
        _ => {}
    }
}

fn copy_fields<'a>(to: &mut Value, from: &Value, fields: impl IntoIterator<Item = &'a str>) {
    for field in fields {
        if let Some(value) = from.get(field).filter(|value| *value != "") {
            to[field] = value.clone();
        }
    }
}

fn identifiers(group: &Value) -> BTreeSet<String> {
    let mut ids = BTreeSet::new();
    visit_groups(group, "", &mut |_, group| {
        let components = COMPONENT_LISTS.iter().flat_map(|name| array_items(&group[*name]));
        ids.extend(components.filter_map(|component| component["identifier"].as_str()).map(str::to_owned));
    });
    ids
}

fn drop_dangling_connections(group: &mut Value, ids: &BTreeSet<String>) {
    // The ports of remote groups are not among the identifiers.
    let exists = |end: &Value| {
        end["type"].as_str().is_some_and(|kind| kind.starts_with("REMOTE"))
            || end["id"].as_str().is_some_and(|id| ids.contains(id))
    };
    if let Some(connections) = group.get_mut("connections").and_then(Value::as_array_mut) {
        connections.retain(|connection| exists(&connection["source"]) && exists(&connection["destination"]));
    }
    for child in group.get_mut("processGroups").and_then(Value::as_array_mut).into_iter().flatten() {
        drop_dangling_connections(child, ids);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::uuid;

    const MANUAL: &str = "0a6d1c52-0000-3000-8000-000000000001";

    fn flow(processors: &[Value], connections: &[Value]) -> Value {
        let orders = json!({"identifier": uuid("orders"), "name": "orders", "processors": processors, "connections": connections});
        json!({"flowContents": {"name": "shop", "processGroups": [orders]}})
    }

    #[test]
    fn keeps_an_added_processor_and_its_input_but_drops_a_connection_into_the_flow() {
        let (read, audit) =
            (json!({"identifier": uuid("Read")}), json!({"identifier": MANUAL, "name": "Audit"}));
        let connection = |name: &str, from: &str, to: &str| json!({"identifier": name, "source": {"id": from}, "destination": {"id": to}});
        let (tap, inlet) =
            (connection("tap", &uuid("Read"), MANUAL), connection("inlet", MANUAL, &uuid("Read")));
        let live = flow(&[read.clone(), audit.clone()], &[tap.clone(), inlet]);
        let merged = merge(&flow(std::slice::from_ref(&read), &[]), &live, &|_, _, _| false).unwrap();
        let orders = &merged["flowContents"]["processGroups"][0];
        assert_eq!((&orders["processors"], &orders["connections"]), (&json!([read, audit]), &json!([tap])));
    }

    #[test]
    fn a_group_with_an_added_processor_is_not_removed() {
        let live = flow(&[json!({"identifier": MANUAL, "name": "Audit"})], &[]);
        let without = json!({"flowContents": {"name": "shop"}});
        assert_eq!(merge(&without, &live, &|_, _, _| false), Err(vec!["orders/Audit".to_owned()]));
        assert!(merge(&without, &flow(&[], &[]), &|_, _, _| false).is_ok());
    }
}
