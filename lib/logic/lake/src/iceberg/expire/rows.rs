//! Removes the files whose rows are older than an age.
//!
//! Rows are dated by the table's day or hour partition, or else by the time of their commit. A file's name has that
//! time, so it outlives the snapshots and compaction.

use std::collections::{BTreeMap, HashSet};

use crate::iceberg_spec::{Literal, ManifestEntry, PartitionField, PartitionSpec, Transform, Type, Update};

use crate::iceberg::commit::Transaction;
use crate::iceberg::deletes::DeleteIndex;
use crate::iceberg::properties::{KEY_PROPERTY, OPERATION};
use crate::iceberg::state::CHANGES;
use crate::iceberg::{Result, Table, unsupported};

/// The property with the age of the last expiry of rows, in milliseconds. Compaction keeps rows apart by it.
const MAX_AGE: &str = "bareplane.expire-rows-ms";

/// The number of periods in that age. A row outlives the age by one of them at most.
const PERIODS_PER_AGE: i64 = 10;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

/// What an expiry of rows has removed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ExpiredRows {
    /// The number of data files.
    pub files: u64,
    /// The number of rows that they had left.
    pub rows: u64,
}

/// Returns the position and the field of a spec's day or hour.
fn time_field(spec: &PartitionSpec) -> Option<(usize, &PartitionField)> {
    spec.fields
        .iter()
        .enumerate()
        .find(|(_, field)| matches!(field.transform, Transform::Day | Transform::Hour))
}

impl Table {
    /// Removes the files whose rows are all older than `max_age_ms`, in one snapshot.
    ///
    /// # Errors
    /// Fails if the table's rows have no age, or a manifest cannot be read.
    pub fn expire_rows(&mut self, max_age_ms: i64, now_ms: i64) -> Result<ExpiredRows> {
        self.check_rows_have_age()?;
        self.complete_rollback(super::DEFAULT_FILE_BYTES)?;
        self.store_max_age(max_age_ms)?;

        let cutoff_ms = now_ms.saturating_sub(max_age_ms);
        let mut expired = ExpiredRows::default();
        self.commit_snapshot(|table| {
            let transaction;
            (transaction, expired) = table.plan_expiry(cutoff_ms)?;
            Ok(if expired.files > 0 { Some(transaction) } else { None })
        })?;
        Ok(expired)
    }

    fn has_key(&self) -> bool {
        let metadata = self.metadata();
        !metadata.schema().identifier_field_ids.is_empty() || metadata.properties.contains_key(KEY_PROPERTY)
    }

    fn check_rows_have_age(&self) -> Result<()> {
        if self.state()?.values.contains_key(CHANGES) {
            let failure =
                unsupported("the table follows the changes of its source, so its rows cannot expire");
            return Err(failure.hint("delete them in the source").into());
        }
        if self.has_key() && time_field(self.metadata().default_spec()).is_none() {
            let failure =
                unsupported("the table has a key and no day or hour partition, so its rows have no age");
            return Err(failure.hint("partition it by NAME=day(COLUMN)").into());
        }

        Ok(())
    }

    fn store_max_age(&mut self, max_age_ms: i64) -> Result<()> {
        let value = max_age_ms.to_string();
        self.commit_updates(|table| {
            if table.metadata().properties.get(MAX_AGE) == Some(&value) {
                return Ok(Vec::new());
            }
            Ok(vec![Update::SetProperties { updates: BTreeMap::from([(MAX_AGE.to_owned(), value.clone())]) }])
        })
    }

    fn plan_expiry(&self, cutoff_ms: i64) -> Result<(Transaction, ExpiredRows)> {
        let files = self.live_files()?;
        let delete_index = DeleteIndex::new(&files.deletes)?;
        let mut transaction = Transaction {
            state: self.state()?,
            summary: BTreeMap::from([(OPERATION.to_owned(), "expire-rows".to_owned())]),
            ..Transaction::default()
        };

        let mut expired = ExpiredRows::default();
        let mut needed_deletes = HashSet::new();
        for entry in &files.data {
            if self.end_time_ms(entry).is_none_or(|end_ms| end_ms > cutoff_ms) {
                needed_deletes.extend(delete_index.uris(entry));
                continue;
            }
            expired.files += 1;
            expired.rows += entry.file.record_count - delete_index.positions(self.io(), entry)?.len() as u64;
            transaction.removed.insert(entry.file.file_path.clone());
        }

        let delete_files = files.deletes.iter().map(|entry| &entry.file.file_path);
        transaction
            .removed
            .extend(delete_files.filter(|uri| !needed_deletes.contains(uri.as_str())).cloned());
        Ok((transaction, expired))
    }

    /// Returns the time before which all rows of a file lie; `None` if they never expire.
    fn end_time_ms(&self, entry: &ManifestEntry) -> Option<i64> {
        if let Some(end_ms) = self.partition_end_ms(entry).or_else(|| self.column_end_ms(entry)) {
            return Some(end_ms);
        }
        // A row with a key may have been replaced or moved at any time.
        if self.has_key() { None } else { Some(self.commit_times(entry).last_ms) }
    }

    /// Returns the end of a file's day or hour.
    fn partition_end_ms(&self, entry: &ManifestEntry) -> Option<i64> {
        let (index, field) = time_field(self.metadata().spec(entry.file.spec_id)?)?;
        let Some(Literal::Long(period)) = entry.file.partition.get(index)? else { return None };
        let length_ms = if field.transform == Transform::Hour { HOUR_MS } else { DAY_MS };
        Some(period.saturating_add(1).saturating_mul(length_ms))
    }

    /// Returns the latest time in a file that was written before the table got its day or hour partition.
    fn column_end_ms(&self, entry: &ManifestEntry) -> Option<i64> {
        let (_, partition) = time_field(self.metadata().default_spec())?;
        let field = self.metadata().schema().field(partition.source_id)?;
        let bound = Literal::from_bytes(entry.file.upper_bounds.get(&field.id)?, &field.field_type)?;
        match (bound, &field.field_type) {
            (Literal::Long(days), Type::Date) => Some(days.saturating_add(1).saturating_mul(DAY_MS)),
            (Literal::Long(micros), _) => Some(micros / 1000 + 1),
            _ => None,
        }
    }

    /// Splits files into the groups that can be merged without keeping their old rows much longer.
    pub(in crate::iceberg) fn split_by_age<'a>(
        &self,
        mut entries: Vec<&'a ManifestEntry>,
    ) -> Vec<Vec<&'a ManifestEntry>> {
        let max_age_ms = self.metadata().properties.get(MAX_AGE).and_then(|age| age.parse::<i64>().ok());
        let Some(max_age_ms) = max_age_ms else { return vec![entries] };
        if entries.iter().all(|entry| self.partition_end_ms(entry).is_some()) {
            return vec![entries];
        }

        entries.sort_by_cached_key(|entry| self.commit_times(entry).first_ms);
        let mut groups: Vec<Vec<_>> = Vec::new();
        let mut period_end_ms = i64::MIN;
        for entry in entries {
            let times = self.commit_times(entry);
            match groups.last_mut() {
                Some(group) if times.last_ms <= period_end_ms => group.push(entry),
                _ => {
                    period_end_ms = times.first_ms.saturating_add(max_age_ms / PERIODS_PER_AGE);
                    groups.push(vec![entry]);
                }
            }
        }

        groups
    }
}
