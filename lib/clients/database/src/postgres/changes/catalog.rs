//! Finds the changes of the publication and of the partitions, which the log does not show.

use std::collections::HashMap;
use std::time::Instant;

use super::SlotSource;
use crate::postgres::publication::{self, Partition};
use crate::postgres::{fingerprint, membership, pgoutput, table, timeline};
use crate::{Batch, Error, Result, Warning, changes};

impl SlotSource {
    /// Repeats the checks of the start.
    pub(super) fn check_catalog(&mut self) -> Result<()> {
        self.catalog_checked_at = Instant::now();
        let catalog = &self.log.catalog;
        let partitions = catalog.in_transaction(|| {
            timeline::check_unchanged(catalog, self.log.timeline.as_deref())?;
            let partitions = publication::partition_tree(catalog, self.table.oid)?;
            let columns = table::query_columns(catalog, self.table.oid)?;
            publication::check_coverage(catalog, &self.cdc.publication, &self.table, &columns, &partitions)?;
            Ok(partitions)
        })?;
        self.check_membership()?;
        self.sync_partitions(&partitions)?;
        self.check_partition_versions()
    }

    /// Warns of a partition that may have been detached or unlogged for a while.
    pub(super) fn check_partition_versions(&mut self) -> Result<()> {
        if self.partitions.is_empty() {
            return Ok(());
        }
        let mut fingerprints =
            fingerprint::query(&self.log.catalog, &self.cdc.publication, &[self.table.oid])?;
        let current = fingerprints.remove(&self.table.oid).unwrap_or_default().versions;
        if let Some(change) = fingerprint::find_replaced(&self.position.versions, &current) {
            self.warnings.push(Warning::new(
                format!("{change}: unless that was a TRUNCATE or VACUUM FULL, changes may be missing"),
                "--resnapshot reads all rows again",
            ));
        }
        self.position.versions = current;
        Ok(())
    }

    /// Fails if the publication may have left out changes since the stored position, unless gaps are accepted.
    pub(super) fn check_membership(&mut self) -> Result<()> {
        let current = membership::query(&self.log.catalog, &self.cdc.publication, self.table.oid)?;
        let stored = std::mem::replace(&mut self.position.publication, current);
        let versions = stored.as_ref().zip(self.position.publication.as_ref());
        let Some(reason) = versions.and_then(|(stored, current)| membership::find_break(stored, current))
        else {
            return Ok(());
        };
        let message = format!(
            "the publication {} {reason}: changes of {} may be missing",
            self.cdc.publication, self.table.name
        );
        if !self.cdc.accept_gaps {
            return Err(Error::invalid(message).with_code("log_gaps").with_hint(
                "--resnapshot reads all rows again; --accept-gaps continues without these changes",
            ));
        }
        self.warnings.push(Warning::new(message, "--resnapshot reads all rows again"));
        Ok(())
    }

    /// Compares the table and its partitions with those in the state. The WAL does not record attached or
    /// detached partitions.
    pub(super) fn sync_partitions(&mut self, partitions: &[Partition]) -> Result<()> {
        let stored_tables = &mut self.position.tables;
        let (is_new, has_position) = (stored_tables.is_empty(), self.position.at.is_some());
        let leaves =
            partitions.iter().filter(|partition| partition.is_leaf || partition.oid == self.table.oid);
        let current_partitions: HashMap<_, _> =
            leaves.map(|partition| (partition.oid.to_string(), partition)).collect();
        self.detached_partitions = stored_tables
            .iter()
            .filter(|(oid, _)| !current_partitions.contains_key(*oid))
            .map(|(oid, name)| (oid.clone(), name.clone()))
            .collect();
        for (oid, partition) in current_partitions {
            // A renamed table is found again by the name that it had first.
            if partition.oid == self.table.oid && stored_tables.contains_key(&oid) {
                continue;
            }
            if stored_tables.insert(oid, partition.name.clone()).is_none()
                && partition.was_attached
                && !is_new
                && has_position
            {
                let message = format!(
                    "{} was attached to the table, and the rows it already had are not in the log",
                    partition.name
                );
                self.warnings.push(Warning::new(message, "--resnapshot reads all rows again"));
            }
        }
        if !self.detached_partitions.is_empty() {
            self.detached_lsn = self.log.flush_lsn()?;
        }
        Ok(())
    }

    /// Emits a truncate record for each detached partition, once `lsn` is past the partition's last changes.
    pub(super) fn emit_detached(&mut self, lsn: u64, batch: &mut Batch) {
        if lsn < self.detached_lsn {
            return;
        }
        for (oid, name) in std::mem::take(&mut self.detached_partitions) {
            self.position.tables.remove(&oid);
            changes::append_truncate([&self.database, &name, &pgoutput::format_lsn(lsn)], true, batch);
            batch.warnings.push(changes::partition_truncated_warning(&self.table.name, &name));
        }
    }
}
