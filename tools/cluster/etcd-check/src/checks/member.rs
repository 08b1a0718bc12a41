//! Per-member checks: reachability, lag, database size, alarms and leader changes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use etcd::{AlarmKind, Member};
use records::{Finding, Severity, Status};

use super::{CLUSTER_TARGET, display_name, finding, format_id, format_mib};
use crate::survey::{MemberResponse, NodeState, Survey, alarm_name};

/// Number of log entries that the leader keeps for slow followers (etcd's `SnapshotCatchUpEntries`). A
/// follower that lags further needs a full snapshot.
const CATCH_UP_ENTRIES: u64 = 5_000;
/// Number of committed but unapplied entries above which etcd rejects requests
/// (`maxGapBetweenApplyAndCommitIndex`).
const MAX_APPLY_GAP: u64 = 5_000;
/// Lag that is ignored, because members are not queried at the same instant.
const LAG_TOLERANCE_ENTRIES: u64 = 1_000;
/// etcd's default backend quota, assumed if a member does not report its own.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;
/// A smaller database is not worth defragmenting.
const MIN_DEFRAG_BYTES: u64 = 100 << 20;
/// Half of etcd's default election timeout. With a higher latency, the leader risks losing its role.
const MAX_CONSENSUS_LATENCY: Duration = Duration::from_millis(500);
/// Rate of leader changes from which a warning is raised.
const MAX_LEADER_CHANGES_PER_HOUR: f64 = 4.0;

pub(super) fn findings(node: &NodeState, survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::new();
    match (&node.response, &node.member) {
        (Some(response), _) => {
            findings.extend(check_consensus(node, response, survey));
            findings.extend(check_lag(node, response, survey));
            findings.extend(check_database_size(node, response));
            findings.extend(check_alarms(node, response));
            findings.extend(check_leader_changes(node, response));
        }
        (None, Some(member)) if !member.has_started() => findings.push(unstarted_finding(node, member)),
        (None, _) => findings.push(unreachable_finding(node)),
    }

    if node.member.as_ref().is_some_and(|member| member.is_learner && member.has_started()) {
        let reason = "a learner has no vote and serves no linearizable read";
        let mut learner_finding =
            finding(display_name(node), "learner", Status::Warn, Severity::Medium, reason);
        learner_finding.fix = Some("promote it once it has caught up: etcdctl member promote".into());
        findings.push(learner_finding);
    }
    findings
}

/// Reports a member that never started. An aborted kubeadm join leaves one behind, which makes every later
/// join fail.
fn unstarted_finding(node: &NodeState, member: &Member) -> Finding {
    let kind = if member.is_learner { "learner" } else { "voter" };
    let reason = if member.is_learner {
        "a learner that never started blocks every later join"
    } else {
        "a voter that never started counts towards the majority, but does not vote"
    };

    let severity = if member.is_learner { Severity::High } else { Severity::Critical };
    let mut finding = finding(display_name(node), "unstarted", Status::Fail, severity, reason);
    finding.current = Some(format!("{kind} at {}", member.peer_urls.join(", ")));
    finding.fix = Some(format!("start it, or take it out: etcdctl member remove {}", format_id(member.id)));
    finding.reference = Some("https://github.com/kubernetes/kubeadm/issues/3269".into());
    finding
}

fn unreachable_finding(node: &NodeState) -> Finding {
    let severity = if node.member.as_ref().is_some_and(|member| member.is_learner) {
        Severity::Medium
    } else {
        Severity::High
    };

    let (failure_text, reason) = match (&node.failure, &node.member) {
        (Some((_, text)), Some(_)) => (text.clone(), "the member does not answer"),
        (Some((_, text)), None) => (text.clone(), "no answer, and the endpoint matches no known member"),
        (None, _) => ("no client URL is known".to_owned(), "no endpoint could be asked"),
    };

    let status = if node.failure.is_some() { Status::Fail } else { Status::Unknown };
    let mut finding = finding(display_name(node), "unreachable", status, severity, reason);
    finding.current = Some(match &node.endpoint {
        Some(endpoint) => format!("{endpoint}: {failure_text}"),
        None => failure_text,
    });
    finding
}

/// Reports slow consensus, or a member that cannot reach consensus while others can. Learners are exempt from
/// the latter.
fn check_consensus(node: &NodeState, response: &MemberResponse, survey: &Survey) -> Option<Finding> {
    match &response.consensus {
        Ok(latency) if *latency > MAX_CONSENSUS_LATENCY => {
            let reason = "commits are so slow that the leader may lose its role: check its disk and network";
            let mut latency_finding =
                finding(display_name(node), "latency", Status::Warn, Severity::Medium, reason);
            latency_finding.current = Some(format!("{} ms", latency.as_millis()));
            latency_finding.want = Some(format!("at most {} ms", MAX_CONSENSUS_LATENCY.as_millis()));
            Some(latency_finding)
        }
        Err(reason)
            if !response.status.is_learner
                && survey.responses().any(|(_, other)| other.consensus.is_ok()) =>
        {
            let explanation = "it answers, but is cut off from the other members";
            let mut cut_off_finding =
                finding(display_name(node), "cut-off", Status::Fail, Severity::High, explanation);
            cut_off_finding.current = Some(reason.clone());
            Some(cut_off_finding)
        }
        _ => None,
    }
}

fn check_lag(node: &NodeState, response: &MemberResponse, survey: &Survey) -> Vec<Finding> {
    let status = &response.status;
    let max_index =
        survey.responses().map(|(_, response)| response.status.raft_index).max().unwrap_or_default();
    let raft_lag = max_index.saturating_sub(status.raft_index);
    let unapplied_entries =
        status.raft_index.saturating_sub(status.raft_applied_index.unwrap_or(status.raft_index));
    let lag_finding = |check: &str, gap: u64, limit: u64, reason: &str| {
        let state = if gap > limit { Status::Fail } else { Status::Warn };
        let mut lag = finding(display_name(node), check, state, Severity::High, reason);
        lag.current = Some(format!("{gap} entries"));
        lag.want = Some(format!("at most {LAG_TOLERANCE_ENTRIES}"));
        if gap > LAG_TOLERANCE_ENTRIES { Some(lag) } else { None }
    };

    let raft_lag_reason =
        "it lags behind; more than 5000 entries behind, it needs a full snapshot to catch up";
    let apply_lag_reason =
        "it applies entries slower than the cluster commits; more than 5000 behind, it refuses requests";

    [
        lag_finding("raft-lag", raft_lag, CATCH_UP_ENTRIES, raft_lag_reason),
        lag_finding("apply-lag", unapplied_entries, MAX_APPLY_GAP, apply_lag_reason),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn check_database_size(node: &NodeState, response: &MemberResponse) -> Vec<Finding> {
    let status = &response.status;
    let reported_quota = status.quota_bytes.or(response.metrics.and_then(|metrics| metrics.quota_bytes));
    let quota = reported_quota.filter(|quota| *quota > 0).unwrap_or(DEFAULT_QUOTA_BYTES);
    let mut findings = Vec::new();

    // The whole file counts against the quota, including its free pages.
    let percent = status.db_bytes.saturating_mul(100) / quota;
    if percent >= 80 {
        let state = if percent >= 95 { Status::Fail } else { Status::Warn };
        let reason = "at its quota, the cluster refuses writes (NOSPACE)";
        let mut quota_finding = finding(display_name(node), "db-size", state, Severity::High, reason);
        quota_finding.current =
            Some(format!("{} of {}, {percent} %", format_mib(status.db_bytes), format_mib(quota)));
        quota_finding.want = Some(
            if reported_quota.is_some() {
                "below 80 %"
            } else {
                "below 80 % (the quota is not known: etcd's default)"
            }
            .into(),
        );
        quota_finding.fix = Some("compact, defragment, or raise --quota-backend-bytes".into());
        quota_finding.reference = Some("https://etcd.io/docs/v3.6/op-guide/maintenance/#space-quota".into());
        findings.push(quota_finding);
    }

    let used_bytes = status.db_in_use_bytes.unwrap_or(status.db_bytes);
    if status.db_bytes > MIN_DEFRAG_BYTES && used_bytes < status.db_bytes / 2 {
        let reason = "more than half of the database is free space, which counts against the quota";
        let mut fragmentation_finding =
            finding(display_name(node), "fragmentation", Status::Warn, Severity::Low, reason);
        fragmentation_finding.current =
            Some(format!("{} of {} in use", format_mib(used_bytes), format_mib(status.db_bytes)));
        fragmentation_finding.fix =
            Some("etcdctl defrag, one member after the other, the leader last".into());
        findings.push(fragmentation_finding);
    }

    findings
}

/// Reports the alarms that this member raised. Every member lists all alarms, so the others' are skipped to
/// avoid duplicates.
fn check_alarms(node: &NodeState, response: &MemberResponse) -> Vec<Finding> {
    let Some(alarms) = &response.alarms else {
        if response.status.is_learner {
            return Vec::new();
        }
        let reason = "the member did not report its alarms";
        return vec![finding(display_name(node), "alarm", Status::Unknown, Severity::High, reason)];
    };

    let own_alarms =
        alarms.iter().filter(|alarm| alarm.member_id == response.status.member_id || alarm.member_id == 0);
    own_alarms
        .map(|alarm| {
            let (check, reason, fix) = match alarm.kind {
                AlarmKind::Nospace => (
                    "nospace",
                    "the cluster refuses writes until this alarm is disarmed",
                    "compact, defragment every member, then etcdctl alarm disarm",
                ),
                AlarmKind::Corrupt => (
                    "corrupt",
                    "the member's data differ from the others'",
                    "remove the member, empty its data directory, add it again",
                ),
                AlarmKind::Other(_) => ("alarm", "the member raised an alarm", "etcdctl alarm list"),
            };

            let mut alarm_finding =
                finding(display_name(node), check, Status::Fail, Severity::Critical, reason);
            alarm_finding.current = Some(alarm_name(alarm.kind));
            alarm_finding.fix = Some(fix.into());
            alarm_finding
        })
        .collect()
}

/// Warns of frequent leader changes. The first election is not counted, and averaging over the uptime
/// discounts an old burst.
fn check_leader_changes(node: &NodeState, response: &MemberResponse) -> Option<Finding> {
    let metrics = response.metrics?;
    let leader_changes = metrics.leader_changes?.saturating_sub(1);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
    let uptime_hours = (now - metrics.started_unix_s?) / 3600.0;

    // Average over at least an hour: a recently started member has seen the other members restart.
    let window_hours = uptime_hours.max(1.0);
    #[expect(clippy::cast_precision_loss, reason = "an approximate rate is enough")]
    let changes_per_hour = leader_changes as f64 / window_hours;

    if changes_per_hour >= MAX_LEADER_CHANGES_PER_HOUR {
        let reason = "leaders change often: heartbeats come late, from a slow disk or network";
        let mut warning =
            finding(display_name(node), "leader-changes", Status::Warn, Severity::Medium, reason);
        warning.current = Some(format!("{leader_changes} in {uptime_hours:.1} h"));
        warning.want = Some(format!("below {MAX_LEADER_CHANGES_PER_HOUR} an hour"));
        Some(warning)
    } else {
        None
    }
}

/// Reports alarms raised by members that did not respond.
pub(super) fn orphaned_alarms(survey: &Survey) -> Vec<Finding> {
    let responding_ids: Vec<_> = survey.responses().map(|(_, response)| response.status.member_id).collect();
    let alarms = survey.responses().find_map(|(_, response)| response.alarms.as_ref());
    let orphans = alarms
        .into_iter()
        .flatten()
        .filter(|alarm| alarm.member_id != 0 && !responding_ids.contains(&alarm.member_id));

    orphans
        .map(|alarm| {
            let reason = "a member that does not answer has raised an alarm";
            let check = alarm_name(alarm.kind);
            let mut alarm_finding = finding(CLUSTER_TARGET, &check, Status::Fail, Severity::Critical, reason);
            alarm_finding.current = Some(format!("raised by {}", format_id(alarm.member_id)));
            alarm_finding
        })
        .collect()
}
