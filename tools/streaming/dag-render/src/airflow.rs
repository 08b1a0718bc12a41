//! Renders the DAG: the tasks as Python variables, above the fixed code of the templates.

use pipeline::Pipeline;
use serde_json::{Value, json};

use crate::pod::Site;
use crate::steps::{Cadence, Step, WorkerPaths};

const OUTCOME_TASK: &str = r#"    # Only the last tasks decide whether a run has failed.
    list(tasks.values()) >> EmptyOperator(task_id="check.outcome", trigger_rule="none_failed")
"#;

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
    let mut code = code(pipeline, steps, site.is_some());
    if !jobs.is_empty() {
        variables.extend(site.is_none().then(|| ("DOCUMENT", json!(paths.document))));
        variables.push(("JOBS", jobs.iter().map(|job| task(job, site)).collect()));
        let runner = if site.is_some() {
            include_str!("../templates/job_pods.py")
        } else {
            include_str!("../templates/job_processes.py")
        };
        code += &["", runner, include_str!("../templates/jobs.py")].join("\n\n");
    }
    if let Some(account) = site.filter(|site| !site.driver_rights().is_empty()).map(Site::driver_account) {
        cli::info(format!(
            "to start executors, the service account {account} needs all rights on pods, configmaps, persistentvolumeclaims and services"
        ));
    }
    let variables: String = variables
        .iter()
        .map(|(name, value)| format!("{name} = {}\n", quoting::python_literal(value, 0)))
        .collect();
    format!(
        "\"\"\"The pipeline {name}, for Airflow 3.\n\nRendered by dag-render: change the document, not this file. \
         What the document says stands in\nthese variables alone; below them all DAGs are the same.\n\"\"\"\n\n\
         {variables}\n{code}"
    )
}

/// Extends the template only by what the DAG uses, so that `--check` still accepts the files of earlier releases.
fn code(pipeline: &Pipeline, steps: &[Step], has_pods: bool) -> String {
    let template = include_str!("../templates/dag.py");
    let (helpers, definition) = template.split_at(template.find("with DAG(").unwrap_or_default());
    let (mut helpers, mut definition) = (helpers.to_owned(), definition.to_owned());
    if has_pods {
        let imports = "from datetime import datetime, timedelta\nfrom zoneinfo import ZoneInfo\nfrom airflow.sdk import DAG";
        helpers = format!("{imports}\n{}\n\n", include_str!("../templates/pods.py"));
        definition = definition.replace("(number)", "").replace("run.override(", "create_pod(number, ");
    }
    if steps.iter().any(|step| step.cadence == Cadence::Daily) {
        helpers += concat!(include_str!("../templates/daily.py"), "\n\n");
        definition = definition.replace("task_id=", "**daily_hooks(step), task_id=");
    }
    if pipeline.schedule.as_ref().is_some_and(|schedule| schedule.every.is_some()) {
        definition = definition.replace(r#"SCHEDULE["cron"]"#, r#"timedelta(seconds=SCHEDULE["every_s"])"#);
    }
    if steps.iter().any(|step| step.outlasts_failures) {
        helpers = helpers.replacen(
            "from airflow.sdk ",
            "from airflow.providers.standard.operators.empty import EmptyOperator\nfrom airflow.sdk ",
            1,
        );
        definition = definition
            .replace("task_id=", r#"trigger_rule=step.get("when", "all_success"), task_id="#)
            + OUTCOME_TASK;
    }
    helpers + &definition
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
