//! Taking away an address that no living keepalived owns.

use std::net::IpAddr;
use std::time::Instant;

use arp_ndp::LocalAddress;
use cli::{Answer, Context, Error, Out, Result};
use records::{Action, Change, Step};

use crate::here::Keepalived;

/// What is to be released.
pub(crate) struct Wanted<'a> {
    pub(crate) vips: &'a [IpAddr],
    /// Only from this interface; `None` for every one that carries them.
    pub(crate) interface: Option<&'a str>,
}

/// Prints, and with `apply` makes, the changes.
pub(crate) fn run(wanted: &Wanted, apply: bool, mut keepalived: Keepalived, out: &mut Out) -> Result {
    let began = Instant::now();
    let all = arp_ndp::local_addresses().context("reading this machine's addresses")?;
    let here = here(wanted, &all)?;
    if here.is_empty() {
        return Ok(Answer::Yes);
    }
    keepalived.refresh()?;
    if let Some((why, hint)) = guard(&here, &all, &keepalived) {
        let elapsed_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        out.emit(&Step { step: "release".into(), ok: false, elapsed_ms, error: Some("guard".into()) })?;
        cli::warn_with_hint(format!("releasing: {why}"), hint);
        return Ok(Answer::No);
    }
    for local in &here {
        if apply {
            let doing = format!("removing {} from {}", local.address, local.interface);
            arp_ndp::remove_address(local).context(&doing)?;
            if arp_ndp::local_addresses().context(&doing)?.contains(local) {
                return Err(Error::unavailable(doing, "it is still there"));
            }
        }
        out.emit(&change(local))?;
    }
    Ok(Answer::from(apply))
}

/// Where this machine carries the addresses.
fn here(wanted: &Wanted, all: &[LocalAddress]) -> Result<Vec<LocalAddress>> {
    if wanted.vips.is_empty() {
        let error = Error::invalid("reading arguments", "no --vip given");
        return Err(error.hint("name the address to release: --vip 10.77.0.100"));
    }
    let there = |local: &LocalAddress| wanted.interface.is_none_or(|interface| local.interface == interface);
    Ok(all.iter().filter(|local| wanted.vips.contains(&local.address) && there(local)).cloned().collect())
}

/// Whether an interface has no address of this family left to speak from once `here` is gone.
fn is_last(local: &LocalAddress, here: &[LocalAddress], all: &[LocalAddress]) -> bool {
    let speaks = |other: &LocalAddress| match other.address {
        IpAddr::V4(_) => true,
        IpAddr::V6(address) => !address.is_unicast_link_local(),
    };
    !all.iter().any(|other| {
        other.interface == local.interface
            && !here.contains(other)
            && other.address.is_ipv4() == local.address.is_ipv4()
            && speaks(other)
    })
}

/// Returns an address that has to stay, and that is secondary to `local`. The primary IPv4 address of a
/// network is listed first.
fn secondary_of<'a>(
    local: &LocalAddress,
    here: &[LocalAddress],
    all: &'a [LocalAddress],
) -> Option<&'a LocalAddress> {
    let network = |one: &LocalAddress| match one.address {
        IpAddr::V4(address) => Some(u64::from(address.to_bits()) >> (32 - one.prefix.min(32))),
        IpAddr::V6(_) => None,
    };
    let own = network(local)?;
    let mut neighbours = all.iter().filter(|other| {
        other.interface == local.interface && other.prefix == local.prefix && network(other) == Some(own)
    });
    neighbours.next().filter(|primary| *primary == local)?;
    neighbours.find(|other| !here.contains(other))
}

fn promotes_secondaries(interface: &str) -> bool {
    ["all", interface].iter().any(|name| {
        let setting = std::fs::read_to_string(format!("/proc/sys/net/ipv4/conf/{name}/promote_secondaries"));
        setting.is_ok_and(|setting| setting.trim() != "0")
    })
}

/// Why nothing may be taken away, with the way out; `None` if all may.
///
/// One that has the address but is not its master counts as well: it may
/// become master at any moment.
fn guard(
    here: &[LocalAddress],
    all: &[LocalAddress],
    keepalived: &Keepalived,
) -> Option<(String, &'static str)> {
    if let Some(local) = here.iter().find(|local| local.address.is_loopback() || is_last(local, here, all)) {
        let hint = "a virtual IP is an extra address beside the machine's own";
        return Some((format!("{} is the only address of {}", local.address, local.interface), hint));
    }
    for local in here.iter().filter(|local| !promotes_secondaries(&local.interface)) {
        if let Some(other) = secondary_of(local, here, all) {
            let hint = "set net.ipv4.conf.all.promote_secondaries to 1";
            return Some((
                format!("the kernel would remove {} together with {}", other.address, local.address),
                hint,
            ));
        }
    }
    let hint = "repair or stop that keepalived: its addresses go with it";
    if let Some(local) = here.iter().find(|local| keepalived.instance(local.address).is_some()) {
        return Some((format!("a running keepalived owns {}", local.address), hint));
    }
    keepalived.heard().err().map(|error| (error.to_string(), hint))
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

    fn at(interface: &str, address: &str) -> LocalAddress {
        LocalAddress { interface: interface.into(), address: address.parse().unwrap(), prefix: 32 }
    }

    #[test]
    fn an_address_is_the_last_one_if_none_of_its_family_stands_beside_it() {
        let all = [
            at("eth0", "10.77.0.11"),
            at("eth0", "10.77.0.100"),
            at("eth0", "fd77::100"),
            at("eth0", "fe80::1"),
        ];
        let last = |local: &LocalAddress| is_last(local, std::slice::from_ref(local), &all);
        assert!(!last(&all[1]));
        assert!(last(&all[2]), "the link-local one does not count");
        assert!(last(&at("eth1", "10.77.0.100")), "another interface");
    }

    #[test]
    fn two_that_go_together_do_not_stand_in_for_each_other() {
        let all = [at("eth0", "10.77.0.100"), at("eth0", "10.77.0.101")];
        assert!(!is_last(&all[0], &all[..1], &all));
        assert!(all.iter().all(|local| is_last(local, &all, &all)));
    }

    #[test]
    fn only_the_wanted_interface_is_looked_at() {
        let all = [at("eth0", "10.77.0.100"), at("eth1", "10.77.0.100")];
        let vips = [all[0].address];
        let on = |interface| here(&Wanted { vips: &vips, interface }, &all).unwrap().len();
        assert_eq!((on(None), on(Some("eth1")), on(Some("eth2"))), (2, 1, 0));
    }
}
