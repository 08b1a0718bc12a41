//! Gives each check of a healthy platform each fault in turn.

use std::collections::BTreeSet;
use std::process::Command;

use records::Finding;
use serde_json::json;

use super::super::fallback::SCRIPT;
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

fn healthy_output(name: &str) -> Vec<String> {
    let units = "haproxy.service keepalived.service zabbix-agent.service bareplane-backup.timer bareplane-checks.timer \
        bareplane-heartbeat.timer bareplane-renewal.timer bareplane-logs-journal.service bareplane-logs-pods.service \
        bareplane-logs-metadata.service bareplane-approver.service";
    let text = match name {
        "units" => return units.split(' ').map(|unit| format!("{unit} active success loaded")).collect(),
        "logs" => return ["lb1", "lb2", "cp1", "w1"].map(|host| json!({"message": host}).to_string()).into(),
        "components" | "objects" | "redundancy" | "nodes" | "urls" | "monitoring" => {
            &finding(name, Status::Pass)
        }
        "ages" => "backup 60\nca 60\nsent 10\nmonitoring 9000\nreadings 10\nbatch ",
        "disks" => "Use% IUse% Mounted on\n 10%  2% /",
        "shippers" => "log_tail_spool_full 0\nnow 1000",
        "steps" => {
            "uptime 900\nbareplane-shop.target active - - -\nbareplane-shop.copy.service active simple 0 5"
        }
        "operation" => r#"{"name":"reboot","is_finished":true,"active":{}}"#,
        "firewall" => "type filter hook input priority filter; policy drop;",
        "haproxy" => r#"{"record":"lb-server","backend":"apiservers","server":"cp1","status":"up"}"#,
        "vip" => r#"{"record":"vip","vip":"10.77.0.100","verdict":"one","local":false}"#,
        "etcd" => r#"{"record":"etcd-member","name":"cp1","healthy":true,"leads":true}"#,
        "certificates" | "tls" => r#"{"record":"certificate","remaining_s":9999999}"#,
        "pods" => "Warning: v1 Endpoints is deprecated",
        "workloads" => "Deployment|shop|api|2|2|2|||NewReplicaSetAvailable||||5|5||",
        "applications" => "Application|argocd|shop|Healthy|Synced",
        "hardware" => r#"{"record":"scrape","target":"w1","complete":true}"#,
        "kafka" => r#"{"record":"lag","group":"billing","topic":"orders","lag":0,"state":"ok"}"#,
        _ => panic!("add the output of the check {name} here"),
    };
    text.lines().map(str::to_owned).collect()
}

fn run_check(name: &str, fault: Option<Fault>) -> Probe {
    let (mut lines, mut status) = (healthy_output(name), Some(0));
    match fault {
        None => {}
        Some(Fault::Slow) => status = None,
        Some(Fault::Silent) => return Probe::default(),
        // es-query ends with 1 only if it has found nothing, and nft only if it has no such rules.
        Some(Fault::Failing(code)) if ["logs", "firewall"].contains(&name) => {
            (lines, status) = (Vec::new(), Some(code));
        }
        Some(Fault::Failing(code)) => status = Some(code),
        Some(Fault::Cut) => lines.last_mut().unwrap().truncate(3),
        Some(Fault::Unparsable) => lines = vec!["<html> 502 Bad Gateway".to_owned()],
    }
    Probe { lines, status, defect: None }
}

fn host_checks() -> BTreeSet<&'static str> {
    let code = SCRIPT.lines().filter(|line| !line.trim_start().starts_with('#'));
    code.filter_map(|line| line.split_once(" probe ")?.1.split(' ').next())
        .filter(|name| !name.starts_with('-'))
        .collect()
}

/// Returns the reports, and the names of the checks on this machine.
fn survey(scope: Scope, run: impl Fn(&str) -> Probe) -> (Vec<Report>, Vec<&'static str>) {
    let (platform, args) = (&platform::parse(DOCUMENT).unwrap(), &Args::parse_from(["t"]).status);
    let mut stdout = "login\t0\nlogin\texit 0\n".to_owned();
    for name in host_checks() {
        let probe = run(name);
        let exit = probe.status.map(|status| format!("exit {status}"));
        stdout.extend(probe.lines.iter().chain(&exit).map(|line| format!("{name}\t{line}\n")));
    }
    let result = HostResult { stdout: Some(stdout), ..HostResult::default() };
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
        unknown_areas.extend(matches!(fault, Fault::Failing(1)).then_some("kafka"));
        assert_eq!(unknown_areas, areas, "{fault:?}");
    }
}

#[test]
fn the_records_of_probe_give_the_same_verdicts() {
    let (platform, args) = (&platform::parse(DOCUMENT).unwrap(), &Args::parse_from(["t"]).status);
    let settings = host::Settings::new(platform, host::Caller::Status, "", [Duration::ZERO; 2]).unwrap();
    let is_healthy_with = |broken: &str, damage: &dyn Fn(String) -> String| {
        let output = |host: &platform::Host| {
            let record = |(name, _): (&str, _)| {
                let text = if name == "machine" { Vec::new() } else { healthy_output(name) };
                let summary =
                    Finding { check: "workloads".into(), status: Status::Pass, ..Finding::default() };
                let text = if name == "objects" {
                    vec![json!(summary.with_current("1 of 1")).to_string()]
                } else {
                    text
                };
                let text: Vec<_> =
                    text.iter().chain([&"exit 0".to_owned()]).map(|line| format!("{name}\t{line}")).collect();
                let probe = fallback::parse(text.iter().map(String::as_str)).remove(name).unwrap();
                let line = json!(host::to_record(name, probe)).to_string();
                (if name == broken { damage(line) } else { line }) + "\n"
            };
            let checks = host::Prober { host: host.name.clone(), settings: settings.clone() }.checks();
            let stdout = Some(
                "login\t0\nlogin\texit 0\n".to_owned() + &checks.into_iter().map(record).collect::<String>(),
            );
            (host.name.clone(), (&HostResult { stdout, ..HostResult::default() }).into())
        };
        let local = ["logs", "monitoring", "kafka"].map(|area| (area, run_check(area, None))).into();
        let probes = &Probes { hosts: platform.hosts.iter().map(output).collect(), local };
        is_healthy(&Survey { args, platform, probes, scope: Scope::Everything }.reports())
    };
    assert!(is_healthy_with("", &|line| line));
    for check in host_checks()
        .into_iter()
        .chain(["machine"])
        .filter(|name| !["workloads", "applications"].contains(name))
    {
        assert!(
            !is_healthy_with(check, &|line| line[..line.len() - 1].to_owned()),
            "{check} passes when it is cut"
        );
        for status in ["null", "2", "137"] {
            assert!(
                !is_healthy_with(check, &|line| line.replacen(
                    "\"status\":0",
                    &format!("\"status\":{status}"),
                    1
                )),
                "{check}: {status}"
            );
        }
    }
}

#[test]
fn only_commands_that_lack_a_check_keep_the_status() {
    for check in ["components", "objects", "redundancy"] {
        for (status, message, is_excused) in [
            (2, "cluster-verify: reading arguments: unrecognized subcommand", true),
            (127, "bash: line 9: cluster-verify: command not found", true),
            (2, "cluster-verify: reading the kubeconfig: no such file or directory", false),
        ] {
            let failure = Probe { lines: vec![message.to_owned()], status: Some(status), defect: None };
            let run = |name: &str| if name == check { failure.clone() } else { run_check(name, None) };
            assert_eq!(is_healthy(&survey(Scope::Everything, run).0), is_excused, "{check}: {message}");
        }
    }
}

#[test]
fn an_unreadable_record_hides_no_other() {
    let lines = vec![finding("url", Status::Fail), finding("url", Status::Fail).replace("fail", "broken")];
    let probe = Probe { lines, status: Some(1), defect: None };
    let run = |name: &str| if name == "urls" { probe.clone() } else { run_check(name, None) };
    let report = survey(Scope::Everything, run).0.into_iter().find(|report| report.area == "urls").unwrap();
    assert_eq!(problems(&report), ["urls-not-checked lab", "url shop"]);
}

#[test]
fn a_slow_check_keeps_the_alarms_of_its_area_open_and_pages_nobody() {
    let (own, cluster) = (Scope::Host("cp1"), Scope::Cluster("cp1"));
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
        let situation = problems::Situation { operation: &operation::Operation::None, is_working_time: true };
        let values = problems::values("cp1", &reports, &situation, &mut problems::Tracker::default());
        let [raised, list] = [0, 1].map(|index| values[index]["value"].as_str().unwrap());
        assert!(list.contains(&format!("unchecked={area}")), "{check}: {list}");
        let raised: Vec<serde_json::Value> = serde_json::from_str(raised).unwrap();
        let raised: Vec<_> = raised.iter().map(|row| json!([row["{#LEVEL}"], row["{#COUNT}"]])).collect();
        assert_eq!(raised, Vec::from_iter(runs.map(|runs| json!(["warning", runs]))), "{check}");
    }
}

#[test]
fn long_lines_of_concurrent_checks_arrive_whole() {
    let lines = ["x".repeat(3900), "ä€😀".repeat(9000), format!("a{}", "😀".repeat(2000))];
    let functions = SCRIPT.rsplit_once("\nmain ").unwrap().0;
    let script = format!(
        "COMMANDS=\n{functions}\nfor name in a b c; do probe $name printf '%s\\n' \"$@\"; done; wait"
    );
    let output = Command::new("bash").args(["-c", &script, "bash"]).args(&lines).output().unwrap();
    assert!(output.stdout.split(|byte| *byte == b'\n').all(|line| line.len() < 4096));
    let result = HostResult { stdout: String::from_utf8(output.stdout).ok(), ..HostResult::default() };
    let probes = Probes { hosts: [("w1".to_owned(), (&result).into())].into(), local: Vec::new() };
    for name in ["a", "b", "c"] {
        assert_eq!((&probes.get("w1", name).lines[..], probes.get("w1", name).status), (&lines[..], Some(0)));
    }
}

#[test]
fn hosts_without_a_cluster_get_that_as_the_first_finding() {
    let first_check = |ages: &str| {
        let run = |name: &str| match name {
            "ages" => Probe { lines: vec![ages.to_owned()], status: Some(0), defect: None },
            "units" => Probe { status: Some(0), ..Probe::default() },
            _ => run_check(name, Some(Fault::Failing(127))),
        };
        render::worst_first(&survey(Scope::Everything, run).0)[0].check.clone()
    };
    assert_eq!(first_check("ca "), "not-built");
    assert_ne!(first_check("ca 60"), "not-built");
}
