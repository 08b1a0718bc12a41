//! Kernel parameters, modules and mounts: what runs, and what will run after a boot.

use std::fs;

use base_image_records::Remedy;
use conf::fstab::{self, Fstab};
use conf::sysctl;
use hardening::Files;
use hardening::kernel::find_module_block;

use super::{Found, services, value};
use crate::facts::Facts;
use crate::rules::Expected;

pub(super) fn parameter(key: &str, expected: &Expected, facts: &Facts) -> Result<Found, String> {
    let files = facts.sysctl()?;
    let name = sysctl::normalize_key(key);
    let accepted = Some(expected.accepted());
    let remedy = expected.target().map(|value| Remedy::Sysctl { key: key.to_owned(), value, accepted });
    let winners = files.effective_assignments(key);
    let is_good =
        |line: &&&sysctl::Assignment| line.value.as_ref().is_some_and(|value| expected.holds(value));
    // Whoever reads them: one bad end is enough.
    let winner = winners.iter().find(|line| !is_good(line)).or_else(|| winners.first());
    let mut found =
        value(expected, winner.and_then(|line| line.value.as_deref()), expected.default.as_deref());
    if let Some(line) = winner {
        found = found.at(&line.file, Some(line.line));
    }
    let path = format!("/proc/sys/{name}");
    // In a container all but the network's belong to the machine it runs on.
    let is_own = || name.starts_with("net/") || !node::Machine::running().is_container();
    if facts.system.is_running() && found.status == records::Status::Pass && is_own() {
        match fs::read_to_string(&path) {
            Ok(now) if !expected.holds(now.trim()) => {
                found =
                    value(expected, Some(now.trim()), None).at(path, None).note("it runs with another value");
            }
            _ => {}
        }
    }
    Ok(found.mended_by(remedy))
}

pub(super) fn module(name: &str, wanted: bool, facts: &Facts) -> Result<Found, String> {
    let forbidden = find_module_block(facts.system, name)?;
    let at = |found: Found| match &forbidden {
        Some((file, line)) => found.at(file, Some(*line)),
        None => found,
    };
    if wanted {
        let found = Found::holds(forbidden.is_none()).is(name).should_be("not forbidden");
        return Ok(at(found));
    }
    if let Some(list) = built_in(name, facts)? {
        let found = Found::new(records::Status::Warn).at(list, None).is(name);
        return Ok(found.note("it is built into the kernel, so modprobe cannot disable it"));
    }
    if forbidden.is_none() && facts.modules()?.is_some_and(|all| !all.contains(&plain(name))) {
        return Ok(Found::holds(true).is(name).note("no kernel here has it"));
    }
    let found = Found::holds(forbidden.is_some()).is(name).should_be(format!("install {name} /bin/false"));
    Ok(at(found).mended_by(Remedy::Module { name: name.to_owned() }))
}

/// The list of a kernel that has a module built in.
fn built_in(name: &str, facts: &Facts) -> Result<Option<String>, String> {
    let end = format!("/{}.ko", plain(name));
    for path in facts.system.glob("/lib/modules/*/modules.builtin") {
        if facts.system.text(&path)?.is_some_and(|text| plain(&text).lines().any(|line| line.ends_with(&end)))
        {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// A module's name as the kernel says it.
fn plain(name: &str) -> String {
    name.replace('-', "_")
}

/// What fstab says, or else a mount unit; on a machine that runs, what is mounted.
pub(super) fn mount(path: &str, options: &[String], facts: &Facts) -> Result<Found, String> {
    let want = if options.is_empty() { "a separate file system".to_owned() } else { options.join(",") };
    let table = Fstab::new(facts.system.bytes("/etc/fstab")?.unwrap_or_default().to_vec());
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut entries: Vec<_> =
        table.entries().map(|entry| (entry.line, text(&entry.target), text(&entry.options))).collect();
    let mut file = "/etc/fstab";
    let now = if facts.system.is_running() { fs::read_to_string("/proc/self/mounts").ok() } else { None };
    let has_entry = entries.iter().any(|(_, target, _)| fstab::is_same_mount_point(target, path));
    if let Some(now) = now.filter(|_| !has_entry) {
        file = "/proc/self/mounts";
        let rows = (1..).zip(now.lines()).filter_map(|(line, row)| {
            let mut words = row.split(' ').skip(1);
            let (target, _, options) = (words.next()?, words.next()?, words.next()?);
            Some((line, target.to_owned(), options.to_owned()))
        });
        entries = rows.collect();
    } else if entries.is_empty() {
        return Ok(Found::not_applicable("nothing is mounted here yet: this is decided at installation"));
    }
    // What is mounted last lies on top.
    let entry = entries.iter().rfind(|(_, target, _)| fstab::is_same_mount_point(target, path));
    let Some((line, _, has)) = entry else {
        if file == "/etc/fstab"
            && let Some(found) = mount_unit(path, options, facts)?
        {
            return Ok(found.should_be(want));
        }
        // Without an entry systemd mounts some itself, with options of its own.
        let is_own = options.is_empty();
        let found =
            if is_own { Found::holds(false) } else { Found::not_applicable("not a separate file system") };
        return Ok(found.at(file, None).should_be(want));
    };
    let lacks: Vec<_> = options.iter().filter(|option| !fstab::has_option(has, option)).cloned().collect();
    let found = Found::holds(lacks.is_empty()).at(file, Some(*line)).is(has).should_be(want);
    let is_on_it = |store: &&String| {
        let mounts =
            entries.iter().map(|(_, target, _)| target).filter(|target| hardening::is_within(store, target));
        mounts
            .max_by_key(|target| target.len())
            .is_some_and(|target| fstab::is_same_mount_point(target, path))
    };
    if let Some(store) = facts.system.pod_data.stores.iter().find(is_on_it).filter(|_| !lacks.is_empty()) {
        return Ok(found.note(format!("the option would also restrict the containers in {store}")));
    }
    Ok(found
        .mended_by((file == "/etc/fstab").then(|| Remedy::Mount { path: path.to_owned(), options: lacks })))
}

/// What the unit says that mounts a path at boot; the last `Options=` counts (systemd.mount(5)).
fn mount_unit(path: &str, options: &[String], facts: &Facts) -> Result<Option<Found>, String> {
    let name = path.trim_matches('/').replace('-', "\\x2d").replace('/', "-");
    let files = services::started_by(&format!("{name}.mount"), facts)?;
    let Some(own) = files.first() else { return Ok(None) };
    let (mut file, mut line, mut has) = (own, None, String::new());
    for path in &files {
        for (number, said) in (1..).zip(facts.system.text(path)?.unwrap_or_default().lines()) {
            if let Some((_, value)) = said.split_once('=').filter(|(key, _)| key.trim() == "Options") {
                (file, line, has) = (path, Some(number), value.trim().to_owned());
            }
        }
    }
    let holds = options.iter().all(|option| fstab::has_option(&has, option));
    Ok(Some(Found::holds(holds).at(file, line).is(has)))
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use records::Status;

    use super::*;
    use crate::system::System;
    use crate::system::tests::system;

    fn facts(system: &System) -> Facts<'_> {
        Facts::new(system, SystemTime::now())
    }

    #[test]
    fn the_last_file_by_name_wins_for_systemd_and_sysctl_conf_for_procps() {
        let (_folder, tree) = system(&[
            ("etc/sysctl.d/90-a.conf", "kernel.kptr_restrict = 0\nkernel/sysrq=0\n"),
            ("usr/lib/sysctl.d/95-b.conf", "kernel.kptr_restrict = 2\n"),
            ("usr/lib/sysctl.d/90-a.conf", "kernel.sysrq = 1\n"),
            ("etc/sysctl.conf", "kernel.dmesg_restrict = 0\n"),
            ("etc/sysctl.d/10-c.conf", "kernel.dmesg_restrict = 1\n"),
        ]);
        let judged = |key: &str, value: &str| {
            let expected = Expected { any: vec![value.to_owned()], ..Expected::default() };
            let found = parameter(key, &expected, &facts(&tree)).unwrap();
            (found.status, found.file.unwrap_or_default())
        };
        assert_eq!(judged("kernel.kptr_restrict", "2"), (Status::Pass, "/usr/lib/sysctl.d/95-b.conf".into()));
        assert_eq!(judged("kernel.sysrq", "0"), (Status::Pass, "/etc/sysctl.d/90-a.conf".into()));
        assert_eq!(judged("kernel.dmesg_restrict", "1"), (Status::Fail, "/etc/sysctl.conf".into()));
        assert_eq!(judged("vm.swappiness", "1"), (Status::Fail, String::new()));
    }

    #[test]
    fn a_blacklist_does_not_keep_a_module_from_being_loaded_by_name() {
        let (_folder, tree) =
            system(&[("etc/modprobe.d/a.conf", "blacklist sctp\ninstall usb-storage /bin/true\n")]);
        let status = |name: &str, wanted| module(name, wanted, &facts(&tree)).unwrap().status;
        assert_eq!((status("sctp", false), status("usb_storage", false)), (Status::Fail, Status::Pass));
        assert_eq!((status("overlay", true), status("usb_storage", true)), (Status::Pass, Status::Fail));
    }

    #[test]
    fn a_tree_without_a_table_is_not_judged_by_its_mounts() {
        let options = ["nodev".to_owned()];
        let (_folder, tree) = system(&[("etc/fstab", "# none\n")]);
        assert_eq!(mount("/tmp", &options, &facts(&tree)).unwrap().status, Status::NotApplicable);
        let (_folder, tree) =
            system(&[("etc/fstab", "/dev/a / ext4 defaults 0 1\ntmpfs /tmp tmpfs nosuid 0 0\n")]);
        let found = mount("/tmp", &options, &facts(&tree)).unwrap();
        assert_eq!((found.status, found.line), (Status::Fail, Some(2)));
        assert_eq!(mount("/home", &[], &facts(&tree)).unwrap().status, Status::Fail);
    }

    // ComplianceAsCode/content#11184
    #[test]
    fn a_mount_unit_counts_with_its_drop_ins_if_it_is_enabled() {
        let files = [
            ("etc/fstab", "/dev/a / ext4 defaults 0 1\n"),
            ("usr/lib/systemd/system/tmp.mount", "[Mount]\nWhere=/tmp\nOptions=nodev\n"),
            ("etc/systemd/system/tmp.mount.d/a.conf", "[Mount]\nOptions=noexec\n"),
            ("etc/systemd/system/local-fs.target.wants/tmp.mount@", "/usr/lib/systemd/system/tmp.mount"),
        ];
        let (_folder, tree) = system(&files);
        let status = |options: &[String]| mount("/tmp", options, &facts(&tree)).unwrap().status;
        let found = [status(&[]), status(&["noexec".into()]), status(&["nodev".into()])];
        assert_eq!(found, [Status::Pass, Status::Pass, Status::Fail]);
        let (_folder, tree) = system(&files[..3]);
        assert_eq!(mount("/tmp", &[], &facts(&tree)).unwrap().status, Status::Fail);
    }

    #[test]
    fn the_last_option_counts_and_a_slash_at_the_end_does_not() {
        let (_folder, tree) = system(&[("etc/fstab", "tmpfs /tmp/ tmpfs noexec,dev,nodev,exec 0 0\n")]);
        let status = |option: &str| mount("/tmp", &[option.into()], &facts(&tree)).unwrap().status;
        assert_eq!((status("nodev"), status("noexec")), (Status::Pass, Status::Fail));
    }

    #[test]
    fn a_module_that_is_built_in_does_not_pass() {
        let (_folder, tree) = system(&[
            ("lib/modules/6/modules.dep", ""),
            ("lib/modules/6/modules.builtin", "kernel/drivers/usb/storage/usb-storage.ko\n"),
        ]);
        let status = |name: &str| module(name, false, &facts(&tree)).unwrap().status;
        assert_eq!((status("usb_storage"), status("storage")), (Status::Warn, Status::Pass));
    }
}
