//! Users, groups and their passwords.

use std::collections::BTreeMap;

use base_image_records::Remedy;
use conf::accounts::User;

use super::Found;
use crate::facts::{Facts, Known};
use crate::rules::Accounts;

const PASSWD: &str = "/etc/passwd";
const GROUP: &str = "/etc/group";
const SHADOW: &str = "/etc/shadow";

pub(super) fn look(what: Accounts, facts: &Facts) -> Result<Vec<Found>, String> {
    let known = facts.accounts()?;
    if known.users.is_empty() {
        return Ok(vec![Found::not_applicable("there are no accounts")]);
    }
    let (file, bad): (&str, Vec<Found>) = match what {
        Accounts::OnlyRootIsZero => {
            let others = known.users.iter().filter(|user| user.uid == 0 && user.name != "root");
            (PASSWD, others.map(|user| of(user).is(format!("{} is 0", user.name))).collect())
        }
        Accounts::OnlyRootGroupIsZero => {
            let others = known.groups.iter().filter(|group| group.gid == 0 && group.name != "root");
            (GROUP, others.map(|group| bad(GROUP, group.line).is(format!("{} is 0", group.name))).collect())
        }
        Accounts::NoEmptyPassword => return Ok(passwords(known)),
        Accounts::Shadowed => {
            let open = known.users.iter().filter(|user| !matches!(user.password.as_str(), "x" | "*" | "!"));
            (PASSWD, open.map(|user| of(user).is(user.name.clone()).should_be("x")).collect())
        }
        Accounts::UniqueIds => {
            (PASSWD, twice(PASSWD, known.users.iter().map(|user| (user.uid.to_string(), user.line))))
        }
        Accounts::UniqueGroupIds => {
            (GROUP, twice(GROUP, known.groups.iter().map(|group| (group.gid.to_string(), group.line))))
        }
        Accounts::UniqueNames => {
            (PASSWD, twice(PASSWD, known.users.iter().map(|user| (user.name.clone(), user.line))))
        }
        Accounts::UniqueGroupNames => {
            (GROUP, twice(GROUP, known.groups.iter().map(|group| (group.name.clone(), group.line))))
        }
        Accounts::GroupsExist => {
            let lost =
                known.users.iter().filter(|user| known.groups.iter().all(|group| group.gid != user.gid));
            (PASSWD, lost.map(|user| of(user).is(format!("{}: group {}", user.name, user.gid))).collect())
        }
        Accounts::ShadowGroupEmpty => {
            let Some(shadow) = known.groups.iter().find(|group| group.name == "shadow") else {
                return Ok(vec![Found::not_applicable("there is no group shadow")]);
            };
            let own = known.users.iter().filter(|user| user.gid == shadow.gid).map(|user| &user.name);
            let members: Vec<_> = shadow.members.iter().chain(own).cloned().collect();
            let found = (!members.is_empty()).then(|| bad(GROUP, shadow.line).is(members.join(", ")));
            (GROUP, found.into_iter().collect())
        }
        Accounts::SystemWithoutShell => {
            let is_system = |user: &&User| (1..1000).contains(&user.uid) && user.has_shell();
            let found = known.users.iter().filter(is_system);
            (PASSWD, found.map(|user| of(user).is(format!("{}: {}", user.name, user.shell))).collect())
        }
        Accounts::HomesPrivate => return Ok(homes(known, facts)),
    };
    Ok(if bad.is_empty() { vec![Found::holds(true).at(file, None)] } else { bad })
}

fn bad(file: &str, line: u32) -> Found {
    Found::holds(false).at(file, Some(line))
}

fn of(user: &User) -> Found {
    bad(PASSWD, user.line)
}

/// What is there a second time.
fn twice(file: &str, all: impl Iterator<Item = (String, u32)>) -> Vec<Found> {
    let mut seen = BTreeMap::new();
    let again = |(name, line): (String, u32)| {
        let first = *seen.entry(name.clone()).or_insert(line);
        (first != line).then(|| bad(file, line).is(format!("{name}, as line {first}")))
    };
    all.filter_map(again).collect()
}

fn passwords(known: &Known) -> Vec<Found> {
    let open = known.users.iter().filter(|user| user.password.is_empty());
    let mut found: Vec<_> = open.map(|user| of(user).is(user.name.clone())).collect();
    let secrets = known.secrets.iter().flatten().filter(|secret| secret.has_empty_password());
    found.extend(secrets.map(|secret| {
        let lock = Remedy::Lock { name: secret.name.clone() };
        bad(SHADOW, secret.line).is(secret.name.clone()).should_be("a password, or locked").mended_by(lock)
    }));
    match (found.is_empty(), &known.secrets) {
        (true, Some(_)) => vec![Found::holds(true).at(SHADOW, None)],
        (true, None) if known.users.iter().any(|user| user.password == "x") => {
            vec![Found::unknown("there is no /etc/shadow")]
        }
        (true, None) => vec![Found::holds(true).at(PASSWD, None)],
        (false, _) => found,
    }
}

/// Homes of people, which others should not read.
fn homes(known: &Known, facts: &Facts) -> Vec<Found> {
    let people = known.users.iter().filter(|user| (1000..60000).contains(&user.uid) || user.uid == 0);
    let found = people.filter(|user| user.has_shell()).filter_map(|user| {
        let (place, node) = facts.system.find(&user.home)?;
        let mode = format!("{:04o}", node.mode & 0o7750);
        let forbidden = Some("0027".to_owned());
        let remedy = Remedy::Access { path: place.clone(), mode, owner: None, group: None, forbidden };
        // Closing a folder of somebody else, such as /usr/bin or an SFTP chroot, shuts its users out.
        let is_own = if facts.has_owners() {
            node.owner.0 == user.uid
        } else {
            place.starts_with("/home/") || place == "/root"
        };
        let found = Found::holds(node.mode & 0o0027 == 0).at(place, None);
        let found = found.is(format!("{:04o}", node.mode)).should_be("0750 or stricter");
        Some(if is_own {
            found.mended_by(remedy)
        } else {
            found.note(format!("it is the home of {}, who does not own it", user.name))
        })
    });
    let found: Vec<_> = found.collect();
    if found.is_empty() {
        return vec![Found::not_applicable("no home folders here")];
    }
    super::files::broken_or_one(found)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use records::Status;

    use super::*;
    use crate::system::tests::system;

    fn broken(what: Accounts) -> Vec<(Option<u32>, Option<String>)> {
        let (_folder, system) = system(&[
            (
                "etc/passwd",
                "root:x:0:0::/root:/bin/sh\ntoor:x:0:0::/root:/bin/sh\nann:x:1000:7::/home/ann:/bin/sh\ngames:x:5:0::/:/bin/sh\n",
            ),
            ("etc/group", "root:x:0:\nshadow:x:42:ann\nwheel:x:0:\n"),
            ("etc/shadow", "root:*:1::::::\ntoor::1::::::\nann:$6$x:1::::::\n"),
        ]);
        let found = look(what, &Facts::new(&system, SystemTime::now())).unwrap();
        found
            .into_iter()
            .filter(|found| found.status == Status::Fail)
            .map(|found| (found.line, found.current))
            .collect()
    }

    #[test]
    fn a_second_root_is_found_by_its_number() {
        assert_eq!(broken(Accounts::OnlyRootIsZero), [(Some(2), Some("toor is 0".into()))]);
        assert_eq!(broken(Accounts::UniqueIds), [(Some(2), Some("0, as line 1".into()))]);
        assert_eq!(broken(Accounts::OnlyRootGroupIsZero), [(Some(3), Some("wheel is 0".into()))]);
    }

    #[test]
    fn accounts_without_password_group_or_reason_are_found() {
        assert_eq!(broken(Accounts::NoEmptyPassword), [(Some(2), Some("toor".into()))]);
        assert_eq!(broken(Accounts::GroupsExist), [(Some(3), Some("ann: group 7".into()))]);
        assert_eq!(broken(Accounts::ShadowGroupEmpty), [(Some(2), Some("ann".into()))]);
        assert_eq!(broken(Accounts::SystemWithoutShell), [(Some(4), Some("games: /bin/sh".into()))]);
        assert!(broken(Accounts::UniqueNames).is_empty() && broken(Accounts::Shadowed).is_empty());
    }

    #[test]
    fn a_home_that_is_a_folder_of_the_system_is_told_and_not_closed() {
        let passwd = "job:x:54321:1::/usr/bin:/bin/sh\n";
        let (folder, _) = system(&[("etc/passwd", passwd), ("usr/bin/a", "")]);
        let bits = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(folder.path().join("usr/bin"), bits).unwrap();
        let system = crate::system::System::tree(folder.path()).unwrap();
        let found = look(Accounts::HomesPrivate, &Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!((found[0].status, found[0].remedy.is_none()), (Status::Fail, true));
    }
}
