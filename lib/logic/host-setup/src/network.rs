//! Decides which routers a host gets, and refuses settings that would be dropped or would leave it cut off.

use std::net::IpAddr;

use fault::{Error, Result};
use platform::install::HostImage;
use platform::{Host, Platform};

use crate::Site;

/// The resolver of the C library ignores any further ones (resolv.conf(5)).
const MAX_NAME_SERVERS: usize = 3;

fn is_link_local(address: IpAddr) -> bool {
    matches!(address, IpAddr::V6(address) if address.is_unicast_link_local())
}

/// Returns the routers for an address of a host: those in its network, and for IPv6 the link-local ones.
pub(crate) fn gateways(platform: &Platform, image: &HostImage, address: IpAddr) -> Vec<IpAddr> {
    let network = platform.network.node_cidrs.iter().find(|network| network.contains(address));
    let is_on_link = |gateway: &IpAddr| {
        network.is_some_and(|network| network.contains(*gateway))
            || address.is_ipv6() && is_link_local(*gateway)
    };
    image.gateways.iter().copied().filter(|gateway| *gateway != address).filter(is_on_link).collect()
}

/// Checks the routers and the name servers of these hosts.
///
/// # Errors
/// Fails if a setting would have no effect, or a host would have no route or could not resolve its mirrors.
pub fn check<'a>(site: &Site, hosts: impl Iterator<Item = &'a Host>) -> Result<()> {
    let image = site.image_settings()?;
    check_unused_gateways(&site.platform, image)?;
    for host in hosts {
        check_routes(&site.platform, image, host)?;
    }
    check_name_servers(&site.platform, image)
}

fn check_unused_gateways(platform: &Platform, image: &HostImage) -> Result<()> {
    let addresses = platform.hosts.iter().flat_map(Host::addresses);
    let used: Vec<_> = addresses.flat_map(|address| gateways(platform, image, address)).collect();

    let Some(unused) = image.gateways.iter().find(|gateway| !used.contains(gateway)) else { return Ok(()) };
    Err(Error::invalid("reading host_image.gateways", format!("{unused} is the router of no host"))
        .hint("a router is in a host's network of network.node_cidrs, or for IPv6 link-local"))
}

fn check_routes(platform: &Platform, image: &HostImage, host: &Host) -> Result<()> {
    let unrouted = host.addresses().find(|address| gateways(platform, image, *address).is_empty());

    let Some(address) = unrouted else { return Ok(()) };
    let reason = format!("{} would have no default route for {address}", host.name);
    Err(Error::invalid("reading host_image.gateways", reason).hint("add the router of that network"))
}

/// Whether a URL has an address in place of a name.
fn has_address(url: &str) -> bool {
    let authority = url.split('/').nth(2).unwrap_or_default();
    let server = authority.rsplit('@').next().unwrap_or_default();
    let name = server.split(':').next().unwrap_or_default();
    server.starts_with('[') || name.parse::<IpAddr>().is_ok()
}

/// Debian's own mirrors and time servers have names. A proxy resolves those of the mirrors itself.
fn needs_name_server(platform: &Platform, image: &HostImage) -> bool {
    let mirrors = [&image.mirror, &image.security_mirror];
    let reaches_mirrors =
        platform.network.proxy.is_some() || mirrors.iter().all(|url| url.as_deref().is_some_and(has_address));
    let reaches_time =
        !image.ntp.is_empty() && image.ntp.iter().all(|server| server.parse::<IpAddr>().is_ok());
    !reaches_mirrors || !reaches_time
}

fn check_name_servers(platform: &Platform, image: &HostImage) -> Result<()> {
    let invalid = |reason: &str, hint: &str| Err(Error::invalid("reading host_image.dns", reason).hint(hint));

    if let Some(server) = image.dns.iter().find(|server| is_link_local(**server)) {
        return invalid(&format!("{server} is link-local"), "use another address of that name server");
    }
    if image.dns.len() > MAX_NAME_SERVERS {
        return invalid("a host uses only three name servers", "leave out the others");
    }
    if image.dns.is_empty() && needs_name_server(platform, image) {
        let hint = "add a name server, or give mirror, security_mirror and ntp by their addresses";
        return invalid("the hosts could not resolve their mirrors and time servers", hint);
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(image_keys: &str) -> Site {
        let document = format!(
            r#"
version: 1
cluster: {{name: shop, kubernetes: "1.36.3"}}
network: {{node_cidrs: [10.1.0.0/24, 10.2.0.0/24, "fd00:1::/64"], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16,
  pod_cidr6: "fd00:10::/56", service_cidr6: "fd00:96::/112", api_endpoint: 10.1.0.21}}
host_image: {{authorized_keys: k, {image_keys}}}
hosts:
  - {{name: cp1, roles: [control-plane], ip: 10.1.0.21, ip6: "fd00:1::21"}}
  - {{name: w1, roles: [worker], ip: 10.2.0.31, ip6: "fd00:1::31"}}
"#
        );
        Site { platform: platform::parse(&document).unwrap(), directory: "unused".into() }
    }

    fn refusal(image_keys: &str) -> String {
        let site = site(image_keys);
        check(&site, site.platform.hosts.iter()).err().map_or_default(|error| error.to_string())
    }

    const ROUTERS: &str = r#"gateways: [10.1.0.1, 10.2.0.1, "fe80::1"]"#;

    #[test]
    fn a_host_gets_the_router_of_its_network_and_a_link_local_one() {
        let site = site(ROUTERS);
        let routers_of = |address: &str| {
            let routers = gateways(&site.platform, site.image_settings().unwrap(), address.parse().unwrap());
            routers.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!([routers_of("10.2.0.31"), routers_of("fd00:1::31")], [["10.2.0.1"], ["fe80::1"]]);
    }

    #[test]
    fn a_dropped_router_and_a_missing_route_are_refused() {
        for (routers, reason) in [
            (r#"10.1.0.1, 10.2.0.1, 10.3.0.1, "fe80::1""#, "10.3.0.1 is the router of no host"),
            (r#"10.1.0.21, 10.2.0.1, "fe80::1""#, "10.1.0.21 is the router of no host"),
            (r#"10.1.0.1, "fd00:1::1""#, "w1 would have no default route for 10.2.0.31"),
            ("10.1.0.1, 10.2.0.1", "cp1 would have no default route for fd00:1::21"),
            ("", "cp1 would have no default route for 10.1.0.21"),
        ] {
            let message = refusal(&format!("gateways: [{routers}], dns: [10.1.0.1]"));
            assert!(message.contains(reason), "{routers}: {message}");
        }
    }

    #[test]
    fn names_need_a_name_server_that_the_resolver_uses() {
        let mirrors =
            r#"mirror: "http://10.1.0.5:3142/debian", security_mirror: "http://[fd00:1::5]/security""#;
        for (keys, is_valid) in [
            ("dns: [10.1.0.1]".to_owned(), true),
            (format!("{mirrors}, ntp: [10.1.0.1]"), true),
            (format!("{mirrors}, ntp: [ntp.lan]"), false),
            ("ntp: [10.1.0.1]".to_owned(), false),
            (r#"dns: ["fe80::1"]"#.to_owned(), false),
            ("dns: [10.1.0.1, 10.1.0.2, 10.1.0.3, 10.1.0.4]".to_owned(), false),
        ] {
            assert_eq!(refusal(&format!("{ROUTERS}, {keys}")).is_empty(), is_valid, "{keys}");
        }
    }
}
