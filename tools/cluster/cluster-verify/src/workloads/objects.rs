//! Judges objects by their own status.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use kubernetes::{Condition, ObjectMeta, Quantity};
use records::{Finding, Severity};
use serde::Deserialize;

use crate::checks::{comma_list, failure, warning};

const MAX_JOB_HOURS: u64 = 12;
const BACKUP_ANNOTATION: &str = "bareplane/backup";
const MAX_NAMED_CLAIMS: usize = 20;

#[derive(Deserialize)]
pub(super) struct Object<Status: Default> {
    pub(super) metadata: ObjectMeta,
    #[serde(default)]
    status: Status,
}

pub(super) type Job = Object<Progress>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Progress {
    conditions: Vec<Condition>,
    start_time: String,
    active: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Runs {
    last_successful_time: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Phase {
    phase: String,
    message: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Usage {
    hard: BTreeMap<String, Quantity>,
    used: BTreeMap<String, Quantity>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Health {
    expected_pods: u32,
    current_healthy: u32,
    desired_healthy: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Scaling {
    conditions: Vec<Condition>,
    current_replicas: u32,
    desired_replicas: u32,
}

pub(super) fn target(kind: &str, metadata: &ObjectMeta) -> String {
    format!("{}/{kind}/{}", metadata.namespace, metadata.name).trim_start_matches('/').to_owned()
}

/// Returns the job's cron job, if it has one.
pub(super) fn job_target(job: &Job) -> String {
    let schedule = job.metadata.controller().filter(|owner| owner.kind == "CronJob");
    schedule.map_or_else(
        || target("job", &job.metadata),
        |owner| format!("{}/cronjob/{}", job.metadata.namespace, owner.name),
    )
}

fn condition<'a>(conditions: &'a [Condition], kind: &str, status: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.kind == kind && condition.status == status)
}

/// Prefers a label to the job's name, since a cron job deletes a failed run when the next one fails.
fn logs_command(job: &ObjectMeta) -> String {
    const LABEL: &str = "app.kubernetes.io/name";
    // A job has this label if it got its labels from its pods' template.
    let has_pod_labels = job.labels.contains_key("batch.kubernetes.io/job-name");
    let pods = match job.labels.get(LABEL) {
        Some(name) if has_pod_labels => format!("--prefix -l {LABEL}={name}"),
        _ => format!("job/{}", job.name),
    };
    format!("kubectl -n {} logs --tail 30 {pods}", job.namespace)
}

/// Of a cron job, only the last run that has ended counts. The job of a successful one may have been deleted.
pub(super) fn check_jobs(jobs: &[Job], cron_jobs: &[Object<Runs>], now: SystemTime) -> Vec<Finding> {
    let last_successes: BTreeMap<_, _> = cron_jobs
        .iter()
        .map(|cron| (target("cronjob", &cron.metadata), &cron.status.last_successful_time))
        .collect();
    let mut jobs: Vec<_> = jobs.iter().collect();
    jobs.sort_by_key(|job| &job.status.start_time);
    let (mut findings, mut last_failures) = (Vec::new(), BTreeMap::new());
    for job in jobs {
        let [failed, complete] =
            ["Failed", "Complete"].map(|kind| condition(&job.status.conditions, kind, "True"));
        let started_at = values::time::parse_system_time(&job.status.start_time).unwrap_or(now);
        if failed.or(complete).is_some() {
            let is_outdated =
                last_successes.get(&job_target(job)).is_some_and(|time| **time > job.status.start_time);
            last_failures.insert(job_target(job), failed.filter(|_| !is_outdated).map(|cause| (job, cause)));
        } else if job.status.active > 0 && started_at + Duration::from_hours(MAX_JOB_HOURS) < now {
            findings.push(warning(
                "job-running",
                &job_target(job),
                format!("it has been running for more than {MAX_JOB_HOURS} hours"),
            ));
        }
    }
    let report = |(target, failed): (String, Option<(&Job, &Condition)>)| {
        let (job, cause) = failed?;
        let why = format!("it has failed: {:.300}", cause.message);
        Some(Finding { fix: Some(logs_command(&job.metadata)), ..warning("job-failed", &target, why) })
    };
    findings.extend(last_failures.into_iter().filter_map(report));
    findings
}

pub(super) fn check_volume(Object { metadata, status }: &Object<Phase>) -> Option<Finding> {
    match status.phase.as_str() {
        "Failed" => Some(failure(
            "volume",
            &target("pv", metadata),
            format!("it has failed: {:.300}", status.message),
        )),
        "Pending" => Some(warning("volume", &target("pv", metadata), "it is not available")),
        _ => None,
    }
}

/// A claim that no pod uses may be waiting for its first.
pub(super) fn check_claim(
    Object { metadata, status }: &Object<Phase>,
    in_use: &BTreeSet<String>,
) -> Option<Finding> {
    let target = target("pvc", metadata);
    match status.phase.as_str() {
        "Lost" => Some(failure("claim", &target, "it has lost its volume")),
        "Pending" if in_use.contains(&target) => Some(warning("claim", &target, "it gets no volume")),
        _ => None,
    }
}

/// A backup of the cluster has the claims, but none of their data.
pub(super) fn note_claims_without_backup(claims: &[Object<Phase>]) -> Option<Finding> {
    let is_exposed = |claim: &&Object<Phase>| {
        claim.status.phase == "Bound" && !claim.metadata.annotations.contains_key(BACKUP_ANNOTATION)
    };
    let names: Vec<_> = claims
        .iter()
        .filter(is_exposed)
        .map(|claim| format!("{}/{}", claim.metadata.namespace, claim.metadata.name))
        .collect();
    let why =
        format!("nothing is known to back up the data of {} of the {} claims", names.len(), claims.len());
    let mut finding = warning("claims-without-backup", "persistentvolumeclaims", why);
    finding.severity = Severity::Info;
    finding.fix(format!("back them up, and say how in their annotation {BACKUP_ANNOTATION}"));
    (!names.is_empty()).then(|| finding.with_current(comma_list(names.iter().take(MAX_NAMED_CLAIMS))))
}

pub(super) fn check_quota(Object { metadata, status }: &Object<Usage>) -> Option<Finding> {
    let exceeded =
        comma_list(status.hard.keys().filter(|name| status.used.get(*name) > status.hard.get(*name)));
    (!exceeded.is_empty())
        .then(|| warning("quota", &target("quota", metadata), format!("it is exceeded for {exceeded}")))
}

pub(super) fn check_autoscaler(Object { metadata, status }: &Object<Scaling>) -> Option<Finding> {
    let Scaling { conditions, current_replicas, desired_replicas } = status;
    let failed =
        ["AbleToScale", "ScalingActive"].iter().find_map(|kind| condition(conditions, kind, "False"));
    let why = match failed.or_else(|| condition(conditions, "ScalingLimited", "True")) {
        Some(cause) if ["ScalingDisabled", "TooFewReplicas"].contains(&cause.reason.as_str()) => return None,
        Some(cause) => format!("it cannot scale: {:.300}", cause.message),
        None if current_replicas == desired_replicas => return None,
        None => format!("it wants {desired_replicas} replicas, and has {current_replicas}"),
    };
    Some(warning("autoscaler", &target("hpa", metadata), why))
}

pub(super) fn check_budget(Object { metadata, status }: &Object<Health>) -> Option<Finding> {
    let Health { expected_pods, current_healthy, desired_healthy } = *status;
    let why = format!("it has {current_healthy} of {desired_healthy} healthy pods");
    (expected_pods > 0 && current_healthy < desired_healthy)
        .then(|| warning("disruption-budget", &target("pdb", metadata), why))
}

pub(super) fn check_api_service(Object { metadata, status }: &Object<Progress>) -> Option<Finding> {
    let cause = condition(&status.conditions, "Available", "False")?;
    Some(warning(
        "aggregated-api",
        &target("apiservice", metadata),
        format!("it is unavailable: {:.300}", cause.message),
    ))
}
