//! The combined permissions of an identity, and the privilege escalation paths that they allow.

use base_image_records::Access;
use iam::{Policy, Statement, pattern};
use records::{Finding, Status};

use crate::rules::{self, Location};
use crate::statement::{is_restrictive, is_wildcard_resource};

/// A user, group or role, or the unknown owner of a standalone policy.
pub(crate) struct Identity<'a> {
    pub(crate) name: String,
    /// The identity's policies, each with the name of its file.
    pub(crate) policies: Vec<(&'a str, &'a Policy)>,
    /// The permissions boundary.
    pub(crate) boundary: Option<&'a Policy>,
}

/// A policy statement and the name of its file.
struct Grant<'a> {
    file: &'a str,
    statement: &'a Statement,
}

/// Actions that each suffice for privilege escalation. Source: <https://pathfinding.cloud/>
const DIRECT_ESCALATIONS: [&str; 13] = [
    "iam:AddUserToGroup",
    "iam:AttachGroupPolicy",
    "iam:AttachRolePolicy",
    "iam:AttachUserPolicy",
    "iam:CreateAccessKey",
    "iam:CreateLoginProfile",
    "iam:CreatePolicyVersion",
    "iam:PutGroupPolicy",
    "iam:PutRolePolicy",
    "iam:PutUserPolicy",
    "iam:SetDefaultPolicyVersion",
    "iam:UpdateAssumeRolePolicy",
    "iam:UpdateLoginProfile",
];
/// Escalation paths that need `iam:PassRole` to the named service, and the listed actions.
const PASS_ROLE_ESCALATIONS: [(&str, &[&str]); 31] = [
    ("ec2", &["ec2:RunInstances"]),
    ("ec2", &["ec2:RequestSpotInstances"]),
    ("ec2", &["ec2:AssociateIamInstanceProfile"]),
    ("ec2", &["autoscaling:CreateLaunchConfiguration", "autoscaling:CreateAutoScalingGroup"]),
    (
        "ec2",
        &[
            "imagebuilder:CreateInfrastructureConfiguration",
            "imagebuilder:CreateComponent",
            "imagebuilder:CreateImage",
        ],
    ),
    ("tasks.apprunner", &["apprunner:CreateService"]),
    ("lambda", &["lambda:CreateFunction", "lambda:InvokeFunction"]),
    ("lambda", &["lambda:CreateFunction", "lambda:AddPermission"]),
    ("lambda", &["lambda:CreateFunction", "lambda:CreateEventSourceMapping"]),
    ("cloudformation", &["cloudformation:CreateStack"]),
    ("cloudformation", &["cloudformation:UpdateStack"]),
    ("cloudformation", &["cloudformation:CreateChangeSet", "cloudformation:ExecuteChangeSet"]),
    ("cloudformation", &["cloudformation:CreateStackSet", "cloudformation:CreateStackInstances"]),
    ("cloudformation", &["cloudformation:UpdateStackSet"]),
    ("codebuild", &["codebuild:CreateProject", "codebuild:StartBuild"]),
    ("codebuild", &["codebuild:CreateProject", "codebuild:StartBuildBatch"]),
    ("datapipeline", &["datapipeline:CreatePipeline", "datapipeline:PutPipelineDefinition"]),
    ("ecs-tasks", &["ecs:RegisterTaskDefinition", "ecs:RunTask"]),
    ("ecs-tasks", &["ecs:RegisterTaskDefinition", "ecs:StartTask"]),
    ("ecs-tasks", &["ecs:RegisterTaskDefinition", "ecs:CreateService"]),
    ("glue", &["glue:CreateDevEndpoint"]),
    ("glue", &["glue:CreateJob", "glue:StartJobRun"]),
    ("glue", &["glue:CreateJob", "glue:CreateTrigger"]),
    ("glue", &["glue:UpdateJob", "glue:StartJobRun"]),
    ("glue", &["glue:UpdateJob", "glue:CreateTrigger"]),
    ("sagemaker", &["sagemaker:CreateNotebookInstance"]),
    ("sagemaker", &["sagemaker:CreateProcessingJob"]),
    ("sagemaker", &["sagemaker:CreateTrainingJob"]),
    (
        "bedrock-agentcore",
        &["bedrock-agentcore:CreateCodeInterpreter", "bedrock-agentcore:InvokeCodeInterpreter"],
    ),
    ("ssm", &["ssm:StartAutomationExecution"]),
    ("states", &["states:CreateStateMachine", "states:StartExecution"]),
];
/// Paths that escalate only if an existing role or resource has more permissions, which the policies do not
/// show.
const EXISTING_RESOURCE_ESCALATIONS: [&[&str]; 14] = [
    &["bedrock-agentcore:InvokeCodeInterpreter"],
    &["cloudformation:CreateChangeSet", "cloudformation:ExecuteChangeSet"],
    &["ec2:CreateLaunchTemplateVersion", "ec2:ModifyLaunchTemplate"],
    &["ec2:ModifyInstanceAttribute", "ec2:StopInstances", "ec2:StartInstances"],
    &["ec2-instance-connect:SendSSHPublicKey"],
    &["ecs:ExecuteCommand"],
    &["glue:UpdateDevEndpoint"],
    &["lambda:UpdateFunctionCode"],
    &["lambda:UpdateFunctionConfiguration"],
    &["sagemaker:CreateNotebookInstanceLifecycleConfig", "sagemaker:UpdateNotebookInstance"],
    &["sagemaker:CreatePresignedNotebookInstanceUrl"],
    &["ssm:SendCommand"],
    &["ssm:StartSession"],
    &["sts:AssumeRole"],
];

/// A privilege escalation path and the statements that allow it.
struct EscalationPath<'a> {
    description: String,
    grants: Vec<Grant<'a>>,
    is_certain: bool,
}

impl<'a> Identity<'a> {
    fn statements(&self) -> impl Iterator<Item = Grant<'a>> {
        let policies = self.policies.iter().filter(|(_, policy)| policy.kind != iam::PolicyKind::Trust);
        policies
            .flat_map(|(file, policy)| policy.statements.iter().map(|statement| Grant { file, statement }))
    }

    /// Returns whether the identity has full access, which [`rules::FULL_ACCESS`] reports.
    fn has_full_access(&self) -> bool {
        let allows_all = |Grant { statement, .. }: Grant| {
            statement.is_allow
                && !statement.actions.is_negated
                && statement.actions.matches_all()
                && statement.resources.matches_all()
                && statement.conditions.is_empty()
        };
        self.boundary.is_none() && self.statements().any(allows_all)
    }

    /// Returns the broadest statement that allows an action, and whether it covers more than named resources.
    fn broadest_grant(&self, action: &str) -> Option<(Grant<'a>, bool)> {
        let denies = |statement: &Statement| {
            !statement.is_allow
                && statement.actions.matches(action)
                && statement.resources.matches_all()
                && statement.conditions.is_empty()
        };
        let is_outside_boundary = |boundary: &Policy| {
            let mut allows = boundary.statements.iter().filter(|statement| statement.is_allow);
            !allows.any(|statement| statement.actions.matches(action))
                || boundary.statements.iter().any(denies)
        };
        if self.statements().any(|grant| denies(grant.statement))
            || self.boundary.is_some_and(is_outside_boundary)
        {
            return None;
        }
        let allows = self
            .statements()
            .filter(|grant| grant.statement.is_allow && grant.statement.actions.matches(action));
        let grants_with_breadth = allows.filter_map(|grant| Some((is_broad(grant.statement)?, grant)));
        grants_with_breadth
            .max_by_key(|(grants_with_breadth, _)| *grants_with_breadth)
            .map(|(grants_with_breadth, grant)| (grant, grants_with_breadth))
    }

    fn find_path(&self, description: &str, actions: &[&str]) -> Option<EscalationPath<'a>> {
        let grants = actions.iter().map(|action| self.broadest_grant(action)).collect::<Option<Vec<_>>>()?;
        let is_certain = grants.iter().all(|(_, broad)| *broad);
        Some(EscalationPath {
            description: description.to_owned(),
            grants: grants.into_iter().map(|(grant, _)| grant).collect(),
            is_certain,
        })
    }

    /// Finds privilege escalation paths. Paths that use the same statements share one finding.
    pub(crate) fn check_escalation(&self) -> Vec<Finding> {
        if self.has_full_access() {
            return Vec::new();
        }
        let mut paths: Vec<_> =
            DIRECT_ESCALATIONS.iter().filter_map(|action| self.find_path(action, &[action])).collect();
        let pass_role = self.broadest_grant("iam:PassRole");
        for (service, actions) in &PASS_ROLE_ESCALATIONS {
            let Some((Grant { statement, file }, is_broad_grant)) = &pass_role else { break };
            if !can_pass_role_to(statement, service) {
                continue;
            }
            if let Some(mut path) =
                self.find_path(&format!("iam:PassRole + {}", actions.join(" + ")), actions)
            {
                path.grants.insert(0, Grant { file, statement });
                // The identity creates the instance or function itself, so only the limits on the passed role
                // matter.
                path.is_certain = *is_broad_grant;
                paths.push(path);
            }
        }
        let existing_resource_paths = EXISTING_RESOURCE_ESCALATIONS
            .iter()
            .filter_map(|actions| self.find_path(&actions.join(" + "), actions));
        // Access to one named role or instance is taken to be intended.
        paths.extend(
            existing_resource_paths
                .filter(|path| path.is_certain)
                .map(|path| EscalationPath { is_certain: false, ..path }),
        );
        self.findings(paths)
    }

    fn findings(&self, paths: Vec<EscalationPath<'a>>) -> Vec<Finding> {
        let mut groups: Vec<(Vec<String>, EscalationPath)> = Vec::new();
        for path in paths {
            let locations = path
                .grants
                .iter()
                .map(|grant| format!("{}#{}", grant.file, grant.statement.pointer))
                .collect();
            match groups.iter_mut().find(|(group_locations, group)| {
                *group_locations == locations && group.is_certain == path.is_certain
            }) {
                Some((_, group)) => {
                    group.description = format!("{}; {}", group.description, path.description);
                }
                None => groups.push((locations, path)),
            }
        }
        let build_finding = |(mut locations, path): (Vec<String>, EscalationPath)| {
            let first_grant = path.grants.first()?;
            let location = Location {
                file: first_grant.file,
                pointer: &first_grant.statement.pointer,
                line: first_grant.statement.line,
            };
            let status = if path.is_certain { Status::Fail } else { Status::Warn };
            locations.dedup();
            let suffix = if locations.len() > 1 {
                format!(" (by {})", locations.join(" and "))
            } else {
                String::new()
            };
            let mut build_finding = location
                .finding(&rules::ESCALATION, status)
                .with_current(format!("{}{suffix}", path.description));
            if !path.is_certain {
                "it may lead to more rights, depending on the roles it reaches"
                    .clone_into(&mut build_finding.why);
            }
            if self.name != build_finding.target {
                build_finding.target.clone_from(&self.name);
            }
            Some(build_finding)
        };
        groups.into_iter().filter_map(build_finding).collect()
    }

    /// Lists the statements that allow any action matching the pattern `query`.
    pub(crate) fn access(&self, query: &str) -> Vec<Access> {
        let mut records = Vec::new();
        let denies = |statement: &Statement| {
            let terms = &statement.actions.patterns;
            let covers_query = terms.iter().any(|term| pattern::covers(&term.text, query));
            !statement.is_allow
                && !statement.actions.is_negated
                && covers_query
                && statement.resources.matches_all()
                && statement.conditions.is_empty()
        };
        if self.statements().any(|grant| denies(grant.statement)) {
            return records;
        }
        for Grant { file, statement } in self.statements().filter(|grant| grant.statement.is_allow) {
            let actions = &statement.actions;
            let matching_actions: Vec<_> = if actions.is_negated {
                let is_excluded = actions.patterns.iter().any(|term| pattern::covers(&term.text, query));
                if is_excluded {
                    Vec::new()
                } else {
                    vec![(format!("* but {}", join_terms(actions)), actions.line, &actions.pointer)]
                }
            } else {
                let terms = actions.patterns.iter().filter(|term| pattern::overlaps(&term.text, query));
                terms.map(|term| (term.text.clone(), term.line, &term.pointer)).collect()
            };
            let resources: Vec<_> =
                statement.resources.patterns.iter().map(|term| term.text.clone()).collect();
            let resources = if statement.resources.is_negated {
                vec![format!("* but {}", resources.join(", "))]
            } else {
                resources
            };
            records.extend(matching_actions.into_iter().map(|(action, line, pointer)| Access {
                who: self.name.clone(),
                action,
                resources: resources.clone(),
                conditional: !statement.conditions.is_empty(),
                file: file.to_owned(),
                line,
                pointer: pointer.clone(),
            }));
        }
        records
    }
}

fn join_terms(terms: &iam::PatternList) -> String {
    terms.patterns.iter().map(|term| &*term.text).collect::<Vec<_>>().join(", ")
}

/// Returns whether a statement covers more than named resources, or `None` if it covers only the caller's own
/// user.
fn is_broad(statement: &Statement) -> Option<bool> {
    let resources = &statement.resources;
    if resources.is_negated || resources.patterns.is_empty() {
        return Some(true);
    }
    // Users may always change their own password and keys.
    let mut other_resources = resources
        .patterns
        .iter()
        .filter(|term| !term.text.to_ascii_lowercase().contains("${aws:username}"))
        .peekable();
    other_resources.peek()?;
    // These conditions limit the action by permissions boundary, policy ARN or resource tag.
    let limiting_keys = ["iam:permissionsboundary", "iam:policyarn"];
    let is_limited = statement.conditions.iter().any(|condition| {
        (limiting_keys.contains(&&*condition.key) || condition.key.contains("resourcetag/"))
            && is_restrictive(condition)
    });
    Some(!is_limited && other_resources.any(|term| is_wildcard_resource(&term.text)))
}

/// Returns whether the statement's conditions allow passing a role to `service`.
fn can_pass_role_to(statement: &Statement, service: &str) -> bool {
    let service_principal = format!("{service}.amazonaws.com");
    let mut conditions = statement
        .conditions
        .iter()
        .filter(|condition| condition.key == "iam:passedtoservice" && is_restrictive(condition));
    conditions
        .all(|condition| condition.values.iter().any(|value| pattern::matches(value, &service_principal)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn escalation_paths(policies: &[&str]) -> Vec<String> {
        let parse = |statements: &&str| {
            let policy_json = format!(r#"{{"Version": "2012-10-17", "Statement": [{statements}]}}"#);
            iam::find_policies(&policy_json).unwrap().policies.remove(0)
        };
        let policies: Vec<_> = policies.iter().map(parse).collect();
        let policies = ["f", "g"].into_iter().zip(&policies).collect();
        let identity = Identity { name: "role r".to_owned(), policies, boundary: None };
        let findings = identity.check_escalation().into_iter();
        findings
            .map(|finding| format!("{:?} {}", finding.status, finding.current.unwrap_or_default()))
            .collect()
    }

    fn allow(actions: &str, resource: &str) -> String {
        format!(r#"{{"Effect": "Allow", "Action": {actions}, "Resource": "{resource}"}}"#)
    }

    const PASS_ROLE: &str = r#"{"Effect": "Allow", "Action": "iam:PassRole", "Resource": "*"}"#;

    // salesforce/cloudsplaining#188: each policy alone is harmless.
    #[test]
    fn finds_a_path_across_two_policies_of_one_role() {
        let run_instances = allow(r#""ec2:RunInstances""#, "*");
        assert_eq!((escalation_paths(&[PASS_ROLE]), escalation_paths(&[&run_instances])), (vec![], vec![]));
        let combined_paths = escalation_paths(&[PASS_ROLE, &run_instances]);
        assert!(
            combined_paths.len() == 1
                && combined_paths[0].ends_with("+ ec2:RunInstances (by f#/Statement/0 and g#/Statement/0)"),
            "{combined_paths:?}"
        );
    }

    // salesforce/cloudsplaining#580, prowler-cloud/prowler#3807 and #2636
    #[test]
    fn reports_only_complete_escalation_paths() {
        assert_eq!(
            escalation_paths(&[&allow(r#""iam:AttachRolePolicy""#, "*")]),
            ["Fail iam:AttachRolePolicy"]
        );
        assert!(
            escalation_paths(&[&allow(
                r#"["cloudformation:CreateStack", "cloudformation:DescribeStacks"]"#,
                "*"
            )])
            .is_empty()
        );
        assert!(escalation_paths(&[&allow(r#""iam:PassRole""#, "arn:aws:iam::1:role/ecs")]).is_empty());
    }

    // salesforce/cloudsplaining#97: a conditional deny affects only sessions issued before some time.
    #[test]
    fn only_an_unconditional_deny_blocks_a_path() {
        let attach_statement = allow(r#""iam:Attach*""#, "*");
        let deny = r#"{"Effect": "Deny", "Action": "IAM:*", "Resource": "*"}"#;
        assert!(escalation_paths(&[&attach_statement, deny]).is_empty());
        let conditional_deny = deny.replace(
            '}',
            r#", "Condition": {"DateLessThan": {"aws:TokenIssueTime": "2026-01-01T00:00:00Z"}}}"#,
        );
        assert_eq!(escalation_paths(&[&attach_statement, &conditional_deny]).len(), 1);
    }

    #[test]
    fn own_credentials_and_other_services_are_not_escalation_paths() {
        assert!(
            escalation_paths(&[&allow(
                r#"["iam:CreateAccessKey", "iam:UpdateLoginProfile"]"#,
                "arn:aws:iam::*:user/${aws:username}"
            )])
            .is_empty()
        );
        let pass_to_ecs = PASS_ROLE.replace(
            '}',
            r#", "Condition": {"StringEquals": {"iam:PassedToService": "ecs-tasks.amazonaws.com"}}}"#,
        );
        assert!(escalation_paths(&[&pass_to_ecs, &allow(r#""ec2:RunInstances""#, "*")]).is_empty());
    }

    #[test]
    fn path_that_depends_on_existing_roles_is_a_warning() {
        assert_eq!(escalation_paths(&[&allow(r#""ssm:SendCommand""#, "*")]), ["Warn ssm:SendCommand"]);
    }
}
