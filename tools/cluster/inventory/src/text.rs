//! Renders hosts as lines for /etc/hosts and `ssh_config`.

use std::fmt::Write;
use std::net::IpAddr;

use platform::{Platform, Selector};
use records::HostEntry;

/// Returns a host's addresses, IPv4 first.
pub(crate) fn addresses(host: &HostEntry) -> impl Iterator<Item = IpAddr> {
    host.ip.map(IpAddr::V4).into_iter().chain(host.ip6.map(IpAddr::V6))
}

/// Renders one /etc/hosts line per address. The API name is included only if there is no selector.
pub(crate) fn render_hosts_file(platform: &Platform, select: Option<&Selector>) -> String {
    let selection_flags =
        platform.host_entries().map(|entry| select.is_none_or(|select| select.matches(&entry)));
    let hosts = platform.hosts.iter().zip(selection_flags).filter(|(_, is_selected)| *is_selected);
    let mut lines: Vec<_> = hosts.flat_map(|(host, _)| platform.hosts_lines(host)).collect();
    if select.is_none() {
        lines.extend(platform.api_hosts_lines());
    }
    lines.iter().map(|line| format!("{line}\n")).collect()
}

pub(crate) fn render_ssh_config(hosts: &[HostEntry]) -> String {
    let mut config_text = String::new();
    for host in hosts {
        let _ = writeln!(config_text, "Host {}", host.name);
        if let Some(address) = addresses(host).next() {
            let _ = writeln!(config_text, "    HostName {address}");
        }
        let _ = writeln!(config_text, "    Port {}", host.ssh.port);
        if let Some(user) = &host.ssh.user {
            let _ = writeln!(config_text, "    User {user}");
        }
        if let Some(key) = &host.ssh.key {
            let _ = writeln!(config_text, "    IdentityFile {key}\n    IdentitiesOnly yes");
        }
    }

    config_text
}
