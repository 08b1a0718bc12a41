//! Keeps only the last row of each key among those that replace a table, in bounded memory.
//!
//! A row whose key is certainly new goes straight to a file. One whose key may have occurred waits in the change set,
//! until the files are searched for its predecessor.

use std::collections::HashMap;
use std::hash::BuildHasher;

use crate::iceberg_spec::{ManifestEntry, Status};

use super::{MAX_CHANGE_BYTES, TableWriter};
use crate::InvalidRow;
use crate::cell::Cell;
use crate::iceberg::Result;
use crate::iceberg::change_set::{Key, KeyState, PendingRow};
use crate::iceberg::data_writer::discard;
use crate::iceberg::deletes::DeleteIndex;
use crate::iceberg::key_index::KeySearch;
use crate::iceberg::merge::Projection;

/// The size of a filter: 32 MiB.
const FILTER_WORDS: usize = 1 << 22;
const BITS_PER_KEY: u32 = 4;

/// A Bloom filter that has all bits of a key in one word.
#[derive(Default)]
pub(super) struct KeyFilter {
    /// Empty until the first key.
    words: Vec<u64>,
    hasher: foldhash::quality::FixedState,
}

impl KeyFilter {
    /// Adds a key. Returns true if it is certainly new.
    fn insert(&mut self, key: &Key) -> bool {
        if self.words.is_empty() {
            self.words = vec![0; FILTER_WORDS];
        }

        let hash = self.hasher.hash_one(key);
        let mask = (0..BITS_PER_KEY).fold(0, |mask, index| mask | 1 << ((hash >> (6 * index)) & 63));
        let index = usize::try_from(hash >> 32).unwrap_or_default() % FILTER_WORDS;
        let is_new = self.words[index] & mask != mask;
        self.words[index] |= mask;
        is_new
    }
}

impl TableWriter {
    pub(super) fn push_replacement(&mut self, row: &[u8]) -> Result<std::result::Result<(), InvalidRow>> {
        let parsed = self.parse_cells(row, &[]).and_then(|cells| Ok((self.key_of(&cells)?, cells)));
        let (key, cells) = match parsed {
            Ok(parsed) => parsed,
            Err(invalid) => return Ok(Err(invalid)),
        };
        if self.replacement_keys.get_or_insert_default().insert(&key) {
            return self.appended.push(&cells).map(Ok);
        }

        self.changes
            .insert(key, KeyState { row: Some(PendingRow { cells, inherited: None }), version: None });
        if self.changes.bytes >= MAX_CHANGE_BYTES {
            self.settle_repeated_keys()?;
        }
        Ok(Ok(()))
    }

    /// Writes the waiting rows, and removes their predecessors from the uncommitted files.
    pub(super) fn settle_repeated_keys(&mut self) -> Result<()> {
        let waiting = std::mem::take(&mut self.changes.keys);
        self.changes.bytes = 0;
        if waiting.is_empty() {
            return Ok(());
        }

        self.finish_files()?;
        let key_fields = self.key_fields();
        let search = KeySearch::new(&self.table, &key_fields, waiting.keys());
        let projection = Projection { table: &self.table, layout: &self.layout, replaced: &HashMap::new() };
        for file in self.staged.clone() {
            let entry = ManifestEntry {
                status: Status::Added,
                snapshot_id: 0,
                sequence_number: 0,
                file_sequence_number: 0,
                file,
            };
            let matches = search.find(&entry, &DeleteIndex::new(&[])?)?;
            if matches.is_empty() {
                continue;
            }

            let positions: Vec<_> = matches.iter().map(|row| row.position).collect();
            projection.copy(&entry.file, &positions, &mut self.appended)?;
            self.staged.retain(|staged| staged.file_path != entry.file.file_path);
            discard(self.table.io(), &[entry.file]);
        }

        for mut row in waiting.into_values().filter_map(|state| state.row) {
            row.cells.resize(self.layout.fields.len(), Cell::Null);
            self.appended.push(&row.cells)?;
        }
        Ok(())
    }
}
