//! Renders hosts as lines for /etc/hosts and `ssh_config`.

use std::fmt::Write;
use std::net::IpAddr;

use host_records::HostEntry;
use platform::{Platform, Selector};

/// Returns a host's addresses, IPv4 first.
pub(crate) fn addresses(host: &HostEntry) -> impl Iterator<Item = IpAddr> {
    host.ip.map(IpAddr::V4).into_iter().chain(host.ip6.map(IpAddr::V6))
}

/// Renders one /etc/hosts line per address. The API name is included only if there is no selector.
pub(crate) fn hosts(platform: &Platform, select: Option<&Selector>) -> String {
    let selected = platform.host_entries().map(|entry| select.is_none_or(|select| select.matches(&entry)));
    let hosts = platform.hosts.iter().zip(selected).filter(|(_, is_selected)| *is_selected);
    let lines = hosts.flat_map(|(host, _)| platform.hosts_lines(host));
    let api = platform.api_hosts_lines().filter(|_| select.is_none());
    lines.chain(api).map(|line| format!("{line}\n")).collect()
}

/// Renders an `ssh_config` entry for each host.
pub(crate) fn ssh_config(hosts: &[HostEntry]) -> String {
    let mut text = String::new();
    for host in hosts {
        let _ = writeln!(text, "Host {}", host.name);
        if let Some(address) = addresses(host).next() {
            let _ = writeln!(text, "    HostName {address}");
        }
        let _ = writeln!(text, "    Port {}", host.ssh.port);
        if let Some(user) = &host.ssh.user {
            let _ = writeln!(text, "    User {user}");
        }
        if let Some(key) = &host.ssh.key {
            let _ = writeln!(text, "    IdentityFile {key}\n    IdentitiesOnly yes");
        }
    }
    text
}
