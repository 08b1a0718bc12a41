//! Judges the backup of each claim by the reports of the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use cluster_records::alarms::VOLUME_BACKUP;
use cluster_records::volumes::{Attempt, NodeReport, Outcome};
use records::{Finding, Severity, Status};

use super::model::{Clock, Metadata, Object, duration_text};
use super::objects::{Binding, Conditions};
use crate::checks::{comma_list, failure, rule, warning};

const MAX_NAMED_CLAIMS: usize = 20;
/// A node repeats a failed backup within a quarter of an hour, as after the restart of a pod.
const TOLERATED_FAILURES: u32 = 2;

/// What all nodes have reported.
#[derive(Default)]
pub(super) struct Reports {
    /// The first run of any node.
    since: Option<u64>,
    /// By the claim's UID: the newest attempt, and the newest backup of any node.
    attempts: BTreeMap<String, Attempt>,
    /// By the claim's UID: the last time at which a node that backs it up found its repository gone.
    losses: BTreeMap<String, u64>,
}

impl Reports {
    pub(super) fn new(nodes: &[Object<Conditions>]) -> Self {
        let mut reports = Self::default();
        let texts = nodes.iter().filter_map(|node| node.metadata.annotations.volume_backups.as_deref());
        for report in texts.filter_map(NodeReport::parse) {
            reports.since = Some(reports.since.map_or(report.since, |since| since.min(report.since)));
            for (uid, attempt) in report.claims {
                if let Some(lost_at) = report.repository_lost_at {
                    let latest = reports.losses.entry(uid.clone()).or_default();
                    *latest = lost_at.max(*latest);
                }

                let known = reports.attempts.entry(uid).or_insert_with(|| attempt.clone());
                let saved_at = known.saved_at.max(attempt.saved_at);
                if attempt.tried_at > known.tried_at {
                    *known = attempt;
                }
                known.saved_at = saved_at;
            }
        }

        reports
    }
}

/// Returns the claims that have data, and no reason to go without a backup. `opted_out_by_pods` has their targets.
pub(super) fn claims_to_back_up<'a>(
    claims: &'a [Object<Binding>],
    opted_out_by_pods: &BTreeSet<String>,
) -> Vec<&'a Metadata> {
    let bound = claims.iter().filter(|claim| claim.status.phase == "Bound").map(|claim| &claim.metadata);
    let needs_backup = |claim: &&Metadata| {
        let is_ephemeral = claim.controller().is_some_and(|owner| owner.kind == "Pod");
        let is_opted_out = claim.has_opted_out() || opted_out_by_pods.contains(&claim.target("pvc"));
        !is_ephemeral && !is_opted_out && claim.labels.claim_helper.is_none()
    };
    bound.filter(needs_backup).collect()
}

/// Names the claims of a cluster that has no off-site store.
pub(super) fn note_claims_without_store(claims: &[&Metadata]) -> Option<Finding> {
    if claims.is_empty() {
        return None;
    }

    let why = format!("nothing is known to back up the data of {} claims", claims.len());
    let mut finding = warning("claims-without-backup", "persistentvolumeclaims", why);
    finding.severity = Severity::Info;
    finding.fix("add cluster.backup.offsite, or say why they need none in their annotation bareplane/backup");

    let names =
        claims.iter().take(MAX_NAMED_CLAIMS).map(|claim| format!("{}/{}", claim.namespace, claim.name));
    Some(finding.with_current(comma_list(names)))
}

/// `max_age` allows one date of the schedule to be missed, as during a reboot.
pub(super) fn check(claim: &Metadata, reports: &Reports, max_age: Duration, clock: Clock) -> Finding {
    let target = claim.target("pvc");
    let age_of = |seconds| {
        let now = clock.0.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        now.saturating_sub(Duration::from_secs(seconds))
    };
    let attempt = reports.attempts.get(&claim.uid);
    let age = attempt.and_then(|attempt| attempt.saved_at).map(age_of);

    // A claim that is older than the timers has not missed anything yet.
    let claim_age = clock.age(&claim.creation_timestamp).unwrap_or_default();
    let waiting_time = reports.since.map_or(claim_age, |since| age_of(since).min(claim_age));
    let is_missed = age.unwrap_or(waiting_time) > max_age;
    // New backups hide the loss, so it stays an alarm for as long as a missed backup would be tolerated.
    let has_lost_backups = reports.losses.get(&claim.uid).is_some_and(|&lost_at| age_of(lost_at) <= max_age);

    let check = VOLUME_BACKUP.check;
    let note = |why| Finding { severity: Severity::Info, ..warning(check, &target, why) };
    let mut finding = match attempt.map(|attempt| (&attempt.outcome, attempt.count)) {
        Some((Outcome::Failed(reason), count)) if count > TOLERATED_FAILURES || is_missed => {
            failure(check, &target, format!("its backup fails: {reason}"))
        }
        _ if is_missed => failure(check, &target, "it has missed its backups"),
        _ if has_lost_backups => {
            let mut finding =
                failure(check, &target, "the store has lost the repository with its earlier backups");
            finding.fix("find out who has deleted it; the node has started a new one");
            finding
        }
        Some((Outcome::Failed(reason), _)) => {
            note(format!("its backup has failed, and is tried again: {reason}"))
        }
        Some((Outcome::Changed(path), _)) => {
            let mut finding =
                warning(check, &target, format!("{path} changed during its backup, which may not open"));
            finding.fix("give its pod a backup command, as in backup-store(1)");
            finding
        }
        None => note("it has no backup yet".to_owned()),
        Some((Outcome::Saved, _)) if claim.annotations.backup.is_some() => {
            note("it is backed up, since its annotation bareplane/backup gives no reason".to_owned())
        }
        Some((Outcome::Saved, _)) => {
            rule(check, Severity::Info, "it is backed up").finding(&target, Status::Pass)
        }
    };
    finding.current = age.map(|age| format!("last backup {} ago", duration_text(age)));
    finding
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    const HOUR: u64 = 3600;
    const NOW: u64 = 1000 * HOUR;

    /// Judges an old claim by these attempts of nodes that began their backups so many hours ago.
    fn verdict(since_hours: u64, attempts: &[Value]) -> (Status, Severity) {
        let node = |attempt: &Value| {
            let claims = if attempt.is_null() { json!({}) } else { json!({"uid": attempt}) };
            let report = json!({"since": NOW - since_hours * HOUR, "claims": claims}).to_string();
            from_value(json!({"metadata": {"annotations": {"bareplane/volume-backups": report}}})).unwrap()
        };

        let claim = from_value(json!({"uid": "uid", "creationTimestamp": "1970-01-01T00:00:00Z"})).unwrap();
        let reports = Reports::new(&attempts.iter().map(node).collect::<Vec<_>>());

        let clock = Clock(SystemTime::UNIX_EPOCH + Duration::from_secs(NOW));
        let finding = check(&claim, &reports, Duration::from_hours(48), clock);
        (finding.status, finding.severity)
    }

    fn attempt(hours_ago: u64, outcome: &Value, count: u32) -> Value {
        let time = NOW - hours_ago * HOUR;
        let saved_at = if outcome.get("failed").is_some() { None } else { Some(time) };
        json!({"tried_at": time, "saved_at": saved_at, "outcome": outcome, "count": count})
    }

    #[test]
    fn two_missed_dates_are_a_failure() {
        assert_eq!(verdict(500, &[attempt(47, &json!("saved"), 9)]).0, Status::Pass);
        assert_eq!(verdict(500, &[attempt(49, &json!("saved"), 9)]).0, Status::Fail);
    }

    #[test]
    fn an_old_claim_has_missed_nothing_while_the_timers_are_new() {
        assert_eq!(verdict(1, &[Value::Null]), (Status::Warn, Severity::Info));
        assert_eq!(verdict(49, &[Value::Null]).0, Status::Fail);
        assert_eq!(verdict(1, &[]).0, Status::Fail);
    }

    #[test]
    fn a_lost_repository_is_a_failure_for_two_dates_in_spite_of_new_backups() {
        let claim = from_value(json!({"uid": "uid", "creationTimestamp": "1970-01-01T00:00:00Z"})).unwrap();
        let clock = Clock(SystemTime::UNIX_EPOCH + Duration::from_secs(NOW));

        for (hours_ago, expected) in [(1, Status::Fail), (47, Status::Fail), (49, Status::Pass)] {
            let claims = json!({"uid": attempt(1, &json!("saved"), 1)});
            let report = json!({"since": 0, "claims": claims, "repository_lost_at": NOW - hours_ago * HOUR});
            let node = json!({"metadata": {"annotations": {"bareplane/volume-backups": report.to_string()}}});
            let reports = Reports::new(&[from_value(node).unwrap()]);

            assert_eq!(check(&claim, &reports, Duration::from_hours(48), clock).status, expected);
        }
    }

    #[test]
    fn changed_files_are_never_a_pass() {
        assert_eq!(
            verdict(500, &[attempt(1, &json!({"changed": "wal"}), 1)]),
            (Status::Warn, Severity::Medium)
        );
    }

    #[test]
    fn the_newest_attempt_of_any_node_counts_with_the_newest_backup_of_any() {
        let saved = attempt(20, &json!("saved"), 5);
        let failed = |count| attempt(1, &json!({"failed": "no store"}), count);

        assert_eq!(verdict(500, &[failed(1), saved.clone()]), (Status::Warn, Severity::Info));
        assert_eq!(verdict(500, &[saved, failed(3)]).0, Status::Fail);
    }
}
