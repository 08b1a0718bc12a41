//! Checks of kernel parameters and modules, both as configured for the next boot and as running.

use std::fs;

use cluster_records::Remedy;
use conf::sysctl;
use hardening::kernel::{built_in_defaults, find_module_block};
use hardening::{Files, init};

use super::{Outcome, check_value, services};
use crate::facts::Facts;
use crate::rules::ValueConstraint;

pub(super) fn check_sysctl(key: &str, expected: &ValueConstraint, facts: &Facts) -> Result<Outcome, String> {
    let parameters = facts.sysctl()?;
    let normalized_key = sysctl::normalize_key(key);
    let accepted = Some(expected.accepted_values());
    let remedy = expected.target_value().map(|value| Remedy::Sysctl { key: key.to_owned(), value, accepted });
    let disabled_loader = services::disabled_sysctl_loader(facts)?;
    let is_rejected =
        |line: &&sysctl::Assignment| line.value.as_ref().is_some_and(|value| !expected.accepts(value));

    // A boot and `sysctl --system` may end up with different values; the check fails if either is not accepted.
    let assignments = parameters.effective_assignments(key);
    let at_boot = if disabled_loader.is_none() { parameters.boot_assignment(key) } else { None };
    let mut outcome = match assignments.iter().copied().find(is_rejected).or(at_boot) {
        Some(line) => check_value(expected, line.value.as_deref(), None).at(&line.file, Some(line.line)),
        None => check_kernel_default(key, expected, facts)?,
    };
    if at_boot.is_none() && outcome.status == records::Status::Fail {
        if let Some(service) = disabled_loader {
            return Ok(
                outcome.with_note(format!("no parameter is set at boot, since {service} does not start"))
            );
        }
        if assignments.iter().any(|line| line.value.is_some() && !is_rejected(line)) {
            outcome = outcome.with_note(format!("{} is not read at boot", sysctl::SYSCTL_CONF));
        }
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

/// Checks the value of a parameter that no file sets. It must pass in every installed kernel.
fn check_kernel_default(key: &str, expected: &ValueConstraint, facts: &Facts) -> Result<Outcome, String> {
    let defaults = built_in_defaults(facts.system, key)?;
    Ok(match defaults.iter().find(|default| !expected.accepts(&default.text)).or(defaults.first()) {
        Some(default) => {
            check_value(expected, None, Some(&default.text)).at(&default.file, Some(default.line))
        }
        None => check_value(expected, None, expected.default_value.as_deref()),
    })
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

    let has_module = facts.modules()?.is_some_and(|modules| modules.contains(&normalize_module_name(name)));
    if has_module && init::is_busybox(facts.system, "/sbin/modprobe") {
        let outcome = Outcome::pass_if(false).at("/sbin/modprobe", None).with_current(name);
        return Ok(outcome.with_note("the modprobe of BusyBox ignores `install` commands: install kmod"));
    }

    let outcome = Outcome::pass_if(blocking_line.is_some())
        .with_current(name)
        .with_expected(format!("install {name} /bin/false"));
    Ok(with_location(outcome).with_remedy(Remedy::Module { name: name.to_owned() }))
}

/// Whether modprobe is told not to load the module.
pub(super) fn is_blocked(name: &str, facts: &Facts) -> bool {
    find_module_block(facts.system, name).is_ok_and(|line| line.is_some())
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
    fn unset_parameter_has_the_default_of_the_installed_kernels() {
        let status = |files: &[(&str, &str)]| {
            let expected = ValueConstraint { any_of: vec!["1".to_owned()], ..ValueConstraint::default() };
            check_sysctl("kernel.dmesg_restrict", &expected, &facts(&temp_system(files).1)).unwrap().status
        };
        let strict = ("boot/config-6.1", "CONFIG_SECURITY_DMESG_RESTRICT=y\n");
        let loose = ("boot/config-6.2", "# CONFIG_SECURITY_DMESG_RESTRICT is not set\n");
        assert_eq!([status(&[strict]), status(&[strict, loose])], [Status::Pass, Status::Fail]);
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
    fn warns_about_a_built_in_module() {
        let (_dir, tree) = temp_system(&[
            ("lib/modules/6/modules.dep", ""),
            ("lib/modules/6/modules.builtin", "kernel/drivers/usb/storage/usb-storage.ko\n"),
        ]);
        let status = |name: &str| check_module(name, false, &facts(&tree)).unwrap().status;
        assert_eq!((status("usb_storage"), status("storage")), (Status::Warn, Status::Pass));
    }
}
