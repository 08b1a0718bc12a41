//! Checks the required kernel modules by their effects, not by modprobe's exit status.
//!
//! A built-in module never appears among the loaded ones, and in a container modprobe fails even if the
//! kernel has the module. So the check for `br_netfilter`, for example, is that /proc/sys/net/bridge exists.

use std::collections::BTreeSet;

use file_transaction::DesiredEntry;
use platform::Encap;

use crate::{Machine, Requirements, Result};
use file_transaction::InspectionReport;

const MODULES_LOAD_FILE: &str = "/etc/modules-load.d/bareplane-node.conf";

/// The only required module that is not loaded on demand.
const BR_NETFILTER: &str = "br_netfilter";

/// The modules that every node needs, each with the reason.
pub const REQUIRED_MODULES: [(&str, &str); 3] = [
    ("overlay", "containers use overlay file systems"),
    ("br_netfilter", "the firewall rules of services must apply to bridged pod traffic"),
    ("nf_conntrack", "kube-proxy keeps track of connections"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ModuleState {
    Active,
    /// The module is built into the kernel.
    BuiltIn,
    /// The module is installed and can be loaded.
    Loadable,
    /// The kernel does not have the module.
    Missing,
    /// The image tree contains no kernel.
    NoKernel,
}

pub(crate) fn check(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    if !requirements.is_node() {
        report.not_applicable("modules", "no kubelet runs here");
        crate::remove_unneeded_file(machine, MODULES_LOAD_FILE, "modules-file", report);
        return Ok(());
    }

    let modules = required_modules(requirements);
    let blacklist = blacklisted_modules(machine)?;
    for (name, reason) in &modules {
        if let Some((file, line, _)) = blacklist.iter().find(|(.., module)| module == name) {
            report
                .fail("module", format!("{reason}, but this line prevents {name} from loading"))
                .file(file)
                .line(*line)
                .current(*name)
                .fix("remove the line");
            continue;
        }
        check_module(machine, name, reason, report)?;
    }

    let modules_conf: String = modules.iter().map(|(name, _)| format!("{name}\n")).collect();
    let modules_conf =
        format!("# By node-prep: what Kubernetes and Calico need of the kernel.\n{modules_conf}");
    let current_conf = machine.read_text(MODULES_LOAD_FILE)?;
    if current_conf.as_deref() == Some(&modules_conf) {
        report.pass("modules-file", "they are loaded at every boot").file(MODULES_LOAD_FILE);
    } else if current_conf.is_some() {
        report
            .fail_fixable("modules-file", "the file does not list the modules that the platform needs")
            .file(MODULES_LOAD_FILE);
        report.desired_entries.push(DesiredEntry::file(MODULES_LOAD_FILE, modules_conf, 0o644));
    } else {
        // Only br_netfilter must be listed. The others are loaded on demand: by containerd's unit, by
        // iptables rules, or with the interface that needs them.
        let message = "modules not listed there are not loaded at boot";
        let has_br_netfilter = modules_loaded_at_boot(machine)?.contains(BR_NETFILTER);
        if has_br_netfilter {
            report.warn_fixable("modules-file", message)
        } else {
            report.fail_fixable("modules-file", message)
        }
        .file(MODULES_LOAD_FILE);
        report.desired_entries.push(DesiredEntry::file(MODULES_LOAD_FILE, modules_conf, 0o644));
    }

    Ok(())
}

/// Returns the modules that are configured to load at boot (modules-load.d(5)).
fn modules_loaded_at_boot(machine: &Machine) -> Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for directory in ["/etc", "/run", "/usr/lib", "/lib"] {
        let directory = format!("{directory}/modules-load.d");
        for name in machine.list_with_extension(&directory, "conf") {
            let modules_conf = machine.read_text(&format!("{directory}/{name}"))?.unwrap_or_default();
            let lines = modules_conf.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';']));
            names.extend(lines.map(|line| line.replace('-', "_")));
        }
    }
    Ok(names)
}

/// Returns the modules that this host needs, each with the reason.
fn required_modules(requirements: &Requirements) -> Vec<(&'static str, &'static str)> {
    let mut modules = REQUIRED_MODULES.to_vec();
    if let Some(cni) = &requirements.platform.cluster.cni {
        match cni.encap {
            Encap::None => {}
            Encap::Ipip | Encap::IpipCrossSubnet => modules.push(("ipip", "Calico wraps packets in IPIP")),
            Encap::Vxlan | Encap::VxlanCrossSubnet => {
                modules.push(("vxlan", "Calico wraps packets in VXLAN"));
            }
        }
        if cni.wireguard {
            modules.push(("wireguard", "Calico encrypts the traffic between nodes"));
        }
    }

    modules
}

/// Returns whether a module is active, built in or loadable.
pub(crate) fn is_available(machine: &Machine, name: &str) -> Result<bool> {
    Ok(matches!(
        module_state(machine, name)?.0,
        ModuleState::Active | ModuleState::BuiltIn | ModuleState::Loadable
    ))
}

fn check_module(machine: &Machine, name: &str, reason: &str, report: &mut InspectionReport) -> Result<()> {
    let (state, kernel) = module_state(machine, name)?;
    match state {
        ModuleState::Active => report.pass("module", format!("{reason}, and {name} works")).current(name),
        ModuleState::BuiltIn => report.pass("module", format!("{reason}, and {name} is built in")).current(name),
        ModuleState::Loadable if !machine.is_running() => {
            report.pass("module", format!("{reason}, and kernel {kernel} has {name}")).current(name)
        }
        ModuleState::Loadable => {
            report.desired_entries.push(DesiredEntry::setting(format!("module {name}"), Some("loaded")));
            report.fail_fixable("module", format!("{reason}, but {name} is not loaded")).current(name)
        }
        ModuleState::Missing if machine.is_container() && !machine.exists_live("/sys/module") => report
            .unknown("module", format!("{reason}, but a container cannot see the kernel's modules"))
            .current(name)
            .fix(format!("check that {name} is loaded on the container's host")),
        ModuleState::Missing if machine.is_container() => report
            .fail("module", format!("{reason}, but kernel {kernel} does not show {name} here"))
            .current(name)
            .fix(format!("`modprobe {name}` on the container's host")),
        ModuleState::Missing => report
            .fail("module", format!("{reason}, but kernel {kernel} has no {name}"))
            .current(name)
            .fix(format!(
                "install linux-modules-extra-{kernel} (Ubuntu) or kernel-modules-extra (RHEL), or another kernel"
            )),
        ModuleState::NoKernel => {
            report.unknown("module", format!("{reason}, but this tree has no kernel")).current(name)
        }
    };

    Ok(())
}

/// Returns a module's state and the kernel release that it applies to: the running kernel or, in a tree,
/// preferably a kernel that lacks the module.
fn module_state(machine: &Machine, name: &str) -> Result<(ModuleState, String)> {
    if let Some(kernel) = machine.kernel_release() {
        let state = if is_active(machine, name) {
            ModuleState::Active
        } else {
            installed_state(machine, &kernel, name)?
        };
        return Ok((state, kernel));
    }

    let mut worst_state = (ModuleState::NoKernel, String::new());
    for kernel in machine.list_directory("/lib/modules") {
        let state = installed_state(machine, &kernel, name)?;
        if worst_state.0 == ModuleState::NoKernel || state == ModuleState::Missing {
            worst_state = (state, kernel);
        }
    }
    Ok(worst_state)
}

/// Looks up a module in the index files under /lib/modules.
fn installed_state(machine: &Machine, kernel: &str, name: &str) -> Result<ModuleState> {
    let is_listed_in = |index: &str| -> Result<bool> {
        let index_text = machine.read_text(&format!("/lib/modules/{kernel}/{index}"))?.unwrap_or_default();
        let is_module_file = |path: &str| {
            let stem = path.trim_end_matches(':').rsplit('/').next().unwrap_or_default();
            stem.split_once(".ko").is_some_and(|(stem, _)| stem.replace('-', "_") == name)
        };
        Ok(index_text.lines().filter_map(|line| line.split_whitespace().next()).any(is_module_file))
    };

    Ok(if is_listed_in("modules.builtin")? {
        ModuleState::BuiltIn
    } else if is_listed_in("modules.dep")? {
        ModuleState::Loadable
    } else {
        ModuleState::Missing
    })
}

/// Returns whether a module's function is available in the running kernel.
pub(crate) fn is_active(machine: &Machine, name: &str) -> bool {
    let exists = |path: &str| machine.exists_live(path);
    exists(&format!("/sys/module/{name}"))
        || match name {
            "overlay" => machine.read_live("/proc/filesystems").is_some_and(|text| {
                text.lines().any(|line| line.split_whitespace().next_back() == Some("overlay"))
            }),
            "br_netfilter" => exists("/proc/sys/net/bridge"),
            "nf_conntrack" => exists("/proc/sys/net/netfilter/nf_conntrack_max"),
            "ipip" => exists("/sys/class/net/tunl0"),
            _ => false,
        }
}

/// Returns the lines that prevent modules from loading, as (file, line, module). systemd-modules-load obeys
/// `blacklist` (modules-load.d(5)), and hardening guides recommend `install X /bin/true`. A file overrides
/// those of the same name in later directories (modprobe.d(5)).
fn blacklisted_modules(machine: &Machine) -> Result<Vec<(String, u32, String)>> {
    let mut entries = Vec::new();
    let mut seen_files = Vec::new();
    for directory in ["/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"] {
        let directory = format!("{directory}/modprobe.d");
        for name in machine.list_with_extension(&directory, "conf") {
            let path = format!("{directory}/{name}");
            if seen_files.contains(&name) {
                continue;
            }

            seen_files.push(name);
            let modprobe_conf = machine.read_text(&path)?.unwrap_or_default();
            for (number, line) in (1..).zip(modprobe_conf.lines()) {
                let tokens: Vec<_> = line.split_whitespace().collect();
                let module = match tokens[..] {
                    ["blacklist", module] => module,
                    ["install", module, program]
                        if program.ends_with("/true") || program.ends_with("/false") =>
                    {
                        module
                    }
                    _ => continue,
                };
                entries.push((path.clone(), number, module.replace('-', "_")));
            }
        }
    }

    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn empty_modprobe_file_overrides_the_packaged_one() {
        let dir = tempfile::tempdir().unwrap();
        for (directory, text) in [("usr/lib/modprobe.d", "blacklist ipip\n"), ("etc/modprobe.d", "")] {
            fs::create_dir_all(dir.path().join(directory)).unwrap();
            fs::write(dir.path().join(directory).join("net.conf"), text).unwrap();
            let is_overridden = directory.starts_with("etc");
            assert_eq!(blacklisted_modules(&Machine::tree(dir.path())).unwrap().is_empty(), is_overridden);
        }
    }
}
