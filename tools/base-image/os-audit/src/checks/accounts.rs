//! Checks of users, groups and passwords.

use std::collections::BTreeMap;

use cluster_records::{Remedy, SettingSyntax};
use conf::accounts::User;
use hardening::settings::ConfigKey;
use records::Status;

use super::Outcome;
use crate::facts::{AccountDatabase, Facts};
use crate::rules::AccountCheck;

const PASSWD_PATH: &str = "/etc/passwd";
const GROUP_PATH: &str = "/etc/group";
const SHADOW_PATH: &str = "/etc/shadow";
const NOBODY: u32 = 65534;

pub(super) fn check(kind: AccountCheck, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let accounts = facts.accounts()?;
    if accounts.users.is_empty() {
        return Ok(vec![Outcome::not_applicable("there are no accounts")]);
    }

    let (file, violations): (&str, Vec<Outcome>) = match kind {
        AccountCheck::OnlyRootIsZero => {
            let extra_roots = accounts.users.iter().filter(|user| user.uid == 0 && user.name != "root");
            (
                PASSWD_PATH,
                extra_roots
                    .map(|user| user_violation(user).with_current(format!("{} is 0", user.name)))
                    .collect(),
            )
        }
        AccountCheck::OnlyRootGroupIsZero => {
            let extra_roots = accounts.groups.iter().filter(|group| group.gid == 0 && group.name != "root");
            (
                GROUP_PATH,
                extra_roots
                    .map(|group| {
                        violation_at(GROUP_PATH, group.line).with_current(format!("{} is 0", group.name))
                    })
                    .collect(),
            )
        }
        AccountCheck::NoEmptyPassword => return Ok(check_empty_passwords(accounts)),
        AccountCheck::Shadowed => {
            let unshadowed_users =
                accounts.users.iter().filter(|user| !matches!(user.password.as_str(), "x" | "*" | "!"));
            (
                PASSWD_PATH,
                unshadowed_users
                    .map(|user| user_violation(user).with_current(user.name.clone()).with_expected("x"))
                    .collect(),
            )
        }
        AccountCheck::UniqueIds => (
            PASSWD_PATH,
            find_duplicates(PASSWD_PATH, accounts.users.iter().map(|user| (user.uid.to_string(), user.line))),
        ),
        AccountCheck::UniqueGroupIds => (
            GROUP_PATH,
            find_duplicates(
                GROUP_PATH,
                accounts.groups.iter().map(|group| (group.gid.to_string(), group.line)),
            ),
        ),
        AccountCheck::UniqueNames => (
            PASSWD_PATH,
            find_duplicates(PASSWD_PATH, accounts.users.iter().map(|user| (user.name.clone(), user.line))),
        ),
        AccountCheck::UniqueGroupNames => (
            GROUP_PATH,
            find_duplicates(GROUP_PATH, accounts.groups.iter().map(|group| (group.name.clone(), group.line))),
        ),
        AccountCheck::GroupsExist => {
            let users_without_group = accounts
                .users
                .iter()
                .filter(|user| accounts.groups.iter().all(|group| group.gid != user.gid));
            (
                PASSWD_PATH,
                users_without_group
                    .map(|user| {
                        user_violation(user).with_current(format!("{}: group {}", user.name, user.gid))
                    })
                    .collect(),
            )
        }
        AccountCheck::ShadowGroupEmpty => {
            let Some(shadow_group) = accounts.groups.iter().find(|group| group.name == "shadow") else {
                return Ok(vec![Outcome::not_applicable("there is no group shadow")]);
            };
            let primary_members =
                accounts.users.iter().filter(|user| user.gid == shadow_group.gid).map(|user| &user.name);
            let members: Vec<_> = shadow_group.members.iter().chain(primary_members).cloned().collect();
            let violation = if members.is_empty() {
                None
            } else {
                Some(violation_at(GROUP_PATH, shadow_group.line).with_current(members.join(", ")))
            };
            (GROUP_PATH, violation.into_iter().collect())
        }
        AccountCheck::SystemWithoutShell => {
            let system_uids = 1..first_regular_uid(facts)?;
            let is_system = |user: &&User| system_uids.contains(&user.uid) && user.has_shell();
            let system_users = accounts.users.iter().filter(is_system);
            (
                PASSWD_PATH,
                system_users
                    .map(|user| user_violation(user).with_current(format!("{}: {}", user.name, user.shell)))
                    .collect(),
            )
        }
        AccountCheck::HomesPrivate => {
            return Ok(check_home_modes(accounts, first_regular_uid(facts)?, facts));
        }
    };
    Ok(if violations.is_empty() { vec![Outcome::pass_if(true).at(file, None)] } else { violations })
}

/// Returns `UID_MIN` of login.defs(5): lower IDs belong to system accounts.
fn first_regular_uid(facts: &Facts) -> Result<u32, String> {
    let key =
        ConfigKey { file: "/etc/login.defs", form: SettingSyntax::Words, section: None, name: "UID_MIN" };
    Ok(key.read(facts.system)?.and_then(|value| value.text.parse().ok()).unwrap_or(1000))
}

fn violation_at(file: &str, line: u32) -> Outcome {
    Outcome::pass_if(false).at(file, Some(line))
}

fn user_violation(user: &User) -> Outcome {
    violation_at(PASSWD_PATH, user.line)
}

/// Returns a violation for each name or ID that already occurred on an earlier line.
fn find_duplicates(file: &str, entries: impl Iterator<Item = (String, u32)>) -> Vec<Outcome> {
    let mut first_lines = BTreeMap::new();
    let as_duplicate = |(name, line): (String, u32)| {
        let first_line = *first_lines.entry(name.clone()).or_insert(line);
        if first_line == line {
            None
        } else {
            Some(violation_at(file, line).with_current(format!("{name}, as line {first_line}")))
        }
    };
    entries.filter_map(as_duplicate).collect()
}

fn check_empty_passwords(accounts: &AccountDatabase) -> Vec<Outcome> {
    let passwordless_users = accounts.users.iter().filter(|user| user.password.is_empty());
    let mut violations: Vec<_> =
        passwordless_users.map(|user| user_violation(user).with_current(user.name.clone())).collect();
    let empty_entries = accounts.shadow_entries.iter().flatten().filter(|entry| entry.has_empty_password());
    violations.extend(empty_entries.map(|entry| {
        let lock_remedy = Remedy::Lock { name: entry.name.clone() };
        violation_at(SHADOW_PATH, entry.line)
            .with_current(entry.name.clone())
            .with_expected("a password, or locked")
            .with_remedy(lock_remedy)
    }));

    match (violations.is_empty(), &accounts.shadow_entries) {
        (true, Some(_)) => vec![Outcome::pass_if(true).at(SHADOW_PATH, None)],
        (true, None) if accounts.users.iter().any(|user| user.password == "x") => {
            vec![Outcome::unknown("there is no /etc/shadow")]
        }
        (true, None) => vec![Outcome::pass_if(true).at(PASSWD_PATH, None)],
        (false, _) => violations,
    }
}

/// Checks that other users cannot read the home directories of root and of regular users.
fn check_home_modes(accounts: &AccountDatabase, first_uid: u32, facts: &Facts) -> Vec<Outcome> {
    let login_users =
        accounts.users.iter().filter(|user| (user.uid >= first_uid && user.uid != NOBODY) || user.uid == 0);
    let outcomes = login_users.filter(|user| user.has_shell()).filter_map(|user| {
        let (resolved_path, node) = facts.system.find(&user.home)?;
        let mode = format!("{:04o}", node.mode & 0o7750);
        let forbidden = Some("0027".to_owned());
        let remedy =
            Remedy::Access { path: resolved_path.clone(), mode, owner: None, group: None, forbidden };

        // Restricting a directory that another account owns, such as /usr/bin or an SFTP chroot, locks its
        // users out.
        let is_owner = if facts.has_real_owners() {
            node.owner.0 == user.uid
        } else {
            resolved_path.starts_with("/home/") || resolved_path == "/root"
        };

        let outcome = Outcome::pass_if(node.mode & 0o0027 == 0).at(resolved_path, None);
        let outcome = outcome.with_current(format!("{:04o}", node.mode)).with_expected("0750 or stricter");

        // Removing the setgid bit changes the group of new files, which only the administrator can decide.
        Some(if outcome.status == Status::Pass && node.mode & 0o6000 != 0 {
            Outcome { status: Status::Warn, ..outcome }.with_note("it is setuid or setgid")
        } else if is_owner {
            outcome.with_remedy(remedy)
        } else {
            outcome.with_note(format!("it is the home of {}, who does not own it", user.name))
        })
    });

    let outcomes: Vec<_> = outcomes.collect();
    if outcomes.is_empty() {
        return vec![Outcome::not_applicable("no home folders here")];
    }
    super::files::violations_or_first(outcomes)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::temp_system;

    fn violations(kind: AccountCheck) -> Vec<(Option<u32>, Option<String>)> {
        let (_dir, system) = temp_system(&[
            (
                "etc/passwd",
                "root:x:0:0::/root:/bin/sh\ntoor:x:0:0::/root:/bin/sh\nann:x:1000:7::/home/ann:/bin/sh\ngames:x:5:0::/:/bin/sh\n",
            ),
            ("etc/group", "root:x:0:\nshadow:x:42:ann\nwheel:x:0:\n"),
            ("etc/shadow", "root:*:1::::::\ntoor::1::::::\nann:$6$x:1::::::\n"),
        ]);

        let outcomes = check(kind, &Facts::new(&system, SystemTime::now())).unwrap();
        outcomes
            .into_iter()
            .filter(|outcome| outcome.status == Status::Fail)
            .map(|outcome| (outcome.line, outcome.current_value))
            .collect()
    }

    #[test]
    fn finds_a_second_root_by_its_id() {
        assert_eq!(violations(AccountCheck::OnlyRootIsZero), [(Some(2), Some("toor is 0".into()))]);
        assert_eq!(violations(AccountCheck::UniqueIds), [(Some(2), Some("0, as line 1".into()))]);
        assert_eq!(violations(AccountCheck::OnlyRootGroupIsZero), [(Some(3), Some("wheel is 0".into()))]);
    }

    #[test]
    fn finds_empty_passwords_missing_groups_and_system_shells() {
        assert_eq!(violations(AccountCheck::NoEmptyPassword), [(Some(2), Some("toor".into()))]);
        assert_eq!(violations(AccountCheck::GroupsExist), [(Some(3), Some("ann: group 7".into()))]);
        assert_eq!(violations(AccountCheck::ShadowGroupEmpty), [(Some(2), Some("ann".into()))]);
        assert_eq!(violations(AccountCheck::SystemWithoutShell), [(Some(4), Some("games: /bin/sh".into()))]);
        assert!(
            violations(AccountCheck::UniqueNames).is_empty() && violations(AccountCheck::Shadowed).is_empty()
        );
    }

    #[test]
    fn reports_but_does_not_restrict_a_home_in_a_system_directory() {
        let passwd = "job:x:54321:1::/usr/bin:/bin/sh\n";
        let (dir, _) = temp_system(&[("etc/passwd", passwd), ("usr/bin/a", "")]);
        let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(dir.path().join("usr/bin"), permissions).unwrap();
        let system = crate::system::System::from_tree(dir.path()).unwrap();
        let outcomes = check(AccountCheck::HomesPrivate, &Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!((outcomes[0].status, outcomes[0].remedy.is_none()), (Status::Fail, true));
    }
}
