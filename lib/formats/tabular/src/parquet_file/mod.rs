//! Converts Parquet to JSON lines.
//!
//! The crate `parquet` decodes the columns. Rows are assembled here, because its own record reader knows neither
//! nanoseconds nor UUIDs, rounds INT96 to milliseconds, and allocates for every value.

mod leaf;
mod shape;

use std::fs::File;
use std::os::unix::fs::FileExt;

use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader, SerializedFileReader};
use typed_json::Columns;

use self::leaf::Leaf;
use self::shape::Node;
use crate::Error;

/// The maximum number of rows that are decoded at a time, and the size at which wide rows need fewer.
const BATCH_ROWS: usize = 1024;
const BATCH_BYTES: usize = 4 << 20;

/// The number of bytes after which lines are handed over, few enough to stay in the CPU cache.
const OUTPUT_BYTES: usize = 128 << 10;

impl From<ParquetError> for Error {
    fn from(error: ParquetError) -> Self {
        let text = error.to_string();
        damaged(text.trim_prefix("Parquet error: "))
    }
}

fn damaged(cause: &str) -> Error {
    Error::new(format!("damaged or incomplete Parquet file: {cause}"))
}

/// Returns whether a file ends with the magic number of Parquet's modular encryption.
pub(crate) fn has_encrypted_footer(file: &File) -> bool {
    let mut magic = [0; 4];
    let read =
        file.metadata().and_then(|metadata| file.read_exact_at(&mut magic, metadata.len().saturating_sub(4)));
    read.is_ok() && magic == *b"PARE"
}

/// A converter that holds one page of each column in memory.
pub(crate) struct ParquetConverter {
    file: SerializedFileReader<File>,
    root: Node,
    /// The columns of the current row group.
    leaves: Vec<Leaf>,
    next_row_group: usize,
    /// The rows of the row group that are not decoded yet, and those that are decoded but not written.
    undecoded_rows: usize,
    decoded_rows: usize,
    batch_rows: usize,
}

impl ParquetConverter {
    pub(crate) fn new(file: File) -> Result<Self, Error> {
        let file = SerializedFileReader::new(file)?;
        for column in file.metadata().row_groups().iter().flat_map(|row_group| row_group.columns().iter()) {
            let codec = match column.compression() {
                Compression::BROTLI(_) => "Brotli",
                Compression::LZO => "LZO",
                _ => continue,
            };
            return Err(Error::new(format!("Parquet with {codec} compression is not supported"))
                .hint("write it with snappy, gzip, lz4 or zstd"));
        }

        let root = Node::root(file.metadata().file_metadata().schema())?;
        Ok(Self {
            file,
            root,
            leaves: Vec::new(),
            next_row_group: 0,
            undecoded_rows: 0,
            decoded_rows: 0,
            batch_rows: 1,
        })
    }

    pub(crate) fn columns(&self) -> Columns {
        self.root.columns()
    }

    /// Appends some lines to `out`, possibly none. Returns `false` after the last row.
    pub(crate) fn convert(&mut self, out: &mut Vec<u8>) -> Result<bool, Error> {
        if self.decoded_rows == 0 {
            if self.undecoded_rows == 0 {
                return self.open_row_group();
            }
            self.decoded_rows = self.undecoded_rows.min(self.batch_rows);
            self.undecoded_rows -= self.decoded_rows;
            for leaf in &mut self.leaves {
                leaf.decode(self.decoded_rows)?;
            }
        }

        while self.decoded_rows > 0 && out.len() < OUTPUT_BYTES {
            self.root
                .write(&mut self.leaves, out)
                .ok_or_else(|| damaged("a value does not fit its column"))?;
            out.push(b'\n');
            self.decoded_rows -= 1;
        }
        Ok(true)
    }

    fn open_row_group(&mut self) -> Result<bool, Error> {
        if self.next_row_group == self.file.num_row_groups() {
            return Ok(false);
        }

        let row_group = self.file.get_row_group(self.next_row_group)?;
        let metadata = row_group.metadata();
        self.undecoded_rows =
            usize::try_from(metadata.num_rows()).map_err(|_| damaged("negative number of rows"))?;

        let row_bytes =
            usize::try_from(metadata.total_byte_size()).unwrap_or_default() / self.undecoded_rows.max(1);
        self.batch_rows = (BATCH_BYTES / row_bytes.max(1)).clamp(1, BATCH_ROWS);
        self.leaves.clear();

        if self.undecoded_rows > 0 {
            for (index, column) in metadata.columns().iter().enumerate() {
                let start = column.dictionary_page_offset().unwrap_or(column.data_page_offset());
                if start < 0 || column.compressed_size() < 0 {
                    return Err(damaged("negative position of a column"));
                }
                self.leaves.push(Leaf::new(row_group.get_column_reader(index)?, column.column_descr()));
            }
        }

        self.next_row_group += 1;
        Ok(true)
    }
}
