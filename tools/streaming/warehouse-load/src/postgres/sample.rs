//! Digests of the rows that the last changes wrote. They tell a restored table that has those changes from an older one.
//!
//! The sample is a row of the table of versions, which earlier releases neither read nor update.

use database::load::{Column, quote_identifier, quote_literal};
use serde::{Deserialize, Serialize};

use super::loader::{Loader, with_db_context};
use crate::changes::STAGING_TABLE;

const MAX_ROWS: usize = 32;

const CONTEXT: &str = "sampling the table";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Sample {
    /// The text of the state that the sample belongs to.
    state: String,
    has_rows: bool,
    key_columns: Vec<String>,
    /// The keys as row literals, including those that were deleted.
    keys: Vec<String>,
    /// The name and type of each column, and the digest of its values.
    columns: Vec<(String, String, Option<String>)>,
}

impl Sample {
    /// Stores a sample of the keys in the staging table, whose columns `staged_key` has them.
    pub(super) fn store(loader: &Loader, staged_key: Option<&str>) -> cli::Result<()> {
        let key_columns = loader.key_columns.clone();
        let state = read_version(loader, &loader.table_name())?.unwrap_or_default();
        let mut sample = Self { state, has_rows: loader.has_rows()?, key_columns, ..Self::default() };
        if let Some(staged_key) = staged_key {
            let last_rows = format!("FROM {STAGING_TABLE} ORDER BY ctid DESC LIMIT {MAX_ROWS}");
            let keys = query(loader, &format!("SELECT ROW({staged_key})::text {last_rows}"))?;
            sample.keys = keys.into_iter().flatten().collect();
            let condition = format!("({}) IN (SELECT {staged_key} {last_rows})", sample.key_list());
            let columns: Vec<_> = loader.target.columns.iter().collect();
            let digests = columns.iter().zip(sample.digests(loader, &columns, &condition)?);
            sample.columns = digests
                .map(|(column, digest)| (column.name.clone(), column.sql_type.clone(), digest))
                .collect();
        }

        let versions = loader.qualified(&loader.versions_name());
        let name = quote_literal(&row_name(loader));
        let text = quote_literal(&serde_json::to_string(&sample).unwrap_or_default());
        query(loader, &format!("DELETE FROM {versions} WHERE key = {name}"))?;

        query(
            loader,
            &format!(
                "INSERT INTO {versions} (target, key, version, action) VALUES ({name}, {name}, {text}, 's')"
            ),
        )
        .map(drop)
    }

    /// Returns whether the table differs from its sample, in the columns that still have their type.
    pub(super) fn differs(loader: &Loader) -> cli::Result<bool> {
        let sample = read_version(loader, &row_name(loader))?
            .and_then(|text| serde_json::from_str::<Self>(&text).ok());
        let state = read_version(loader, &loader.table_name())?;
        let Some(sample) = sample.filter(|sample| Some(&sample.state) == state.as_ref()) else {
            return Ok(false);
        };
        if !sample.has_rows {
            return loader.has_rows();
        }

        let unaltered = |(name, sql_type, digest): &(String, String, Option<String>)| {
            let mut columns = loader.target.columns.iter();
            Some((
                columns.find(|column| column.name == *name && column.sql_type == *sql_type)?,
                digest.clone(),
            ))
        };
        let (columns, digests): (Vec<_>, Vec<_>) = sample.columns.iter().filter_map(unaltered).unzip();

        // An integer has the same text in a wider column.
        let is_comparable = |name: &String| {
            let is_integer = |column: &Column| matches!(column.value_type, database::load::ValueType::Int(_));
            let mut candidates =
                columns.iter().copied().chain(loader.target.columns.iter().filter(|c| is_integer(c)));
            candidates.any(|column| column.name == *name)
        };
        if columns.is_empty() || sample.keys.is_empty() || !sample.key_columns.iter().all(is_comparable) {
            return Ok(false);
        }

        let keys = sample.keys.iter().map(|key| quote_literal(key)).collect::<Vec<_>>().join(", ");
        let condition = format!("ROW({})::text IN ({keys})", sample.key_list());
        Ok(sample.digests(loader, &columns, &condition)? != digests)
    }

    fn key_list(&self) -> String {
        self.key_columns.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(", ")
    }

    fn digests(
        &self,
        loader: &Loader,
        columns: &[&Column],
        condition: &str,
    ) -> cli::Result<Vec<Option<String>>> {
        let digest = |column: &&Column| {
            let name = quote_identifier(&column.name);
            let key = self.key_list();
            format!("sum(pg_catalog.hashtextextended(ROW({key}, {name})::text COLLATE \"C\", 0))")
        };
        let digests = columns.iter().map(digest).collect::<Vec<_>>().join(", ");
        query(
            loader,
            &format!("SELECT {digests} FROM {} WHERE {condition}", loader.qualified(&loader.target.table)),
        )
    }
}

fn row_name(loader: &Loader) -> String {
    format!("{} sample", loader.table_name())
}

fn read_version(loader: &Loader, key: &str) -> cli::Result<Option<String>> {
    let versions = loader.qualified(&loader.versions_name());
    Ok(query(loader, &format!("SELECT version FROM {versions} WHERE key = {}", quote_literal(key)))?
        .pop()
        .flatten())
}

/// Returns the values of all rows.
fn query(loader: &Loader, sql: &str) -> cli::Result<Vec<Option<String>>> {
    Ok(with_db_context(CONTEXT, loader.session.query(sql))?.concat())
}
