//! Data about the audited system that several rules need, read on first use and cached.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use conf::accounts::{self, Group, ShadowEntry, User};
use conf::os_release::OsRelease;
use hardening::kernel::SysctlParameters;
use hardening::{Files, init, sshd};

use crate::rules::AccessRule;
use crate::system::System;

/// The audited system, with its parsed configuration cached.
pub(crate) struct Facts<'a> {
    pub(crate) system: &'a System,
    /// The time of the audit, for end-of-life checks.
    pub(crate) now: SystemTime,
    /// The file rules of the profile, selected or not: a new file must not break them.
    pub(crate) file_rules: Vec<AccessRule>,
    accounts: OnceCell<Result<AccountDatabase, String>>,
    sshd: OnceCell<Option<Result<Sshd, String>>>,
    sysctl: OnceCell<Result<SysctlParameters, String>>,
    packages: OnceCell<Result<Option<BTreeMap<String, String>>, String>>,
    modules: OnceCell<Result<Option<BTreeSet<String>>, String>>,
    unit_links: OnceCell<BTreeMap<String, String>>,
}

/// The contents of `/etc/passwd`, `/etc/group` and `/etc/shadow`.
#[derive(Debug, Default)]
pub(crate) struct AccountDatabase {
    pub(crate) users: Vec<User>,
    pub(crate) groups: Vec<Group>,
    /// The password entries; `None` if there is no `/etc/shadow`.
    pub(crate) shadow_entries: Option<Vec<ShadowEntry>>,
}

/// The configuration and OpenSSH version of the SSH daemon.
pub(crate) struct Sshd {
    pub(crate) config: sshd::Config,
    pub(crate) version: Option<(u32, u32)>,
}

const SSHD_PATHS: [&str; 3] = ["/usr/sbin/sshd", "/usr/local/sbin/sshd", "/usr/bin/sshd"];

/// The package databases of dpkg, apk and rpm, and the package lists of images without a package manager.
const PACKAGE_DATABASES: [&str; 11] = [
    "/var/lib/dpkg/status",
    "/var/lib/dpkg/status.d/*",
    "/lib/apk/db/installed",
    "/usr/lib/apk/db/installed",
    "/var/lib/rpm/Packages*",
    "/var/lib/rpm/rpmdb.sqlite",
    "/usr/lib/sysimage/rpm/Packages*",
    "/usr/lib/sysimage/rpm/rpmdb.sqlite",
    "/usr/share/rpm/Packages*",
    "/usr/share/rpm/rpmdb.sqlite",
    "/var/lib/rpmmanifest/container-manifest-2",
];

impl<'a> Facts<'a> {
    pub(crate) fn new(system: &'a System, now: SystemTime) -> Self {
        Self {
            system,
            now,
            file_rules: Vec::new(),
            accounts: OnceCell::new(),
            sshd: OnceCell::new(),
            sysctl: OnceCell::new(),
            packages: OnceCell::new(),
            modules: OnceCell::new(),
            unit_links: OnceCell::new(),
        }
    }

    pub(crate) fn accounts(&self) -> Result<&AccountDatabase, String> {
        let cached_accounts = self.accounts.get_or_init(|| {
            let read_text = |path| Ok::<_, String>(self.system.read_text(path)?.unwrap_or_default());
            Ok(AccountDatabase {
                users: accounts::parse_passwd(&read_text("/etc/passwd")?),
                groups: accounts::parse_group(&read_text("/etc/group")?),
                shadow_entries: self
                    .system
                    .read_text("/etc/shadow")?
                    .map(|text| accounts::parse_shadow(&text)),
            })
        });
        cached_accounts.as_ref().map_err(Clone::clone)
    }

    /// Whether file owners are meaningful. In a tree that an unprivileged user unpacked, that user owns every
    /// file.
    pub(crate) fn has_real_owners(&self) -> bool {
        let owner = |path| self.system.find(path).map(|(_, node)| node.owner.0);
        let etc_owner = owner("/etc");
        etc_owner.is_none_or(|user| user == 0) || owner("/usr").is_none_or(|user| Some(user) != etc_owner)
    }

    /// Returns the SSH daemon's configuration, or `None` if sshd is not installed.
    pub(crate) fn sshd(&self) -> Option<Result<&Sshd, String>> {
        let cached_sshd = self.sshd.get_or_init(|| {
            let program = SSHD_PATHS.iter().chain(&sshd::PAM_BUILDS).find(|path| self.system.exists(path))?;
            Some(self.read_completely(|| self.read_sshd(program)))
        });
        cached_sshd.as_ref().map(|result| result.as_ref().map_err(Clone::clone))
    }

    fn read_sshd(&self, program: &str) -> Result<Sshd, String> {
        let config = sshd::Config::read(self.system)?;
        if !self.system.exists(&config.path) {
            return Err(format!("there is no {}, without which sshd does not start", config.path));
        }
        Ok(Sshd { config, version: openssh_version(&self.system.read_bytes(program)?.unwrap_or_default()) })
    }

    pub(crate) fn sysctl(&self) -> Result<&SysctlParameters, String> {
        let read_parameters = || self.read_completely(|| SysctlParameters::read(self.system));
        self.sysctl.get_or_init(read_parameters).as_ref().map_err(Clone::clone)
    }

    /// Fails if a reader needs an unreadable directory, so that a partial result is not cached as complete.
    fn read_completely<T>(&self, read: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
        let (result, access_error) = self.system.track_access(read);
        access_error.map_or(result, Err)
    }

    /// Returns the paths of the package databases. Their directories may be symlinks to each other; each file
    /// is listed once.
    pub(crate) fn package_databases(&self) -> Vec<String> {
        let mut resolved_paths = BTreeSet::new();
        let paths = PACKAGE_DATABASES.iter().flat_map(|pattern| self.system.glob(pattern));
        paths
            .filter(|path| self.system.resolve(path).is_some_and(|path| resolved_paths.insert(path)))
            .collect()
    }

    /// Returns the installed distribution packages with their versions, or `None` if there is no supported
    /// package database.
    pub(crate) fn packages(&self) -> Result<Option<&BTreeMap<String, String>>, String> {
        let cached_packages = self.packages.get_or_init(|| {
            let paths = self.package_databases();
            let mut versions = BTreeMap::new();
            for path in &paths {
                let read_bytes =
                    |path: &str| Ok::<_, String>(self.system.read_bytes(path)?.unwrap_or_default());
                let wal = read_bytes(&format!("{path}-wal"))?;
                let contents = image_packages::scan_file_with_wal(&path[1..], &read_bytes(path)?, &wal);
                if let Some(failure) = contents.unread.first() {
                    return Err(format!("{path}: {}", failure.why));
                }
                versions.extend(contents.packages.into_iter().map(|package| (package.name, package.version)));
            }

            Ok(if paths.is_empty() { None } else { Some(versions) })
        });
        cached_packages.as_ref().map(Option::as_ref).map_err(Clone::clone)
    }

    /// Returns the module names of all installed kernels, with `-` replaced by `_`, or `None` if no kernel is
    /// installed.
    pub(crate) fn modules(&self) -> Result<Option<&BTreeSet<String>>, String> {
        let cached_modules = self.modules.get_or_init(|| {
            let dependency_files = self.system.glob("/lib/modules/*/modules.dep");
            let mut modules = BTreeSet::new();
            for path in &dependency_files {
                let modules_dep = self.system.read_text(path)?.unwrap_or_default();
                // `kernel/fs/udf/udf.ko.xz: kernel/lib/crc-itu-t.ko.xz`
                let names = modules_dep.lines().filter_map(|line| {
                    let path = line.split(':').next()?;
                    Some(path.rsplit('/').next()?.split_once(".ko")?.0.replace('-', "_"))
                });
                modules.extend(names);
            }
            Ok(if dependency_files.is_empty() { None } else { Some(modules) })
        });
        cached_modules.as_ref().map(Option::as_ref).map_err(Clone::clone)
    }

    /// Returns the `.wants` or `.requires` link that enables a systemd unit.
    pub(crate) fn enabling_link(&self, unit: &str) -> Option<&String> {
        let cached_links = self.unit_links.get_or_init(|| {
            let mut links = BTreeMap::new();
            for directory in init::UNIT_DIRECTORIES {
                let entries = self.system.list_directory(directory);
                for entry in entries.iter().filter(|name| {
                    [".wants", ".requires", ".upholds"].iter().any(|suffix| name.ends_with(suffix))
                }) {
                    let links_dir = format!("{directory}/{entry}");
                    for unit in self.system.list_directory(&links_dir) {
                        let link = format!("{links_dir}/{unit}");
                        links.entry(unit).or_insert(link);
                    }
                }
            }

            links
        });
        cached_links.get(unit)
    }

    pub(crate) fn release(&self) -> Result<Option<OsRelease>, String> {
        init::os_release(self.system)
    }
}

/// Finds the major and minor version in an OpenSSH binary, from a string such as `OpenSSH_9.2p1`. The
/// binary also names older versions, whose bugs it works around.
fn openssh_version(binary: &[u8]) -> Option<(u32, u32)> {
    const VERSION_PREFIX: &[u8] = b"OpenSSH_";

    let mut unscanned_bytes = binary;
    let mut newest_version = None;
    while let Some(start) = unscanned_bytes.iter().position(|byte| *byte == b'O') {
        unscanned_bytes = &unscanned_bytes[start..];
        if let Some(version) = unscanned_bytes.strip_prefix(VERSION_PREFIX) {
            let version: String = version.iter().take(8).map(|byte| char::from(*byte)).collect();
            let mut numbers = version.split(|c: char| !c.is_ascii_digit()).map(str::parse);
            if let (Some(Ok(major)), Some(Ok(minor))) = (numbers.next(), numbers.next()) {
                newest_version = newest_version.max(Some((major, minor)));
            }
        }
        unscanned_bytes = &unscanned_bytes[1..];
    }

    newest_version
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_openssh_version_from_the_binary() {
        assert_eq!(openssh_version(b"\x7fELF O OpenSSH_ OpenSSH_7.4* OpenSSH_9.2p1 Debian"), Some((9, 2)));
        assert_eq!(openssh_version(b"\x7fELF"), None);
    }
}
