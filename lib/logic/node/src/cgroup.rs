//! Checks that the host uses cgroup v2, managed by systemd.

use conf::os_release::Family;
use nix::sys::statfs::{CGROUP2_SUPER_MAGIC, statfs};

use crate::{Machine, Requirements};
use file_transaction::InspectionReport;

const CGROUP_MOUNT: &str = "/sys/fs/cgroup";
const DOCS_URL: &str = "https://kubernetes.io/docs/concepts/architecture/cgroups/";
/// First Kubernetes version whose kubelet rejects cgroup v1 by default (failCgroupV1).
const REJECTS_V1_SINCE: (u32, u32) = (1, 35);

pub(crate) fn check(machine: &Machine, requirements: &Requirements, report: &mut InspectionReport) {
    if !requirements.is_node() {
        report.not_applicable("cgroup", "no kubelet runs here");
        return;
    }

    let (major, minor) = requirements.kubernetes_version();
    let rejects_v1 = (major, minor) >= REJECTS_V1_SINCE;
    let fix = "remove systemd.unified_cgroup_hierarchy=0 and cgroup_no_v1 from the kernel's command line (or add systemd.unified_cgroup_hierarchy=1), then reboot";
    match version(machine) {
        Some(2) => {
            report.pass("cgroup", "cgroup version 2").current("v2");
        }
        Some(_) if rejects_v1 && is_v1_allowed(machine, requirements) => {
            let message = "cgroup version 1 is deprecated, and the kubelet is configured to accept it";
            report.warn("cgroup", message).current("v1").want("v2").fix(fix).reference(DOCS_URL);
        }
        Some(_) if rejects_v1 => {
            let message = format!("kubelet {major}.{minor} does not support cgroup version 1");
            report.fail("cgroup", message).current("v1").want("v2").fix(fix).reference(DOCS_URL);
        }
        Some(_) => {
            let message = "kubelet 1.35 and later do not support cgroup version 1";
            report.warn("cgroup", message).current("v1").want("v2").fix(fix).reference(DOCS_URL);
        }
        None => {
            report
                .unknown("cgroup", "the cgroup version of this system is unknown")
                .want("v2")
                .reference(DOCS_URL);
        }
    }

    if machine.is_running() && !machine.exists_live("/run/systemd/system") {
        report
            .warn(
                "cgroup-driver",
                "systemd does not run here: kubelet and containerd need the cgroupfs driver",
            )
            .reference(DOCS_URL);
    } else {
        report.pass("cgroup-driver", "systemd manages cgroups: use the systemd driver");
    }
}

/// Returns whether the kubelet's flag in the document, or else its configuration file, turns `failCgroupV1` off.
fn is_v1_allowed(machine: &Machine, requirements: &Requirements) -> bool {
    let settings = requirements.platform.node_settings(requirements.host);
    if let Some(value) = settings.kubelet_flags.get("fail-cgroupv1") {
        return value == "false";
    }
    let config = machine.read_text("/var/lib/kubelet/config.yaml").ok().flatten().unwrap_or_default();
    config.lines().any(|line| line.trim_end() == "failCgroupV1: false")
}

/// Returns the cgroup version. For a tree, returns the version that its system would boot with.
pub(crate) fn version(machine: &Machine) -> Option<u8> {
    if machine.is_running() {
        let stats = statfs(CGROUP_MOUNT).ok()?;
        return Some(if stats.filesystem_type() == CGROUP2_SUPER_MAGIC { 2 } else { 1 });
    }

    for path in ["/etc/default/grub", "/etc/kernel/cmdline", "/etc/default/grub.d/50-cloudimg-settings.cfg"] {
        let boot_config = machine.read_text(path).ok().flatten().unwrap_or_default();
        let lines = || boot_config.lines().filter(|line| !line.trim_start().starts_with('#'));
        let has_value = |value: &str| {
            lines().any(|line| line.contains(&format!("systemd.unified_cgroup_hierarchy={value}")))
        };
        match (has_value("0") || has_value("false") || has_value("no"), has_value("1") || has_value("true")) {
            (true, false) => return Some(1),
            (false, true) => return Some(2),
            _ => {}
        }
    }

    let os = machine.os_release().ok()?;
    let release: f32 = os.version.as_deref()?.parse().ok()?;

    // These are the first releases whose systemd mounts version 2 by default.
    let first_v2_release = match (os.id.as_str(), os.family()) {
        ("debian", _) => 11.0,
        ("ubuntu", _) => 21.10,
        ("fedora", _) => 31.0,
        (_, Family::RedHat) => 9.0,
        _ => return None,
    };
    Some(if release >= first_v2_release { 2 } else { 1 })
}
