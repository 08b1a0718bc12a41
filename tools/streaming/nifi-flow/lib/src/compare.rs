//! Flattens a flow into named settings, so that two flows can be compared.
//!
//! Identifiers, positions, run states and properties that have their default value are left out. NiFi
//! includes all of these in a downloaded flow.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::check::{array_items, visit_groups};
use crate::merge::is_rendered;
use crate::response::DescribedEntity;

/// The default values of properties, by component class and property name.
#[derive(Clone, Debug, Default)]
pub struct PropertyDefaults(BTreeMap<(String, String), Value>);

impl PropertyDefaults {
    /// Collects the defaults from the descriptors of a server's processors and controller services.
    pub(crate) fn from_components(processors: &[DescribedEntity], services: &[DescribedEntity]) -> Self {
        let mut defaults = BTreeMap::new();
        for entity in processors.iter().chain(services) {
            let Some(component) = &entity.component else { continue };
            for (name, descriptor) in component.descriptors() {
                defaults.insert((component.class.clone(), name.clone()), descriptor.default_value.clone());
            }
        }
        Self(defaults)
    }

    /// Whether a property has a value other than its default.
    pub fn is_overridden(&self, class: &str, name: &str, value: &Value) -> bool {
        !value.is_null() && self.0.get(&(class.to_owned(), name.to_owned())) != Some(value)
    }
}

/// The processor fields that are compared, in addition to type and properties.
const PROCESSOR_FIELDS: [&str; 11] = [
    "schedulingStrategy",
    "schedulingPeriod",
    "executionNode",
    "concurrentlySchedulableTaskCount",
    "autoTerminatedRelationships",
    "retriedRelationships",
    "retryCount",
    "backoffMechanism",
    "maxBackoffPeriod",
    "penaltyDuration",
    "yieldDuration",
];

/// The connection fields that are compared, in addition to source and destination.
const CONNECTION_FIELDS: [&str; 6] = [
    "selectedRelationships",
    "backPressureObjectThreshold",
    "backPressureDataSizeThreshold",
    "flowFileExpiration",
    "prioritizers",
    "loadBalanceStrategy",
];

/// Takes the place of the component name in the [`flatten_settings`] keys of a group's own settings.
pub const GROUP_KEY: &str = "(group)";

/// Returns all settings of a snapshot, keyed by component path and setting name, such as `a-orders/Read
/// orders.Table Name`.
pub fn flatten_settings(snapshot: &Value, defaults: &PropertyDefaults) -> BTreeMap<String, String> {
    let mut services = BTreeMap::new();
    visit_groups(&snapshot["flowContents"], "", &mut |_, group| {
        for service in array_items(&group["controllerServices"]) {
            services.insert(service["identifier"].as_str(), name_of(service));
        }
    });

    let mut settings = BTreeMap::new();
    let root_name_len = name_of(&snapshot["flowContents"]).len();
    visit_groups(&snapshot["flowContents"], "", &mut |path, group| {
        let group_path = path[root_name_len..].trim_start_matches('/');
        let prefix = if group_path.is_empty() { String::new() } else { format!("{group_path}/") };

        let mut group_settings = own_settings(group, group_path.is_empty());
        for component in array_items(&group["processors"]).chain(array_items(&group["controllerServices"])) {
            group_settings.extend(component_settings(component, defaults, &services));
        }
        for connection in array_items(&group["connections"]) {
            group_settings.extend(connection_settings(connection));
        }

        for (key, value) in group_settings {
            settings.insert(format!("{prefix}{key}"), value);
        }
    });
    settings
}

/// Returns the settings of a group itself, without those of its contents.
fn own_settings(group: &Value, is_root: bool) -> Vec<(String, String)> {
    let mut settings = Vec::new();
    if let Some(context) = group["parameterContextName"].as_str() {
        settings.push((format!("{GROUP_KEY}.parameterContextName"), context.to_owned()));
    }

    // The root group's comment belongs to users, so it is not compared.
    if !is_root && let Some(comments) = group["comments"].as_str() {
        settings.push((format!("{GROUP_KEY}.comments"), comments.to_owned()));
    }
    settings
}

/// Returns the settings of a processor or controller service. `services` has the name for each service's identifier.
fn component_settings(
    component: &Value,
    defaults: &PropertyDefaults,
    services: &BTreeMap<Option<&str>, &str>,
) -> Vec<(String, String)> {
    let name = name_of(component);
    let class = component["type"].as_str().unwrap_or_default();
    let mut settings = vec![(format!("{name}.type"), class.to_owned())];

    for (property, value) in component["properties"].as_object().into_iter().flatten() {
        if defaults.is_overridden(class, property, value) {
            let text = match services.get(&value.as_str()) {
                Some(service_name) => (*service_name).to_owned(),
                None => format_value(value),
            };
            settings.push((format!("{name}.{property}"), text));
        }
    }

    for field in PROCESSOR_FIELDS {
        if !component[field].is_null() {
            settings.push((format!("{name}.{field}"), format_value(&component[field])));
        }
    }
    settings
}

fn connection_settings(connection: &Value) -> impl Iterator<Item = (String, String)> {
    let source = name_of(&connection["source"]);
    let destination = name_of(&connection["destination"]);
    let origin = if is_rendered(connection) { "" } else { " (manual)" };

    let name = format!("{source} > {destination}{origin}");
    CONNECTION_FIELDS
        .into_iter()
        .map(move |field| (format!("{name}.{field}"), format_value(&connection[field])))
}

fn name_of(component: &Value) -> &str {
    component["name"].as_str().unwrap_or("?")
}

fn format_value(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let mut formatted_items: Vec<_> = items.iter().map(format_value).collect();
            formatted_items.sort();
            formatted_items.join(", ")
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ignores_positions_states_identifiers_and_defaults() {
        let flow = |id: &str, x: i32, extra: Value| {
            let mut properties = json!({"Writer": format!("s{id}")});
            properties.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
            json!({"flowContents": {"name": "shop", "identifier": id, "position": {"x": x},
                "controllerServices": [{"identifier": format!("s{id}"), "name": "JSON", "type": "J", "properties": {}}],
                "processors": [{"identifier": format!("p{id}"), "name": "Read", "type": "R", "properties": properties,
                    "scheduledState": id, "retriedRelationships": ["b", "a"]}]}})
        };

        let live_processors =
            json!([{"component": {"type": "R", "config": {"descriptors": {"Size": {"defaultValue": "0"}}}}}]);
        let live_processors: Vec<_> = serde_json::from_value(live_processors).unwrap();
        let defaults = PropertyDefaults::from_components(&live_processors, &[]);
        let settings = flatten_settings(&flow("1", 0, json!({})), &defaults);
        assert_eq!(settings, flatten_settings(&flow("2", 9, json!({"Size": "0", "Other": null})), &defaults));
        assert_eq!(settings["Read.Writer"], "JSON");
        assert_eq!(settings["Read.retriedRelationships"], "a, b");
        assert_ne!(settings, flatten_settings(&flow("1", 0, json!({"Size": "1"})), &defaults));
    }
}
