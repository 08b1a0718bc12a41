//! Checks of mount points and their options.

use std::fs;

use cluster_records::Remedy;
use conf::fstab::{self, Fstab};
use hardening::Files;
use hardening::init::{self, InitSystem};
use hardening::mounts::{SHARED_MEMORY, is_automatic};

use super::{Outcome, services};
use crate::facts::Facts;

const FSTAB: &str = "/etc/fstab";
const LIVE_MOUNTS: &str = "/proc/self/mounts";

/// A mount, and the place that sets its options.
struct Mount {
    file: String,
    line: Option<u32>,
    target: String,
    options: String,
}

/// Checks the options with which a path is mounted at boot. On a running host, a path without an fstab entry
/// is checked in `/proc/self/mounts`.
pub(super) fn check(path: &str, options: &[String], facts: &Facts) -> Result<Outcome, String> {
    let expected_options =
        if options.is_empty() { "a separate file system".to_owned() } else { options.join(",") };
    let mut mounts = parse_table(FSTAB, &facts.system.read_bytes(FSTAB)?.unwrap_or_default());
    let is_at_path = |mount: &&Mount| fstab::is_same_mount_point(&mount.target, path);
    if facts.system.is_running()
        && !mounts.iter().any(|mount| is_at_path(&mount))
        && let Ok(live_mounts) = fs::read(LIVE_MOUNTS)
    {
        mounts = parse_table(LIVE_MOUNTS, &live_mounts);
    } else {
        let unit = unit_mount(path, mounts.iter().any(|mount| is_at_path(&mount)), facts)?;
        mounts.extend(unit);
    }

    // A system without any mounts is not installed yet, so those of the init system are not checked either.
    let built_in_mount = if mounts.is_empty() { None } else { built_in_mount(path, facts) };
    // A later mount hides earlier ones at the same path.
    let Some(mount) = mounts.iter().rfind(is_at_path).or(built_in_mount.as_ref()) else {
        let Some(other_mount) = mounts.first() else {
            return Ok(Outcome::not_applicable(
                "nothing is mounted here yet: this is decided at installation",
            ));
        };
        let outcome = if options.is_empty() {
            Outcome::pass_if(false)
        } else {
            Outcome::not_applicable("not a separate file system")
        };
        return Ok(outcome.at(&other_mount.file, None).with_expected(expected_options));
    };

    let missing_options: Vec<_> =
        options.iter().filter(|option| !fstab::has_option(&mount.options, option)).cloned().collect();
    let outcome = Outcome::pass_if(missing_options.is_empty())
        .at(&mount.file, mount.line)
        .with_current(&mount.options)
        .with_expected(expected_options);
    let is_on_this_mount = |store: &&String| {
        let enclosing_mounts = mounts.iter().filter(|mount| hardening::is_within(store, &mount.target));
        enclosing_mounts.max_by_key(|mount| mount.target.len()).is_some_and(|mount| is_at_path(&mount))
    };

    if !missing_options.is_empty()
        && let Some(store) = facts.system.pod_data.stores.iter().find(is_on_this_mount)
    {
        return Ok(outcome.with_note(format!("the option would also restrict the containers in {store}")));
    }

    let remedy = Remedy::Mount { path: path.to_owned(), options: missing_options };
    Ok(outcome.with_remedy((mount.file == FSTAB).then_some(remedy)))
}

/// Parses a table in the format of fstab(5), without the entries that are mounted only by hand.
fn parse_table(file: &str, content: &[u8]) -> Vec<Mount> {
    let decode_lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let table = Fstab::new(content.to_vec());
    let mounts = table.entries().map(|entry| Mount {
        file: file.to_owned(),
        line: Some(entry.line),
        target: decode_lossy(&entry.target),
        options: decode_lossy(&entry.options),
    });
    mounts.filter(|mount| is_automatic(&mount.options)).collect()
}

/// Returns the mount that a systemd unit defines for a path. fstab overrides a vendor's unit, but neither one
/// in `/etc` nor a drop-in. The last `Options=` wins (systemd.mount(5)).
fn unit_mount(path: &str, is_in_fstab: bool, facts: &Facts) -> Result<Option<Mount>, String> {
    let unit = format!("{}.mount", path.trim_matches('/').replace('-', "\\x2d").replace('/', "-"));
    if !is_in_fstab && !services::is_enabled(&unit, facts)? {
        return Ok(None);
    }

    let unit_file =
        init::unit_file(facts.system, &unit).filter(|file| !is_in_fstab || file.starts_with("/etc/"));
    let mount_at = |file: &str, line, options: &str| Mount {
        file: file.to_owned(),
        line,
        target: path.to_owned(),
        options: options.trim().to_owned(),
    };

    let mut mount = unit_file.as_ref().map(|file| mount_at(file, None, ""));
    for file in unit_file.into_iter().chain(init::unit_drop_ins(facts.system, &unit)) {
        for (number, line) in (1..).zip(facts.system.read_text(&file)?.unwrap_or_default().lines()) {
            if let Some((_, options)) = line.split_once('=').filter(|(key, _)| key.trim() == "Options") {
                mount = Some(mount_at(&file, Some(number), options));
            }
        }
    }
    Ok(mount)
}

/// Returns the mount that the init system makes if fstab has no entry for the path.
fn built_in_mount(path: &str, facts: &Facts) -> Option<Mount> {
    let options = match InitSystem::detect(facts.system) {
        _ if path != SHARED_MEMORY => return None,
        InitSystem::Systemd => "nosuid,nodev",
        InitSystem::OpenRc => "nosuid,nodev,noexec",
        InitSystem::SysV | InitSystem::Unsupported(_) => return None,
    };
    Some(Mount { file: FSTAB.to_owned(), line: None, target: path.to_owned(), options: options.to_owned() })
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use records::Status;

    use super::*;
    use crate::system::System;
    use crate::system::tests::temp_system;

    fn facts(system: &System) -> Facts<'_> {
        Facts::new(system, SystemTime::now())
    }

    #[test]
    fn mount_rules_do_not_apply_without_fstab_entries() {
        let options = ["nodev".to_owned()];
        let (_dir, tree) = temp_system(&[("etc/fstab", "# none\n")]);
        assert_eq!(check("/tmp", &options, &facts(&tree)).unwrap().status, Status::NotApplicable);
        let (_dir, tree) =
            temp_system(&[("etc/fstab", "/dev/a / ext4 defaults 0 1\ntmpfs /tmp tmpfs nosuid 0 0\n")]);
        let outcome = check("/tmp", &options, &facts(&tree)).unwrap();
        assert_eq!((outcome.status, outcome.line), (Status::Fail, Some(2)));
        assert_eq!(check("/home", &[], &facts(&tree)).unwrap().status, Status::Fail);
    }

    // ComplianceAsCode/content#11184
    #[test]
    fn reads_an_enabled_mount_unit_with_its_drop_ins() {
        let files = [
            ("etc/fstab", "/dev/a / ext4 defaults 0 1\n"),
            ("usr/lib/systemd/system/tmp.mount", "[Mount]\nWhere=/tmp\nOptions=nodev\n"),
            ("etc/systemd/system/tmp.mount.d/a.conf", "[Mount]\nOptions=noexec\n"),
            ("etc/systemd/system/local-fs.target.wants/tmp.mount@", "/usr/lib/systemd/system/tmp.mount"),
        ];
        let (_dir, tree) = temp_system(&files);
        let status = |options: &[String]| check("/tmp", options, &facts(&tree)).unwrap().status;
        let statuses = [status(&[]), status(&["noexec".into()]), status(&["nodev".into()])];
        assert_eq!(statuses, [Status::Pass, Status::Pass, Status::Fail]);
        let (_dir, tree) = temp_system(&files[..3]);
        assert_eq!(check("/tmp", &[], &facts(&tree)).unwrap().status, Status::Fail);
    }

    #[test]
    fn last_mount_option_wins_and_a_trailing_slash_is_ignored() {
        let (_dir, tree) = temp_system(&[("etc/fstab", "tmpfs /tmp/ tmpfs noexec,dev,nodev,exec 0 0\n")]);
        let status = |option: &str| check("/tmp", &[option.into()], &facts(&tree)).unwrap().status;
        assert_eq!((status("nodev"), status("noexec")), (Status::Pass, Status::Fail));
    }

    #[test]
    fn only_the_mount_that_a_boot_makes_counts() {
        let status = |path, files: &[(&str, &str)]| {
            check(path, &["noexec".into()], &facts(&temp_system(files).1)).unwrap().status
        };
        let fstab = ("etc/fstab", "tmpfs /tmp tmpfs noexec 0 0\n/dev/b /home xfs noauto,noexec 0 0\n");
        let unit = "[Mount]\nOptions=nodev\n";
        assert_eq!(status("/home", &[fstab]), Status::NotApplicable);
        assert_eq!(status("/tmp", &[fstab, ("usr/lib/systemd/system/tmp.mount", unit)]), Status::Pass);
        assert_eq!(status("/tmp", &[fstab, ("etc/systemd/system/tmp.mount", unit)]), Status::Fail);
        assert_eq!(status("/dev/shm", &[fstab, ("usr/lib/systemd/systemd", "")]), Status::Fail);
        assert_eq!(status("/dev/shm", &[fstab, ("sbin/openrc", "")]), Status::Pass);
    }
}
