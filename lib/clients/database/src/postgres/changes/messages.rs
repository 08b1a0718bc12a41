//! Turns the messages of logical decoding into change records.

use std::io::Write;

use super::{SlotSource, Transaction, TransactionStart, unexpected_response};
use crate::changes;
use crate::postgres::deferred_key::{self, Change};
use crate::postgres::pgoutput::{self, Message, OldTuple, Relation, Snapshot, Tuple};
use crate::postgres::publication::{self, partition_map, truncates_whole_table};
use crate::postgres::timeline;
use crate::{Batch, Error, Result, Warning, is_same_key, json, time};

impl SlotSource {
    pub(super) fn handle_message(&mut self, bytes: &[u8], batch: &mut Batch) -> Result<()> {
        match pgoutput::parse(bytes)? {
            Message::Begin { commit_lsn, commit_time_us, xid } => {
                let is_in_snapshot = |(snapshot, snapshot_lsn): &(Snapshot, u64)| {
                    commit_lsn <= *snapshot_lsn && snapshot.is_visible(xid)
                };
                // The slot repeats transactions until they are confirmed.
                let is_repeat = commit_lsn < self.emitted_lsn;
                let start = (batch.rows > 0).then(|| TransactionStart {
                    bytes: batch.lines.len(),
                    rows: batch.rows,
                    last_transaction: self.position.transactions.clone(),
                });
                if !is_repeat {
                    self.position.transactions = Some(timeline::transaction_id(commit_lsn, commit_time_us));
                }
                self.transaction = Transaction {
                    xid,
                    commit_lsn: pgoutput::format_lsn(commit_lsn),
                    committed_at: time::rfc3339(commit_time_us.saturating_add(time::POSTGRES_EPOCH_US)),
                    should_skip: is_repeat || self.snapshot.as_ref().is_some_and(is_in_snapshot),
                    is_open: true,
                    start,
                    ..Transaction::default()
                };
            }
            Message::Commit { end_lsn } => {
                self.write_held_changes(batch);
                self.transaction.is_open = false;
                self.emitted_lsn = self.emitted_lsn.max(end_lsn);
                self.transaction.end_lsn = Some(self.emitted_lsn);
            }
            Message::Relation(relation) => {
                self.discover_partition(relation.oid)?;
                let connection = self.connection.as_ref().ok_or_else(unexpected_response)?;
                if self.is_target(relation.oid) && self.relations.apply(relation, connection)? {
                    self.current_oid = None;
                }
            }
            Message::Domain(oid, base_name) => self.relations.types.add_logged_domain(oid, &base_name),
            Message::Insert(oid, new) => self.write_change(oid, b'c', None, Some(&new), batch)?,
            Message::Update(oid, old, new) => {
                self.write_change(oid, b'u', old.as_ref(), Some(&new), batch)?;
            }
            Message::Delete(oid, old) => self.write_change(oid, b'd', Some(&old), None, batch)?,
            Message::Truncate(oids) => self.write_truncate(&oids, batch),
            Message::Other => {}
        }
        Ok(())
    }

    /// Returns whether a relation is the table or one of its partitions.
    fn is_target(&self, oid: u32) -> bool {
        oid == self.table.oid || self.partitions.contains_key(&oid)
    }

    /// Reloads the partitions for an unknown `oid`, which may be a newly created partition.
    fn discover_partition(&mut self, oid: u32) -> Result<()> {
        if !self.is_target(oid) && !self.partitions.is_empty() && self.checked_oids.insert(oid) {
            let side_connection = self.connection.as_ref().ok_or_else(unexpected_response)?.open_another()?;
            self.partitions.extend(partition_map(
                &publication::partition_tree(&side_connection, self.table.oid)?,
                self.table.oid,
            ));
        }
        Ok(())
    }

    /// Switches to the columns and the key of a relation, unless its transaction must start a new batch.
    fn switch_relation(&mut self, oid: u32, batch: &mut Batch) -> Result<()> {
        let writer =
            self.relations.writers.get(&oid).ok_or_else(|| Error::invalid("a change of an unknown table"))?;
        let (signatures, mut columns) = (writer.signatures.clone(), writer.source_columns.clone());
        // A partition may have a key of its own, which does not identify a row of the table.
        let has_own_key = oid != self.table.oid && self.relations.lacks_key();
        if has_own_key || !writer.has_known_key {
            columns.key = self.cdc.key.clone().unwrap_or_default();
        }
        let (has_known_key, has_deferred_key) = (writer.has_known_key, writer.has_deferred_key);
        let has_new_key = !is_same_key(&columns.key, &self.source_columns.key);
        if has_new_key && self.transaction.start.is_some() {
            self.transaction.needs_new_batch = true;
            return Ok(());
        }
        // The server checks the key before it alters a table.
        if has_new_key || !has_deferred_key || signatures != self.columns {
            self.write_held_changes(batch);
        }
        if signatures != self.columns {
            self.cdc.check_schema(&signatures)?;
            (self.cdc.columns, self.columns) = (signatures.clone(), signatures);
        }
        if has_known_key {
            self.cdc.set_key(&columns.key)?;
        }
        (self.current_oid, self.source_columns) = (Some(oid), columns);
        Ok(())
    }

    fn write_held_changes(&mut self, batch: &mut Batch) {
        for change in deferred_key::reorder(std::mem::take(&mut self.transaction.held_changes)) {
            change.write(&mut batch.lines);
            self.finish_change(None, batch);
        }
    }

    fn write_change(
        &mut self,
        oid: u32,
        op: u8,
        old: Option<&OldTuple>,
        new: Option<&Tuple>,
        batch: &mut Batch,
    ) -> Result<()> {
        if self.transaction.should_skip || !self.is_target(oid) {
            return Ok(());
        }
        // Columns are checked here, because the slot also sends those of transactions that are skipped.
        if self.current_oid != Some(oid) {
            self.switch_relation(oid, batch)?;
        }
        let Some(writer) = self.relations.writers.get(&oid).filter(|_| !self.transaction.needs_new_batch)
        else {
            return Ok(());
        };
        let old_row = old.and_then(OldTuple::full);
        if writer.has_deferred_key {
            let [before, after] =
                [old_row, new].map(|tuple| tuple.map(|tuple| writer.keyed_row(tuple, old_row)));
            self.transaction.held_changes.push(Change { before, after });
            return Ok(());
        }
        let out = &mut batch.lines;
        writer.write_change(op, old, new, out);
        let unsent_columns = new
            .map(|tuple| writer.write_unchanged(tuple, old_row, &self.position.unsent, out))
            .unwrap_or_default();
        if !unsent_columns.is_empty() {
            let message = format!(
                "updates omit unchanged long values: {} are then missing in `after`, not null",
                unsent_columns.join(", ")
            );
            let hint = if self.can_log_full_rows {
                format!("ALTER TABLE {} REPLICA IDENTITY FULL has them sent", self.table.name)
            } else {
                "a reader must keep the values of the columns in `unchanged`".to_owned()
            };
            batch.warnings.push(Warning::new(message, hint));
            self.position.unsent.extend(unsent_columns);
        }
        self.finish_change(None, batch);
        Ok(())
    }

    /// Emits one truncate record for the whole table, or one per partition, under the partition's name.
    fn write_truncate(&mut self, oids: &[u32], batch: &mut Batch) {
        if self.transaction.should_skip {
            return;
        }
        let partition_name = |oid: &u32| {
            let Relation { schema, name: partition_name, .. } = &self.relations.writers.get(oid)?.relation;
            Some(Some(format!("{schema}.{partition_name}")))
        };
        let partition_names: Vec<_> = if truncates_whole_table(oids, self.table.oid, &self.partitions) {
            vec![None]
        } else {
            oids.iter().filter_map(partition_name).collect()
        };
        if !partition_names.is_empty() {
            self.write_held_changes(batch);
        }
        for partition in partition_names {
            let prefix = b"{\"record\":\"row_change\",\"op\":\"t\",\"before\":null,\"after\":null";
            batch.lines.extend_from_slice(prefix);
            self.finish_change(partition.as_deref(), batch);
            if let Some(partition_name) = partition {
                batch.warnings.push(changes::partition_truncated_warning(&self.table.name, &partition_name));
            }
        }
    }

    /// Completes a change record with its `src` object.
    fn finish_change(&mut self, partition: Option<&str>, batch: &mut Batch) {
        let Transaction { xid, commit_lsn, committed_at, change_count, .. } = &mut self.transaction;
        *change_count += 1;
        let out = &mut batch.lines;
        out.extend_from_slice(b",\"src\":{\"db\":");
        json::write_string(self.database.as_bytes(), out);
        out.extend_from_slice(b",\"table\":");
        json::write_string(partition.unwrap_or(&self.options.table).as_bytes(), out);
        let _ = writeln!(
            out,
            ",\"lsn\":\"{commit_lsn}\",\"tx\":{xid},\"seq\":{change_count},\"ts\":\"{committed_at}\"{}}}}}",
            changes::partition_field(partition.is_some()),
        );
        batch.rows += 1;
    }
}
