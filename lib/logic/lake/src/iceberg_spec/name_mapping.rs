//! The name mapping, which gives field IDs to the columns of imported files.

use std::collections::HashMap;

use serde_json::Value;

use crate::iceberg_spec::TableMetadata;

/// The names that fields of any depth have in files without field IDs.
#[derive(Debug, Default)]
pub struct NameMapping(HashMap<i64, Vec<String>>);

impl NameMapping {
    /// Reads a table's mapping. It is empty if the table has no valid one.
    pub fn new(metadata: &TableMetadata) -> Self {
        let json = metadata.properties.get("schema.name-mapping.default");
        let mut mapping = Self::default();
        mapping.add(&json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default());
        mapping
    }

    fn add(&mut self, entries: &Value) {
        for entry in entries.as_array().into_iter().flatten() {
            let names = entry["names"].as_array().into_iter().flatten().filter_map(Value::as_str);
            if let Some(id) = entry["field-id"].as_i64() {
                self.0.entry(id).or_default().extend(names.map(str::to_owned));
            }
            self.add(&entry["fields"]);
        }
    }

    /// Whether a file's column, which has this name and perhaps an ID, stores the field `field_id`.
    pub fn is_match(&self, field_id: i32, column_id: Option<i32>, column_name: &str) -> bool {
        let mut names = self.0.get(&field_id.into()).into_iter().flatten();
        column_id.map_or_else(|| names.any(|name| name == column_name), |id| id == field_id)
    }
}
