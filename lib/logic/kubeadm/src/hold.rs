//! Commands for `nft` that delay TCP traffic for a moment by dropping its packets, which the sender retransmits.
//!
//! The rules match elements of nftables sets with a timeout. The kernel removes those by itself, so a killed caller
//! leaves only an empty table.

use std::net::IpAddr;
use std::time::Duration;

/// Ends a hold. Adding the table first makes its deletion succeed if it does not exist.
pub const RELEASE: &str = "add table inet bareplane_roll; delete table inet bareplane_roll";
const IS_SYN: &str = "tcp flags & (syn | ack) == syn";
/// A client retransmits its SYN after 1 and 3 seconds. The second one must get through.
const CONNECTION_HOLD: Duration = Duration::from_millis(2800);
/// Data is retransmitted after 0.2, 0.6 and 1.4 seconds. Later, an API server would fail two checks of haproxy.
const ETCD_HOLD: Duration = Duration::from_secs(1);

/// Drops the SYNs of new connections to these addresses.
pub fn connections_to(vips: &[IpAddr]) -> String {
    render("input", CONNECTION_HOLD, vips.iter().map(|vip| address_rule(IS_SYN, "daddr", *vip)))
}

/// Drops the SYNs of new connections from these addresses to a port.
pub fn connections_from(clients: &[IpAddr], port: u16) -> String {
    let condition = format!("{IS_SYN} tcp dport {port}");
    render("input", CONNECTION_HOLD, clients.iter().map(|client| address_rule(&condition, "saddr", *client)))
}

/// Drops the packets from this host to etcd's client port.
pub fn etcd_requests(port: u16) -> String {
    render("output", ETCD_HOLD, [("inet_service", port.to_string(), "tcp dport".to_owned())].into_iter())
}

/// A set's type, its element, and the match.
type Rule = (&'static str, String, String);

fn address_rule(condition: &str, field: &str, address: IpAddr) -> Rule {
    let (kind, protocol) = if address.is_ipv4() { ("ipv4_addr", "ip") } else { ("ipv6_addr", "ip6") };
    (kind, address.to_string(), format!("{condition} {protocol} {field}"))
}

/// Replaces the table, in one transaction.
fn render(hook: &str, timeout: Duration, rules: impl Iterator<Item = Rule>) -> String {
    let table = "inet bareplane_roll";
    let mut commands = vec![
        RELEASE.to_owned(),
        format!("add table {table}"),
        format!("add chain {table} held {{ type filter hook {hook} priority -10; }}"),
    ];
    for (index, (kind, element, selector)) in rules.enumerate() {
        commands.extend([
            format!("add set {table} held{index} {{ type {kind}; flags timeout; }}"),
            format!("add element {table} held{index} {{ {element} timeout {}ms }}", timeout.as_millis()),
            format!("add rule {table} held {selector} @held{index} drop"),
        ]);
    }

    commands.join("; ")
}
