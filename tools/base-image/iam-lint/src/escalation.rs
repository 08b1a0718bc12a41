//! Finds the privilege escalation paths that the combined permissions of an identity allow.

use records::{Finding, Status};

use crate::evaluation::{PASS_ROLE, Reach};
use crate::identity::{Grant, Identity};
use crate::rules::{self, Location};

/// Actions with which an identity frees itself of its permissions boundary.
const BOUNDARY_ESCALATIONS: [&str; 4] = [
    "iam:DeleteRolePermissionsBoundary",
    "iam:DeleteUserPermissionsBoundary",
    "iam:PutRolePermissionsBoundary",
    "iam:PutUserPermissionsBoundary",
];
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

    fn find_path(&self, actions: &[&str]) -> Option<EscalationPath<'a>> {
        let grants =
            actions.iter().map(|action| self.broadest_grant(action, None)).collect::<Option<Vec<_>>>()?;
        Some(EscalationPath {
            description: actions.join(" + "),
            is_certain: grants.iter().all(|(reach, _)| *reach == Reach::Unlimited),
            grants: grants.into_iter().map(|(_, grant)| grant).collect(),
        })
    }

    fn find_pass_role_path(&self, service: &str, actions: &[&str]) -> Option<EscalationPath<'a>> {
        let EscalationPath { description, mut grants, .. } = self.find_path(actions)?;
        let (reach, grant) = self.broadest_grant(PASS_ROLE, Some(&format!("{service}.amazonaws.com")))?;
        grants.insert(0, grant);
        // The identity creates the instance or function itself, so only the limits on the passed role matter.
        let is_certain = reach == Reach::Unlimited;
        Some(EscalationPath { description: format!("{PASS_ROLE} + {description}"), grants, is_certain })
    }

    /// Finds privilege escalation paths. Paths that use the same statements share one finding.
    pub(crate) fn check_escalation(&self) -> Vec<Finding> {
        if self.has_full_access() {
            return Vec::new();
        }

        let boundary_actions = BOUNDARY_ESCALATIONS.iter().filter(|_| self.boundary.is_some());
        let mut paths: Vec<_> = DIRECT_ESCALATIONS
            .iter()
            .chain(boundary_actions)
            .filter_map(|action| self.find_path(&[action]))
            .collect();
        paths.extend(
            PASS_ROLE_ESCALATIONS
                .iter()
                .filter_map(|(service, actions)| self.find_pass_role_path(service, actions)),
        );

        let existing_resource_paths =
            EXISTING_RESOURCE_ESCALATIONS.iter().filter_map(|actions| self.find_path(actions));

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
            let mut finding = location
                .finding(&rules::ESCALATION, status)
                .with_current(format!("{}{suffix}", path.description));
            if !path.is_certain {
                "it may lead to more rights, depending on the roles it reaches".clone_into(&mut finding.why);
            }

            finding.target.clone_from(&self.name);
            Some(finding)
        };
        groups.into_iter().filter_map(build_finding).collect()
    }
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
        let own_resources = ["role/r".to_owned()];
        let identity =
            Identity { name: "role r".to_owned(), policies, boundary: None, own_resources: &own_resources };
        let findings = identity.check_escalation().into_iter();
        findings
            .map(|finding| format!("{:?} {}", finding.status, finding.current.unwrap_or_default()))
            .collect()
    }

    fn allow(actions: &str, resource: &str) -> String {
        format!(r#"{{"Effect": "Allow", "Action": {actions}, "Resource": "{resource}"}}"#)
    }

    const PASS_ANY_ROLE: &str = r#"{"Effect": "Allow", "Action": "iam:PassRole", "Resource": "*"}"#;

    // salesforce/cloudsplaining#188: each policy alone is harmless.
    #[test]
    fn finds_a_path_across_two_policies_of_one_role() {
        let run_instances = allow(r#""ec2:RunInstances""#, "*");
        assert_eq!(
            (escalation_paths(&[PASS_ANY_ROLE]), escalation_paths(&[&run_instances])),
            (vec![], vec![])
        );

        let combined_paths = escalation_paths(&[PASS_ANY_ROLE, &run_instances]);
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

        let pass_to_ecs = PASS_ANY_ROLE.replace(
            '}',
            r#", "Condition": {"StringEquals": {"iam:PassedToService": "ecs-tasks.amazonaws.com"}}}"#,
        );
        assert!(escalation_paths(&[&pass_to_ecs, &allow(r#""ec2:RunInstances""#, "*")]).is_empty());
    }

    #[test]
    fn path_that_depends_on_existing_roles_is_a_warning() {
        assert_eq!(escalation_paths(&[&allow(r#""ssm:SendCommand""#, "*")]), ["Warn ssm:SendCommand"]);
    }

    fn with_condition(statement: &str, operator: &str, key: &str, value: &str) -> String {
        format!(
            r#"{}, "Condition": {{"{operator}": {{"{key}": "{value}"}}}}}}"#,
            statement.trim_end_matches('}')
        )
    }

    fn statuses(statements: &[&str]) -> Vec<String> {
        escalation_paths(&[&statements.join(",")]).iter().map(|path| path[..4].to_owned()).collect()
    }

    #[test]
    fn changing_ones_own_policies_is_an_escalation() {
        let own_user = "arn:aws:iam::1:user/${aws:username}";
        assert_eq!(
            escalation_paths(&[&allow(r#""iam:*""#, own_user)]),
            ["Fail iam:AttachUserPolicy; iam:PutUserPolicy"]
        );
        let put_policy = |role: &str| {
            statuses(&[&allow(r#""iam:PutRolePolicy""#, &format!("arn:aws:iam::1:role/{role}"))])
        };
        assert_eq!([put_policy("r"), put_policy("other")], [["Fail"], ["Warn"]]);
    }

    #[test]
    fn a_condition_limits_attachments_only_if_it_excludes_administrators() {
        let attach = |policy: &str| {
            let statement = allow(r#""iam:AttachUserPolicy""#, "*");
            statuses(&[&with_condition(
                &statement,
                "ArnLike",
                "iam:PolicyARN",
                &format!("arn:aws:iam::aws:policy/{policy}"),
            )])
        };
        assert_eq!(
            ["ReadOnlyAccess", "*", "AdministratorAccess"].map(attach),
            [["Warn"], ["Fail"], ["Fail"]]
        );
    }

    #[test]
    fn every_statement_that_passes_a_role_counts_in_any_order() {
        let to =
            |service: &str| with_condition(PASS_ANY_ROLE, "StringEquals", "iam:PassedToService", service);
        let to_ec2 = to("ec2.amazonaws.com");
        let to_rds = to("rds.amazonaws.com");
        let run_instances = allow(r#""ec2:RunInstances""#, "*");
        assert_eq!(statuses(&[&to_ec2, &to_rds, &run_instances]), ["Fail"]);
        assert_eq!(statuses(&[&run_instances, &to_rds, &to_ec2]), ["Fail"]);
    }

    #[test]
    fn a_deny_counts_by_its_resources_and_conditions() {
        let deny = |statement: &str| statement.replace("Allow", "Deny");
        let attach = allow(r#""iam:AttachRolePolicy""#, "*");
        let on = |role: &str| deny(&allow(r#""iam:*""#, &format!("arn:aws:iam::1:role/{role}")));
        assert!(statuses(&[&attach, &on("*")]).is_empty());
        assert_eq!(statuses(&[&attach, &on("admin")]), ["Fail"]);
        assert_eq!(statuses(&[&attach, &on("app-*").replace("Resource", "NotResource")]), ["Warn"]);

        let boundary = "arn:aws:iam::1:policy/boundary";
        let without_boundary =
            with_condition(&deny(&attach), "StringNotEquals", "iam:PermissionsBoundary", boundary);
        assert_eq!(statuses(&[&attach, &without_boundary]), ["Warn"]);

        let run_instances = allow(r#""ec2:RunInstances""#, "*");
        let only_to =
            |service| with_condition(&deny(PASS_ANY_ROLE), "StringNotEquals", "iam:PassedToService", service);
        assert!(statuses(&[PASS_ANY_ROLE, &run_instances, &only_to("rds.amazonaws.com")]).is_empty());
        assert_eq!(statuses(&[PASS_ANY_ROLE, &run_instances, &only_to("ec2.amazonaws.com")]), ["Fail"]);
    }
}
