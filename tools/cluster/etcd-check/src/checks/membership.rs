//! Checks the member list: between the members, and against the platform's etcd hosts.

use std::collections::BTreeSet;

use platform::Host;
use records::{Finding, Severity, Status};

use super::{CLUSTER_TARGET, display_name, finding, format_id, member};
use crate::connect::find_host;
use crate::survey::Survey;

pub(super) fn findings(survey: &Survey, hosts: Option<&[Host]>) -> Vec<Finding> {
    let mut findings = member::orphaned_alarms(survey);
    findings.extend(check_member_lists(survey));
    findings.extend(check_removed_members(survey));
    if let (Some(hosts), Some(_)) = (hosts, &survey.members) {
        findings.extend(check_stale_members(survey, hosts));
        findings.extend(check_missing_members(survey, hosts));
    }
    findings
}

/// Warns if members disagree on the member list.
fn check_member_lists(survey: &Survey) -> Option<Finding> {
    let member_ids = |list: &[etcd::Member]| list.iter().map(|member| member.id).collect::<BTreeSet<_>>();
    let expected_ids = member_ids(&survey.members.as_ref()?.list);
    let cluster_id = survey.members.as_ref()?.cluster_id;
    let disagreeing_members: Vec<_> = survey
        .responses()
        .filter(|(_, response)| {
            response.status.cluster_id == cluster_id
                && response.members.as_ref().is_some_and(|members| member_ids(&members.list) != expected_ids)
        })
        .map(|(node, _)| display_name(node))
        .collect();

    if disagreeing_members.is_empty() {
        return None;
    }

    let reason = "members disagree on the member list: a change is under way, or one lags behind";
    let mut finding = finding(CLUSTER_TARGET, "membership", Status::Warn, Severity::High, reason);
    finding.current = Some(format!("another list at {}", disagreeing_members.join(", ")));
    Some(finding)
}

/// Reports responding servers that have the cluster's ID but are not in its member list.
fn check_removed_members(survey: &Survey) -> Vec<Finding> {
    let Some(members) = &survey.members else { return Vec::new() };
    let removed_members = survey
        .responses()
        .filter(|(node, response)| node.member.is_none() && response.status.cluster_id == members.cluster_id);

    removed_members
        .map(|(node, response)| {
            let reason = "it runs, but was removed from the membership";
            let mut finding = finding(display_name(node), "no-member", Status::Fail, Severity::High, reason);
            finding.current = Some(format_id(response.status.member_id));
            finding.fix = Some("stop it and empty its data directory".into());
            finding
        })
        .collect()
}

/// Reports members whose peer address belongs to no etcd host of the platform, or to a host with another
/// name.
fn check_stale_members(survey: &Survey, hosts: &[Host]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for node in &survey.nodes {
        let Some(member) = &node.member else { continue };
        let hosts_by_address: Vec<_> =
            member.peer_hosts().filter_map(|peer| find_host(hosts.iter(), peer)).collect();
        let host_by_name = member.name.as_ref().and_then(|name| hosts.iter().find(|host| host.name == *name));
        let peer_urls = member.peer_urls.join(", ");

        match (hosts_by_address.first(), host_by_name) {
            (None, Some(host)) => {
                let reason = "its peer URL is not an address of its host";
                let mut mismatch =
                    finding(display_name(node), "peer-url", Status::Fail, Severity::High, reason);
                mismatch.want = host.addresses().next().map(|address| address.to_string());
                mismatch.fix = Some(format!(
                    "etcdctl member update {} --peer-urls=https://ADDRESS:2380",
                    format_id(member.id)
                ));
                findings.push(Finding { current: Some(peer_urls), ..mismatch });
            }
            (None, None) => {
                let reason = "the platform has no etcd host at its address: a node was removed without leaving the cluster";
                let mut stale_finding =
                    finding(display_name(node), "stale-member", Status::Fail, Severity::High, reason);
                stale_finding.fix = Some(format!(
                    "once the node is gone for good: etcdctl member remove {}",
                    format_id(member.id)
                ));
                findings.push(Finding { current: Some(peer_urls), ..stale_finding });
            }
            (Some(address_host), Some(name_host)) if address_host.name != name_host.name => {
                let reason = "its name is that of another host";
                let mut mismatch =
                    finding(display_name(node), "member-name", Status::Warn, Severity::Low, reason);
                mismatch.want = Some(address_host.name.clone());
                findings.push(Finding { current: member.name.clone(), ..mismatch });
            }
            _ => {}
        }
    }

    findings
}

/// Reports etcd hosts of the platform that have no member.
fn check_missing_members(survey: &Survey, hosts: &[Host]) -> Vec<Finding> {
    let members = || survey.nodes.iter().filter_map(|node| node.member.as_ref());
    // A member with the host's name at another address is already reported by `check_stale_members`.
    let has_member = |host: &&Host| {
        members().any(|member| {
            let mut peers = member.peer_hosts();
            member.name.as_ref() == Some(&host.name)
                || peers.any(|peer| find_host(std::iter::once(*host), peer).is_some())
        })
    };

    let memberless_hosts = hosts.iter().filter(|host| !has_member(host));
    memberless_hosts
        .map(|host| {
            let reason = "the platform has an etcd host here, but the cluster has no member";
            let mut missing_finding =
                finding(host.name.clone(), "missing-member", Status::Fail, Severity::High, reason);
            missing_finding.want = host.addresses().next().map(|address| address.to_string());
            missing_finding.fix = Some("join the host as a control plane".into());
            missing_finding
        })
        .collect()
}
