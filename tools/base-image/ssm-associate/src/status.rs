//! The `status` subcommand: waits for the latest execution of an association, and reports each instance.

use std::time::Duration;

use cli::{Answer, Context, Error, Out, Result};
use records::{Finding, Rule, Severity, Status};
use serde_json::json;

use crate::api::{AssociationDescription, AssociationExecution, AssociationExecutionTarget};
use crate::store::{Store, ambiguous_name_message};

const ASSOCIATION_DONE: Rule =
    Rule::new(env!("CARGO_PKG_NAME"), "association-done", Severity::High, "the script did not finish there")
        .fix("aws ssm list-command-invocations --instance-id ID --details shows what it printed");

/// The initial and the maximum interval between polls.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(10));

/// Waits for the latest execution to end, and prints a finding for each instance.
pub(crate) fn follow(store: &mut Store, name: &str, out: &mut Out) -> Result {
    let context = format!("following {name}");
    let (id, association): (_, AssociationDescription) = match store.find_association_ids(name)?.as_slice() {
        [id] => (id.clone(), store.describe_association(id)?),
        [] => return Err(Error::invalid(context, "there is no such association").hint("apply creates it")),
        ids => return out.emit_findings([ASSOCIATION_DONE.unknown(name, &ambiguous_name_message(ids))]),
    };

    let mut poll_count = 0;
    loop {
        let request = json!({"AssociationId": id});
        let executions =
            store.client.call_paginated("DescribeAssociationExecutions", &request, "AssociationExecutions");
        let executions = executions.context(&context)?;
        let execution = latest_execution(&executions, &association);
        let has_ended = execution.is_some_and(|execution| !is_in_progress(execution.status.as_deref()));
        if !has_ended {
            if execution.is_none() && association.apply_only_at_cron_interval {
                return out.emit_findings([
                    ASSOCIATION_DONE.unknown(name, "it waits for its schedule and has not run yet")
                ]);
            }
            poll_count += 1;
            if store.client.wait(process::backoff_delay(POLL_INTERVALS.0, POLL_INTERVALS.1, poll_count)) {
                continue;
            }
        }

        let mut findings =
            execution.map_or(Ok(Vec::new()), |execution| instance_findings(store, execution, name))?;
        if has_ended {
            findings.extend(missing_instance_findings(&association, &findings));
        }

        let verdict = out.emit_findings(&findings)?;
        if has_ended {
            return Ok(verdict);
        }

        out.flush()?;
        let pending_count = findings.iter().filter(|finding| finding.status == Status::Unknown).count();
        return match verdict {
            // One failure decides the result, even while other instances are still running.
            Answer::No if findings.iter().any(|finding| finding.status == Status::Fail) => Ok(Answer::No),
            _ => Err(Error::unavailable(context, format!("{pending_count} machines are still running it"))
                .hint("--timeout")),
        };
    }
}

/// Returns the latest execution of the association's current version. For an association that runs only on
/// its schedule, any version counts.
fn latest_execution<'a>(
    executions: &'a [AssociationExecution],
    association: &AssociationDescription,
) -> Option<&'a AssociationExecution> {
    let is_current = |version: &str| association.association_version == version;
    let executions = executions.iter().filter(|execution| {
        association.apply_only_at_cron_interval
            || execution.association_version.as_deref().is_none_or(is_current)
    });
    let created_at = |execution: &AssociationExecution| execution.created_time.unwrap_or_default();
    executions.max_by(|a, b| created_at(a).total_cmp(&created_at(b)))
}

fn is_in_progress(status: Option<&str>) -> bool {
    matches!(status, Some("Pending" | "InProgress" | "Running" | "Delayed") | None)
}

fn instance_findings(
    store: &mut Store,
    execution: &AssociationExecution,
    name: &str,
) -> Result<Vec<Finding>> {
    let request = json!({"AssociationId": execution.association_id, "ExecutionId": execution.execution_id});
    let operation = "DescribeAssociationExecutionTargets";
    let field = "AssociationExecutionTargets";
    let targets = store.client.call_paginated(operation, &request, field);
    let targets = targets.context(format!("reading the results of {name}"))?;
    if targets.is_empty() {
        return Ok(vec![ASSOCIATION_DONE.unknown(name, "no machine fits its targets")]);
    }
    Ok(targets.iter().map(instance_finding).collect())
}

/// Reports the targeted instance IDs that have no finding: an execution succeeds without the instances that
/// are not registered yet.
fn missing_instance_findings(association: &AssociationDescription, findings: &[Finding]) -> Vec<Finding> {
    // If there are other targets too, a listed instance may not match them.
    let instance_ids = match association.targets.as_slice() {
        [target] if target.key == "InstanceIds" => target.values.iter(),
        _ => return Vec::new(),
    };
    let missing_ids =
        instance_ids.filter(|id| *id != "*" && findings.iter().all(|finding| finding.target != **id));
    missing_ids
        .map(|id| ASSOCIATION_DONE.unknown(id, "it was not part of the run: Systems Manager may not know it"))
        .collect()
}

fn instance_finding(target: &AssociationExecutionTarget) -> Finding {
    let id = &target.resource_id;
    let detail = target.detailed_status.as_deref().filter(|detail| !detail.is_empty());
    match target.status.as_deref() {
        Some("Success") => ASSOCIATION_DONE.pass_if(id, true),
        Some(status) if !is_in_progress(Some(status)) => {
            ASSOCIATION_DONE.pass_if(id, false).with_current(detail.unwrap_or(status))
        }
        _ => ASSOCIATION_DONE
            .unknown(id, "it is still running, or not connected")
            .with_current(detail.unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_executions_of_earlier_association_versions() {
        let execution = |id: &str, version: &str, created_time: f64| AssociationExecution {
            association_id: "a-1".to_owned(),
            execution_id: id.to_owned(),
            association_version: Some(version.to_owned()),
            status: None,
            created_time: Some(created_time),
        };
        let executions = [execution("old", "1", 2.0), execution("new", "2", 1.0)];
        let latest_id = |association| {
            let association = serde_json::from_value(association).unwrap();
            latest_execution(&executions, &association).map(|execution| execution.execution_id.clone())
        };
        assert_eq!(latest_id(json!({"AssociationVersion": "2"})), Some("new".into()));

        assert_eq!(latest_id(json!({"AssociationVersion": "3"})), None);
        assert_eq!(
            latest_id(json!({"AssociationVersion": "3", "ApplyOnlyAtCronInterval": true})),
            Some("old".into())
        );
    }

    // hashicorp/terraform-provider-aws#31175
    #[test]
    fn a_listed_instance_without_a_result_is_unknown() {
        let findings_for = |ids: &[&str]| {
            let association =
                json!({"AssociationVersion": "1", "Targets": [{"Key": "InstanceIds", "Values": ids}]});
            let association = serde_json::from_value(association).unwrap();
            missing_instance_findings(&association, &[ASSOCIATION_DONE.pass_if("i-1", true)])
        };
        let findings = findings_for(&["i-1", "i-2"]);
        assert!(findings.len() == 1 && findings[0].target == "i-2" && findings[0].status == Status::Unknown);
        assert!(findings_for(&["*"]).is_empty());
    }
}
