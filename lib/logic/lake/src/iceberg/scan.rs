//! Lists the files of a table's current snapshot for a query, and checks them.

use fault::{Fault, FaultKind};

use super::data_reader::DataReader;
use super::deletes::DeleteIndex;
use super::table::LiveFiles;
use super::{Result, Table};
use crate::iceberg_spec::{DataFile, Literal, ManifestEntry, Type};

/// A data file to be scanned.
#[derive(Clone, Debug)]
pub struct ScanFile {
    /// The file, with its URI and metrics.
    pub file: DataFile,
    /// The positions of its deleted rows, in ascending order.
    pub deleted_rows: Vec<u64>,
}

impl Table {
    /// Returns the data files of the current snapshot with their deleted rows, oldest first.
    ///
    /// # Errors
    /// Fails if a manifest or delete file cannot be read, or a file is of an unsupported kind.
    pub fn scan(&self) -> Result<Vec<ScanFile>> {
        let files = self.live_files()?;
        let delete_index = DeleteIndex::new(&files.deletes)?;
        let mut scan_files = Vec::new();
        for entry in &files.data {
            DataReader::check_format(&entry.file)?;
            let deleted_rows = delete_index.positions(self.io(), entry)?;
            scan_files.push(ScanFile { file: entry.file.clone(), deleted_rows });
        }
        Ok(scan_files)
    }

    /// Returns the highest value of the first timestamp column in these files, in microseconds since 1970.
    pub fn latest_timestamp_us(&self, files: &[ScanFile]) -> Option<i64> {
        let fields = &self.metadata().schema().fields;
        let field =
            fields.iter().find(|field| matches!(field.field_type, Type::Timestamp | Type::Timestamptz))?;
        let upper_bound =
            |scan: &ScanFile| Literal::from_bytes(scan.file.upper_bounds.get(&field.id)?, &field.field_type);
        match files.iter().filter_map(upper_bound).max()? {
            Literal::Long(micros) => Some(micros),
            _ => None,
        }
    }

    /// Checks that each live file exists, with the size and the row count of its manifest entry. Returns the
    /// files, each with its problem if it has one.
    ///
    /// # Errors
    /// Fails if a manifest cannot be read, or the storage is unavailable.
    pub fn check(&self) -> Result<Vec<(DataFile, Option<String>)>> {
        let LiveFiles { data, deletes } = self.live_files()?;
        let check = |entry: ManifestEntry| {
            let problem = match DataReader::open(self.io(), &entry.file) {
                Ok(_) => None,
                Err(error) if error.kind() == FaultKind::Invalid => Some(error.to_string()),
                Err(error) => return Err(error),
            };
            Ok((entry.file, problem))
        };
        data.into_iter().chain(deletes).map(check).collect()
    }
}
