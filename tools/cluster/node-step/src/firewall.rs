//! Loads the firewall of the document, now and at each boot.

use std::collections::BTreeSet;
use std::net::IpAddr;

use cli::Error;
use node::{HostFirewall, Options, Requirements};
use platform::PortRange;
use records::host_files::FIREWALL_RULES;
use records::{Action, Finding, Severity, Status};

use crate::Mode;
use crate::rollback::{self, Undo, remove, write};
use crate::step::{Result, Step, exists, read_file};

/// The table as nft listed it after loading, by which an edit of the running rules shows.
const LISTING: &str = "/var/lib/bareplane/firewall.listing";
const LIST: [&str; 5] = ["nft", "list", "table", "inet", "bareplane_host"];
/// A listener takes 50,000 connections, each of which needs two entries, and keeps them for a while after its end.
const MIN_TRACKED_CONNECTIONS: u64 = 262_144;
const SERVICE: &str = "bareplane-firewall.service";
const UNIT_PATH: &str = "/etc/systemd/system/bareplane-firewall.service";
/// nftables.service flushes all tables, so this unit follows each of its starts and reloads.
const UNIT: &str = "# Managed by Bareplane: see firewall in bareplane-platform(5).
[Unit]
Description=Host firewall
DefaultDependencies=no
Wants=network-pre.target
Before=network-pre.target
After=local-fs.target nftables.service
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=nft -f /etc/bareplane/firewall.nft
ExecReload=nft -f /etc/bareplane/firewall.nft
ExecStop=-nft delete table inet bareplane_host

[Install]
WantedBy=sysinit.target nftables.service
";

pub(crate) fn run(step: &mut Step, args: &rollback::Args) -> Result {
    let _lock = step.lock()?;
    if step.mode != Mode::Check {
        rollback::run(step)?;
    }

    let platform = &step.required_platform()?;
    let host = platform.host(&step.host).ok_or_else(|| {
        Error::invalid("reading the platform document", format!("no host is called {}", step.host))
    })?;
    let mut firewall = HostFirewall::new(&Requirements { platform, host, options: Options::default() });
    if step.mode == Mode::Check {
        return firewall.map_or(Ok(()), |firewall| report_closed_services(step, &firewall));
    }

    if let Some(firewall) = firewall.as_mut().filter(|firewall| !firewall.untracked_ports.is_empty())
        && has_other_tracking(step)
    {
        // Its rules would drop the replies of connections that are not tracked.
        firewall.untracked_ports.clear();
        warn_of_small_table(step)?;
    }

    let before = read_file(FIREWALL_RULES);
    let after = firewall.as_ref().map_or_default(HostFirewall::script);
    let listing = step.read(&LIST).ok();
    if step.is_apply() {
        // A rollback does not reload rules that an administrator has unloaded, perhaps after a lockout.
        rollback::arm(
            step,
            args,
            &Undo::Firewall(if listing.is_some() { before.clone() } else { String::new() }),
        )?;
    }

    let is_in_effect = || {
        listing == Some(read_file(LISTING))
            && read_file(UNIT_PATH) == UNIT
            && step.unit("is-enabled", SERVICE)
            && step.unit("is-active", SERVICE)
    };
    if before == after && (after.is_empty() || is_in_effect()) {
        return Ok(());
    }

    let action = match &firewall {
        None => Action::Delete,
        Some(firewall) => {
            warn_of_closed_ports(step, firewall)?;
            if before.is_empty() { Action::Create } else { Action::Update }
        }
    };

    if step.is_apply() {
        install(step, &after)?;
    }

    let diff = missing_lines('-', &before, &after) + &missing_lines('+', &after, &before);
    step.report_change(FIREWALL_RULES, action, Some(diff).filter(|diff| !diff.is_empty()))
}

/// Whether another firewall, or a translation of addresses, relies on conntrack.
fn has_other_tracking(step: &Step) -> bool {
    let ruleset = step.read(&["nft", "list", "ruleset"]).unwrap_or_default();
    let mut tables = ruleset.split("\n}\n").filter(|table| !table.contains("table inet bareplane_"));
    tables.any(|table| ["ct state", "xt match", "type nat"].iter().any(|words| table.contains(words)))
        || !read_file("/proc/net/ip_tables_names").is_empty()
}

fn warn_of_small_table(step: &mut Step) -> Result {
    let limit = read_file("/proc/sys/net/netfilter/nf_conntrack_max");
    if limit.trim().parse().is_ok_and(|entries: u64| entries >= MIN_TRACKED_CONNECTIONS) {
        return Ok(());
    }
    let why = "another firewall tracks haproxy's connections, and a full conntrack table drops new ones";
    let fix = format!("set net.netfilter.nf_conntrack_max to {MIN_TRACKED_CONNECTIONS} or more");
    let finding = step.finding("conntrack", why, &fix).with_current(limit.trim());
    Ok(step.out.emit(&Finding { status: Status::Warn, severity: Severity::Medium, ..finding })?)
}

/// Returns the lines of `text` that `other` lacks, each after the sign.
fn missing_lines(sign: char, text: &str, other: &str) -> String {
    let others: BTreeSet<_> = other.lines().collect();
    text.lines().filter(|line| !others.contains(line)).map(|line| format!("{sign}{line}\n")).collect()
}

/// Puts these rules into effect. Without any, removes the firewall.
pub(crate) fn install(step: &Step, rules: &str) -> Result {
    step.feed(&["nft", "-f", "-"], if rules.is_empty() { HostFirewall::REMOVAL } else { rules })?;
    if rules.is_empty() {
        if exists(UNIT_PATH) {
            step.call(&["systemctl", "-q", "disable", "--now", SERVICE])?;
        }
        return [UNIT_PATH, LISTING, FIREWALL_RULES].into_iter().try_for_each(remove);
    }

    write(FIREWALL_RULES, rules)?;
    write(UNIT_PATH, UNIT)?;
    step.call(&["systemctl", "-q", "enable", "--now", SERVICE])?;
    write(LISTING, &step.read(&LIST)?)
}

/// Returns the ports on which programs listen, apart from the open ones, each with its program.
fn closed_ports(step: &Step, is_open: impl Fn(PortRange) -> bool) -> Vec<(PortRange, String)> {
    let sockets = step.read(&["ss", "-Hlntup"]).unwrap_or_else(|error| {
        cli::warn(format!("the ports that the firewall closes are not checked: {error}"));
        String::new()
    });
    let closed = sockets.lines().filter_map(parse_socket).filter(|(port, _)| !is_open(*port));
    closed.map(|(port, program)| (port, program.to_owned())).collect()
}

/// Leaves UDP out, since most such sockets are those of clients.
fn report_closed_services(step: &mut Step, firewall: &HostFirewall) -> Result {
    let services = closed_ports(step, |port| port.is_udp || firewall.has_rule_for(port)).into_iter();
    for (port, program) in
        services.map(|(port, program)| (port.to_string(), program)).collect::<BTreeSet<_>>()
    {
        let why = format!("the firewall would close the port on which {program} listens");
        let fix =
            format!("if pods or other machines need it, write `firewall: {{open: [{{port: {port}}}]}}`");
        step.out.emit(&step.finding("closed-port", &why, &fix).with_current(port))?;
    }
    Ok(())
}

fn warn_of_closed_ports(step: &mut Step, firewall: &HostFirewall) -> Result {
    let closed = closed_ports(step, |port| firewall.is_open(port));
    let closed: BTreeSet<_> = closed.iter().map(|(port, program)| format!("{port} ({program})")).collect();
    if closed.is_empty() {
        return Ok(());
    }
    let why = "the firewall closes ports on which programs listen";
    let finding =
        step.finding("closed-ports", why, "if pods or other machines need one, add it to firewall.open");
    let finding = finding.with_current(Vec::from_iter(closed).join(", "));
    Ok(step.out.emit(&Finding { status: Status::Warn, severity: Severity::Medium, ..finding })?)
}

/// Returns the port and the program of a line of ss(8), unless it listens on loopback.
fn parse_socket(line: &str) -> Option<(PortRange, &str)> {
    let (address, port) = line.split_whitespace().nth(4)?.rsplit_once(':')?;
    let address = address.split('%').next()?.trim_matches(['[', ']']).parse::<IpAddr>();
    let port = PortRange { is_udp: line.starts_with("udp"), ..PortRange::tcp(port.parse().ok()?) };
    let is_local = address.is_ok_and(|address| address.to_canonical().is_loopback());
    if is_local {
        return None;
    }
    Some((port, line.split('"').nth(1).unwrap_or("kernel")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sockets_beyond_loopback_count() {
        let parse = |address| {
            parse_socket(&format!("udp UNCONN 0 0 {address} *:*")).map(|(port, _)| port.to_string())
        };
        for address in ["127.0.0.53%lo:53", "[::1]:53", "[::ffff:127.0.0.1]:53"] {
            assert_eq!(parse(address), None);
        }
        for address in ["*:53", "0.0.0.0:53", "[fe80::1]%eth0:53"] {
            assert_eq!(parse(address).as_deref(), Some("53/udp"));
        }
    }
}
