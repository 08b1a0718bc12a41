//! What somebody may do by all policies together, and whether that is a way to more.

use base_image_records::Access;
use iam::{Policy, Statement, pattern};
use records::{Finding, Status};

use crate::rules::{self, At};
use crate::statement::{names_all, narrows};

/// Somebody, or a policy of which nobody knows who has it.
pub(crate) struct Holder<'a> {
    pub(crate) name: String,
    /// Each with its file.
    pub(crate) policies: Vec<(&'a str, &'a Policy)>,
    /// What limits them.
    pub(crate) boundary: Option<&'a Policy>,
}

/// A statement that allows something.
struct Grant<'a> {
    file: &'a str,
    statement: &'a Statement,
}

/// Ways to more rights. The first action of the later ones is iam:PassRole, to the service named.
/// <https://pathfinding.cloud/>
const ALONE: [&str; 13] = [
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
const BY_A_ROLE: [(&str, &[&str]); 31] = [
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
/// Ways that lead to more only if what is there has more: the policies alone cannot tell.
const BY_WHAT_IS_THERE: [&[&str]; 14] = [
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

/// A way, and what it needs.
struct Way<'a> {
    words: String,
    grants: Vec<Grant<'a>>,
    sure: bool,
}

impl<'a> Holder<'a> {
    fn statements(&self) -> impl Iterator<Item = Grant<'a>> {
        let all = self.policies.iter().filter(|(_, policy)| policy.kind != iam::PolicyKind::Trust);
        all.flat_map(|(file, policy)| policy.statements.iter().map(|statement| Grant { file, statement }))
    }

    /// Whether everything may be done, of which [`rules::FULL_ACCESS`] tells.
    fn may_all(&self) -> bool {
        let is_all = |Grant { statement: one, .. }: Grant| {
            one.is_allow
                && !one.actions.is_negated
                && one.actions.matches_all()
                && one.resources.matches_all()
                && one.conditions.is_empty()
        };
        self.boundary.is_none() && self.statements().any(is_all)
    }

    /// The statement that allows an action best, and whether it allows it on more than named resources.
    fn grant(&self, action: &str) -> Option<(Grant<'a>, bool)> {
        let denies = |one: &Statement| {
            !one.is_allow
                && one.actions.matches(action)
                && one.resources.matches_all()
                && one.conditions.is_empty()
        };
        let is_beyond = |limit: &Policy| {
            let mut allows = limit.statements.iter().filter(|one| one.is_allow);
            !allows.any(|one| one.actions.matches(action)) || limit.statements.iter().any(denies)
        };
        if self.statements().any(|one| denies(one.statement)) || self.boundary.is_some_and(is_beyond) {
            return None;
        }
        let allows =
            self.statements().filter(|one| one.statement.is_allow && one.statement.actions.matches(action));
        let broad = allows.filter_map(|grant| Some((is_broad(grant.statement)?, grant)));
        broad.max_by_key(|(broad, _)| *broad).map(|(broad, grant)| (grant, broad))
    }

    fn way(&self, words: &str, actions: &[&str]) -> Option<Way<'a>> {
        let grants = actions.iter().map(|action| self.grant(action)).collect::<Option<Vec<_>>>()?;
        let sure = grants.iter().all(|(_, broad)| *broad);
        Some(Way {
            words: words.to_owned(),
            grants: grants.into_iter().map(|(grant, _)| grant).collect(),
            sure,
        })
    }

    /// Ways by which somebody could give himself more rights, those by the same statements together.
    pub(crate) fn escalation(&self) -> Vec<Finding> {
        if self.may_all() {
            return Vec::new();
        }
        let mut ways: Vec<_> = ALONE.iter().filter_map(|action| self.way(action, &[action])).collect();
        let pass = self.grant("iam:PassRole");
        for (service, actions) in &BY_A_ROLE {
            let Some((Grant { statement, file }, broad)) = &pass else { break };
            if !passes_to(statement, service) {
                continue;
            }
            if let Some(mut way) = self.way(&format!("iam:PassRole + {}", actions.join(" + ")), actions) {
                way.grants.insert(0, Grant { file, statement });
                // A machine or a function is made as it is wanted: the role's own limits count.
                way.sure = *broad;
                ways.push(way);
            }
        }
        let there = BY_WHAT_IS_THERE.iter().filter_map(|actions| self.way(&actions.join(" + "), actions));
        // One role or machine by its name is what was meant.
        ways.extend(there.filter(|way| way.sure).map(|way| Way { sure: false, ..way }));
        self.findings(ways)
    }

    fn findings(&self, ways: Vec<Way<'a>>) -> Vec<Finding> {
        let mut groups: Vec<(Vec<String>, Way)> = Vec::new();
        for way in ways {
            let places =
                way.grants.iter().map(|one| format!("{}#{}", one.file, one.statement.pointer)).collect();
            match groups.iter_mut().find(|(of, group)| *of == places && group.sure == way.sure) {
                Some((_, group)) => group.words = format!("{}; {}", group.words, way.words),
                None => groups.push((places, way)),
            }
        }
        let finding = |(mut places, way): (Vec<String>, Way)| {
            let first = way.grants.first()?;
            let at = At { file: first.file, pointer: &first.statement.pointer, line: first.statement.line };
            let status = if way.sure { Status::Fail } else { Status::Warn };
            places.dedup();
            let by = if places.len() > 1 { format!(" (by {})", places.join(" and ")) } else { String::new() };
            let mut finding = at.found(&rules::ESCALATION, status).with_current(format!("{}{by}", way.words));
            if !way.sure {
                "it may lead to more rights, depending on the roles it reaches".clone_into(&mut finding.why);
            }
            if self.name != finding.target {
                finding.target.clone_from(&self.name);
            }
            Some(finding)
        };
        groups.into_iter().filter_map(finding).collect()
    }

    /// Statements that allow something of what a pattern fits.
    pub(crate) fn access(&self, wanted: &str) -> Vec<Access> {
        let mut all = Vec::new();
        let denies = |one: &Statement| {
            let terms = &one.actions.patterns;
            let covers = terms.iter().any(|term| pattern::covers(&term.text, wanted));
            !one.is_allow
                && !one.actions.is_negated
                && covers
                && one.resources.matches_all()
                && one.conditions.is_empty()
        };
        if self.statements().any(|one| denies(one.statement)) {
            return all;
        }
        for Grant { file, statement } in self.statements().filter(|one| one.statement.is_allow) {
            let actions = &statement.actions;
            let fitting: Vec<_> = if actions.is_negated {
                let excluded = actions.patterns.iter().any(|term| pattern::covers(&term.text, wanted));
                if excluded {
                    Vec::new()
                } else {
                    vec![(format!("* but {}", list(actions)), actions.line, &actions.pointer)]
                }
            } else {
                let terms = actions.patterns.iter().filter(|term| pattern::overlap(&term.text, wanted));
                terms.map(|term| (term.text.clone(), term.line, &term.pointer)).collect()
            };
            let resources: Vec<_> =
                statement.resources.patterns.iter().map(|term| term.text.clone()).collect();
            let resources = if statement.resources.is_negated {
                vec![format!("* but {}", resources.join(", "))]
            } else {
                resources
            };
            all.extend(fitting.into_iter().map(|(action, line, pointer)| Access {
                who: self.name.clone(),
                action,
                resources: resources.clone(),
                conditional: !statement.conditions.is_empty(),
                file: file.to_owned(),
                line,
                pointer: pointer.clone(),
            }));
        }
        all
    }
}

fn list(terms: &iam::PatternList) -> String {
    terms.patterns.iter().map(|term| &*term.text).collect::<Vec<_>>().join(", ")
}

/// Whether a statement allows it on more than resources by their names; none if on nobody but oneself.
fn is_broad(statement: &Statement) -> Option<bool> {
    let resources = &statement.resources;
    if resources.is_negated || resources.patterns.is_empty() {
        return Some(true);
    }
    // Everybody may change his own password and keys.
    let mut others = resources
        .patterns
        .iter()
        .filter(|term| !term.text.to_ascii_lowercase().contains("${aws:username}"))
        .peekable();
    others.peek()?;
    // The action is limited to what has a boundary, a tag, or is one of some policies.
    let keys = ["iam:permissionsboundary", "iam:policyarn"];
    let is_limited = statement
        .conditions
        .iter()
        .any(|one| (keys.contains(&&*one.key) || one.key.contains("resourcetag/")) && narrows(one));
    Some(!is_limited && others.any(|term| names_all(&term.text)))
}

/// Whether a role may be passed to a service, as far as the statement says.
fn passes_to(statement: &Statement, service: &str) -> bool {
    let name = format!("{service}.amazonaws.com");
    let mut to = statement.conditions.iter().filter(|one| one.key == "iam:passedtoservice" && narrows(one));
    to.all(|one| one.values.iter().any(|value| pattern::matches(value, &name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ways(policies: &[&str]) -> Vec<String> {
        let read = |statements: &&str| {
            let text = format!(r#"{{"Version": "2012-10-17", "Statement": [{statements}]}}"#);
            iam::find_policies(&text).unwrap().policies.remove(0)
        };
        let policies: Vec<_> = policies.iter().map(read).collect();
        let policies = ["f", "g"].into_iter().zip(&policies).collect();
        let holder = Holder { name: "role r".to_owned(), policies, boundary: None };
        let told = holder.escalation().into_iter();
        told.map(|one| format!("{:?} {}", one.status, one.current.unwrap_or_default())).collect()
    }

    fn allow(actions: &str, resource: &str) -> String {
        format!(r#"{{"Effect": "Allow", "Action": {actions}, "Resource": "{resource}"}}"#)
    }

    const PASS: &str = r#"{"Effect": "Allow", "Action": "iam:PassRole", "Resource": "*"}"#;

    // salesforce/cloudsplaining#188: each policy alone is harmless.
    #[test]
    fn a_way_over_two_policies_of_one_role_is_found() {
        let run = allow(r#""ec2:RunInstances""#, "*");
        assert_eq!((ways(&[PASS]), ways(&[&run])), (vec![], vec![]));
        let both = ways(&[PASS, &run]);
        assert!(
            both.len() == 1 && both[0].ends_with("+ ec2:RunInstances (by f#/Statement/0 and g#/Statement/0)"),
            "{both:?}"
        );
    }

    // salesforce/cloudsplaining#580, prowler-cloud/prowler#3807 and #2636
    #[test]
    fn what_is_enough_is_told_and_what_is_not_is_not() {
        assert_eq!(ways(&[&allow(r#""iam:AttachRolePolicy""#, "*")]), ["Fail iam:AttachRolePolicy"]);
        assert!(
            ways(&[&allow(r#"["cloudformation:CreateStack", "cloudformation:DescribeStacks"]"#, "*")])
                .is_empty()
        );
        assert!(ways(&[&allow(r#""iam:PassRole""#, "arn:aws:iam::1:role/ecs")]).is_empty());
    }

    // salesforce/cloudsplaining#97: sessions before some time are denied everything, the others nothing.
    #[test]
    fn a_denial_counts_only_if_it_always_does() {
        let attach = allow(r#""iam:Attach*""#, "*");
        let deny = r#"{"Effect": "Deny", "Action": "IAM:*", "Resource": "*"}"#;
        assert!(ways(&[&attach, deny]).is_empty());
        let some = deny.replace(
            '}',
            r#", "Condition": {"DateLessThan": {"aws:TokenIssueTime": "2026-01-01T00:00:00Z"}}}"#,
        );
        assert_eq!(ways(&[&attach, &some]).len(), 1);
    }

    #[test]
    fn ones_own_keys_are_no_way_and_one_service_is_not_another() {
        assert!(
            ways(&[&allow(
                r#"["iam:CreateAccessKey", "iam:UpdateLoginProfile"]"#,
                "arn:aws:iam::*:user/${aws:username}"
            )])
            .is_empty()
        );
        let to = PASS.replace(
            '}',
            r#", "Condition": {"StringEquals": {"iam:PassedToService": "ecs-tasks.amazonaws.com"}}}"#,
        );
        assert!(ways(&[&to, &allow(r#""ec2:RunInstances""#, "*")]).is_empty());
    }

    #[test]
    fn what_depends_on_other_roles_is_a_warning() {
        assert_eq!(ways(&[&allow(r#""ssm:SendCommand""#, "*")]), ["Warn ssm:SendCommand"]);
    }
}
