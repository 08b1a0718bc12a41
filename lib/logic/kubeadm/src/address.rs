//! Chooses and formats the addresses of a node.

use std::net::IpAddr;

use platform::{Host, Platform};
use values::cidr::Family;

use crate::Result;
use crate::error::invalid;

/// Returns the primary address family of API servers and kubelets: that of the first service network.
pub(crate) fn primary_family(platform: &Platform) -> Family {
    if platform.network.service_cidr.is_some() { Family::V4 } else { Family::V6 }
}

/// Returns the address that a host's API server advertises and its kubelet registers.
pub fn node_address(platform: &Platform, host: &Host) -> Result<IpAddr> {
    let family = primary_family(platform);
    let Some(address) = host.address(family) else {
        return invalid(format!("{} has no {family} address for the cluster's services", host.name));
    };
    if platform.network.vips.contains(&address) {
        return invalid(format!("{}: {address} is a virtual address, which moves", host.name));
    }
    Ok(address)
}

/// Returns a host's address of the other family, if the cluster has services in both.
pub(crate) fn secondary_address(platform: &Platform, host: &Host, primary: IpAddr) -> Option<IpAddr> {
    let is_dual_stack = platform.network.service_cidr.is_some() && platform.network.service_cidr6.is_some();
    if !is_dual_stack {
        return None;
    }
    host.addresses().find(|address| Family::from_address(*address) != Family::from_address(primary))
}

/// Formats HOST:PORT, with brackets around an IPv6 address.
pub(crate) fn authority(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
