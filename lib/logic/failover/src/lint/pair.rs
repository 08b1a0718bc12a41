//! Compares the keepalived.conf files of nodes that share a virtual address.

use conf::keepalived::Config;
use records::Finding;
use records::Severity::{Critical, High, Medium};

use super::keepalived::{Instance, TrackDefinitions};
use super::rule::{Rule, fail, warn};
use super::{Report, SourceFile};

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
        "a backup that expects adverts sooner than they come takes the address from a healthy holder",
        "use the same interval on every node",
        "RFC 5798 section 6.1",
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
        "use the same addresses in the same order on every node",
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
        "a node that gets its own adverts believes in another master",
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
        "two nodes that start as master fight over the address at every start",
        "use `state BACKUP` on every node",
        "keepalived.conf(5), state",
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
    let (first_addresses, second_addresses) = (first.addresses(), second.addresses());
    let shares_address = first_addresses
        .iter()
        .any(|(_, address)| second_addresses.iter().any(|(_, candidate)| candidate == address));
    let advertises_to = |sender: &Instance, receiver: &Instance| {
        sender.node.get("unicast_peer").is_none()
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
            if let Some(config) =
                configs.iter().find_map(|(other, config)| (other.name == file.name).then_some(config))
            {
                lint_weights(instance, config, members, &mut report);
            }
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
fn lint_weights(instance: &Instance, config: &Config, members: &[RouterMember], report: &mut Report) {
    let other_members = members.iter().filter(|(_, other)| !std::ptr::eq(other.node, instance.node));
    let Some(next_priority) = other_members.map(|(_, other)| other.priority).max() else { return };
    let definitions = TrackDefinitions::from_config(config);
    let track_entries = instance.track_entries();
    let weights: Vec<_> = track_entries
        .iter()
        .filter(|track| ["track_script", "track_file", "track_process"].contains(&track.kind))
        .map(|track| definitions.weight(track).unsigned_abs())
        .collect();
    let priority_lead = u32::from(instance.priority.saturating_sub(next_priority));
    let total_weight: u32 = weights.iter().sum();
    // A check without a weight releases the address. `nopreempt` and priority 255 have their own rules.
    let fails_over = weights.is_empty() || weights.contains(&0) || total_weight > priority_lead;
    if instance.priority > next_priority && instance.priority < 255 && !instance.nopreempt() && !fails_over {
        let current_setting =
            format!("{total_weight} taken from {}, and the next has {next_priority}", instance.priority);
        report_at(&WEIGHT_TOO_SMALL, instance, track_entries[0].kind, current_setting, report);
    }
}

/// Checks that unicast adverts reach every other node.
fn lint_unicast_peers(instance: &Instance, members: &[RouterMember], report: &mut Report) {
    if instance.node.get("unicast_peer").is_none() {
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
    for peer_address in members.iter().filter_map(|(_, peer_address)| peer_address.source_address()) {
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
    if instance.advert_ms != first_instance.advert_ms {
        let current_setting =
            format!("{} ms, but {} ms in {}", instance.advert_ms, first_instance.advert_ms, first_file.name);
        report_at(&ADVERT_INTERVAL_MISMATCH, instance, "advert_int", current_setting, report);
    }
    if instance.version != first_instance.version {
        let current_setting =
            format!("{:?}, but {:?} in {}", instance.version, first_instance.version, first_file.name);
        report_at(&VRRP_VERSION_MISMATCH, instance, "version", current_setting, report);
    }
    let addresses = |instance: &Instance| {
        instance.addresses().into_iter().map(|(_, address)| address).collect::<Vec<_>>()
    };
    if addresses(instance) != addresses(first_instance) {
        let current_setting =
            format!("{:?}, but {:?} in {}", addresses(instance), addresses(first_instance), first_file.name);
        report_at(&VIRTUAL_ADDRESS_MISMATCH, instance, "virtual_ipaddress", current_setting, report);
    }
    let starts_as_master =
        |instance: &Instance| instance.node.get("state").is_some_and(|state| state.word(1) == "MASTER");
    if starts_as_master(instance) && starts_as_master(first_instance) {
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
