//! Opens the ports that the host's roles need in the active firewall.
//!
//! Calico and kube-proxy write their own rules, so existing rules are never flushed: each firewall is
//! extended through its own mechanism for additions. In nftables an `accept` in a separate table would not
//! override a `drop` in another, so every chain that can drop a packet first jumps to a managed chain.

mod firewalld;
pub(crate) mod nft;
pub(crate) mod own;
pub(crate) mod ports;
pub(crate) mod ufw;

use file_transaction::DesiredEntry;

use crate::machine::mask_unit;
use crate::{Machine, Requirements, Result};
use file_transaction::InspectionReport;

/// Services that load rules saved by iptables-save.
const IPTABLES_SERVICES: [&str; 3] =
    ["netfilter-persistent.service", "iptables.service", "iptables-persistent.service"];

enum ActiveFirewall {
    Firewalld,
    Ufw,
    Nftables(nft::Ruleset),
    Iptables(&'static str),
    Inactive,
}

pub(crate) fn check(
    machine: &Machine,
    requirements: &Requirements,
    report: &mut InspectionReport,
) -> Result<()> {
    let firewall = detect_firewall(machine, requirements)?;
    if requirements.options.disable_firewall {
        return disable(&firewall, machine, report);
    }

    let rules = ports::required_rules(requirements);
    let pod_cidrs = if requirements.is_node() { ports::pod_cidrs(requirements.platform) } else { Vec::new() };
    match firewall {
        ActiveFirewall::Firewalld => firewalld::check(machine, requirements, &rules, &pod_cidrs, report),
        ActiveFirewall::Ufw => ufw::check(machine, &rules, &pod_cidrs, report),
        ActiveFirewall::Nftables(ruleset) => nft::check(machine, &ruleset, &rules, &pod_cidrs, report),
        ActiveFirewall::Iptables(unit) => {
            let needed_ports: Vec<_> = rules.iter().map(describe_rule).collect();
            report
                .unknown(
                    "firewall",
                    "rules saved by iptables-save are loaded at boot, and node-prep does not edit them",
                )
                .current(unit)
                .want(needed_ports.join(", "))
                .fix("open these ports by hand, or disable the service");
            Ok(())
        }
        ActiveFirewall::Inactive => {
            report.pass("firewall", "no firewall is active: nothing to open");
            Ok(())
        }
    }
}

fn detect_firewall(machine: &Machine, requirements: &Requirements) -> Result<ActiveFirewall> {
    if machine.is_enabled("firewalld.service") || is_service_running(machine, "firewalld.service") {
        return Ok(ActiveFirewall::Firewalld);
    }
    if ufw::is_enabled(machine)? {
        return Ok(ActiveFirewall::Ufw);
    }

    if machine.is_enabled("nftables.service")
        && let Some(ruleset) = nft::Ruleset::read(machine)?
        // An included managed file must be updated even if the ruleset drops nothing: if the file names chains that
        // were removed, the whole ruleset fails to load.
        && (ruleset.can_drop_packets() || (ruleset.includes_managed_file() && !requirements.options.disable_firewall))
    {
        return Ok(ActiveFirewall::Nftables(ruleset));
    }

    Ok(match IPTABLES_SERVICES.into_iter().find(|unit| machine.is_enabled(unit)) {
        Some(unit) => ActiveFirewall::Iptables(unit),
        None => ActiveFirewall::Inactive,
    })
}

/// Returns whether a service has processes. Reads its cgroup instead of querying systemd.
pub(crate) fn is_service_running(machine: &Machine, unit: &str) -> bool {
    ["/sys/fs/cgroup/system.slice", "/sys/fs/cgroup/systemd/system.slice"].iter().any(|slice| {
        let processes = machine.read_live(&format!("{slice}/{unit}/cgroup.procs"));
        processes.is_some_and(|text| !text.trim().is_empty())
    })
}

fn disable(firewall: &ActiveFirewall, machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    let unit = match firewall {
        ActiveFirewall::Inactive => {
            report.pass("firewall", "no firewall is active");
            return Ok(());
        }
        ActiveFirewall::Ufw => {
            report.fail_fixable("firewall", "disabled by request").current("ufw").want("off");
            report.desired_entries.extend(ufw::disabled_config(machine)?);
            return Ok(());
        }
        ActiveFirewall::Firewalld => "firewalld.service",
        ActiveFirewall::Nftables(_) => "nftables.service",
        ActiveFirewall::Iptables(unit) => unit,
    };

    report.fail_fixable("firewall", "disabled by request").current(unit).want("masked");
    report.desired_entries.push(mask_unit(unit));

    // Stopping nftables.service would flush the rules of kube-proxy and Calico, so its own rules stay until
    // the next boot.
    if *firewall_name(firewall) == *"firewalld" && is_service_running(machine, unit) {
        report.desired_entries.push(DesiredEntry::setting(format!("service {unit}"), None));
    } else if machine.is_running() {
        report
            .warn("firewall-now", "rules that are loaded stay until the next boot")
            .current(unit)
            .fix("reboot");
    }
    Ok(())
}

fn firewall_name(firewall: &ActiveFirewall) -> &'static str {
    match firewall {
        ActiveFirewall::Firewalld => "firewalld",
        ActiveFirewall::Ufw => "ufw",
        ActiveFirewall::Nftables(_) => "nftables",
        ActiveFirewall::Iptables(_) => "iptables",
        ActiveFirewall::Inactive => "none",
    }
}

/// Formats a rule for display, such as `kubelet tcp/10250`.
fn describe_rule(rule: &ports::Rule) -> String {
    match rule.port_range("-") {
        Some(range) => format!("{} {}/{range}", rule.name, rule.protocol.name()),
        None => format!("{} protocol {}", rule.name, rule.protocol.name()),
    }
}

/// Reports whether the required ports are open. All firewalls use this finding.
fn report_open_ports(
    report: &mut InspectionReport,
    is_up_to_date: bool,
    firewall: &str,
    file: &str,
    rules: &[ports::Rule],
) {
    let port_list = rules.iter().map(describe_rule).collect::<Vec<_>>().join(", ");
    let message = "the host's roles need these ports open";
    let finding = if is_up_to_date {
        report.pass("firewall", message)
    } else {
        report.fail_fixable("firewall", message)
    };
    finding
        .file(file)
        .current(firewall)
        .want(port_list)
        .reference("https://kubernetes.io/docs/reference/networking/ports-and-protocols/");
}
