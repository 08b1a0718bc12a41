//! Tells whether anything in a directory has changed between two times, by no clock but that of its file system.

use std::fs::{self, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::swap::WORK_DIR;

#[derive(Debug, Default)]
pub(crate) struct Fingerprint {
    /// The sum of the entries' hashes, which does not depend on their order.
    sum: u64,
    newest_change: (i64, i64),
    newest_path: PathBuf,
    has_vanishing_entry: bool,
}

impl Fingerprint {
    pub(crate) fn read(root: &Path) -> io::Result<Self> {
        let mut fingerprint = Self::default();
        fingerprint.add(&root.metadata()?, || ".".into());

        let mut directories = vec![PathBuf::new()];
        while let Some(directory) = directories.pop() {
            match fingerprint.add_entries(root, &directory, &mut directories) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    fingerprint.has_vanishing_entry = true;
                }
                result => result?,
            }
        }
        Ok(fingerprint)
    }

    fn add_entries(
        &mut self,
        root: &Path,
        directory: &Path,
        directories: &mut Vec<PathBuf>,
    ) -> io::Result<()> {
        let is_root = directory.as_os_str().is_empty();
        for entry in fs::read_dir(root.join(directory))? {
            let entry = entry?;
            if is_root && entry.file_name() == WORK_DIR {
                continue;
            }

            let metadata = entry.metadata()?;
            self.add(&metadata, || directory.join(entry.file_name()));
            if metadata.is_dir() {
                directories.push(directory.join(entry.file_name()));
            }
        }

        Ok(())
    }

    /// Each write, rename and deletion sets the change time of a file or of its directory, which no program can undo.
    fn add(&mut self, metadata: &Metadata, path: impl FnOnce() -> PathBuf) {
        let changed_at = (metadata.ctime(), metadata.ctime_nsec());
        let mut hasher = DefaultHasher::new();
        (metadata.ino(), metadata.size(), changed_at).hash(&mut hasher);
        self.sum = self.sum.wrapping_add(hasher.finish());

        if changed_at >= self.newest_change {
            self.newest_change = changed_at;
            self.newest_path = path();
        }
    }

    /// Returns the entry that has changed last, if any has since the earlier fingerprint.
    pub(crate) fn change_since(&self, earlier: &Self) -> Option<&Path> {
        let is_same = self.sum == earlier.sum && !self.has_vanishing_entry && !earlier.has_vanishing_entry;
        if is_same { None } else { Some(&self.newest_path) }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    /// Returns the changed entry after an edit of a small tree.
    fn change_by(edit: impl Fn(&Path)) -> Option<PathBuf> {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("a/b")).unwrap();
        fs::write(root.path().join("a/b/page"), "one").unwrap();
        let before = Fingerprint::read(root.path()).unwrap();

        // File systems take their times from a clock that ticks every few milliseconds.
        std::thread::sleep(std::time::Duration::from_millis(30));
        edit(root.path());
        Fingerprint::read(root.path()).unwrap().change_since(&before).map(Path::to_owned)
    }

    #[test]
    fn reading_is_no_change() {
        assert_eq!(change_by(|root| drop(fs::read(root.join("a/b/page")).unwrap())), None);
    }

    #[test]
    fn finds_a_write_that_keeps_size_and_modification_time() {
        let overwrite = |root: &Path| {
            let path = root.join("a/b/page");
            let modified_at = path.metadata().unwrap().modified().unwrap();
            fs::write(&path, "two").unwrap();
            File::open(&path).unwrap().set_modified(modified_at).unwrap();
        };
        assert_eq!(change_by(overwrite), Some("a/b/page".into()));
    }

    #[test]
    fn finds_a_file_that_came_and_went() {
        let flicker = |root: &Path| {
            fs::write(root.join("a/journal"), "").unwrap();
            fs::remove_file(root.join("a/journal")).unwrap();
        };
        assert_eq!(change_by(flicker), Some("a".into()));
    }
}
