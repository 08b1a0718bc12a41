//! What a flow says, so that two of them can be compared.
//!
//! Identifiers, positions, and whether something runs are left out, and so is a
//! property that has the value it has by itself: what NiFi gives back has all of them.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::check::{each_group, list};
use crate::merge::is_rendered;

/// The values properties have by themselves, by type and name.
#[derive(Clone, Debug, Default)]
pub struct Defaults(BTreeMap<(String, String), Value>);

impl Defaults {
    /// As a running NiFi tells them of its processors and services.
    pub fn of(processors: &[Value], services: &[Value]) -> Self {
        let mut all = BTreeMap::new();
        for one in processors.iter().chain(services) {
            let it = &one["component"];
            let class = it["type"].as_str().unwrap_or_default();
            let descriptors = it["config"]["descriptors"].as_object().or(it["descriptors"].as_object());
            for (name, descriptor) in descriptors.into_iter().flatten() {
                all.insert((class.to_owned(), name.clone()), descriptor["defaultValue"].clone());
            }
        }
        Self(all)
    }

    /// Whether a property has a value other than its default.
    pub fn is_overridden(&self, class: &str, name: &str, value: &Value) -> bool {
        !value.is_null() && self.0.get(&(class.to_owned(), name.to_owned())) != Some(value)
    }
}

/// Of a processor, beside its type and properties.
const PROCESSOR: [&str; 11] = [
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

/// Of a queue, beside its ends.
const QUEUE: [&str; 6] = [
    "selectedRelationships",
    "backPressureObjectThreshold",
    "backPressureDataSizeThreshold",
    "flowFileExpiration",
    "prioritizers",
    "loadBalanceStrategy",
];

/// Stands for a group itself in the names of [`lines`].
pub const GROUP: &str = "(group)";

/// All a snapshot says, each under the name of who it is about:
/// `a-orders/Read orders.Table Name`.
pub fn lines(snapshot: &Value, defaults: &Defaults) -> BTreeMap<String, String> {
    let mut services = BTreeMap::new();
    each_group(&snapshot["flowContents"], "", &mut |_, group| {
        for service in list(&group["controllerServices"]) {
            services.insert(service["identifier"].as_str(), service["name"].as_str().unwrap_or("?"));
        }
    });
    let mut all = BTreeMap::new();
    let outermost = snapshot["flowContents"]["name"].as_str().unwrap_or("?").len();
    each_group(&snapshot["flowContents"], "", &mut |path, group| {
        let at = path[outermost..].trim_start_matches('/');
        let at = if at.is_empty() { String::new() } else { format!("{at}/") };
        // The outermost group's comment is left to users.
        for field in ["parameterContextName", "comments"].into_iter().take(if at.is_empty() { 1 } else { 2 })
        {
            all.extend(group[field].as_str().map(|text| (format!("{at}{GROUP}.{field}"), text.to_owned())));
        }
        let name = |it: &Value| it["name"].as_str().unwrap_or("?").to_owned();
        for it in list(&group["processors"]).chain(list(&group["controllerServices"])) {
            let at = format!("{at}{}", name(it));
            let class = it["type"].as_str().unwrap_or_default();
            all.insert(format!("{at}.type"), class.to_owned());
            for (name, value) in it["properties"].as_object().into_iter().flatten() {
                if defaults.is_overridden(class, name, value) {
                    let value =
                        services.get(&value.as_str()).map_or_else(|| said(value), |it| (*it).to_owned());
                    all.insert(format!("{at}.{name}"), value);
                }
            }
            all.extend(
                PROCESSOR
                    .iter()
                    .filter(|field| !it[**field].is_null())
                    .map(|field| (format!("{at}.{field}"), said(&it[*field]))),
            );
        }
        for queue in list(&group["connections"]) {
            let origin = if is_rendered(queue) { "" } else { " (manual)" };
            let at = format!("{at}{} > {}{origin}", name(&queue["source"]), name(&queue["destination"]));
            all.extend(QUEUE.iter().map(|field| (format!("{at}.{field}"), said(&queue[*field]))));
        }
    });
    all
}

fn said(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let mut items: Vec<_> = items.iter().map(said).collect();
            items.sort();
            items.join(", ")
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn positions_states_identifiers_and_defaults_are_no_difference() {
        let flow = |id: &str, x: i32, more: Value| {
            let mut properties = json!({"Writer": format!("s{id}")});
            properties.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            json!({"flowContents": {"name": "shop", "identifier": id, "position": {"x": x},
                "controllerServices": [{"identifier": format!("s{id}"), "name": "JSON", "type": "J", "properties": {}}],
                "processors": [{"identifier": format!("p{id}"), "name": "Read", "type": "R", "properties": properties,
                    "scheduledState": id, "retriedRelationships": ["b", "a"]}]}})
        };
        let live =
            json!([{"component": {"type": "R", "config": {"descriptors": {"Size": {"defaultValue": "0"}}}}}]);
        let defaults = Defaults::of(live.as_array().unwrap(), &[]);
        let ours = lines(&flow("1", 0, json!({})), &defaults);
        assert_eq!(ours, lines(&flow("2", 9, json!({"Size": "0", "Other": null})), &defaults));
        assert_eq!(ours["Read.Writer"], "JSON");
        assert_eq!(ours["Read.retriedRelationships"], "a, b");
        assert_ne!(ours, lines(&flow("1", 0, json!({"Size": "1"})), &defaults));
    }
}
