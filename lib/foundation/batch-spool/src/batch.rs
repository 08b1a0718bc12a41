//! Batch files, which hold rows next to the state file.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::IoContext;
use crate::{Error, Result};

/// A batch file is written in blocks of this size, at multiples of it. The page cache then holds each in one folio,
/// which costs less to write, read and free than several.
const BLOCK_BYTES: usize = 256 << 10;

/// The entry for one batch in the state file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The sequence number; batches are delivered in this order.
    pub number: u64,
    /// The number of rows in the batch file.
    pub rows: u64,
    /// The total size of the rows in bytes.
    pub bytes: u64,
    pub(crate) crc32: u32,
    /// The environment variables that describe the rows, which every delivery of the batch gets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, String>,
}

fn batch_path(state_path: &Path, number: u64) -> PathBuf {
    let mut batch_path = state_path.as_os_str().to_owned();
    batch_path.push(format!(".{number}.batch"));
    batch_path.into()
}

impl Batch {
    /// Opens the batch file, which holds exactly the batch's rows.
    pub(crate) fn open(&self, state_path: &Path) -> Result<File> {
        let path = batch_path(state_path, self.number);
        File::open(&path).context(format!("reading {}", path.display()))
    }

    /// Opens the rows for inspection, ignoring anything that is appended to the file meanwhile.
    ///
    /// # Errors
    /// Fails if the file cannot be opened, or the batch was delivered and deleted since.
    pub fn read_rows(&self, state_path: &Path) -> io::Result<impl Read + use<>> {
        File::open(batch_path(state_path, self.number)).map(|file| file.take(self.bytes))
    }

    /// Whether `rows` has the size and checksum recorded for this batch. A full disk or a file system repair
    /// may have damaged the file.
    ///
    /// # Errors
    /// Fails if `rows` cannot be read.
    pub fn is_intact(&self, rows: impl Read) -> io::Result<bool> {
        size_and_checksum(rows).map(|actual| actual == (self.bytes, self.crc32))
    }

    /// Verifies the size and checksum of the batch file before it is delivered.
    pub(crate) fn verify(&self, state_path: &Path) -> Result<()> {
        let (bytes, crc32) =
            size_and_checksum(self.open(state_path)?).context(format!("reading batch {}", self.number))?;
        if (bytes, crc32) == (self.bytes, self.crc32) {
            return Ok(());
        }

        let path = batch_path(state_path, self.number);
        Err(Error::InvalidState(format!(
            "{} is not what was written: {bytes} of {} bytes",
            path.display(),
            self.bytes
        )))
    }

    /// Whether the file is missing or has another size, or with `is_thorough` another checksum or a read error.
    pub(crate) fn is_damaged(&self, state_path: &Path, is_thorough: bool) -> bool {
        match File::open(batch_path(state_path, self.number)) {
            Ok(file) if is_thorough => !self.is_intact(&file).unwrap_or(false),
            Ok(file) => file.metadata().is_ok_and(|metadata| metadata.len() != self.bytes),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }

    pub(crate) fn quarantine(&self, state_path: &Path) {
        // The file may be missing.
        _ = files::quarantine(&batch_path(state_path, self.number));
    }

    /// Removes trailing bytes that the state file never recorded.
    pub(crate) fn truncate(&self, state_path: &Path) -> Result<()> {
        let path = batch_path(state_path, self.number);
        let truncate_result =
            OpenOptions::new().write(true).open(&path).and_then(|file| match file.metadata()?.len() {
                length if length > self.bytes => file.set_len(self.bytes),
                _ => Ok(()),
            });
        match truncate_result {
            // Its delivery reports that.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result.context(format!("reading {}", path.display())),
        }
    }

    pub(crate) fn remove(&self, state_path: &Path) {
        // The next run removes the file if this fails.
        let _ = fs::remove_file(batch_path(state_path, self.number));
    }
}

fn size_and_checksum(mut rows: impl Read) -> io::Result<(u64, u32)> {
    let mut crc = crc32fast::Hasher::new();
    let mut bytes = 0;
    let mut buffer = vec![0; 256 << 10];

    loop {
        match rows.read(&mut buffer)? {
            0 => return Ok((bytes, crc.finalize())),
            count => {
                crc.update(&buffer[..count]);
                bytes += count as u64;
            }
        }
    }
}

/// Returns the batch files that the state file does not list, and removes those whose quarantine has expired.
pub(crate) fn find_orphans(state_path: &Path, listed_batches: &[Batch]) -> io::Result<Vec<PathBuf>> {
    let directory =
        state_path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let prefix = format!("{}.", state_path.file_name().unwrap_or_default().to_string_lossy());
    let number_of = |name: &str| name.strip_circumfix(&prefix, ".batch")?.parse::<u64>().ok();
    let mut orphans = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if let Some(number) = number_of(&entry.file_name().to_string_lossy())
            && listed_batches.iter().all(|batch| batch.number != number)
        {
            orphans.push(batch_path(state_path, number));
        } else if files::expired_quarantine(&entry).is_some_and(|name| number_of(&name).is_some()) {
            fs::remove_file(entry.path())?;
        }
    }

    Ok(orphans)
}

/// A batch that rows are still being appended to.
#[derive(Debug)]
pub(crate) struct OpenBatch {
    path: PathBuf,
    file: BufWriter<File>,
    /// The number of bytes that the last block still lacks.
    block_room: usize,
    pub(crate) batch: Batch,
    crc: crc32fast::Hasher,
}

impl OpenBatch {
    pub(crate) fn new(state_path: &Path, number: u64) -> Result<Self> {
        let path = batch_path(state_path, number);
        let file = OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(&path);
        let file =
            BufWriter::with_capacity(BLOCK_BYTES, file.context(format!("writing {}", path.display()))?);
        let batch = Batch { number, rows: 0, bytes: 0, crc32: 0, variables: BTreeMap::new() };
        Ok(Self { path, file, block_room: BLOCK_BYTES, batch, crc: crc32fast::Hasher::new() })
    }

    pub(crate) fn write(&mut self, lines: &[u8], rows: u64) -> Result<()> {
        self.batch.rows += rows;
        self.batch.bytes += lines.len() as u64;
        self.crc.update(lines);
        self.append(lines).or_else(|error| Err(error).context(format!("writing {}", self.path.display())))
    }

    fn append(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while let Some((end_of_block, rest)) = bytes.split_at_checked(self.block_room) {
            self.file.write_all(end_of_block)?;
            self.file.flush()?;
            self.block_room = BLOCK_BYTES;
            bytes = rest;
        }

        self.block_room -= bytes.len();
        self.file.write_all(bytes)
    }

    /// Deletes the file; the source produces these rows again.
    pub(crate) fn discard(self) {
        // The next run removes the file if this fails.
        let _ = fs::remove_file(&self.path);
    }

    /// Syncs the rows to disk, after which the state file may list the batch.
    pub(crate) fn sync(&mut self) -> Result<Batch> {
        self.file
            .flush()
            .and_then(|()| self.file.get_ref().sync_data())
            .context(format!("writing {}", self.path.display()))?;
        Ok(Batch { crc32: self.crc.clone().finalize(), ..self.batch.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_whole_blocks_also_after_a_sync() {
        let directory = tempfile::tempdir().unwrap();
        let mut open_batch = OpenBatch::new(&directory.path().join("state"), 1).unwrap();
        let rows: Vec<_> = (0..=250_u8).cycle().take(3 * BLOCK_BYTES + 7).collect();
        open_batch.write(&rows[..100], 1).unwrap();
        open_batch.sync().unwrap();

        open_batch.write(&rows[100..], 1).unwrap();
        assert!(fs::read(&open_batch.path).unwrap() == rows[..3 * BLOCK_BYTES]);
        open_batch.sync().unwrap();
        assert!(fs::read(&open_batch.path).unwrap() == rows);
    }
}
