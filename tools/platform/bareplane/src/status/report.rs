//! The result of one area, and the helpers that the areas share.

use std::time::Duration;

use platform::{Host, Role};
use records::{Finding, Severity, Status};

use super::facts::FileAge;
use super::probes::{Probe, observers};
use super::{Scope, Survey};

/// The summary and the problems of one area.
#[derive(Clone, Debug)]
pub(super) struct Report {
    pub(super) area: &'static str,
    pub(super) summary: String,
    /// The findings that did not pass. The `fix` of each ends with a command in backquotes.
    pub(super) findings: Vec<Finding>,
    /// Findings of the same form that affect no status, and raise no alarm.
    pub(super) notes: Vec<Finding>,
    is_applicable: bool,
}

/// Returns the position of a status, the worst first.
pub(super) fn rank(status: Status) -> usize {
    let order = [Status::Fail, Status::Unknown, Status::Warn, Status::Pass];
    order.iter().position(|candidate| *candidate == status).unwrap_or(order.len())
}

impl Report {
    pub(super) fn new(area: &'static str) -> Self {
        Self { area, summary: String::new(), findings: Vec::new(), notes: Vec::new(), is_applicable: true }
    }

    /// Returns the report of an area that the document does not have.
    pub(super) fn absent(area: &'static str, what: &str) -> Self {
        Self { summary: format!("the document has no {what}"), is_applicable: false, ..Self::new(area) }
    }

    pub(super) fn with_summary(self, summary: impl Into<String>) -> Self {
        Self { summary: summary.into(), ..self }
    }

    pub(super) fn status(&self) -> Status {
        let worst = self.findings.iter().map(|finding| finding.status).min_by_key(|status| rank(*status));
        worst.unwrap_or(if self.is_applicable { Status::Pass } else { Status::NotApplicable })
    }

    pub(super) fn add(
        &mut self,
        status: Status,
        check: &str,
        target: &str,
        why: impl Into<String>,
        next: &str,
    ) -> &mut Finding {
        let severity = if status == Status::Fail { Severity::High } else { Severity::Medium };
        let tool = "bareplane".to_owned();
        let target = target.to_owned();
        let check = check.to_owned();
        let fix = Some(format!("`{next}`"));
        self.findings.push(Finding {
            tool,
            target,
            check,
            status,
            severity,
            why: why.into(),
            fix,
            ..Finding::default()
        });
        let index = self.findings.len() - 1;
        &mut self.findings[index]
    }

    pub(super) fn not_checked(&mut self, target: &str, reason: &str, next: &str) {
        let check = format!("{}-not-checked", self.area);
        self.add(Status::Unknown, &check, target, reason, next);
    }

    /// Adds a finding unless a check on this machine has a complete result.
    pub(super) fn require_result(&mut self, target: &str, probe: &Probe, next: &str) {
        if let Some(reason) = probe.shortfall() {
            self.not_checked(target, &reason, next);
        }
    }

    /// Adds the problems that another command has found. `next` gives the command for a finding.
    pub(super) fn adopt(&mut self, findings: Vec<Finding>, next: impl Fn(&Finding) -> String) {
        for finding in findings.into_iter().filter(|finding| rank(finding.status) < rank(Status::Pass)) {
            let advice = finding.fix.as_ref().map_or_default(|fix| format!("{fix}; "));
            self.findings.push(Finding { fix: Some(format!("{advice}`{}`", next(&finding))), ..finding });
        }
    }
}

impl Survey<'_> {
    /// Whether the survey judges the state of this host itself.
    pub(super) fn covers(&self, host: &str) -> bool {
        self.scope == Scope::Everything || self.scope == Scope::Host(host)
    }

    /// Returns the results of a check of the whole cluster, with the control plane that ran it.
    pub(super) fn observations(&self, name: &str) -> Vec<(&str, &Probe)> {
        let hosts = match self.scope {
            Scope::Everything => observers(self.platform),
            Scope::Cluster(host) => vec![host],
            Scope::Host(_) => Vec::new(),
        };
        hosts.into_iter().map(|host| (host, self.probes.get(host, name))).collect()
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Host> {
        self.platform
            .hosts
            .iter()
            .filter(|host| host.has_role(Role::ControlPlane) || host.has_role(Role::Worker))
    }

    /// Returns the shell command that runs `command` on a host; without that host, on the first one that answers.
    pub(super) fn ssh(&self, host: &str, command: &str) -> String {
        let fallback = || self.platform.control_planes().find(|host| self.probes.is_reached(&host.name));
        let target = self.platform.host(host).or_else(fallback).or(self.platform.hosts.first());
        target.map_or_default(|target| self.args.remote.ssh_line(&self.platform.host_entry(target), command))
    }

    /// Returns the command that may give a check the chance to run.
    fn retry_line(&self, probe: &Probe) -> String {
        if probe.is_not_installed() {
            return self.args.remote.flow_line("cluster-up");
        }
        let seconds = self.args.timeout.map_or(0, |timeout| timeout.as_secs()).saturating_mul(2).max(20);
        self.args.remote.flow_line(&format!("bareplane status --timeout {seconds}s"))
    }

    /// Returns the hosts that have run their checks. The area `hosts` reports the others.
    pub(super) fn reached<'a>(
        &self,
        hosts: impl Iterator<Item = &'a Host>,
    ) -> impl Iterator<Item = &'a Host> {
        hosts.filter(|host| self.probes.is_reached(&host.name))
    }

    /// Returns the hosts whose check has a result. Those without a complete one become findings, one for each reason.
    pub(super) fn results<'a>(
        &'a self,
        hosts: impl Iterator<Item = &'a Host>,
        name: &str,
        report: &mut Report,
    ) -> Vec<(&'a str, &'a Probe)> {
        let mut results = Vec::new();
        let mut missing: Vec<(String, Vec<&str>, &Probe)> = Vec::new();
        for host in hosts.map(|host| host.name.as_str()).filter(|host| self.covers(host)) {
            let probe = self.probes.get(host, name);
            if probe.has_result() {
                results.push((host, probe));
            }
            let Some(reason) = probe.shortfall() else { continue };
            let reason =
                if self.probes.is_reached(host) { reason } else { "the host was not reached".to_owned() };
            match missing.iter_mut().find(|(known, ..)| *known == reason) {
                Some((_, names, _)) => names.push(host),
                None => missing.push((reason, vec![host], probe)),
            }
        }

        for (reason, names, probe) in missing {
            let next = if self.probes.is_reached(names[0]) {
                self.retry_line(probe)
            } else {
                self.ssh(names[0], "true")
            };
            let target = crate::abridged(&names);
            if !report.findings.iter().any(|finding| finding.target == target && finding.why == reason) {
                report.not_checked(&target, &reason, &next);
            }
        }

        results
    }

    /// Returns the best result of a check of the whole cluster that `is_usable` accepts. Adds a finding unless that is
    /// complete.
    pub(super) fn cluster_result(
        &self,
        name: &str,
        is_usable: impl Fn(&Probe) -> bool,
        report: &mut Report,
    ) -> Option<(&str, &Probe)> {
        let probes = self.observations(name);
        let usable = probes.iter().copied().filter(|(_, probe)| is_usable(probe));
        let result = usable.min_by_key(|(_, probe)| probe.defect.is_some());
        let cluster = &self.platform.cluster.name;
        if let Some((_, probe @ Probe { defect: Some(defect), .. })) = result {
            report.not_checked(cluster, defect, &self.retry_line(probe));
        }

        if result.is_none() {
            match probes.iter().find(|(host, _)| self.probes.is_reached(host)) {
                Some((_, probe)) => report.not_checked(cluster, &probe.problem(), &self.retry_line(probe)),
                None => report.not_checked(
                    cluster,
                    "the first control planes were not reached",
                    &self.ssh(probes.first()?.0, "true"),
                ),
            }
        }

        result
    }

    /// Adds a finding for each of these units that does not run. Returns whether all do.
    pub(super) fn require_units(
        &self,
        host: &str,
        states: &Probe,
        units: &[&str],
        report: &mut Report,
    ) -> bool {
        // `results` has reported that the states are unknown.
        if states.status != Some(0) {
            return false;
        }

        let mut all_run = true;
        for unit in units {
            let found = states.unit(unit);
            let state = found.as_ref().map_or("unknown", |found| &found.state);

            // The timers start before cluster-up has installed its later parts.
            let is_pending = self.scope != Scope::Everything
                && unit.starts_with("bareplane-")
                && found.as_ref().is_some_and(|found| found.is_missing);

            if state != "active" && !is_pending {
                let state = if state == "activating" { "restarting" } else { state };
                report
                    .add(
                        Status::Fail,
                        "unit",
                        host,
                        format!("{unit} is {state}"),
                        &self.ssh(host, &format!("systemctl status {unit}")),
                    )
                    .file(*unit);
                all_run = false;
            }
        }

        all_run
    }

    /// Returns the age of one of a host's files; `None` if there is none.
    pub(super) fn age(&self, host: &str, key: &str) -> Option<Duration> {
        let ages = self.probes.get(host, "ages").records::<FileAge>("file-age");
        ages.iter().find(|age| age.name == key).map(|age| Duration::from_secs(age.age_s))
    }
}

/// Formats a duration in one coarse unit.
pub(super) fn coarse(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86400),
    }
}
