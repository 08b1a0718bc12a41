//! Judges made-up output of the probes. `tests/e2e/platform` runs the real ones.

mod faults;

use clap::Parser;
use serde_json::json;

use super::facts::{Disk, FileAge, Sample, SilentNode, Unit};
use super::line::Line;
use super::probes::{HostProbes, Probe};
use super::*;
use crate::remote::HostResult;

const EXAMPLE: &str = include_str!("../../../../../tests/fixtures/examples/platform.yaml");

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    status: StatusArgs,
}

/// Returns the line that `bareplane probe` prints for a check.
fn output_of(name: &str, probe: Probe) -> String {
    format!("{}\n", json!(host::to_record(name, probe)))
}

fn passed(name: &str, records: impl IntoIterator<Item = impl serde::Serialize>) -> String {
    output_of(name, Probe::of_records(records))
}

fn empty(name: &str) -> String {
    output_of(name, Probe::passed(Vec::new()))
}

fn active_unit(id: &str) -> Unit {
    Unit { id: id.into(), state: "active".into(), result: "success".into(), ..Unit::default() }
}

fn units() -> String {
    passed("units", ["haproxy.service", "keepalived.service", "bareplane-backup.timer"].map(active_unit))
}

/// Judges an area. The hosts in `outputs` have printed that; the others were not reached.
fn judge(area: &str, outputs: &[(&str, &str)], local: Vec<(&'static str, Probe)>) -> Report {
    let platform = platform::parse(EXAMPLE).unwrap();
    let host = |host: &platform::Host| {
        let output = outputs.iter().find(|(name, _)| *name == host.name);
        let start = ["login", "components", "objects"].map(empty).concat();
        let stdout = output.map(|(_, output)| format!("Welcome!\n{start}{output}"));
        let result = HostResult {
            stdout,
            error: if output.is_none() { Some("timeout".to_owned()) } else { None },
            ..HostResult::default()
        };
        (host.name.clone(), HostProbes::from(&result))
    };

    let probes = Probes { hosts: platform.hosts.iter().map(host).collect(), local };
    let survey = Survey {
        args: &Args::parse_from(["t", "--timeout=30s"]).status,
        platform: &platform,
        probes: &probes,
        scope: Scope::Everything,
    };
    survey.reports().into_iter().find(|report| report.area == area).unwrap()
}

fn problems(report: &Report) -> Vec<String> {
    report.findings.iter().map(|finding| format!("{} {}", finding.check, finding.target)).collect()
}

#[test]
fn nothing_passes_if_no_host_answers() {
    for area in ["hosts", "balancers", "etcd", "nodes", "certificates", "rollouts"] {
        let report = judge(area, &[], Vec::new());
        assert!(report.findings.iter().any(records::Finding::is_failing), "{area}");
        assert!(render::text(&[report], 80).lines().all(|line| line.chars().count() <= 80), "{area}");
    }
}

#[test]
fn check_that_was_cut_off_does_not_pass_on_its_first_records() {
    let records = Probe::of_records([json!({"record": "certificate", "remaining_s": 9_999_999})]);
    let output = &output_of("certificates", Probe { status: None, ..records });
    let report = judge("certificates", &[("cp1", output)], Vec::new());
    assert_eq!(
        problems(&report),
        ["certificates-not-checked cp1", "certificates-not-checked cp2, cp3, w1, w2"]
    );
    assert!(report.findings[0].fix.as_ref().unwrap().contains("status --timeout 60s"));
}

#[test]
fn server_that_both_balancers_miss_is_one_finding() {
    let output = |is_local: bool| {
        let server = |name, status| json!({"record": "lb-server", "backend": "apiservers", "server": name, "status": status});
        let vip = json!({"record": "vip", "vip": "10.77.0.100", "verdict": "one", "local": is_local});
        [units(), passed("haproxy", [server("cp1", "up"), server("cp2", "down")]), passed("vip", [vip])]
            .concat()
    };
    let report = judge("balancers", &[("lb1", &output(false)), ("lb2", &output(true))], Vec::new());
    assert_eq!(problems(&report), ["backend cp2"]);
    assert_eq!(report.summary, "2 of 2 running; 10.77.0.100 on lb2");
}

#[test]
fn newest_backup_of_any_control_plane_counts() {
    let backup = |days: u64| {
        let age = FileAge { name: "backup".into(), age_s: days * 86400 };
        [units(), passed("etcd", [json!({"record": "etcd-member"})]), passed("ages", [age])].concat()
    };
    let judge =
        |days| judge("etcd", &[("cp1", &backup(9)), ("cp2", &backup(days)), ("cp3", &backup(9))], Vec::new());
    assert_eq!(judge(1).status(), Status::Pass);
    assert_eq!(problems(&judge(3)), ["backup lab"]);
}

#[test]
fn group_that_lost_messages_fails() {
    let line = r#"{"record":"lag","group":"billing","topic":"orders","lag":7,"state":"expired"}"#;
    let report = judge(
        "kafka",
        &[],
        vec![("kafka", Probe { lines: vec![Line::parse(line)], status: Some(1), defect: None })],
    );
    assert_eq!(problems(&report), ["offsets billing"]);
}

#[test]
fn lost_logs_are_reported_for_a_day_and_a_full_spool_while_it_lasts() {
    let judge = |now: u64, is_full: u8| {
        let samples = [
            ("log_tail_last_loss_bytes", 700),
            ("log_tail_last_loss_timestamp_seconds", 1000),
            ("journal_tail_spool_full", is_full.into()),
            ("now", now),
        ];
        let output = passed("shippers", samples.map(|(name, value)| Sample { name: name.into(), value }))
            + &empty("ages");
        judge("logs", &[("w1", &output)], Vec::new())
    };

    let report = judge(1060, 1);
    assert_eq!(problems(&report), ["loss w1", "spool w1"]);
    assert!(report.findings[0].why.contains("700 bytes"));
    assert_eq!(judge(80_000, 0).status(), Status::Warn);
    assert!(judge(90_000, 0).findings.is_empty());
}

#[test]
fn a_disk_is_judged_by_space_and_by_inodes() {
    let output = &passed("disks", [" 84% - /", " 3% 100% /srv/a b", " 90% 1% /var"].map(Disk::parse));
    let report = judge("hosts", &[("w1", output)], Vec::new());
    let disks = report.findings.iter().filter(|finding| finding.check == "disk");
    assert_eq!(
        disks.map(|finding| (finding.status, finding.why.as_str())).collect::<Vec<_>>(),
        [(Status::Fail, "/srv/a b uses 100 % of its inodes"), (Status::Warn, "/var uses 90 % of its space")]
    );
}

#[test]
fn pods_of_a_dead_host_are_no_fault_of_the_pod_network() {
    let silent = |node: &str| passed("pods", [SilentNode { node: node.into() }]);
    let outputs = [("w1", &*silent("cp1")), ("w2", &*silent("w1"))];
    assert_eq!(problems(&judge("nodes", &outputs, Vec::new())), ["pod-network w2", "nodes-not-checked lab"]);
}

#[test]
fn a_single_point_of_failure_is_a_note_with_a_command() {
    let check = "replicas-on-one-node".into();
    let target = "shop/deployment/basket".into();
    let finding =
        serde_json::json!(records::Finding { check, target, status: Status::Warn, ..Default::default() });
    let output = passed("redundancy", [finding]);
    let report = judge("rollouts", &[("cp1", &output)], Vec::new());
    assert_eq!(report.status(), Status::Pass);

    let text = render::text(&[report], 80);
    assert!(
        text.contains("\nnote shop/") && text.contains("-n shop rollout restart deployment/basket"),
        "{text}"
    );
}

#[test]
fn the_protections_without_a_default_get_one_note() {
    let output = &empty("redundancy");
    let report = judge("rollouts", &[("cp1", output)], Vec::new());
    let notes: Vec<_> = report.notes.iter().filter(|note| note.check == "not-hardened").collect();
    assert_eq!((report.status(), notes.len()), (Status::Pass, 1));
    assert!(notes[0].why.ends_with("off: cluster.backup.offsite, hardening"), "{}", notes[0].why);
}

#[test]
fn a_host_without_the_commands_is_not_checked_and_may_lack_a_cluster() {
    let first_check = |output: &str| {
        let report = judge(
            "hosts",
            &["lb1", "lb2", "cp1", "cp2", "cp3", "w1", "w2"].map(|host| (host, output)),
            Vec::new(),
        );
        assert!(report.findings.iter().any(|finding| finding.why.contains("commands are missing")));
        render::worst_first(&[report])[0].check.clone()
    };

    let missing = output_of("commands", Probe { status: Some(127), ..Probe::default() });
    assert_ne!(first_check(&missing), "not-built");
    assert_eq!(first_check(&(missing + &empty("no-ca"))), "not-built");
}
