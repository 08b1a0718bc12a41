//! Recognizes a table that was replaced between two runs, whose rows up to the stored cursor would be skipped.
//!
//! Storage IDs alone cannot tell: a rebuild, a restore or a copied file changes them and keeps the rows, and
//! `SQLite` has no table ID. So the state also has hashes of the first and last rows up to the cursor. Both ends
//! are kept, because retention removes the first rows and updates change the last.
//!
//! A time goes on after a restore, but a counter goes back with its table, and gives its numbers to other rows. So a
//! cursor on an integer key gets a stricter comparison.

use sha2::{Digest, Sha256};
use streaming_records::TableSample;

/// The number of rows that the state keeps of each end.
pub(crate) const SAMPLE_ROWS: usize = 16;
/// The number of rows compared at each end. The other stored rows take the place of deleted ones.
const COMPARED_ROWS: usize = 8;
/// The number of leading columns that are hashed.
const MAX_COLUMNS: usize = 32;
/// The length of one column's hash, in hexadecimal digits.
const HASH_DIGITS: usize = 4;

/// The result of comparing a table with the sample of an earlier run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TableMatch {
    /// The rows up to the cursor are those that were read.
    Same,
    /// Some of those rows differ. They were updated, or the table was replaced.
    RowsDiffer,
    /// The table has other storage and other rows.
    Replaced,
}

/// The sample of an earlier run and the current one. Only the columns that both have count.
pub(crate) struct SamplePair<'a> {
    stored: &'a TableSample,
    current: &'a TableSample,
    /// The indices of each common column, in a stored row and in a current one.
    common_columns: Vec<(usize, usize)>,
}

impl<'a> SamplePair<'a> {
    /// Takes each sample with its columns as `NAME TYPE`.
    pub(crate) fn new(
        (stored, stored_columns): (&'a TableSample, &[String]),
        (current, current_columns): (&'a TableSample, &[String]),
    ) -> Self {
        let mut common_columns = Vec::new();
        for (index, column) in current_columns.iter().enumerate().take(MAX_COLUMNS) {
            if let Some(stored_index) =
                stored_columns.iter().take(MAX_COLUMNS).position(|stored| stored == column)
            {
                common_columns.push((stored_index, index));
            }
        }
        Self { stored, current, common_columns }
    }

    pub(crate) fn compare(&self) -> TableMatch {
        let Some(last_row) = self.current.last.first() else { return TableMatch::Same };

        // The known and the compared rows of each end.
        let counts = [&self.current.first, &self.current.last].map(|rows| {
            let known = rows.iter().take(COMPARED_ROWS).filter(|row| self.is_known(row));
            (known.count(), rows.len().min(COMPARED_ROWS))
        });
        let has_differences = if self.stored.storage == self.current.storage {
            counts.iter().all(|(known, _)| *known == 0)
        } else if counts.iter().any(|(known, compared)| known * 2 > *compared) {
            !self.is_known(last_row)
        } else {
            return TableMatch::Replaced;
        };
        if has_differences { TableMatch::RowsDiffer } else { TableMatch::Same }
    }

    /// Whether the counter behind an integer key has gone back. `key_index` is the key's place in a current row.
    pub(crate) fn is_counter_rewound(&self, key_index: usize) -> bool {
        // A sample that is not full has all rows up to the position.
        if self.stored.first.len() < SAMPLE_ROWS && self.current.first.len() > self.stored.first.len() {
            return true;
        }

        let (Some(stored_last), Some(current_last)) = (self.stored.last.first(), self.current.last.first())
        else {
            return false;
        };
        if self.is_same_row(stored_last, current_last) {
            return false;
        }
        if self.stored.storage != self.current.storage {
            return true;
        }

        // Without the key, different rows may look the same.
        let Some(key) = self.common_columns.iter().find(|(_, index)| *index == key_index) else {
            return false;
        };
        let has_rows_after_last = self.current.last.iter().any(|row| self.is_same_row(stored_last, row));
        has_rows_after_last || self.is_filled_again(*key)
    }

    /// Whether the first key has another row, and all the last keys are gone. Ordinary use does the opposite: it deletes
    /// old rows, and edits new ones.
    fn is_filled_again(&self, key: (usize, usize)) -> bool {
        let (Some(stored_first), Some(current_first), Some(current_last)) =
            (self.stored.first.first(), self.current.first.first(), self.current.last.first())
        else {
            return false;
        };

        let has_first_key = has_same_value(stored_first, current_first, key);
        let has_a_last_key = self.stored.last.iter().any(|row| has_same_value(row, current_last, key));
        has_first_key && !has_a_last_key && self.compare() == TableMatch::RowsDiffer
    }

    fn is_known(&self, row: &str) -> bool {
        self.stored.first.iter().chain(&self.stored.last).any(|stored_row| self.is_same_row(stored_row, row))
    }

    fn is_same_row(&self, stored_row: &str, current_row: &str) -> bool {
        self.common_columns.iter().all(|column| has_same_value(stored_row, current_row, *column))
    }
}

fn has_same_value(
    stored_row: &str,
    current_row: &str,
    (stored_index, current_index): (usize, usize),
) -> bool {
    column_hash(stored_row, stored_index) == column_hash(current_row, current_index)
}

/// Adds rows that were read after those of the sample.
pub(crate) fn extend_sample(sample: &mut TableSample, lines: &[u8]) {
    sample.first.extend(hash_rows(lines).take(SAMPLE_ROWS.saturating_sub(sample.first.len())));
    let earlier_rows = std::mem::take(&mut sample.last);
    let last_lines = lines.rsplit(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    sample.last = last_lines.map(hash_row).chain(earlier_rows).take(SAMPLE_ROWS).collect();
}

pub(crate) fn hash_rows(lines: &[u8]) -> impl Iterator<Item = String> {
    lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(hash_row)
}

fn hash_row(line: &[u8]) -> String {
    let mut hashes = String::new();
    // If a value is nested too deeply for the scanner, the columns before it stand for the row.
    let _ = ndjson::for_each_field(line, |_, value| {
        if hashes.len() < MAX_COLUMNS * HASH_DIGITS {
            let digest = Sha256::digest(crate::json::source_text(value));
            data_encoding::HEXLOWER.encode_append(&digest[..HASH_DIGITS / 2], &mut hashes);
        }
    });
    hashes
}

fn column_hash(row: &str, index: usize) -> Option<&str> {
    row.get(index * HASH_DIGITS..(index + 1) * HASH_DIGITS)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::TableMatch::{Replaced, RowsDiffer, Same};
    use super::*;

    fn sample(storage: &str, rows: impl Iterator<Item = (u32, &'static str)>) -> TableSample {
        let mut sample = TableSample { storage: storage.into(), ..TableSample::default() };
        for chunk in rows.collect::<Vec<_>>().chunks(5) {
            let mut lines = Vec::new();
            for (id, name) in chunk {
                writeln!(lines, "{{\"id\":{id},\"name\":\"{name}\"}}").unwrap();
            }
            extend_sample(&mut sample, &lines);
        }
        sample
    }

    #[test]
    fn other_storage_is_a_replacement_only_if_both_ends_differ() {
        let columns = ["id int".to_owned(), "name text".to_owned()];
        let stored = sample("a", (1..=100).map(|id| (id, "old")));
        let compare = |storage, ids: std::ops::Range<u32>, first_changed| {
            let current = sample(storage, ids.map(|id| (id, if id < first_changed { "old" } else { "new" })));
            SamplePair::new((&stored, &columns), (&current, &columns)).compare()
        };
        assert_eq!(compare("b", 1..101, 101), Same, "rebuilt");
        assert_eq!(compare("b", 60..101, 101), Same, "rebuilt after retention");

        assert_eq!(compare("b", 1..95, 101), Same, "rebuilt without the last rows");
        assert_eq!(compare("b", 1..1, 0), Same, "nothing would be skipped");
        assert_eq!(compare("b", 1..101, 90), RowsDiffer, "restored from an older backup");
        assert_eq!(compare("b", 1..101, 0), Replaced);
        assert_eq!(compare("b", 1..4, 2), Replaced, "only the seed row is the same");
        assert_eq!(compare("a", 1..101, 90), Same, "recent rows were updated");
        assert_eq!(compare("a", 1..101, 0), RowsDiffer, "emptied and filled again");
    }

    #[test]
    fn rows_are_compared_by_the_columns_that_remain() {
        let stored = sample("a", [(1, "old")].into_iter());
        let stored_columns = ["id int".to_owned(), "name text".to_owned()];
        let columns = ["note text".to_owned(), "name text".to_owned()];
        for (name, expected) in [("old", Same), ("new", Replaced)] {
            let mut current = TableSample { storage: "b".into(), ..TableSample::default() };
            extend_sample(&mut current, format!("{{\"note\":null,\"name\":\"{name}\"}}\n").as_bytes());
            assert_eq!(SamplePair::new((&stored, &stored_columns), (&current, &columns)).compare(), expected);
        }
    }
}
