//! Reads and removes the addresses of this host's network interfaces.

use std::net::IpAddr;
use std::process::Command;
use std::time::Duration;

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::sys::socket::{LinkAddr, SockaddrStorage};

use crate::arp_ndp::{Error, Mac, Result};

/// An IP address assigned to one of this host's interfaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalAddress {
    /// The interface's name.
    pub interface: String,
    /// The IPv4 or IPv6 address assigned to the interface, without its prefix length.
    pub address: IpAddr,
    /// The network prefix length in bits.
    pub prefix: u8,
}

/// Returns the MAC addresses of this host's interfaces.
pub fn local_macs() -> Result<Vec<Mac>> {
    let entries = getifaddrs().map_err(std::io::Error::from)?;
    let links = entries.filter_map(|entry| entry.address?.as_link_addr().and_then(LinkAddr::addr));
    Ok(links.map(Mac).filter(|mac| mac.is_unicast()).collect())
}

/// Returns all IP addresses of this host's interfaces.
pub fn local_addresses() -> Result<Vec<LocalAddress>> {
    let entries = getifaddrs().map_err(std::io::Error::from)?;
    Ok(entries.filter_map(|entry| to_local_address(&entry)).collect())
}

/// Finds the interface that has exactly `address`, if any.
pub fn find_local(address: IpAddr) -> Result<Option<LocalAddress>> {
    Ok(local_addresses()?.into_iter().find(|local| local.address == address))
}

/// Returns the interface whose subnet contains `address`, if any. The longest prefix wins.
pub fn interface_for(address: IpAddr) -> Result<Option<String>> {
    let matching_addresses = local_addresses()?.into_iter().filter(|local| subnet_contains(local, address));
    Ok(matching_addresses.max_by_key(|local| local.prefix).map(|local| local.interface))
}

/// Returns the link-layer address to bind a packet socket to `interface`, and the interface's MAC address.
pub(crate) fn link_address(interface: &str) -> Result<(LinkAddr, Mac)> {
    let entries = getifaddrs().map_err(std::io::Error::from)?;
    let mut interface_entries = entries.filter(|entry| entry.interface_name == interface);
    let address = interface_entries
        .find_map(|entry| entry.address.as_ref().and_then(SockaddrStorage::as_link_addr).copied())
        .ok_or_else(|| Error::NoInterface(interface.to_owned()))?;
    // 1 is ARPHRD_ETHER; the loopback is 772.
    match address.addr().map(Mac) {
        Some(mac) if address.hatype() == 1 && address.halen() == 6 => Ok((address, mac)),
        _ => Err(Error::NotEthernet(interface.to_owned())),
    }
}

/// Removes an address from its interface with `ip address delete`.
///
/// # Errors
/// Fails if `ip` cannot be run or exits with an error.
pub fn remove_address(local: &LocalAddress) -> Result<()> {
    let address = format!("{}/{}", local.address, local.prefix);
    let mut command = Command::new("ip");
    command.args(["address", "delete", &address, "dev", &local.interface]);
    let output = process::run(&mut command, &process::RunOptions::with_timeout(Duration::from_secs(5)))?;
    if output.exit.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(Error::IpFailed(if stderr.is_empty() { format!("{:?}", output.exit) } else { stderr }))
}

fn to_local_address(entry: &InterfaceAddress) -> Option<LocalAddress> {
    let address = to_ip_address(entry.address.as_ref()?)?;
    let prefix = match entry.netmask.as_ref().and_then(to_ip_address) {
        Some(IpAddr::V4(mask)) => mask.to_bits().leading_ones(),
        Some(IpAddr::V6(mask)) => mask.to_bits().leading_ones(),
        None => address_bits(address).into(),
    };
    Some(LocalAddress {
        interface: entry.interface_name.clone(),
        address,
        prefix: u8::try_from(prefix).unwrap_or(address_bits(address)),
    })
}

fn to_ip_address(address: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
    v4.or_else(|| address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))
}

fn address_bits(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

/// Returns whether `address` is in the subnet of `local`. A single-address subnet reaches no other host and a
/// link-local subnet does not identify a link, so neither matches.
fn subnet_contains(local: &LocalAddress, address: IpAddr) -> bool {
    let host_bits = address_bits(local.address) - local.prefix;
    let (network, candidate) = match (local.address, address) {
        (IpAddr::V4(network), IpAddr::V4(candidate)) => {
            (u128::from(network.to_bits()), u128::from(candidate.to_bits()))
        }
        (IpAddr::V6(network), IpAddr::V6(candidate)) if !network.is_unicast_link_local() => {
            (network.to_bits(), candidate.to_bits())
        }
        _ => return false,
    };
    host_bits > 0 && (network ^ candidate).checked_shr(host_bits.into()).unwrap_or_default() == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local_address(interface: &str, address: &str, prefix: u8) -> LocalAddress {
        LocalAddress { interface: interface.into(), address: address.parse().unwrap(), prefix }
    }

    #[test]
    fn finds_only_the_loopback_address_on_loopback() {
        let loopback = find_local("127.0.0.1".parse().unwrap()).unwrap().unwrap();
        assert_eq!(loopback, local_address("lo", "127.0.0.1", 8));
        assert_eq!(find_local("192.0.2.1".parse().unwrap()).unwrap(), None);
    }

    #[test]
    fn subnet_contains_only_addresses_of_its_family() {
        let eth0 = local_address("eth0", "10.77.0.11", 24);
        assert!(subnet_contains(&eth0, "10.77.0.100".parse().unwrap()));
        assert!(!subnet_contains(&eth0, "10.77.1.100".parse().unwrap()));
        assert!(!subnet_contains(&eth0, "fd77::1".parse().unwrap()));
        assert!(subnet_contains(&local_address("eth0", "fd77::11", 64), "fd77::100".parse().unwrap()));
        assert!(!subnet_contains(&local_address("eth0", "fd77::11", 64), "fd78::100".parse().unwrap()));
        assert!(subnet_contains(&local_address("tun0", "10.0.0.1", 0), "192.0.2.1".parse().unwrap()));
    }

    #[test]
    fn single_address_subnet_contains_nothing() {
        assert!(!subnet_contains(&local_address("lo", "10.77.0.100", 32), "10.77.0.100".parse().unwrap()));
    }

    #[test]
    fn rejects_loopback_and_missing_interfaces() {
        assert!(matches!(link_address("lo"), Err(Error::NotEthernet(_))));
        assert!(matches!(link_address("nowhere0"), Err(Error::NoInterface(_))));
    }
}
