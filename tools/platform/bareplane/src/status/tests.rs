//! Judges made-up output of the probes. `tests/e2e/platform` runs the real ones.

mod faults;

use clap::Parser;

use super::probes::{HostProbes, Probe};
use super::*;
use crate::remote::HostResult;

const EXAMPLE: &str = include_str!("../../../../../tests/fixtures/examples/platform.yaml");
const UNITS: &str = "units\thaproxy.service active success loaded\nunits\tkeepalived.service active success loaded\n\
    units\tbareplane-backup.timer active success loaded\nunits\texit 0\n";

#[derive(Parser)]
struct Args {
    #[command(flatten)]
    status: StatusArgs,
}

/// Judges an area. The hosts in `outputs` have printed that; the others were not reached.
fn judge(area: &str, outputs: &[(&str, &str)], local: Vec<(&'static str, Probe)>) -> Report {
    let platform = platform::parse(EXAMPLE).unwrap();
    let host = |host: &platform::Host| {
        let output = outputs.iter().find(|(name, _)| *name == host.name);
        let stdout = output.map(|(_, output)| {
            format!("Welcome!\nlogin\t0\nlogin\texit 0\ncomponents\texit 0\nobjects\texit 0\n{output}")
        });
        let result = HostResult {
            stdout,
            error: output.is_none().then(|| "timeout".to_owned()),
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
    let output = "certificates\t{\"record\":\"certificate\",\"remaining_s\":9999999}\n";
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
        format!(
            "{UNITS}haproxy\t{{\"record\":\"lb-server\",\"backend\":\"apiservers\",\"server\":\"cp1\",\"status\":\"up\"}}\n\
             haproxy\t{{\"record\":\"lb-server\",\"backend\":\"apiservers\",\"server\":\"cp2\",\"status\":\"down\"}}\nhaproxy\texit 0\n\
             vip\t{{\"record\":\"vip\",\"vip\":\"10.77.0.100\",\"verdict\":\"one\",\"local\":{is_local}}}\nvip\texit 0\n"
        )
    };
    let report = judge("balancers", &[("lb1", &output(false)), ("lb2", &output(true))], Vec::new());
    assert_eq!(problems(&report), ["backend cp2"]);
    assert_eq!(report.summary, "2 of 2 running; 10.77.0.100 on lb2");
}

#[test]
fn newest_backup_of_any_control_plane_counts() {
    let etcd = "etcd\t{\"record\":\"etcd-member\"}\netcd\texit 0\n";
    let backup = |days: u64| format!("{UNITS}{etcd}ages\tbackup {}\nages\texit 0\n", days * 86400);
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
        vec![("kafka", Probe { lines: vec![line.to_owned()], status: Some(1), defect: None })],
    );
    assert_eq!(problems(&report), ["offsets billing"]);
}

#[test]
fn workload_fails_without_pods_and_warns_during_a_rollout() {
    let status = |kind, state: &str| {
        fallback::problem(kind, &state.split('|').collect::<Vec<_>>()).map(|(status, _)| status)
    };
    assert_eq!(status("Deployment", "2|2|2|||NewReplicaSetAvailable|||"), None);
    assert_eq!(status("Deployment", "0|||||NewReplicaSetAvailable|||"), None);
    assert_eq!(status("Deployment", "2|2|1|||ReplicaSetUpdated|||"), Some(Status::Warn));
    assert_eq!(status("Deployment", "2|2|1|||ProgressDeadlineExceeded|||"), Some(Status::Fail));
    assert_eq!(status("StatefulSet", "3||3||||||"), Some(Status::Fail));
    assert_eq!(status("DaemonSet", "|||4|3||||"), Some(Status::Warn));
    assert_eq!(status("CronJob", "||||||2026-01-02T00:00:00Z|2026-01-01T00:00:09Z|"), Some(Status::Fail));
    assert_eq!(status("CronJob", "||||||2026-01-02T00:00:00Z|2026-01-01T00:00:09Z|job-1"), None);
    assert_eq!(status("Deployment", "2|2|2|||NewReplicaSetAvailable||||5|4||"), Some(Status::Warn));
    assert_eq!(status("StatefulSet", "3|3|1|||||||5|5||"), Some(Status::Warn));
    assert_eq!(status("DaemonSet", "|||4|4|||||5|5|4|1"), Some(Status::Warn));
    assert_eq!(status("DaemonSet", "|||4|4|||||5|5|4|0"), None);
    assert_eq!(status("Application", "Degraded|Synced"), Some(Status::Fail));
}

#[test]
fn lost_logs_are_reported_for_a_day_and_a_full_spool_while_it_lasts() {
    let judge = |now: u64, is_full: u8| {
        let output = format!(
            "shippers\tlog_tail_last_loss_bytes 700\nshippers\tlog_tail_last_loss_timestamp_seconds 1000\n\
             shippers\tjournal_tail_spool_full {is_full}\nshippers\tnow {now}\nshippers\texit 0\nages\texit 0\n"
        );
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
    let output = "disks\tUse% IUse% Mounted on\ndisks\t 84% - /\ndisks\t 3% 100% /srv/a b\ndisks\t 90% 1% /var\ndisks\texit 0\n";
    let report = judge("hosts", &[("w1", output)], Vec::new());
    let disks = report.findings.iter().filter(|finding| finding.check == "disk");
    assert_eq!(
        disks.map(|finding| (finding.status, finding.why.as_str())).collect::<Vec<_>>(),
        [(Status::Fail, "/srv/a b uses 100 % of its inodes"), (Status::Warn, "/var uses 90 % of its space")]
    );
}

#[test]
fn pods_of_a_dead_host_are_no_fault_of_the_pod_network() {
    let outputs =
        [("w1", "pods\tunreachable cp1\npods\texit 0\n"), ("w2", "pods\tunreachable w1\npods\texit 0\n")];
    assert_eq!(problems(&judge("nodes", &outputs, Vec::new())), ["pod-network w2", "nodes-not-checked lab"]);
}

#[test]
fn a_single_point_of_failure_is_a_note_with_a_command() {
    let (check, target) = ("replicas-on-one-node".into(), "shop/deployment/basket".into());
    let finding =
        serde_json::json!(records::Finding { check, target, status: Status::Warn, ..Default::default() });
    let output =
        format!("workloads\texit 0\napplications\texit 0\nredundancy\t{finding}\nredundancy\texit 0\n");
    let report = judge("rollouts", &[("cp1", &output)], Vec::new());
    assert_eq!(report.status(), Status::Pass);
    let text = render::text(&[report], 80);
    assert!(
        text.contains("\nnote shop/") && text.contains("-n shop rollout restart deployment/basket"),
        "{text}"
    );
}

#[test]
fn hosts_with_an_older_cluster_verify_keep_their_status() {
    let output = "workloads\texit 0\napplications\texit 0\nredundancy\tcluster-verify: reading arguments: invalid value\nredundancy\texit 2\n";
    let report = judge("rollouts", &[("cp1", output)], Vec::new());
    assert_eq!((report.status(), &*report.notes[0].check), (Status::Pass, "redundancy-not-checked"));
}

#[test]
fn the_protections_without_a_default_get_one_note() {
    let output = "workloads\texit 0\napplications\texit 0\nredundancy\texit 0\n";
    let report = judge("rollouts", &[("cp1", output)], Vec::new());
    let notes: Vec<_> = report.notes.iter().filter(|note| note.check == "not-hardened").collect();
    assert_eq!((report.status(), notes.len()), (Status::Pass, 1));
    assert!(notes[0].why.ends_with("off: cluster.backup.offsite, hardening"), "{}", notes[0].why);
}
