//! Opens a stream of changes, and resumes it from a stored position.

use std::collections::HashSet;
use std::time::Instant;

use super::{Phase, SlotSource, Transaction, current_flush_lsn};
use crate::changes::{CdcOptions, Gap};
use crate::postgres::connection::Connection;
use crate::postgres::identity::{IdentifiedTable, identify_table};
use crate::postgres::pgoutput::{self, Snapshot};
use crate::postgres::publication::{self, Coverage, partition_map};
use crate::postgres::relations::Relations;
use crate::postgres::slot::{self, RESTART_HINT, Slot};
use crate::postgres::table;
use crate::postgres::timeline;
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
        slot::check_server(&connection)?;
        let IdentifiedTable { table, warning, dropped_error } =
            identify_table(&connection, &options.table, &mut cdc)?;
        let table_columns = table::query_columns(&connection, table.oid)?;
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
        let partitions = publication::partition_tree(&connection, table.oid)?;
        let coverage = match dropped_error {
            None => publication::check_coverage(
                &connection,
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
        let relations = Relations::new(&connection, table.oid, table_columns, &options.columns)?;
        let (columns, mut source_columns) = relations.describe_catalog(&unpublished_columns);
        if !cdc.is_resuming() {
            (cdc.columns, cdc.key) = (columns.clone(), Some(source_columns.key.clone()));
        }
        source_columns.key = cdc.key.clone().unwrap_or(source_columns.key);
        let position = cdc.resume_from.clone().unwrap_or_default();
        let mut source = Self {
            database: server.database.clone(),
            connection: None,
            options,
            partitions: partition_map(&partitions, table.oid),
            table,
            dropped_error,
            unpublished_columns,
            can_log_full_rows: coverage.can_log_full_rows,
            warnings,
            detached_partitions: Vec::new(),
            detached_lsn: 0,
            partitions_checked_at: Instant::now(),
            checked_oids: HashSet::new(),
            columns,
            source_columns,
            relations,
            current_oid: None,
            phase: Phase::StartSnapshot,
            snapshot: None,
            emitted_lsn: 0,
            durable_lsn: 0,
            confirmed_lsn: 0,
            end_lsn: 0,
            idle_since: Instant::now(),
            transaction: Transaction::default(),
            position,
            cdc,
        };
        if source.dropped_error.is_some() {
            let oids = source.position.tables.keys().filter_map(|oid| oid.parse().ok());
            source.partitions = oids.filter(|oid| *oid != source.table.oid).map(|oid| (oid, true)).collect();
            source.resume(&connection)?;
        } else {
            source.sync_partitions(&connection, &partitions)?;
            source.resume(&connection)?;
            source.check_membership(&connection)?;
        }
        source.connection = Some(connection);
        Ok(source)
    }

    /// Checks the slot against the stored state and restores the position.
    fn resume(&mut self, connection: &Connection) -> Result<()> {
        let slot_name = &self.cdc.slot;
        let slot = Slot::find(connection, slot_name)?;
        let current_timeline = timeline::current(connection)?;
        let stored_timeline = std::mem::replace(&mut self.position.server, current_timeline);
        let has_failed_over =
            stored_timeline.zip(self.position.server.as_ref()).is_some_and(|(old, new)| old != *new);
        match (&self.cdc.resume_from, slot) {
            (None, Some(_)) => {
                return Err(Error::invalid(format!(
                    "the slot {slot_name} exists, but there is no state for it"
                ))
                .with_code("slot_exists")
                .with_hint("use another slot, give its state file, or drop it"));
            }
            (None, None) => {}
            (Some(position), slot) => {
                let Some(lsn) = &position.at else { return Ok(()) };
                let mut lsn = pgoutput::parse_lsn(lsn)
                    .ok_or_else(|| Error::invalid("the state has no position in the log"))?;
                let missing_error =
                    if has_failed_over { Slot::lost_in_failover_error } else { Slot::missing_error };
                let slot = slot.ok_or_else(|| missing_error(slot_name))?;
                slot.check_usable(slot_name)?;
                if slot.confirmed_lsn > lsn {
                    let message = format!(
                        "the slot {slot_name} is at {}, ahead of the state: another reader has consumed the changes between",
                        pgoutput::format_lsn(slot.confirmed_lsn)
                    );
                    return Err(Error::invalid(message).with_code("wal_lost").with_hint(RESTART_HINT));
                }
                if has_failed_over {
                    lsn = timeline::resume_lsn(connection, &self.cdc, position, slot.confirmed_lsn)?;
                    self.position.at = Some(pgoutput::format_lsn(lsn));
                }
                self.confirmed_lsn = slot.confirmed_lsn;
                let stored_snapshot = position.saw.as_deref().zip(position.saw_until.as_deref());
                self.snapshot = stored_snapshot.and_then(|(snapshot, until)| {
                    Some((Snapshot::parse(snapshot)?, pgoutput::parse_lsn(until)?))
                });
                self.phase = Phase::Peek;
                // The stored columns apply until the next relation message.
                self.columns.clone_from(&self.cdc.columns);
                (self.emitted_lsn, self.durable_lsn) = (lsn, lsn);
                // After a failover, the state must have the new timeline before the slot moves on it.
                if has_failed_over {
                    (self.durable_lsn, self.phase) = (slot.confirmed_lsn, Phase::SaveTimeline);
                }
                self.advance_slot(connection)?;
            }
        }
        self.end_lsn = current_flush_lsn(connection)?;
        if self.emitted_lsn > self.end_lsn {
            let message = format!(
                "the server's log ends at {}, before the state: the server was restored, or is another one",
                pgoutput::format_lsn(self.end_lsn)
            );
            return Err(Error::invalid(message).with_code("wal_lost").with_hint(RESTART_HINT));
        }
        Ok(())
    }
}
