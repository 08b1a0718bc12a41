//! Judges jobs, and cron jobs by their last runs.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster_records::alarms::{CRON_JOB_OVERDUE, JOB_FAILED, JOB_RUNNING};
use kubernetes::Condition;
use records::{Finding, Severity};
use serde::Deserialize;

use super::model::{Clock, GRACE, Metadata, Object, condition};
use super::pods::{Pods, Symptom};
use crate::checks::{failure, warning};

const MAX_JOB_HOURS: u64 = 12;

pub(super) type Job = Object<Progress, Plan>;
pub(super) type CronJob = Object<Runs, Plan>;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Plan {
    suspend: bool,
    parallelism: Option<u32>,
    schedule: String,
    concurrency_policy: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Progress {
    conditions: Vec<Condition>,
    start_time: Option<String>,
    active: u32,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Runs {
    last_schedule_time: Option<String>,
    last_successful_time: Option<String>,
    active: Vec<serde::de::IgnoredAny>,
}

/// Returns the target of a job's findings: its cron job if it has one, or else the job itself.
fn job_target(job: &Job) -> String {
    let schedule = job.metadata.controller().filter(|owner| owner.kind == "CronJob");
    schedule.map_or_else(
        || job.metadata.target("job"),
        |owner| format!("{}/cronjob/{}", job.metadata.namespace, owner.name),
    )
}

/// Prefers a label to the job's name, since a cron job deletes a failed run when the next one fails.
fn logs_command(job: &Metadata) -> String {
    // A job has the label with its name if it got its labels from its pods' template.
    let pods = match (&job.labels.name, &job.labels.job_name) {
        (Some(name), Some(_)) => format!("--prefix -l app.kubernetes.io/name={name}"),
        _ => format!("job/{}", job.name),
    };
    format!("kubectl -n {} logs --tail 30 {pods}", job.namespace)
}

/// Returns a time that no pause between two runs of a schedule exceeds.
fn longest_pause(schedule: &str) -> Duration {
    let step = |field: &str, period: u64| {
        field.strip_prefix("*/").and_then(|step| step.parse().ok()).unwrap_or(period)
    };
    let fields: Vec<_> = schedule
        .split_whitespace()
        .filter(|field| !field.contains("TZ="))
        .map(|field| if field == "?" { "*" } else { field })
        .collect();

    // The fields are the minute, the hour, the day of the month, the month and the day of the week.
    Duration::from_mins(match fields[..] {
        ["*", "*", "*", "*", "*"] => 1,
        [minute, "*", "*", "*", "*"] => step(minute, 60).min(60),
        ["@hourly"] => 60,
        // The clocks change by an hour.
        [_, hour, "*", "*", "*"] => step(hour, 24).min(24) * 60 + 60,
        ["@daily" | "@midnight"] => 25 * 60,
        [_, _, "*", "*", _] | ["@weekly"] => 7 * 1440 + 60,
        // Not every month has a 31st, and only every fourth year has a 29 February.
        [_, _, _, "*", _] | ["@monthly"] => 62 * 1440,
        _ => 4 * 366 * 1440,
    })
}

/// Judges a run that has not ended. One that cannot start neither fails, nor lets the next one start.
fn check_active(job: &Job, pods: &Pods, clock: Clock) -> Option<Finding> {
    let target = job_target(job);
    let age = clock.age(job.status.start_time.as_ref().or(job.metadata.creation_timestamp.as_ref()))?;
    if job.spec.suspend || job.spec.parallelism == Some(0) {
        return None;
    }

    if let Some(worst) = pods.worst.as_ref().filter(|worst| worst.symptom <= Symptom::NotReady) {
        let is_blocked = worst.symptom == Symptom::Blocked;
        let finding = Finding { target, ..worst.finding.clone() };
        let finding =
            if is_blocked { Finding { check: JOB_FAILED.check.to_owned(), ..finding } } else { finding };
        let is_lasting = if is_blocked {
            pods.unready_for >= Some(super::model::OUTAGE_GRACE)
        } else {
            worst.is_lasting && age >= GRACE
        };
        return Some(Finding {
            severity: if is_lasting { Severity::Medium } else { Severity::Info },
            ..finding
        });
    }

    if job.status.active == 0 && pods.total == 0 && pods.idle_for.unwrap_or(age) >= GRACE {
        return Some(warning(
            JOB_FAILED.check,
            &target,
            format!("the job {} gets no pod; its events say why", job.metadata.name),
        ));
    }

    let why = format!("it has been running for more than {MAX_JOB_HOURS} hours");
    if job.status.active > 0 && age > Duration::from_hours(MAX_JOB_HOURS) {
        Some(warning(JOB_RUNNING.check, &target, why))
    } else {
        None
    }
}

/// Judges a cron job by its own status, which outlasts the jobs that it deletes.
fn check_schedule(CronJob { metadata, spec, status }: &CronJob, clock: Clock) -> Option<Finding> {
    let age = |time: &Option<String>| {
        clock.age(time.as_ref().or(metadata.creation_timestamp.as_ref())).unwrap_or_default()
    };
    let since_scheduled = age(&status.last_schedule_time);
    let since_success = age(&status.last_successful_time);
    let target = metadata.target("cronjob");
    let max_delay = 2 * longest_pause(&spec.schedule) + GRACE;

    // Times in RFC 3339 and UTC sort as text.
    match (&status.last_schedule_time, status.active.is_empty()) {
        (Some(time), true) if status.last_successful_time.as_ref() < Some(time) => Some(failure(
            "cronjob",
            &format!("{}/{}", metadata.namespace, metadata.name),
            format!("its run of {time} did not succeed"),
        )),
        (_, true) if since_scheduled > max_delay => Some(warning(
            CRON_JOB_OVERDUE.check,
            &target,
            "it has not been started, although its schedule was due",
        )),
        (_, false) if spec.concurrency_policy != "Forbid" && since_success > since_scheduled + max_delay => {
            Some(warning(
                CRON_JOB_OVERDUE.check,
                &target,
                "it is started again and again, but no run succeeds",
            ))
        }
        _ => None,
    }
}

/// Of a cron job, only the last run that has ended counts. The job of a successful one may have been deleted.
pub(super) fn check(
    jobs: &[Job],
    cron_jobs: &[CronJob],
    owners: &mut BTreeMap<String, Pods>,
    clock: Clock,
) -> Vec<Finding> {
    let schedules: BTreeMap<_, _> =
        cron_jobs.iter().map(|cron| (cron.metadata.target("cronjob"), cron)).collect();
    let mut jobs: Vec<_> = jobs.iter().collect();
    jobs.sort_by_key(|job| &job.status.start_time);

    let mut findings = Vec::new();
    // The jobs are in the order of their starts, so a later run replaces a target's entry: with `None` if it succeeded.
    let mut last_failures = BTreeMap::new();
    for job in jobs {
        let pods = owners.remove(&job.metadata.target("job")).unwrap_or_default();
        let schedule = schedules.get(&job_target(job));
        let [failed, complete] =
            ["Failed", "Complete"].map(|kind| condition(&job.status.conditions, kind, "True"));

        if failed.or(complete).is_none() {
            findings.extend(check_active(job, &pods, clock));
        } else {
            // A suspended one has no next run that could end the problem.
            let is_outdated = schedule.is_some_and(|cron| {
                cron.spec.suspend || cron.status.last_successful_time > job.status.start_time
            });
            last_failures.insert(job_target(job), failed.filter(|_| !is_outdated).map(|cause| (job, cause)));
        }
    }

    let report = |(target, failed): (String, Option<(&Job, &Condition)>)| {
        let (job, cause) = failed?;
        let why = format!("it has failed: {:.300}", cause.message);
        Some(Finding { fix: Some(logs_command(&job.metadata)), ..warning(JOB_FAILED.check, &target, why) })
    };
    findings.extend(last_failures.into_iter().filter_map(report));
    findings.extend(
        cron_jobs.iter().filter(|cron| !cron.spec.suspend).filter_map(|cron| check_schedule(cron, clock)),
    );
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_pause_of_a_schedule_is_longer_than_its_bound() {
        for (schedule, minutes) in [
            ("*/7 * * * *", 7),
            ("5,10 * * * *", 55),
            ("0 */5 * * *", 300),
            ("* 9-17 * * *", 901),
            ("0 9 * * 1-5", 3 * 1440),
            ("0 0 31 * *", 61 * 1440),
            ("0 0 29 2 *", 1461 * 1440),
        ] {
            assert!(
                (minutes..=3 * minutes).contains(&(longest_pause(schedule).as_secs() / 60)),
                "{schedule}"
            );
        }
    }
}
