//! Prepares the tables that a query can use, whichever format the lake has.

use std::sync::Arc;

use cli::Context;
use datafusion::catalog::TableProvider;
use datafusion::execution::object_store::ObjectStoreUrl;
use lake::iceberg::Catalog;

use crate::iceberg_table::IcebergTable;
use crate::lake_args::{Tables, load_table};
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
    /// Prepares all topics of a Parquet lake, or the Iceberg tables whose names occur in the query.
    pub(crate) fn new(tables: Tables, query: &Query) -> cli::Result<Self> {
        let store_url = ObjectStoreUrl::parse("lake://lake").invalid("opening the lake")?;
        match tables {
            Tables::Parquet(lake, topics) => {
                let store = LakeObjectStore::for_topics(lake, &topics);
                let table_names = topics.iter().map(lake::Topic::table_name).collect();
                let source = |topic: lake::Topic| SourceTable {
                    topic: topic.name.clone(),
                    table_name: topic.table_name(),
                    provider: Arc::new(TopicTable::new(topic, store_url.clone())),
                };
                let tables = topics.into_iter().map(source).collect();
                Ok(Self { store_url, store, tables, table_names })
            }
            Tables::Iceberg(catalog, table_names) => {
                let (mut store, mut tables) =
                    (LakeObjectStore::for_iceberg(Arc::clone(catalog.io())), Vec::new());
                let words: Vec<_> = query.words().map(Catalog::table_name).collect();
                for name in table_names.iter().filter(|name| words.contains(&Catalog::table_name(name))) {
                    let Some((table, files)) = load_table(&catalog, name)? else { continue };
                    let schema = table.readable_schema().context(format!("reading the table {name}"))?;
                    tables.push(SourceTable {
                        topic: table.topic().unwrap_or(name).to_owned(),
                        table_name: name.clone(),
                        provider: Arc::new(IcebergTable::new(
                            &table,
                            &schema.fields,
                            &files,
                            &mut store,
                            store_url.clone(),
                        )),
                    });
                }
                Ok(Self { store_url, store, tables, table_names })
            }
        }
    }
}
