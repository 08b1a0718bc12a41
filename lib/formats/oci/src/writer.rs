//! Writes an OCI layout as a tar archive.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use files::{AtomicFile, Attributes};

use crate::layout::{OCI_LAYOUT_JSON, index_entry};
use crate::tar::BLOCK_BYTES;
use crate::{Descriptor, Digest, Error, ImageSink, Index, Result, VerifyingReader, to_json};

/// Writes an OCI layout as a tar archive. The file appears atomically, on [`ArchiveWriter::finish`].
#[derive(Debug)]
pub struct ArchiveWriter(Mutex<WriterState>);

#[derive(Debug)]
struct WriterState {
    temp_file: AtomicFile,
    /// The end of the last complete entry. Any bytes after it are from a failed write.
    end_offset: u64,
    written_blobs: HashSet<Digest>,
    index_entries: Vec<serde_json::Value>,
}

impl ArchiveWriter {
    /// Starts the archive as a temporary file next to `file`.
    ///
    /// # Errors
    /// Fails if the temporary file cannot be created.
    pub fn create(file: &Path) -> Result<Self> {
        let temp_file = AtomicFile::create(file, &Attributes::mode(0o644))?;
        let mut state = WriterState {
            temp_file,
            end_offset: 0,
            written_blobs: HashSet::new(),
            index_entries: Vec::new(),
        };
        for directory in ["blobs/", "blobs/sha256/"] {
            state.append_entry(directory, 0, &mut io::empty())?;
        }

        state.append_entry("oci-layout", OCI_LAYOUT_JSON.len() as u64, &mut &*OCI_LAYOUT_JSON)?;
        Ok(Self(Mutex::new(state)))
    }

    /// Writes the index and renames the archive into place.
    ///
    /// # Errors
    /// Fails if the archive cannot be written.
    pub fn finish(self) -> Result<()> {
        let mut state = self.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut index = serde_json::to_value(Index::new(Vec::new())).unwrap_or_default();
        index["manifests"] = std::mem::take(&mut state.index_entries).into();
        let index = to_json(&index)?;
        state.append_entry("index.json", index.len() as u64, &mut &*index)?;
        let file = state.temp_file.file();
        file.write_all_at(&[0; 2 * BLOCK_BYTES], state.end_offset)?;
        file.set_len(state.end_offset + 2 * BLOCK_BYTES as u64)?;
        Ok(state.temp_file.commit()?)
    }
}

impl ImageSink for ArchiveWriter {
    fn has_blob(&self, blob: &Descriptor) -> Result<bool> {
        Ok(self.0.lock().unwrap_or_else(PoisonError::into_inner).written_blobs.contains(&blob.digest))
    }

    fn put(&self, blob: &Descriptor, content: &mut dyn Read) -> Result<()> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.written_blobs.contains(&blob.digest) {
            return Ok(());
        }
        state.append_entry(&blob.digest.blob_path(), blob.size, &mut VerifyingReader::new(content, blob))?;
        state.written_blobs.insert(blob.digest.clone());
        Ok(())
    }

    fn publish(&self, root: &Descriptor, name: Option<&str>) -> Result<()> {
        let entry = index_entry(root, name)?;
        self.0.lock().unwrap_or_else(PoisonError::into_inner).index_entries.push(entry);
        Ok(())
    }
}

impl WriterState {
    /// Appends an entry. On failure `end_offset` does not advance, so the next entry overwrites the partial
    /// one.
    fn append_entry(&mut self, name: &str, size: u64, content: &mut dyn Read) -> Result<()> {
        let mut writer = PositionedWriter { file: self.temp_file.file(), pos: self.end_offset };
        writer.write_all(&ustar_header(name, size)?)?;
        let copied_bytes = io::copy(&mut BufReader::with_capacity(1 << 18, content), &mut writer)?;
        if copied_bytes != size {
            return Err(Error::Truncated(name.to_owned()));
        }
        let padding = usize::try_from(archive::tar_header::padding_bytes(size)).unwrap_or(0);
        writer.write_all(&[0; BLOCK_BYTES][..padding])?;
        self.end_offset = writer.pos;
        Ok(())
    }
}

/// Writes to a file at an explicit position.
struct PositionedWriter<'a> {
    file: &'a File,
    pos: u64,
}

impl Write for PositionedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let bytes_written = self.file.write_at(bytes, self.pos)?;
        self.pos += bytes_written as u64;
        Ok(bytes_written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Builds the ustar header of a file, or of a directory if `name` ends with a slash. Owner and time are zero,
/// so that equal images produce identical archives.
pub(crate) fn ustar_header(name: &str, size: u64) -> Result<[u8; BLOCK_BYTES]> {
    let mode = if name.ends_with('/') { 0o755 } else { 0o644 };
    archive::tar_header::encode(name, mode, size, 0)
        .ok_or_else(|| Error::Unsupported(format!("{name}: too long for a tar file")))
}
