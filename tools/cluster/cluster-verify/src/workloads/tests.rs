//! The states that take too long to reach in a lab. `tests/e2e/platform` provokes the others.

use serde_json::{Value, from_value, json};

use super::*;

fn names(findings: &[Finding]) -> Vec<String> {
    findings.iter().map(|finding| format!("{} {}", finding.check, finding.target)).collect()
}

fn owned_by(kind: &str, name: &str) -> Value {
    json!({"namespace": "shop", "labels": {"pod-template-hash": "5d"}, "ownerReferences": [{"kind": kind, "name": name, "controller": true}]})
}

#[test]
fn a_workload_has_the_finding_of_its_worst_pod_on_a_ready_node() {
    let pod = |owner: &str, node: &str, state: Value| {
        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}], "containerStatuses": [{"restartCount": 3, "state": state}]});
        from_value(
            json!({"metadata": owned_by("ReplicaSet", owner), "spec": {"nodeName": node}, "status": status}),
        )
        .unwrap()
    };
    let pods = [
        pod("api-5d", "w1", json!({})),
        pod("api-5d", "w1", json!({"terminated": {"reason": "OOMKilled"}})),
        pod("rebooted-5d", "w1", json!({"terminated": {"reason": "Unknown"}})),
        pod("web-5d", "dead", json!({})),
    ];
    let nodes = [from_value(json!({"metadata": {"name": "dead"}})).unwrap()];
    assert_eq!(
        names(&pods::check(&pods, &[], &nodes)),
        ["crash-loop shop/deployment/api", "pod-ready shop/deployment/rebooted"]
    );
}

#[test]
fn a_job_that_cannot_pull_its_image_has_failed() {
    let check = |reason| {
        let status =
            json!({"phase": "Pending", "containerStatuses": [{"state": {"waiting": {"reason": reason}}}]});
        names(&pods::check(
            &[from_value(json!({"metadata": owned_by("Job", "bill"), "status": status})).unwrap()],
            &[],
            &[],
        ))
    };
    assert_eq!(check("ImagePullBackOff"), ["job-failed shop/job/bill"]);
    assert_eq!(check("ContainerCreating"), ["pod-ready shop/job/bill"]);
}

#[test]
fn a_failed_run_counts_until_a_later_one_succeeds() {
    let check = |runs: &[(&str, &str)]| {
        let job = |(hour, end): &(&str, &str)| {
            let status = json!({"startTime": format!("2026-01-01T{hour}:00:00Z"), "active": u8::from(end.is_empty()), "conditions": [{"type": end, "status": "True"}]});
            from_value(json!({"metadata": owned_by("CronJob", "bill"), "status": status})).unwrap()
        };
        let now = values::time::parse_system_time("2026-01-01T20:00:00Z").unwrap();
        let cron_job = json!({"metadata": {"namespace": "shop", "name": "bill"}, "status": {"lastSuccessfulTime": "2026-01-01T06:00:00Z"}});
        names(&objects::check_jobs(
            &runs.iter().map(job).collect::<Vec<_>>(),
            &[from_value(cron_job).unwrap()],
            now,
        ))
    };
    assert!(check(&[("05", "Failed")]).is_empty());
    assert_eq!(check(&[("11", "Failed"), ("10", "Complete"), ("12", "")]), ["job-failed shop/cronjob/bill"]);
    assert_eq!(check(&[("11", "Complete"), ("10", "Failed"), ("07", "")]), ["job-running shop/cronjob/bill"]);
}

#[test]
fn a_failed_job_names_the_logs_of_its_pods() {
    let fix = |labels| {
        let metadata = json!({"namespace": "shop", "name": "bill-7", "labels": labels});
        let job =
            json!({"metadata": metadata, "status": {"conditions": [{"type": "Failed", "status": "True"}]}});
        objects::check_jobs(&[from_value(job).unwrap()], &[], std::time::UNIX_EPOCH).remove(0).fix.unwrap()
    };
    assert_eq!(fix(json!({"app.kubernetes.io/name": "bill"})), "kubectl -n shop logs --tail 30 job/bill-7");
    let inherited = json!({"app.kubernetes.io/name": "bill", "batch.kubernetes.io/job-name": "bill-7"});
    assert!(fix(inherited).ends_with(" -l app.kubernetes.io/name=bill"));
}

#[test]
fn an_autoscaler_at_its_maximum_warns_and_one_at_its_minimum_does_not() {
    let is_reported = |reason| {
        let status = json!({"conditions": [{"type": "ScalingLimited", "status": "True", "reason": reason}]});
        objects::check_autoscaler(&from_value(json!({"metadata": {}, "status": status})).unwrap()).is_some()
    };
    assert_eq!(["TooManyReplicas", "TooFewReplicas"].map(is_reported), [true, false]);
}
