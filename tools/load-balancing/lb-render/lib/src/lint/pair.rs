//! Compares the keepalived.conf files of nodes that share a virtual address.

use conf::keepalived::Config;
use records::Finding;
use records::Severity::{Critical, High, Medium};

use super::keepalived::{Instance, Track};
use super::rule::{Rule, fail, warn};
use super::{Report, SourceFile};
use crate::VrrpVersion;

const VRID_MISMATCH: Rule = fail(
    "pair-vrid",
    Critical,
    [
        "the same virtual_router_id on every node of an address",
        "nodes with different virtual_router_ids ignore each other: both hold the address",
        "use the same number on every node",
        "RFC 5798 section 5.2.3",
    ],
);
const ADVERT_INTERVAL_MISMATCH: Rule = fail(
    "pair-advert",
    High,
    [
        "the same advert_int on every node",
        "in version 2, a node drops adverts with another interval: both hold the address",
        "use the same interval on every node",
        "RFC 3768 section 7.1",
    ],
);
const VRRP_VERSION_MISMATCH: Rule = fail(
    "pair-version",
    Critical,
    [
        "the same vrrp_version on every node",
        "the versions are incompatible: both hold the address",
        "use the same version on every node",
        "RFC 5798 section 8.4",
    ],
);
const VIRTUAL_ADDRESS_MISMATCH: Rule = fail(
    "pair-addresses",
    High,
    [
        "the same virtual addresses on every node",
        "an address that only one node has is lost with that node, and adverts with other addresses are dropped",
        "use the same addresses on every node",
        "RFC 5798 section 7.1",
    ],
);
const PASSWORD_MISMATCH: Rule = fail(
    "pair-password",
    Critical,
    [
        "the same authentication on every node, or none",
        "each node drops the adverts of the other: both hold the address",
        "remove `authentication` on every node, or use the same auth_pass",
        "RFC 3768 section 7.1",
    ],
);
const EQUAL_PRIORITIES: Rule = warn(
    "pair-priority",
    Medium,
    [
        "a different priority for each node",
        "backups of equal priority take the address at the same moment; the higher address wins after a conflict",
        "give each node another priority",
        "RFC 5798 section 5.2.4",
    ],
);
const MISSING_UNICAST_PEER: Rule = fail(
    "pair-peer",
    Critical,
    [
        "every other node in unicast_peer",
        "a node that does not get the holder's adverts takes the address as well",
        "add it to `unicast_peer`",
        "acassen/keepalived#2649",
    ],
);
const OWN_ADDRESS_AS_PEER: Rule = fail(
    "pair-self",
    High,
    [
        "only the other nodes in unicast_peer",
        "the node sends its adverts to itself as well, which can look like a second master",
        "remove the node's own address from `unicast_peer`",
        "keepalived.conf(5), unicast_peer",
    ],
);
const MISSING_UNICAST_SOURCE: Rule = warn(
    "pair-source",
    Medium,
    [
        "unicast_src_ip",
        "without it, the kernel chooses the source, maybe one that the peers do not list: they drop the adverts",
        "set `unicast_src_ip` to the node's own address",
        "keepalived.conf(5), unicast_src_ip",
    ],
);
const MULTIPLE_MASTERS: Rule = fail(
    "pair-masters",
    High,
    [
        "state BACKUP on every node",
        "each node asks for the address when it starts, until the priorities decide",
        "use `state BACKUP` on every node",
        "keepalived.conf(5), state",
    ],
);
const SAME_UNICAST_SOURCE: Rule = fail(
    "pair-source-twice",
    Critical,
    [
        "each node's own address in unicast_src_ip",
        "only one of the nodes has this address, so the other cannot send its adverts",
        "swap `unicast_src_ip` and `unicast_peer` in the copied file",
        "keepalived.conf(5), unicast_src_ip",
    ],
);
const PEERS_DO_NOT_PREEMPT: Rule = fail(
    "pair-nopreempt",
    Critical,
    [
        "weight 0, or no nopreempt on the other nodes",
        "a failed check only lowers the priority, and no other node preempts: the address stays where haproxy is dead",
        "remove the weight: a failed check then releases the address",
        "acassen/keepalived#2599",
    ],
);
const WEIGHT_TOO_SMALL: Rule = fail(
    "pair-weight",
    Critical,
    [
        "a weight larger than the difference of the priorities, or none",
        "a failed check lowers the holder's priority, and it is still the highest: the address stays where haproxy is dead",
        "remove the weight: a failed check then releases the address",
        "acassen/keepalived#942",
    ],
);

/// One node's instance of a virtual router, with the file that defines it.
pub(super) type RouterMember<'a> = (&'a SourceFile, Instance<'a>);

/// Returns whether two instances are meant to form one virtual router. They are if they share an address, or
/// if they share a router ID and receive each other's adverts, which catches a mistyped address.
fn form_one_router(first: &Instance, second: &Instance) -> bool {
    let first_addresses = first.addresses();
    let second_addresses = second.addresses();
    let shares_address = first_addresses
        .iter()
        .any(|(_, address)| second_addresses.iter().any(|(_, candidate)| candidate == address));
    let advertises_to = |sender: &Instance, receiver: &Instance| {
        !sender.is_unicast()
            || receiver.source_address().is_some_and(|source| sender.peers().contains(&source))
    };
    shares_address
        || first.has_same_vrid(second) && advertises_to(first, second) && advertises_to(second, first)
}

/// Groups the instances of all nodes by the virtual router that they are meant to form.
pub(super) fn group_by_router<'a>(configs: &'a [(&'a SourceFile, Config)]) -> Vec<Vec<RouterMember<'a>>> {
    let mut routers: Vec<Vec<RouterMember>> = Vec::new();
    for (file, config) in configs {
        for instance in Instance::all_in_config(config) {
            let is_same_router = |members: &&mut Vec<RouterMember>| {
                members
                    .iter()
                    .any(|(other, member)| other.name != file.name && form_one_router(member, &instance))
            };
            match routers.iter_mut().find(is_same_router) {
                Some(members) => members.push((file, instance)),
                None => routers.push(vec![(file, instance)]),
            }
        }
    }

    routers
}

pub(super) fn lint(tool: &str, configs: &[(&SourceFile, Config)], findings: &mut Vec<Finding>) {
    for members in &group_by_router(configs) {
        for (index, (file, instance)) in members.iter().enumerate() {
            let mut report = Report { tool, file: &file.name, findings };
            lint_unicast_peers(instance, members, &mut report);
            lint_weights(instance, members, &mut report);

            if index > 0 {
                lint_differences(instance, &members[0], &mut report);
                let equal_priority_member =
                    members[..index].iter().find(|(_, other)| other.priority == instance.priority);
                if let Some((other, _)) = equal_priority_member {
                    report_at(
                        &EQUAL_PRIORITIES,
                        instance,
                        "priority",
                        format!("{}, as in {}", instance.priority, other.name),
                        &mut report,
                    );
                }
            }
        }
    }
}

/// Checks that the weights lower the highest priority enough for another node to take over.
fn lint_weights(instance: &Instance, members: &[RouterMember], report: &mut Report) {
    let others =
        || members.iter().map(|(_, other)| other).filter(|other| !std::ptr::eq(other.node, instance.node));
    let Some(next_priority) = others().map(|other| other.priority).max() else { return };
    let mut tracks = Track::all_of(instance);
    tracks.retain(|track| track.ignored_because.is_none() && track.kind != "track_bfd");

    // A check without a weight releases the address. `nopreempt` and priority 255 have their own rules.
    let only_lowers_priority = !tracks.is_empty() && tracks.iter().all(|track| track.weight != 0);
    if !only_lowers_priority || instance.priority == 255 || !instance.preempts() {
        return;
    }

    let total_weight: u32 = tracks.iter().map(|track| track.weight.unsigned_abs()).sum();
    if !others().any(Instance::preempts) {
        report_at(
            &PEERS_DO_NOT_PREEMPT,
            instance,
            tracks[0].kind,
            format!("weight {}", tracks[0].weight),
            report,
        );
    } else if total_weight <= u32::from(instance.priority.saturating_sub(next_priority)) {
        let current_setting =
            format!("{total_weight} taken from {}, and the next has {next_priority}", instance.priority);
        report_at(&WEIGHT_TOO_SMALL, instance, tracks[0].kind, current_setting, report);
    }
}

/// Checks that unicast adverts reach every other node.
fn lint_unicast_peers(instance: &Instance, members: &[RouterMember], report: &mut Report) {
    if !instance.is_unicast() {
        if let Some((other, _)) = members.iter().find(|(_, other)| other.is_unicast()) {
            let current_setting = format!("multicast, but unicast in {}", other.name);
            report_at(&MISSING_UNICAST_PEER, instance, "unicast_peer", current_setting, report);
        }
        return;
    }

    let peers = instance.peers();
    match instance.source_address() {
        None => report_at(&MISSING_UNICAST_SOURCE, instance, "unicast_peer", String::new(), report),
        Some(source) if peers.contains(&source) => {
            report_at(&OWN_ADDRESS_AS_PEER, instance, "unicast_peer", source.to_string(), report);
        }
        Some(_) => {}
    }

    for peer_address in members.iter().filter_map(|(_, member)| member.source_address()) {
        if Some(peer_address) != instance.source_address() && !peers.contains(&peer_address) {
            report_at(
                &MISSING_UNICAST_PEER,
                instance,
                "unicast_peer",
                format!("{peer_address} is missing"),
                report,
            );
        }
    }
}

/// Checks the settings that must be equal on every node.
fn lint_differences(instance: &Instance, (first_file, first_instance): &RouterMember, report: &mut Report) {
    if instance.vrid() != first_instance.vrid() {
        let current_setting =
            format!("{}, but {} in {}", instance.vrid(), first_instance.vrid(), first_file.name);
        report_at(&VRID_MISMATCH, instance, "virtual_router_id", current_setting, report);
    }

    // The finding must not reveal the passwords.
    if instance.version == first_instance.version
        && instance.authentication() != first_instance.authentication()
    {
        report_at(
            &PASSWORD_MISMATCH,
            instance,
            "authentication",
            format!("another than in {}", first_file.name),
            report,
        );
    }

    if let Some(source) =
        instance.source_address().filter(|source| first_instance.source_address() == Some(*source))
    {
        report_at(
            &SAME_UNICAST_SOURCE,
            instance,
            "unicast_src_ip",
            format!("{source}, as in {}", first_file.name),
            report,
        );
    }

    // In version 3, a backup adopts the master's interval.
    if instance.version == VrrpVersion::V2
        && instance.effective_advert_ms() != first_instance.effective_advert_ms()
    {
        let current_setting =
            format!("{} ms, but {} ms in {}", instance.advert_ms, first_instance.advert_ms, first_file.name);
        report_at(&ADVERT_INTERVAL_MISMATCH, instance, "advert_int", current_setting, report);
    }
    if instance.version != first_instance.version {
        let current_setting =
            format!("{:?}, but {:?} in {}", instance.version, first_instance.version, first_file.name);
        report_at(&VRRP_VERSION_MISMATCH, instance, "version", current_setting, report);
    }

    let addresses = instance.address_set();
    let first_addresses = first_instance.address_set();
    if addresses != first_addresses {
        let current_setting = format!("{addresses:?}, but {first_addresses:?} in {}", first_file.name);
        report_at(&VIRTUAL_ADDRESS_MISMATCH, instance, "virtual_ipaddress", current_setting, report);
    }

    if instance.starts_as_master() && first_instance.starts_as_master() {
        report_at(
            &MULTIPLE_MASTERS,
            instance,
            "state",
            format!("state MASTER, as in {}", first_file.name),
            report,
        );
    }
}

/// Reports a finding at the instance's `keyword` statement, or at the instance itself if it has none.
fn report_at(rule: &Rule, instance: &Instance, keyword: &str, current: String, report: &mut Report) {
    report.add_finding(rule, Some(instance.node.get(keyword).unwrap_or(instance.node).line), current);
}
