//! Files too large to be held in memory, seen only when they are whole.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};

use crate::atomic::{beside, directory_of, sync_directory};
use crate::{At, Attributes, Result};

/// A file that grows beside its place and gets there when it is whole. Dropped
/// before, it goes away; what a killed process left, the next one for the same
/// place removes.
#[derive(Debug)]
pub struct Draft {
    file: Flock<File>,
    temporary: PathBuf,
    target: PathBuf,
    placed: bool,
}

impl Draft {
    /// Begins a file that will be `path`.
    ///
    /// # Errors
    /// Fails if the system refuses.
    pub fn beside(path: &Path, attributes: &Attributes) -> Result<Self> {
        sweep(path).at(path)?;
        let temporary = beside(path).with_extension("draft");
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&temporary)
            .at(path)?;
        let file = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| errno).at(path)?;
        let draft = Self { file, temporary, target: path.to_owned(), placed: false };
        // The owner first: a change of owner clears set-id bits.
        if let Some((uid, gid)) = attributes.owner {
            fchown(&*draft.file, Some(uid), Some(gid)).at(path)?;
        }
        draft.file.set_permissions(Permissions::from_mode(attributes.mode)).at(path)?;
        Ok(draft)
    }

    /// The file, to be written from anywhere.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Puts it in its place, over what is there; it survives a power cut.
    ///
    /// # Errors
    /// Fails if the system refuses; what was there is then untouched.
    pub fn place(mut self) -> Result<()> {
        self.file.sync_all().at(&self.target)?;
        fs::rename(&self.temporary, &self.target).at(&self.target)?;
        self.placed = true;
        sync_directory(&self.target)
    }
}

impl Write for Draft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&*self.file).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.placed {
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

/// Removes drafts of this place whose process has ended: nobody holds their lock.
fn sweep(path: &Path) -> io::Result<()> {
    let start = format!(".{}.", path.file_name().unwrap_or_default().to_string_lossy());
    for entry in fs::read_dir(directory_of(path))? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if name.starts_with(&start)
            && Path::new(&*name).extension().is_some_and(|ending| ending == "draft")
            && let Ok(file) = File::open(entry.path())
            // Empty may be one that is not locked yet.
            && file.metadata().is_ok_and(|found| found.len() > 0)
            && Flock::lock(file, FlockArg::LockExclusiveNonblock).is_ok()
        {
            let _ = fs::remove_file(entry.path());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(folder: &Path) -> Vec<String> {
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[test]
    fn a_draft_is_not_seen_before_it_is_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        fs::write(&path, "old").unwrap();
        let mut draft = Draft::beside(&path, &Attributes::mode(0o644)).unwrap();
        draft.write_all(b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        draft.place().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(names(dir.path()), ["f"]);
    }

    #[test]
    fn a_dropped_draft_leaves_nothing_and_a_killed_ones_is_swept() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        drop(Draft::beside(&path, &Attributes::mode(0o644)).unwrap());
        assert_eq!(names(dir.path()).len(), 0);
        fs::write(dir.path().join(".f.1-0.draft"), "half").unwrap();
        fs::write(dir.path().join(".g.1-0.draft"), "of another").unwrap();
        let mut running = Draft::beside(&path, &Attributes::mode(0o644)).unwrap();
        running.write_all(b"x").unwrap();
        let second = Draft::beside(&path, &Attributes::mode(0o644)).unwrap();
        let names = names(dir.path());
        assert!(names.len() == 3 && !names.contains(&".f.1-0.draft".to_owned()), "{names:?}");
        second.place().unwrap();
        running.place().unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"x");
    }
}
