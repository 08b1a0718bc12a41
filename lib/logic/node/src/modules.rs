//! Kernel modules, judged by what they do rather than by what modprobe says.
//!
//! A module built into the kernel never shows among the loaded ones, and in a
//! container modprobe fails although the kernel has everything. What counts is
//! that /proc/sys/net/bridge is there.

use std::collections::BTreeSet;

use file_transaction::DesiredEntry;
use platform::Encap;

use crate::{Machine, Result, Want};
use file_transaction::InspectionReport;

const FILE: &str = "/etc/modules-load.d/bareplane-node.conf";

/// What nothing loads by itself.
const BRIDGED: &str = "br_netfilter";

/// The modules every node needs, and what for.
pub const MODULES: [(&str, &str); 3] = [
    ("overlay", "containers use overlay file systems"),
    ("br_netfilter", "the firewall rules of services must apply to bridged pod traffic"),
    ("nf_conntrack", "kube-proxy keeps track of connections"),
];

/// Whether a kernel has a module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// It works now.
    Works,
    /// It is part of the kernel.
    BuiltIn,
    /// It can be loaded.
    Loadable,
    /// The kernel has none.
    Missing,
    /// Nobody knows which kernel will run.
    NoKernel,
}

pub(crate) fn look(machine: &Machine, want: &Want, report: &mut InspectionReport) -> Result<()> {
    if !want.is_node() {
        report.not_applicable("modules", "no kubelet runs here");
        crate::remove_unneeded(machine, FILE, "modules-file", report);
        return Ok(());
    }
    let names = needed(want);
    let forbidden = forbidden(machine)?;
    for (name, why) in &names {
        if let Some((file, line, _)) = forbidden.iter().find(|(.., module)| module == name) {
            report
                .fail("module", format!("{why}, but this line prevents {name} from loading"))
                .file(file)
                .line(*line)
                .current(*name)
                .fix("remove the line");
            continue;
        }
        judge(machine, name, why, report)?;
    }
    let text: String = names.iter().map(|(name, _)| format!("{name}\n")).collect();
    let text = format!("# By node-prep: what Kubernetes and Calico need of the kernel.\n{text}");
    let current = machine.text(FILE)?;
    if current.as_deref() == Some(&text) {
        report.pass("modules-file", "they are loaded at every boot").file(FILE);
    } else if current.is_some() {
        report
            .fail_fixable("modules-file", "the file does not list the modules that the platform needs")
            .file(FILE);
        report.desired.push(DesiredEntry::file(FILE, text, 0o644));
    } else {
        // The others come by themselves: with containerd's unit, with the rules of iptables, with
        // the interface that needs them.
        let why = "modules not listed there are not loaded at boot";
        let bridged = listed(machine)?.contains(BRIDGED);
        if bridged {
            report.warn_fixable("modules-file", why)
        } else {
            report.fail_fixable("modules-file", why)
        }
        .file(FILE);
        report.desired.push(DesiredEntry::file(FILE, text, 0o644));
    }
    Ok(())
}

/// The modules that any file has loaded at boot (modules-load.d(5)).
fn listed(machine: &Machine) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for directory in ["/etc", "/run", "/usr/lib", "/lib"] {
        let directory = format!("{directory}/modules-load.d");
        for name in machine.files(&directory, "conf") {
            let text = machine.text(&format!("{directory}/{name}"))?.unwrap_or_default();
            let lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']));
            names.extend(lines.map(|line| line.replace('-', "_")));
        }
    }
    Ok(names)
}

/// The modules this host needs, and what for.
fn needed(want: &Want) -> Vec<(&'static str, &'static str)> {
    let mut names = MODULES.to_vec();
    if let Some(cni) = &want.platform.cluster.cni {
        match cni.encap {
            Encap::None => {}
            Encap::Ipip | Encap::IpipCrossSubnet => names.push(("ipip", "Calico wraps packets in IPIP")),
            Encap::Vxlan | Encap::VxlanCrossSubnet => names.push(("vxlan", "Calico wraps packets in VXLAN")),
        }
        if cni.wireguard {
            names.push(("wireguard", "Calico encrypts the traffic between nodes"));
        }
    }
    names
}

/// Whether a module will be there, now or once it is loaded.
pub(crate) fn can_be_had(machine: &Machine, name: &str) -> Result<bool> {
    Ok(matches!(state(machine, name)?.0, State::Works | State::BuiltIn | State::Loadable))
}

fn judge(machine: &Machine, name: &str, why: &str, report: &mut InspectionReport) -> Result<()> {
    let (state, kernel) = state(machine, name)?;
    match state {
        State::Works => report.pass("module", format!("{why}, and {name} works")).current(name),
        State::BuiltIn => report.pass("module", format!("{why}, and {name} is built in")).current(name),
        State::Loadable if !machine.is_running() => {
            report.pass("module", format!("{why}, and kernel {kernel} has {name}")).current(name)
        }
        State::Loadable => {
            report.desired.push(DesiredEntry::setting(format!("module {name}"), Some("loaded")));
            report.fail_fixable("module", format!("{why}, but {name} is not loaded")).current(name)
        }
        State::Missing if machine.is_container() && !machine.kernel_has("/sys/module") => report
            .unknown("module", format!("{why}, but a container cannot see the kernel's modules"))
            .current(name)
            .fix(format!("check that {name} is loaded on the container's host")),
        State::Missing if machine.is_container() => report
            .fail("module", format!("{why}, but kernel {kernel} does not show {name} here"))
            .current(name)
            .fix(format!("`modprobe {name}` on the container's host")),
        State::Missing => report
            .fail("module", format!("{why}, but kernel {kernel} has no {name}"))
            .current(name)
            .fix(format!(
                "install linux-modules-extra-{kernel} (Ubuntu) or kernel-modules-extra (RHEL), or another kernel"
            )),
        State::NoKernel => {
            report.unknown("module", format!("{why}, but this tree has no kernel")).current(name)
        }
    };
    Ok(())
}

/// What becomes of a module, and with which kernel: the running one, or the
/// one of the tree that has it least.
fn state(machine: &Machine, name: &str) -> Result<(State, String)> {
    if let Some(kernel) = machine.kernel() {
        let state = if works(machine, name) { State::Works } else { stored(machine, &kernel, name)? };
        return Ok((state, kernel));
    }
    let mut worst = (State::NoKernel, String::new());
    for kernel in machine.list("/lib/modules") {
        let state = stored(machine, &kernel, name)?;
        if worst.0 == State::NoKernel || state == State::Missing {
            worst = (state, kernel);
        }
    }
    Ok(worst)
}

/// What /lib/modules says of a kernel.
fn stored(machine: &Machine, kernel: &str, name: &str) -> Result<State> {
    let names = |list: &str| -> Result<bool> {
        let text = machine.text(&format!("/lib/modules/{kernel}/{list}"))?.unwrap_or_default();
        let file = |word: &str| {
            let stem = word.trim_end_matches(':').rsplit('/').next().unwrap_or_default();
            stem.split_once(".ko").is_some_and(|(stem, _)| stem.replace('-', "_") == name)
        };
        Ok(text.lines().filter_map(|line| line.split_whitespace().next()).any(file))
    };
    Ok(if names("modules.builtin")? {
        State::BuiltIn
    } else if names("modules.dep")? {
        State::Loadable
    } else {
        State::Missing
    })
}

/// Whether the running kernel does what the module is for.
pub(crate) fn works(machine: &Machine, name: &str) -> bool {
    let has = |path: &str| machine.kernel_has(path);
    has(&format!("/sys/module/{name}"))
        || match name {
            "overlay" => machine.kernel_text("/proc/filesystems").is_some_and(|text| {
                text.lines().any(|line| line.split_whitespace().next_back() == Some("overlay"))
            }),
            "br_netfilter" => has("/proc/sys/net/bridge"),
            "nf_conntrack" => has("/proc/sys/net/netfilter/nf_conntrack_max"),
            "ipip" => has("/sys/class/net/tunl0"),
            _ => false,
        }
}

/// Lines that keep modules from being loaded: file, line, module. systemd-modules-load
/// obeys `blacklist` (modules-load.d(5)); hardening guides write `install X /bin/true`.
/// A file hides those of its name in later directories (modprobe.d(5)).
fn forbidden(machine: &Machine) -> Result<Vec<(String, u32, String)>> {
    let (mut found, mut seen) = (Vec::new(), Vec::new());
    for directory in ["/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"] {
        let directory = format!("{directory}/modprobe.d");
        for name in machine.files(&directory, "conf") {
            let path = format!("{directory}/{name}");
            if seen.contains(&name) {
                continue;
            }
            seen.push(name);
            let text = machine.text(&path)?.unwrap_or_default();
            for (number, line) in (1..).zip(text.lines()) {
                let words: Vec<_> = line.split_whitespace().collect();
                let module = match words[..] {
                    ["blacklist", module] => module,
                    ["install", module, program]
                        if program.ends_with("/true") || program.ends_with("/false") =>
                    {
                        module
                    }
                    _ => continue,
                };
                found.push((path.clone(), number, module.replace('-', "_")));
            }
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn an_empty_file_of_modprobe_hides_the_package_s_own() {
        let dir = tempfile::tempdir().unwrap();
        for (directory, text) in [("usr/lib/modprobe.d", "blacklist ipip\n"), ("etc/modprobe.d", "")] {
            fs::create_dir_all(dir.path().join(directory)).unwrap();
            fs::write(dir.path().join(directory).join("net.conf"), text).unwrap();
            let hidden = directory.starts_with("etc");
            assert_eq!(forbidden(&Machine::tree(dir.path())).unwrap().is_empty(), hidden);
        }
    }
}
