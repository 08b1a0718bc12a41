//! Checks for the programs that the kubelet, kubeadm and kube-proxy run.
//!
//! A program only has to exist; the package that installed it does not matter.

use conf::os_release::Family;
use platform::Role;

use crate::{Machine, Requirements, Result};
use file_transaction::InspectionReport;

/// A program, and its package on Debian and RHEL.
type RequiredProgram = (&'static str, &'static str, &'static str);

const NODE_PROGRAMS: [RequiredProgram; 9] = [
    ("conntrack", "conntrack", "conntrack-tools"),
    ("ethtool", "ethtool", "ethtool"),
    ("ip", "iproute2", "iproute"),
    ("tc", "iproute2", "iproute-tc"),
    ("iptables", "iptables", "iptables-nft"),
    ("ebtables", "ebtables", "iptables-nft"),
    ("modprobe", "kmod", "kmod"),
    ("mount", "mount", "util-linux"),
    ("socat", "socat", "socat"),
];
const BALANCER_PROGRAMS: [RequiredProgram; 3] = [
    ("haproxy", "haproxy", "haproxy"),
    ("keepalived", "keepalived", "keepalived"),
    ("ip", "iproute2", "iproute"),
];
const SEARCH_PATH: [&str; 6] =
    ["/usr/sbin", "/usr/bin", "/sbin", "/bin", "/usr/local/sbin", "/usr/local/bin"];

/// Returns the packages that provide the missing programs, without duplicates; empty on a system with neither
/// apt nor dnf.
///
/// # Errors
/// Fails if os-release cannot be read.
pub fn missing_packages(machine: &Machine, requirements: &Requirements) -> Result<Vec<&'static str>> {
    let family = machine.os_release()?.family();
    let mut packages: Vec<_> = missing_programs(machine, requirements)
        .filter_map(|program| package_name(&program, family))
        .collect();
    packages.sort_unstable();
    packages.dedup();
    Ok(packages)
}

fn missing_programs<'a>(
    machine: &'a Machine,
    requirements: &'a Requirements,
) -> impl Iterator<Item = RequiredProgram> + 'a {
    let node_programs = NODE_PROGRAMS.into_iter().filter(|_| requirements.is_node());
    let balancer_programs = BALANCER_PROGRAMS.into_iter().filter(|_| requirements.host.has_role(Role::Lb));
    let is_installed =
        |command: &str| SEARCH_PATH.iter().any(|directory| machine.exists(&format!("{directory}/{command}")));
    node_programs.chain(balancer_programs).filter(move |(command, ..)| !is_installed(command))
}

fn package_name(program: &RequiredProgram, family: Family) -> Option<&'static str> {
    match family {
        Family::Debian => Some(program.1),
        Family::RedHat => Some(program.2),
        Family::Other => None,
    }
}

pub(crate) fn check(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    let family = machine.os_release()?.family();
    let mut has_all_programs = true;
    for program in missing_programs(machine, requirements) {
        has_all_programs = false;
        let message = format!("{} is started by the software here", program.0);
        let finding = if machine.is_running() && family != Family::Other {
            report.fail_fixable("package", message)
        } else {
            report.fail("package", message)
        };
        finding.want(program.0);
        finding.fix = package_name(&program, family).map(|package| format!("install {package}"));
    }

    if has_all_programs {
        report.pass("package", "every program that Kubernetes starts is installed");
    }
    Ok(())
}
