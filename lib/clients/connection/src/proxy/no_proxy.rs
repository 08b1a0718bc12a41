//! The list of hosts in `NO_PROXY`.
//!
//! There is no standard. A host is excluded if curl or Go's `httpproxy` would exclude it, and as in both, an
//! entry that cannot be parsed matches nothing.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::Address;

/// Whether an entry of `list` matches `server`. Commas, semicolons and white space separate the entries.
pub(super) fn matches(list: &str, server: &Address) -> bool {
    let is_separator = |c: char| c.is_whitespace() || ",;\"'".contains(c);
    list.split(is_separator).any(|entry| entry_matches(entry, server))
}

fn entry_matches(entry: &str, server: &Address) -> bool {
    let server_ip = super::literal_ip(server);
    if let Ok(network) = entry.parse::<IpNet>() {
        return server_ip.is_some_and(|ip| network.contains(&ip));
    }

    let bare_ip = entry.parse::<IpAddr>().map(|_| (entry, None));
    let Ok((host, port)) = bare_ip.or_else(|_| Address::split(entry)) else { return false };
    if port.is_some_and(|port| port != server.port) {
        return false;
    }
    if host == "*" {
        return true;
    }

    if let Some(ip) = server_ip {
        return host.parse::<IpAddr>().is_ok_and(|entry_ip| entry_ip.to_canonical() == ip);
    }

    let name = server.host.trim_end_matches('.').to_ascii_lowercase();
    let subdomains_only = host.strip_prefix("*.");
    let domain = subdomains_only.unwrap_or(host).trim_matches('.').to_ascii_lowercase();
    match name.strip_suffix(&domain) {
        Some("") => subdomains_only.is_none(),
        Some(prefix) => prefix.ends_with('.'),
        None => false,
    }
}
