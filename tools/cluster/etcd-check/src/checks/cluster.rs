//! Cluster-wide checks: quorum, leader, voter count, cluster ID, Raft term and versions.

use std::collections::BTreeMap;

use etcd::Quorum;
use records::{Finding, Severity, Status};

use super::{CLUSTER_TARGET, display_name, finding, format_id};
use crate::survey::{MemberResponse, NodeState, Survey};

/// Upgrade guide: etcd supports mixing only adjacent minor versions, and only during an upgrade.
const UPGRADE_GUIDE_URL: &str = "https://etcd.io/docs/v3.6/upgrades/";

pub(super) fn findings(survey: &Survey) -> Vec<Finding> {
    let mut findings = vec![check_quorum(survey), check_leader(survey)];
    findings.extend(check_even_voters(survey));
    findings.extend(check_cluster_id(survey));
    findings.extend(check_raft_term(survey));
    findings.extend(check_versions(survey));
    findings
}

/// Counts the voting members, and those of them that responded.
pub(super) fn count_voters(survey: &Survey) -> Quorum {
    let has_vote = |node: &&NodeState| node.member.as_ref().is_some_and(|member| !member.is_learner);
    let voters = survey.nodes.iter().filter(has_vote);
    Quorum { voters: voters.clone().count(), alive: voters.filter(|node| node.response.is_some()).count() }
}

fn check_quorum(survey: &Survey) -> Finding {
    let quorum = count_voters(survey);
    let has_consensus = survey.responses().any(|(_, response)| response.consensus.is_ok());
    let (status, severity, reason) = match (quorum.voters, quorum.is_met(), has_consensus) {
        (0, ..) => (Status::Unknown, Severity::Critical, "no endpoint returned the member list"),
        (_, true, true) if quorum.failure_tolerance() == 0 && quorum.voters > 2 => {
            (Status::Warn, Severity::High, "losing one more member stops the cluster")
        }
        (_, true, true) => (Status::Pass, Severity::Critical, "a majority of the voters agrees"),
        (_, true, false) => {
            (Status::Fail, Severity::Critical, "enough voters answer, but they reach no agreement")
        }
        // Members that are unreachable from here may still reach each other.
        (_, false, true) => {
            (Status::Warn, Severity::High, "the voters agree, although most of them do not answer here")
        }
        (_, false, false) => {
            (Status::Fail, Severity::Critical, "without a majority of the voters nothing can be written")
        }
    };

    let mut finding = finding(CLUSTER_TARGET, "quorum", status, severity, reason);
    finding.current = Some(format!("{} of {} voters answer", quorum.alive, quorum.voters));
    finding.want = if quorum.voters > 0 { Some(format!("at least {}", quorum.majority())) } else { None };
    if status == Status::Fail && quorum.voters > 0 {
        finding.fix =
            Some("start the members that do not answer; if they are lost for good, restore a backup".into());
        finding.reference = Some("https://etcd.io/docs/v3.6/op-guide/recovery/".into());
    }
    finding
}

fn check_leader(survey: &Survey) -> Finding {
    let mut follower_counts: BTreeMap<u64, usize> = BTreeMap::new();
    let mut leaderless_members = Vec::new();
    for (node, response) in survey.responses() {
        match response.status.leader {
            Some(leader) => *follower_counts.entry(leader).or_default() += 1,
            None => leaderless_members.push(display_name(node)),
        }
    }

    let leader_name = |leader: &u64| {
        let leader_node =
            survey.nodes.iter().find(|node| node.member.as_ref().is_some_and(|m| m.id == *leader));
        leader_node.map_or_else(|| format_id(*leader), display_name)
    };
    let leaders: Vec<_> = follower_counts.keys().map(leader_name).collect();
    let (status, reason) = match (leaders.len(), leaderless_members.is_empty()) {
        (0, true) => (Status::Unknown, "not reported"),
        (0, false) => (Status::Fail, "without a leader nothing can be written"),
        (1, true) => (Status::Pass, "all answering members follow one leader"),
        (1, false) => (Status::Fail, "some members know no leader"),
        (..) => (
            Status::Fail,
            "members follow different leaders: an election is going on, or the network is split",
        ),
    };

    let mut finding = finding(CLUSTER_TARGET, "leader", status, Severity::Critical, reason);
    let mut leader_list = leaders.join(", ");
    if !leaderless_members.is_empty() && !leaders.is_empty() {
        leader_list = format!("{leader_list}; none for {}", leaderless_members.join(", "));
    }

    finding.current = Some(leader_list).filter(|leader_list| !leader_list.is_empty());
    finding
}

/// Warns of an even number of voters, which enlarges the quorum without tolerating another failure.
fn check_even_voters(survey: &Survey) -> Option<Finding> {
    let voters = count_voters(survey).voters;
    if voters == 0 || !voters.is_multiple_of(2) {
        return None;
    }

    let reason = "an even number of members adds no fault tolerance";
    let mut finding = finding(CLUSTER_TARGET, "even-members", Status::Warn, Severity::Medium, reason);
    finding.current = Some(format!("{voters} voters"));
    finding.want = Some("an odd number".into());
    Some(finding)
}

fn check_cluster_id(survey: &Survey) -> Option<Finding> {
    let groups = group_members_by(survey, |response| format_id(response.status.cluster_id));
    if groups.len() <= 1 {
        return None;
    }

    let reason = "the endpoints belong to different clusters: one of them was initialised by itself";
    let mut finding = finding(CLUSTER_TARGET, "cluster-id", Status::Fail, Severity::Critical, reason);
    finding.current = Some(format_groups(&groups));
    finding.want = Some("one cluster".into());
    finding.fix = Some("remove it from --endpoints, or rejoin it with an empty data directory".into());
    Some(finding)
}

/// Warns of differing Raft terms. Members are not queried at the same instant, so an election in between can
/// cause this.
fn check_raft_term(survey: &Survey) -> Option<Finding> {
    let groups = group_members_by(survey, |response| response.status.raft_term.to_string());
    if groups.len() <= 1 {
        return None;
    }

    let reason = "members are in different terms: an election was going on, or one is cut off";
    let mut finding = finding(CLUSTER_TARGET, "raft-term", Status::Warn, Severity::High, reason);
    finding.current = Some(format_groups(&groups));
    Some(finding)
}

fn check_versions(survey: &Survey) -> Option<Finding> {
    let groups = group_members_by(survey, |response| response.status.version.clone());
    let minors: Vec<_> = groups.keys().filter_map(|version| major_minor(version)).collect();
    if groups.len() <= 1 {
        return None;
    }

    let exceeds_skew = minors
        .iter()
        .any(|left| minors.iter().any(|right| left.0 != right.0 || left.1.abs_diff(right.1) > 1));
    let (status, severity, reason) = if exceeds_skew {
        (Status::Fail, Severity::High, "members more than one minor version apart do not work together")
    } else {
        (Status::Warn, Severity::Low, "mixed versions are only supported during an upgrade")
    };
    let mut finding = finding(CLUSTER_TARGET, "version-mix", status, severity, reason);
    finding.current = Some(format_groups(&groups));
    finding.reference = Some(UPGRADE_GUIDE_URL.into());
    Some(finding)
}

fn major_minor(version: &str) -> Option<(u32, u32)> {
    let mut parts = version.split('.');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

/// Groups the names of the responding members by `key`.
fn group_members_by(
    survey: &Survey,
    key: impl Fn(&MemberResponse) -> String,
) -> BTreeMap<String, Vec<String>> {
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (node, response) in survey.responses() {
        groups.entry(key(response)).or_default().push(display_name(node));
    }
    groups
}

fn format_groups(groups: &BTreeMap<String, Vec<String>>) -> String {
    groups
        .iter()
        .map(|(value, members)| format!("{value}: {}", members.join(", ")))
        .collect::<Vec<_>>()
        .join("; ")
}
