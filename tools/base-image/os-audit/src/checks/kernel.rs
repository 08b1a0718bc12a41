//! Checks of kernel parameters, modules and mounts, both as configured for the next boot and as running.

use std::fs;

use base_image_records::Remedy;
use conf::fstab::{self, Fstab};
use conf::sysctl;
use hardening::Files;
use hardening::kernel::find_module_block;

use super::{Outcome, check_value, services};
use crate::facts::Facts;
use crate::rules::ValueConstraint;

pub(super) fn check_sysctl(key: &str, expected: &ValueConstraint, facts: &Facts) -> Result<Outcome, String> {
    let parameters = facts.sysctl()?;
    let normalized_key = sysctl::normalize_key(key);
    let accepted = Some(expected.accepted_values());
    let remedy = expected.target_value().map(|value| Remedy::Sysctl { key: key.to_owned(), value, accepted });
    let assignments = parameters.effective_assignments(key);
    let is_accepted =
        |line: &&&sysctl::Assignment| line.value.as_ref().is_some_and(|value| expected.accepts(value));
    // systemd-sysctl and procps may end up with different values; the check fails if either is not accepted.
    let assignment = assignments.iter().find(|line| !is_accepted(line)).or_else(|| assignments.first());
    let mut outcome = check_value(
        expected,
        assignment.and_then(|line| line.value.as_deref()),
        expected.default_value.as_deref(),
    );
    if let Some(line) = assignment {
        outcome = outcome.at(&line.file, Some(line.line));
    }
    let path = format!("/proc/sys/{normalized_key}");
    // In a container, only `net.*` parameters are namespaced; the others belong to the host.
    let is_local = || normalized_key.starts_with("net/") || !node::Machine::running().is_container();
    if facts.system.is_running() && outcome.status == records::Status::Pass && is_local() {
        match fs::read_to_string(&path) {
            Ok(running) if !expected.accepts(running.trim()) => {
                outcome = check_value(expected, Some(running.trim()), None)
                    .at(path, None)
                    .with_note("it runs with another value");
            }
            _ => {}
        }
    }
    Ok(outcome.with_remedy(remedy))
}

pub(super) fn check_module(name: &str, is_required: bool, facts: &Facts) -> Result<Outcome, String> {
    let blocking_line = find_module_block(facts.system, name)?;
    let with_location = |outcome: Outcome| match &blocking_line {
        Some((file, line)) => outcome.at(file, Some(*line)),
        None => outcome,
    };
    if is_required {
        let outcome =
            Outcome::pass_if(blocking_line.is_none()).with_current(name).with_expected("not forbidden");
        return Ok(with_location(outcome));
    }
    if let Some(builtin_list_path) = find_builtin_list(name, facts)? {
        let outcome = Outcome::new(records::Status::Warn).at(builtin_list_path, None).with_current(name);
        return Ok(outcome.with_note("it is built into the kernel, so modprobe cannot disable it"));
    }
    if blocking_line.is_none()
        && facts.modules()?.is_some_and(|modules| !modules.contains(&normalize_module_name(name)))
    {
        return Ok(Outcome::pass_if(true).with_current(name).with_note("no kernel here has it"));
    }
    let outcome = Outcome::pass_if(blocking_line.is_some())
        .with_current(name)
        .with_expected(format!("install {name} /bin/false"));
    Ok(with_location(outcome).with_remedy(Remedy::Module { name: name.to_owned() }))
}

/// Returns the path of a `modules.builtin` file that lists the module.
fn find_builtin_list(name: &str, facts: &Facts) -> Result<Option<String>, String> {
    let suffix = format!("/{}.ko", normalize_module_name(name));
    for path in facts.system.glob("/lib/modules/*/modules.builtin") {
        if facts
            .system
            .read_text(&path)?
            .is_some_and(|text| normalize_module_name(&text).lines().any(|line| line.ends_with(&suffix)))
        {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Replaces `-` with `_`, as the kernel does in module names.
fn normalize_module_name(name: &str) -> String {
    name.replace('-', "_")
}

/// Checks the mount options of a path in fstab, or else in a mount unit. On a running host, a path without an
/// fstab entry is checked in `/proc/self/mounts`.
pub(super) fn check_mount(path: &str, options: &[String], facts: &Facts) -> Result<Outcome, String> {
    let expected_options =
        if options.is_empty() { "a separate file system".to_owned() } else { options.join(",") };
    let fstab_file = Fstab::new(facts.system.read_bytes("/etc/fstab")?.unwrap_or_default().to_vec());
    let decode_lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut entries: Vec<_> = fstab_file
        .entries()
        .map(|entry| (entry.line, decode_lossy(&entry.target), decode_lossy(&entry.options)))
        .collect();
    let mut file = "/etc/fstab";
    let live_mounts =
        if facts.system.is_running() { fs::read_to_string("/proc/self/mounts").ok() } else { None };
    let has_entry = entries.iter().any(|(_, target, _)| fstab::is_same_mount_point(target, path));
    if let Some(live_mounts) = live_mounts.filter(|_| !has_entry) {
        file = "/proc/self/mounts";
        let rows = (1..).zip(live_mounts.lines()).filter_map(|(line, row)| {
            let mut mount_fields = row.split(' ').skip(1);
            let (target, _, options) = (mount_fields.next()?, mount_fields.next()?, mount_fields.next()?);
            Some((line, target.to_owned(), options.to_owned()))
        });
        entries = rows.collect();
    } else if entries.is_empty() {
        return Ok(Outcome::not_applicable("nothing is mounted here yet: this is decided at installation"));
    }
    // A later mount hides earlier ones at the same path.
    let entry = entries.iter().rfind(|(_, target, _)| fstab::is_same_mount_point(target, path));
    let Some((line, _, mount_options)) = entry else {
        if file == "/etc/fstab"
            && let Some(outcome) = check_mount_unit(path, options, facts)?
        {
            return Ok(outcome.with_expected(expected_options));
        }
        // Without an entry, systemd mounts some file systems itself, with its own options.
        let requires_separate_fs = options.is_empty();
        let outcome = if requires_separate_fs {
            Outcome::pass_if(false)
        } else {
            Outcome::not_applicable("not a separate file system")
        };
        return Ok(outcome.at(file, None).with_expected(expected_options));
    };
    let missing_options: Vec<_> =
        options.iter().filter(|option| !fstab::has_option(mount_options, option)).cloned().collect();
    let outcome = Outcome::pass_if(missing_options.is_empty())
        .at(file, Some(*line))
        .with_current(mount_options)
        .with_expected(expected_options);
    let is_on_this_mount = |store: &&String| {
        let mounts =
            entries.iter().map(|(_, target, _)| target).filter(|target| hardening::is_within(store, target));
        mounts
            .max_by_key(|target| target.len())
            .is_some_and(|target| fstab::is_same_mount_point(target, path))
    };
    if let Some(store) =
        facts.system.pod_data.stores.iter().find(is_on_this_mount).filter(|_| !missing_options.is_empty())
    {
        return Ok(outcome.with_note(format!("the option would also restrict the containers in {store}")));
    }
    Ok(outcome.with_remedy(
        (file == "/etc/fstab").then(|| Remedy::Mount { path: path.to_owned(), options: missing_options }),
    ))
}

/// Checks the enabled systemd mount unit of a path, if there is one. The last `Options=` wins
/// (systemd.mount(5)).
fn check_mount_unit(path: &str, options: &[String], facts: &Facts) -> Result<Option<Outcome>, String> {
    let name = path.trim_matches('/').replace('-', "\\x2d").replace('/', "-");
    let files = services::enabled_unit_files(&format!("{name}.mount"), facts)?;
    let Some(unit_file) = files.first() else { return Ok(None) };
    let (mut file, mut line, mut mount_options) = (unit_file, None, String::new());
    for path in &files {
        for (line_number, line_text) in (1..).zip(facts.system.read_text(path)?.unwrap_or_default().lines()) {
            if let Some((_, value)) = line_text.split_once('=').filter(|(key, _)| key.trim() == "Options") {
                (file, line, mount_options) = (path, Some(line_number), value.trim().to_owned());
            }
        }
    }
    let has_all_options = options.iter().all(|option| fstab::has_option(&mount_options, option));
    Ok(Some(Outcome::pass_if(has_all_options).at(file, line).with_current(mount_options)))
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
    fn sysctl_precedence_follows_both_systemd_and_procps() {
        let (_dir, tree) = temp_system(&[
            ("etc/sysctl.d/90-a.conf", "kernel.kptr_restrict = 0\nkernel/sysrq=0\n"),
            ("usr/lib/sysctl.d/95-b.conf", "kernel.kptr_restrict = 2\n"),
            ("usr/lib/sysctl.d/90-a.conf", "kernel.sysrq = 1\n"),
            ("etc/sysctl.conf", "kernel.dmesg_restrict = 0\n"),
            ("etc/sysctl.d/10-c.conf", "kernel.dmesg_restrict = 1\n"),
        ]);
        let check = |key: &str, value: &str| {
            let expected = ValueConstraint { any_of: vec![value.to_owned()], ..ValueConstraint::default() };
            let outcome = check_sysctl(key, &expected, &facts(&tree)).unwrap();
            (outcome.status, outcome.file.unwrap_or_default())
        };
        assert_eq!(check("kernel.kptr_restrict", "2"), (Status::Pass, "/usr/lib/sysctl.d/95-b.conf".into()));
        assert_eq!(check("kernel.sysrq", "0"), (Status::Pass, "/etc/sysctl.d/90-a.conf".into()));
        assert_eq!(check("kernel.dmesg_restrict", "1"), (Status::Fail, "/etc/sysctl.conf".into()));
        assert_eq!(check("vm.swappiness", "1"), (Status::Fail, String::new()));
    }

    #[test]
    fn blacklist_alone_does_not_disable_a_module() {
        let (_dir, tree) =
            temp_system(&[("etc/modprobe.d/a.conf", "blacklist sctp\ninstall usb-storage /bin/true\n")]);
        let status = |name: &str, is_required| check_module(name, is_required, &facts(&tree)).unwrap().status;
        assert_eq!((status("sctp", false), status("usb_storage", false)), (Status::Fail, Status::Pass));
        assert_eq!((status("overlay", true), status("usb_storage", true)), (Status::Pass, Status::Fail));
    }

    #[test]
    fn mount_rules_do_not_apply_without_fstab_entries() {
        let options = ["nodev".to_owned()];
        let (_dir, tree) = temp_system(&[("etc/fstab", "# none\n")]);
        assert_eq!(check_mount("/tmp", &options, &facts(&tree)).unwrap().status, Status::NotApplicable);
        let (_dir, tree) =
            temp_system(&[("etc/fstab", "/dev/a / ext4 defaults 0 1\ntmpfs /tmp tmpfs nosuid 0 0\n")]);
        let outcome = check_mount("/tmp", &options, &facts(&tree)).unwrap();
        assert_eq!((outcome.status, outcome.line), (Status::Fail, Some(2)));
        assert_eq!(check_mount("/home", &[], &facts(&tree)).unwrap().status, Status::Fail);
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
        let status = |options: &[String]| check_mount("/tmp", options, &facts(&tree)).unwrap().status;
        let statuses = [status(&[]), status(&["noexec".into()]), status(&["nodev".into()])];
        assert_eq!(statuses, [Status::Pass, Status::Pass, Status::Fail]);
        let (_dir, tree) = temp_system(&files[..3]);
        assert_eq!(check_mount("/tmp", &[], &facts(&tree)).unwrap().status, Status::Fail);
    }

    #[test]
    fn last_mount_option_wins_and_a_trailing_slash_is_ignored() {
        let (_dir, tree) = temp_system(&[("etc/fstab", "tmpfs /tmp/ tmpfs noexec,dev,nodev,exec 0 0\n")]);
        let status = |option: &str| check_mount("/tmp", &[option.into()], &facts(&tree)).unwrap().status;
        assert_eq!((status("nodev"), status("noexec")), (Status::Pass, Status::Fail));
    }

    #[test]
    fn warns_about_a_built_in_module() {
        let (_dir, tree) = temp_system(&[
            ("lib/modules/6/modules.dep", ""),
            ("lib/modules/6/modules.builtin", "kernel/drivers/usb/storage/usb-storage.ko\n"),
        ]);
        let status = |name: &str| check_module(name, false, &facts(&tree)).unwrap().status;
        assert_eq!((status("usb_storage"), status("storage")), (Status::Warn, Status::Pass));
    }
}
