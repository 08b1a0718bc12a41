//! Renders the DAG: the tasks as Python variables, above the fixed code of the templates.

use pipeline::Pipeline;
use serde_json::{Value, json};

use crate::pod::Site;
use crate::steps::{Cadence, Step, WorkerPaths};

pub(crate) fn render(
    pipeline: &Pipeline,
    [steps, jobs]: [&[Step]; 2],
    site: Option<&Site>,
    paths: WorkerPaths,
    start: &str,
) -> String {
    let name = &pipeline.name;
    let mut variables = vec![("NAME", json!(name))];
    match site {
        Some(site) => variables.extend([
            ("NAMESPACE", json!(site.namespace.as_ref().unwrap_or(name))),
            ("CONFIG_MAP", site.config_map()),
        ]),
        None => variables.push(("STATE", json!(paths.state_dir))),
    }

    variables.extend([
        ("SCHEDULE", schedule(pipeline, start)),
        ("STEPS", steps.iter().map(|step| task(step, site)).collect()),
    ]);

    let tasks = if site.is_some() {
        include_str!("../templates/pods.py")
    } else {
        include_str!("../templates/processes.py")
    };
    let mut code = [tasks, include_str!("../templates/definition.py")].join("\n\n");
    if !jobs.is_empty() {
        if site.is_none() {
            variables.push(("DOCUMENT", json!(paths.document)));
        }
        variables.push(("JOBS", jobs.iter().map(|job| task(job, site)).collect()));
        let runner = if site.is_some() {
            include_str!("../templates/job_pods.py")
        } else {
            include_str!("../templates/job_processes.py")
        };
        code += &["", runner, include_str!("../templates/jobs.py")].join("\n\n");
    }

    if let Some(site) = site
        && !site.driver_rights().is_empty()
    {
        let account = site.driver_account();
        cli::info(format!(
            "to start executors, the service account {account} needs all rights on pods, configmaps, persistentvolumeclaims and services"
        ));
    }

    let variables: String = variables
        .iter()
        .map(|(name, value)| format!("{name} = {}\n", values::quoting::python_literal(value, 0)))
        .collect();
    format!(
        "\"\"\"The pipeline {name}, for Airflow 3.\n\nRendered by dag-render: change the document, not this file. \
         What the document says stands in\nthese variables alone; below them all DAGs are the same.\n\"\"\"\n\n\
         {variables}\n{code}"
    )
}

fn task(step: &Step, site: Option<&Site>) -> Value {
    let mut task = json!({"id": step.id, "programs": step.commands, "ours": !step.retries_any_failure, "after": step.upstream});
    if step.cadence == Cadence::Daily {
        task["daily"] = true.into();
    }
    if step.outlasts_failures {
        task["when"] = "all_done".into();
    }

    if let Some(site) = site {
        let mut pod = site.pod(step, &step.command(), "Never");
        (pod["apiVersion"], pod["kind"]) = ("v1".into(), "Pod".into());
        pod["metadata"]["name"] = site.object_name(&step.id).into();
        // Airflow follows the container of this name.
        pod["spec"]["containers"][0]["name"] = "base".into();
        (task["pod"], task["claims"]) = (pod, site.claims(step).into());
    }
    task
}

/// Returns the `SCHEDULE` variable. A pipeline without a schedule runs only when it is triggered.
fn schedule(pipeline: &Pipeline, start: &str) -> Value {
    let seconds = |span: pipeline::Span| json!(span.ms.div_ceil(1000).max(1));
    let schedule = pipeline.schedule.clone().unwrap_or_default();
    let mut variable = json!({
        "cron": schedule.cron,
        "timezone": schedule.timezone,
        "start": start,
        "catchup": schedule.catchup,
        "max_active": schedule.max_active,
        "retries": schedule.retries,
        "delay_s": seconds(schedule.delay),
        "backoff": schedule.backoff,
        "timeout_s": seconds(schedule.timeout),
    });
    if let Some(every) = schedule.every {
        variable["every_s"] = seconds(every);
    }

    variable
}
