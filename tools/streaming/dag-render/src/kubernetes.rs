//! Renders the manifest that runs a pipeline continuously.

use std::collections::HashSet;

use serde_json::{Value, json};

use crate::pod::Site;
use crate::service;
use crate::steps::{Cadence, Step, argv};

const METRICS_PORT: u16 = 9308;
const PROGRESS_FILE: &str = "/tmp/step.prom";

pub(crate) fn render(site: &Site, steps: &[Step]) -> String {
    let mut objects = [vec![site.config_map()], site.driver_rights()].concat();
    let mut claims = HashSet::new();
    for claim in steps.iter().flat_map(|step| site.claims(step)) {
        if claims.insert(claim.clone()) {
            objects.push(claim);
        }
    }

    for step in steps {
        match step.cadence {
            Cadence::Daily => objects.push(cron_job(site, step)),
            // The manifest of spark-render runs it, with a Deployment of the same name.
            _ if site.pipeline.is_spark_step(&step.owner)
                && site.workload(&step.owner).replicas == Some(0) => {}
            _ if step.id == "check.lag" => objects.extend(exporter(site, step)),
            _ => objects.push(deployment(site, step, &service_pod(site, step))),
        }
    }

    // The platform's alarms see failed jobs, but not the exporter's metrics.
    if let Some(check) = steps.iter().find(|step| step.id == "check.lag") {
        let mut job = cron_job(
            site,
            &Step { id: "check.health".to_owned(), commands: check.commands.clone(), ..Step::default() },
        );
        job["spec"]["schedule"] = "*/2 * * * *".into();
        // A job whose pod is on a dead node does not end.
        job["spec"]["concurrencyPolicy"] = "Allow".into();
        let limits = &mut job["spec"]["jobTemplate"]["spec"];
        (limits["backoffLimit"], limits["activeDeadlineSeconds"]) = (1.into(), 1800.into());
        objects.push(job);
    }

    let documents: String = objects
        .iter()
        .map(|object| format!("---\n{}", yaml::write(object, values::quoting::yaml_scalar)))
        .collect();
    format!("# Rendered by dag-render: change the document, not this file.\n{documents}")
}

fn service_pod(site: &Site, step: &Step) -> Value {
    let mut pod = site.pod(step, &service::command(step, PROGRESS_FILE), "Always");
    if service::shows_progress(step) {
        let minutes = |span: pipeline::Span| span.ms.div_ceil(60_000);
        let max_age = 1 + if let Cadence::Every(pause) = step.cadence { minutes(pause) } else { 0 };
        let container = &mut pod["spec"]["containers"][0];
        container["readinessProbe"] =
            json!({"exec": {"command": ["test", "-e", PROGRESS_FILE]}, "timeoutSeconds": 10});
        container["livenessProbe"] = json!({
            "exec": {"command": ["sh", "-c", format!("find {PROGRESS_FILE} -mmin -{max_age} | read -r file")]},
            "periodSeconds": 60,
            "timeoutSeconds": 10,
            "failureThreshold": 1 + minutes(site.pipeline.schedule.clone().unwrap_or_default().timeout),
        });
    }

    pod
}

fn deployment(site: &Site, step: &Step, pod: &Value) -> Value {
    // Two versions of a step must not share its volume or its group.
    let mut spec = json!({"strategy": {"type": "Recreate"}, "selector": {"matchLabels": site.labels(&step.id)}, "template": pod});
    let is_single = site.pipeline.max_replicas(&step.owner).0 == 1;
    if let Some(replicas) = site.workload(&step.owner).replicas.or(is_single.then_some(1)) {
        spec["replicas"] = replicas.into();
    }
    site.object("apps/v1", "Deployment", &step.id, ("spec", spec))
}

fn exporter(site: &Site, step: &Step) -> [Value; 2] {
    // This address also accepts IPv4.
    let command = [step.command(), argv("--watch 30s --listen", [&format!("[::]:{METRICS_PORT}")])].concat();
    let mut pod = site.pod(step, &command, "Always");
    pod["metadata"]["annotations"] =
        json!({"prometheus.io/scrape": "true", "prometheus.io/port": METRICS_PORT.to_string()});

    let container = &mut pod["spec"]["containers"][0];
    // Each check has new threads, which would otherwise leave freed memory in ever more arenas.
    container["env"] = json!([{"name": "MALLOC_ARENA_MAX", "value": "1"}]);
    container["ports"] = json!([{"name": "metrics", "containerPort": METRICS_PORT}]);
    for probe in ["readinessProbe", "livenessProbe"] {
        container[probe] = json!({"httpGet": {"path": "/metrics", "port": "metrics"}, "timeoutSeconds": 10});
    }

    let service =
        json!({"selector": site.labels(&step.id), "ports": [{"name": "metrics", "port": METRICS_PORT}]});
    [deployment(site, step, &pod), site.object("v1", "Service", &step.id, ("spec", service))]
}

fn cron_job(site: &Site, step: &Step) -> Value {
    let schedule = site.pipeline.schedule.clone().unwrap_or_default();
    let spec = json!({
        "schedule": if step.id.starts_with("check.") { "0 5 * * *" } else { "0 1 * * *" },
        "timeZone": schedule.timezone,
        "concurrencyPolicy": "Forbid",
        // A job that hangs must not block the next one.
        "jobTemplate": {"spec": {"backoffLimit": schedule.retries, "activeDeadlineSeconds": 23 * 3600, "template": site.pod(step, &step.command(), "Never")}},
    });
    site.object("batch/v1", "CronJob", &step.id, ("spec", spec))
}
