//! Writes rejected rows to the `--reject` file.

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use records::Reject;
use serde::{Deserialize, Serialize};

use crate::{BatchId, Context, Error, Result};

/// The writer of the `--reject` file. The file holds unsanitized rows, so only its owner may read it.
///
/// When the command runs on a batch, rows are appended to those of earlier batches. A redelivered batch
/// replaces the rows of its earlier attempt.
#[derive(Debug)]
pub struct RejectWriter {
    file: BufWriter<File>,
    context: String,
    /// The current batch and the path of its marker file, until rows of an earlier attempt have been removed.
    batch: Option<(BatchId, PathBuf)>,
    /// Set once the reject file is known to hold no rows of an earlier attempt at the current batch.
    is_clean: bool,
}

/// The offset at which the rows of the last batch start, stored in `FILE.batch`.
#[derive(Debug, Serialize, Deserialize)]
struct BatchMarker {
    version: u32,
    batch: String,
    #[serde(rename = "bytes")]
    offset: u64,
}

impl RejectWriter {
    /// Creates or truncates the file; appends to it if the command runs on a batch.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn create(path: &Path) -> Result<Self> {
        let batch = BatchId::current()?;
        Self::open(
            path,
            OpenOptions::new().write(true).truncate(batch.is_none()).append(batch.is_some()),
            batch,
        )
    }

    /// Opens the file for appending, for commands that do not read an earlier run's rows again.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    pub fn append(path: &Path) -> Result<Self> {
        Self::open(path, OpenOptions::new().append(true), BatchId::current()?)
    }

    fn open(path: &Path, options: &mut OpenOptions, batch: Option<BatchId>) -> Result<Self> {
        let context = format!("writing {}", path.display());
        let file = options.create(true).mode(0o600).open(path).context(&context)?;
        let mut marker_path = path.as_os_str().to_owned();
        marker_path.push(".batch");
        // A device or pipe cannot be truncated, so it needs no marker.
        let batch = batch.filter(|_| file.metadata().is_ok_and(|metadata| metadata.is_file()));
        let batch = batch.map(|batch| (batch, marker_path.into()));
        Ok(Self { file: BufWriter::with_capacity(64 << 10, file), context, batch, is_clean: false })
    }

    /// Removes the rows of an earlier attempt at this batch. This is deferred until the first write or flush:
    /// a command that finds the batch already done rejects nothing, and the earlier rows must stay.
    fn discard_earlier_attempt(&mut self, is_writing: bool) -> Result<()> {
        let Some((batch, marker_path)) = self.batch.as_ref().filter(|_| is_writing || !self.is_clean) else {
            return Ok(());
        };

        let file = self.file.get_ref();
        let batch = batch.to_string();
        let context = &self.context;
        let length = file.metadata().context(context)?.len();
        let marker: Option<BatchMarker> = match files::read(marker_path, 4096) {
            Ok(marker_json) => Some(
                serde_json::from_slice(&marker_json).invalid(format!("reading {}", marker_path.display()))?,
            ),
            Err(_) => None,
        };

        match marker {
            Some(BatchMarker { version: 2.., .. }) => {
                return Err(Error::invalid(
                    format!("reading {}", marker_path.display()),
                    "a newer version wrote it",
                ));
            }
            Some(marker) if marker.batch == batch => {
                file.set_len(marker.offset.min(length)).context(context)?;
            }
            _ if !is_writing => {
                self.is_clean = true;
                return Ok(());
            }
            _ => {
                let marker_json = serde_json::to_vec(&BatchMarker { version: 1, batch, offset: length })
                    .invalid(context)?;
                files::replace(marker_path, &marker_json, &files::Attributes::mode(0o600))
                    .context(context)?;
            }
        }

        self.batch = None;
        Ok(())
    }

    /// Appends one rejected row.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&mut self, reject: &Reject) -> Result<()> {
        self.discard_earlier_attempt(true)?;
        let mut line = serde_json::to_vec(reject).invalid(&self.context)?;
        line.push(b'\n');
        self.file.write_all(&line).context(&self.context)
    }

    /// Flushes buffered rows, so that readers of the file see them.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn flush(&mut self) -> Result<()> {
        self.discard_earlier_attempt(false)?;
        self.file.flush().context(&self.context)
    }

    /// Syncs the rows to disk, so that they survive a power loss.
    ///
    /// # Errors
    /// Fails if the file cannot be written or synced.
    pub fn sync(&mut self) -> Result<()> {
        self.flush()?;
        match self.file.get_ref().sync_data() {
            // A pipe or terminal cannot be synced.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced.context(&self.context),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected_row() -> Reject {
        Reject { error: "no number".to_owned(), ..Reject::new(7, b"{", 1) }
    }

    #[test]
    fn append_keeps_earlier_rows_and_create_truncates() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rejects");
        let line_count = || std::fs::read_to_string(&path).unwrap().lines().count();

        for (open, expected) in [
            (RejectWriter::append as fn(&Path) -> Result<RejectWriter>, 1),
            (RejectWriter::append, 2),
            (RejectWriter::create, 1),
        ] {
            let mut rejects = open(&path).unwrap();
            rejects.write(&rejected_row()).unwrap();
            rejects.sync().unwrap();
            assert_eq!(line_count(), expected);
        }
    }

    #[test]
    fn redelivered_batch_replaces_only_its_own_rows() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rejects");
        let line_count = || std::fs::read_to_string(&path).unwrap().lines().count();

        // Each case: the batch number, the rows that it rejects, and the lines in the file afterwards.
        for (number, rows, expected) in [(1, 2, 2), (2, 3, 5), (2, 1, 3), (3, 0, 3), (4, 1, 4), (4, 0, 3)] {
            let batch = Some(BatchId { stream: "s".to_owned(), number });
            let mut rejects = RejectWriter::open(&path, OpenOptions::new().append(true), batch).unwrap();
            for _ in 0..rows {
                rejects.write(&rejected_row()).unwrap();
            }
            rejects.sync().unwrap();
            assert_eq!(line_count(), expected, "batch {number}");
        }

        // A batch that was already done writes nothing, so the file stays as it is.
        drop(RejectWriter::open(
            &path,
            OpenOptions::new().append(true),
            Some(BatchId { stream: "s".to_owned(), number: 2 }),
        ));
        assert_eq!(line_count(), 3);
    }

    #[test]
    fn accepts_a_device_as_the_reject_file() {
        let mut rejects = RejectWriter::append(Path::new("/dev/null")).unwrap();
        rejects.write(&Reject::new(1, b"", 0)).unwrap();
        rejects.sync().unwrap();
    }
}
