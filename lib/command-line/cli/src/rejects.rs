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
/// replaces the rows of its earlier attempt. For that, a marker file records the offset at which a batch's rows
/// start, before the first of them is written. If a later run finds a marker of its own batch, it truncates the file
/// to that offset.
///
/// Both steps wait until the first write or flush: a command that finds the batch already done rejects nothing, and
/// the earlier rows must stay.
#[derive(Debug)]
pub struct RejectWriter {
    file: BufWriter<File>,
    context: String,
    marker_path: PathBuf,
    marker_state: MarkerState,
}

/// What remains to be done about the marker file.
#[derive(Debug)]
enum MarkerState {
    /// The marker has not been read, so the reject file may hold rows of an earlier attempt at this batch.
    Unread(BatchId),
    /// There are no such rows. The marker of this batch is still to be written, before its first row.
    Unwritten(BatchId),
    /// The marker names the current batch, or none is needed.
    Done,
}

const MARKER_VERSION: u32 = 1;
const MAX_MARKER_BYTES: u64 = 4096;

/// The offset at which the rows of the last batch start, stored in `FILE.batch`.
#[derive(Debug, Serialize, Deserialize)]
struct BatchMarker {
    version: u32,
    batch: String,
    #[serde(rename = "bytes")]
    offset: u64,
}

impl RejectWriter {
    /// Creates or truncates the file, for a command that reads all its input again in each run. Appends to it if the
    /// command runs on a batch.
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
        let marker_state = match batch {
            Some(batch) if file.metadata().is_ok_and(|metadata| metadata.is_file()) => {
                MarkerState::Unread(batch)
            }
            _ => MarkerState::Done,
        };

        let file = BufWriter::with_capacity(64 << 10, file);
        Ok(Self { file, context, marker_path: marker_path.into(), marker_state })
    }

    /// Removes the rows of an earlier attempt at this batch, unless the marker was read before.
    fn discard_earlier_attempt(&mut self) -> Result<()> {
        let MarkerState::Unread(batch) = &self.marker_state else { return Ok(()) };

        let length = self.file_length()?;
        self.marker_state = match self.read_marker()? {
            Some(marker) if marker.batch == batch.to_string() => {
                self.file.get_ref().set_len(marker.offset.min(length)).context(&self.context)?;
                MarkerState::Done
            }
            _ => MarkerState::Unwritten(batch.clone()),
        };
        Ok(())
    }

    /// Records that the rows of this batch start at the current end of the file, unless a marker does so already.
    fn mark_batch_start(&mut self) -> Result<()> {
        let MarkerState::Unwritten(batch) = &self.marker_state else { return Ok(()) };

        let marker =
            BatchMarker { version: MARKER_VERSION, batch: batch.to_string(), offset: self.file_length()? };
        let marker_json = serde_json::to_vec(&marker).invalid(&self.context)?;
        files::replace(&self.marker_path, &marker_json, &files::Attributes::mode(0o600))
            .context(&self.context)?;
        self.marker_state = MarkerState::Done;
        Ok(())
    }

    /// Returns the marker; `None` if its file is missing or cannot be read.
    fn read_marker(&self) -> Result<Option<BatchMarker>> {
        let Ok(marker_json) = files::read(&self.marker_path, MAX_MARKER_BYTES) else { return Ok(None) };

        let context = format!("reading {}", self.marker_path.display());
        let marker: BatchMarker = serde_json::from_slice(&marker_json).invalid(&context)?;
        if marker.version > MARKER_VERSION {
            return Err(Error::invalid(context, "a newer version wrote it"));
        }
        Ok(Some(marker))
    }

    fn file_length(&self) -> Result<u64> {
        Ok(self.file.get_ref().metadata().context(&self.context)?.len())
    }

    /// Appends one rejected row.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&mut self, reject: &Reject) -> Result<()> {
        self.discard_earlier_attempt()?;
        self.mark_batch_start()?;
        let mut line = serde_json::to_vec(reject).invalid(&self.context)?;
        line.push(b'\n');
        self.file.write_all(&line).context(&self.context)
    }

    /// Flushes buffered rows, so that readers of the file see them.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn flush(&mut self) -> Result<()> {
        self.discard_earlier_attempt()?;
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
