//! Recognizes a table that was replaced between two runs, whose rows up to the stored cursor would be skipped.
//!
//! Storage IDs alone cannot tell: a rebuild, a restore or a copied file changes them and keeps the rows, and
//! `SQLite` has no table ID. So the state also has hashes of the first and last rows up to the cursor. Both ends
//! are kept, because retention removes the first rows and updates change the last.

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

/// Compares two samples, each with its columns as `NAME TYPE`. Only the columns that both have count.
pub(crate) fn compare_samples(
    (stored, stored_columns): (&TableSample, &[String]),
    (current, current_columns): (&TableSample, &[String]),
) -> TableMatch {
    let Some(last_row) = current.last.first() else { return TableMatch::Same };
    let common_columns: Vec<_> = (current_columns.iter().enumerate().take(MAX_COLUMNS))
        .filter_map(|(index, column)| {
            Some((stored_columns.iter().take(MAX_COLUMNS).position(|stored| stored == column)?, index))
        })
        .collect();
    let is_known = |row: &String| {
        stored.first.iter().chain(&stored.last).any(|stored_row| {
            common_columns.iter().all(|(old, new)| column_hash(stored_row, *old) == column_hash(row, *new))
        })
    };

    // The known and the compared rows of each end.
    let counts = [&current.first, &current.last].map(|rows| {
        (rows.iter().take(COMPARED_ROWS).filter(|row| is_known(row)).count(), rows.len().min(COMPARED_ROWS))
    });
    let has_differences = if stored.storage == current.storage {
        counts.iter().all(|(known, _)| *known == 0)
    } else if counts.iter().any(|(known, compared)| known * 2 > *compared) {
        !is_known(last_row)
    } else {
        return TableMatch::Replaced;
    };
    if has_differences { TableMatch::RowsDiffer } else { TableMatch::Same }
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
            compare_samples((&stored, &columns), (&current, &columns))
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
            assert_eq!(compare_samples((&stored, &stored_columns), (&current, &columns)), expected);
        }
    }
}
