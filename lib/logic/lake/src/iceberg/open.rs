//! Loads and creates the tables of a catalog.

use std::collections::BTreeMap;

use super::properties::TOPIC_PROPERTY;
use super::{Catalog, Result, Table, TableDefinition, history, now_ms, unsupported};
use crate::iceberg_spec::TableMetadata;

impl Catalog {
    /// Loads a table. Returns `None` if there is none of this name.
    ///
    /// # Errors
    /// Fails if the catalog or the table's metadata cannot be read.
    pub fn table(&self, name: &str) -> Result<Option<Table>> {
        Ok(self.backend.load(name)?.map(|version| Table::new(self.clone(), name, version)))
    }

    /// Loads the table to which a topic's rows are written. Returns `None` if it does not exist yet.
    ///
    /// # Errors
    /// As [`Self::table`], and if the table belongs to another topic.
    pub fn topic_table(&self, topic: &str) -> Result<Option<Table>> {
        let Some(table) = self.table(&Self::table_name(topic))? else { return Ok(None) };
        if let Some(owner) = table.topic().filter(|owner| *owner != topic) {
            let reason = format!("the table {} holds the topic {owner}", table.name());
            return Err(unsupported(reason).hint("use another namespace, URL or topic name").into());
        }
        self.backend.repair(&table.version)?;
        Ok(Some(table))
    }

    /// Creates an empty table for a topic. If another writer is faster, its table is returned.
    ///
    /// # Errors
    /// Fails if the definition is invalid, or the catalog refuses it.
    pub fn create_table(&self, topic: &str, definition: &TableDefinition) -> Result<Table> {
        self.create_table_with(topic, definition, BTreeMap::new())
    }

    /// Like [`Self::create_table`], with further properties.
    ///
    /// # Errors
    /// Fails if the definition is invalid, or the catalog refuses it.
    pub fn create_table_with(
        &self,
        topic: &str,
        definition: &TableDefinition,
        properties: BTreeMap<String, String>,
    ) -> Result<Table> {
        let name = Self::table_name(topic);
        let uuid = uuid::Uuid::new_v4().to_string();
        let directory = self.backend.directory_name(&self.namespace, &name, &uuid);
        let location = self.location.as_ref().map_or_default(|root| format!("{root}/{directory}"));
        let (schema, spec) = definition.initial_layout()?;
        let mut metadata = TableMetadata::new(uuid, location, schema, spec, now_ms());
        metadata.properties.insert(TOPIC_PROPERTY.to_owned(), topic.to_owned());
        metadata.properties.extend(history::initial_properties());

        metadata.properties.extend(properties);
        self.backend.create(&name, &metadata)?;
        self.topic_table(topic)?
            .ok_or_else(|| unsupported(format!("the name {name} is taken, but not by a table")).into())
    }
}
