//! Checks that `SELinux` and `AppArmor` allow containers to run.

use file_transaction::DesiredEntry;

use crate::{Machine, Requirements, Result};
use file_transaction::InspectionReport;

const SELINUX_CONFIG: &str = "/etc/selinux/config";
const SELINUX_ENFORCE: &str = "/sys/fs/selinux/enforce";

pub(crate) fn check(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    check_selinux(machine, requirements, report)?;
    check_apparmor(machine, report);
    Ok(())
}

fn check_selinux(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    let selinux_config = machine.read_text(SELINUX_CONFIG)?.unwrap_or_default();
    let configured_mode = (1..).zip(selinux_config.lines()).filter_map(|(number, line)| {
        Some((number, line.trim().strip_prefix("SELINUX=")?.trim().to_lowercase()))
    });
    let configured_mode = configured_mode.last();
    let live_enforce_value = machine.read_live(SELINUX_ENFORCE);
    let is_enforcing = live_enforce_value.as_deref().map(str::trim) == Some("1");

    let Some((line, mode)) = configured_mode else {
        if is_enforcing {
            report.warn("selinux", "it is enforced, although not configured").file(SELINUX_ENFORCE);
        } else {
            report.not_applicable("selinux", "it is not used here");
        }
        return Ok(());
    };

    if requirements.options.selinux_permissive && (mode == "enforcing" || is_enforcing) {
        report
            .fail_fixable("selinux", "permissive by request")
            .file(SELINUX_CONFIG)
            .line(line)
            .current(mode)
            .want("permissive");
        report.desired_entries.push(machine.with_content(SELINUX_CONFIG, set_permissive(&selinux_config)));
        if is_enforcing {
            report.desired_entries.push(DesiredEntry::setting(SELINUX_ENFORCE, Some("0")));
        }
        return Ok(());
    }

    // Without the container policy package, containerd's files do not get their labels.
    let has_container_policy =
        ["/usr/share/selinux/packages/container.pp.bz2", "/usr/share/selinux/packages/container.pp"]
            .iter()
            .any(|path| machine.exists(path))
            || ["100", "200"].iter().any(|level| {
                machine.exists(&format!("/var/lib/selinux/targeted/active/modules/{level}/container"))
            });
    if mode == "enforcing" && !has_container_policy {
        report
            .fail("selinux", "it is enforced, but the policy has no rules for containers")
            .file(SELINUX_CONFIG)
            .line(line)
            .current(mode)
            .fix("install container-selinux, or `node-prep apply --selinux permissive`")
            .reference(
                "https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/install-kubeadm/",
            );
    } else {
        report.pass("selinux", "Kubernetes works with it").file(SELINUX_CONFIG).line(line).current(mode);
    }

    Ok(())
}

/// Sets SELINUX=permissive in the configuration, and changes nothing else.
fn set_permissive(text: &str) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        if line.trim_start().starts_with("SELINUX=") {
            let end = &line[line.trim_end().len()..];
            format!("SELINUX=permissive{end}")
        } else {
            line.to_owned()
        }
    });
    lines.collect()
}

fn check_apparmor(machine: &Machine, report: &mut InspectionReport) {
    let apparmor_enabled = machine.read_live("/sys/module/apparmor/parameters/enabled");
    let has_parser =
        ["/sbin/apparmor_parser", "/usr/sbin/apparmor_parser"].iter().any(|path| machine.exists(path));

    match apparmor_enabled.as_deref().map(str::trim) {
        Some("Y") if !has_parser => {
            report
                .fail("apparmor", "the kernel has it, but without its parser containerd starts no containers")
                .fix("install apparmor");
        }
        Some("Y") => {
            report.pass("apparmor", "containerd loads its profile").current("enabled");
        }
        _ => {
            report.not_applicable("apparmor", "it is not used here");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_permissive_changes_only_the_mode() {
        let selinux_config = "# SELINUX= can be\r\nSELINUX=enforcing\r\nSELINUXTYPE=targeted\r\n";
        assert_eq!(set_permissive(selinux_config), selinux_config.replace("=enforcing", "=permissive"));
    }
}
