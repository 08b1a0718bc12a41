//! Follows the columns, the key and the partitions of the table through the messages of logical decoding.

use super::SlotSource;
use crate::postgres::log::{RowChange, TableDecoder, Transaction};
use crate::postgres::pgoutput::{self, Message, Relation};
use crate::postgres::publication::{self, partition_map, truncates_whole_table};
use crate::{Batch, Error, Result, Warning, changes, is_same_key};

impl SlotSource {
    /// Returns false, and does nothing, if the message has another key than the earlier transactions of the batch.
    pub(super) fn handle_message(
        &mut self,
        bytes: &[u8],
        has_earlier_records: bool,
        batch: &mut Batch,
    ) -> Result<bool> {
        let message = pgoutput::parse(bytes)?;
        let is_needed = self.decoder.needs(&self.log.transaction);
        if let Some(change) = RowChange::of(&message) {
            if !is_needed || !self.is_target(change.oid) {
                return Ok(true);
            }
            // Columns are checked here, because the slot also sends those of transactions that are skipped.
            if self.current_oid != Some(change.oid)
                && !self.switch_relation(change.oid, has_earlier_records, batch)?
            {
                return Ok(false);
            }
            return self.write_change(&change, batch).map(|()| true);
        }
        match message {
            Message::Relation(relation) => self.add_relation(relation)?,
            Message::Domain(oid, base_name) => {
                self.decoder.relations.types.add_logged_domain(oid, &base_name);
            }
            Message::Truncate(oids) if is_needed => self.write_truncate(&oids, batch),
            _ => {}
        }
        Ok(true)
    }

    /// Returns whether a relation is the table or one of its partitions.
    fn is_target(&self, oid: u32) -> bool {
        oid == self.table.oid || self.partitions.contains_key(&oid)
    }

    fn add_relation(&mut self, relation: Relation) -> Result<()> {
        // An unknown relation may be a new partition.
        if !self.is_target(relation.oid)
            && !self.partitions.is_empty()
            && self.checked_oids.insert(relation.oid)
        {
            let partitions = publication::partition_tree(&self.log.catalog, self.table.oid)?;
            self.partitions.extend(partition_map(&partitions, self.table.oid));
        }
        if !self.is_target(relation.oid) {
            return Ok(());
        }
        // A stream describes a relation again after each change of its indexes.
        if !self.log.is_polling() {
            self.refresh_key()?;
        }
        if self.decoder.relations.apply(relation, &self.log.catalog)? {
            self.current_oid = None;
        }
        Ok(())
    }

    pub(super) fn refresh_key(&mut self) -> Result<()> {
        let catalog = &self.log.catalog;
        if catalog.in_transaction(|| self.decoder.relations.refresh_key(catalog, self.table.oid))? {
            self.current_oid = None;
        }
        Ok(())
    }

    /// Switches to the columns and the key of a relation. Returns false if its transaction must start a new batch.
    fn switch_relation(&mut self, oid: u32, has_earlier_records: bool, batch: &mut Batch) -> Result<bool> {
        let writer = self
            .decoder
            .relations
            .writers
            .get(&oid)
            .ok_or_else(|| Error::invalid("a change of an unknown table"))?;
        let (signatures, mut columns) = (writer.signatures.clone(), writer.source_columns.clone());
        // A partition may have a key of its own, which does not identify a row of the table.
        let has_own_key = oid != self.table.oid && self.decoder.relations.lacks_key();
        if has_own_key || !writer.has_known_key {
            columns.key = self.cdc.key.clone().unwrap_or_default();
        }
        let (has_known_key, has_deferred_key) = (writer.has_known_key, writer.has_deferred_key);
        let has_new_key = !is_same_key(&columns.key, &self.source_columns.key);
        if has_new_key && has_earlier_records {
            return Ok(false);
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
        Ok(true)
    }

    /// Lets the decoder write to the batch, and counts its records.
    fn write<T>(
        &mut self,
        batch: &mut Batch,
        write: impl FnOnce(&mut TableDecoder, &mut Transaction, &mut Vec<u8>) -> T,
    ) -> T {
        let earlier_count = self.log.transaction.change_count;
        let result = write(&mut self.decoder, &mut self.log.transaction, &mut batch.lines);
        batch.rows += self.log.transaction.change_count - earlier_count;
        result
    }

    pub(super) fn write_held_changes(&mut self, batch: &mut Batch) {
        self.write(batch, TableDecoder::write_held_changes);
    }

    fn write_change(&mut self, change: &RowChange, batch: &mut Batch) -> Result<()> {
        let reported = std::mem::take(&mut self.position.unsent);
        let omitted = self.write(batch, |decoder, transaction, out| {
            decoder.write_change(change, &reported, transaction, out)
        })?;
        self.position.unsent = reported;
        if !omitted.is_empty() {
            let message = format!(
                "updates omit unchanged long values: {} are then missing in `after`, not null",
                omitted.join(", ")
            );
            let hint = if self.can_log_full_rows {
                format!("ALTER TABLE {} REPLICA IDENTITY FULL has them sent", self.table.name)
            } else {
                "a reader must keep the values of the columns in `unchanged`".to_owned()
            };
            batch.warnings.push(Warning::new(message, hint));
            self.position.unsent.extend(omitted);
        }
        Ok(())
    }

    /// Emits one truncate record for the whole table, or one per partition, under the partition's name.
    fn write_truncate(&mut self, oids: &[u32], batch: &mut Batch) {
        if truncates_whole_table(oids, self.table.oid, &self.partitions) {
            return self
                .write(batch, |decoder, transaction, out| decoder.write_truncate(None, transaction, out));
        }
        for oid in oids {
            let Some(writer) = self.decoder.relations.writers.get(oid) else { continue };
            let name = format!("{}.{}", writer.relation.schema, writer.relation.name);
            self.write(batch, |decoder, transaction, out| {
                decoder.write_truncate(Some(&name), transaction, out);
            });
            batch.warnings.push(changes::partition_truncated_warning(&self.table.name, &name));
        }
    }
}
