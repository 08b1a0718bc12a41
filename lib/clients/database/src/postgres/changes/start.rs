//! Opens a stream of changes, and resumes it from a stored position.

use std::collections::HashSet;
use std::time::Instant;

use super::{Phase, SlotSource};
use crate::changes::{CdcOptions, Gap};
use crate::postgres::connection::Connection;
use crate::postgres::identity::{IdentifiedTable, identify_table};
use crate::postgres::log::{SlotReader, TableDecoder};
use crate::postgres::publication::{self, Coverage, partition_map};
use crate::postgres::relations::Relations;
use crate::postgres::slot::{Slot, SlotNames};
use crate::postgres::table;
use crate::url::{Server, TargetSession};
use crate::{Error, ReadOptions, Result};

impl SlotSource {
    pub(crate) fn open(
        server: &Server,
        password: Option<&str>,
        options: ReadOptions,
        mut cdc: CdcOptions,
    ) -> Result<Self> {
        let connection = Connection::open(server, password, TargetSession::Primary, &options.wait_policy)?;
        let names = SlotNames { slot: cdc.slot.clone(), publication: cdc.publication.clone() };
        let log = SlotReader::open(connection, names, options.batch_rows)?;
        let connection = &log.catalog;
        let IdentifiedTable { table, warning, dropped_error } =
            identify_table(connection, &options.table, &mut cdc)?;
        let table_columns = table::query_columns(connection, table.oid)?;
        // The changes that wait may have a column that was dropped since.
        for name in options.columns.iter().filter(|_| !cdc.is_resuming()) {
            if !table_columns.iter().any(|column| column.name == *name) {
                return Err(Error::no_such_column(
                    &options.table,
                    name,
                    table_columns.iter().map(|c| c.name.as_str()),
                ));
            }
        }
        let partitions = publication::partition_tree(connection, table.oid)?;
        let coverage = match dropped_error {
            None => publication::check_coverage(
                connection,
                &cdc.publication,
                &table,
                &table_columns,
                &partitions,
            )?,
            Some(_) => Coverage::default(),
        };
        cdc.until_now |= dropped_error.is_some();
        let unpublished_columns = coverage.unpublished_columns;
        let mut gaps = coverage.gaps;
        if let Some(name) = options.columns.iter().find(|name| unpublished_columns.contains(name)) {
            return Err(Error::invalid(format!(
                "the log does not have {name}: it is generated or not published"
            ))
            .with_hint("leave it out of --columns"));
        }
        if options.columns.is_empty() && !unpublished_columns.is_empty() {
            let message = format!(
                "left out of all rows, because the log does not have them: {}",
                unpublished_columns.join(", ")
            );
            gaps.push(Gap::minor(message, "use --mode snapshot for generated and unpublished columns"));
        }
        let warnings = warning.into_iter().chain(cdc.check_gaps(gaps)?).collect();
        let relations = Relations::new(connection, table.oid, table_columns, &options.columns)?;
        let (columns, mut source_columns) = relations.describe_catalog(&unpublished_columns);
        if !cdc.is_resuming() {
            (cdc.columns, cdc.key) = (columns.clone(), Some(source_columns.key.clone()));
        }
        source_columns.key = cdc.key.clone().unwrap_or(source_columns.key);
        let position = cdc.resume_from.clone().unwrap_or_default();
        let mut source = Self {
            decoder: TableDecoder::new(relations, [&server.database, &options.table], log.has_raw_values()),
            log,
            database: server.database.clone(),
            options,
            partitions: partition_map(&partitions, table.oid),
            table,
            dropped_error,
            unpublished_columns,
            can_log_full_rows: coverage.can_log_full_rows,
            warnings,
            detached_partitions: Vec::new(),
            detached_lsn: 0,
            catalog_checked_at: Instant::now(),
            checked_oids: HashSet::new(),
            columns,
            source_columns,
            current_oid: None,
            phase: Phase::StartSnapshot,
            end_lsn: 0,
            checkpoint: (0, Instant::now()),
            position,
            cdc,
        };
        if source.dropped_error.is_some() {
            let oids = source.position.tables.keys().filter_map(|oid| oid.parse().ok());
            source.partitions = oids.filter(|oid| *oid != source.table.oid).map(|oid| (oid, true)).collect();
            source.resume()?;
        } else {
            source.sync_partitions(&partitions)?;
            source.resume()?;
            source.check_membership()?;
            source.check_partition_versions()?;
        }
        Ok(source)
    }

    /// Checks the slot against the stored state, and restores the position.
    fn resume(&mut self) -> Result<()> {
        let slot = &self.cdc.slot;
        if self.cdc.resume_from.is_none() && Slot::find(&self.log.catalog, slot)?.is_some() {
            return Err(Error::invalid(format!("the slot {slot} exists, but there is no state for it"))
                .with_code("slot_exists")
                .with_hint("use another slot, give its state file, or drop it"));
        }
        if self.cdc.is_resuming() {
            self.log.resume(&self.position)?;
            self.decoder.set_snapshot(&self.position);
            self.phase = Phase::Changes;
            // The stored columns apply until the next relation message.
            self.columns.clone_from(&self.cdc.columns);
        }
        self.end_lsn = self.log.flush_lsn()?;
        Ok(())
    }
}
