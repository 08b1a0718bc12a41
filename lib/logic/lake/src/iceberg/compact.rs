//! Merges small files, and rewrites files without their deleted rows.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use crate::iceberg_spec::{DataFile, ManifestEntry};

use super::commit::Transaction;
use super::data_writer::{DataWriter, discard};
use super::deletes::DeleteIndex;
use super::file_name::CommitTimes;
use super::key_index::with_versions;
use super::layout::Layout;
use super::merge::Projection;
use super::state::CHANGES;
use super::{Result, Table};

/// The size of the input after which the files so far are committed, so that an interruption loses little.
const COMMIT_INPUT_BYTES: u64 = 4 << 30;

/// The size below which the writers of a table with a key merge files themselves, and how many they merge at least.
const TINY_FILE_BYTES: u64 = 4 << 20;
const MIN_TINY_FILES: usize = 8;

/// What a compaction has done.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Compaction {
    /// The number of data and delete files that left the table.
    pub removed_files: u64,
    /// The files that replace them.
    pub added_files: Vec<DataFile>,
    /// The number of partitions that were left alone, because a writer changed their rows meanwhile.
    pub conflicts: u64,
}

/// The rewritten files of one partition.
struct Rewrite<'a> {
    /// Each replaced data file, with the delete files that were applied to it.
    inputs: Vec<(&'a str, HashSet<&'a str>)>,
    outputs: Vec<DataFile>,
}

impl Table {
    /// Rewrites the files that are smaller than three quarters of `target_bytes`, or have deleted rows. The
    /// table's rows stay the same, and writers may run meanwhile. If `should_stop`, the partitions that are
    /// done are committed.
    ///
    /// # Errors
    /// Fails if a file cannot be read or written, the table has unsupported columns or deletes.
    /// Earlier partitions may have been committed.
    pub fn compact(&mut self, target_bytes: u64, should_stop: impl Fn() -> bool) -> Result<Compaction> {
        self.check_writable()?;
        self.complete_rollback(target_bytes)?;
        let has_key = !self.metadata().schema().identifier_field_ids.is_empty();

        // The tiny files of a table with a key form a class of their own (1). A writer may merge them meanwhile,
        // and that conflict must not discard the rewrite of the other files (class 0).
        let class = |file: &DataFile, has_deletes: bool| {
            if file.file_size_in_bytes < target_bytes / 4 * 3 || has_deletes {
                Some((has_key && file.file_size_in_bytes < TINY_FILE_BYTES).into())
            } else {
                None
            }
        };
        self.rewrite(class, |count, has_deletes| count > 1 || has_deletes, target_bytes, should_stop)
    }

    /// Merges tiny files of about the same number of rows. Their number then grows only with the logarithm of the
    /// commits, and so does how often a row is rewritten.
    pub(super) fn merge_tiny_files(&mut self, target_bytes: u64) -> Result<()> {
        let class = |file: &DataFile, _| {
            if file.file_size_in_bytes < TINY_FILE_BYTES.min(target_bytes / 4) {
                Some(file.record_count.max(1).ilog(MIN_TINY_FILES as u64))
            } else {
                None
            }
        };
        self.rewrite(class, |count, _| count >= MIN_TINY_FILES, target_bytes, || false).map(drop)
    }

    /// Groups the data files by partition, class and age, and rewrites each group that is due.
    ///
    /// `class` gets a file and whether it has delete files, and returns `None` to leave it alone. `is_due` gets the
    /// number of a group's files, and whether the first of them has delete files.
    fn rewrite(
        &mut self,
        class: impl Fn(&DataFile, bool) -> Option<u32>,
        is_due: impl Fn(usize, bool) -> bool,
        target_bytes: u64,
        should_stop: impl Fn() -> bool,
    ) -> Result<Compaction> {
        let layout =
            Arc::new(Layout::new(self.metadata().schema().clone(), self.metadata().default_spec().clone())?);
        let has_versions = self.state()?.values.contains_key(CHANGES);
        let file_layout = if has_versions { with_versions(&layout)? } else { Arc::clone(&layout) };
        let files = self.live_files()?;
        let delete_index = DeleteIndex::new(&files.deletes)?;
        let has_deletes = |entry| delete_index.uris(entry).next().is_some();
        let mut groups: BTreeMap<_, Vec<&ManifestEntry>> = BTreeMap::new();

        for entry in &files.data {
            if let Some(class) = class(&entry.file, has_deletes(entry)) {
                groups.entry((entry.file.spec_id, &entry.file.partition, class)).or_default().push(entry);
            }
        }

        let mut groups: Vec<_> =
            groups.into_values().flat_map(|entries| self.split_by_age(entries)).collect();
        groups.retain(|entries| is_due(entries.len(), has_deletes(entries[0])));

        let mut compaction = Compaction::default();
        let mut rewrites = Vec::new();
        let mut input_bytes = 0;
        for entries in groups {
            let mut output = DataWriter::new(self, &file_layout, target_bytes);
            output.commit_times =
                entries.iter().map(|entry| self.commit_times(entry)).reduce(CommitTimes::union);

            let projection = Projection { table: self, layout: &file_layout, replaced: &HashMap::new() };
            for entry in &entries {
                if should_stop() {
                    self.commit_rewrites(&layout, &rewrites, &mut compaction)?;
                    return Ok(compaction);
                }
                projection.copy(&entry.file, &delete_index.positions(self.io(), entry)?, &mut output)?;
                input_bytes += entry.file.file_size_in_bytes;
            }

            let inputs =
                entries.iter().map(|entry| (&*entry.file.file_path, delete_index.uris(entry).collect()));
            rewrites.push(Rewrite { inputs: inputs.collect(), outputs: output.finish()? });
            if input_bytes >= COMMIT_INPUT_BYTES {
                self.commit_rewrites(&layout, &std::mem::take(&mut rewrites), &mut compaction)?;
                input_bytes = 0;
            }
        }

        self.commit_rewrites(&layout, &rewrites, &mut compaction)?;
        Ok(compaction)
    }

    /// Commits the rewrites whose inputs are still live and have no new deletes. Also removes delete files that
    /// no longer apply to any data file.
    fn commit_rewrites(
        &mut self,
        layout: &Layout,
        rewrites: &[Rewrite],
        compaction: &mut Compaction,
    ) -> Result<()> {
        let mut is_valid = Vec::new();
        let mut removed_files = 0;
        let mut attempts = 0;
        self.commit_snapshot(|table| {
            attempts += 1;
            let files = table.live_files()?;
            let delete_index = DeleteIndex::new(&files.deletes)?;
            let live: HashMap<_, _> =
                files.data.iter().map(|entry| (&*entry.file.file_path, entry)).collect();
            let is_unchanged = |(uri, applied): &(&str, HashSet<&str>)| {
                live.get(uri)
                    .is_some_and(|entry| delete_index.uris(entry).all(|deletes| applied.contains(deletes)))
            };

            let is_readable = super::writer::is_readable_as(&layout.schema, table.metadata().schema());
            is_valid = rewrites
                .iter()
                .map(|rewrite| is_readable && rewrite.inputs.iter().all(is_unchanged))
                .collect();

            let mut transaction =
                Transaction { is_rewrite: true, state: table.state()?, ..Transaction::default() };
            for (rewrite, _) in rewrites.iter().zip(&is_valid).filter(|(_, is_valid)| **is_valid) {
                transaction.removed.extend(rewrite.inputs.iter().map(|(uri, _)| (*uri).to_owned()));
                transaction.added.extend(rewrite.outputs.iter().cloned());
            }

            let remaining =
                files.data.iter().filter(|entry| !transaction.removed.contains(&entry.file.file_path));
            let needed: HashSet<_> = remaining.flat_map(|entry| delete_index.uris(entry)).collect();
            let delete_files = files.deletes.iter().map(|entry| &entry.file.file_path);
            transaction.removed.extend(delete_files.filter(|uri| !needed.contains(uri.as_str())).cloned());
            removed_files = transaction.removed.len() as u64;
            Ok(if removed_files > 0 { Some(transaction) } else { None })
        })?;

        compaction.removed_files += removed_files;
        for (rewrite, is_valid) in rewrites.iter().zip(is_valid) {
            if is_valid {
                compaction.added_files.extend(rewrite.outputs.iter().cloned());
            } else {
                compaction.conflicts += 1;
                // An earlier attempt may have committed them.
                if attempts == 1 {
                    discard(self.io(), &rewrite.outputs);
                }
            }
        }

        Ok(())
    }
}
