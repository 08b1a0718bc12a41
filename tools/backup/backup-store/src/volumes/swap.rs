//! Replaces the content of a volume, so that a kill at any point leaves all of the former or all of the new files.
//!
//! The new files are written to `new-ID` in [`WORK_DIR`]. Each later stage begins with one rename:
//!
//! 1. `verified`: they are complete and on the disk. The former files move to `former`.
//! 2. `replaced`: all former files are there. The new ones move up, and `verified` goes last.
//! 3. The former files are deleted with [`WORK_DIR`].

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};

use super::snapshots::Ownership;

/// The directory at the top of a volume in which a restore works. A rename cannot leave the volume's file system.
pub(crate) const WORK_DIR: &str = ".bareplane-restore";

pub(crate) struct Swap {
    root: PathBuf,
    work: PathBuf,
}

impl Swap {
    pub(crate) fn new(root: &Path) -> Self {
        Self { root: root.to_owned(), work: root.join(WORK_DIR) }
    }

    /// Finishes an interrupted swap, and deletes all else that an earlier restore has left.
    pub(crate) fn recover(&self, staging: &str) -> io::Result<()> {
        // The volume's pods could have put a link there, which root must not follow.
        if !is_directory(&self.work) {
            remove_all(&self.work)?;
            return fs::create_dir(&self.work);
        }

        if is_directory(&self.work.join("verified")) {
            self.exchange()?;
        }
        for entry in fs::read_dir(&self.work)? {
            let entry = entry?;
            if entry.file_name() != staging {
                remove_all(&entry.path())?;
            }
        }
        Ok(())
    }

    /// Creates the directory for the new files, unless the kubelet has done so for a restore command.
    pub(crate) fn staging_dir(&self, staging: &str) -> io::Result<PathBuf> {
        let path = self.work.join(staging);
        if !is_directory(&path) {
            fs::create_dir(&path)?;
        }
        Ok(path)
    }

    /// Makes `content`, a directory below [`WORK_DIR`], the content of the volume.
    pub(crate) fn commit(&self, content: &Path) -> io::Result<()> {
        self.sync()?;
        fs::rename(content, self.work.join("verified"))?;
        self.exchange()?;
        self.discard()
    }

    pub(crate) fn discard(&self) -> io::Result<()> {
        remove_all(&self.work)?;
        self.sync()
    }

    fn exchange(&self) -> io::Result<()> {
        let verified = self.work.join("verified");
        let replaced = self.work.join("replaced");

        if !is_directory(&replaced) {
            let former = self.work.join("former");
            if !is_directory(&former) {
                fs::create_dir(&former)?;
            }
            move_entries(&self.root, &former)?;
            self.sync()?;
            fs::rename(former, &replaced)?;
        }

        move_entries(&verified, &self.root)?;
        let metadata = verified.symlink_metadata()?;
        set_ownership(
            &self.root,
            Ownership { uid: metadata.uid(), gid: metadata.gid(), mode: metadata.mode() },
        )?;
        self.sync()?;
        fs::remove_dir_all(verified)?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        Ok(nix::unistd::syncfs(File::open(&self.root)?)?)
    }
}

/// Sets the owner and the mode, each only if it differs: a share that maps root to another user refuses even a change
/// that changes nothing.
pub(crate) fn set_ownership(directory: &Path, wanted: Ownership) -> io::Result<()> {
    let current = directory.symlink_metadata()?;
    if (current.uid(), current.gid()) != (wanted.uid, wanted.gid) {
        lchown(directory, Some(wanted.uid), Some(wanted.gid))?;
    }
    if current.mode() & 0o7777 != wanted.mode & 0o7777 {
        fs::set_permissions(directory, Permissions::from_mode(wanted.mode & 0o7777))?;
    }
    Ok(())
}

fn move_entries(from: &Path, to: &Path) -> io::Result<()> {
    // On some file systems, a listing skips entries while others leave the directory.
    let entries = fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()?;
    for entry in entries.iter().filter(|entry| entry.file_name() != WORK_DIR) {
        fs::rename(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

pub(crate) fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}

fn remove_all(path: &Path) -> io::Result<()> {
    let result = if is_directory(path) { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates these files, each with the content after its `=`, and returns the top files after a recovery.
    fn recover(files: &[&str]) -> Vec<String> {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files.iter().map(|file| file.split_once('=').unwrap()) {
            let path = root.path().join(path.replace('~', WORK_DIR));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }

        let swap = Swap::new(root.path());
        swap.recover("new-2").unwrap();
        swap.discard().unwrap();

        let entries = fs::read_dir(root.path()).unwrap().map(Result::unwrap);
        let mut found: Vec<_> = entries
            .map(|entry| {
                format!("{}={}", entry.file_name().display(), fs::read_to_string(entry.path()).unwrap())
            })
            .collect();
        found.sort();
        found
    }

    #[test]
    fn a_restore_that_was_not_verified_leaves_the_former_files() {
        assert_eq!(recover(&["a=old", "b=old", "~/new-1/a=new"]), ["a=old", "b=old"]);
    }

    #[test]
    fn a_swap_is_finished_from_each_point() {
        let points: [&[&str]; 6] = [
            &["a=old", "b=old", "~/verified/a=new", "~/verified/c=new"],
            &["~/former/a=old", "b=old", "~/verified/a=new", "~/verified/c=new"],
            &["~/former/a=old", "~/former/b=old", "~/verified/a=new", "~/verified/c=new"],
            &["~/replaced/a=old", "~/replaced/b=old", "~/verified/a=new", "~/verified/c=new"],
            &["~/replaced/a=old", "~/replaced/b=old", "a=new", "~/verified/c=new"],
            &["~/replaced/b=old", "a=new", "c=new"],
        ];
        for files in points {
            assert_eq!(recover(files), ["a=new", "c=new"], "{files:?}");
        }
    }

    #[test]
    fn a_link_in_place_of_the_work_directory_is_not_followed() {
        let root = tempfile::tempdir().unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        fs::write(elsewhere.path().join("foreign"), "").unwrap();
        std::os::unix::fs::symlink(elsewhere.path(), root.path().join(WORK_DIR)).unwrap();

        Swap::new(root.path()).recover("new-1").unwrap();

        assert!(elsewhere.path().join("foreign").exists());
    }
}
