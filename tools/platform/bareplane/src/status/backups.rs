//! Judges the backups of the control planes, and their copies.

use std::time::Duration;

use cluster_records::alarms::BACKUP;
use records::Status;

use super::Survey;
use super::report::{Report, coarse};

const MAX_ZABBIX_DUMP_AGE: Duration = Duration::from_hours(2);

/// One run may be missed, as during a reboot.
fn max_age(schedule: &str) -> Duration {
    if schedule == "off" { Duration::MAX } else { 2 * platform::longest_interval(schedule) }
}

/// Adds the problems of the backups, and describes the newest.
pub(super) fn judge(survey: &Survey, report: &mut Report) -> String {
    let schedule = survey.platform.cluster.backup.schedule.as_str();
    let planes = survey.results(survey.platform.control_planes(), "ages", report);
    let scheduled = if schedule == "off" { Vec::new() } else { survey.platform.control_planes().collect() };
    for (host, units) in survey.results(scheduled.into_iter(), "units", report) {
        if survey.require_units(host, units, &["bareplane-backup.timer"], report)
            && let Some(why) = last_failure(survey, host, schedule)
        {
            report.add(
                Status::Fail,
                BACKUP.check,
                host,
                why,
                &survey.ssh(host, "journalctl -u bareplane-backup -n 20"),
            );
        }
    }

    if survey.platform.monitor().is_some() {
        for (host, _) in &planes {
            judge_zabbix_dump(survey, host, report);
        }
    }

    let cluster = &survey.platform.cluster.name;
    let next = survey.ssh("", "systemctl start bareplane-backup");
    match planes.iter().filter_map(|(host, _)| survey.age(host, "backup")).min() {
        None if planes.is_empty() => "backup not checked".to_owned(),
        None => {
            if schedule != "off" {
                report.add(Status::Warn, BACKUP.check, cluster, "no control plane has a backup yet", &next);
            }
            "no backup".to_owned()
        }
        Some(age) => {
            if age > max_age(schedule) {
                report.add(
                    Status::Fail,
                    BACKUP.check,
                    cluster,
                    format!("the newest backup is {} old", coarse(age)),
                    &next,
                );
            }
            format!("last backup {} ago", coarse(age))
        }
    }
}

/// Warns of a control plane whose backups have an old database of Zabbix, or none.
fn judge_zabbix_dump(survey: &Survey, host: &str, report: &mut Report) {
    let age = survey.age(host, "zabbix-dump").or_else(|| survey.age(host, "zabbix-secrets"));
    if let Some(age) = age.filter(|age| *age > MAX_ZABBIX_DUMP_AGE) {
        let why = format!("it has got no dump of Zabbix's database for {}", coarse(age));
        report.add(
            Status::Warn,
            "zabbix-dump",
            host,
            why,
            &survey.ssh(host, "journalctl -u bareplane-zabbix -n 20"),
        );
    }
}

/// Returns what is wrong with a host's last run. A reboot clears the unit's state, so the age of the copy counts too.
fn last_failure(survey: &Survey, host: &str, schedule: &str) -> Option<String> {
    let copy_age =
        survey.age(host, "offsite-settings").map(|settings| survey.age(host, "offsite").unwrap_or(settings));
    if survey
        .probes
        .get(host, "units")
        .unit("bareplane-backup.service")
        .is_some_and(|unit| unit.state == "failed")
    {
        let is_uncopied =
            survey.age(host, "backup").is_some_and(|age| Some(age + Duration::from_secs(1)) < copy_age);
        return Some(format!(
            "the last backup {}",
            if is_uncopied { "has not reached the off-site store" } else { "failed" }
        ));
    }

    let age = copy_age.filter(|age| *age > max_age(schedule))?;
    Some(format!("no backup has reached the off-site store for {}", coarse(age)))
}
