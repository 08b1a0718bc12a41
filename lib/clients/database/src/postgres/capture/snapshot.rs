//! Publishes a table and starts its snapshot, while the slot is in use for others.

use std::time::{Duration, Instant};

use fault::FaultKind;
use streaming_records::Bookmark;

use super::{SlotLog, report};
use crate::capture::{TableSnapshot, Verdict, no_key_error};
use crate::gap::check_gaps;
use crate::postgres::connection::{Connection, quote_identifier, quote_literal};
use crate::postgres::pgoutput::format_lsn;
use crate::postgres::publication::Partition;
use crate::postgres::replica_identity::ReplicaIdentity;
use crate::postgres::table::{self, Table};
use crate::postgres::{fingerprint, publication};
use crate::{Error, ReadOptions, Reader, Result, Warning};

/// The limits of the wait for a table's open transactions. It holds up the other tables, so it starts short.
pub(super) const MIN_WRITER_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_WRITER_TIMEOUT: Duration = Duration::from_secs(16);

/// What the log has of a table.
pub(super) struct Plan {
    /// The columns to read; empty for all.
    columns: Vec<String>,
    key: Vec<String>,
    unpublished: Vec<String>,
    partitions: Vec<Partition>,
    warnings: Vec<Warning>,
}

impl SlotLog {
    pub(super) fn start_snapshot(
        &mut self,
        mut options: ReadOptions,
    ) -> Result<std::result::Result<(TableSnapshot, Bookmark), Warning>> {
        let table = table::find_table(&self.log.catalog, &options.table)?;
        // PostgreSQL refuses the application's updates of a published table without a replica identity.
        let is_safe = ReplicaIdentity::query(&self.log.catalog, table.oid)?.remedy().is_none();
        self.set_published(&table, is_safe)?;
        self.wait_for_writers(&table)?;

        let connection = self.log.catalog.open_another()?;
        let mut visibility = self.log.begin_snapshot(&connection)?;
        if table::find_table(&connection, &options.table)?.oid != table.oid {
            return Err(Error::altered_during_start(&table.name));
        }

        let plan = match self.plan(&connection, &table, &options)? {
            Ok(plan) => plan,
            Err(error) => return Ok(Err(error.into())),
        };
        options.columns = plan.columns;
        if self.options.reported_table.is_some() {
            visibility.tables = report::leaf_names(&plan.partitions, table.oid);
        }

        let fingerprint = fingerprint::query(&connection, &self.log.names.publication, &[table.oid])?
            .remove(&table.oid)
            .unwrap_or_default();
        let name = options.table.clone();
        self.router.forget(&name, fingerprint::partitions(&fingerprint).chain([table.oid]));

        let reader = Reader(Box::new(table::Reader::in_transaction(connection.into(), options)?));
        let mut snapshot =
            TableSnapshot::new(reader, [&self.router.database, &name, &format_lsn(self.log.lsn)]);
        snapshot.columns.key = plan.key;
        snapshot.warnings = plan.warnings;

        let bookmark = Bookmark {
            columns: snapshot.columns.clone(),
            snapshot: visibility,
            oid: table.oid,
            unpublished: plan.unpublished,
            fingerprint,
            ..Bookmark::default()
        };
        Ok(Ok((snapshot, bookmark)))
    }

    /// Checks that the log has all changes of the selected columns.
    pub(super) fn plan(
        &self,
        connection: &Connection,
        table: &Table,
        options: &ReadOptions,
    ) -> Result<Verdict<Plan>> {
        let catalog = table::query_columns(connection, table.oid)?;
        let names = || catalog.iter().map(|column| &column.name);
        if let Some(name) = options.columns.iter().find(|name| !names().any(|known| known == *name)) {
            return Err(Error::no_such_column(&options.table, name, names().map(String::as_str)));
        }

        let mut key = table::unique_key(connection, table.oid, &catalog, true)?;
        if key.is_empty() && !self.options.accept_no_key {
            return Ok(Err(no_key_error()));
        }

        let partitions = publication::partition_tree(connection, table.oid)?;
        let publication = &self.log.names.publication;
        let coverage =
            match publication::check_coverage(connection, publication, table, &catalog, &partitions) {
                Err(error) if error.code == Some("no_publication") => return Ok(Err(error)),
                coverage => coverage?,
            };
        let mut warnings = match check_gaps(coverage.gaps, self.options.accept_gaps) {
            Ok(warnings) => warnings,
            Err(error) => return Ok(Err(error)),
        };

        let unpublished = coverage.unpublished_columns;
        let mut columns = options.columns.clone();
        if let Some(name) = columns.iter().find(|name| unpublished.contains(name)) {
            let error = Error::invalid(format!("the log lacks the column {name}"));
            return Ok(Err(error.with_hint("leave it out of `columns`")));
        }
        if columns.is_empty() && !unpublished.is_empty() {
            columns = names().filter(|name| !unpublished.contains(name)).cloned().collect();
            let message =
                format!("generated or unpublished columns are left out: {}", unpublished.join(", "));
            warnings.push(Warning::new(message, "list the wanted `columns`"));
        }

        if !columns.is_empty() && !key.iter().all(|name| columns.contains(name)) {
            if !self.options.accept_no_key {
                return Ok(Err(no_key_error()));
            }
            key.clear();
        }
        Ok(Ok(Plan { columns, key, unpublished, partitions, warnings }))
    }

    /// Whether this reader will add the table to its own publication when the table's snapshot starts.
    pub(super) fn would_publish(&self, table: &Table) -> Result<bool> {
        let is_owner = format!(
            "EXISTS (SELECT FROM pg_catalog.pg_class
             WHERE oid = {} AND pg_has_role(relowner, 'USAGE') AND relpersistence = 'p' AND relkind IN ('r', 'p'))",
            table.oid
        );
        Ok(self.owns_publication
            && self.holds(&is_owner)?
            && ReplicaIdentity::query(&self.log.catalog, table.oid)?.remedy().is_none())
    }

    /// Adds a table to this reader's own publication, or removes it. If the server refuses, as it does unless the user
    /// owns both, the check of the publication names the statement.
    pub(super) fn set_published(&self, table: &Table, should_publish: bool) -> Result<()> {
        let is_member = format!(
            "EXISTS (SELECT FROM pg_catalog.pg_publication p LEFT JOIN pg_catalog.pg_publication_rel r ON r.prpubid = p.oid
             WHERE pubname = {} AND (puballtables OR prrelid = {}))",
            quote_literal(&self.log.names.publication),
            table.oid
        );
        if !self.owns_publication || self.holds(&is_member)? == should_publish {
            return Ok(());
        }

        let publication = quote_identifier(&self.log.names.publication);
        let verb = if should_publish { "ADD" } else { "DROP" };
        match self
            .log
            .catalog
            .query_text(&format!("ALTER PUBLICATION {publication} {verb} TABLE ONLY {}", table.name))
        {
            Err(error) if error.kind == FaultKind::Unavailable => Err(error),
            _ => Ok(()),
        }
    }

    /// Waits for the transactions that are writing to a table now. Their changes could be neither in the snapshot nor
    /// in the rest of the log: they may predate the publication, or be logged but still wait for a standby.
    fn wait_for_writers(&mut self, table: &Table) -> Result<()> {
        let sql =
            "SELECT virtualtransaction FROM pg_catalog.pg_locks WHERE mode = 'RowExclusiveLock' AND granted
                   AND database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())
                   AND (relation = $1 OR relation IN (SELECT relid FROM pg_partition_tree($1::regclass)))";
        let query = || -> Result<Vec<String>> {
            Ok(self.log.catalog.query_rows(sql, &[&table.oid])?.iter().map(|row| row.get(0)).collect())
        };
        let writers = query()?;

        let started_at = Instant::now();
        while !writers.is_empty() && query()?.iter().any(|writer| writers.contains(writer)) {
            if started_at.elapsed() > self.writer_timeout {
                self.writer_timeout = MAX_WRITER_TIMEOUT.min(self.writer_timeout * 2);
                return Err(Error::unavailable("its snapshot waits for a transaction that has changed it")
                    .with_code("locked")
                    .with_hint("end that transaction; pg_stat_activity shows it"));
            }
            std::thread::sleep(Duration::from_millis(20));
        }

        self.writer_timeout = MIN_WRITER_TIMEOUT;
        Ok(())
    }
}
