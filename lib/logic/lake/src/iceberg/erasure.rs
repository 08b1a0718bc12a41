//! Removes what a table keeps of its former rows, or the whole table, and searches what is left.

use std::collections::HashSet;

use crate::iceberg_spec::DataFile;

use super::commit::Transaction;
use super::expire::ORPHAN_AGE_MS;
use super::file_name::last_part;
use super::{Result, ScanFile, Table, now_ms};

impl Table {
    /// Removes all earlier snapshots with their files. The rows stay the same, and writers may run meanwhile.
    ///
    /// `replaced_after_ms` is a time after which a snapshot has replaced all rows. An older file that no snapshot names
    /// is then the remains of a killed run.
    ///
    /// # Errors
    /// As [`Self::expire`].
    pub fn erase_history(&mut self, replaced_after_ms: Option<i64>) -> Result<()> {
        // The entry of a removed file still has the least and the greatest value of each column.
        self.commit_snapshot(|table| {
            let state = table.state()?;
            Ok(Some(Transaction {
                is_rewrite: true,
                renews_manifests: true,
                state,
                ..Transaction::default()
            }))
        })?;

        let now_ms = now_ms() + 1;
        self.expire_with_orphans(Some(0), now_ms, replaced_after_ms.unwrap_or(now_ms - ORPHAN_AGE_MS))?;
        Ok(())
    }

    /// Returns the data files with a row that `is_match` accepts. It searches deleted rows too, and the files of this
    /// table that the current snapshot does not name.
    ///
    /// # Errors
    /// Fails if a directory or a file cannot be read.
    pub fn find_in_files(&self, is_match: impl Fn(&[u8]) -> bool) -> Result<Vec<String>> {
        let mut files: Vec<_> = self.scan()?.into_iter().map(|scan| scan.file).collect();
        let live: HashSet<_> = files.iter().map(|file| last_part(&file.file_path).to_owned()).collect();
        for (uri, bytes) in self.own_files()? {
            let name = last_part(&uri);
            if name.rsplit('.').next() == Some("parquet") && !live.contains(name) {
                let file_format = "PARQUET".to_owned();
                files.push(DataFile {
                    file_path: uri,
                    file_format,
                    file_size_in_bytes: bytes,
                    ..DataFile::default()
                });
            }
        }

        let mut found = Vec::new();
        for file in files {
            let uri = file.file_path.clone();
            let mut has_match = false;
            let scan = ScanFile { file, deleted_rows: Vec::new() };
            self.for_each_row_in(vec![scan], None, |row| has_match |= is_match(row))?;
            if has_match {
                found.push(uri);
            }
        }

        Ok(found)
    }

    /// Drops the table, and deletes the files that are provably its own.
    ///
    /// # Errors
    /// As [`Self::expire`]. The rows go first, so an interrupted call leaves none that no table names.
    pub fn remove(mut self) -> Result<()> {
        self.commit_snapshot(|table| {
            let files = table.live_files()?;
            let removed =
                files.data.iter().chain(&files.deletes).map(|entry| entry.file.file_path.clone()).collect();
            Ok(Some(Transaction { removed, ..Transaction::default() }))
        })?;
        self.erase_history(Some(now_ms()))?;

        let files = self.own_files()?;
        self.catalog.backend.remove(self.name(), &self.version)?;
        for (uri, _) in files {
            self.io().remove(&uri)?;
        }
        Ok(())
    }

    /// Returns the URI and the size of each file in the table's directories that was written for it.
    fn own_files(&self) -> Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        for directory in self.directories()? {
            for (path, bytes) in self.io().directory(&directory)?.list_data_files()? {
                let uri = format!("{directory}{path}");
                if self.owner().has_written(&uri) || self.is_own_metadata(&uri, bytes) {
                    files.push((uri, bytes));
                }
            }
        }
        Ok(files)
    }
}
