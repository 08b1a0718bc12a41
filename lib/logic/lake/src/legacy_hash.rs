//! Computes the hash that a data file's rows have in the encoding of earlier releases.
//!
//! Warehouse ledgers identify a commit by the hashes of its files. A lake that is written again from the same
//! input must still match them, although its files now have another dictionary encoding and no offset index.

use std::io::{Seek, Write};
use std::path::Path;
use std::sync::Arc;

use parquet::basic::{Compression, ZstdLevel};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::errors::Result as ParquetResult;
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::reader::{ChunkReader, FileReader, SerializedFileReader};
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};

use crate::error::io_error;
use crate::{DataFile, Lake, Result};

impl Lake {
    /// Returns the SHA-256, in hex, of the file that earlier releases wrote for the same rows.
    ///
    /// # Errors
    /// Fails if the file cannot be read or does not match its log entry.
    pub fn legacy_sha256(&self, file: &DataFile) -> Result<String> {
        let path = Path::new(&file.file);
        let mut copy = tempfile::tempfile().map_err(io_error(path))?;
        reencode(self.open_data_file(file)?, &mut copy)?;
        copy.rewind().and_then(|()| files::sha256_hex_reader(copy)).map_err(io_error(path))
    }
}

/// Copies a file with the same row groups, and with the `parquet` crate's default encodings.
fn reencode(content: impl ChunkReader + 'static, out: impl Write + Send) -> ParquetResult<()> {
    let reader = SerializedFileReader::new(content)?;
    let schema = reader.metadata().file_metadata().schema_descr().root_schema_ptr();
    let properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(ZstdLevel::try_new(1)?))
        .set_statistics_enabled(EnabledStatistics::Chunk)
        .set_created_by("bareplane".to_owned());
    let mut writer = SerializedFileWriter::new(out, schema, Arc::new(properties.build()))?;

    for group_index in 0..reader.num_row_groups() {
        let source = reader.get_row_group(group_index)?;
        let mut group = writer.next_row_group()?;
        for column_index in 0..source.num_columns() {
            let Some(target) = group.next_column()? else { break };
            match source.get_column_reader(column_index)? {
                ColumnReader::BoolColumnReader(column) => copy_column(column, target),
                ColumnReader::Int32ColumnReader(column) => copy_column(column, target),
                ColumnReader::Int64ColumnReader(column) => copy_column(column, target),
                ColumnReader::Int96ColumnReader(column) => copy_column(column, target),
                ColumnReader::FloatColumnReader(column) => copy_column(column, target),
                ColumnReader::DoubleColumnReader(column) => copy_column(column, target),
                ColumnReader::ByteArrayColumnReader(column) => copy_column(column, target),
                ColumnReader::FixedLenByteArrayColumnReader(column) => copy_column(column, target),
            }?;
        }

        group.close()?;
    }

    writer.close().map(drop)
}

/// Copies a column chunk as one batch, since batch boundaries decide where pages end.
fn copy_column<T: DataType>(
    mut source: ColumnReaderImpl<T>,
    mut target: SerializedColumnWriter,
) -> ParquetResult<()> {
    let mut levels = Vec::new();
    let mut values = Vec::new();
    while source.read_records(1 << 16, Some(&mut levels), None, &mut values)?.0 > 0 {}
    target.typed::<T>().write_batch(&values, Some(&levels), None)?;
    target.close()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use bytes::Bytes;

    use super::*;
    use crate::{Store, Table};

    #[test]
    fn rows_that_are_encoded_again_give_the_stored_files() {
        let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fixtures/stored/lake/lake");
        let lake = Lake::open(Store::from_url(&format!("file:{sample}"), None).unwrap()).unwrap();
        let mut file_count = 0;
        for commit in lake.entries().map(Result::unwrap) {
            let (schema, _) = lake.table_layout(&commit.topic).unwrap().unwrap();
            let table = Table::new(schema, Vec::new()).unwrap();
            for file in &commit.files {
                let mut reader = lake.open_rows(&commit.topic, file).unwrap();
                let mut rows = Vec::new();
                let mut row = Vec::new();
                while reader.read_row(&mut row).unwrap() {
                    rows.push(row.clone());
                }
                let (current, _) = table.encode(rows.iter().map(Vec::as_slice)).unwrap();
                let mut legacy = Vec::new();
                reencode(Bytes::from(current), &mut legacy).unwrap();
                assert!(legacy == fs::read(format!("{sample}/{}", file.file)).unwrap(), "{}", file.file);
                assert_eq!(lake.legacy_sha256(file).unwrap(), reader.sha256());
                file_count += 1;
            }
        }

        assert_eq!(file_count, 4, "the sample has four committed files");
    }
}
