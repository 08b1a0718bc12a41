//! The ways in which an account becomes root: sudo, doas and su.

use std::collections::BTreeSet;

use conf::accounts::ShadowEntry;
use conf::sudoers::{Caller, Grant, Include, Password, Sudoers};
use hardening::Files;

use super::host::{Account, Host};
use super::{Confidence, pam};

const SUDOERS_PATHS: [&str; 2] = ["/etc/sudoers", "/usr/etc/sudoers"];
/// The groups to which distributions give sudo.
const ADMINISTRATOR_GROUPS: [&str; 3] = ["sudo", "wheel", "admin"];
const FIRST_USER_ID: u32 = 1000;

/// An account's ability to get a root shell.
#[derive(Clone, Copy, Debug)]
pub(super) struct Privilege {
    pub(super) confidence: Confidence,
    pub(super) needs_terminal: bool,
}

/// Reads the sudoers policy, without the files that sudo ignores because of their name, owner or mode.
/// Returns `None` if the main file exists, but this process cannot read it.
pub(super) fn read_sudoers(host: &Host) -> Option<Sudoers> {
    let read_policy_file = |path: String| {
        let stat = host.tree.stat(&path)?;
        let is_safe = stat.user == 0 && stat.mode & 0o002 == 0 && (stat.mode & 0o020 == 0 || stat.group == 0);
        let file_text = host.read_text(&path).filter(|_| is_safe || !host.has_real_owners())?;
        Some((path, file_text))
    };
    let (path, sudoers_text) = match SUDOERS_PATHS.into_iter().find(|path| host.tree.exists(path)) {
        Some(path) => {
            host.read_text(path)?;
            read_policy_file(path.to_owned()).unwrap_or_default()
        }
        None if host.has_programs() => return Some(Sudoers::default()),
        // A tree without programs is only an overlay of configuration files, so assume the usual policy below it.
        None => (String::new(), "%sudo, %wheel, %admin ALL=(ALL) ALL\n@includedir /etc/sudoers.d".to_owned()),
    };

    let short_name = host.hostname.as_deref().and_then(|name| name.split('.').next()).unwrap_or_default();
    Some(Sudoers::parse(&path, &sudoers_text, &mut |include| match include {
        Include::File(path) => read_policy_file(path.replace("%h", short_name)).into_iter().collect(),
        Include::Directory(path) => {
            let names = host
                .tree
                .list_directory(path)
                .into_iter()
                .filter(|name| !name.contains('.') && !name.ends_with('~'));
            names.filter_map(|name| read_policy_file(format!("{path}/{name}"))).collect()
        }
    }))
}

/// Returns the account's most reliable method to become root. Adds a grant that it cannot use to
/// `rejections`.
pub(super) fn find_privilege(
    host: &Host,
    account: &Account,
    should_count_su: bool,
    rejections: &mut BTreeSet<String>,
) -> Option<Privilege> {
    if account.user.uid == 0 {
        return Some(Privilege { confidence: Confidence::Certain, needs_terminal: false });
    }

    let root_password =
        || host.accounts().find(|root| root.user.uid == 0).and_then(|root| host.password_confidence(&root));
    let granted_privilege = sudo_or_doas_grant(host, account).and_then(|(grant, confidence)| {
        let password_confidence = match grant.password {
            Password::None => Some(Confidence::Certain),
            Password::Own if account.shadow_entry.is_some_and(ShadowEntry::has_empty_password) => {
                if pam::accepts_empty_password(host) {
                    Some(Confidence::Certain)
                } else {
                    None
                }
            }
            Password::Own => host.password_confidence(account),
            Password::Root => root_password(),
        };

        if password_confidence.is_none() {
            rejections.insert(format!(
                "{}: sudo or doas would ask for a password that is not set",
                account.user.name
            ));
        }

        Some(Privilege {
            confidence: password_confidence?.min(confidence),
            needs_terminal: grant.needs_terminal,
        })
    });

    granted_privilege.or_else(|| {
        root_password().filter(|_| account.user.uid >= FIRST_USER_ID && may_run_su(host, account))?;
        let confidence = if should_count_su { Confidence::Unverified } else { Confidence::Doubtful };
        Some(Privilege { confidence, needs_terminal: false })
    })
}

/// Returns the rights that sudoers or doas.conf give to an account.
pub(super) fn sudo_or_doas_grant(host: &Host, account: &Account) -> Option<(Grant, Confidence)> {
    sudo_grant(host, account).or_else(|| Some((doas_grant(host, account)?, Confidence::Certain)))
}

fn sudo_grant(host: &Host, account: &Account) -> Option<(Grant, Confidence)> {
    if !may_run(host, account, "sudo") {
        return None;
    }

    let Some(sudoers) = &host.sudoers else {
        let grant = Grant { password: Password::None, needs_terminal: false };
        return if ADMINISTRATOR_GROUPS.iter().any(|group| account.is_in_group(group)) {
            Some((grant, Confidence::Unverified))
        } else {
            None
        };
    };

    let user = account.user;
    let caller = Caller {
        name: &user.name,
        id: user.uid,
        groups: &account.groups,
        host: host.hostname.as_deref(),
        now: &host.now,
        should_match_unresolved: false,
    };

    let certain_grant = sudoers.root_access(&caller).map(|grant| (grant, Confidence::Certain));
    certain_grant.or_else(|| {
        Some((
            sudoers.root_access(&Caller { should_match_unresolved: true, ..caller })?,
            Confidence::Doubtful,
        ))
    })
}

/// Returns the account's grant in doas.conf(5): the last matching rule without `cmd` decides.
fn doas_grant(host: &Host, account: &Account) -> Option<Grant> {
    let paths = ["/etc/doas.conf", "/etc/doas.d/*.conf"].iter().flat_map(|pattern| host.tree.glob(pattern));
    let doas_config = paths.filter_map(|path| host.read_text(&path)).collect::<Vec<_>>().join("\n");
    let rules = doas_config
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().split_whitespace().collect::<Vec<_>>());
    let rule = rules.rev().find(|tokens| {
        let (rule, target) =
            tokens.split_at(tokens.iter().position(|word| *word == "as").unwrap_or(tokens.len()));
        let is_caller = |name: &&str| {
            name.strip_prefix(':').map_or(*name == account.user.name, |group| account.is_in_group(group))
        };
        rule.last().is_some_and(is_caller) && matches!(target, [] | ["as", "root"]) && !rule.contains(&"cmd")
    })?;

    let password = if rule.contains(&"nopass") { Password::None } else { Password::Own };
    if rule[0] != "permit" || !may_run(host, account, "doas") {
        return None;
    }
    Some(Grant { password, needs_terminal: false })
}

fn may_run_su(host: &Host, account: &Account) -> bool {
    let pam_stack = host.read_text("/etc/pam.d/su").unwrap_or_default();
    let is_restriction = |line: &&str| {
        line.starts_with("auth")
            // `required` or `requisite`
            && line.contains("requi")
            && line.contains("pam_wheel.so")
            && !line.contains("deny")
    };

    let is_member = |line: &str| match line.split_whitespace().find_map(|word| word.strip_prefix("group=")) {
        Some(group) => account.is_in_group(group),
        None => account.is_in_group("wheel") || account.is_in_group("root"),
    };
    may_run(host, account, "su") && pam_stack.lines().filter(is_restriction).all(is_member)
}

fn may_run(host: &Host, account: &Account, program: &str) -> bool {
    let is_runnable = |directory: &&str| {
        let path = format!("{directory}/{program}");
        host.tree.stat(&path).is_some_and(|stat| stat.mode & 0o4000 != 0 || !host.has_real_owners())
            && host.permits(account, &path, 0o1)
    };
    !host.has_programs() || ["/usr/bin", "/bin", "/usr/local/bin"].iter().any(is_runnable)
}
