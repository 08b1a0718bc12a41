//! What several rules ask for, found out once.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use conf::accounts::{self, Group, ShadowEntry, User};
use conf::os_release::OsRelease;
use conf::sshd::Directive;
use hardening::Files;
use hardening::kernel::Parameters;

use crate::rules::Access;
use crate::system::System;

/// An operating system, and what is known of it.
pub(crate) struct Facts<'a> {
    pub(crate) system: &'a System,
    /// When it is judged.
    pub(crate) now: SystemTime,
    /// The file rules of the profile, selected or not: a new file must not break them.
    pub(crate) file_rules: Vec<Access>,
    accounts: OnceCell<Result<Known, String>>,
    sshd: OnceCell<Option<Result<Sshd, String>>>,
    sysctl: OnceCell<Result<Parameters, String>>,
    packages: OnceCell<Result<Option<BTreeMap<String, String>>, String>>,
    modules: OnceCell<Result<Option<BTreeSet<String>>, String>>,
    units: OnceCell<BTreeMap<String, String>>,
}

/// Who has an account.
#[derive(Debug, Default)]
pub(crate) struct Known {
    pub(crate) users: Vec<User>,
    pub(crate) groups: Vec<Group>,
    /// Their passwords; `None` if there is no `/etc/shadow`.
    pub(crate) secrets: Option<Vec<ShadowEntry>>,
}

/// The SSH daemon.
pub(crate) struct Sshd {
    pub(crate) lines: Vec<Directive>,
    pub(crate) version: Option<(u32, u32)>,
}

const SSHD: [&str; 3] = ["/usr/sbin/sshd", "/usr/local/sbin/sshd", "/usr/bin/sshd"];

/// Where dpkg, apk and rpm say what is installed; images without a package manager have a list, or a
/// file for each package.
const DATABASES: [&str; 11] = [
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
            units: OnceCell::new(),
        }
    }

    pub(crate) fn accounts(&self) -> Result<&Known, String> {
        let known = self.accounts.get_or_init(|| {
            let text = |path| Ok::<_, String>(self.system.text(path)?.unwrap_or_default());
            Ok(Known {
                users: accounts::parse_passwd(&text("/etc/passwd")?),
                groups: accounts::parse_group(&text("/etc/group")?),
                secrets: self.system.text("/etc/shadow")?.map(|text| accounts::parse_shadow(&text)),
            })
        });
        known.as_ref().map_err(Clone::clone)
    }

    /// Whether nobody but root unpacked the tree: then its owners are whoever did.
    pub(crate) fn has_owners(&self) -> bool {
        let owner = |path| self.system.find(path).map(|(_, node)| node.owner.0);
        let first = owner("/etc");
        first.is_none_or(|user| user == 0) || owner("/usr").is_none_or(|user| Some(user) != first)
    }

    /// The SSH daemon; `None` if there is none.
    pub(crate) fn sshd(&self) -> Option<Result<&Sshd, String>> {
        let found = self.sshd.get_or_init(|| {
            let program = SSHD.iter().find(|path| self.system.exists(path))?;
            Some(self.read_sshd(program))
        });
        found.as_ref().map(|found| found.as_ref().map_err(Clone::clone))
    }

    fn read_sshd(&self, program: &str) -> Result<Sshd, String> {
        let lines = hardening::sshd::read(self.system)?;
        Ok(Sshd { lines, version: version_of(&self.system.bytes(program)?.unwrap_or_default()) })
    }

    pub(crate) fn sysctl(&self) -> Result<&Parameters, String> {
        self.sysctl.get_or_init(|| Parameters::read(self.system)).as_ref().map_err(Clone::clone)
    }

    /// Installed packages of the distribution with their versions; `None` if its database is none
    /// that is read here.
    pub(crate) fn packages(&self) -> Result<Option<&BTreeMap<String, String>>, String> {
        let found = self.packages.get_or_init(|| {
            let (mut seen, mut all) = (BTreeSet::new(), BTreeMap::new());
            for path in DATABASES.iter().flat_map(|pattern| self.system.glob(pattern)) {
                let bytes = |path: &str| Ok::<_, String>(self.system.bytes(path)?.unwrap_or_default());
                // Folders of databases are links to each other.
                if self.system.find(&path).is_some_and(|(place, _)| seen.insert(place)) {
                    let log = bytes(&format!("{path}-wal"))?;
                    let told = image_packages::scan_file_with_wal(&path[1..], &bytes(&path)?, &log);
                    if let Some(unread) = told.unread.first() {
                        return Err(format!("{path}: {}", unread.why));
                    }
                    all.extend(told.packages.into_iter().map(|package| (package.name, package.version)));
                }
            }
            Ok((!seen.is_empty()).then_some(all))
        });
        found.as_ref().map(Option::as_ref).map_err(Clone::clone)
    }

    /// The modules that the installed kernels have, with `_` in their names; `None` if there is no kernel.
    pub(crate) fn modules(&self) -> Result<Option<&BTreeSet<String>>, String> {
        let found = self.modules.get_or_init(|| {
            let kernels = self.system.glob("/lib/modules/*/modules.dep");
            let mut all = BTreeSet::new();
            for path in &kernels {
                let text = self.system.text(path)?.unwrap_or_default();
                // `kernel/fs/udf/udf.ko.xz: kernel/lib/crc-itu-t.ko.xz`
                let names = text.lines().filter_map(|line| {
                    let path = line.split(':').next()?;
                    Some(path.rsplit('/').next()?.split_once(".ko")?.0.replace('-', "_"))
                });
                all.extend(names);
            }
            Ok((!kernels.is_empty()).then_some(all))
        });
        found.as_ref().map(Option::as_ref).map_err(Clone::clone)
    }

    /// The link by which another unit wants this one started, in one of the folders of units.
    pub(crate) fn wanted(&self, unit: &str, folders: &[&str]) -> Option<&String> {
        let found = self.units.get_or_init(|| {
            let mut links = BTreeMap::new();
            for folder in folders {
                let others = self.system.list_directory(folder);
                for other in
                    others.iter().filter(|name| [".wants", ".requires"].iter().any(|end| name.ends_with(end)))
                {
                    let by = format!("{folder}/{other}");
                    for unit in self.system.list_directory(&by) {
                        let link = format!("{by}/{unit}");
                        links.entry(unit).or_insert(link);
                    }
                }
            }
            links
        });
        found.get(unit)
    }

    pub(crate) fn release(&self) -> Result<Option<OsRelease>, String> {
        Ok(self.system.text("/etc/os-release")?.map(|text| OsRelease::parse(&text)))
    }
}

/// The version a program of OpenSSH holds, as in `OpenSSH_9.2p1`.
fn version_of(program: &[u8]) -> Option<(u32, u32)> {
    const MARK: &[u8] = b"OpenSSH_";
    let mut rest = program;
    while let Some(at) = rest.iter().position(|byte| *byte == b'O') {
        rest = &rest[at..];
        if let Some(said) = rest.strip_prefix(MARK) {
            let said: String = said.iter().take(8).map(|byte| char::from(*byte)).collect();
            let mut numbers = said.split(|sign: char| !sign.is_ascii_digit()).map(str::parse);
            if let (Some(Ok(major)), Some(Ok(minor))) = (numbers.next(), numbers.next()) {
                return Some((major, minor));
            }
        }
        rest = &rest[1..];
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_daemon_says_its_version_itself() {
        assert_eq!(version_of(b"\x7fELF O OpenSSH_ OpenSSH_9.2p1 Debian"), Some((9, 2)));
        assert_eq!(version_of(b"\x7fELF"), None);
    }
}
