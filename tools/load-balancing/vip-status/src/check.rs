//! Determines the holders of the virtual IPs and compares them with keepalived's state.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use balancer::arp_ndp::{Mac, ProbeOptions};
use cli::{Context, Error, Result};
use cluster_records::{CheckFile, Vip, VipHolder, VipVerdict, VrrpEntry, VrrpScope, VrrpStates};

use crate::local_keepalived::LocalKeepalived;
use crate::{CheckArgs, Peer};

/// The addresses to check, and the options for probing them.
pub(crate) struct Query<'a> {
    pub(crate) vips: Vec<IpAddr>,
    pub(crate) interface: Option<&'a str>,
    pub(crate) options: &'a CheckArgs,
    pub(crate) probe_options: ProbeOptions,
}

/// Checks every address once. Returns one record per address, in the order of `query`.
pub(crate) fn check_vips(query: &Query, keepalived: &LocalKeepalived) -> Result<Vec<Vip>> {
    let options = query.options;
    let mut by_interface: BTreeMap<String, Vec<IpAddr>> = BTreeMap::new();
    for vip in &query.vips {
        by_interface.entry(select_interface(*vip, query.interface, keepalived)?).or_default().push(*vip);
    }

    let mut records = BTreeMap::new();
    for (interface, vips) in &by_interface {
        let addresses: Vec<IpAddr> =
            vips.iter().copied().chain(options.peers.iter().map(|peer| peer.address)).collect();
        let mut macs_by_address = probe_addresses(interface, &addresses, &query.probe_options)?;
        for vip in vips {
            let macs = macs_by_address.get(vip).cloned().unwrap_or_default();
            if macs.len() > 1 {
                macs_by_address.insert(*vip, dedup_by_machine(&macs, &macs_by_address, options)?);
            }
        }

        for vip in vips {
            let record = base_record(*vip, interface, &macs_by_address, options)?;
            records.insert(*vip, add_verdict(record, options, keepalived));
        }
    }

    Ok(query.vips.iter().filter_map(|vip| records.remove(vip)).collect())
}

/// Returns whether the address has exactly one holder and keepalived does not disagree.
pub(crate) fn is_healthy(vip: &Vip) -> bool {
    vip.verdict == VipVerdict::One && vip.agrees != Some(false)
}

/// Selects the interface to probe on: `--iface`, else the one whose subnet contains `vip`, else that of
/// keepalived's instance, else the one that has `vip`.
fn select_interface(vip: IpAddr, requested: Option<&str>, keepalived: &LocalKeepalived) -> Result<String> {
    if let Some(requested) = requested {
        return Ok(requested.to_owned());
    }

    let context = "reading this machine's addresses";
    let by_subnet = balancer::arp_ndp::interface_for(vip).context(context)?;
    let by_keepalived = || keepalived.instance(vip).and_then(|instance| instance.interface.clone());
    let by_address = balancer::arp_ndp::find_local(vip).context(context)?.map(|local| local.interface);
    by_subnet.or_else(by_keepalived).or(by_address).ok_or_else(|| {
        let message = format!("no interface here is in the network of {vip}");
        Error::invalid("reading arguments", message).hint("name one: --iface eth0")
    })
}

/// Returns the MAC addresses that reply for each of `addresses` on `interface`.
///
/// An address that moves during the probe gets replies from two holders in turn, so addresses with several
/// holders are probed a second time.
fn probe_addresses(
    interface: &str,
    addresses: &[IpAddr],
    probe_options: &ProbeOptions,
) -> Result<BTreeMap<IpAddr, Vec<Mac>>> {
    let context = format!("asking on {interface}");
    let mut macs_by_address =
        balancer::arp_ndp::probe_all(interface, addresses, probe_options).context(&context)?;
    for (address, macs) in macs_by_address.iter_mut().filter(|(_, macs)| macs.len() > 1) {
        *macs = balancer::arp_ndp::holders(
            interface,
            *address,
            &ProbeOptions { max_holders: macs.len(), ..*probe_options },
        )
        .context(&context)?;
    }

    Ok(macs_by_address)
}

/// Reduces `macs` to one per machine. Linux replies for all its addresses on every NIC, so NICs that all
/// reply for a peer's own address belong to that peer. Other VIPs cannot be used for this, because two
/// machines may hold them.
fn dedup_by_machine(
    macs: &[Mac],
    macs_by_address: &BTreeMap<IpAddr, Vec<Mac>>,
    options: &CheckArgs,
) -> Result<Vec<Mac>> {
    let mut machines = vec![balancer::arp_ndp::local_macs().context("reading this machine's addresses")?];
    machines.extend(options.peers.iter().filter_map(|peer| macs_by_address.get(&peer.address).cloned()));
    Ok(first_of_each_group(macs, &machines))
}

/// Keeps only the first of the `macs` that are in the same group.
fn first_of_each_group(macs: &[Mac], groups: &[Vec<Mac>]) -> Vec<Mac> {
    let mut unique_macs: Vec<Mac> = Vec::new();
    for mac in macs {
        let is_represented =
            |group: &Vec<Mac>| group.contains(mac) && unique_macs.iter().any(|other| group.contains(other));
        if !groups.iter().any(is_represented) {
            unique_macs.push(*mac);
        }
    }
    unique_macs
}

/// Builds the record of `vip` from the probe, without keepalived's state or a verdict.
fn base_record(
    vip: IpAddr,
    interface: &str,
    macs_by_address: &BTreeMap<IpAddr, Vec<Mac>>,
    options: &CheckArgs,
) -> Result<Vip> {
    let local_address = balancer::arp_ndp::find_local(vip).context("reading this machine's addresses")?;
    let macs = macs_by_address.get(&vip).into_iter().flatten();
    Ok(Vip {
        vip,
        verdict: VipVerdict::None,
        local: local_address.is_some(),
        interface: Some(
            local_address.map_or_else(|| interface.to_owned(), |local_address| local_address.interface),
        ),
        holders: macs.map(|mac| holder(*mac, &options.peers, macs_by_address)).collect(),
        state: None,
        agrees: None,
        instance: None,
        priority: None,
        since: None,
        transitions_1h: None,
        check_file: options.check_file.as_deref().map(read_check_file),
    })
}

/// Completes the record of a probe with keepalived's state, and with the verdict that follows from both.
pub(crate) fn add_verdict(record: Vip, options: &CheckArgs, keepalived: &LocalKeepalived) -> Vip {
    let instance = keepalived.instance(record.vip);
    let name = instance.map(|instance| instance.name.clone());
    let is_master = keepalived.is_master(record.vip);
    // There is nothing to compare if neither this machine nor its keepalived has the address.
    let comparable_is_master = if record.local || instance.is_some() { is_master } else { None };
    let last_transition_at = instance.and_then(|instance| instance.last_transition);
    let history_source = options.state_file.as_deref().zip(name.as_deref());

    Vip {
        verdict: verdict(record.holders.len(), record.local, is_master),
        state: instance.and_then(|instance| instance.state),
        agrees: comparable_is_master.map(|is_master| is_master == record.local),
        priority: instance.and_then(|instance| instance.effective_priority),
        since: last_transition_at.map(|time| cli::rfc3339(time).to_string()),
        transitions_1h: history_source.and_then(|(file, name)| read_recent_transitions(file, name)),
        instance: name,
        ..record
    }
}

fn verdict(holders: usize, is_local: bool, is_master: Option<bool>) -> VipVerdict {
    match holders {
        0 => VipVerdict::None,
        1 if is_local && is_master == Some(false) => VipVerdict::Stale,
        1 => VipVerdict::One,
        _ => VipVerdict::Duplicate,
    }
}

fn holder(mac: Mac, peers: &[Peer], macs_by_address: &BTreeMap<IpAddr, Vec<Mac>>) -> VipHolder {
    let owner =
        peers.iter().find(|peer| macs_by_address.get(&peer.address).is_some_and(|macs| macs.contains(&mac)));
    VipHolder { mac: mac.to_string(), node: owner.map(|peer| peer.name.clone()) }
}

/// Reads the value and the age of a track file.
fn read_check_file(path: &Path) -> CheckFile {
    let content = files::read(path, 64).ok();
    let track_value = content.and_then(|content| String::from_utf8_lossy(&content).trim().parse().ok());
    let modified_at = std::fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    // A time in the future means that the clock stepped back; report age 0.
    let age =
        modified_at.map(|modified_at| SystemTime::now().duration_since(modified_at).unwrap_or_default());
    CheckFile {
        value: track_value,
        age_ms: age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
    }
}

/// Returns the instance's number of transitions in the last hour, or `None` if ha-notify's state file does
/// not have it.
fn read_recent_transitions(file: &Path, instance: &str) -> Option<u32> {
    let states: VrrpStates = serde_json::from_slice(&files::read(file, 16 << 20).ok()?).ok()?;
    let is_instance = |entry: &&VrrpEntry| entry.scope == VrrpScope::Instance && entry.name == instance;
    let entry = states.entries.iter().find(is_instance)?;
    Some(count_in_last_hour(&entry.transitions, SystemTime::now()))
}

fn count_in_last_hour(transitions: &[String], now: SystemTime) -> u32 {
    let hour = Duration::from_hours(1);
    let times = transitions.iter().filter_map(|text| values::time::parse_system_time(text));
    let recent_times = times.filter(|time| now.duration_since(*time).is_ok_and(|age| age <= hour));
    u32::try_from(recent_times.count()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_holders_are_a_duplicate_in_any_keepalived_state() {
        for is_master in [None, Some(true), Some(false)] {
            assert_eq!(verdict(2, true, is_master), VipVerdict::Duplicate);
        }
    }

    #[test]
    fn nics_of_one_group_count_as_one_machine() {
        let [a, b, c] = [1, 2, 3].map(|last| Mac([2, 0, 0, 0, 0, last]));
        assert_eq!(first_of_each_group(&[a, b, c], &[vec![b, a]]), [a, c]);
        assert_eq!(first_of_each_group(&[a, b], &[vec![a], vec![b]]), [a, b]);
    }

    #[test]
    fn local_address_is_stale_without_a_running_master() {
        assert_eq!(verdict(1, true, Some(false)), VipVerdict::Stale);
        assert_eq!(verdict(1, true, Some(true)), VipVerdict::One);
        assert_eq!(verdict(1, true, None), VipVerdict::One, "not known to be stale");
        assert_eq!(verdict(1, false, Some(false)), VipVerdict::One, "held elsewhere");
        assert_eq!(verdict(0, false, Some(true)), VipVerdict::None);
    }

    #[test]
    fn names_a_holder_by_its_peer_address() {
        let a = Mac([2, 0, 0, 0, 0, 1]);
        let b = Mac([2, 0, 0, 0, 0, 2]);
        let peer_address: IpAddr = "10.77.0.11".parse().unwrap();
        let peers = [Peer { name: "lb1".into(), address: peer_address }];
        let macs_by_address = BTreeMap::from([(peer_address, vec![a])]);
        assert_eq!(holder(a, &peers, &macs_by_address).node.as_deref(), Some("lb1"));
        assert_eq!(holder(b, &peers, &macs_by_address).node, None);
    }

    #[test]
    fn only_the_last_hour_counts() {
        let now = values::time::parse_system_time("2026-01-01T12:00:00Z").unwrap();
        let times = ["2026-01-01T10:59:59Z", "2026-01-01T11:00:01Z", "2026-01-01T11:59:59Z", "later"];
        assert_eq!(count_in_last_hour(&times.map(str::to_owned), now), 2);
    }

    #[test]
    fn missing_track_file_has_no_value_and_no_age() {
        assert_eq!(read_check_file(Path::new("/nowhere")), CheckFile { value: None, age_ms: None });
    }
}
