//! Judges hosts, balancers, etcd, nodes and certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use records::{Finding, Severity, Status};
use serde::Deserialize;

use super::probes::{HostFailure, Probe};
use super::report::{Report, coarse};
use super::{Scope, Survey, backups, causes, operation};
use crate::{abridged, plural};

pub(super) const UNREACHABLE: &str = "unreachable";
const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf";

#[derive(Deserialize)]
pub(super) struct Server {
    backend: String,
    #[serde(rename = "server")]
    name: String,
    status: String,
}

#[derive(Deserialize)]
pub(super) struct VirtualAddress {
    vip: String,
    verdict: String,
    local: bool,
}

impl VirtualAddress {
    pub(super) fn has_one_holder(&self) -> bool {
        self.verdict == "one"
    }
}

#[derive(Deserialize)]
pub(super) struct Member {
    name: Option<String>,
    healthy: Option<bool>,
    leads: Option<bool>,
}

#[derive(Deserialize)]
pub(super) struct Certificate {
    remaining_s: i64,
}

pub(super) fn kubectl(survey: &Survey, arguments: &str) -> String {
    survey.ssh("", &format!("{KUBECTL} {arguments}"))
}

fn report_failure(survey: &Survey, host: &platform::Host, failure: &HostFailure, report: &mut Report) {
    let why = failure.to_string();
    if survey.probes.get(&host.name, "commands").is_not_installed() {
        report.not_checked(&host.name, &why, &survey.args.remote.flow_line("cluster-up plan"));
        return;
    }

    let login = survey.ssh(&host.name, "true");
    let finding = report.add(Status::Fail, UNREACHABLE, &host.name, why, &login);
    finding.severity = Severity::Critical;

    if failure.is_silence()
        && let Some(address) = host.addresses().next()
    {
        finding
            .fix(format!("look at its console; if it is lost, see node-replace(1); `ping -c 3 {address}`"));
    }
}

pub(super) fn hosts(survey: &Survey) -> Report {
    let mut report = Report::new("hosts");
    for host in &survey.platform.hosts {
        if let Some(probes) = survey.probes.hosts.get(&host.name)
            && let Some(failure) = &probes.failure
        {
            report_failure(survey, host, failure, &mut report);
        }
    }

    let total = survey.platform.hosts.len();
    let reached = total - report.findings.len();
    causes::judge_existence(survey, &mut report);
    causes::judge_disks(survey, &mut report);
    causes::judge_machines(survey, &mut report);
    super::hardening::judge_firewalls(survey, &mut report);
    let operation = operation::judge(survey, &mut report);
    report.with_summary(format!("{reached} of {total} reached{operation}"))
}

pub(super) fn balancers(survey: &Survey) -> Report {
    let total = survey.platform.balancers().count();
    if total == 0 {
        return Report::absent("balancers", "balancers");
    }

    let mut report = Report::new("balancers");
    let mut running = Vec::new();
    for (host, units) in survey.results(survey.platform.balancers(), "units", &mut report) {
        if survey.require_units(host, units, &["haproxy.service", "keepalived.service"], &mut report) {
            running.extend(survey.platform.host(host));
        }
    }

    backends(survey, &running, &mut report);
    let holders = addresses(survey, &running, &mut report);
    report.with_summary(format!("{} of {total} running; {holders}", running.len()))
}

/// Adds a finding for the backends without any server, and one for each server that is out of the others.
fn backends(survey: &Survey, running: &[&platform::Host], report: &mut Report) {
    // The key has the name and status of a single server that is out, or `None` if no server of the backend is up,
    // and whether the backend is that of the API. The value has the backends, and the balancers that report this.
    let mut outages: BTreeMap<_, (BTreeSet<String>, BTreeSet<&str>)> = BTreeMap::new();
    let is_up = |server: &Server| ["up", "unchecked"].contains(&server.status.as_str());
    for (host, probe) in survey.results(running.iter().copied(), "haproxy", report) {
        let servers = probe.records::<Server>("lb-server");
        let served: BTreeSet<_> =
            servers.iter().filter(|server| is_up(server)).map(|server| &server.backend).collect();

        for server in servers.iter().filter(|server| !is_up(server)) {
            let single = if served.contains(&server.backend) {
                Some((server.name.clone(), server.status.clone()))
            } else {
                None
            };
            let (backends, hosts) = outages.entry((single, server.backend == "apiservers")).or_default();
            backends.insert(server.backend.clone());
            hosts.insert(host);
        }
    }

    for ((single, is_api), (backends, hosts)) in outages {
        let backends = abridged(&Vec::from_iter(backends));
        let hosts = Vec::from_iter(hosts);
        let next = survey.ssh(hosts[0], "journalctl -u haproxy -n 20");
        let finding = if let Some((server, status)) = &single {
            let why = format!("it is {status} in the backend {backends} of {}", abridged(&hosts));
            report.add(
                if status == "down" { Status::Fail } else { Status::Warn },
                "backend",
                server,
                why,
                &next,
            )
        } else {
            let why = format!("no server is up behind {}", abridged(&hosts));
            report.add(Status::Fail, "backend", &backends, why, &next)
        };

        // The servers have findings of their own, which are the cause. The holder of the address reports an outage.
        let is_effect = match survey.scope {
            Scope::Host(host) => single.is_some() || is_standby(survey, host),
            _ => !is_api,
        };
        if is_effect {
            finding.severity = Severity::Medium;
        }
    }
}

fn is_standby(survey: &Survey, host: &str) -> bool {
    let addresses = survey.probes.get(host, "vip").records::<VirtualAddress>("vip");
    !addresses.is_empty() && addresses.iter().all(|address| address.has_one_holder() && !address.local)
}

/// Adds the problems of the virtual addresses, and says who holds them.
fn addresses(survey: &Survey, running: &[&platform::Host], report: &mut Report) -> String {
    let mut views: BTreeMap<String, Vec<(&str, VirtualAddress)>> = BTreeMap::new();
    // This call only adds a finding for each check without a result.
    survey.results(running.iter().copied(), "vip", report);

    // A balancer whose daemons are down may still have the address.
    for host in survey.platform.balancers().filter(|host| survey.covers(&host.name)) {
        for address in survey.probes.get(&host.name, "vip").records::<VirtualAddress>("vip") {
            views.entry(address.vip.clone()).or_default().push((&host.name, address));
        }
    }

    let mut holders = Vec::new();
    for (vip, views) in &views {
        let names: Vec<_> = views.iter().filter(|(_, view)| view.local).map(|(host, _)| *host).collect();
        let problem = views.iter().find(|(_, view)| !view.has_one_holder());
        holders.push(match (&names[..], problem) {
            ([], None) => format!("{vip} on another machine"),
            ([], Some(_)) => format!("{vip} on no machine"),
            _ => format!("{vip} on {}", names.join(" and ")),
        });

        if let Some((host, view)) = problem {
            let why = match view.verdict.as_str() {
                "none" => "no machine answers for the address",
                "duplicate" => "several machines answer for the address",
                _ => "a balancer has the address although its keepalived is not the master",
            };
            let next =
                survey.ssh(host, &format!("{} --vip {vip}", survey.args.remote.remote_command("vip-status")));
            report.add(Status::Fail, "address", vip, why, &next).severity = Severity::Critical;
        }
    }

    if holders.is_empty() { "address not checked".to_owned() } else { holders.join(", ") }
}

pub(super) fn etcd(survey: &Survey) -> Report {
    let mut report = Report::new("etcd");
    let mut members_summary = "members not checked".to_owned();
    // etcd-check may list the members although it ends with status 3. That is reported as a lost quorum.
    let has_members = |probe: &Probe| {
        probe.has_result() || probe.status == Some(3) && !probe.records::<Member>("etcd-member").is_empty()
    };
    if let Some((host, probe)) = survey.cluster_result("etcd", has_members, &mut report) {
        let members = probe.records::<Member>("etcd-member");
        let leader = members
            .iter()
            .find(|member| member.leads == Some(true))
            .and_then(|member| member.name.as_deref());
        let healthy = members.iter().filter(|member| member.healthy == Some(true)).count();
        members_summary =
            format!("{healthy} of {} healthy, leader {}", members.len(), leader.unwrap_or("none"));

        let logs = |host: &str| survey.ssh(host, "journalctl -u kubelet -n 30 --grep etcd");
        report.adopt(probe.records("finding"), |finding| logs(&finding.target));
        if !probe.has_result() {
            report.add(Status::Fail, "quorum", "etcd", probe.problem(), &logs(host)).severity =
                Severity::Critical;
        }
    }

    let backup_summary = backups::judge(survey, &mut report);
    report.with_summary(format!("{members_summary}; {backup_summary}"))
}

pub(super) fn nodes(survey: &Survey) -> Report {
    let mut report = Report::new("nodes");
    causes::judge_pod_network(survey, &mut report);
    let Some((_, probe)) = survey.cluster_result("nodes", Probe::has_result, &mut report) else {
        return report;
    };
    let findings: Vec<Finding> = probe.records("finding");
    let ready = findings
        .iter()
        .filter(|finding| finding.check == "node-ready" && finding.status == Status::Pass)
        .count();

    let total = survey.nodes().count();
    let mut versions: Vec<_> = findings
        .iter()
        .filter(|finding| finding.check == "kubelet-version")
        .filter_map(|finding| finding.current.clone())
        .collect();
    versions.sort();
    versions.dedup();

    report.adopt(findings, |finding| match survey.platform.host(&finding.target) {
        Some(_) if finding.check.contains("version") => survey.args.remote.flow_line("cluster-up plan"),
        Some(host) if finding.check.starts_with("node-") => {
            kubectl(survey, &format!("describe node {}", host.name))
        }
        Some(host) => survey.ssh(&host.name, "journalctl -u kubelet -n 30"),
        None => kubectl(survey, "-n kube-system get pods -o wide"),
    });
    let versions = if versions.is_empty() { String::new() } else { format!("; {}", versions.join(", ")) };
    report.with_summary(format!("{ready} of {total} ready{versions}"))
}

/// Whether the unit that the document's `key` asks for should be checked. If every node lacks it, this adds one
/// warning and returns false: a cluster of an earlier release gets the unit with its next apply.
fn is_installed(survey: &Survey, key: &str, unit: &str, report: &mut Report) -> bool {
    let units: Vec<_> =
        survey.nodes().filter_map(|host| survey.probes.get(&host.name, "units").unit(unit)).collect();
    if survey.scope != Scope::Everything || units.is_empty() || units.iter().any(|unit| !unit.is_missing) {
        return true;
    }

    let next = survey.args.remote.flow_line("cluster-up plan");
    report.add(
        Status::Warn,
        "not-applied",
        &survey.platform.cluster.name,
        format!("{key} is not in effect yet"),
        &next,
    );
    false
}

fn judge_renewal(survey: &Survey, host: &str, units: &Probe, report: &mut Report) {
    if !survey.require_units(host, units, &["bareplane-renewal.timer"], report) {
        return;
    }

    let Some(service) = units.unit("bareplane-renewal.service") else { return };
    if matches!(service.result.as_str(), "exit-code" | "signal") {
        let why = "the renewal of its certificates was postponed, or has failed";
        let next = survey.ssh(host, "journalctl -u bareplane-renewal -n 20");
        report.add(Status::Warn, "renewal", host, why, &next);
    }
}

pub(super) fn certificates(survey: &Survey) -> Report {
    let mut report = Report::new("certificates");
    let mut remaining = Vec::new();
    let cluster = &survey.platform.cluster;
    if cluster.kubelet_certificates.is_some() || cluster.certificate_renewal.is_some() {
        survey.results(survey.nodes(), "units", &mut report);
    }

    let has_approver = cluster.kubelet_certificates.is_some()
        && is_installed(survey, "cluster.kubelet_certificates", "bareplane-approver.service", &mut report);
    let has_renewal = cluster.certificate_renewal.is_some()
        && is_installed(survey, "cluster.certificate_renewal", "bareplane-renewal.timer", &mut report);

    for (host, probe) in survey.results(survey.nodes(), "certificates", &mut report) {
        let units = survey.probes.get(host, "units");
        let is_control_plane = survey.platform.control_planes().any(|other| other.name == host);
        if has_approver && is_control_plane {
            survey.require_units(host, units, &["bareplane-approver.service"], &mut report);
        }
        if has_renewal {
            judge_renewal(survey, host, units, &mut report);
        }

        let certificates = probe.records::<Certificate>("certificate");
        if certificates.is_empty() && probe.status == Some(0) && survey.age(host, "ca").is_some() {
            let next = survey.args.remote.flow_line("cluster-up");
            report.not_checked(host, "cert-expiry has printed none of its certificates", &next);
        }

        remaining.extend(certificates.iter().map(|certificate| certificate.remaining_s));
        let on_host = |finding: Finding| Finding { target: format!("{host} {}", finding.target), ..finding };
        let findings = probe.records("finding").into_iter().map(on_host).collect();

        report.adopt(findings, |finding| match finding.check.as_str() {
            "expiry" | "stale" | "not-restarted" => survey.args.remote.flow_line("cluster-renew plan"),
            _ => survey.ssh(
                host,
                &format!("{} scan --format text", survey.args.remote.remote_command("cert-expiry")),
            ),
        });
    }

    super::hardening::judge_tls(survey, &mut report);
    let first = match remaining.iter().min() {
        None => return report,
        Some(seconds @ 1..) => {
            format!("the first expires in {}", coarse(Duration::from_secs(seconds.unsigned_abs())))
        }
        Some(_) => "some have expired".to_owned(),
    };
    report.with_summary(format!("{}; {first}", plural(remaining.len(), "certificate")))
}
