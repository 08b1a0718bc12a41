//! Writes the changes of one table as change records.

use std::io::Write;

use streaming_records::LogPosition;

use super::Transaction;
use crate::capture::records;
use crate::postgres::deferred_key::{self, Change};
use crate::postgres::pgoutput::{Message, OldTuple, Snapshot, Tuple, Value, parse_lsn};
use crate::postgres::relations::Relations;
use crate::{Error, Result, json};

/// An insert, update or delete.
pub(in crate::postgres) struct RowChange<'a> {
    pub(in crate::postgres) oid: u32,
    op: u8,
    old: Option<&'a OldTuple<'a>>,
    new: Option<&'a Tuple<'a>>,
}

impl<'a> RowChange<'a> {
    pub(in crate::postgres) fn of(message: &'a Message<'a>) -> Option<Self> {
        Some(match message {
            Message::Insert(oid, new) => Self { oid: *oid, op: b'c', old: None, new: Some(new) },
            Message::Update(oid, old, new) => Self { oid: *oid, op: b'u', old: old.as_ref(), new: Some(new) },
            Message::Delete(oid, old) => Self { oid: *oid, op: b'd', old: Some(old), new: None },
            _ => return None,
        })
    }

    fn is_utf8(&self) -> bool {
        let old = self.old.map(|(OldTuple::Key(tuple) | OldTuple::Full(tuple))| tuple);
        let is_invalid = |value: &Value| matches!(value, Value::Text(text) if str::from_utf8(text).is_err());
        !old.into_iter().chain(self.new).flatten().any(is_invalid)
    }
}

pub(in crate::postgres) struct TableDecoder {
    pub(in crate::postgres) relations: Relations,
    /// The start of the `src` object of its records, up to the table's name.
    source: String,
    quoted_name: String,
    /// Whether the server has not checked that the values are UTF-8.
    has_raw_values: bool,
    /// Its snapshot, and the LSN up to which the transactions of that can appear in the slot.
    snapshot: Option<(Snapshot, u64)>,
    /// The changes that wait for the commit, because they may violate a deferrable key.
    held_changes: Vec<Change>,
}

impl TableDecoder {
    pub(in crate::postgres) fn new(
        relations: Relations,
        [database, table]: [&str; 2],
        has_raw_values: bool,
    ) -> Self {
        Self {
            relations,
            source: format!(",\"src\":{{\"db\":{},\"table\":", json::quoted(database)),
            quoted_name: json::quoted(table),
            has_raw_values,
            snapshot: None,
            held_changes: Vec::new(),
        }
    }

    /// Skips the transactions that the snapshot of this position has seen.
    pub(in crate::postgres) fn set_snapshot(&mut self, position: &LogPosition) {
        let snapshot = position.saw.as_deref().and_then(Snapshot::parse);
        self.snapshot = snapshot.zip(position.saw_until.as_deref().and_then(parse_lsn));
    }

    /// Whether neither the snapshot nor an earlier read has had the transaction.
    pub(in crate::postgres) fn needs(&self, transaction: &Transaction) -> bool {
        let includes = |(snapshot, lsn): &(Snapshot, u64)| {
            transaction.commit_lsn <= *lsn && snapshot.is_visible(transaction.xid)
        };
        !transaction.is_repeat && !self.snapshot.as_ref().is_some_and(includes)
    }

    /// Writes a change, or holds it until the commit. Returns the omitted long values that are not in `reported`.
    pub(in crate::postgres) fn write_change(
        &mut self,
        change: &RowChange,
        reported: &[String],
        transaction: &mut Transaction,
        out: &mut Vec<u8>,
    ) -> Result<Vec<String>> {
        let writer = self.relations.writers.get(&change.oid);
        let writer = writer.ok_or_else(|| Error::invalid("a change of an unknown table"))?;
        if self.has_raw_values && !change.is_utf8() {
            return Err(Error::invalid("a value is not UTF-8")
                .with_hint("correct the row; --resnapshot then reads all rows again"));
        }

        let old_row = change.old.and_then(OldTuple::full);
        if writer.has_deferred_key {
            let [before, after] =
                [old_row, change.new].map(|tuple| tuple.map(|tuple| writer.keyed_row(tuple, old_row)));
            self.held_changes.push(Change { before, after });
            return Ok(Vec::new());
        }

        writer.write_change(change.op, change.old, change.new, out);
        let omitted = change.new.map(|tuple| writer.write_unchanged(tuple, old_row, reported, out));
        self.finish_record(None, transaction, out);
        Ok(omitted.unwrap_or_default())
    }

    /// Writes the truncate of the table, or of one partition.
    pub(in crate::postgres) fn write_truncate(
        &mut self,
        partition: Option<&str>,
        transaction: &mut Transaction,
        out: &mut Vec<u8>,
    ) {
        self.write_held_changes(transaction, out);
        out.extend_from_slice(b"{\"record\":\"row_change\",\"op\":\"t\",\"before\":null,\"after\":null");
        self.finish_record(partition, transaction, out);
    }

    pub(in crate::postgres) fn has_held_changes(&self) -> bool {
        !self.held_changes.is_empty()
    }

    pub(in crate::postgres) fn write_held_changes(
        &mut self,
        transaction: &mut Transaction,
        out: &mut Vec<u8>,
    ) {
        for change in deferred_key::reorder(std::mem::take(&mut self.held_changes)) {
            change.write(out);
            self.finish_record(None, transaction, out);
        }
    }

    /// Completes a record with its `src` object.
    fn finish_record(&self, partition: Option<&str>, transaction: &mut Transaction, out: &mut Vec<u8>) {
        transaction.change_count += 1;
        let Transaction { source: [position, time], change_count, .. } = transaction;
        let quoted_partition = partition.map(json::quoted);
        let table = quoted_partition.as_ref().unwrap_or(&self.quoted_name);
        let last_field = records::partition_field(partition.is_some());
        out.extend_from_slice(self.source.as_bytes());
        out.extend_from_slice(table.as_bytes());
        out.extend_from_slice(position.as_bytes());

        let _ = write!(out, "{change_count}");
        out.extend_from_slice(time.as_bytes());
        out.extend_from_slice(last_field.as_bytes());
        out.extend_from_slice(b"}}\n");
    }
}
