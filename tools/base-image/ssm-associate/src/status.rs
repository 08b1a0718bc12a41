//! How the last run went.

use std::time::Duration;

use cli::{Answer, Context, Error, Out, Result};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

use crate::api::{self, AssociationExecution, AssociationExecutionTarget};
use crate::store::{Store, twice};

const RULE: Rule =
    Rule::new(env!("CARGO_PKG_NAME"), "association-done", Severity::High, "the script did not finish there")
        .fix("aws ssm list-command-invocations --instance-id ID --details shows what it printed");

/// The first pause between looks, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));

/// Waits for the end of the newest run, and prints a finding for each machine.
pub(crate) fn follow(store: &mut Store, name: &str, out: &mut Out) -> Result {
    let doing = format!("following {name}");
    let association = match store.find(name)?.as_slice() {
        [one] => store.describe(one)?,
        [] => return Err(Error::invalid(doing, "there is no such association").hint("apply creates it")),
        several => return out.emit_findings([RULE.unknown(name, &twice(several))]),
    };
    let mut looks = 0;
    loop {
        let question = json!({"AssociationId": association["AssociationId"]});
        let runs = api::describe_executions(&mut store.site, &question).context(&doing)?;
        let run = newest(&runs, &association);
        let has_ended = run.is_some_and(|run| !is_open(run.status.as_deref()));
        if !has_ended {
            if run.is_none() && association["ApplyOnlyAtCronInterval"] == true {
                return out
                    .emit_findings([RULE.unknown(name, "it waits for its schedule and has not run yet")]);
            }
            looks += 1;
            if store.site.wait(process::backoff_delay(PAUSES.0, PAUSES.1, looks)) {
                continue;
            }
        }
        let mut findings = run.map_or(Ok(Vec::new()), |run| machines(store, run, name))?;
        if has_ended {
            findings.extend(absent(&association, &findings));
        }
        let answer = out.emit_findings(&findings)?;
        if has_ended {
            return Ok(answer);
        }
        out.flush()?;
        let left = findings.iter().filter(|it| it.status == Status::Unknown).count();
        return match answer {
            // Nobody has to wait for the rest to know that it went wrong.
            Answer::No if findings.iter().any(|it| it.status == Status::Fail) => Ok(Answer::No),
            _ => {
                Err(Error::unavailable(doing, format!("{left} machines are still running it"))
                    .hint("--timeout"))
            }
        };
    }
}

/// The newest run of the association as it is now; of one that only the clock starts, the newest at all.
fn newest<'a>(runs: &'a [AssociationExecution], association: &Value) -> Option<&'a AssociationExecution> {
    let is_scheduled_only = association["ApplyOnlyAtCronInterval"] == true;
    let is_current = |version: &str| association["AssociationVersion"] == version;
    let runs = runs
        .iter()
        .filter(|run| is_scheduled_only || run.association_version.as_deref().is_none_or(is_current));
    let created_at = |run: &AssociationExecution| run.created_time.unwrap_or_default();
    runs.max_by(|a, b| created_at(a).total_cmp(&created_at(b)))
}

fn is_open(status: Option<&str>) -> bool {
    matches!(status, Some("Pending" | "InProgress" | "Running" | "Delayed") | None)
}

fn machines(store: &mut Store, run: &AssociationExecution, name: &str) -> Result<Vec<Finding>> {
    let found = api::describe_execution_targets(&mut store.site, run);
    let found = found.context(format!("reading the results of {name}"))?;
    if found.is_empty() {
        return Ok(vec![RULE.unknown(name, "no machine fits its targets")]);
    }
    Ok(found.iter().map(machine).collect())
}

/// Machines that are named, and that the run does not know: it succeeds without those not registered yet.
fn absent(association: &Value, findings: &[Finding]) -> Vec<Finding> {
    // Beside other targets, a named machine need not fit.
    let named = match association["Targets"].as_array().map(Vec::as_slice) {
        Some([one]) if one["Key"] == "InstanceIds" => one["Values"].as_array(),
        _ => None,
    };
    let named = named.into_iter().flatten().filter_map(Value::as_str);
    let absent = named.filter(|id| *id != "*" && findings.iter().all(|it| it.target != *id));
    absent.map(|id| RULE.unknown(id, "it was not part of the run: Systems Manager may not know it")).collect()
}

fn machine(target: &AssociationExecutionTarget) -> Finding {
    let id = &target.resource_id;
    let detail = target.detailed_status.as_deref().filter(|detail| !detail.is_empty());
    match target.status.as_deref() {
        Some("Success") => RULE.pass_if(id, true),
        Some(status) if !is_open(Some(status)) => {
            RULE.pass_if(id, false).with_current(detail.unwrap_or(status))
        }
        _ => {
            RULE.unknown(id, "it is still running, or not connected").with_current(detail.unwrap_or_default())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_of_what_it_was_before_is_not_the_one() {
        let run = |id: &str, version: &str, created_time: f64| AssociationExecution {
            association_id: "a-1".to_owned(),
            execution_id: id.to_owned(),
            association_version: Some(version.to_owned()),
            status: None,
            created_time: Some(created_time),
        };
        let runs = [run("old", "1", 2.0), run("new", "2", 1.0)];
        let newest = |association| newest(&runs, &association).map(|run| run.execution_id.clone());
        assert_eq!(newest(json!({"AssociationVersion": "2"})), Some("new".into()));
        assert_eq!(newest(json!({"AssociationVersion": "3"})), None);
        assert_eq!(
            newest(json!({"AssociationVersion": "3", "ApplyOnlyAtCronInterval": true})),
            Some("old".into())
        );
    }

    // hashicorp/terraform-provider-aws#31175
    #[test]
    fn a_named_machine_that_did_not_run_it_has_not_passed() {
        let of = |ids: &[&str]| {
            let association = json!({"Targets": [{"Key": "InstanceIds", "Values": ids}]});
            absent(&association, &[RULE.pass_if("i-1", true)])
        };
        let found = of(&["i-1", "i-2"]);
        assert!(found.len() == 1 && found[0].target == "i-2" && found[0].status == Status::Unknown);
        assert!(of(&["*"]).is_empty());
    }
}
