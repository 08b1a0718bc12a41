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
    // The version of a UUID is the first digit of its third group.
    id.as_str().is_some_and(|id| id.as_bytes().get(14) == Some(&b'5'))
}

pub(crate) fn is_rendered(component: &Value) -> bool {
    is_rendered_id(&component["identifier"])
}

/// Returns the snapshot without the components that users have added. Their connections to and from
/// rendered components stay, since they change what the flow does.
pub fn rendered_part(snapshot: &Value) -> Value {
    fn strip_added_components(group: &mut Value) {
        for name in COMPONENT_LISTS {
            let Some(components) = group.get_mut(name).and_then(Value::as_array_mut) else { continue };
            components.retain(|component| {
                is_rendered(component)
                    || ["source", "destination"].iter().any(|end| is_rendered_id(&component[*end]["id"]))
            });
            if name == "processGroups" {
                components.iter_mut().for_each(strip_added_components);
            }
        }
    }

    let mut snapshot = snapshot.clone();
    strip_added_components(&mut snapshot["flowContents"]);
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
            let display_names =
                ["name", "label", "componentType"].into_iter().filter_map(|field| component[field].as_str());
            names.extend(
                display_names.filter(|text| !text.is_empty()).take(1).map(|name| format!("{path}/{name}")),
            );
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
    let mut merged_snapshot = desired.clone();
    let mut lost_components = Vec::new();
    merge_group(&mut merged_snapshot["flowContents"], &live["flowContents"], keeps, &mut lost_components);
    if let Some(comments) = live["flowContents"].get("comments") {
        merged_snapshot["flowContents"]["comments"] = comments.clone();
    }

    let merged_ids = identifiers(&merged_snapshot["flowContents"]);
    drop_dangling_connections(&mut merged_snapshot["flowContents"], &merged_ids);
    let removed_ids = &identifiers(&live["flowContents"]) - &merged_ids;
    visit_groups(&merged_snapshot["flowContents"], "", &mut |path, group| {
        for component in array_items(&group["processors"]).chain(array_items(&group["controllerServices"])) {
            let mut property_values =
                component["properties"].as_object().into_iter().flat_map(|properties| properties.values());
            if property_values.any(|value| value.as_str().is_some_and(|id| removed_ids.contains(id))) {
                lost_components.push(format!("{path}/{}", component["name"].as_str().unwrap_or_default()));
            }
        }
    });

    for section in ["externalControllerServices", "parameterContexts", "parameterProviders"] {
        for (name, live) in live[section].as_object().into_iter().flatten() {
            let entry = &mut merged_snapshot[section][name];
            if entry.is_null() {
                *entry = live.clone();
            } else if let Some(inherited) = live.get("inheritedParameterContexts") {
                entry["inheritedParameterContexts"] = inherited.clone();
            }
        }
    }

    if lost_components.is_empty() { Ok(merged_snapshot) } else { Err(lost_components) }
}

/// Adds to a rendered group what users have added to the `live` one. `lost` gets the names of what cannot be kept.
fn merge_group(group: &mut Value, live: &Value, keeps: KeepsProperty, lost: &mut Vec<String>) {
    copy_fields(group, live, UNMANAGED_FIELDS.into_iter().filter(|field| *field != "comments"));
    let rendered_ids = |group: &Value| -> BTreeSet<String> {
        let components = COMPONENT_LISTS
            .iter()
            .flat_map(|name| array_items(&group[*name]))
            .filter(|component| is_rendered(component));
        components.map(|component| component["identifier"].to_string()).collect()
    };

    // New components are placed for the rendered layout, and would cover moved ones.
    let keeps_layout = rendered_ids(group).is_subset(&rendered_ids(live));
    for name in COMPONENT_LISTS {
        let mut components: Vec<_> = array_items(&group[name]).cloned().collect();
        for live_component in array_items(&live[name]) {
            match components
                .iter_mut()
                .find(|component| component["identifier"] == live_component["identifier"])
            {
                Some(component)
                    if is_rendered(live_component) && component["type"] == live_component["type"] =>
                {
                    copy_fields(component, live_component, keeps_layout.then_some("position"));
                    match name {
                        "processGroups" => merge_group(component, live_component, keeps, lost),
                        _ => merge_component(name, component, live_component, keeps),
                    }
                }
                // The rendered component takes the place of the live one.
                Some(_) => {}
                // A rendered component is removed, and with a group all that users have added to it.
                None if is_rendered(live_component) => lost.extend(added_components(live_component)),
                // A user's connection into a rendered component is dropped.
                None if is_rendered_id(&live_component["destination"]["id"]) => {}
                None => components.push(live_component.clone()),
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
    let endpoint_exists = |end: &Value| {
        end["type"].as_str().is_some_and(|kind| kind.starts_with("REMOTE"))
            || end["id"].as_str().is_some_and(|id| ids.contains(id))
    };
    if let Some(connections) = group.get_mut("connections").and_then(Value::as_array_mut) {
        connections.retain(|connection| {
            endpoint_exists(&connection["source"]) && endpoint_exists(&connection["destination"])
        });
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

    const MANUAL_COMPONENT_ID: &str = "0a6d1c52-0000-3000-8000-000000000001";

    fn flow(processors: &[Value], connections: &[Value]) -> Value {
        let orders = json!({"identifier": uuid("orders"), "name": "orders", "processors": processors, "connections": connections});
        json!({"flowContents": {"name": "shop", "processGroups": [orders]}})
    }

    #[test]
    fn keeps_an_added_processor_and_its_input_but_drops_a_connection_into_the_flow() {
        let read_processor = json!({"identifier": uuid("Read")});
        let audit_processor = json!({"identifier": MANUAL_COMPONENT_ID, "name": "Audit"});
        let connection = |name: &str, from: &str, to: &str| json!({"identifier": name, "source": {"id": from}, "destination": {"id": to}});
        let tap = connection("tap", &uuid("Read"), MANUAL_COMPONENT_ID);
        let inlet = connection("inlet", MANUAL_COMPONENT_ID, &uuid("Read"));
        let live_flow = flow(&[read_processor.clone(), audit_processor.clone()], &[tap.clone(), inlet]);
        let merged_flow =
            merge(&flow(std::slice::from_ref(&read_processor), &[]), &live_flow, &|_, _, _| false).unwrap();
        let orders = &merged_flow["flowContents"]["processGroups"][0];
        assert_eq!(
            (&orders["processors"], &orders["connections"]),
            (&json!([read_processor, audit_processor]), &json!([tap]))
        );
    }

    #[test]
    fn a_group_with_an_added_processor_is_not_removed() {
        let live_flow = flow(&[json!({"identifier": MANUAL_COMPONENT_ID, "name": "Audit"})], &[]);
        let flow_without_group = json!({"flowContents": {"name": "shop"}});
        assert_eq!(
            merge(&flow_without_group, &live_flow, &|_, _, _| false),
            Err(vec!["orders/Audit".to_owned()])
        );
        assert!(merge(&flow_without_group, &flow(&[], &[]), &|_, _, _| false).is_ok());
    }
}
