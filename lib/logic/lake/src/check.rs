//! Checks that a lake's commit log and data files are consistent.

use std::collections::{BTreeMap, BTreeSet};

use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};

use crate::log::{Commit, DataFile, Lake};
use crate::maintenance::parse_compacted_name;
use crate::neighbours::Neighbours;
use crate::snapshot::{FileState, Snapshot};
use crate::{Error, Result};

/// An inconsistency in the log, or between the log and the files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inconsistency {
    /// The ID of the failed check, such as `file-missing`.
    pub check: &'static str,
    /// The affected file, or topic and partition.
    pub target: String,
    /// The value that the check found, such as the size of the stored file; `None` if there is none.
    pub current: Option<String>,
    /// The value that the check expected, such as the file size in the commit log; `None` if there is none.
    pub want: Option<String>,
    /// Whether a commit that is still in progress may explain the inconsistency.
    pub may_be_transient: bool,
}

impl Inconsistency {
    fn new(check: &'static str, target: impl Into<String>) -> Self {
        Self { check, target: target.into(), current: None, want: None, may_be_transient: false }
    }

    fn with_current(self, with_current: impl Into<String>) -> Self {
        Self { current: Some(with_current.into()), ..self }
    }

    fn with_want(self, want: impl Into<String>) -> Self {
        Self { want: Some(want.into()), ..self }
    }
}

/// The totals of a lake's commit log, and the inconsistencies that [`Lake::check`] found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckReport {
    /// The number of log entries.
    pub commits: u64,
    /// The number of files that the entries list, without replaced and expired ones.
    pub files: u64,
    /// The number of rows in those files.
    pub rows: u64,
    /// The mismatches within the commit log, and between the log and the data files.
    pub inconsistencies: Vec<Inconsistency>,
}

impl Lake {
    /// Checks every log entry and every data file against each other.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn check(&self) -> Result<CheckReport> {
        let mut report = CheckReport::default();
        let mut commits = Vec::new();
        for entry in self.log_entries() {
            match entry {
                Ok(commit) => commits.push(commit),
                Err(Error::Corrupt { name, reason }) => {
                    report.inconsistencies.push(Inconsistency::new("log-damaged", name).with_current(reason));
                }
                Err(error) => return Err(error),
            }
        }
        report.commits = commits.len() as u64;
        report.inconsistencies.extend(check_continuity(&commits));
        let mut stored_sizes: BTreeMap<String, u64> = self.store.list_data_files()?.into_iter().collect();
        let neighbours = Neighbours::find(stored_sizes.keys());
        let mut committed_files = BTreeSet::new();
        let snapshot = Snapshot::new(&commits);
        for logged in &snapshot.files {
            let file = &logged.file;
            if !committed_files.insert(&file.file) {
                report.inconsistencies.push(Inconsistency::new("file-twice", &*file.file));
                continue;
            }
            if logged.state != FileState::Live {
                if stored_sizes.remove(&file.file).is_some() {
                    let leftover = Inconsistency::new("file-replaced", &*file.file);
                    report.inconsistencies.push(Inconsistency { may_be_transient: true, ..leftover });
                }
                continue;
            }
            report.files += 1;
            report.rows += file.rows;
            let inconsistency = match stored_sizes.remove(&file.file) {
                None => Some(
                    Inconsistency::new("file-missing", &*file.file).with_want(format!("{} rows", file.rows)),
                ),
                Some(bytes) if bytes != file.bytes => Some(
                    Inconsistency::new("file-size", &*file.file)
                        .with_current(bytes.to_string())
                        .with_want(file.bytes.to_string()),
                ),
                Some(_) => self.check_row_count(file)?,
            };
            report.inconsistencies.extend(inconsistency);
        }
        let pending_files = self.pending_files()?;
        for (name, bytes) in stored_sizes.into_iter().filter(|(name, _)| !neighbours.contains(name)) {
            let is_compacted = parse_compacted_name(&name).is_some();
            let check = if is_compacted { "file-compacting" } else { "file-unknown" };
            let inconsistency = Inconsistency::new(check, &*name).with_current(format!("{bytes} bytes"));
            let may_be_transient = is_compacted || pending_files.contains(&name);
            report.inconsistencies.push(Inconsistency { may_be_transient, ..inconsistency });
        }
        self.drop_overtaken(commits, &mut report.inconsistencies)?;
        Ok(report)
    }

    /// Drops the inconsistencies that entries explain which were written after `commits` were read.
    fn drop_overtaken(
        &self,
        mut commits: Vec<Commit>,
        inconsistencies: &mut Vec<Inconsistency>,
    ) -> Result<()> {
        if inconsistencies.is_empty() {
            return Ok(());
        }
        let last_number = commits.last().map_or(0, |last| last.number);
        for number in last_number + 1..=self.store.latest_entry_number()? {
            commits.extend(self.read_entry(number).ok());
        }
        let snapshot = Snapshot::new(&commits);
        inconsistencies.retain(|problem| match problem.check {
            "file-missing" => snapshot.state(&problem.target) == Some(FileState::Live),
            "file-unknown" | "file-compacting" => snapshot.state(&problem.target).is_none(),
            _ => true,
        });
        Ok(())
    }

    /// Checks that a file has the number of rows recorded in the log.
    fn check_row_count(&self, file: &DataFile) -> Result<Option<Inconsistency>> {
        let footer = match self.read_footer(file) {
            Err(Error::Expired(_)) => return Ok(None),
            footer => footer?,
        };
        let rows = footer.and_then(|footer| u64::try_from(footer.file_metadata().num_rows()).ok());
        Ok(match rows {
            Some(rows) if rows == file.rows => None,
            Some(rows) => Some(
                Inconsistency::new("file-rows", &*file.file)
                    .with_current(rows.to_string())
                    .with_want(file.rows.to_string()),
            ),
            None => Some(
                Inconsistency::new("file-rows", &*file.file)
                    .with_current("not a Parquet file")
                    .with_want(file.rows.to_string()),
            ),
        })
    }

    /// Reads a file's Parquet footer. Returns `None` if the file is not Parquet.
    pub(crate) fn read_footer(&self, file: &DataFile) -> Result<Option<ParquetMetaData>> {
        let read_tail =
            |length| self.read_data_file(&file.file, |name| self.store.read_tail(name, file.bytes, length));
        Ok(match parse_footer(&read_tail(64 << 10)?) {
            Ok(footer) => Some(footer),
            // The footer of a file with many columns and row groups exceeds the first read.
            Err(Some(bytes)) if bytes <= file.bytes && bytes <= 256 << 20 => {
                parse_footer(&read_tail(bytes)?).ok()
            }
            Err(_) => None,
        })
    }
}

/// Parses the Parquet footer from the last bytes of a file. If `tail` is too short, the error holds the
/// length needed.
pub(crate) fn parse_footer(tail: &[u8]) -> std::result::Result<ParquetMetaData, Option<u64>> {
    let Some((before_trailer, [a, b, c, d, b'P', b'A', b'R', b'1'])) = tail.split_last_chunk::<8>() else {
        return Err(None);
    };
    let length = u32::from_le_bytes([*a, *b, *c, *d]);
    let start = usize::try_from(length).ok().and_then(|length| before_trailer.len().checked_sub(length));
    let start = start.ok_or(Some(u64::from(length) + 8))?;
    ParquetMetaDataReader::decode_metadata(&before_trailer[start..]).map_err(|_| None)
}

/// Checks that the entry numbers, and the offsets of each partition, are contiguous.
fn check_continuity(commits: &[Commit]) -> Vec<Inconsistency> {
    let mut inconsistencies = Vec::new();
    let mut end_offsets: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for (previous, commit) in std::iter::once(None).chain(commits.iter().map(Some)).zip(commits) {
        let expected_number = previous.map_or(1, |previous| previous.number + 1);
        if commit.number != expected_number {
            inconsistencies.push(
                Inconsistency::new("log-gap", format!("commit {expected_number}"))
                    .with_want(format!("there are commits before it and after it, up to {}", commit.number)),
            );
        }
        if commit.rewrite.is_some() {
            continue;
        }
        let partition = format!("{} {}", commit.topic, commit.partition);
        let end = end_offsets.insert((&commit.topic, &commit.partition), commit.to);
        let end = end.unwrap_or(commit.from);
        if commit.from > end {
            inconsistencies.push(
                Inconsistency::new("offsets-gap", &*partition)
                    .with_current(commit.from.to_string())
                    .with_want(end.to_string()),
            );
        }
        if commit.from < end {
            inconsistencies.push(
                Inconsistency::new("offsets-overlap", &*partition)
                    .with_current(commit.from.to_string())
                    .with_want(end.to_string()),
            );
        }
        let committed_offsets = commit
            .held
            .get(&commit.topic)
            .and_then(|committed_offsets| committed_offsets.get(&commit.partition));
        if committed_offsets.is_none_or(|committed_offsets| committed_offsets.to != commit.to) {
            let committed_offsets = committed_offsets
                .map_or_else(|| "nothing".to_owned(), |committed_offsets| committed_offsets.to.to_string());
            inconsistencies.push(
                Inconsistency::new("offsets-held", partition)
                    .with_current(committed_offsets)
                    .with_want(commit.to.to_string()),
            );
        }
    }
    inconsistencies
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::CommittedOffsets;

    fn commit(number: u64, partition: &str, from: u64, to: u64) -> Commit {
        let committed_offsets = CommittedOffsets { to, ..CommittedOffsets::default() };
        Commit {
            version: 1,
            number,
            topic: "P".to_owned(),
            partition: partition.to_owned(),
            from,
            to,
            rejected: 0,
            files: Vec::new(),
            held: [("P".to_owned(), [(partition.to_owned(), committed_offsets)].into())].into(),
            ..Commit::default()
        }
    }

    fn failed_checks(commits: &[Commit]) -> Vec<String> {
        check_continuity(commits)
            .iter()
            .map(|inconsistency| format!("{} {}", inconsistency.check, inconsistency.target))
            .collect()
    }

    #[test]
    fn reports_gaps_and_overlaps() {
        let contiguous_commits = [commit(1, "0", 5, 9), commit(2, "1", 0, 3), commit(3, "0", 9, 10)];
        assert_eq!(failed_checks(&contiguous_commits), [""; 0]);
        assert_eq!(failed_checks(&[commit(1, "0", 0, 5), commit(2, "0", 6, 7)]), ["offsets-gap P 0"]);
        assert_eq!(failed_checks(&[commit(1, "0", 0, 5), commit(2, "0", 4, 7)]), ["offsets-overlap P 0"]);
        assert_eq!(failed_checks(&[commit(1, "0", 0, 5), commit(3, "0", 5, 7)]), ["log-gap commit 2"]);
        assert_eq!(failed_checks(&[commit(2, "0", 0, 5)]), ["log-gap commit 1"]);
    }

    #[test]
    fn rejects_an_invalid_or_truncated_footer() {
        assert_eq!(parse_footer(b""), Err(None));
        assert_eq!(parse_footer(b"\x10\x00\x00\x00PAR1"), Err(Some(24)));
        assert_eq!(parse_footer(b"xxxx\x04\x00\x00\x00PAR1"), Err(None));
    }
}
