//! Applies modes and owners in place, as live settings that the transaction journals and can undo.
//!
//! A file whose mode is only restricted keeps its inode, and a directory has no content to replace. All other
//! live settings are passed to the kernel, if the target is a running host.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use fault::{Fault, FaultKind};
use file_transaction::{LiveSettings, SettingError};
use node::Kernel;
use process::{ProcessExit, RunOptions};

/// The live settings of a tree: modes and owners and, on a running host, the kernel's state.
#[derive(Debug)]
pub(crate) struct TreeSettings {
    root: PathBuf,
    is_running: bool,
}

/// Formats a mode and owner as a setting value, such as `0640 0:42`.
pub(crate) fn format_value(mode: u32, owner: (u32, u32)) -> String {
    format!("{mode:04o} {}:{}", owner.0, owner.1)
}

fn parse_value(value: &str) -> Option<(u32, u32, u32)> {
    let (mode, owner) = value.split_once(' ')?;
    let (user, group) = owner.split_once(':')?;
    Some((u32::from_str_radix(mode, 8).ok()?, user.parse().ok()?, group.parse().ok()?))
}

fn is_kernel_setting(name: &str) -> bool {
    !name.starts_with('/') || name.starts_with("/proc/") || name.starts_with("/sys/")
}

impl TreeSettings {
    pub(crate) fn new(root: PathBuf, is_running: bool) -> Self {
        Self { root, is_running }
    }

    fn resolve(&self, name: &str) -> Result<PathBuf, SettingError> {
        files::resolve_in_root(&self.root, Path::new(name)).map_err(|error| live_error(error.kind(), &error))
    }
}

impl LiveSettings for TreeSettings {
    fn read(&self, name: &str) -> Result<Option<String>, SettingError> {
        if is_kernel_setting(name) {
            return if self.is_running { Kernel.read(name) } else { Ok(None) };
        }
        let metadata = fs::symlink_metadata(self.resolve(name)?).ok();
        Ok(metadata.map(|metadata| format_value(metadata.mode() & 0o7777, (metadata.uid(), metadata.gid()))))
    }

    fn write(&self, name: &str, value: Option<&str>) -> Result<(), SettingError> {
        if is_kernel_setting(name) {
            return if self.is_running { Kernel.write(name, value) } else { Ok(()) };
        }

        let Some((mode, user, group)) = value.and_then(parse_value) else { return Ok(()) };
        let path = self.resolve(name)?;
        let metadata = fs::symlink_metadata(&path);
        let has_owner = metadata.is_ok_and(|metadata| (metadata.uid(), metadata.gid()) == (user, group));

        // chown clears the setuid bit, so the mode is set last.
        let chown_result = if has_owner { Ok(()) } else { chown(&path, Some(user), Some(group)) };
        let chmod_result =
            chown_result.and_then(|()| fs::set_permissions(&path, Permissions::from_mode(mode)));
        chmod_result.map_err(|error| live_error(Fault::kind(&error), &format!("changing {name}: {error}")))
    }

    fn reload(&self, files: &[PathBuf]) -> Result<(), SettingError> {
        if !self.is_running {
            return Ok(());
        }
        Kernel.reload(files)?;
        if files.iter().any(|file| file.starts_with("/etc/ssh")) { reload_sshd() } else { Ok(()) }
    }
}

/// Tests the configuration with `sshd -t` before reloading: an invalid one would lock out all users.
fn reload_sshd() -> Result<(), SettingError> {
    if Path::new("/run/openrc/started/sshd").exists() {
        let mut programs = hardening::sshd::PAM_BUILDS.into_iter();
        let program = programs.find(|path| Path::new(path).exists()).unwrap_or("/usr/sbin/sshd");
        run_command(Command::new(program).arg("-t"))?;
        return run_command(Command::new("rc-service").args(["sshd", "reload"]));
    }
    for unit in ["ssh.service", "sshd.service"] {
        if Kernel.read(&format!("service {unit}"))?.is_some() {
            run_command(Command::new("/usr/sbin/sshd").arg("-t"))?;
            return run_command(Command::new("systemctl").args(["reload", unit]));
        }
    }

    Ok(())
}

fn run_command(command: &mut Command) -> Result<(), SettingError> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = process::run(command, &RunOptions::with_timeout(Duration::from_mins(1)));
    let output = output.map_err(|error| live_error(FaultKind::Unavailable, &error))?;
    if output.exit == ProcessExit::Code(0) {
        return Ok(());
    }

    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(live_error(
        FaultKind::Unavailable,
        &format!("{name}: {}", stderr.lines().next().unwrap_or("it failed")),
    ))
}

fn live_error(kind: FaultKind, reason: &dyn std::fmt::Display) -> SettingError {
    SettingError { kind, message: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_and_restores_a_directory_mode_in_place() {
        let tree = tempfile::tempdir().unwrap();
        fs::create_dir(tree.path().join("d")).unwrap();
        fs::set_permissions(tree.path().join("d"), Permissions::from_mode(0o2775)).unwrap();

        let settings = TreeSettings::new(tree.path().to_owned(), false);
        let original_value = settings.read("/d").unwrap().unwrap();
        assert!(original_value.starts_with("2775 "));

        let stricter_value = original_value.replace("2775", "0700");
        settings.write("/d", Some(&stricter_value)).unwrap();
        assert_eq!(settings.read("/d").unwrap(), Some(stricter_value));
        settings.write("/d", Some(&original_value)).unwrap();
        assert_eq!(settings.read("/d").unwrap(), Some(original_value));
        assert_eq!(settings.read("/none").unwrap(), None);
    }
}
