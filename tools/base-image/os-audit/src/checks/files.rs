//! Checks of file modes, owners and contents, and searches for unsafe files.

use std::collections::BTreeSet;

use cluster_records::Remedy;
use conf::accounts::{parse_group, parse_passwd};
use hardening::{Files, init, is_within};
use records::Status;

use super::Outcome;
use super::readers::{self, AccessChange};
use super::setuid::AllowedPrograms;
use crate::facts::Facts;
use crate::rules::{AccessRule, ContentRule, FileSearch, FileState, SkippedPaths};
use crate::system::{Node, NodeKind};

/// A search lists at most this many paths, and only counts the rest.
const MAX_LISTED_PATHS: usize = 50;

const CRONTAB: &str = "/usr/bin/crontab";

const SETUID: u32 = 0o4000;
const SETGID: u32 = 0o2000;
const STICKY: u32 = 0o1000;
const WORLD_WRITABLE: u32 = 0o0002;

pub(super) fn check_access(rule: &AccessRule, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let accounts = facts.accounts()?;
    let paths = matching_paths(rule, facts)?;
    if paths.is_empty() {
        return Ok(vec![Outcome::not_applicable(format!("no {}", rule.paths.join(" or ")))]);
    }

    let user_name =
        |id: u32| accounts.users.iter().find(|user| user.uid == id).map(|user| user.name.as_str());
    let group_name =
        |id: u32| accounts.groups.iter().find(|group| group.gid == id).map(|group| group.name.as_str());

    // A group that does not exist on this system cannot own a file.
    let groups: Vec<_> =
        rule.groups.iter().filter(|name| accounts.groups.iter().any(|group| group.name == **name)).collect();

    let has_real_owners = facts.has_real_owners();
    let mut outcomes = Vec::new();
    for path in paths {
        // A masked unit links to /dev/null, whose mode is irrelevant.
        let Some((resolved_path, node)) =
            facts.system.find(&path).filter(|(_, node)| !matches!(node.kind, NodeKind::Special))
        else {
            continue;
        };
        let (uid, gid) = node.owner;
        let has_allowed_owner = !has_real_owners
            || (rule.owner.as_deref().is_none_or(|owner| user_name(uid) == Some(owner))
                && (groups.is_empty() || groups.iter().any(|name| group_name(gid) == Some(name))));

        let allowed_mode = allowed_bits(rule, node, group_name(gid));
        let is_passing = node.mode & !(allowed_mode | STICKY) == 0 && has_allowed_owner;
        let name_or_id = |name: Option<&str>, id: u32| name.map_or_else(|| id.to_string(), str::to_owned);
        let format_owner = |user_name: &str, group_name: &str| {
            if has_real_owners { format!(" {user_name}:{group_name}") } else { String::new() }
        };
        let mode = node.mode & (allowed_mode | STICKY);
        let current_owner = format_owner(&name_or_id(user_name(uid), uid), &name_or_id(group_name(gid), gid));

        let owner = rule.owner.clone();
        let preferred_group = groups.first().map(|name| (*name).clone());
        let expected_owner =
            format_owner(owner.as_deref().unwrap_or("*"), preferred_group.as_deref().unwrap_or("*"));

        // A setgid program, such as crontab, reads the file through its group once others cannot.
        let others_lose_access = node.mode & !mode & 0o005 != 0;
        let group_may_have_access = allowed_mode & 0o050 != 0;
        let needs_group = gid == 0 && others_lose_access && group_may_have_access;
        let keeps_group = !needs_group && groups.iter().any(|name| group_name(gid) == Some(name));
        let group =
            preferred_group.filter(|name| has_real_owners && !keeps_group && group_name(gid) != Some(name));
        let change = AccessChange { mode, owner: if has_real_owners { owner } else { None }, group };
        let blocker = change.blocker(rule, &path, &resolved_path, node, facts);
        let remedy = Remedy::Access {
            path: resolved_path.clone(),
            mode: format!("{mode:04o}"),
            owner: change.owner,
            group: change.group,
            forbidden: Some(format!("{:04o}", 0o6777 & !allowed_mode)),
        };

        let outcome = Outcome::pass_if(is_passing)
            .at(resolved_path, None)
            .with_current(format!("{:04o}{current_owner}", node.mode));
        let outcome = outcome.with_expected(format!("{allowed_mode:04o}{expected_owner} or stricter"));
        outcomes.push(match blocker.filter(|_| !is_passing) {
            Some(reason) => outcome.with_note(reason),
            None => outcome.with_remedy(remedy),
        });
    }

    if outcomes.is_empty() {
        outcomes.push(Outcome::not_applicable("only links to devices"));
    }
    Ok(violations_or_first(outcomes))
}

/// Returns the paths to which a rule applies. A file that links give several names is listed once.
fn matching_paths(rule: &AccessRule, facts: &Facts) -> Result<BTreeSet<String>, String> {
    let is_skipped = |path: &str, node: &Node| match (rule.skipped, &node.kind) {
        (SkippedPaths::Directories, NodeKind::Directory) => true,
        (SkippedPaths::EmptyDirectories, NodeKind::Directory) => facts.system.list_directory(path).is_empty(),
        _ => false,
    };

    let mut resolved_paths = BTreeSet::new();
    let is_selected = |path: &String| {
        facts
            .system
            .find(path)
            .is_none_or(|(resolved, node)| !is_skipped(path, node) && resolved_paths.insert(resolved))
    };
    let paths: Vec<_> = rule.paths.iter().map(|pattern| expand(pattern, facts)).collect::<Result<_, _>>()?;
    Ok(paths.into_iter().flatten().filter(is_selected).collect())
}

fn allowed_bits(rule: &AccessRule, node: &Node, group: Option<&str>) -> u32 {
    let mut mode_bits = rule.mode;
    // A pattern for files may also match a directory, which must stay searchable.
    if matches!(node.kind, NodeKind::Directory) && mode_bits & 0o111 == 0 {
        // Allow the owner to write, and each class that may read to search.
        mode_bits |= 0o200 | ((mode_bits & 0o444) >> 2);
    }
    if rule.shared_with.as_deref().is_some_and(|name| Some(name) != group) {
        mode_bits &= !0o070;
    }
    mode_bits
}

/// Keeps the outcomes that did not pass or, if all passed, only the first.
pub(super) fn violations_or_first(mut outcomes: Vec<Outcome>) -> Vec<Outcome> {
    if outcomes.iter().any(|outcome| outcome.status != Status::Pass) {
        outcomes.retain(|outcome| outcome.status != Status::Pass);
    } else {
        outcomes.truncate(1);
    }
    outcomes
}

pub(super) fn check_content(
    rule: &ContentRule,
    image_only: bool,
    facts: &Facts,
) -> Result<Vec<Outcome>, String> {
    let mut outcomes = Vec::new();
    for pattern in &rule.paths {
        outcomes.extend(check_file_state(pattern, rule.state, image_only, facts)?);
    }
    // Several patterns may match one file.
    let mut files = BTreeSet::new();
    outcomes.retain(|outcome| files.insert(outcome.file.clone()));
    Ok(violations_or_first(outcomes))
}

/// Returns the paths that match a pattern. `~/` is the home directory of each user with a shell, except root.
fn expand(pattern: &str, facts: &Facts) -> Result<Vec<String>, String> {
    let Some(relative_pattern) = pattern.strip_prefix("~/") else { return Ok(facts.system.glob(pattern)) };
    let users = facts.accounts()?.users.iter().filter(|user| user.uid != 0 && user.has_shell());
    let homes = users.map(|user| user.home.trim_end_matches('/')).filter(|home| home.starts_with('/'));
    Ok(homes.flat_map(|home| facts.system.glob(&format!("{home}/{relative_pattern}"))).collect())
}

fn check_file_state(
    pattern: &str,
    state: FileState,
    image_only: bool,
    facts: &Facts,
) -> Result<Vec<Outcome>, String> {
    if pattern == "/etc/cron.allow" && init::is_busybox(facts.system, CRONTAB) {
        return Ok(vec![check_busybox_crontab(facts)]);
    }

    let paths = expand(pattern, facts)?;
    let (mode, group) = new_file_access(pattern, facts);
    let remedy = |path: &str, content: Option<&str>| Remedy::File {
        path: path.to_owned(),
        content: content.map(str::to_owned),
        mode: format!("{mode:04o}"),
        group: group.clone(),
        keep_existing: state == FileState::Present,
        image_only,
    };

    let outcome_at = |is_passing, path: &str| Outcome::pass_if(is_passing).at(path, None);
    Ok(match state {
        FileState::Present => {
            let outcome = outcome_at(!paths.is_empty(), pattern).with_expected("a file");
            vec![outcome.with_remedy(remedy(pattern, Some(&readers::initial_content(pattern, facts)?)))]
        }
        FileState::Absent if paths.is_empty() => vec![outcome_at(true, pattern)],
        FileState::Absent => {
            let outcomes = paths
                .iter()
                .map(|path| outcome_at(false, path).with_expected("no file").with_remedy(remedy(path, None)));
            outcomes.collect()
        }
        FileState::Empty => {
            let file_text = facts.system.read_text(pattern)?.unwrap_or_default();
            // Emptying the file would make systemd skip its first-boot units (machine-id(5)).
            let is_unset = pattern == "/etc/machine-id" && file_text.trim() == "uninitialized";
            let outcome = outcome_at(file_text.trim().is_empty() || is_unset, pattern).with_expected("empty");
            vec![outcome.with_remedy(remedy(pattern, Some("")))]
        }
    })
}

/// `BusyBox` has no cron.allow: its crontab is open to all users if it is setuid, and otherwise to root alone.
fn check_busybox_crontab(facts: &Facts) -> Outcome {
    if facts.system.find(CRONTAB).is_some_and(|(_, node)| node.mode & SETUID != 0) {
        Outcome::new(Status::Warn).at(CRONTAB, None).with_note("the crontab of BusyBox ignores cron.allow")
    } else {
        Outcome::not_applicable("only root can use the crontab of BusyBox")
    }
}

/// Returns a mode and group with which a new file passes the profile's file rules.
fn new_file_access(path: &str, facts: &Facts) -> (u32, Option<String>) {
    let is_match = |pattern: &String| values::wildcard::Syntax::Glob.matches(pattern, path);
    let rules = facts.file_rules.iter().filter(|rule| rule.paths.iter().any(is_match));
    let group_exists = |name: &&String| {
        facts.accounts().is_ok_and(|accounts| accounts.groups.iter().any(|group| group.name == **name))
    };
    let group = rules.clone().flat_map(|rule| &rule.groups).find(group_exists).cloned();
    (rules.fold(0o644, |mode, rule| mode & rule.mode), group)
}

pub(super) fn search(search: &FileSearch, facts: &Facts) -> Result<Vec<Outcome>, String> {
    let accounts = facts.accounts()?;
    if matches!(search, FileSearch::Unowned) && !facts.has_real_owners() {
        return Ok(vec![Outcome::unknown("the tree was not unpacked by root, so its owners are wrong")]);
    }

    // nss-altfiles adds the accounts of /usr/lib.
    let has_altfiles = facts
        .system
        .read_text("/etc/nsswitch.conf")?
        .is_some_and(|text| text.lines().any(|line| hardening::words::line_contains(line, "altfiles", None)));
    let alternative =
        |path| Ok::<_, String>(facts.system.read_text(path)?.filter(|_| has_altfiles).unwrap_or_default());
    let extra_users = parse_passwd(&alternative("/usr/lib/passwd")?);
    let extra_groups = parse_group(&alternative("/usr/lib/group")?);

    let known_uids: BTreeSet<_> = accounts.users.iter().chain(&extra_users).map(|user| user.uid).collect();
    let known_gids: BTreeSet<_> =
        accounts.groups.iter().chain(&extra_groups).map(|group| group.gid).collect();
    let is_unowned = |node: &Node| !known_uids.contains(&node.owner.0) || !known_gids.contains(&node.owner.1);
    let allowed_programs = match search {
        FileSearch::Setuid(policy) => Some(AllowedPrograms::read(policy, facts)?),
        _ => None,
    };
    let is_violation = |path: &str, node: &Node| match (search, &node.kind) {
        (FileSearch::Setuid(_), NodeKind::File(_)) => {
            node.mode & (SETUID | SETGID) != 0
                && node.mode & 0o0111 != 0
                && !allowed_programs
                    .as_ref()
                    .is_some_and(|allowed| allowed.allows(&format!("/{path}"), node.mode))
        }
        (FileSearch::WorldWritable, NodeKind::File(_)) => node.mode & WORLD_WRITABLE != 0,
        (FileSearch::MissingStickyBit, NodeKind::Directory) => {
            node.mode & WORLD_WRITABLE != 0 && node.mode & STICKY == 0
        }
        // On an ostree system, /sysroot holds other deployments, which have accounts of their own.
        (FileSearch::Unowned, NodeKind::File(_) | NodeKind::Directory) => {
            is_unowned(node) && !is_within(path, "sysroot")
        }
        _ => false,
    };

    let is_host_file =
        |path: &str| !is_virtual_fs(path) && !facts.system.pod_data.contains(&format!("/{path}"));
    let violations: Vec<_> = facts
        .system
        .entries()
        .filter(|(path, node)| is_violation(path, node) && is_host_file(path))
        .collect();
    let mut outcomes: Vec<_> = violations
        .iter()
        .take(MAX_LISTED_PATHS)
        .map(|(path, node)| search_violation(search, &format!("/{path}"), node))
        .collect();

    if violations.len() > MAX_LISTED_PATHS {
        let overflow_outcome =
            Outcome::pass_if(false).with_current(format!("{} more", violations.len() - MAX_LISTED_PATHS));
        outcomes.push(overflow_outcome.with_note(format!("an audit lists {MAX_LISTED_PATHS} at a time")));
    }

    if outcomes.is_empty() {
        let lacks_file_lists = allowed_programs.as_ref().is_some_and(AllowedPrograms::lacks_file_lists);
        let note = if lacks_file_lists {
            Some("no package lists its files, so names and directories decide".to_owned())
        } else {
            None
        };
        outcomes.push(Outcome { note, ..Outcome::pass_if(true) });
    }
    Ok(outcomes)
}

fn search_violation(search: &FileSearch, path: &str, node: &Node) -> Outcome {
    let chmod = |mode: u32| {
        let forbidden = Some(format!("{:04o}", node.mode & !mode));
        let mode = format!("{mode:04o}");
        Some(Remedy::Access { path: path.to_owned(), mode, owner: None, group: None, forbidden })
    };
    let (current_value, remedy) = match search {
        // No remedy: the program may need the bit.
        FileSearch::Setuid(_) => (format!("{:04o}", node.mode), None),
        FileSearch::WorldWritable => (format!("{:04o}", node.mode), chmod(node.mode & !WORLD_WRITABLE)),
        FileSearch::MissingStickyBit => (format!("{:04o}", node.mode), chmod(node.mode | STICKY)),
        FileSearch::Unowned => (format!("{}:{}", node.owner.0, node.owner.1), None),
    };
    Outcome::pass_if(false).at(path, None).with_current(current_value).with_remedy(remedy)
}

/// Whether a path is in `/proc`, `/sys` or `/dev`, where the kernel sets the modes.
fn is_virtual_fs(path: &str) -> bool {
    ["proc/", "sys/", "dev/"].iter().any(|prefix| path.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;
    use crate::system::tests::temp_system;

    const ACCOUNTS: [(&str, &str); 2] =
        [("etc/passwd", "root:x:0:0::/root:/bin/sh\n"), ("etc/group", "root:x:0:\n")];

    #[test]
    fn stricter_modes_pass_and_looser_modes_get_a_remedy() {
        let (dir, _) = temp_system(&[ACCOUNTS[0], ACCOUNTS[1], ("etc/a", ""), ("etc/b", "")]);
        let chmod = |name: &str, mode| {
            let permissions = std::os::unix::fs::PermissionsExt::from_mode(mode);
            std::fs::set_permissions(dir.path().join("etc").join(name), permissions).unwrap();
        };
        chmod("a", 0o600);
        chmod("b", 0o664);

        let system = crate::system::System::from_tree(dir.path()).unwrap();
        let facts = Facts::new(&system, SystemTime::now());
        let rule = AccessRule {
            paths: vec!["/etc/[ab]".into()],
            mode: 0o640,
            owner: None,
            groups: vec![],
            shared_with: None,
            skipped: SkippedPaths::None,
        };
        let outcomes = check_access(&rule, &facts).unwrap();
        assert_eq!(outcomes.len(), 1);
        assert_eq!(outcomes[0].file.as_deref(), Some("/etc/b"));
        assert!(matches!(&outcomes[0].remedy, Some(Remedy::Access { mode, .. }) if mode == "0640"));
    }

    #[test]
    fn finds_a_file_in_any_home_directory_once() {
        let passwd = "ann:x:1000:1::/home/ann:/bin/sh\ngit:x:999:1::/srv/git:/bin/sh\n";
        let (_dir, system) =
            temp_system(&[("etc/passwd", passwd), ("home/ann/.rhosts", ""), ("srv/git/.rhosts", "")]);
        let rule = ContentRule {
            paths: vec!["/home/*/.rhosts".into(), "~/.rhosts".into()],
            state: FileState::Absent,
        };
        let outcomes = check_content(&rule, false, &Facts::new(&system, SystemTime::now())).unwrap();
        let files: Vec<_> = outcomes.into_iter().filter_map(|outcome| outcome.file).collect();
        assert_eq!(files, ["/home/ann/.rhosts", "/srv/git/.rhosts"]);
    }

    // k0sproject/k0s#2487
    #[test]
    fn search_skips_pod_files() {
        let paths = ["srv/a", "var/lib/k0s/kubelet/pods/a/b", "var/lib/kubelet/pods/a/b"];
        let (dir, _) = temp_system(&paths.map(|path| (path, "")));
        for path in paths {
            let permissions = std::os::unix::fs::PermissionsExt::from_mode(0o666);
            std::fs::set_permissions(dir.path().join(path), permissions).unwrap();
        }

        let system = crate::system::System::from_tree(dir.path()).unwrap();
        let outcomes = search(&FileSearch::WorldWritable, &Facts::new(&system, SystemTime::now())).unwrap();
        assert_eq!(
            outcomes.iter().map(|outcome| outcome.file.as_deref()).collect::<Vec<_>>(),
            [Some("/srv/a")]
        );
    }
}
