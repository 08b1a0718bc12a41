//! Bits, owners, and what lies about.

use std::collections::BTreeSet;

use base_image_records::Remedy;
use hardening::{Files, is_within};
use records::Status;

use super::Found;
use crate::facts::Facts;
use crate::rules::{Access, Content, Search, State};
use crate::system::{Kind, Node};

/// So many places are named; of more only how many there are.
const MOST: usize = 50;

const SETUID: u32 = 0o4000;
const SETGID: u32 = 0o2000;
const STICKY: u32 = 0o1000;
const BY_ALL: u32 = 0o0002;

pub(super) fn access(wanted: &Access, facts: &Facts) -> Result<Vec<Found>, String> {
    let known = facts.accounts()?;
    let paths: BTreeSet<_> = wanted.paths.iter().flat_map(|pattern| facts.system.glob(pattern)).collect();
    if paths.is_empty() {
        return Ok(vec![Found::not_applicable(format!("no {}", wanted.paths.join(" or ")))]);
    }
    let user = |id: u32| known.users.iter().find(|user| user.uid == id).map(|user| user.name.as_str());
    let group = |id: u32| known.groups.iter().find(|group| group.gid == id).map(|group| group.name.as_str());
    // A group that the system does not have cannot be its owner.
    let groups: Vec<_> =
        wanted.groups.iter().filter(|name| known.groups.iter().any(|group| group.name == **name)).collect();
    let has_owners = facts.has_owners();
    let mut found = Vec::new();
    for path in paths {
        // A masked unit leads to /dev/null, whose bits are its own.
        let Some((place, node)) =
            facts.system.find(&path).filter(|(_, node)| !matches!(node.kind, Kind::Special))
        else {
            continue;
        };
        let (uid, gid) = node.owner;
        let is_owned = !has_owners
            || (wanted.owner.as_deref().is_none_or(|owner| user(uid) == Some(owner))
                && (groups.is_empty() || groups.iter().any(|name| group(gid) == Some(name))));
        let allowed = allowed_bits(wanted, node, group(gid));
        let well = node.mode & !(allowed | STICKY) == 0 && is_owned;
        let named = |name: Option<&str>, id: u32| name.map_or_else(|| id.to_string(), str::to_owned);
        let owners =
            |user: &str, group: &str| if has_owners { format!(" {user}:{group}") } else { String::new() };
        let mode = node.mode & (allowed | STICKY);
        let now = owners(&named(user(uid), uid), &named(group(gid), gid));
        let owner = wanted.owner.clone();
        let best = groups.first().map(|group| (*group).clone());
        let want = owners(owner.as_deref().unwrap_or("*"), best.as_deref().unwrap_or("*"));
        let remedy = Remedy::Access {
            path: place.clone(),
            mode: format!("{mode:04o}"),
            owner: owner.filter(|_| has_owners),
            // Any of several groups will do.
            group: best.filter(|_| has_owners && !groups.iter().any(|name| group(gid) == Some(name))),
            forbidden: Some(format!("{:04o}", 0o6777 & !allowed)),
        };
        let obstacle = wanted.owner.is_none().then(|| obstacle(&path, &place, node, facts)).flatten();
        let one = Found::holds(well).at(place, None).is(format!("{:04o}{now}", node.mode));
        let one = one.should_be(format!("{allowed:04o}{want} or stricter"));
        found.push(match obstacle.filter(|_| !well) {
            Some(why) => one.note(why),
            None => one.mended_by(remedy),
        });
    }
    if found.is_empty() {
        found.push(Found::not_applicable("only links to devices"));
    }
    Ok(broken_or_one(found))
}

fn allowed_bits(wanted: &Access, node: &Node, group: Option<&str>) -> u32 {
    let mut bits = wanted.mode;
    // A pattern for files may also match a directory, which must stay searchable.
    if matches!(node.kind, Kind::Directory) && bits & 0o111 == 0 {
        bits |= 0o200 | ((bits & 0o444) >> 2);
    }
    if wanted.shared_with.as_deref().is_some_and(|name| Some(name) != group) {
        bits &= !0o070;
    }
    bits
}

/// Explains why a file in a user's home must not be restricted: it belongs to another account.
fn obstacle(path: &str, place: &str, node: &Node, facts: &Facts) -> Option<String> {
    let users = &facts.accounts().ok().filter(|_| facts.has_owners())?.users;
    let mut residents = users.iter().filter(|user| user.home != "/" && is_within(path, &user.home));
    let user = residents.clone().find(|user| user.uid != 0)?;
    if residents.any(|user| user.uid == node.owner.0) {
        None
    } else if !is_within(place, &facts.system.resolve(&user.home)?) {
        Some(format!("{path} is a link to a file that {} does not own", user.name))
    } else {
        // sshd reads authorized_keys with the rights of the user.
        path.ends_with("/.ssh")
            .then(|| format!("{} does not own it and would lose access: chown it first", user.name))
    }
}

/// All that are broken, or the first where none is.
pub(super) fn broken_or_one(mut found: Vec<Found>) -> Vec<Found> {
    if found.iter().any(|found| found.status != Status::Pass) {
        found.retain(|found| found.status != Status::Pass);
    } else {
        found.truncate(1);
    }
    found
}

pub(super) fn content(wanted: &Content, image_only: bool, facts: &Facts) -> Result<Vec<Found>, String> {
    let paths = facts.system.glob(&wanted.path);
    let (mode, group) = new_file_access(&wanted.path, facts);
    let remedy = |path: &str, content: Option<&str>| Remedy::File {
        path: path.to_owned(),
        content: content.map(str::to_owned),
        mode: format!("{mode:04o}"),
        group: group.clone(),
        keep_existing: wanted.state == State::Present,
        image_only,
    };
    let at = |yes, path: &str| Found::holds(yes).at(path, None);
    Ok(match wanted.state {
        State::Present => {
            let found = at(!paths.is_empty(), &wanted.path).should_be("a file");
            vec![found.mended_by(remedy(&wanted.path, Some("")))]
        }
        State::Absent if paths.is_empty() => vec![at(true, &wanted.path)],
        State::Absent => {
            let found =
                paths.iter().map(|path| at(false, path).should_be("no file").mended_by(remedy(path, None)));
            found.collect()
        }
        State::Empty => {
            let text = facts.system.text(&wanted.path)?.unwrap_or_default();
            // Emptying this would skip the units of the first boot (machine-id(5)).
            let is_unset = wanted.path == "/etc/machine-id" && text.trim() == "uninitialized";
            let found = at(text.trim().is_empty() || is_unset, &wanted.path).should_be("empty");
            vec![found.mended_by(remedy(&wanted.path, Some("")))]
        }
    })
}

/// Returns a mode and group with which a new file passes the profile's file rules.
fn new_file_access(path: &str, facts: &Facts) -> (u32, Option<String>) {
    let is_match = |pattern: &String| glob::Pattern::new(pattern).is_ok_and(|pattern| pattern.matches(path));
    let rules = facts.file_rules.iter().filter(|rule| rule.paths.iter().any(is_match));
    let exists = |name: &&String| {
        facts.accounts().is_ok_and(|known| known.groups.iter().any(|group| group.name == **name))
    };
    let group = rules.clone().flat_map(|rule| &rule.groups).find(exists).cloned();
    (rules.fold(0o644, |mode, rule| mode & rule.mode), group)
}

pub(super) fn search(search: &Search, facts: &Facts) -> Result<Vec<Found>, String> {
    let known = facts.accounts()?;
    if matches!(search, Search::Unowned) && !facts.has_owners() {
        return Ok(vec![Found::unknown("the tree was not unpacked by root, so its owners are wrong")]);
    }
    let users: BTreeSet<_> = known.users.iter().map(|user| user.uid).collect();
    let groups: BTreeSet<_> = known.groups.iter().map(|group| group.gid).collect();
    let is_unowned = |node: &Node| !users.contains(&node.owner.0) || !groups.contains(&node.owner.1);
    let is_bad = |path: &str, node: &Node| match (search, &node.kind) {
        (Search::Setuid(known), Kind::File(_)) => {
            node.mode & (SETUID | SETGID) != 0 && node.mode & 0o0111 != 0 && !known.contains(program(path))
        }
        (Search::WorldWritable, Kind::File(_)) => node.mode & BY_ALL != 0,
        (Search::Unsticky, Kind::Directory) => node.mode & BY_ALL != 0 && node.mode & STICKY == 0,
        (Search::Unowned, Kind::File(_) | Kind::Directory) => is_unowned(node),
        _ => false,
    };
    let is_hosts = |path: &str| !is_made_up(path) && !facts.system.pod_data.contains(&format!("/{path}"));
    let bad: Vec<_> =
        facts.system.all().filter(|(path, node)| is_bad(path, node) && is_hosts(path)).collect();
    let mut found: Vec<_> =
        bad.iter().take(MOST).map(|(path, node)| one(search, &format!("/{path}"), node)).collect();
    if bad.len() > MOST {
        let rest = Found::holds(false).is(format!("{} more", bad.len() - MOST));
        found.push(rest.note(format!("an audit lists {MOST} at a time")));
    }
    if found.is_empty() {
        found.push(Found::holds(true));
    }
    Ok(found)
}

fn one(search: &Search, path: &str, node: &Node) -> Found {
    let access = |mode: u32| {
        let (mode, forbidden) = (format!("{mode:04o}"), Some(format!("{:04o}", node.mode & !mode)));
        Some(Remedy::Access { path: path.to_owned(), mode, owner: None, group: None, forbidden })
    };
    let (current, remedy) = match search {
        // It may be there for a reason.
        Search::Setuid(_) => (format!("{:04o}", node.mode), None),
        Search::WorldWritable => (format!("{:04o}", node.mode), access(node.mode & !BY_ALL)),
        Search::Unsticky => (format!("{:04o}", node.mode), access(node.mode | STICKY)),
        Search::Unowned => (format!("{}:{}", node.owner.0, node.owner.1), None),
    };
    Found::holds(false).at(path, None).is(current).mended_by(remedy)
}

/// A program by its name: it may be in `/bin` or in `/usr/bin`.
fn program(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// What the kernel makes up has no bits of anybody's.
fn is_made_up(path: &str) -> bool {
    ["proc/", "sys/", "dev/"].iter().any(|kernel| path.starts_with(kernel))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::system;

    const ACCOUNTS: [(&str, &str); 2] =
        [("etc/passwd", "root:x:0:0::/root:/bin/sh\n"), ("etc/group", "root:x:0:\n")];

    #[test]
    fn stricter_bits_pass_and_looser_ones_are_taken_away() {
        let (folder, _) = system(&[ACCOUNTS[0], ACCOUNTS[1], ("etc/a", ""), ("etc/b", "")]);
        let set = |name: &str, mode| {
            let bits = std::os::unix::fs::PermissionsExt::from_mode(mode);
            std::fs::set_permissions(folder.path().join("etc").join(name), bits).unwrap();
        };
        set("a", 0o600);
        set("b", 0o664);
        let system = crate::system::System::tree(folder.path()).unwrap();
        let facts = Facts::new(&system, SystemTime::now());
        let wanted = Access {
            paths: vec!["/etc/[ab]".into()],
            mode: 0o640,
            owner: None,
            groups: vec![],
            shared_with: None,
        };
        let found = access(&wanted, &facts).unwrap();
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].file.as_deref(), Some("/etc/b"));
        assert!(matches!(&found[0].remedy, Some(Remedy::Access { mode, .. }) if mode == "0640"));
    }

    // k0sproject/k0s#2487
    #[test]
    fn what_pods_write_is_not_the_machines() {
        let paths = ["srv/a", "var/lib/k0s/kubelet/pods/a/b", "var/lib/kubelet/pods/a/b"];
        let (folder, _) = system(&paths.map(|path| (path, "")));
        for path in paths {
            let bits = std::os::unix::fs::PermissionsExt::from_mode(0o666);
            std::fs::set_permissions(folder.path().join(path), bits).unwrap();
        }
        let system = crate::system::System::tree(folder.path()).unwrap();
        let found = search(&Search::WorldWritable, &Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!(found.iter().map(|found| found.file.as_deref()).collect::<Vec<_>>(), [Some("/srv/a")]);
    }
}
