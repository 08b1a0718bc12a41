//! Prepares the tables that a query can use.

use std::sync::Arc;

use cli::Context;
use datafusion::catalog::TableProvider;
use datafusion::execution::object_store::ObjectStoreUrl;
use lake::iceberg::Catalog;

use crate::iceberg_table::IcebergTable;
use crate::lake_args::Tables;
use crate::sql::Query;
use crate::store::LakeObjectStore;
use crate::table_provider::TopicTable;

/// The tables of a query, and the store that serves their files.
pub(crate) struct Sources {
    pub(crate) store_url: ObjectStoreUrl,
    pub(crate) store: LakeObjectStore,
    pub(crate) tables: Vec<SourceTable>,
    pub(crate) table_names: Vec<String>,
}

/// A table that a query can use.
pub(crate) struct SourceTable {
    pub(crate) topic: String,
    pub(crate) table_name: String,
    pub(crate) provider: Arc<dyn TableProvider>,
}

impl Sources {
    /// Prepares the Iceberg tables whose names occur in the query, and all topics of a Parquet lake.
    pub(crate) fn new(lake: Tables, query: &Query) -> cli::Result<Self> {
        let store_url = ObjectStoreUrl::parse("lake://lake").invalid("opening the lake")?;
        let mut store = LakeObjectStore::new(Arc::clone(lake.catalog.io()));
        let mut tables = Vec::new();

        let words: Vec<_> = query.words().map(Catalog::table_name).collect();
        let is_named = |name: &str| words.contains(&Catalog::table_name(name));
        for name in lake.names.iter().filter(|name| is_named(name)) {
            let Some((table, files)) = lake.load(name)? else { continue };
            let schema = table.readable_schema().context(format!("reading the table {name}"))?;
            let provider =
                IcebergTable::new(&table, &schema.fields, is_named, &files, &mut store, store_url.clone());
            tables.push(SourceTable {
                topic: table.topic().unwrap_or(name).to_owned(),
                table_name: name.clone(),
                provider: Arc::new(provider),
            });
        }

        let mut table_names = lake.names;
        if let Some((parquet_lake, topics)) = lake.parquet {
            store.add_topics(parquet_lake, &topics);
            table_names.extend(topics.iter().map(lake::Topic::table_name));
            tables.extend(topics.into_iter().map(|topic| SourceTable {
                topic: topic.name.clone(),
                table_name: topic.table_name(),
                provider: Arc::new(TopicTable::new(topic, store_url.clone())),
            }));
        }

        Ok(Self { store_url, store, tables, table_names })
    }
}
