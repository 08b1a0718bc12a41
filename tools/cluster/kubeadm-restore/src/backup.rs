//! The backup file: an archive, or a plain snapshot.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;

use archive::backup::{Archive, Metadata};
use cli::{Context, Error};
use etcd::SnapshotFile;
use etcd::bolt::{self, ReadAt};

/// Length of the SHA-256 hash that follows the database.
const TRAILER_BYTES: usize = 32;
const SEARCH_BUFFER_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct Backup {
    file: File,
    context: String,
    snapshot_range: Range<u64>,
    pub(crate) archive: Option<Archive>,
    /// The hash at the end of the snapshot, in hex.
    pub(crate) snapshot_hash: String,
    pub(crate) revision: u64,
}

impl Backup {
    /// Opens the backup and checks its structure. [`Self::verify`] reads the rest.
    pub(crate) fn open(path: &Path) -> cli::Result<Self> {
        let context = format!("reading {}", path.display());
        let file = File::open(path).context(&context)?;
        let archive =
            archive::backup::is_archive(&file).then(|| Archive::read(&file)).transpose().context(&context)?;
        let size = file.metadata().context(&context)?.len();
        let snapshot_range = archive.as_ref().map_or(0..size, |archive| archive.snapshot_range.clone());
        let snapshot = SnapshotFile::new(&file, snapshot_range.clone());
        let database_bytes = snapshot.size().saturating_sub(TRAILER_BYTES as u64);
        let database = bolt::check(&snapshot, database_bytes)
            .invalid(&context)
            .map_err(|error| error.hint("`etcd-check verify` checks a backup"))?;

        let mut trailer = [0; TRAILER_BYTES];
        snapshot.read_exact_at(&mut trailer, database_bytes).context(&context)?;
        let snapshot_hash = data_encoding::HEXLOWER.encode(&trailer);

        Ok(Self {
            file,
            context,
            snapshot_range,
            archive,
            snapshot_hash,
            revision: database.revision.unwrap_or(0),
        })
    }

    pub(crate) fn metadata(&self) -> Option<&Metadata> {
        self.archive.as_ref().map(|archive| &archive.metadata)
    }

    /// Fails unless the snapshot matches its hash.
    pub(crate) fn verify(&self) -> cli::Result<()> {
        let digest =
            SnapshotFile::new(&self.file, self.snapshot_range.clone()).hash().context(&self.context)?;
        if digest.is_valid
            && self.archive.as_ref().is_none_or(|archive| archive.snapshot_sha256 == digest.sha256)
        {
            return Ok(());
        }
        Err(Error::invalid(&self.context, "the snapshot does not match its hash"))
    }

    pub(crate) fn snapshot(&self) -> io::Result<impl Read> {
        let mut file = &self.file;
        file.seek(SeekFrom::Start(self.snapshot_range.start))?;
        Ok(file.take(self.snapshot_range.end - self.snapshot_range.start))
    }

    /// Returns whether the snapshot has these bytes anywhere.
    pub(crate) fn contains(&self, needle: &[u8]) -> cli::Result<bool> {
        self.snapshot()
            .and_then(|snapshot| contains(snapshot, needle, SEARCH_BUFFER_BYTES))
            .context(&self.context)
    }
}

fn contains(mut input: impl Read, needle: &[u8], chunk_bytes: u64) -> io::Result<bool> {
    let mut buffer = Vec::new();
    while input.by_ref().take(chunk_bytes).read_to_end(&mut buffer)? > 0 {
        if buffer.windows(needle.len()).any(|window| window == needle) {
            return Ok(true);
        }
        buffer.drain(..buffer.len().saturating_sub(needle.len()));
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_bytes_across_chunks() {
        for chunk_bytes in 1..12 {
            assert!(contains(&b"0123456789"[..], b"5678", chunk_bytes).unwrap());
            assert!(!contains(&b"0123456789"[..], b"579", chunk_bytes).unwrap());
        }
    }
}
