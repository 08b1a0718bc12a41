//! Rows in a file beside the state.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::Doing;
use crate::{Error, Result};

/// A batch, as the state knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// Batches are taken in the order of their numbers.
    pub number: u64,
    /// How many rows it has.
    pub rows: u64,
    /// Their bytes.
    pub bytes: u64,
    pub(crate) crc32: u32,
}

fn path(state: &Path, number: u64) -> PathBuf {
    let mut name = state.as_os_str().to_owned();
    name.push(format!(".{number}.batch"));
    name.into()
}

impl Batch {
    /// Its rows, and nothing else.
    pub(crate) fn open(&self, state: &Path) -> Result<File> {
        let path = path(state, self.number);
        File::open(&path).doing(format!("reading {}", path.display()))
    }

    /// The same for who only looks: what is written behind them meanwhile is left out.
    ///
    /// # Errors
    /// Fails if they cannot be read, or were taken since.
    pub fn rows(&self, state: &Path) -> io::Result<impl Read + use<>> {
        File::open(path(state, self.number)).map(|file| file.take(self.bytes))
    }

    /// Whether these are its rows, as they were written: a disk may have been full, or repaired, since.
    ///
    /// # Errors
    /// Fails if they cannot be read.
    pub fn is_whole(&self, rows: impl Read) -> io::Result<bool> {
        sum(rows).map(|sum| sum == (self.bytes, self.crc32))
    }

    /// The same of a run that gives them on.
    pub(crate) fn check(&self, state: &Path) -> Result<()> {
        let (bytes, crc32) = sum(self.open(state)?).doing(format!("reading batch {}", self.number))?;
        if (bytes, crc32) == (self.bytes, self.crc32) {
            return Ok(());
        }
        let path = path(state, self.number);
        Err(Error::Kept(format!(
            "{} is not what was written: {bytes} of {} bytes",
            path.display(),
            self.bytes
        )))
    }

    /// Takes away what was written behind it and never named.
    pub(crate) fn cut(&self, state: &Path) -> Result<()> {
        let path = path(state, self.number);
        let cut = OpenOptions::new().write(true).open(&path).and_then(|file| match file.metadata()?.len() {
            length if length > self.bytes => file.set_len(self.bytes),
            _ => Ok(()),
        });
        cut.doing(format!("reading {}", path.display()))
    }

    pub(crate) fn remove(&self, state: &Path) {
        // One that stays is removed by the next run.
        let _ = fs::remove_file(path(state, self.number));
    }
}

/// How many bytes there are, and their checksum.
fn sum(mut rows: impl Read) -> io::Result<(u64, u32)> {
    let (mut crc, mut bytes, mut room) = (crc32fast::Hasher::new(), 0, vec![0; 256 << 10]);
    loop {
        match rows.read(&mut room)? {
            0 => return Ok((bytes, crc.finalize())),
            read => {
                crc.update(&room[..read]);
                bytes += read as u64;
            }
        }
    }
}

/// Removes batches the state does not name: a killed run was about to, or had not finished them.
pub(crate) fn sweep(state: &Path, named: &[Batch]) -> io::Result<()> {
    let folder = state.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let start = format!("{}.", state.file_name().unwrap_or_default().to_string_lossy());
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let number = name.strip_prefix(&start).and_then(|rest| rest.strip_suffix(".batch"));
        if let Some(number) = number.and_then(|number| number.parse().ok())
            && named.iter().all(|batch| batch.number != number)
        {
            fs::remove_file(path(state, number))?;
        }
    }
    Ok(())
}

/// A batch that rows are still added to.
#[derive(Debug)]
pub(crate) struct Draft {
    path: PathBuf,
    file: BufWriter<File>,
    pub(crate) batch: Batch,
    crc: crc32fast::Hasher,
}

impl Draft {
    pub(crate) fn new(state: &Path, number: u64) -> Result<Self> {
        let path = path(state, number);
        let file = OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(&path);
        let file = BufWriter::with_capacity(256 << 10, file.doing(format!("writing {}", path.display()))?);
        let batch = Batch { number, rows: 0, bytes: 0, crc32: 0 };
        Ok(Self { path, file, batch, crc: crc32fast::Hasher::new() })
    }

    pub(crate) fn write(&mut self, lines: &[u8], rows: u64) -> Result<()> {
        self.batch.rows += rows;
        self.batch.bytes += lines.len() as u64;
        self.crc.update(lines);
        self.file.write_all(lines).doing(format!("writing {}", self.path.display()))
    }

    /// Its rows are given again by the source.
    pub(crate) fn discard(self) {
        // One that stays is removed by the next run.
        let _ = fs::remove_file(&self.path);
    }

    /// All of it is on the disk; the state may name it.
    pub(crate) fn sync(&mut self) -> Result<Batch> {
        self.file
            .flush()
            .and_then(|()| self.file.get_ref().sync_data())
            .doing(format!("writing {}", self.path.display()))?;
        Ok(Batch { crc32: self.crc.clone().finalize(), ..self.batch })
    }
}
