//! The states that take too long to reach in a lab. `tests/e2e/platform/busy-day.sh` provokes the others.

use serde_json::{Value, from_value, json};

use super::*;

const NOW: &str = "2026-01-01T20:00:00Z";

/// Objects by the last part of their list's path.
impl Lists for &[(&str, Value)] {
    fn for_each<T: DeserializeOwned>(&self, path: &str, on_object: impl FnMut(T)) -> kubernetes::Result<()> {
        let objects = self.iter().filter(|(list, _)| path.ends_with(&format!("/{list}")));
        objects.map(|(_, object)| from_value(object.clone()).unwrap()).for_each(on_object);
        Ok(())
    }
}

fn findings(objects: &[(&str, Value)]) -> Vec<Finding> {
    let mut findings = judge(objects, None, Clock(values::time::parse_system_time(NOW).unwrap())).findings;
    findings.retain(|finding| finding.status != Status::Pass);
    findings
}

fn names(objects: &[(&str, Value)]) -> Vec<String> {
    findings(objects)
        .iter()
        .map(|finding| format!("{} {} {:?}", finding.check, finding.target, finding.severity))
        .collect()
}

fn at(time: &str) -> String {
    format!("2026-01-01T{time}:00Z")
}

fn owned_by(kind: &str, name: &str) -> Value {
    json!({"namespace": "shop", "name": "p", "creationTimestamp": at("01:00"), "ownerReferences": [{"kind": kind, "name": name, "controller": true}]})
}

fn pod(is_ready: bool, node: &str, container: &Value) -> (&'static str, Value) {
    let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": at("19:56")});
    let status = json!({"phase": "Running", "conditions": [ready], "containerStatuses": [container]});
    (
        "pods",
        json!({"metadata": owned_by("StrimziPodSet", "kafka"), "spec": {"nodeName": node}, "status": status}),
    )
}

#[test]
fn the_level_follows_from_whether_any_pod_serves_whatever_owns_it() {
    let crashed =
        pod(false, "w1", &json!({"restartCount": 3, "state": {"terminated": {"reason": "OOMKilled"}}}));
    let rebooted =
        pod(false, "w1", &json!({"restartCount": 3, "state": {"terminated": {"reason": "Unknown"}}}));
    let healthy = pod(true, "w1", &json!({}));
    assert_eq!(names(&[rebooted.clone(), crashed.clone()]), ["crash-loop shop/strimzipodset/kafka High"]);
    assert_eq!(names(&[healthy.clone(), crashed]), ["crash-loop shop/strimzipodset/kafka Medium"]);
    assert_eq!(names(std::slice::from_ref(&rebooted)), ["pod-ready shop/strimzipodset/kafka High"]);
    assert_eq!(names(&[healthy, rebooted]), ["pod-ready shop/strimzipodset/kafka Info"]);
}

#[test]
fn a_container_that_is_killed_again_and_again_is_found_while_it_runs() {
    let level = |started: &str, ended: &str| {
        let end = json!({"reason": "OOMKilled", "startedAt": at(started), "finishedAt": at(ended)});
        findings(&[pod(true, "w1", &json!({"restartCount": 9, "lastState": {"terminated": end}}))])
            .first()
            .map(|finding| finding.severity)
    };
    assert_eq!(level("19:38", "19:49"), Some(Severity::Medium));

    // It has outlived its last run by far; or that was a failed start; or it had run for hours.
    assert_eq!(
        [level("19:00", "19:11"), level("19:55", "19:55"), level("10:00", "19:55")],
        [None, Some(Severity::Info), Some(Severity::Info)]
    );
}

#[test]
fn a_static_pod_that_lost_its_lease_soon_after_a_reboot_is_in_no_crash_loop() {
    let found = |reason: &str| {
        let end = json!({"reason": reason, "startedAt": at("19:27"), "finishedAt": at("19:49")});
        let mut pod = pod(true, "w1", &json!({"restartCount": 9, "lastState": {"terminated": end}}));
        pod.1["metadata"] = owned_by("Node", "w1");
        names(&[pod])
    };
    assert_eq!(found("Error"), [""; 0]);
    assert_eq!(found("OOMKilled"), ["crash-loop shop/pod/p Medium"]);
}

#[test]
fn a_dead_node_and_a_registry_are_named_as_causes() {
    let cause = |objects: &[_]| findings(objects).remove(0).reference.unwrap();
    assert_eq!(
        cause(&[("nodes", json!({"metadata": {"name": "w2"}})), pod(true, "w2", &json!({}))]),
        "node/w2"
    );

    let pull = |image| {
        [pod(false, "w1", &json!({"image": image, "state": {"waiting": {"reason": "ImagePullBackOff"}}}))]
    };
    assert_eq!(
        [cause(&pull("mirror.lan:5000/a/b:1")), cause(&pull("team/app:1"))],
        ["registry/mirror.lan:5000", "registry/docker.io"]
    );
}

#[test]
fn a_failed_run_counts_until_a_later_one_succeeds_or_the_cron_job_is_suspended() {
    let check = |runs: &[(&str, &str)], suspend: bool| {
        let job = |(time, end): &(&str, &str)| {
            let status = json!({"startTime": at(time), "active": u8::from(end.is_empty()), "conditions": [{"type": end, "status": "True"}]});
            ("jobs", json!({"metadata": owned_by("CronJob", "bill"), "status": status}))
        };
        let cron_job = json!({"metadata": {"namespace": "shop", "name": "bill"}, "spec": {"suspend": suspend}, "status": {"lastSuccessfulTime": at("06:00")}});
        names(&runs.iter().map(job).chain([("cronjobs", cron_job)]).collect::<Vec<_>>())
    };

    assert!(
        check(&[("05:00", "Failed")], false).is_empty() && check(&[("11:00", "Failed")], true).is_empty()
    );
    assert_eq!(
        check(&[("11:00", "Failed"), ("10:00", "Complete"), ("12:00", "")], false),
        ["job-failed shop/cronjob/bill Medium"]
    );
    assert_eq!(
        check(&[("11:00", "Complete"), ("10:00", "Failed"), ("07:00", "")], false),
        ["job-running shop/cronjob/bill Medium"]
    );
}

#[test]
fn an_hourly_cron_job_is_overdue_without_a_start_or_a_success() {
    let is_overdue = |scheduled, succeeded, active: usize| {
        let status = json!({"lastScheduleTime": at(scheduled), "lastSuccessfulTime": at(succeeded), "active": vec![0; active]});
        !findings(&[("cronjobs", json!({"metadata": {}, "spec": {"schedule": "0 * * * *", "concurrencyPolicy": "Replace"}, "status": status}))]).is_empty()
    };
    assert!(is_overdue("17:00", "17:01", 0) && is_overdue("19:00", "16:01", 1));
    assert!(!is_overdue("19:00", "19:01", 0) && !is_overdue("19:00", "18:01", 1));
}

#[test]
fn a_failed_job_names_the_logs_of_its_pods() {
    let fix = |labels| {
        let metadata = json!({"namespace": "shop", "name": "bill-7", "labels": labels});
        findings(&[(
            "jobs",
            json!({"metadata": metadata, "status": {"conditions": [{"type": "Failed", "status": "True"}]}}),
        )])
        .remove(0)
        .fix
        .unwrap()
    };
    assert_eq!(fix(json!({"app.kubernetes.io/name": "bill"})), "kubectl -n shop logs --tail 30 job/bill-7");
    let inherited = json!({"app.kubernetes.io/name": "bill", "batch.kubernetes.io/job-name": "bill-7"});
    assert!(fix(inherited).ends_with(" -l app.kubernetes.io/name=bill"));
}

#[test]
fn an_autoscaler_warns_only_at_a_maximum_above_its_minimum() {
    let is_reported = |(reason, minimum)| {
        let status = json!({"conditions": [{"type": "ScalingLimited", "status": "True", "reason": reason}]});
        !findings(&[(
            "horizontalpodautoscalers",
            json!({"metadata": {}, "spec": {"minReplicas": minimum, "maxReplicas": 3}, "status": status}),
        )])
        .is_empty()
    };

    let limits =
        [("TooManyReplicas", 1), ("TooManyReplicas", 3), ("TooFewReplicas", 1), ("ScaleDownLimit", 1)];
    assert_eq!(limits.map(is_reported), [true, false, false, false]);
}

#[test]
fn a_certificate_fails_once_its_renewal_is_overdue() {
    let certificate = |name: &str, renewal_time: &str| {
        let status =
            json!({"conditions": [{"type": "Ready", "status": "True"}], "renewalTime": renewal_time});
        ("certificates", json!({"metadata": {"namespace": "shop", "name": name}, "status": status}))
    };
    let objects = [
        certificate("later", "2026-02-01T00:00:00Z"),
        certificate("renewing", "2026-01-01T19:30:00Z"),
        certificate("overdue", "2026-01-01T12:00:00Z"),
    ];

    let targets: Vec<_> = findings(&objects).into_iter().map(|finding| finding.target).collect();
    assert_eq!(targets, ["shop/certificate/overdue"]);
}
