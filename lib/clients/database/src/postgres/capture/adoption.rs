//! Continues from the checkpoint of a reader that had the slot for one table, and no bookmark.

use streaming_records::{Bookmark, Checkpoint, LogPosition};

use super::SlotLog;
use crate::postgres::relations::Relations;
use crate::postgres::table::{self, Table};
use crate::postgres::{fingerprint, membership, publication};
use crate::{ReadOptions, Result};

impl SlotLog {
    pub(super) fn adopt_position(&self, stored: &LogPosition) -> LogPosition {
        LogPosition {
            at: stored.at.clone(),
            file: Some(self.identity.clone()),
            server: stored.server.clone(),
            server_started_at: stored.server_started_at.clone(),
            transactions: stored.transactions.clone(),
            ..LogPosition::default()
        }
    }

    /// Builds the bookmark from the catalog, and sets it back wherever the checkpoint shows an earlier state. The next
    /// check of the catalog then finds what has happened since.
    pub(super) fn adopt_table(
        &self,
        checkpoint: &Checkpoint,
        stored: &LogPosition,
        options: &ReadOptions,
    ) -> Result<Bookmark> {
        let catalog = &self.log.catalog;
        let publication = &self.log.names.publication;
        let oid = self.find_stored_table(stored, &options.table)?;
        let table = table::find_table_by_oid(catalog, oid)?;
        let catalog_columns = table::query_columns(catalog, oid)?;

        let unpublished = match &table {
            Some(table) => self.find_unpublished(table, &catalog_columns)?,
            None => Vec::new(),
        };
        let mut fingerprint =
            fingerprint::query(catalog, publication, &[oid])?.remove(&oid).unwrap_or_default();
        if table.is_none() {
            fingerprint.required.insert(format!("the table {}", options.table));
        }

        let relations = Relations::new(catalog, oid, catalog_columns, &options.columns)?;
        // A stored column that the table no longer has is required, so that the next check misses it.
        let (signatures, mut columns) = relations.describe_catalog(&unpublished);
        for signature in checkpoint.columns.iter().filter(|stored| !signatures.contains(stored)) {
            fingerprint.required.insert(format!("the column {signature}"));
        }

        // A column that the checkpoint lacks is removed, so that it is later found to be new.
        let names: Vec<_> = columns.names().cloned().collect();
        for (name, signature) in names.iter().zip(&signatures) {
            if !checkpoint.columns.contains(signature) {
                fingerprint::forget_default(&mut fingerprint, name);
                columns.columns.retain(|(column, _)| column != name);
                columns.logical_types.remove(name);
            }
        }

        if let Some(key) = &checkpoint.key {
            columns.key.clone_from(key);
        }

        if !stored.tables.is_empty() {
            let partitions = stored.tables.keys().filter_map(|oid| oid.parse().ok());
            fingerprint::restore_partitions(
                &mut fingerprint,
                partitions.filter(|part| *part != oid).collect(),
            );
        }

        fingerprint.versions.extend(stored.versions.clone());
        if table.is_some()
            && let Some(then) = &stored.publication
            && let Some(now) = membership::query(catalog, publication, oid)?
            && membership::has_break(then, &now)
        {
            fingerprint.required.insert(format!("the publication ({}/{})", then.oid, then.xmin));
        }

        let mut partitions = stored.tables.clone();
        partitions.remove(&oid.to_string());
        let snapshot = LogPosition {
            tables: partitions,
            unsent: stored.unsent.clone(),
            saw: stored.saw.clone(),
            saw_until: stored.saw_until.clone(),
            ..LogPosition::default()
        };
        Ok(Bookmark { columns, snapshot, oid, unpublished, fingerprint, ..Bookmark::default() })
    }

    /// Returns the OID of the checkpoint's table, which may have been renamed, dropped or replaced.
    fn find_stored_table(&self, stored: &LogPosition, name: &str) -> Result<u32> {
        let current = table::find_table(&self.log.catalog, name).map(|table| table.oid);
        match &current {
            Ok(oid) if stored.tables.contains_key(&oid.to_string()) => return current,
            Err(error) if error.code != Some("no_such_table") => return current,
            _ => {}
        }

        let has_name =
            |stored: &str| stored == name || stored.split_once('.').is_some_and(|(_, rest)| rest == name);
        let entry = stored.tables.iter().find(|(_, stored)| has_name(stored));
        entry.and_then(|(oid, _)| oid.parse().ok()).map_or(current, Ok)
    }

    fn find_unpublished(&self, table: &Table, columns: &[table::Column]) -> Result<Vec<String>> {
        let catalog = &self.log.catalog;
        let partitions = publication::partition_tree(catalog, table.oid)?;
        match publication::check_coverage(catalog, &self.log.names.publication, table, columns, &partitions) {
            // The comparison of the publication's versions reports that.
            Err(error) if error.code == Some("no_publication") => Ok(Vec::new()),
            coverage => Ok(coverage?.unpublished_columns),
        }
    }
}
