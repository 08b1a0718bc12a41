//! Keeps remedies from taking a file away from the users and services that depend on it.

use std::collections::BTreeSet;

use hardening::{Files, is_within};

use crate::facts::Facts;
use crate::rules::AccessRule;
use crate::system::{Node, NodeKind};

/// The directories with secrets that services may read under accounts of their own.
const SERVICE_DIRECTORIES: [&str; 5] =
    ["/etc/kubernetes", "/etc/rancher", "/etc/ssl/private", "/var/lib/etcd", "/var/lib/kubelet"];

/// The new mode of a file, and its owner and group if they are set.
pub(super) struct AccessChange {
    pub(super) mode: u32,
    pub(super) owner: Option<String>,
    pub(super) group: Option<String>,
}

impl AccessChange {
    /// Explains why the change must be left to a person. `path` resolves to `resolved`.
    pub(super) fn blocker(
        &self,
        rule: &AccessRule,
        path: &str,
        resolved: &str,
        node: &Node,
        facts: &Facts,
    ) -> Option<String> {
        if !facts.has_real_owners() {
            return None;
        }

        let accounts = facts.accounts().ok()?;
        // Root never loses access, so these return no name for ID 0.
        let user = |id| accounts.users.iter().find(|user| user.uid == id && id != 0).map(|user| &user.name);
        let group =
            |id| accounts.groups.iter().find(|group| group.gid == id && id != 0).map(|group| &group.name);

        if rule.owner.is_none()
            && let Some(reason) = home_blocker(path, resolved, node, facts)
        {
            return Some(reason);
        }

        // Services may depend on a file that the rule lets everyone read, or that is in one of their directories. Any
        // other file is a secret for root alone. And nobody loses a file that stays readable by everyone.
        let may_have_readers =
            rule.mode & 0o004 != 0 || SERVICE_DIRECTORIES.iter().any(|directory| is_within(path, directory));
        if !may_have_readers || self.mode & 0o004 != 0 {
            return None;
        }

        // Three may lose access: an owner who is replaced, a group that is replaced or loses its bits, and the owner or
        // group of a file inside a directory that others can no longer search.
        let owner = user(node.owner.0).filter(|name| self.owner.as_ref().is_some_and(|owner| owner != *name));
        let keeps_group = self.group.is_none() && self.mode & 0o050 != 0;
        let own_group = group(node.owner.1).filter(|_| node.mode & 0o050 != 0 && !keeps_group);
        let inner_reader = || {
            let closes_directory =
                matches!(node.kind, NodeKind::Directory) && node.mode & 0o001 != 0 && self.mode & 0o001 == 0;
            let names = facts
                .system
                .list_directory(resolved)
                .into_iter()
                .filter(|_| closes_directory && rule.owner.is_some());
            names.filter_map(|name| facts.system.find(&format!("{resolved}/{name}"))).find_map(|(_, file)| {
                let new_group = self.group.as_ref().or(group(node.owner.1));
                user(file.owner.0)
                    .or(group(file.owner.1).filter(|name| file.mode & 0o040 != 0 && Some(*name) != new_group))
            })
        };
        let reader = owner.or(own_group).or_else(inner_reader)?;
        Some(format!("{reader} would lose access: change it by hand once nothing needs that"))
    }
}

/// Explains why a file in a user's home must not be restricted: it belongs to another account.
fn home_blocker(path: &str, resolved: &str, node: &Node, facts: &Facts) -> Option<String> {
    let users = &facts.accounts().ok()?.users;
    let mut home_users = users.iter().filter(|user| user.home != "/" && is_within(path, &user.home));
    let user = home_users.clone().find(|user| user.uid != 0)?;

    if home_users.any(|user| user.uid == node.owner.0) {
        None
    } else if !is_within(resolved, &facts.system.resolve(&user.home)?) {
        Some(format!("{path} is a link to a file that {} does not own", user.name))
    } else {
        // sshd and kubectl read these with the rights of the user.
        if path.ends_with("/.ssh") || path.ends_with("/.kube/config") {
            Some(format!("{} does not own it and would lose access: chown it first", user.name))
        } else {
            None
        }
    }
}

/// Returns the content of a new file. A list of those who may schedule jobs starts with the users who have some.
pub(super) fn initial_content(path: &str, facts: &Facts) -> Result<String, String> {
    let spools: &[&str] = match path {
        "/etc/cron.allow" => &["/var/spool/cron/crontabs", "/var/spool/cron/tabs", "/var/spool/cron"],
        "/etc/at.allow" => &["/var/spool/cron/atjobs", "/var/spool/atjobs", "/var/spool/at"],
        _ => return Ok(String::new()),
    };

    let users = &facts.accounts()?.users;
    let denied = facts.system.read_text(&path.replace(".allow", ".deny"))?.unwrap_or_default();
    let jobs = spools.iter().flat_map(|spool| facts.system.glob(&format!("{spool}/*")));
    let owners = jobs.filter_map(|job| {
        let (_, node) = facts.system.find(&job).filter(|(_, node)| matches!(node.kind, NodeKind::File(_)))?;
        let name = job.rsplit('/').next().filter(|name| !name.starts_with('.'))?;
        // A crontab has the name of its user, and a job of at has its owner.
        users
            .iter()
            .find(|user| if path == "/etc/at.allow" { user.uid == node.owner.0 } else { user.name == name })
    });

    let names: BTreeSet<_> = owners.filter(|user| user.uid != 0).map(|user| user.name.as_str()).collect();
    Ok(names
        .into_iter()
        .filter(|name| !denied.lines().any(|line| line.trim() == *name))
        .flat_map(|name| [name, "\n"])
        .collect())
}
