//! An output file that a later run can resume from a checkpoint.

use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use fault::{Context, Error, Result};

/// An append-only output file that is truncated to the checkpointed length when it is opened.
#[derive(Debug)]
pub struct ResumableFile {
    path: PathBuf,
    file: BufWriter<File>,
    length: u64,
}

impl ResumableFile {
    /// Opens the file and truncates it to `length` bytes; 0 starts a new file.
    ///
    /// # Errors
    /// Fails if the file cannot be written, or is shorter than `length`.
    pub fn open(path: &Path, length: u64) -> Result<Self> {
        let context = format!("writing {}", path.display());
        let mut file =
            OpenOptions::new().create(true).write(true).truncate(length == 0).open(path).context(&context)?;
        if length > 0 {
            let actual_length = file.metadata().context(&context)?.len();
            if actual_length < length {
                let reason = format!("{actual_length} bytes, but {length} were written before");
                return Err(Error::invalid(context, reason)
                    .hint("use the output of the last run; to start over, remove the state or checkpoint"));
            }
            file.set_len(length).context(&context)?;
            file.seek(SeekFrom::Start(length)).context(&context)?;
        }

        Ok(Self { path: path.to_owned(), file: BufWriter::with_capacity(256 << 10, file), length })
    }

    /// Appends bytes to the file.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.length += bytes.len() as u64;
        self.file.write_all(bytes).context(format_args!("writing {}", self.path.display()))
    }

    /// Flushes the buffer to the operating system.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn flush(&mut self) -> Result<()> {
        self.file.flush().context(format_args!("writing {}", self.path.display()))
    }

    /// Syncs the file to disk and returns its length, for a checkpoint.
    ///
    /// # Errors
    /// Fails if the file cannot be written or synced.
    pub fn sync(&mut self) -> Result<u64> {
        self.flush()?;
        self.file.get_ref().sync_data().context(format_args!("writing {}", self.path.display()))?;
        Ok(self.length)
    }
}
