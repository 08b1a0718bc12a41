//! Tells whether anything in a directory has changed between two times, by no clock but that of its file system.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Statx, StatxFlags};

use super::swap::WORK_DIR;

#[derive(Debug, Default)]
pub(crate) struct Fingerprint {
    /// The sum of the entries' hashes, which does not depend on their order.
    sum: u64,
    newest_change: (i64, u32),
    newest_path: PathBuf,
    has_vanishing_entry: bool,
}

impl Fingerprint {
    /// Returns a fingerprint from which each later write differs, also one through a memory mapping.
    ///
    /// Such a write sets the change time only if its page is clean, so all pages are written back. That must come last:
    /// a page that became dirty before the times were read could be written again unnoticed.
    pub(crate) fn start(root: &Path) -> io::Result<Self> {
        let fingerprint = Self::read(root)?;
        rustix::fs::syncfs(File::open(root)?)?;
        Ok(fingerprint)
    }

    pub(crate) fn read(root: &Path) -> io::Result<Self> {
        let mut fingerprint = Self::default();
        fingerprint.add(&current_metadata(root)?, || ".".into());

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

            let metadata = current_metadata(&entry.path())?;
            self.add(&metadata, || directory.join(entry.file_name()));
            if FileType::from_raw_mode(metadata.stx_mode.into()) == FileType::Directory {
                directories.push(directory.join(entry.file_name()));
            }
        }

        Ok(())
    }

    /// Each write, rename and deletion sets the change time of a file or of its directory, which no program can undo.
    fn add(&mut self, metadata: &Statx, path: impl FnOnce() -> PathBuf) {
        let changed_at = (metadata.stx_ctime.tv_sec, metadata.stx_ctime.tv_nsec);
        let mut hasher = DefaultHasher::new();
        (metadata.stx_ino, metadata.stx_size, changed_at).hash(&mut hasher);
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

/// Asks the server of a network file system. Its client would otherwise hide another machine's write for up to a minute.
fn current_metadata(path: &Path) -> io::Result<Statx> {
    let flags = AtFlags::SYMLINK_NOFOLLOW | AtFlags::STATX_FORCE_SYNC;
    Ok(rustix::fs::statx(CWD, path, flags, StatxFlags::BASIC_STATS)?)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    use super::*;

    /// Returns the changed entry after an edit of a small tree.
    fn change_by(edit: impl Fn(&Path)) -> Option<PathBuf> {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("a/b")).unwrap();
        fs::write(root.path().join("a/b/page"), "one").unwrap();
        let before = Fingerprint::start(root.path()).unwrap();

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
    fn finds_a_second_write_to_a_mapped_page() {
        const WRITER: &str = "import mmap, sys
file = open(sys.argv[1], 'r+b')
page = mmap.mmap(file.fileno(), 0)
page[:3] = b'two'
print(flush=True)
sys.stdin.read()
page[:3] = b'six'";

        if !test_support::has_programs(&["python3"]) {
            return;
        }
        // /tmp may be in memory, where no page is ever written back.
        let root = tempfile::tempdir_in("/var/tmp").unwrap();
        let path = root.path().join("table");
        fs::write(&path, "one").unwrap();

        let mut command = Command::new("python3");
        command.args(["-c", WRITER]).arg(&path).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut writer = command.spawn().unwrap();
        BufReader::new(writer.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        let before = Fingerprint::start(root.path()).unwrap();

        std::thread::sleep(std::time::Duration::from_millis(30));
        drop(writer.stdin.take());
        assert!(writer.wait().unwrap().success());

        let after = Fingerprint::read(root.path()).unwrap();
        assert_eq!(after.change_since(&before), Some(Path::new("table")));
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
