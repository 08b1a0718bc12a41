//! Reads the footer of a Parquet file.

use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};

use crate::Result;
use crate::log::Lake;
use crate::log_entry::DataFile;

impl Lake {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_an_invalid_or_truncated_footer() {
        assert_eq!(parse_footer(b""), Err(None));
        assert_eq!(parse_footer(b"\x10\x00\x00\x00PAR1"), Err(Some(24)));
        assert_eq!(parse_footer(b"xxxx\x04\x00\x00\x00PAR1"), Err(None));
    }
}
