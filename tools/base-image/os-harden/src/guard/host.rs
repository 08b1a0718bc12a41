//! The accounts of a system, and their access to its files.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use conf::accounts::{self, Expiry, Group, ShadowEntry, User};
use conf::os_release::{Family, OsRelease};
use conf::sshd::Directive;
use conf::sudoers::Sudoers;
use hardening::Files;

use super::{Confidence, pam, privilege};
use crate::staged::{StagedSystem, Stat};

const RESTRICTED_SHELLS: [&str; 6] =
    ["git-shell", "rbash", "rssh", "scponly", "sftp-server", "mysecureshell"];

/// A snapshot of a system's login configuration. Unreadable files count as missing.
pub(super) struct Host<'a> {
    pub(super) tree: &'a StagedSystem,
    pub(super) sshd_config: Vec<Directive>,
    pub(super) users: Vec<User>,
    groups: Vec<Group>,
    shadow_entries: Vec<ShadowEntry>,
    /// `None` if `/etc/sudoers` cannot be read.
    pub(super) sudoers: Option<Sudoers>,
    /// The host name that sudo uses.
    pub(super) hostname: Option<String>,
    /// The current time, as `YYYYMMDDHHMMSS` in UTC.
    pub(super) now: String,
    days_since_epoch: i64,
}

/// A local user with groups and shadow entry.
pub(super) struct Account<'a> {
    pub(super) user: &'a User,
    /// Name and ID of each group.
    pub(super) groups: Vec<(String, u32)>,
    pub(super) shadow_entry: Option<&'a ShadowEntry>,
    pub(super) expiry: Expiry,
}

impl Account<'_> {
    pub(super) fn has_password(&self) -> bool {
        let in_passwd = || self.user.password.len() > 1 && !self.user.password.starts_with(['!', '*']);
        self.shadow_entry
            .map_or_else(in_passwd, |entry| entry.allows_password_login() && !entry.has_empty_password())
    }

    pub(super) fn is_locked(&self) -> bool {
        self.shadow_entry.map_or_else(|| self.user.password.starts_with('!'), ShadowEntry::is_locked)
    }

    pub(super) fn is_in_group(&self, group: &str) -> bool {
        self.groups.iter().any(|(name, _)| name == group)
    }
}

impl<'a> Host<'a> {
    pub(super) fn read(tree: &'a StagedSystem, now: SystemTime) -> Self {
        let read_text = |path| tree.read_text(path).ok().flatten().unwrap_or_default();
        let name = if tree.is_running() {
            cli::host_name(None).unwrap_or_default()
        } else {
            read_text("/etc/hostname")
        };

        let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut host = Self {
            tree,
            sshd_config: hardening::sshd::read_directives(tree).unwrap_or_default(),
            users: accounts::parse_passwd(&read_text("/etc/passwd")),
            groups: accounts::parse_group(&read_text("/etc/group")),
            shadow_entries: accounts::parse_shadow(&read_text("/etc/shadow")),
            sudoers: None,
            hostname: None,
            now: cli::rfc3339(now).to_string().chars().filter(char::is_ascii_digit).take(14).collect(),
            days_since_epoch: i64::try_from(seconds / 86400).unwrap_or(i64::MAX),
        };

        let name = name.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'));
        host.hostname = name.map(|name| host.name_for_sudo(name));
        host.sudoers = privilege::read_sudoers(&host);
        host
    }

    pub(super) fn read_text(&self, path: &str) -> Option<String> {
        self.tree.read_text(path).ok().flatten()
    }

    pub(super) fn accounts(&self) -> impl Iterator<Item = Account<'_>> {
        self.users.iter().map(|user| {
            let groups = self
                .groups
                .iter()
                .filter(|group| group.gid == user.gid || group.members.contains(&user.name));
            let shadow_entry = self.shadow_entries.iter().find(|shadow_entry| shadow_entry.name == user.name);
            Account {
                user,
                groups: groups.map(|group| (group.name.clone(), group.gid)).collect(),
                shadow_entry,
                expiry: shadow_entry.map_or(Expiry::Valid, |entry| entry.expiry(self.days_since_epoch)),
            }
        })
    }

    /// Returns the confidence that the account can answer a password prompt, or `None` if it cannot.
    pub(super) fn password_confidence(&self, account: &Account) -> Option<Confidence> {
        if account.has_password() {
            if account.expiry == Expiry::Inactive { None } else { Some(Confidence::Certain) }
        } else {
            if account.user.uid >= 1000 && pam::has_remote_passwords(self) {
                Some(Confidence::Doubtful)
            } else {
                None
            }
        }
    }

    /// Whether the tree has programs at all, and is more than an overlay of configuration files.
    pub(super) fn has_programs(&self) -> bool {
        self.tree.exists("/bin/sh") || self.tree.exists("/usr/bin/sh")
    }

    /// Whether file owners are meaningful. They are not in a tree that an unprivileged user unpacked.
    pub(super) fn has_real_owners(&self) -> bool {
        self.tree.stat("/etc").is_none_or(|stat| stat.user == 0)
    }

    pub(super) fn has_working_shell(&self, account: &Account) -> bool {
        let shell = if account.user.shell.is_empty() { "/bin/sh" } else { &account.user.shell };
        account.user.has_shell()
            && !RESTRICTED_SHELLS.contains(&shell.rsplit('/').next().unwrap_or(shell))
            && (!self.has_programs() || self.permits(account, shell, 0o1))
    }

    /// Whether an account can reach a file and has `permission` on it: 4 to read, 1 to execute.
    pub(super) fn permits(&self, account: &Account, path: &str, permission: u32) -> bool {
        let Some(resolved_path) = self.tree.resolve(path) else { return false };
        let allows = |path: &str, permission: u32| {
            self.tree.stat(path).is_some_and(|stat| {
                let is_member =
                    stat.group == account.user.gid || account.groups.iter().any(|(_, id)| *id == stat.group);
                let granted_bits = if stat.user == account.user.uid {
                    stat.mode >> 6
                } else if is_member {
                    stat.mode >> 3
                } else {
                    stat.mode
                };
                granted_bits & permission != 0
            })
        };
        account.user.uid == 0
            || !self.has_real_owners()
            || (allows(path, permission)
                && parents(path).chain(parents(&resolved_path)).all(|parent| allows(parent, 0o1)))
    }

    /// Returns the file or directory for which `StrictModes` rejects a path: from the file up to the home,
    /// each must belong to the user or root, and not be group- or world-writable (`safe_path` in OpenSSH).
    pub(super) fn strict_modes_violation(&self, user: &User, path: &str) -> Option<String> {
        if !self.has_real_owners() {
            return None;
        }

        let path = self.tree.resolve(path)?;
        let home = self.tree.resolve(&user.home);
        let is_safe = |stat: Stat| {
            [0, user.uid].contains(&stat.user)
                && stat.mode & 0o002 == 0
                && (stat.mode & 0o020 == 0 || self.is_private_group(user, stat.group))
        };
        for ancestor in [path.as_str()].into_iter().chain(parents(&path)) {
            if !self.tree.stat(ancestor).is_none_or(is_safe) {
                return Some(ancestor.to_owned());
            }
            if home.as_deref() == Some(ancestor) {
                break;
            }
        }

        None
    }

    /// Whether the user is the group's only member, on Debian. Its sshd accepts write access for such a
    /// group.
    fn is_private_group(&self, user: &User, id: u32) -> bool {
        let primary_members = self.users.iter().filter(|member| member.gid == id).map(|member| &member.name);
        let listed_members =
            self.groups.iter().filter(|group| group.gid == id).flat_map(|group| &group.members);
        let members: BTreeSet<_> = primary_members.chain(listed_members).collect();
        members == BTreeSet::from([&user.name]) && self.is_debian()
    }

    fn is_debian(&self) -> bool {
        self.read_text("/etc/os-release")
            .is_some_and(|text| OsRelease::parse(&text).family() == Family::Debian)
    }

    /// Returns the host name that sudo matches. Debian's sudo has `fqdn` on, so it uses the first name on the
    /// host's line in `/etc/hosts`.
    fn name_for_sudo(&self, name: &str) -> String {
        let hosts = self.read_text("/etc/hosts").filter(|_| self.is_debian()).unwrap_or_default();
        let mut lines =
            hosts.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace().skip(1));
        let names = lines.find(|names| names.clone().any(|alias| alias == name));
        names.and_then(|mut names| names.next()).unwrap_or(name).to_owned()
    }

    pub(super) fn group_name(&self, id: u32) -> Option<&str> {
        self.groups.iter().find(|group| group.gid == id).map(|group| group.name.as_str())
    }
}

/// Returns the ancestors of a path without the root, whose mode in a tree is that of a build directory.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    Path::new(path).ancestors().skip(1).filter_map(Path::to_str).filter(|parent| parent.len() > 1)
}
