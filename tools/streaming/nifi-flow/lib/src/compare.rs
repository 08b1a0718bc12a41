//! Flattens a flow into named settings, so that two flows can be compared.
//!
//! Identifiers, positions, run states and properties that have their default value are left out. NiFi
//! includes all of these in a downloaded flow.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::check::{array_items, visit_groups};
use crate::merge::is_rendered;

/// The default values of properties, by component class and property name.
#[derive(Clone, Debug, Default)]
pub struct PropertyDefaults(BTreeMap<(String, String), Value>);

impl PropertyDefaults {
    /// Collects the defaults from the descriptors of a server's processors and controller services.
    pub fn from_components(processors: &[Value], services: &[Value]) -> Self {
        let mut defaults = BTreeMap::new();
        for entity in processors.iter().chain(services) {
            let component = &entity["component"];
            let class = component["type"].as_str().unwrap_or_default();
            let descriptors =
                component["config"]["descriptors"].as_object().or(component["descriptors"].as_object());
            for (name, descriptor) in descriptors.into_iter().flatten() {
                defaults.insert((class.to_owned(), name.clone()), descriptor["defaultValue"].clone());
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
            services.insert(service["identifier"].as_str(), service["name"].as_str().unwrap_or("?"));
        }
    });

    let mut settings = BTreeMap::new();
    let root_name_len = snapshot["flowContents"]["name"].as_str().unwrap_or("?").len();
    visit_groups(&snapshot["flowContents"], "", &mut |path, group| {
        let prefix = path[root_name_len..].trim_start_matches('/');
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };

        // The root group's comment belongs to users, so it is not compared.
        for field in
            ["parameterContextName", "comments"].into_iter().take(if prefix.is_empty() { 1 } else { 2 })
        {
            settings.extend(
                group[field].as_str().map(|text| (format!("{prefix}{GROUP_KEY}.{field}"), text.to_owned())),
            );
        }

        let component_name = |component: &Value| component["name"].as_str().unwrap_or("?").to_owned();
        for component in array_items(&group["processors"]).chain(array_items(&group["controllerServices"])) {
            let component_path = format!("{prefix}{}", component_name(component));
            let class = component["type"].as_str().unwrap_or_default();
            settings.insert(format!("{component_path}.type"), class.to_owned());
            for (component_name, value) in component["properties"].as_object().into_iter().flatten() {
                if defaults.is_overridden(class, component_name, value) {
                    let display_value = services
                        .get(&value.as_str())
                        .map_or_else(|| format_value(value), |service| (*service).to_owned());
                    settings.insert(format!("{component_path}.{component_name}"), display_value);
                }
            }

            settings.extend(
                PROCESSOR_FIELDS
                    .iter()
                    .filter(|field| !component[**field].is_null())
                    .map(|field| (format!("{component_path}.{field}"), format_value(&component[*field]))),
            );
        }

        for queue in array_items(&group["connections"]) {
            let origin = if is_rendered(queue) { "" } else { " (manual)" };
            let connection_path = format!(
                "{prefix}{} > {}{origin}",
                component_name(&queue["source"]),
                component_name(&queue["destination"])
            );
            settings.extend(
                CONNECTION_FIELDS
                    .iter()
                    .map(|field| (format!("{connection_path}.{field}"), format_value(&queue[*field]))),
            );
        }
    });
    settings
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
        let defaults = PropertyDefaults::from_components(live_processors.as_array().unwrap(), &[]);
        let settings = flatten_settings(&flow("1", 0, json!({})), &defaults);
        assert_eq!(settings, flatten_settings(&flow("2", 9, json!({"Size": "0", "Other": null})), &defaults));
        assert_eq!(settings["Read.Writer"], "JSON");
        assert_eq!(settings["Read.retriedRelationships"], "a, b");
        assert_ne!(settings, flatten_settings(&flow("1", 0, json!({"Size": "1"})), &defaults));
    }
}
