//! Permission bits and owners as settings: changed in place, journalled, taken back.
//!
//! A file that is only made stricter keeps its inode, and a directory has no
//! content to replace. All other settings are the kernel's, on a machine that runs.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use fault::{Fault, FaultKind};
use file_transaction::{LiveSettings, SettingError};
use node::Kernel;
use process::{ProcessExit, RunOptions};

/// A tree, and the kernel below it if it runs.
#[derive(Debug)]
pub(crate) struct Access {
    root: PathBuf,
    running: bool,
}

/// Bits and owner as a setting has them: `0640 0:42`.
pub(crate) fn value(mode: u32, owner: (u32, u32)) -> String {
    format!("{mode:04o} {}:{}", owner.0, owner.1)
}

fn parse(value: &str) -> Option<(u32, u32, u32)> {
    let (mode, owner) = value.split_once(' ')?;
    let (user, group) = owner.split_once(':')?;
    Some((u32::from_str_radix(mode, 8).ok()?, user.parse().ok()?, group.parse().ok()?))
}

fn is_kernels(name: &str) -> bool {
    !name.starts_with('/') || name.starts_with("/proc/") || name.starts_with("/sys/")
}

impl Access {
    pub(crate) fn new(root: PathBuf, running: bool) -> Self {
        Self { root, running }
    }

    fn place(&self, name: &str) -> Result<PathBuf, SettingError> {
        files::resolve_in_root(&self.root, Path::new(name)).map_err(|error| refused(error.kind(), &error))
    }
}

impl LiveSettings for Access {
    fn read(&self, name: &str) -> Result<Option<String>, SettingError> {
        if is_kernels(name) {
            return if self.running { Kernel.read(name) } else { Ok(None) };
        }
        let found = fs::symlink_metadata(self.place(name)?).ok();
        Ok(found.map(|found| value(found.mode() & 0o7777, (found.uid(), found.gid()))))
    }

    fn write(&self, name: &str, value: Option<&str>) -> Result<(), SettingError> {
        if is_kernels(name) {
            return if self.running { Kernel.write(name, value) } else { Ok(()) };
        }
        let Some((mode, user, group)) = value.and_then(parse) else { return Ok(()) };
        let place = self.place(name)?;
        let now = fs::symlink_metadata(&place);
        let is_owned = now.is_ok_and(|now| (now.uid(), now.gid()) == (user, group));
        // A new owner takes setuid away, so the bits come last.
        let owned = if is_owned { Ok(()) } else { chown(&place, Some(user), Some(group)) };
        let done = owned.and_then(|()| fs::set_permissions(&place, Permissions::from_mode(mode)));
        done.map_err(|error| refused(Fault::kind(&error), &format!("changing {name}: {error}")))
    }

    fn reload(&self, files: &[PathBuf]) -> Result<(), SettingError> {
        if !self.running {
            return Ok(());
        }
        Kernel.reload(files)?;
        if files.iter().any(|file| file.starts_with("/etc/ssh")) { reload_sshd() } else { Ok(()) }
    }
}

/// Tests the configuration before the daemon gets it: a wrong one would let nobody in.
fn reload_sshd() -> Result<(), SettingError> {
    for unit in ["ssh.service", "sshd.service"] {
        if Kernel.read(&format!("service {unit}"))?.is_some() {
            run(Command::new("/usr/sbin/sshd").arg("-t"))?;
            return run(Command::new("systemctl").args(["reload", unit]));
        }
    }
    Ok(())
}

fn run(command: &mut Command) -> Result<(), SettingError> {
    let name = command.get_program().to_string_lossy().into_owned();
    let done = process::run(command, &RunOptions::with_timeout(Duration::from_mins(1)));
    let done = done.map_err(|error| refused(FaultKind::Unavailable, &error))?;
    if done.exit == ProcessExit::Code(0) {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&done.stderr);
    Err(refused(FaultKind::Unavailable, &format!("{name}: {}", said.lines().next().unwrap_or("it failed"))))
}

fn refused(kind: FaultKind, why: &dyn std::fmt::Display) -> SettingError {
    SettingError { kind, message: why.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_of_a_directory_change_in_place_and_come_back() {
        let tree = tempfile::tempdir().unwrap();
        fs::create_dir(tree.path().join("d")).unwrap();
        fs::set_permissions(tree.path().join("d"), Permissions::from_mode(0o2775)).unwrap();
        let access = Access::new(tree.path().to_owned(), false);
        let before = access.read("/d").unwrap().unwrap();
        assert!(before.starts_with("2775 "));
        let stricter = before.replace("2775", "0700");
        access.write("/d", Some(&stricter)).unwrap();
        assert_eq!(access.read("/d").unwrap(), Some(stricter));
        access.write("/d", Some(&before)).unwrap();
        assert_eq!(access.read("/d").unwrap(), Some(before));
        assert_eq!(access.read("/none").unwrap(), None);
    }
}
