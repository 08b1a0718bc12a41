//! Converts an Avro object container file to JSON lines (Avro 1.12, "Object Container Files").

use std::collections::HashMap;
use std::io::{self, ErrorKind, Read};

use apache_avro::Codec;
use typed_json::Columns;
use typed_json::avro::Schema;

use crate::Error;

/// The maximum size of a block before decompression, and of the header.
const MAX_BLOCK_BYTES: u64 = 256 << 20;

/// The number of bytes after which lines are handed over, few enough to stay in the CPU cache.
const OUTPUT_BYTES: usize = 128 << 10;

fn damaged(cause: impl std::fmt::Display) -> io::Error {
    Error::new(format!("damaged or incomplete Avro file: {cause}")).into()
}

/// A converter that holds one block in memory.
pub(crate) struct AvroConverter {
    schema: Schema,
    codec: Codec,
    sync_marker: [u8; 16],
    /// The current block, of which `position` bytes are converted.
    block: Vec<u8>,
    position: usize,
    rows_left: u64,
}

impl AvroConverter {
    /// Reads the header.
    pub(crate) fn new(input: &mut impl Read) -> io::Result<Self> {
        // Skip the magic bytes.
        read_array::<4>(input)?;
        let mut header = input.take(MAX_BLOCK_BYTES);
        let mut metadata = HashMap::new();
        // The metadata is a map in blocks, each with its count of entries; a count of 0 ends it. A negative count is
        // followed by the size of the block, which is not needed.
        while let count @ (..=-1 | 1..) = read_long(&mut header)? {
            if count < 0 {
                read_long(&mut header)?;
            }
            for _ in 0..count.unsigned_abs() {
                let key = read_bytes(&mut header)?;
                let value = read_bytes(&mut header)?;
                if matches!(&key[..], b"avro.schema" | b"avro.codec") {
                    metadata.insert(key, String::from_utf8_lossy(&value).into_owned());
                }
            }
        }

        let schema = metadata.get(b"avro.schema".as_slice()).ok_or_else(|| damaged("it has no schema"))?;
        let codec = metadata.get(b"avro.codec".as_slice()).map_or("null", String::as_str);
        let unsupported = |_| {
            Error::new(format!("Avro with {codec} compression is not supported"))
                .hint("write it with deflate, snappy or zstandard")
        };

        Ok(Self {
            schema: Schema::parse(schema, &[]).map_err(damaged)?,
            codec: codec.parse().map_err(unsupported)?,
            sync_marker: read_array(input)?,
            block: Vec::new(),
            position: 0,
            rows_left: 0,
        })
    }

    pub(crate) fn columns(&self) -> Columns {
        self.schema.columns()
    }

    pub(crate) fn has_buffered_data(&self) -> bool {
        self.rows_left > 0
    }

    /// Appends some lines to `out`, possibly none. Returns `false` after the last row.
    pub(crate) fn convert(&mut self, input: &mut impl Read, out: &mut Vec<u8>) -> io::Result<bool> {
        if self.rows_left == 0 && !self.read_block(input)? {
            return Ok(false);
        }

        // A row must be an object.
        let (prefix, suffix): (&[u8], &[u8]) =
            if self.schema.is_record() { (b"", b"\n") } else { (b"{\"value\":", b"}\n") };
        let mut data = &self.block[self.position..];
        while self.rows_left > 0 && out.len() < OUTPUT_BYTES {
            out.extend_from_slice(prefix);
            self.schema.decode(&mut data, out).map_err(damaged)?;
            out.extend_from_slice(suffix);
            self.rows_left -= 1;
        }

        self.position = self.block.len() - data.len();
        if self.rows_left == 0 && !data.is_empty() {
            return Err(damaged("a block is longer than its rows"));
        }
        Ok(true)
    }

    fn read_block(&mut self, input: &mut impl Read) -> io::Result<bool> {
        let mut first_byte = [0];
        if input.read(&mut first_byte)? == 0 {
            return Ok(false);
        }

        let row_count = read_long(&mut first_byte.chain(&mut *input))?;
        self.block = read_bytes(input)?;
        self.position = 0;
        if read_array(input)? != self.sync_marker {
            return Err(damaged("a block does not end with the sync marker"));
        }

        self.codec.decompress(&mut self.block).map_err(damaged)?;
        // Only rows without any value take no bytes, and no writer puts that many into a block.
        let max_rows = self.block.len().max(1 << 20) as u64;
        self.rows_left = u64::try_from(row_count)
            .ok()
            .filter(|count| *count <= max_rows)
            .ok_or_else(|| damaged("wrong number of rows"))?;
        Ok(true)
    }
}

fn read_array<const N: usize>(input: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    match input.read_exact(&mut bytes) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Err(damaged("it ends too early")),
        result => result.map(|()| bytes),
    }
}

fn read_long(input: &mut impl Read) -> io::Result<i64> {
    let mut bytes = Vec::new();
    while bytes.last().is_none_or(|byte| *byte >= 0x80) && bytes.len() < 10 {
        bytes.extend(read_array::<1>(input)?);
    }
    typed_json::avro::read_long(&mut &bytes[..]).map_err(damaged)
}

fn read_bytes(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let length = u64::try_from(read_long(input)?).ok().filter(|length| *length <= MAX_BLOCK_BYTES);
    let length = length.ok_or_else(|| damaged("a block is larger than 256 MiB"))?;
    let mut bytes = Vec::new();
    if input.take(length).read_to_end(&mut bytes)? as u64 == length {
        Ok(bytes)
    } else {
        Err(damaged("it ends too early"))
    }
}
