//! Writing an OCI layout as one tar file.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use files::{AtomicFile, Attributes};

use crate::layout::{VERSION, entry};
use crate::tar::BLOCK;
use crate::{Descriptor, Digest, Error, Index, Result, Sink, Verified, to_json};

/// Writes a layout as one tar file, which is seen whole or not at all: after
/// [`ArchiveWriter::finish`].
#[derive(Debug)]
pub struct ArchiveWriter(Mutex<State>);

#[derive(Debug)]
struct State {
    draft: AtomicFile,
    /// The end of what counts; what is after it was cut off.
    end: u64,
    there: HashSet<Digest>,
    index: Vec<serde_json::Value>,
}

impl ArchiveWriter {
    /// Begins a file beside `file`.
    ///
    /// # Errors
    /// Fails if it cannot be made.
    pub fn create(file: &Path) -> Result<Self> {
        let draft = AtomicFile::create(file, &Attributes::mode(0o644))?;
        let mut state = State { draft, end: 0, there: HashSet::new(), index: Vec::new() };
        for folder in ["blobs/", "blobs/sha256/"] {
            state.add(folder, 0, &mut io::empty())?;
        }
        state.add("oci-layout", VERSION.len() as u64, &mut &*VERSION)?;
        Ok(Self(Mutex::new(state)))
    }

    /// Writes the index and puts the file in its place.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn finish(self) -> Result<()> {
        let mut state = self.0.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut index = serde_json::to_value(Index::new(Vec::new())).unwrap_or_default();
        index["manifests"] = std::mem::take(&mut state.index).into();
        let index = to_json(&index)?;
        state.add("index.json", index.len() as u64, &mut &*index)?;
        let file = state.draft.file();
        file.write_all_at(&[0; 2 * BLOCK], state.end)?;
        file.set_len(state.end + 2 * BLOCK as u64)?;
        Ok(state.draft.commit()?)
    }
}

impl Sink for ArchiveWriter {
    fn has(&self, blob: &Descriptor) -> Result<bool> {
        Ok(self.0.lock().unwrap_or_else(PoisonError::into_inner).there.contains(&blob.digest))
    }

    fn put(&self, blob: &Descriptor, content: &mut dyn Read) -> Result<()> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.there.contains(&blob.digest) {
            return Ok(());
        }
        state.add(&blob.digest.place(), blob.size, &mut Verified::new(content, blob))?;
        state.there.insert(blob.digest.clone());
        Ok(())
    }

    fn publish(&self, root: &Descriptor, name: Option<&str>) -> Result<()> {
        let entry = entry(root, name)?;
        self.0.lock().unwrap_or_else(PoisonError::into_inner).index.push(entry);
        Ok(())
    }
}

impl State {
    /// Adds a file. One that fails on the way is as if it had never been.
    fn add(&mut self, name: &str, size: u64, content: &mut dyn Read) -> Result<()> {
        let mut to = At { file: self.draft.file(), at: self.end };
        to.write_all(&header(name, size)?)?;
        let copied = io::copy(&mut BufReader::with_capacity(1 << 18, content), &mut to)?;
        if copied != size {
            return Err(Error::Truncated(name.to_owned()));
        }
        let padding = usize::try_from(size.wrapping_neg() % BLOCK as u64).unwrap_or(0);
        to.write_all(&[0; BLOCK][..padding])?;
        self.end = to.at;
        Ok(())
    }
}

struct At<'a> {
    file: &'a File,
    at: u64,
}

impl Write for At<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write_at(bytes, self.at)?;
        self.at += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The header of a file, or of a directory if its name ends with a slash: of
/// nobody, from 1970, so that equal images are equal files.
pub(crate) fn header(name: &str, size: u64) -> Result<[u8; BLOCK]> {
    let mut header = [0; BLOCK];
    let folder = name.ends_with('/');
    if name.len() > 100 {
        // The blobs of SHA-512: the folder goes to the end.
        let slash = name.rfind('/').filter(|&slash| slash <= 155 && name.len() - slash <= 101);
        let slash = slash.ok_or_else(|| Error::Unsupported(format!("{name}: too long for a tar file")))?;
        header[..name.len() - slash - 1].copy_from_slice(&name.as_bytes()[slash + 1..]);
        header[345..345 + slash].copy_from_slice(&name.as_bytes()[..slash]);
    } else {
        header[..name.len()].copy_from_slice(name.as_bytes());
    }
    let mut field = |at: usize, text: String| header[at..at + text.len()].copy_from_slice(text.as_bytes());
    field(100, if folder { "0000755\0" } else { "0000644\0" }.to_owned());
    field(108, "0000000\0".repeat(2));
    field(124, format!("{:011o}\0", if size < 1 << 33 { size } else { 0 }));
    field(136, "00000000000\0".to_owned());
    field(148, " ".repeat(8));
    field(156, if folder { "5" } else { "0" }.to_owned());
    field(257, "ustar\x0000".to_owned());
    if size >= 1 << 33 {
        // Too large for octal digits: binary, with the highest bit set.
        header[124..128].copy_from_slice(&[0x80, 0, 0, 0]);
        header[128..136].copy_from_slice(&size.to_be_bytes());
    }
    let sum: u32 = header.iter().map(|&byte| u32::from(byte)).sum();
    header[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
    Ok(header)
}
