//! `vip-status release`: removes a local address that no running keepalived owns.

use std::net::IpAddr;
use std::time::Instant;

use balancer::arp_ndp::LocalAddress;
use cli::{Answer, Context, Error, Out, Result};
use records::{Action, Change, Step};

use crate::local_keepalived::LocalKeepalived;

/// The addresses to release.
pub(crate) struct Selection<'a> {
    pub(crate) vips: &'a [IpAddr],
    /// Release only from this interface; `None` for all interfaces.
    pub(crate) interface: Option<&'a str>,
}

/// Prints the changes, and makes them if `apply` is set.
pub(crate) fn run(
    selection: &Selection,
    apply: bool,
    mut keepalived: LocalKeepalived,
    out: &mut Out,
) -> Result {
    let started_at = Instant::now();
    let all_addresses = balancer::arp_ndp::local_addresses().context("reading this machine's addresses")?;
    let addresses_to_remove = select_addresses(selection, &all_addresses)?;
    if addresses_to_remove.is_empty() {
        return Ok(Answer::Yes);
    }

    keepalived.refresh()?;
    if let Some((reason, hint)) = find_blocker(&addresses_to_remove, &all_addresses, &keepalived) {
        let elapsed_ms = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX);
        out.emit(&Step { step: "release".into(), ok: false, elapsed_ms, error: Some("guard".into()) })?;
        cli::warn_with_hint(format!("releasing: {reason}"), hint);
        return Ok(Answer::No);
    }

    for local in &addresses_to_remove {
        if apply {
            let context = format!("removing {} from {}", local.address, local.interface);
            balancer::arp_ndp::remove_address(local).context(&context)?;
            if balancer::arp_ndp::local_addresses().context(&context)?.contains(local) {
                return Err(Error::unavailable(context, "it is still there"));
            }
        }
        out.emit(&change(local))?;
    }

    Ok(Answer::from(apply))
}

fn select_addresses(selection: &Selection, all_addresses: &[LocalAddress]) -> Result<Vec<LocalAddress>> {
    if selection.vips.is_empty() {
        let error = Error::invalid("reading arguments", "no --vip given");
        return Err(error.hint("name the address to release: --vip 10.77.0.100"));
    }

    let is_on_interface =
        |local: &LocalAddress| selection.interface.is_none_or(|interface| local.interface == interface);
    Ok(all_addresses
        .iter()
        .filter(|local| selection.vips.contains(&local.address) && is_on_interface(local))
        .cloned()
        .collect())
}

/// Returns whether removing `to_remove` leaves the interface of `local` without a usable source address of
/// the same family.
fn is_last_address(local: &LocalAddress, to_remove: &[LocalAddress], all_addresses: &[LocalAddress]) -> bool {
    let is_usable_source = |other: &LocalAddress| match other.address {
        IpAddr::V4(_) => true,
        IpAddr::V6(address) => !address.is_unicast_link_local(),
    };
    !all_addresses.iter().any(|other| {
        other.interface == local.interface
            && !to_remove.contains(other)
            && other.address.is_ipv4() == local.address.is_ipv4()
            && is_usable_source(other)
    })
}

/// Returns an address that must stay but is secondary to `local`. The kernel lists a subnet's primary IPv4
/// address first.
fn secondary_of<'a>(
    local: &LocalAddress,
    to_remove: &[LocalAddress],
    all_addresses: &'a [LocalAddress],
) -> Option<&'a LocalAddress> {
    let network = |entry: &LocalAddress| match entry.address {
        IpAddr::V4(address) => Some(u64::from(address.to_bits()) >> (32 - entry.prefix.min(32))),
        IpAddr::V6(_) => None,
    };
    let local_network = network(local)?;
    let mut same_subnet = all_addresses.iter().filter(|other| {
        other.interface == local.interface
            && other.prefix == local.prefix
            && network(other) == Some(local_network)
    });
    let primary = same_subnet.next()?;
    if primary != local {
        return None;
    }
    same_subnet.find(|other| !to_remove.contains(other))
}

fn promotes_secondaries(interface: &str) -> bool {
    ["all", interface].iter().any(|name| {
        let setting = std::fs::read_to_string(format!("/proc/sys/net/ipv4/conf/{name}/promote_secondaries"));
        setting.is_ok_and(|setting| setting.trim() != "0")
    })
}

/// Returns a reason and a hint if the release is unsafe, or `None` if it may proceed.
///
/// A keepalived that has the address as a backup also blocks it, because it may become master at any moment.
fn find_blocker(
    to_remove: &[LocalAddress],
    all_addresses: &[LocalAddress],
    keepalived: &LocalKeepalived,
) -> Option<(String, &'static str)> {
    if let Some(local) = to_remove
        .iter()
        .find(|local| local.address.is_loopback() || is_last_address(local, to_remove, all_addresses))
    {
        let hint = "a virtual IP is an extra address beside the machine's own";
        return Some((format!("{} is the only address of {}", local.address, local.interface), hint));
    }

    for local in to_remove.iter().filter(|local| !promotes_secondaries(&local.interface)) {
        if let Some(other) = secondary_of(local, to_remove, all_addresses) {
            let hint = "set net.ipv4.conf.all.promote_secondaries to 1";
            return Some((
                format!("the kernel would remove {} together with {}", other.address, local.address),
                hint,
            ));
        }
    }

    let hint = "repair or stop that keepalived: its addresses go with it";
    if let Some(local) = to_remove.iter().find(|local| keepalived.instance(local.address).is_some()) {
        return Some((format!("a running keepalived owns {}", local.address), hint));
    }
    keepalived.ensure_responded().err().map(|error| (error.to_string(), hint))
}

fn change(local: &LocalAddress) -> Change {
    Change {
        target: format!("{}/{} dev {}", local.address, local.prefix, local.interface),
        path: None,
        action: Action::Delete,
        before_sha256: None,
        after_sha256: None,
        diff: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address_on(interface: &str, address: &str) -> LocalAddress {
        LocalAddress { interface: interface.into(), address: address.parse().unwrap(), prefix: 32 }
    }

    #[test]
    fn address_is_last_without_another_of_its_family() {
        let all_addresses = [
            address_on("eth0", "10.77.0.11"),
            address_on("eth0", "10.77.0.100"),
            address_on("eth0", "fd77::100"),
            address_on("eth0", "fe80::1"),
        ];
        let is_last =
            |local: &LocalAddress| is_last_address(local, std::slice::from_ref(local), &all_addresses);
        assert!(!is_last(&all_addresses[1]));
        assert!(is_last(&all_addresses[2]), "the link-local one does not count");
        assert!(is_last(&address_on("eth1", "10.77.0.100")), "another interface");
    }

    #[test]
    fn addresses_released_together_do_not_count_as_remaining() {
        let all_addresses = [address_on("eth0", "10.77.0.100"), address_on("eth0", "10.77.0.101")];
        assert!(!is_last_address(&all_addresses[0], &all_addresses[..1], &all_addresses));
        assert!(all_addresses.iter().all(|local| is_last_address(local, &all_addresses, &all_addresses)));
    }

    #[test]
    fn selects_only_addresses_on_the_given_interface() {
        let all_addresses = [address_on("eth0", "10.77.0.100"), address_on("eth1", "10.77.0.100")];
        let vips = [all_addresses[0].address];
        let count_on = |interface| {
            select_addresses(&Selection { vips: &vips, interface }, &all_addresses).unwrap().len()
        };
        assert_eq!((count_on(None), count_on(Some("eth1")), count_on(Some("eth2"))), (2, 1, 0));
    }
}
