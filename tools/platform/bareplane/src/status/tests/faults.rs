//! Gives each check of a healthy platform each fault in turn.

use std::collections::BTreeSet;

use records::Finding;
use serde_json::json;

use super::super::facts::{Firewall, OperationState};
use super::super::probes::local_commands;
use super::*;

const DOCUMENT: &str = r#"
version: 1
cluster: {name: lab, kubernetes: "1.36.3"}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [10.77.0.100]}
load_balancing: {vrid: 51, interface: eth0}
hosts:
  - {name: lb1, roles: [lb], ip: 10.77.0.11}
  - {name: lb2, roles: [lb], ip: 10.77.0.12}
  - {name: cp1, roles: [control-plane, etcd], ip: 10.77.0.21}
  - {name: w1, roles: [worker], ip: 10.77.0.31, bmc: {address: 10.78.0.31}}
endpoints:
  zabbix: {server: "zabbix.lan:10051", api: "https://zabbix.lan"}
  elasticsearch: ["https://es.lan:9200"]
  kafka: ["kafka.lan:9092"]
logins:
  zabbix: {user: Admin, password: "env:PATH"}
  bmc: {user: root, password: "env:BMC"}
addons: [{name: traefik}]
tls: {cert_file: /etc/site.crt, key: "file:/etc/site.key"}
monitoring: {psk: "env:PSK", urls: ["https://shop.lan"]}
logging: {}
"#;

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// It has printed everything, but not ended.
    Slow,
    /// It has printed nothing.
    Silent,
    /// It ends with this status after good output.
    Failing(i32),
    /// Its last line ends too early.
    Cut,
    Unparsable,
}

const FAULTS: [Fault; 8] = [
    Fault::Slow,
    Fault::Silent,
    Fault::Failing(1),
    Fault::Failing(2),
    Fault::Failing(3),
    Fault::Failing(137),
    Fault::Cut,
    Fault::Unparsable,
];

fn finding(check: &str, status: Status) -> String {
    json!(Finding { check: check.into(), target: "shop".into(), status, ..Finding::default() }).to_string()
}

fn json_lines(records: impl IntoIterator<Item = impl serde::Serialize>) -> Vec<String> {
    records.into_iter().map(|record| json!(record).to_string()).collect()
}

fn probe_of(lines: &[String], status: Option<i32>) -> Probe {
    Probe { lines: lines.iter().map(|line| Line::parse(line)).collect(), status, defect: None }
}

fn healthy_output(name: &str) -> Vec<String> {
    let units = "haproxy.service keepalived.service zabbix-agent.service bareplane-backup.timer bareplane-checks.timer \
        bareplane-heartbeat.timer bareplane-renewal.timer bareplane-logs-journal.service bareplane-logs-pods.service \
        bareplane-logs-audit.service bareplane-logs-metadata.service bareplane-approver.service";
    let age = |(name, age_s): (&str, u64)| FileAge { name: name.into(), age_s };
    let sample = |(name, value): (&str, u64)| Sample { name: name.into(), value };
    let text = match name {
        "units" => return json_lines(units.split(' ').map(active_unit)),
        "logs" => return ["lb1", "lb2", "cp1", "w1"].map(|host| json!({"message": host}).to_string()).into(),
        "components" | "objects" | "redundancy" | "nodes" | "urls" | "monitoring" | "machine" => {
            &finding(name, Status::Pass)
        }
        "ages" => {
            let ages = [("backup", 60), ("ca", 60), ("sent", 10), ("monitoring", 9000), ("readings", 10)];
            return json_lines(ages.map(age));
        }
        "disks" => &json!(Disk::parse(" 10%  2% /")).to_string(),
        "shippers" => {
            return json_lines([("log_tail_spool_full", 0), ("now", 1000)].map(sample));
        }
        "steps" => {
            return json_lines(["bareplane-shop.target", "bareplane-shop.copy.service"].map(active_unit));
        }
        "operation" => &json!(OperationState::default()).to_string(),
        "firewall" => &json!(Firewall { is_open: false }).to_string(),
        "haproxy" => r#"{"record":"lb-server","backend":"apiservers","server":"cp1","status":"up"}"#,
        "vip" => r#"{"record":"vip","vip":"10.77.0.100","verdict":"one","local":false}"#,
        "etcd" => r#"{"record":"etcd-member","name":"cp1","healthy":true,"leads":true}"#,
        "certificates" | "tls" => r#"{"record":"certificate","remaining_s":9999999}"#,
        "pods" => "Warning: v1 Endpoints is deprecated",
        "hardware" => r#"{"record":"scrape","target":"w1","complete":true}"#,
        "kafka" => r#"{"record":"lag","group":"billing","topic":"orders","lag":0,"state":"ok"}"#,
        _ => panic!("add the output of the check {name} here"),
    };
    text.lines().map(str::to_owned).collect()
}

fn run_check(name: &str, fault: Option<Fault>) -> Probe {
    let mut lines = healthy_output(name);
    let mut status = Some(0);
    match fault {
        None => {}
        Some(Fault::Slow) => status = None,
        Some(Fault::Silent) => return Probe::default(),
        // es-query ends with 1 only if it has found nothing.
        Some(Fault::Failing(code)) if name == "logs" => {
            lines = Vec::new();
            status = Some(code);
        }
        Some(Fault::Failing(code)) => status = Some(code),
        Some(Fault::Cut) => lines.last_mut().unwrap().truncate(3),
        Some(Fault::Unparsable) => lines = vec!["<html> 502 Bad Gateway".to_owned()],
    }

    probe_of(&lines, status)
}

fn host_checks() -> BTreeSet<&'static str> {
    let platform = platform::parse(DOCUMENT).unwrap();
    let settings = host::Settings::new(&platform, host::Caller::Status, "", [Duration::ZERO; 2]).unwrap();
    let checks =
        |host: &platform::Host| host::Prober { host: host.name.clone(), settings: settings.clone() }.checks();
    platform.hosts.iter().flat_map(checks).map(|(name, _)| name).collect()
}

/// Returns the reports, and the names of the checks on this machine.
fn survey(scope: Scope, run: impl Fn(&str) -> Probe) -> (Vec<Report>, Vec<&'static str>) {
    let stdout = host_checks().into_iter().map(|name| output_of(name, run(name))).collect::<String>();
    survey_of(scope, &stdout, run)
}

/// Judges hosts that have all printed `stdout`.
fn survey_of(scope: Scope, stdout: &str, run: impl Fn(&str) -> Probe) -> (Vec<Report>, Vec<&'static str>) {
    let platform = &platform::parse(DOCUMENT).unwrap();
    let args = &Args::parse_from(["t"]).status;
    let result = HostResult { stdout: Some(empty("login") + stdout), ..HostResult::default() };
    let local: Vec<_> =
        local_commands(args, platform, Duration::ZERO).iter().map(|(area, _)| *area).collect();
    let probes = &Probes {
        hosts: platform.hosts.iter().map(|host| (host.name.clone(), (&result).into())).collect(),
        local: local.iter().map(|area| (*area, run(area).validated(area))).collect(),
    };
    (Survey { args, platform, probes, scope }.reports(), local)
}

fn with_fault(scope: Scope, check: &str, fault: Fault) -> Vec<Report> {
    survey(scope, |name| run_check(name, (name == check).then_some(fault))).0
}

#[test]
fn no_area_passes_with_a_slow_failing_cut_or_unparsable_check() {
    let (healthy, local_checks) = survey(Scope::Everything, |name| run_check(name, None));
    for report in &healthy {
        assert_eq!(report.status(), Status::Pass, "give the document and the checks this area: {report:?}");
    }

    let areas: BTreeSet<_> = healthy.iter().map(|report| report.area).collect();
    for fault in FAULTS {
        let mut unknown_areas = BTreeSet::new();
        for check in host_checks().into_iter().chain(local_checks.iter().copied()) {
            let reports = with_fault(Scope::Everything, check, fault);
            assert!(!is_healthy(&reports), "{check} passes with the fault {fault:?}");
            let is_unknown =
                |report: &&Report| report.findings.iter().any(|finding| finding.status == Status::Unknown);
            unknown_areas.extend(reports.iter().filter(is_unknown).map(|report| report.area));
        }

        // Status 1 of kafka-lag is a verdict.
        if matches!(fault, Fault::Failing(1)) {
            unknown_areas.insert("kafka");
        }
        assert_eq!(unknown_areas, areas, "{fault:?}");
    }
}

#[test]
fn no_area_passes_with_a_record_that_is_cut() {
    for broken in host_checks() {
        let line = |name| {
            let line = output_of(name, run_check(name, None));
            if name == broken { line.replace("}\n", "\n") } else { line }
        };
        let stdout: String = host_checks().into_iter().map(line).collect();
        assert!(
            !is_healthy(&survey_of(Scope::Everything, &stdout, |name| run_check(name, None)).0),
            "{broken}"
        );
    }
}

#[test]
fn commands_that_lack_a_check_are_not_excused() {
    for check in ["components", "objects", "redundancy"] {
        let failure = Probe::failed("cluster-verify: reading arguments: unrecognized subcommand".to_owned());
        let run = |name: &str| if name == check { failure.clone() } else { run_check(name, None) };
        assert!(!is_healthy(&survey(Scope::Everything, run).0), "{check}");
    }
}

#[test]
fn an_unreadable_record_hides_no_other() {
    let lines = [finding("url", Status::Fail), finding("url", Status::Fail).replace("fail", "broken")];
    let probe = probe_of(&lines, Some(1));
    let run = |name: &str| if name == "urls" { probe.clone() } else { run_check(name, None) };
    let report = survey(Scope::Everything, run).0.into_iter().find(|report| report.area == "urls").unwrap();
    assert_eq!(problems(&report), ["urls-not-checked lab", "url shop"]);
}

#[test]
fn a_slow_check_keeps_the_alarms_of_its_area_open_and_pages_nobody() {
    let own = Scope::Host("cp1");
    let cluster = Scope::Cluster("cp1");

    // The check, its area, and the runs after which it raises a warning.
    for (scope, check, area, runs) in [
        (own, "steps", "pipelines", Some(3)),
        (own, "shippers", "logs", Some(3)),
        (own, "firewall", "hosts", Some(3)),
        (own, "pods", "nodes", Some(12)),
        (cluster, "operation", "hosts", Some(3)),
        (cluster, "tls", "certificates", None),
    ] {
        let reports = with_fault(scope, check, Fault::Slow);
        let situation = problems::Situation {
            counter: problems::Counter::Zabbix,
            operation: &operation::Operation::None,
            is_working_time: true,
        };
        let values = problems::evaluate(&reports, &situation, &mut tracker::Tracker::default()).values("cp1");
        let [raised, list] = [0, 1].map(|index| values[index]["value"].as_str().unwrap());
        assert!(list.contains(&format!("unchecked={area}")), "{check}: {list}");
        let raised: Vec<serde_json::Value> = serde_json::from_str(raised).unwrap();
        let raised: Vec<_> = raised.iter().map(|row| json!([row["{#LEVEL}"], row["{#COUNT}"]])).collect();
        assert_eq!(raised, Vec::from_iter(runs.map(|runs| json!(["warning", runs]))), "{check}");
    }
}

#[test]
fn hosts_without_a_cluster_get_that_as_the_first_finding() {
    let first_check = |file: &str| {
        let run = |name: &str| match name {
            "ages" => Probe::of_records([FileAge { name: file.into(), age_s: 60 }]),
            "units" => Probe { status: Some(0), ..Probe::default() },
            _ => run_check(name, Some(Fault::Failing(127))),
        };
        render::worst_first(&survey(Scope::Everything, run).0)[0].check.clone()
    };
    assert_eq!(first_check("backup"), "not-built");
    assert_ne!(first_check("ca"), "not-built");
}
