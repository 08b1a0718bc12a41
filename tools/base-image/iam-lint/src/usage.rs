//! What of a policy was used, and the policy that allows no more.

use base_image_records::SmallerPolicy;
use iam::{Pattern, Policy, pattern};
use records::{Finding, Status};
use serde_json::Value;

use crate::is_of_who_has_it;
use crate::rules::{self, At};
use crate::trail::Trail;

/// What `CloudTrail` does not record, or only where somebody switched its data events on.
/// <https://docs.aws.amazon.com/awscloudtrail/latest/userguide/logging-data-events-with-cloudtrail.html>
const UNRECORDED: [&str; 44] = [
    "aoss:APIAccessAll",
    "appsync:GraphQL",
    "aps:*",
    "bedrock:Invoke*",
    "cassandra:*",
    "cloudwatch:GetMetric*",
    "cloudwatch:ListMetrics",
    "cloudwatch:PutMetricData",
    "codecommit:Git*",
    "dynamodb:*Item*",
    "dynamodb:GetRecords",
    "dynamodb:GetShardIterator",
    "dynamodb:PartiQL*",
    "dynamodb:Query",
    "dynamodb:Scan",
    "ebs:*",
    "ec2messages:*",
    "elasticfilesystem:Client*",
    "es:ESHttp*",
    "execute-api:*",
    "firehose:PutRecord*",
    "iam:PassRole",
    "iot:Connect",
    "iot:Publish",
    "iot:Receive",
    "iot:Subscribe",
    "kafka-cluster:*",
    "kinesis:*Record*",
    "kinesis:GetShardIterator",
    "kinesis:SubscribeToShard",
    "lambda:Invoke*",
    "logs:FilterLogEvents",
    "logs:GetLogEvents",
    "logs:PutLogEvents",
    "neptune-db:*",
    "rds-db:*",
    "s3:*MultipartUpload*",
    "s3:*Object*",
    "s3:ListBucket*",
    "sagemaker:InvokeEndpoint*",
    "sns:Publish*",
    "sqs:*Message*",
    "ssmmessages:*",
    "xray:*",
];

/// How an action of a policy was used.
enum Use {
    /// It was; of a pattern, these were.
    Used(Vec<String>),
    /// Nobody can know.
    Unknown,
    Not,
}

fn usage(term: &Pattern, trail: &Trail) -> Use {
    let is_pattern = term.text.contains(['*', '?']);
    let used: Vec<_> = if is_pattern {
        let all = trail.actions.iter().filter(|(name, _)| pattern::matches_action(&term.text, name));
        all.map(|(_, name)| name.clone()).collect()
    } else {
        trail.actions.get(&term.text.to_ascii_lowercase()).cloned().into_iter().collect()
    };
    match used.is_empty() {
        false => Use::Used(used),
        true if unrecorded(term).is_empty() => Use::Not,
        true => Use::Unknown,
    }
}

/// What of a pattern events may not tell of: all of it where it cannot be taken apart.
fn unrecorded(term: &Pattern) -> Vec<String> {
    let all: Vec<_> = UNRECORDED.into_iter().filter(|one| pattern::overlap(&term.text, one)).collect();
    if all.iter().all(|one| pattern::covers(&term.text, one)) {
        all.into_iter().map(str::to_owned).collect()
    } else {
        vec![term.text.clone()]
    }
}

/// What of the policy was never used, and what nobody can know.
pub(crate) fn judge(policy: &Policy, file: &str, trail: &Trail) -> Vec<Finding> {
    let mut findings = Vec::new();
    for term in terms(policy) {
        let at = At { file, pointer: &term.pointer, line: term.line };
        match usage(term, trail) {
            Use::Used(used) if used[0].eq_ignore_ascii_case(&term.text) => {}
            Use::Used(used) => {
                let mut finding = at.found(&rules::UNUSED, Status::Warn).with_current(&term.text);
                finding.why =
                    format!("it is only partly used: {} only show {}", trail.span(), used.join(", "));
                findings.push(finding);
            }
            Use::Unknown => {
                let why = "CloudTrail records its use only as data events, or not at all";
                findings.push(at.unknown(&rules::UNUSED, why).with_current(&term.text));
            }
            Use::Not => {
                let mut finding = at.found(&rules::UNUSED, Status::Fail).with_current(&term.text);
                finding.why = format!("none of {} shows its use", trail.span());
                findings.push(finding);
            }
        }
    }
    findings
}

fn terms(policy: &Policy) -> impl Iterator<Item = &Pattern> {
    let ours = is_of_who_has_it(policy);
    let statements =
        policy.statements.iter().filter(move |one| ours && one.is_allow && !one.actions.is_negated);
    statements.flat_map(|one| &one.actions.patterns)
}

/// The policy that allows what was used, and what nobody can know; none if that is all it allows.
pub(crate) fn smaller(policy: &Policy, file: &str, trail: &Trail) -> Option<SmallerPolicy> {
    // The branches of a template cannot be written as one list.
    if !is_of_who_has_it(policy) || policy.has_branches() {
        return None;
    }
    let (mut denied, mut unknown) = (Vec::new(), Vec::new());
    let mut document = Value::from(&policy.document);
    let mut emptied = Vec::new();
    for (at, statement) in policy.statements.iter().enumerate() {
        if !statement.is_allow || statement.actions.is_negated {
            continue;
        }
        let mut kept = Vec::new();
        for term in &statement.actions.patterns {
            let mut left = unrecorded(term);
            if let Use::Used(used) = usage(term, trail) {
                if used[0].eq_ignore_ascii_case(&term.text) {
                    kept.push(term.text.clone());
                    continue;
                }
                let new = used
                    .into_iter()
                    .filter(|name| !left.iter().any(|one| pattern::matches_action(one, name)));
                kept.extend(new.collect::<Vec<_>>());
            }
            if left != [term.text.clone()] {
                denied.push(term.text.clone());
            }
            unknown.extend(left.iter().cloned());
            kept.append(&mut left);
        }
        kept.sort_unstable();
        kept.dedup();
        if kept.is_empty() {
            emptied.push(at);
        } else if let Some(place) = document.pointer_mut(&statement.pointer[policy.pointer.len()..]) {
            place["Action"] = kept.into();
        }
    }
    if denied.is_empty() {
        return None;
    }
    let is_empty = emptied.len() == policy.statements.len();
    if let Some(Value::Array(statements)) = document.get_mut("Statement") {
        emptied.into_iter().rev().for_each(|at| drop(statements.remove(at)));
    }
    unknown.sort_unstable();
    unknown.dedup();
    let policy_now = (!is_empty).then_some(document);
    Some(SmallerPolicy {
        file: file.to_owned(),
        pointer: policy.pointer.clone(),
        policy: policy_now,
        denied,
        unknown,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn made(actions: &Value, used: &[&str]) -> (Vec<String>, Option<SmallerPolicy>) {
        let deny = json!({"Effect": "Deny", "Action": "s3:DeleteBucket", "Resource": "*"});
        let document = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}, deny]});
        let policy = iam::find_policies(&document.to_string()).unwrap().policies.remove(0);
        let mut trail = Trail::default();
        trail.actions.extend(used.iter().map(|name| (name.to_lowercase(), (*name).to_owned())));
        let findings = judge(&policy, "f", &trail);
        let told =
            findings.into_iter().map(|one| format!("{:?} {}", one.status, one.current.unwrap_or_default()));
        (told.collect(), smaller(&policy, "f", &trail))
    }

    #[test]
    fn what_was_never_used_goes_and_what_nobody_knows_stays() {
        let (told, smaller) =
            made(&json!(["ec2:RunInstances", "ec2:stopinstances", "s3:GetObject"]), &["ec2:StopInstances"]);
        assert_eq!(told, ["Fail ec2:RunInstances", "Unknown s3:GetObject"]);
        let smaller = smaller.unwrap();
        assert_eq!(
            (&*smaller.denied, &*smaller.unknown),
            (&["ec2:RunInstances".to_owned()][..], &["s3:GetObject".to_owned()][..])
        );
        assert_eq!(
            smaller.policy.unwrap()["Statement"][0]["Action"],
            json!(["ec2:stopinstances", "s3:GetObject"])
        );
    }

    #[test]
    fn a_pattern_becomes_what_was_used_of_it() {
        let (told, smaller) = made(&json!("s3:*"), &["s3:CreateBucket", "s3:GetObject"]);
        assert_eq!(told, ["Warn s3:*"]);
        let policy = smaller.unwrap().policy.unwrap();
        assert_eq!(
            policy["Statement"][0]["Action"],
            json!(["s3:*MultipartUpload*", "s3:*Object*", "s3:CreateBucket", "s3:ListBucket*"])
        );
        assert_eq!(made(&json!("s3:Get*"), &[]).1, None, "what cannot be taken apart stays whole");
    }

    #[test]
    fn a_statement_without_use_is_gone() {
        let policy = made(&json!(["ec2:*"]), &[]).1.unwrap().policy.unwrap();
        assert_eq!(policy["Statement"].as_array().unwrap().len(), 1);
        assert!(made(&json!("ec2:RunInstances"), &["ec2:RunInstances"]).1.is_none());
    }
}
