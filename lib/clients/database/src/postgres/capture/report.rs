//! Finds in the catalog what has happened to a table that has a [report](crate::capture::Report).

use std::collections::BTreeMap;

use super::SlotLog;
use crate::Result;
use crate::capture::{FindingKind, Followed, RESNAPSHOT_HINT, Tables, records};
use crate::postgres::fingerprint;
use crate::postgres::pgoutput::format_lsn;
use crate::postgres::publication::{self, Partition};
use crate::postgres::table::{self, Table};

/// A partition that has left its table, of which the log has no trace.
pub(super) struct Departure {
    table: String,
    oid: String,
    /// The LSN that follows the partition's last changes.
    lsn: u64,
}

/// Returns the names of the partitions that store rows, by OID, as a bookmark has them.
pub(super) fn leaf_names(partitions: &[Partition], table: u32) -> BTreeMap<String, String> {
    let leaves = partitions.iter().filter(|partition| partition.is_leaf && partition.oid != table);
    leaves.map(|partition| (partition.oid.to_string(), partition.name.clone())).collect()
}

impl SlotLog {
    pub(super) fn check_report(&mut self, name: &str, followed: &mut Followed) -> Result<()> {
        let Some(table) = self.identify(name, followed)? else { return Ok(()) };
        let catalog = &self.log.catalog;
        let publication = &self.log.names.publication;

        let partitions = publication::partition_tree(catalog, table.oid)?;
        let columns = table::query_columns(catalog, table.oid)?;
        let coverage = publication::check_coverage(catalog, publication, &table, &columns, &partitions)?;
        if !self.options.accept_gaps {
            followed.add_gaps(coverage.gaps);
        }

        self.router.full_identity_hint = if coverage.can_log_full_rows {
            Some(format!("ALTER TABLE {} REPLICA IDENTITY FULL has them sent", table.name))
        } else {
            None
        };
        self.router.may_have_partitions = partitions.iter().any(|partition| !partition.is_leaf);

        let current =
            fingerprint::query(catalog, publication, &[table.oid])?.remove(&table.oid).unwrap_or_default();
        let differences =
            fingerprint::differences(&followed.bookmark.fingerprint, &current, &followed.selection);
        for (kind, message) in differences {
            followed.add_finding(kind, message, RESNAPSHOT_HINT);
        }

        for partition in partitions.iter().filter(|partition| partition.oid != table.oid) {
            let has_own_rows =
                fingerprint::has_attached(&followed.bookmark.fingerprint, &current, partition.oid);
            if self.router.stop_ignoring(partition.oid) || has_own_rows {
                let message = format!(
                    "{} was attached to the table, and the rows it already had are not in the log",
                    partition.name
                );
                followed.add_finding(FindingKind::Gap, message, RESNAPSHOT_HINT);
            }
        }

        followed.bookmark.fingerprint = current;

        self.note_departures(name, followed, leaf_names(&partitions, table.oid))
    }

    /// Finds the table by its OID, whatever has happened to its name.
    fn identify(&self, name: &str, followed: &mut Followed) -> Result<Option<Table>> {
        match table::find_table(&self.log.catalog, name) {
            Ok(table) if table.oid == followed.bookmark.oid => return Ok(Some(table)),
            Ok(table) => {
                let message = format!("{} is another table than the state's, of the same name", table.name);
                followed.add_finding(FindingKind::Replaced, message, "--resnapshot reads all its rows");
                return Ok(None);
            }
            Err(error) if error.code == Some("no_such_table") => {}
            Err(error) => return Err(error),
        }

        let renamed = table::find_table_by_oid(&self.log.catalog, followed.bookmark.oid)?;
        if let Some(table) = &renamed {
            let message = format!("{name} was renamed to {}, whose changes follow", table.name);
            let hint = "to use the new name, start over with another state and slot";
            followed.add_finding(FindingKind::Notice, message, hint);
        } else {
            let hint = format!(
                "if it does not come back, SELECT pg_drop_replication_slot('{}')",
                self.log.names.slot
            );
            followed.add_finding(FindingKind::Dropped, format!("{name} was dropped"), hint);
        }

        Ok(renamed)
    }

    /// Notes the partitions that have left the table, and adds new ones to the bookmark. A departed one stays in the
    /// bookmark until [`Self::write_departures`] has written its truncate record.
    fn note_departures(
        &mut self,
        name: &str,
        followed: &mut Followed,
        current: BTreeMap<String, String>,
    ) -> Result<()> {
        let known = &mut followed.bookmark.snapshot.tables;
        for oid in known.keys().filter(|oid| !current.contains_key(*oid)) {
            if !self.departures.iter().any(|departure| departure.oid == *oid) {
                self.departures.push(Departure {
                    table: name.to_owned(),
                    oid: oid.clone(),
                    lsn: self.log.flush_lsn()?,
                });
            }
        }

        known.extend(current);
        Ok(())
    }

    /// Writes a record `t` for each departed partition whose last changes were read. Call this between transactions.
    pub(super) fn write_departures(&mut self, tables: &mut Tables) {
        if self.departures.is_empty() {
            return;
        }

        let lsn = self.log.lsn;
        for departure in self.departures.extract_if(.., |departure| departure.lsn <= lsn) {
            let Some(table) = tables.get_mut(&departure.table) else { continue };
            let Some(partition) = table.bookmark.snapshot.tables.remove(&departure.oid) else { continue };

            records::append_truncate(
                [&self.router.database, &partition, &format_lsn(lsn)],
                true,
                &mut table.lines,
            );
            table.note_emptied_partition(&departure.table, &partition);
            table.note_new_bookmark();
            self.router.forget_relations(departure.oid.parse().into_iter());
        }
    }
}
