//! Gives the properties of a flow the names that a server has for them.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::response::{ComponentDefinition, PropertyDescriptor, decode};
use crate::{Api, Error, Result};

/// The properties of a type of component, each with its name, in the server's order.
type Descriptors = Vec<(String, PropertyDescriptor)>;

/// The lists of components in a group, each with the name of its kind in the API's paths.
const KINDS: [(&str, &str); 2] = [("processors", "processor"), ("controllerServices", "controller-service")];

impl Api {
    /// Renames the properties of a snapshot that the server spells differently. NiFi would do so itself on import, and
    /// the flow would never read back as it was written.
    ///
    /// # Errors
    /// As [`Api::get`]. A type that the server does not describe keeps its names.
    pub fn adapt_property_names(&self, snapshot: &mut Value) -> Result<()> {
        self.adapt_group(&mut snapshot["flowContents"], &mut BTreeMap::new())
    }

    fn adapt_group(&self, group: &mut Value, cache: &mut BTreeMap<String, Descriptors>) -> Result<()> {
        for (list, kind) in KINDS {
            for component in group[list].as_array_mut().into_iter().flatten() {
                let path = definition_path(kind, component);
                if !cache.contains_key(&path) {
                    let descriptors = self.descriptors(&path)?;
                    cache.insert(path.clone(), descriptors);
                }

                if let Some(properties) = component["properties"].as_object_mut() {
                    *properties = std::mem::take(properties)
                        .into_iter()
                        .map(|(name, value)| (server_name(name, &cache[&path]), value))
                        .collect();
                }
            }
        }

        for child in group["processGroups"].as_array_mut().into_iter().flatten() {
            self.adapt_group(child, cache)?;
        }
        Ok(())
    }

    /// Reads the descriptors of a type. There are none if the server does not describe it.
    fn descriptors(&self, path: &str) -> Result<Descriptors> {
        let definition: Option<ComponentDefinition> = match self.get(path) {
            Err(Error::Rejected(_) | Error::Http(http_client::Error::Status { .. })) => None,
            response => response?,
        };
        let properties = definition.and_then(|definition| definition.property_descriptors);

        let mut descriptors = Vec::new();
        for (name, descriptor) in properties.unwrap_or_default() {
            descriptors.push((name, decode("GET", path, descriptor)?));
        }
        Ok(descriptors)
    }
}

fn definition_path(kind: &str, component: &Value) -> String {
    let bundle = &component["bundle"];
    let segments = [&bundle["group"], &bundle["artifact"], &bundle["version"], &component["type"]];
    let segments = segments.map(|segment| segment.as_str().unwrap_or_default());
    format!("/flow/{kind}-definition/{}", segments.join("/"))
}

/// Finds a property by its name or display name, apart from case, blanks and punctuation.
fn server_name(name: String, descriptors: &Descriptors) -> String {
    if descriptors.iter().any(|(key, _)| *key == name) {
        return name;
    }

    let letters = letters_of(&name);
    for (key, descriptor) in descriptors {
        let display_name = descriptor.display_name.as_deref().unwrap_or_default();
        if letters_of(key) == letters || letters_of(display_name) == letters {
            return key.clone();
        }
    }
    name
}

fn letters_of(text: &str) -> String {
    text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_property_in_another_spelling_and_keeps_dynamic_ones() {
        let descriptors = serde_json::json!([["Max Rows Per FlowFile", {}], ["Regular Expression", {"displayName": "Search Value"}]]);
        let descriptors = serde_json::from_value(descriptors).unwrap();
        let names = ["Max Rows Per Flow File", "Search Value", "kafka.key"]
            .map(|name| server_name(name.to_owned(), &descriptors));
        assert_eq!(names, ["Max Rows Per FlowFile", "Regular Expression", "kafka.key"]);
    }
}
