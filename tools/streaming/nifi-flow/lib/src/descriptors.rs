//! Gives the properties of a flow the names that a server has for them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde_json::{Map, Value};

use crate::{Api, Error, Result};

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

    fn adapt_group(&self, group: &mut Value, cache: &mut BTreeMap<String, Value>) -> Result<()> {
        for (list, kind) in KINDS {
            for component in group[list].as_array_mut().into_iter().flatten() {
                let bundle = &component["bundle"];
                let parts = [&bundle["group"], &bundle["artifact"], &bundle["version"], &component["type"]];
                let path = format!(
                    "/flow/{kind}-definition/{}",
                    parts.map(|part| part.as_str().unwrap_or_default()).join("/")
                );
                let definition = match cache.entry(path.clone()) {
                    Entry::Occupied(entry) => entry.into_mut(),
                    Entry::Vacant(entry) => entry.insert(match self.get(&path) {
                        Err(Error::Rejected(_) | Error::Http(http_client::Error::Status { .. })) => {
                            Value::Null
                        }
                        response => response?,
                    }),
                };

                if let (Some(properties), Some(descriptors)) =
                    (component["properties"].as_object_mut(), definition["propertyDescriptors"].as_object())
                {
                    *properties = std::mem::take(properties)
                        .into_iter()
                        .map(|(name, value)| (server_name(name, descriptors), value))
                        .collect();
                }
            }
        }

        for child in group["processGroups"].as_array_mut().into_iter().flatten() {
            self.adapt_group(child, cache)?;
        }
        Ok(())
    }
}

/// Finds a property by its name or display name, apart from case, blanks and punctuation.
fn server_name(name: String, descriptors: &Map<String, Value>) -> String {
    let letters = |text: &str| text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let similar = descriptors.iter().find(|(key, descriptor)| {
        [key, descriptor["displayName"].as_str().unwrap_or_default()].map(letters).contains(&letters(&name))
    });
    match similar {
        Some((key, _)) if !descriptors.contains_key(&name) => key.clone(),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_a_property_in_another_spelling_and_keeps_dynamic_ones() {
        let descriptors = serde_json::json!({"Max Rows Per FlowFile": {}, "Regular Expression": {"displayName": "Search Value"}});
        let names = ["Max Rows Per Flow File", "Search Value", "kafka.key"]
            .map(|name| server_name(name.to_owned(), descriptors.as_object().unwrap()));
        assert_eq!(names, ["Max Rows Per FlowFile", "Regular Expression", "kafka.key"]);
    }
}
