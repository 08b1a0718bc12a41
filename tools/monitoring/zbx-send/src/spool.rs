//! Keeps batches on disk until Zabbix has accepted them (`--spool`).

use std::fs;
use std::io::ErrorKind::{QuotaExceeded, StorageFull};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use cli::{Context, Result};
use files::{Attributes, Lock};
use zabbix::Value;

/// Size limit for a spool file; far above any batch.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// A directory with one file per batch. The file names sort by age.
#[derive(Debug)]
pub(crate) struct Spool {
    dir: PathBuf,
    sequence: u32,
}

impl Spool {
    pub(crate) fn open(dir: &Path) -> Result<Self> {
        let create_result = fs::DirBuilder::new().recursive(true).mode(0o700).create(dir);
        if !create_result.as_ref().is_err_and(|error| matches!(error.kind(), StorageFull | QuotaExceeded)) {
            create_result.context(format!("making {}", dir.display()))?;
        }
        Ok(Self { dir: dir.to_owned(), sequence: 0 })
    }

    /// Locks the spool and lists the files of earlier runs, oldest first. Returns `None` while another run
    /// holds the lock. Sending a value twice is harmless.
    pub(crate) fn lock_pending(&self) -> Result<Option<(Lock, Vec<PathBuf>)>> {
        let context = format!("reading {}", self.dir.display());
        let lock = match Lock::acquire(&self.dir.join(".lock")) {
            Err(files::Error::Locked { .. }) => return Ok(None),
            // Neither the lock nor the directory exists without an earlier run.
            Err(error) if error.is_disk_full() || !self.dir.exists() => return Ok(None),
            lock => lock.context(&context)?,
        };

        let mut files = Vec::new();
        for entry in fs::read_dir(&self.dir).context(&context)? {
            files.push(entry.context(&context)?.path());
        }

        files.retain(|path| path.extension().is_some_and(|extension| extension == "ndjson"));
        files.sort();
        Ok(Some((lock, files)))
    }

    /// Writes a batch to a new file, durably enough to survive a power failure.
    pub(crate) fn save(&mut self, values: &[Value]) -> Result<PathBuf> {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.sequence += 1;
        let name =
            format!("{:020}-{}-{:06}.ndjson", since_epoch.as_millis(), std::process::id(), self.sequence);
        let path = self.dir.join(name);
        replace(&path, values)?;
        Ok(path)
    }
}

/// Atomically writes `values` as the content of a spool file.
pub(crate) fn replace(path: &Path, values: &[Value]) -> Result<()> {
    let context = format!("writing {}", path.display());
    let mut ndjson_bytes = Vec::new();
    for value in values {
        serde_json::to_writer(&mut ndjson_bytes, value).invalid(&context)?;
        ndjson_bytes.push(b'\n');
    }
    files::replace(path, &ndjson_bytes, &Attributes::mode(0o600)).context(context)
}

/// Reads a batch. Returns `None` if another run has sent and removed it meanwhile.
pub(crate) fn load(path: &Path) -> Result<Option<Vec<Value>>> {
    let context = format!("reading {}", path.display());
    if !path.exists() {
        return Ok(None);
    }
    let ndjson_bytes = files::read(path, MAX_FILE_BYTES).context(&context)?;
    let lines = ndjson_bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| serde_json::from_slice(line).invalid(&context)).collect::<Result<_>>().map(Some)
}

pub(crate) fn remove(path: &Path) -> Result<()> {
    files::remove(path).context(format!("removing {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_batches_in_the_order_they_were_saved() {
        let dir = tempfile::tempdir().unwrap();
        let mut spool = Spool::open(&dir.path().join("new")).unwrap();
        let batches: Vec<_> = (0..12).map(|clock| vec![Value { clock, ..Value::default() }]).collect();
        for batch in &batches {
            drop(spool.save(batch).unwrap());
        }
        let (_lock, files) = spool.lock_pending().unwrap().unwrap();
        let loaded_batches: Vec<_> = files.iter().map(|path| load(path).unwrap().unwrap()).collect();
        assert_eq!(loaded_batches, batches);
        assert!(spool.lock_pending().unwrap().is_none(), "one run at a time sends them");
    }
}
