//! Judges hardware, monitoring, the arrival of logs, and Kafka's lag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster_records::alarms;
use platform::Role;
use records::{Finding, Severity, Status};
use serde::Deserialize;

use super::cluster::kubectl;
use super::line::Line;
use super::probes::{MAX_AGE, Probe, reads_bmcs};
use super::report::{Report, coarse};
use super::{Scope, Survey};
use crate::remote::shell_line;
use crate::{abridged, plural};

/// The time for which lost logs are reported.
const LOSS_REPORT_TIME: Duration = Duration::from_hours(24);

#[derive(Deserialize)]
pub(super) struct Scrape {
    target: String,
    pub(super) complete: bool,
    why: Option<String>,
}

#[derive(Deserialize)]
struct Heartbeat {
    /// The name of the host.
    message: String,
}

#[derive(Deserialize)]
pub(super) struct Lag {
    group: String,
    topic: String,
    #[serde(rename = "lag")]
    messages: Option<i64>,
    newest_age_ms: Option<u64>,
    state: String,
}

/// Returns a local command that takes its server from the platform document.
fn with_platform(survey: &Survey, command: &str) -> String {
    format!("{command} {}", shell_line(&["--platform", &survey.args.remote.path().display().to_string()]))
}

pub(super) fn hardware(survey: &Survey) -> Report {
    let total = survey.platform.hosts.iter().filter(|host| host.bmc.is_some()).count();
    let mut report = Report::new("hardware");
    let (probes, next): (Vec<_>, _) = if let Some(poller) = survey.platform.bmc_poller() {
        let next = survey.ssh(&poller.name, "journalctl -u bareplane-hardware -n 20");
        let results = survey.results([poller].into_iter(), "hardware", &mut report);
        survey.results([poller].into_iter(), "ages", &mut report);
        match survey.age(&poller.name, "readings").filter(|age| *age > MAX_AGE) {
            Some(age) => {
                report.not_checked(
                    &poller.name,
                    &format!("the last readings are {} old", coarse(age)),
                    &next,
                );
            }
            None if results.iter().any(|(_, probe)| probe.lines.is_empty()) => {
                report.not_checked(&poller.name, "there are no readings yet", &next);
            }
            None => {}
        }

        (results.into_iter().map(|(_, probe)| probe).collect(), next)
    } else if reads_bmcs(survey.platform) {
        let next = with_platform(survey, "redfish-metrics --format text");
        for probe in survey.probes.local("hardware") {
            // If no BMC responds, the scrapes say why.
            if probe.has_result() || probe.status.is_none() || probe.records::<Scrape>("scrape").is_empty() {
                report.require_result("BMCs", probe, &next);
            }
        }
        (survey.probes.local("hardware").collect(), next)
    } else {
        return Report::absent("hardware", if total == 0 { "BMCs" } else { "login for the BMCs" });
    };

    let mut complete = 0;
    for probe in &probes {
        for scrape in probe.records::<Scrape>("scrape") {
            complete += usize::from(scrape.complete);
            if !scrape.complete {
                report.not_checked(
                    &scrape.target,
                    scrape.why.as_deref().unwrap_or("its BMC was not read completely"),
                    &next,
                );
            }
        }
        report.adopt(probe.records("finding"), |_| with_platform(survey, "redfish-metrics --format text"));
    }

    if complete < total && !probes.is_empty() && !report.findings.iter().any(Finding::is_failing) {
        report.not_checked(
            "BMCs",
            &format!("there is no reading of {}", plural(total - complete, "BMC")),
            &next,
        );
    }
    report.with_summary(format!("{complete} of {} read", plural(total, "BMC")))
}

pub(super) fn monitoring(survey: &Survey) -> Report {
    if survey.platform.monitoring.is_none() {
        return Report::absent("monitoring", "monitoring");
    }

    let mut report = Report::new("monitoring");
    for probe in survey.probes.local("monitoring") {
        judge_recipients(survey, probe, &mut report);
    }
    if let Err(zone) = super::monitor::is_working_time(survey.platform)
        && !matches!(survey.scope, Scope::Host(_))
    {
        let why = format!("{zone} is no time zone, so warnings do not wait for working hours");
        report.add(Status::Warn, "working-hours", "monitoring.notify", why, "timedatectl list-timezones");
    }

    if survey.scope == Scope::Everything {
        survey.results(survey.platform.hosts.iter(), "ages", &mut report);
    }

    let mut reporting = 0;
    for (host, units) in survey.results(survey.platform.hosts.iter(), "units", &mut report) {
        let wanted = ["zabbix-agent.service", "bareplane-checks.timer"];
        let all_run = survey.require_units(host, units, &wanted, &mut report);
        let has_ages = survey.scope == Scope::Everything && survey.probes.get(host, "ages").is_complete();
        if !all_run || !has_ages {
            continue;
        }

        if survey.age(host, "sent").is_some_and(|age| age <= MAX_AGE) {
            reporting += 1;
            judge_heartbeat(survey, host, &mut report);
        } else {
            judge_silent_agent(survey, host, &mut report);
        }
    }

    let total = plural(survey.platform.hosts.len(), "host");
    report.with_summary(format!("{reporting} of {total} report to Zabbix"))
}

/// Reports a host whose checks Zabbix has not accepted lately.
fn judge_silent_agent(survey: &Survey, host: &str, report: &mut Report) {
    let Some(age_of_setup) = survey.age(host, "monitoring") else {
        let next = survey.args.remote.flow_line("cluster-up");
        report.not_checked(host, "its agent was not set up by cluster-up", &next);
        return;
    };

    let next = survey.ssh(host, "journalctl -u bareplane-checks -n 20");
    if age_of_setup <= MAX_AGE {
        report.add(Status::Warn, "reporting", host, "its first checks have not reached Zabbix yet", &next);
    } else {
        report.add(
            Status::Fail,
            "reporting",
            host,
            "Zabbix has not accepted its checks for five minutes",
            &next,
        );
    }
}

/// Warns of a control plane that could not notice a Zabbix which takes values but sends nothing.
fn judge_heartbeat(survey: &Survey, host: &str, report: &mut Report) {
    let has_notify =
        survey.platform.monitoring.as_ref().is_some_and(|monitoring| monitoring.notify.is_some());
    let is_control_plane = survey.platform.control_planes().any(|plane| plane.name == host);
    let is_new = survey.age(host, "monitoring").is_none_or(|age| age <= MAX_AGE);

    if has_notify && is_control_plane && !is_new && survey.age(host, "heartbeat").is_none() {
        let why = "it has never read the heartbeat; it must reach endpoints.zabbix.api";
        let next = survey.args.remote.flow_line("cluster-up apply --part monitoring");
        report.add(Status::Warn, "heartbeat", host, why, &next);
    }
}

/// Fails if Zabbix has no recipient of a problem, and warns of other differences from the document.
fn judge_recipients(survey: &Survey, probe: &Probe, report: &mut Report) {
    let next = survey.args.remote.flow_line("cluster-up apply --part monitoring --test-alarm");
    if probe.has_result() {
        let soften = |finding: Finding| match finding.status {
            Status::Fail if finding.check != "recipients" => Finding { status: Status::Warn, ..finding },
            _ => finding,
        };
        let (silences, findings) = probe
            .records("finding")
            .into_iter()
            .map(soften)
            .partition(|finding: &Finding| finding.check == "silence");

        report.adopt(silences, |finding| {
            with_platform(survey, &shell_line(&["zbx-sync", "silence", &finding.target, "--end"]))
        });
        // The silences are only notes, and so far the only findings of the report.
        report.notes.append(&mut report.findings);
        report.adopt(findings, |_| next.clone());
    }

    let Some(reason) = probe.shortfall() else { return };
    let next = with_platform(survey, "zbx-sync notify check");
    let finding = report.add(Status::Unknown, "recipients-not-checked", "zabbix", reason, &next);

    // `status` may run on a machine without Zabbix's login. A check that fails for that reason (status 2) is only a
    // warning, or a note if the document names recipients.
    let secret = survey.platform.logins.get("zabbix").and_then(|login| login.secret()?.parse().ok());
    if probe.status != Some(2) || secret.is_some_and(|secret| cli::read_secret_bytes(&secret).is_ok()) {
        return;
    }

    finding.status = Status::Warn;
    if survey.platform.monitoring.as_ref().is_some_and(|monitoring| monitoring.notify.is_some()) {
        report
            .notes
            .extend(report.findings.pop().map(|finding| Finding { severity: Severity::Info, ..finding }));
    }
}

pub(super) fn logs(survey: &Survey) -> Report {
    let mut report = Report::new("logs");
    let hosts = || survey.reached(survey.platform.hosts.iter());
    survey.results(hosts(), "ages", &mut report);
    survey.results(hosts(), "shippers", &mut report);
    for host in hosts().filter(|host| survey.covers(&host.name)) {
        judge_shippers(survey, &host.name, &mut report);
    }

    if survey.platform.logging.is_none() {
        if report.findings.is_empty() {
            return Report::absent("logs", "logging");
        }
        return report.with_summary("arrival not checked");
    }

    let mut troubled = BTreeSet::new();
    for (host, units) in survey.results(survey.platform.hosts.iter(), "units", &mut report) {
        let wanted = shipper_units(survey.platform, host);
        if !survey.require_units(host, units, &wanted, &mut report) {
            troubled.insert(host);
        } else if let Some(age) = survey.age(host, "batch") {
            report_backlog(survey, host, age, &mut report);
            troubled.insert(host);
        }
    }

    // Only `status` searches the logs. A host's timer has no login for that, and checks that the servers respond.
    let Some(search) = survey.probes.local("logs").next() else {
        if let Some((_, probe)) = survey.cluster_result("log-servers", Probe::has_result, &mut report) {
            report.adopt(probe.records("finding"), |finding| shell_line(&["curl", "-v", &finding.target]));
            for finding in &mut report.findings {
                finding.target.insert_str(0, "Elasticsearch at ");
            }
        }
        return report;
    };

    let index = survey.platform.log_stream("journal");
    if !search.is_complete() {
        let next = with_platform(survey, &format!("es-query --index {index} --since 5m"));
        if search.status == Some(3) {
            // It comes before the backlogs that it causes.
            report.add(Status::Fail, "log-server", "elasticsearch", search.problem(), &next);
            report.findings.rotate_right(1);
        } else {
            report.require_result(&index, search, &next);
        }
        return report.with_summary("arrival not checked");
    }

    let documents = search.lines.iter().filter_map(Line::as_record);
    let heartbeats = documents.filter_map(|document| Heartbeat::deserialize(document).ok());
    let arrived: BTreeSet<_> = heartbeats.map(|heartbeat| heartbeat.message).collect();
    let names =
        survey.platform.hosts.iter().map(|host| host.name.as_str()).filter(|name| !troubled.contains(name));
    let (arriving, silent): (Vec<_>, Vec<_>) = names.partition(|name| arrived.contains(*name));
    if let Some(first) = silent.first() {
        report.add(
            Status::Fail,
            "arrival",
            &abridged(&silent),
            "no heartbeat has arrived for five minutes",
            &shipper_log(survey, first),
        );
    }

    report.with_summary(format!(
        "arriving from {} of {}",
        arriving.len(),
        plural(survey.platform.hosts.len(), "host")
    ))
}

/// Returns the units that ship the logs of a host.
fn shipper_units(platform: &platform::Platform, host: &str) -> Vec<&'static str> {
    let has_role = |role| platform.host(host).is_some_and(|host| host.has_role(role));
    let is_node = has_role(Role::ControlPlane) || has_role(Role::Worker);

    let mut units = vec!["bareplane-logs-journal.service", "bareplane-heartbeat.timer"];
    if is_node && platform.shipper_image().is_none() {
        units.extend(["bareplane-logs-pods.service", "bareplane-logs-metadata.service"]);
    }
    if has_role(Role::ControlPlane) && platform.shipped_audit_log().is_some() {
        units.push("bareplane-logs-audit.service");
    }
    units
}

fn report_backlog(survey: &Survey, host: &str, age: Duration, report: &mut Report) {
    let why = format!("logs have been waiting for {}", coarse(age));
    let finding = report.add(Status::Fail, alarms::BACKLOG.check, host, why, &shipper_log(survey, host));

    // A server that is down has a finding of its own.
    let is_server_down = survey.probes.get(host, "log-servers").status == Some(1);
    finding.severity = if is_server_down { Severity::Medium } else { Severity::High };
}

/// Reports what the shippers of a host have lost, or are not reading.
fn judge_shippers(survey: &Survey, host: &str, report: &mut Report) {
    let samples = survey.probes.get(host, "shippers").records::<super::facts::Sample>("sample");
    let value =
        |name: &str| samples.iter().filter(|sample| sample.name == name).map(|sample| sample.value).max();
    let mut add = |status, check, problem: String| {
        _ = report.add(status, check, host, problem, &shipper_log(survey, host));
    };
    if let Some(age) = survey.age(host, "rejected").filter(|age| *age < LOSS_REPORT_TIME) {
        add(
            if age <= MAX_AGE { Status::Fail } else { Status::Warn },
            alarms::LOSS.check,
            format!(
                "the log server has rejected events, last {} ago; they are beside the spool",
                coarse(age)
            ),
        );
    }

    if let Some(age) = survey.age(host, "damaged").filter(|age| *age < LOSS_REPORT_TIME) {
        add(
            Status::Warn,
            "damaged",
            format!("the shipper has put aside damaged state, last written {} ago", coarse(age)),
        );
    }

    for (shipper, unit, logs) in [("log_tail", "bytes", "pods' logs"), ("journal_tail", "entries", "journal")]
    {
        let metric = |name: &str| value(&format!("{shipper}_{name}")).filter(|value| *value > 0);
        let loss_age =
            metric("last_loss_timestamp_seconds").zip(value("now")).map(|(at, now)| now.saturating_sub(at));
        if let Some(age) = loss_age.map(Duration::from_secs).filter(|age| *age < LOSS_REPORT_TIME) {
            let amount = metric(&format!("last_loss_{unit}"));
            let loss = amount.map_or(format!("{unit} of the {logs} may have been"), |n| {
                format!("{n} {unit} of the {logs} were")
            });
            let status = if age <= MAX_AGE { Status::Fail } else { Status::Warn };
            add(status, alarms::LOSS.check, format!("{loss} lost, last {} ago", coarse(age)));
        }

        if metric("delivery_failures").is_some_and(|count| count >= 3) {
            add(
                Status::Fail,
                "delivery",
                format!(
                    "the {logs} cannot be delivered: check the shipper's login and the server's certificate"
                ),
            );
        }

        if metric("spool_full").is_some() {
            add(
                Status::Fail,
                alarms::SPOOL.check,
                format!("the spool of the {logs} or its disk is full, and reading pauses"),
            );
        }
        if let Some(count) = metric("unreadable_files") {
            add(Status::Warn, "unreadable", format!("{count} of the {logs} cannot be read"));
        }
    }
}

fn shipper_log(survey: &Survey, host: &str) -> String {
    let units = survey.ssh(
        host,
        "journalctl -u bareplane-logs-journal -u bareplane-logs-pods -u bareplane-logs-audit -n 20",
    );
    let pods =
        kubectl(survey, "-n logging logs -l app.kubernetes.io/name=node-logs -c pods --prefix --tail 5");
    if survey.platform.shipper_image().is_some() { format!("{units}; {pods}") } else { units }
}

pub(super) fn kafka(survey: &Survey) -> Report {
    let probes: Vec<&Probe> = survey.probes.local("kafka").collect();
    if probes.is_empty() {
        return Report::absent("kafka", "endpoints.kafka");
    }

    let mut report = Report::new("kafka");
    let mut lag_by_group: BTreeMap<String, i64> = BTreeMap::new();
    let mut age_by_topic: BTreeMap<String, u64> = BTreeMap::new();
    for (index, probe) in probes.iter().enumerate() {
        let pipeline = survey.args.pipeline.get(index).map(|path| path.display().to_string());
        let selection =
            pipeline.as_ref().map_or_else(|| "--all".to_owned(), |path| shell_line(&["--pipeline", path]));
        let next = with_platform(survey, &format!("kafka-lag --format text {selection}"));
        let target = pipeline.as_deref().unwrap_or("consumer groups");
        let lags = probe.records::<Lag>("lag");
        let lost: BTreeSet<_> = lags
            .iter()
            .filter(|lag| ["expired", "ahead"].contains(&lag.state.as_str()))
            .map(|lag| (&lag.group, &lag.topic))
            .collect();

        for (group, topic) in &lost {
            report.add(
                Status::Fail,
                "offsets",
                group,
                format!("its offsets are outside of what {topic} has"),
                &next,
            );
        }

        let findings = probe.records::<records::Finding>("finding");
        let is_explained = !lost.is_empty() || findings.iter().any(records::Finding::is_failing);
        report.adopt(findings, |_| next.clone());
        if probe.status == Some(1) && !is_explained {
            report.add(Status::Fail, "lag", target, probe.problem(), &next);
        }

        report.require_result(target, probe, &next);
        for lag in lags {
            if lag.topic != format!("{}.parts", lag.group)
                && let Some(age) = lag.newest_age_ms
            {
                age_by_topic.entry(lag.topic).and_modify(|newest| *newest = age.min(*newest)).or_insert(age);
            }
            *lag_by_group.entry(lag.group).or_default() += lag.messages.unwrap_or_default();
        }
    }

    let summary = match lag_by_group.iter().max_by_key(|(_, lag)| **lag) {
        None if report.findings.is_empty() => "no consumer groups".to_owned(),
        None => String::new(),
        Some((_, 0)) => format!("{}, none behind", plural(lag_by_group.len(), "group")),
        Some((group, lag)) => {
            format!("{}; {group} is furthest behind, by {lag}", plural(lag_by_group.len(), "group"))
        }
    };

    let stalest = age_by_topic.into_iter().max_by_key(|(_, age)| *age);
    let freshness = stalest.map(|(topic, age)| {
        format!("; {topic} is least fresh, {} old", coarse(std::time::Duration::from_millis(age)))
    });
    report.with_summary(summary + &freshness.unwrap_or_default())
}
