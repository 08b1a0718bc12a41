//! Writes an archive.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::time::SystemTime;

use crate::tar_header::{BLOCK_BYTES, padding_bytes};

use crate::backup::{
    CHECKSUMS_ENTRY, Error, FILES_PREFIX, METADATA_ENTRY, Metadata, NodeFile, Result, SNAPSHOT_ENTRY,
    is_plain_path,
};

const PRIVATE_MODE: u32 = 0o600;

/// An archive that is being written. Between [`Writer::start`] and [`Writer::finish`], the caller appends the
/// snapshot to the output.
#[derive(Debug)]
pub struct Writer {
    checksums: String,
    snapshot_offset: u64,
    modified_at_secs: u64,
}

impl Writer {
    /// Writes everything that precedes the snapshot.
    pub fn start(mut output: impl Write + Seek, metadata: &Metadata, files: &[NodeFile]) -> Result<Self> {
        let modified_at_secs = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let mut writer = Self { checksums: String::new(), snapshot_offset: 0, modified_at_secs };
        let mut json = serde_json::to_vec_pretty(metadata).map_err(io::Error::from)?;
        json.push(b'\n');
        writer.append(&mut output, METADATA_ENTRY, PRIVATE_MODE, &json)?;

        for file in files {
            if !is_plain_path(&file.path) {
                return Err(Error::Malformed(format!("{}: unsupported file name", file.path.escape_debug())));
            }
            writer.append(&mut output, &format!("{FILES_PREFIX}{}", file.path), file.mode, &file.content)?;
        }

        // The snapshot's header is written when its size is known.
        output.write_all(&[0; BLOCK_BYTES])?;
        writer.snapshot_offset = output.stream_position()?;
        Ok(writer)
    }

    /// Completes the archive. The output's position is the end of the snapshot.
    pub fn finish(mut self, mut output: impl Write + Seek, snapshot_sha256: &str) -> Result<()> {
        let size = output.stream_position()? - self.snapshot_offset;
        write_zeros(&mut output, padding_bytes(size))?;
        let checksums = format!("{}{snapshot_sha256}  {SNAPSHOT_ENTRY}\n", self.checksums);
        self.append(&mut output, CHECKSUMS_ENTRY, PRIVATE_MODE, checksums.as_bytes())?;
        write_zeros(&mut output, 2 * BLOCK_BYTES as u64)?;
        output.seek(SeekFrom::Start(self.snapshot_offset - BLOCK_BYTES as u64))?;
        self.write_header(&mut output, SNAPSHOT_ENTRY, PRIVATE_MODE, size)
    }

    fn write_header(&self, output: &mut impl Write, name: &str, mode: u32, size: u64) -> Result<()> {
        let too_long = || Error::Malformed(format!("{name}: the name is too long for tar"));
        Ok(output.write_all(
            &crate::tar_header::encode(name, mode, size, self.modified_at_secs).ok_or_else(too_long)?,
        )?)
    }

    fn append(&mut self, output: &mut impl Write, name: &str, mode: u32, content: &[u8]) -> Result<()> {
        self.write_header(output, name, mode, content.len() as u64)?;
        output.write_all(content)?;
        self.checksums.push_str(&format!("{}  {name}\n", files::sha256_hex(content)));
        write_zeros(output, padding_bytes(content.len() as u64))
    }
}

fn write_zeros(output: &mut impl Write, count: u64) -> Result<()> {
    io::copy(&mut io::repeat(0).take(count), output)?;
    Ok(())
}
