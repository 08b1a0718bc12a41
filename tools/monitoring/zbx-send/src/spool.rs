//! Values on disk, until Zabbix has answered.

use std::fs;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use cli::{Context, Result};
use files::{Attributes, Lock};
use zabbix::Value;

/// Far above any batch.
const FILE_BYTES: u64 = 256 << 20;

/// A folder of batches, one a file, whose names sort by age.
#[derive(Debug)]
pub(crate) struct Spool {
    folder: PathBuf,
    number: u32,
}

impl Spool {
    pub(crate) fn open(folder: &Path) -> Result<Self> {
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(folder);
        made.context(format!("making {}", folder.display()))?;
        Ok(Self { folder: folder.to_owned(), number: 0 })
    }

    /// What earlier runs left, the oldest first, and the right to send it; none while another run
    /// is at it. Values that go twice do no harm.
    pub(crate) fn earlier(&self) -> Result<Option<(Lock, Vec<PathBuf>)>> {
        let doing = format!("reading {}", self.folder.display());
        let lock = match Lock::acquire(&self.folder.join(".lock")) {
            Err(files::Error::Locked { .. }) => return Ok(None),
            lock => lock.context(&doing)?,
        };
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.folder).context(&doing)? {
            files.push(entry.context(&doing)?.path());
        }
        files.retain(|path| path.extension().is_some_and(|end| end == "ndjson"));
        files.sort();
        Ok(Some((lock, files)))
    }

    /// Puts a batch on disk; it survives a power cut.
    pub(crate) fn keep(&mut self, values: &[Value]) -> Result<PathBuf> {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.number += 1;
        let name = format!("{:020}-{}-{:06}.ndjson", since.as_millis(), std::process::id(), self.number);
        let path = self.folder.join(name);
        replace(&path, values)?;
        Ok(path)
    }
}

/// Writes a batch anew.
pub(crate) fn replace(path: &Path, values: &[Value]) -> Result<()> {
    let doing = format!("writing {}", path.display());
    let mut text = Vec::new();
    for value in values {
        serde_json::to_writer(&mut text, value).invalid(&doing)?;
        text.push(b'\n');
    }
    files::replace(path, &text, &Attributes::mode(0o600)).context(doing)
}

/// Reads a batch; none if another run has sent it meanwhile.
pub(crate) fn load(path: &Path) -> Result<Option<Vec<Value>>> {
    let doing = format!("reading {}", path.display());
    if !path.exists() {
        return Ok(None);
    }
    let text = files::read(path, FILE_BYTES).context(&doing)?;
    let lines = text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    lines.map(|line| serde_json::from_slice(line).invalid(&doing)).collect::<Result<_>>().map(Some)
}

pub(crate) fn remove(path: &Path) -> Result<()> {
    files::remove(path).context(format!("removing {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_come_back_in_the_order_they_were_kept() {
        let folder = tempfile::tempdir().unwrap();
        let mut spool = Spool::open(&folder.path().join("new")).unwrap();
        let batches: Vec<_> = (0..12).map(|clock| vec![Value { clock, ..Value::default() }]).collect();
        batches.iter().for_each(|batch| drop(spool.keep(batch).unwrap()));
        let (_lock, files) = spool.earlier().unwrap().unwrap();
        let read: Vec<_> = files.iter().map(|path| load(path).unwrap().unwrap()).collect();
        assert_eq!(read, batches);
        assert!(spool.earlier().unwrap().is_none(), "one run at a time sends them");
    }
}
