//! The firewall that runs here, opened for what the host's roles need.
//!
//! Calico and kube-proxy write rules of their own, so nothing that is there is
//! flushed: each firewall gets additions in the place it keeps for them. In
//! nftables an `accept` in a table of our own would not help against a `drop`
//! in another, so the chains that can stop a packet jump to ours first.

mod firewalld;
pub(crate) mod nft;
pub(crate) mod ports;
pub(crate) mod ufw;

use file_transaction::DesiredEntry;

use crate::machine::mask;
use crate::{Machine, Result, Want};
use file_transaction::InspectionReport;

/// Rules loaded by services that keep them as a dump of iptables.
const IPTABLES: [&str; 3] =
    ["netfilter-persistent.service", "iptables.service", "iptables-persistent.service"];

enum Active {
    Firewalld,
    Ufw,
    Nftables(nft::Ruleset),
    Iptables(&'static str),
    Nothing,
}

pub(crate) fn look(machine: &Machine, want: &Want, report: &mut InspectionReport) -> Result<()> {
    let active = active(machine, want)?;
    if want.options.disable_firewall {
        return disable(&active, machine, report);
    }
    let rules = ports::rules(want);
    let pods = if want.is_node() { ports::pods(want.platform) } else { Vec::new() };
    match active {
        Active::Firewalld => firewalld::look(machine, want, &rules, &pods, report),
        Active::Ufw => ufw::look(machine, &rules, &pods, report),
        Active::Nftables(ruleset) => nft::look(machine, &ruleset, &rules, &pods, report),
        Active::Iptables(unit) => {
            let needed: Vec<_> = rules.iter().map(said).collect();
            report
                .unknown(
                    "firewall",
                    "rules saved by iptables-save are loaded at boot, and node-prep does not edit them",
                )
                .current(unit)
                .want(needed.join(", "))
                .fix("open these ports by hand, or disable the service");
            Ok(())
        }
        Active::Nothing => {
            report.pass("firewall", "no firewall is active: nothing to open");
            Ok(())
        }
    }
}

/// The firewall that is really in charge.
fn active(machine: &Machine, want: &Want) -> Result<Active> {
    if machine.is_enabled("firewalld.service") || runs(machine, "firewalld.service") {
        return Ok(Active::Firewalld);
    }
    if ufw::is_on(machine)? {
        return Ok(Active::Ufw);
    }
    if machine.is_enabled("nftables.service")
        && let Some(ruleset) = nft::Ruleset::read(machine)?
        // An included file that jumps from chains that are gone keeps the whole ruleset from loading.
        && (ruleset.stops() || (ruleset.includes_ours() && !want.options.disable_firewall))
    {
        return Ok(Active::Nftables(ruleset));
    }
    Ok(match IPTABLES.into_iter().find(|unit| machine.is_enabled(unit)) {
        Some(unit) => Active::Iptables(unit),
        None => Active::Nothing,
    })
}

/// Whether a service has processes, which its control group tells without a question to systemd.
pub(crate) fn runs(machine: &Machine, unit: &str) -> bool {
    ["/sys/fs/cgroup/system.slice", "/sys/fs/cgroup/systemd/system.slice"].iter().any(|slice| {
        let processes = machine.kernel_text(&format!("{slice}/{unit}/cgroup.procs"));
        processes.is_some_and(|text| !text.trim().is_empty())
    })
}

fn disable(active: &Active, machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    let unit = match active {
        Active::Nothing => {
            report.pass("firewall", "no firewall is active");
            return Ok(());
        }
        Active::Ufw => {
            report.fail_fixable("firewall", "disabled by request").current("ufw").want("off");
            report.desired.extend(ufw::off(machine)?);
            return Ok(());
        }
        Active::Firewalld => "firewalld.service",
        Active::Nftables(_) => "nftables.service",
        Active::Iptables(unit) => unit,
    };
    report.fail_fixable("firewall", "disabled by request").current(unit).want("masked");
    report.desired.push(mask(unit));
    // Stopping nftables.service would flush what kube-proxy and Calico have
    // loaded: its own rules stay until the next boot.
    if *active_name(active) == *"firewalld" && runs(machine, unit) {
        report.desired.push(DesiredEntry::setting(format!("service {unit}"), None));
    } else if machine.is_running() {
        report
            .warn("firewall-now", "rules that are loaded stay until the next boot")
            .current(unit)
            .fix("reboot");
    }
    Ok(())
}

fn active_name(active: &Active) -> &'static str {
    match active {
        Active::Firewalld => "firewalld",
        Active::Ufw => "ufw",
        Active::Nftables(_) => "nftables",
        Active::Iptables(_) => "iptables",
        Active::Nothing => "none",
    }
}

/// A rule for eyes: `kubelet tcp/10250`.
fn said(rule: &ports::Rule) -> String {
    match rule.range("-") {
        Some(range) => format!("{} {}/{range}", rule.name, rule.proto.name()),
        None => format!("{} protocol {}", rule.name, rule.proto.name()),
    }
}

/// The finding all firewalls share.
fn opened(report: &mut InspectionReport, done: bool, firewall: &str, file: &str, rules: &[ports::Rule]) {
    let list = rules.iter().map(said).collect::<Vec<_>>().join(", ");
    let why = "the host's roles need these ports open";
    let finding = if done { report.pass("firewall", why) } else { report.fail_fixable("firewall", why) };
    finding
        .file(file)
        .current(firewall)
        .want(list)
        .reference("https://kubernetes.io/docs/reference/networking/ports-and-protocols/");
}
