//! Finds unused actions of a policy, and builds the minimal policy without them.

use cluster_records::SmallerPolicy;
use iam::{Pattern, Policy, pattern};
use records::{Finding, Status};
use serde_json::Value;

use crate::dependent::{UNRECORDED_ACTIONS, has_data_action_name};
use crate::rules::{self, Location};
use crate::trail::Trail;

/// The usage of one action or pattern of a policy.
enum Usage {
    /// The events show these matching actions.
    Used(Vec<String>),
    /// No event shows the action, but `CloudTrail` may not record it.
    Unknown,
    Unused,
}

fn usage(term: &Pattern, trail: &Trail) -> Usage {
    let is_pattern = term.text.contains(['*', '?']);
    let used_actions: Vec<_> = if is_pattern {
        let matching_actions =
            trail.actions.iter().filter(|(name, _)| pattern::matches_action(&term.text, name));
        matching_actions.map(|(_, name)| name.clone()).collect()
    } else {
        trail.actions.get(&term.text.to_ascii_lowercase()).cloned().into_iter().collect()
    };

    match used_actions.is_empty() {
        false => Usage::Used(used_actions),
        true if unrecorded_actions(term, trail).is_empty() => Usage::Unused,
        true => Usage::Unknown,
    }
}

/// Returns the actions of a pattern that may be in use although `CloudTrail` has no event for them: those that it never
/// records, and those that a recorded call may have needed. If they cannot be listed exactly, returns the pattern itself.
fn unrecorded_actions(term: &Pattern, trail: &Trail) -> Vec<String> {
    if has_data_action_name(&term.text) || term.text.contains("${") {
        return vec![term.text.clone()];
    }

    let service = term.text.split_once(':').map_or("*", |(service, _)| service);
    let is_of_service = |action: &&str| {
        action.split_once(':').is_some_and(|(own_service, _)| pattern::matches_action(service, own_service))
    };
    let candidates = UNRECORDED_ACTIONS.into_iter().chain(trail.possible_actions.iter().map(String::as_str));
    let overlapping_actions: Vec<_> =
        candidates.filter(is_of_service).filter(|action| pattern::overlaps(&term.text, action)).collect();

    if overlapping_actions.iter().all(|action| pattern::covers(&term.text, action)) {
        overlapping_actions.into_iter().map(str::to_owned).collect()
    } else {
        vec![term.text.clone()]
    }
}

/// Reports the actions of a policy that are unused, partly used or of unknown usage.
pub(crate) fn check(policy: &Policy, file: &str, trail: &Trail) -> Vec<Finding> {
    let mut findings = Vec::new();
    for term in allowed_actions(policy) {
        let location = Location { file, pointer: &term.pointer, line: term.line };
        match usage(term, trail) {
            Usage::Used(used) if used[0].eq_ignore_ascii_case(&term.text) => {}
            Usage::Used(used) => {
                let mut finding =
                    location.finding(&rules::UNUSED_ACTION, Status::Warn).with_current(&term.text);
                finding.why =
                    format!("it is only partly used: {} only show {}", trail.summary(), used.join(", "));
                findings.push(finding);
            }
            Usage::Unknown => {
                let reason = "CloudTrail records its use only as data events, or not at all";
                findings.push(location.unknown(&rules::UNUSED_ACTION, reason).with_current(&term.text));
            }
            Usage::Unused => {
                let mut finding =
                    location.finding(&rules::UNUSED_ACTION, Status::Fail).with_current(&term.text);
                finding.why = format!("none of {} shows its use", trail.summary());
                findings.push(finding);
            }
        }
    }

    findings
}

fn allowed_actions(policy: &Policy) -> impl Iterator<Item = &Pattern> {
    let is_identity = policy.is_identity_based();
    let statements = policy
        .statements
        .iter()
        .filter(move |statement| is_identity && statement.is_allow && !statement.actions.is_negated);
    statements.flat_map(|statement| &statement.actions.patterns)
}

/// Returns the policy reduced to used and unrecorded actions, or `None` if nothing can be removed.
pub(crate) fn minimize(policy: &Policy, file: &str, trail: &Trail) -> Option<SmallerPolicy> {
    // The conditional branches of a template cannot be merged into one list.
    if !policy.is_identity_based() || policy.has_branches() {
        return None;
    }

    let mut removed_actions = Vec::new();
    let mut unverified_actions = Vec::new();
    let mut document = Value::from(&policy.document);

    // Actions and statements that a template fills in, and the unknown values of a plan, would be lost.
    let statement_count = document["Statement"].as_array().map_or(1, Vec::len);
    if statement_count != policy.statements.len()
        || allowed_actions(policy).any(|term| term.text.contains("${"))
        || document.to_string().contains("${}")
    {
        return None;
    }

    let mut empty_statement_indexes = Vec::new();
    for (index, statement) in policy.statements.iter().enumerate() {
        if !statement.is_allow || statement.actions.is_negated {
            continue;
        }

        let mut retained_actions = Vec::new();
        for term in &statement.actions.patterns {
            // Of a term, the policy keeps what the events show, and what they cannot show.
            let mut unrecorded = unrecorded_actions(term, trail);
            if let Usage::Used(used) = usage(term, trail) {
                if used[0].eq_ignore_ascii_case(&term.text) {
                    retained_actions.push(term.text.clone());
                    continue;
                }
                let recorded_actions = used
                    .into_iter()
                    .filter(|name| !unrecorded.iter().any(|action| pattern::matches_action(action, name)));
                retained_actions.extend(recorded_actions.collect::<Vec<_>>());
            }

            // The term is removed, or replaced by narrower ones, unless all of it is kept as unrecorded.
            if unrecorded != [term.text.clone()] {
                removed_actions.push(term.text.clone());
            }

            unverified_actions.extend(unrecorded.iter().cloned());
            retained_actions.append(&mut unrecorded);
        }

        retained_actions.sort_unstable();
        retained_actions.dedup();
        if retained_actions.is_empty() {
            empty_statement_indexes.push(index);
        } else if let Some(node) = document.pointer_mut(&statement.pointer[policy.pointer.len()..]) {
            node["Action"] = retained_actions.into();
        }
    }

    if removed_actions.is_empty() {
        return None;
    }

    let is_empty = empty_statement_indexes.len() == policy.statements.len();
    if let Some(Value::Array(statements)) = document.get_mut("Statement") {
        for index in empty_statement_indexes.into_iter().rev() {
            drop(statements.remove(index));
        }
    }

    unverified_actions.sort_unstable();
    unverified_actions.dedup();
    let minimal_policy = if is_empty { None } else { Some(document) };

    Some(SmallerPolicy {
        file: file.to_owned(),
        pointer: policy.pointer.clone(),
        policy: minimal_policy,
        denied: removed_actions,
        unknown: unverified_actions,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn analyze(actions: &Value, used: &[&str]) -> (Vec<String>, Option<SmallerPolicy>) {
        let deny = json!({"Effect": "Deny", "Action": "s3:DeleteBucket", "Resource": "*"});
        let document = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}, deny]});
        let policy = iam::find_policies(&document.to_string()).unwrap().policies.remove(0);
        let mut trail = Trail::default();
        trail.actions.extend(used.iter().map(|name| (name.to_lowercase(), (*name).to_owned())));
        let findings = check(&policy, "f", &trail);
        let summaries = findings
            .into_iter()
            .map(|finding| format!("{:?} {}", finding.status, finding.current.unwrap_or_default()));
        (summaries.collect(), minimize(&policy, "f", &trail))
    }

    #[test]
    fn removes_unused_actions_and_keeps_unrecorded_ones() {
        let (findings, smaller_policy) = analyze(
            &json!(["ec2:RunInstances", "ec2:stopinstances", "s3:GetObject"]),
            &["ec2:StopInstances"],
        );
        assert_eq!(findings, ["Fail ec2:RunInstances", "Unknown s3:GetObject"]);

        let smaller_policy = smaller_policy.unwrap();
        assert_eq!(
            (&*smaller_policy.denied, &*smaller_policy.unknown),
            (&["ec2:RunInstances".to_owned()][..], &["s3:GetObject".to_owned()][..])
        );
        assert_eq!(
            smaller_policy.policy.unwrap()["Statement"][0]["Action"],
            json!(["ec2:stopinstances", "s3:GetObject"])
        );
    }

    #[test]
    fn expands_a_pattern_into_its_used_actions() {
        let (findings, smaller_policy) = analyze(&json!("s3:*"), &["s3:CreateBucket", "s3:GetObject"]);
        assert_eq!(findings, ["Warn s3:*"]);
        let policy = smaller_policy.unwrap().policy.unwrap();
        assert_eq!(
            policy["Statement"][0]["Action"],
            json!(["s3:*MultipartUpload*", "s3:*Object*", "s3:CreateBucket", "s3:ListBucket*"])
        );
        assert_eq!(analyze(&json!("s3:Get*"), &[]).1, None, "a pattern that cannot be split is kept");
    }

    #[test]
    fn removes_a_statement_without_used_actions() {
        let policy = analyze(&json!(["ec2:*"]), &[]).1.unwrap().policy.unwrap();
        assert_eq!(policy["Statement"].as_array().unwrap().len(), 1);
        assert!(analyze(&json!("ec2:RunInstances"), &["ec2:RunInstances"]).1.is_none());
    }

    #[test]
    fn keeps_data_actions_also_of_services_that_it_does_not_know() {
        let actions = json!(["ses:SendEmail", "events:PutEvents", "new:InvokeAgent", "new:DeleteAgent"]);
        assert_eq!(analyze(&actions, &[]).1.unwrap().denied, ["new:DeleteAgent"]);
    }
}
