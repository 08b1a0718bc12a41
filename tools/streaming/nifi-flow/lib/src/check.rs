//! Validates a flow snapshot against a catalogue of extensions.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::catalogue::{Catalogue, Extension, Property};

/// A problem that a NiFi with the catalogue's extensions would reject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The component's path through its groups, such as `shop/a-orders/read`.
    pub component: String,
    /// The name of the failed check, such as `no-such-type`.
    pub check: &'static str,
    /// The value in the flow, if there is one.
    pub actual: Option<String>,
    /// The acceptable values, if they can be listed.
    pub expected: Option<String>,
    /// A description of the problem.
    pub message: String,
}

/// Validates a snapshot. Returns the violations in snapshot order, and the number of components checked.
pub fn check(snapshot: &Value, catalogue: &Catalogue) -> (Vec<Violation>, usize) {
    let mut services = BTreeSet::new();
    visit_groups(&snapshot["flowContents"], "", &mut |_, group| {
        services.extend(
            array_items(&group["controllerServices"]).filter_map(|service| service["identifier"].as_str()),
        );
    });

    let contexts = snapshot["parameterContexts"].as_object();
    let parameters = contexts.into_iter().flat_map(|contexts| contexts.values());
    let parameters = parameters.flat_map(|context| array_items(&context["parameters"]));
    let parameters = parameters.filter_map(|parameter| parameter["name"].as_str()).collect();
    let mut validator = Validator { catalogue, services, parameters, violations: vec![], component_count: 0 };
    visit_groups(&snapshot["flowContents"], "", &mut |path, group| validator.check_group(path, group));
    (validator.violations, validator.component_count)
}

/// Iterates over a JSON array. Yields nothing for any other value.
pub(crate) fn array_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Visits a group and its descendants, each with its path.
pub(crate) fn visit_groups<'a>(group: &'a Value, prefix: &str, visit: &mut impl FnMut(&str, &'a Value)) {
    let path = format!("{prefix}{}", group["name"].as_str().unwrap_or("?"));
    visit(&path, group);
    for child in array_items(&group["processGroups"]) {
        visit_groups(child, &format!("{path}/"), visit);
    }
}

struct Validator<'a> {
    catalogue: &'a Catalogue,
    services: BTreeSet<&'a str>,
    parameters: BTreeSet<&'a str>,
    violations: Vec<Violation>,
    component_count: usize,
}

impl Validator<'_> {
    fn report(
        &mut self,
        path: &str,
        check: &'static str,
        actual: Option<&str>,
        expected: Option<String>,
        message: String,
    ) {
        let component = path.to_owned();
        let actual = actual.map(str::to_owned);
        self.violations.push(Violation { component, check, actual, expected, message });
    }

    fn check_group(&mut self, path: &str, group: &Value) {
        for service in array_items(&group["controllerServices"]) {
            self.check_component(&format!("{path}/{}", service["name"].as_str().unwrap_or("?")), service);
        }

        let mut component_ids = BTreeSet::new();
        for processor in array_items(&group["processors"]) {
            let processor_path = format!("{path}/{}", processor["name"].as_str().unwrap_or("?"));
            component_ids.extend(processor["identifier"].as_str());
            if let Some(extension) = self.check_component(&processor_path, processor) {
                self.check_relationships(&processor_path, processor, &extension, group);
            }
        }

        for kind in ["funnels", "inputPorts", "outputPorts"] {
            component_ids
                .extend(array_items(&group[kind]).filter_map(|component| component["identifier"].as_str()));
        }

        for connection in array_items(&group["connections"]) {
            for end in ["source", "destination"] {
                let id = connection[end]["id"].as_str().unwrap_or_default();
                let is_in_other_group = connection[end]["groupId"] != group["identifier"];
                if !is_in_other_group && !component_ids.contains(id) {
                    let message = format!("a queue's {end} is not a component of the group");
                    self.report(path, "no-such-component", Some(id), None, message);
                }
            }
        }
    }

    /// Validates a component's type, bundle and properties. Returns its extension if the catalogue has it.
    fn check_component(&mut self, path: &str, component: &Value) -> Option<Extension> {
        self.component_count += 1;
        let class = component["type"].as_str().unwrap_or_default();
        let candidates = self.catalogue.get(class);
        let bundle_field = |name: &str| component["bundle"][name].as_str().unwrap_or_default();
        let archive = bundle_field("artifact");
        let version = bundle_field("version");
        let Some(extension) = candidates
            .iter()
            .find(|candidate| candidate.bundle.0 == archive && candidate.bundle.1 == version)
        else {
            let requested_type = format!("{class} of {archive} {version}");
            let available_bundles =
                candidates.iter().map(|candidate| format!("{} {}", candidate.bundle.0, candidate.bundle.1));
            let available_bundles = available_bundles.collect::<Vec<_>>().join(", ");
            if available_bundles.is_empty() {
                self.report(
                    path,
                    "no-such-type",
                    Some(&requested_type),
                    None,
                    "no archive has this type".into(),
                );
            } else {
                let message = "the type exists, but in another archive or version".into();
                self.report(path, "no-such-version", Some(&requested_type), Some(available_bundles), message);
            }

            return None;
        };

        let extension = extension.clone();
        let property_value = |name: &str| component["properties"][name].as_str();
        for (name, text) in component["properties"].as_object().into_iter().flatten() {
            let Some(text) = text.as_str() else { continue };
            self.check_parameter_references(path, name, text);
            match extension.properties.get(name) {
                Some(property) => self.check_value(path, name, text, property),
                None if extension.has_dynamic_properties => {}
                None => {
                    let message = "the type has no such property and allows no custom ones".to_owned();
                    self.report(path, "no-such-property", Some(name), None, message);
                }
            }
        }

        for (name, property) in &extension.properties {
            let applies = property.dependencies.iter().all(|(dependency, values)| {
                let default_value =
                    extension.properties.get(dependency).and_then(|descriptor| descriptor.default.as_deref());
                let effective_value = property_value(dependency).or(default_value);
                effective_value.is_some_and(|effective_value| {
                    values.is_empty() || values.iter().any(|property_value| property_value == effective_value)
                })
            });

            if property.required && applies && property.default.is_none() && property_value(name).is_none() {
                self.report(
                    path,
                    "missing-property",
                    None,
                    Some(name.clone()),
                    format!("`{name}` needs a value"),
                );
            }
        }

        Some(extension)
    }

    fn check_value(&mut self, path: &str, name: &str, text: &str, property: &Property) {
        let is_parameter = text.starts_with("#{") && text.ends_with('}');
        if property.sensitive && !is_parameter {
            let message = format!("`{name}` is a secret: use a parameter here");
            self.report(path, "secret-in-flow", None, Some("#{…}".into()), message);
        } else if property.identifies_service && !self.services.contains(text) && !is_parameter {
            let message = format!("`{name}` refers to a service that the flow does not have");
            self.report(path, "no-such-service", Some(text), None, message);
        } else if !property.allowable_values.is_empty()
            && !is_parameter
            && !property.allowable_values.iter().any(|allowed| allowed == text)
        {
            let allowed_values = Some(property.allowable_values.join(", "));
            self.report(
                path,
                "no-such-value",
                Some(text),
                allowed_values,
                format!("`{name}` does not accept this value"),
            );
        }
    }

    /// Checks that every parameter that a value references exists.
    fn check_parameter_references(&mut self, path: &str, name: &str, text: &str) {
        for (start, _) in text.match_indices("#{") {
            let Some(parameter) = text[start + 2..].split('}').next() else { continue };
            if !self.parameters.contains(parameter) {
                let message = format!("`{name}` refers to a parameter that the flow does not have");
                self.report(path, "no-such-parameter", Some(parameter), None, message);
            }
        }
    }

    fn check_relationships(&mut self, path: &str, processor: &Value, extension: &Extension, group: &Value) {
        let mut defined_relationships: BTreeSet<&str> =
            extension.relationships.iter().map(String::as_str).collect();
        if extension.has_dynamic_relationships {
            let property_names =
                processor["properties"].as_object().into_iter().flatten().map(|(name, _)| name.as_str());
            defined_relationships
                .extend(property_names.filter(|name| !extension.properties.contains_key(*name)));
        }

        let outgoing_connections = array_items(&group["connections"])
            .filter(|queue| queue["source"]["id"] == processor["identifier"]);
        let connected_relationships =
            outgoing_connections.flat_map(|queue| array_items(&queue["selectedRelationships"]));
        let handled_relationships: BTreeSet<_> = connected_relationships
            .chain(array_items(&processor["autoTerminatedRelationships"]))
            .filter_map(Value::as_str)
            .collect();
        for name in defined_relationships.difference(&handled_relationships) {
            let message = format!("`{name}` is neither connected nor terminated");
            self.report(path, "loose-relationship", Some(name), None, message);
        }

        for name in handled_relationships.difference(&defined_relationships) {
            let message = format!("the type has no relationship `{name}`");
            self.report(path, "no-such-relationship", Some(name), None, message);
        }
    }
}
