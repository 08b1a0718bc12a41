//! Rows that were put aside.

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use records::Reject;
use serde::{Deserialize, Serialize};

use crate::{Batch, Context, Error, Result};

/// The file `--reject` names. It holds what nobody has cleaned yet: it is its owner's alone.
///
/// Within a batch rows are added to those of the batches before; one that is given again puts
/// its own there anew.
#[derive(Debug)]
pub struct Rejects {
    file: BufWriter<File>,
    doing: String,
    /// A batch whose rows of an earlier try may still be there.
    batch: Option<(Batch, PathBuf)>,
    /// Whether it was looked for them, and there were none.
    clean: bool,
}

/// Where the rows of the last batch begin: what is kept beside the file.
#[derive(Debug, Serialize, Deserialize)]
struct Begin {
    version: u32,
    batch: String,
    bytes: u64,
}

impl Rejects {
    /// Begins the file anew; within a batch adds to it.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn create(path: &Path) -> Result<Self> {
        let batch = Batch::current()?;
        Self::open(
            path,
            OpenOptions::new().write(true).truncate(batch.is_none()).append(batch.is_some()),
            batch,
        )
    }

    /// Adds to the file: what an earlier run put aside is not asked for again.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn append(path: &Path) -> Result<Self> {
        Self::open(path, OpenOptions::new().append(true), Batch::current()?)
    }

    fn open(path: &Path, options: &mut OpenOptions, batch: Option<Batch>) -> Result<Self> {
        let doing = format!("writing {}", path.display());
        let file = options.create(true).mode(0o600).open(path).doing(&doing)?;
        let mut beside = path.as_os_str().to_owned();
        beside.push(".batch");
        // What goes into a device or a pipe does not come back.
        let batch = batch.filter(|_| file.metadata().is_ok_and(|found| found.is_file()));
        let batch = batch.map(|batch| (batch, beside.into()));
        Ok(Self { file: BufWriter::with_capacity(64 << 10, file), doing, batch, clean: false })
    }

    /// Takes out what an earlier try of this batch put aside. Not before there is something to say:
    /// who finds that all of a batch was done puts nothing aside, and its rows stay.
    fn begin(&mut self, adds: bool) -> Result<()> {
        let Some((batch, beside)) = self.batch.as_ref().filter(|_| adds || !self.clean) else {
            return Ok(());
        };
        let (file, batch, doing) = (self.file.get_ref(), batch.to_string(), &self.doing);
        let length = file.metadata().doing(doing)?.len();
        let known: Option<Begin> = match files::read(beside, 4096) {
            Ok(text) => Some(serde_json::from_slice(&text).invalid(format!("reading {}", beside.display()))?),
            Err(_) => None,
        };
        match known {
            Some(Begin { version: 2.., .. }) => {
                return Err(Error::invalid(
                    format!("reading {}", beside.display()),
                    "a newer version wrote it",
                ));
            }
            Some(begin) if begin.batch == batch => file.set_len(begin.bytes.min(length)).doing(doing)?,
            _ if !adds => {
                self.clean = true;
                return Ok(());
            }
            _ => {
                let text = serde_json::to_vec(&Begin { version: 1, batch, bytes: length }).invalid(doing)?;
                files::replace(beside, &text, &files::Attributes::mode(0o600)).doing(doing)?;
            }
        }
        self.batch = None;
        Ok(())
    }

    /// Puts a row aside.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn put(&mut self, reject: &Reject) -> Result<()> {
        self.begin(true)?;
        let mut line = serde_json::to_vec(reject).invalid(&self.doing)?;
        line.push(b'\n');
        self.file.write_all(&line).doing(&self.doing)
    }

    /// Whoever reads the file finds all of them.
    ///
    /// # Errors
    /// Fails if they cannot be written.
    pub fn flush(&mut self) -> Result<()> {
        self.begin(false)?;
        self.file.flush().doing(&self.doing)
    }

    /// They stay, whatever becomes of the machine.
    ///
    /// # Errors
    /// Fails if the disk does not take them.
    pub fn sync(&mut self) -> Result<()> {
        self.flush()?;
        match self.file.get_ref().sync_data() {
            // A pipe or a terminal.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced.doing(&self.doing),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row() -> Reject {
        Reject { error: "no number".to_owned(), ..Reject::new(7, b"{", 1) }
    }

    #[test]
    fn an_earlier_runs_rows_stay_only_if_they_are_not_asked_for_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("rejects");
        let lines = || std::fs::read_to_string(&path).unwrap().lines().count();
        for (open, expected) in
            [(Rejects::append as fn(&Path) -> Result<Rejects>, 1), (Rejects::append, 2), (Rejects::create, 1)]
        {
            let mut rejects = open(&path).unwrap();
            rejects.put(&row()).unwrap();
            rejects.sync().unwrap();
            assert_eq!(lines(), expected);
        }
    }

    #[test]
    fn a_batch_that_comes_again_puts_its_rows_aside_anew_and_leaves_those_of_others() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("rejects");
        let lines = || std::fs::read_to_string(&path).unwrap().lines().count();
        // The batch, what it puts aside, and what is there then.
        for (number, rows, expected) in [(1, 2, 2), (2, 3, 5), (2, 1, 3), (3, 0, 3), (4, 1, 4), (4, 0, 3)] {
            let batch = Some(Batch { stream: "s".to_owned(), number });
            let mut rejects = Rejects::open(&path, OpenOptions::new().append(true), batch).unwrap();
            (0..rows).for_each(|_| rejects.put(&row()).unwrap());
            rejects.sync().unwrap();
            assert_eq!(lines(), expected, "batch {number}");
        }
        // Done before: nobody says anything.
        drop(Rejects::open(
            &path,
            OpenOptions::new().append(true),
            Some(Batch { stream: "s".to_owned(), number: 2 }),
        ));
        assert_eq!(lines(), 3);
    }

    #[test]
    fn a_terminal_or_a_device_is_as_good_as_a_file() {
        let mut rejects = Rejects::append(Path::new("/dev/null")).unwrap();
        rejects.put(&Reject::new(1, b"", 0)).unwrap();
        rejects.sync().unwrap();
    }
}
