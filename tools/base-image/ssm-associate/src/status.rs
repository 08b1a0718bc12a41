//! How the last run went.

use std::time::Duration;

use cli::{Answer, Context, Error, Out, Result};
use records::{Finding, Rule, Severity, Status};
use serde_json::{Value, json};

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
        several => return out.findings([RULE.unknown(name, &twice(several))]),
    };
    let mut looks = 0;
    loop {
        let question = json!({"AssociationId": association["AssociationId"]});
        let runs = store.site.pages("DescribeAssociationExecutions", &question, "AssociationExecutions");
        let run = newest(&runs.doing(&doing)?, &association);
        let has_ended = run.as_ref().is_some_and(|run| !is_open(run));
        if !has_ended {
            if run.is_none() && association["ApplyOnlyAtCronInterval"] == true {
                return out.findings([RULE.unknown(name, "it waits for its schedule and has not run yet")]);
            }
            looks += 1;
            if store.site.wait(process::pause(PAUSES.0, PAUSES.1, looks)) {
                continue;
            }
        }
        let mut findings = run.map_or(Ok(Vec::new()), |run| machines(store, &run, name))?;
        if has_ended {
            findings.extend(absent(&association, &findings));
        }
        let answer = out.findings(&findings)?;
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
fn newest(runs: &[Value], association: &Value) -> Option<Value> {
    let version = &association["AssociationVersion"];
    let by_clock = association["ApplyOnlyAtCronInterval"] == true;
    let ours = |run: &&Value| {
        by_clock || run["AssociationVersion"].is_null() || run["AssociationVersion"] == *version
    };
    let time = |run: &&Value| run["CreatedTime"].as_f64().unwrap_or_default();
    runs.iter().filter(ours).max_by(|a, b| time(a).total_cmp(&time(b))).cloned()
}

fn is_open(run: &Value) -> bool {
    matches!(run["Status"].as_str(), Some("Pending" | "InProgress" | "Running" | "Delayed") | None)
}

fn machines(store: &mut Store, run: &Value, name: &str) -> Result<Vec<Finding>> {
    let question = json!({"AssociationId": run["AssociationId"], "ExecutionId": run["ExecutionId"]});
    let found =
        store.site.pages("DescribeAssociationExecutionTargets", &question, "AssociationExecutionTargets");
    let found = found.doing(format!("reading the results of {name}"))?;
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

fn machine(target: &Value) -> Finding {
    let said = |field: &str| target[field].as_str().unwrap_or_default();
    let id = said("ResourceId");
    match said("Status") {
        "Success" => RULE.holds(id, true),
        _ if is_open(target) => {
            RULE.unknown(id, "it is still running, or not connected").is(said("DetailedStatus"))
        }
        status => {
            let detail = Some(said("DetailedStatus")).filter(|detail| !detail.is_empty()).unwrap_or(status);
            RULE.holds(id, false).is(detail)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_of_what_it_was_before_is_not_the_one() {
        let runs = [
            json!({"ExecutionId": "old", "AssociationVersion": "1", "CreatedTime": 2.0}),
            json!({"ExecutionId": "new", "AssociationVersion": "2", "CreatedTime": 1.0}),
        ];
        let newest = |association| newest(&runs, &association).map(|run| run["ExecutionId"].clone());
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
            absent(&association, &[RULE.holds("i-1", true)])
        };
        let found = of(&["i-1", "i-2"]);
        assert!(found.len() == 1 && found[0].target == "i-2" && found[0].status == Status::Unknown);
        assert!(of(&["*"]).is_empty());
    }
}
