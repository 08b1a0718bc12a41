//! Finds excessive rights in AWS IAM policies.
//!
//! It reads policy documents, output of `aws iam get-policy-version`, `get-role` or
//! `get-account-authorization-details`, `CloudFormation` and SAM templates, and Terraform states and plans, in
//! JSON or YAML. It needs no access to AWS.
//!
//! To check one policy:
//!
//! ```console
//! $ cat deploy-policy.json
//! {"Version": "2012-10-17", "Statement": [
//!   {"Effect": "Allow", "Action": "ec2:RunInstances", "Resource": "arn:aws:ec2:*:*:*"},
//!   {"Effect": "Allow", "Action": "iam:PassRole", "Resource": "*"}]}
//! $ iam-lint deploy-policy.json >found || echo "status $?"
//! iam-lint: escalation: deploy-policy.json: it allows privilege escalation
//! iam-lint: pass-role: deploy-policy.json: passing a role to a service gives access to everything the role allows
//! iam-lint: failed: 2 problems
//! status 1
//! $ grep -o '"check":"[^"]*"\|"line":[0-9]*' found | paste -d' ' - -
//! "check":"escalation" "line":3
//! "check":"pass-role" "line":3
//! ```
//!
//! # Combined rights
//! Rights add up: one policy may allow starting a machine, and another giving it any role. So check all
//! policies of a role together, or the whole account:
//!
//! ```sh
//! $ iam-lint --one-role trust.json deploy-policy.json logs.json
//! $ aws iam get-account-authorization-details >account.json
//! $ iam-lint account.json
//! $ iam-lint account.json --who-can 'imagebuilder:*' | jq -r .who | sort -u
//! ```
//!
//! The order of statements does not matter. A Deny or a permissions boundary counts where it is sure to apply.
//! A condition counts only if its values keep strangers out: `0.0.0.0/0`, `arn:aws:iam::*:role/reader`,
//! `repo:*/*:ref:refs/heads/main` and `iam:PolicyARN` with `AdministratorAccess` do not.
//!
//! # Templates and plans
//! The policies of each role, user and group are checked together. Both branches of `Fn::If` count. Of a plan,
//! only the result counts, not what it replaces:
//!
//! ```sh
//! $ iam-lint stack.yaml
//! $ terraform plan -out plan && terraform show -json plan | iam-lint -
//! ```
//!
//! The policies of VPC endpoints and organizations grant nothing, so only their syntax is checked.
//!
//! Parameters, and values that are known only after the apply, are taken to name one resource. A policy that is
//! unknown as a whole is `not-read`; an `aws_iam_policy_document` can be read where `jsonencode` cannot.
//!
//! In a folder, files named `*.json`, `*.yaml`, `*.yml`, `*.template`, `*.cfn`, `*.policy` or `*.tfstate`, or
//! without an extension, are read. Every file that is left out is named. Terraform sources and other templates
//! with policies are `not-read`, unless a plan or state is checked with them.
//!
//! # Least privilege
//! `--cloudtrail` reads `CloudTrail` events and reports unused actions. To get a smaller policy, add
//! `--minimal`:
//!
//! ```sh
//! $ iam-lint deploy-policy.json --cloudtrail AWSLogs --principal deploy --minimal | jq 'select(.record == "smaller-policy").policy' >smaller.json
//! ```
//!
//! Most reads and writes of data are recorded only if the trail logs data events, and `iam:PassRole` never
//! is. Such actions are `unknown`, and the smaller policy keeps them. It also keeps what a recorded
//! call needs without an event of its own, such as `ec2:CreateTags` for a machine that starts with tags.
//!
//! # Checks
//! - `malformed`: AWS would reject the policy, or read it differently
//! - `full-access`, `action-star`, `resource-star`, `not-action`, `not-resource`: the policy allows more than
//!   intended. Actions that only work with `*` are fine; `--actions` recognizes all of them
//! - `pass-role`: any role can be passed to any service; a warning if the role is named
//! - `escalation`: someone can extend their own rights, also by policies on their own user or role
//! - `public`, `confused-deputy`, `external-id`, `federated-subject`: a condition for access from outside is
//!   missing, or matches every caller
//! - `size`: the policy is too long for AWS
//! - `unknown-action`: no such action (needs `--actions`)
//! - `unused`: no event shows the action (needs `--cloudtrail`)
//! - `not-read`: a policy cannot be read, or is attached but not in the file; in a template, plan or state,
//!   the latter is a warning
//!
//! # Exit status
//! 0 no problems found; 1 findings, or something could not be checked, or with `--who-can`, no policy has the
//! right; 2 invalid argument or file.

// `input` turns each file into an `InputFile`. `statement` checks single statements, `escalation` checks the
// combined policies of an `identity`, and `usage` compares them with the `CloudTrail` events of `trail`.
// `evaluation`, `condition` and `federation` decide what a statement really allows. `rules` defines the checks,
// and `catalogue` and `dependent` know the AWS actions.
mod catalogue;
mod condition;
mod dependent;
mod escalation;
mod evaluation;
mod federation;
mod identity;
mod input;
mod rules;
mod statement;
mod trail;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;

use ci_options::gate::{JunitArgs, TestCase};
use clap::{Parser, ValueEnum};
use cli::{Answer, Input, Out};
use iam::{PolicyFile, PolicyKind, Statement};
use records::{Finding, Status};

use crate::catalogue::Catalogue;
use crate::identity::Identity;
use crate::input::{InputFile, Inputs};
use crate::rules::Location;
use crate::trail::Trail;

#[derive(Parser)]
struct Args {
    /// Policies: files, folders, or patterns such as 'iam/**/*.json'; `-` is standard input
    #[arg(value_name = "POLICY", required = true)]
    policies: Vec<String>,
    /// Treat all policies as those of one role
    #[arg(long)]
    one_role: bool,
    /// Kind of policies that do not name it themselves
    #[arg(long, value_name = "KIND", default_value = "managed")]
    kind: PolicyKindArg,
    /// List who may do this, such as 'imagebuilder:*', instead of findings
    #[arg(long, value_name = "ACTION")]
    who_can: Option<String>,
    /// `CloudTrail` events, as files or folders, to find unused actions
    #[arg(long, value_name = "EVENTS")]
    cloudtrail: Vec<PathBuf>,
    /// Use only events of this role or user, by name or ARN
    #[arg(long, value_name = "NAME", requires = "cloudtrail")]
    principal: Option<String>,
    /// Print smaller policies that allow only the used actions
    #[arg(long, requires = "cloudtrail")]
    minimal: bool,
    /// List of all actions: AWS service reference, or Parliament's `iam_definition.json`
    #[arg(long, value_name = "FILE")]
    actions: Vec<Input>,
    /// Skip this check; may be repeated
    #[arg(long, value_name = "CHECK", value_parser = rules::CHECKS)]
    skip: Vec<String>,
    #[command(flatten)]
    junit: JunitArgs,
}

#[derive(Clone, Copy, ValueEnum)]
enum PolicyKindArg {
    /// Managed policy
    Managed,
    /// Inline policy of a user
    User,
    /// Inline policy of a group
    Group,
    /// Inline policy of a role
    Role,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.junit.report("iam-lint", |cases| gate(args, cases, out))
}

fn gate(args: &Args, cases: &mut Vec<TestCase>, out: &mut Out) -> cli::Result {
    let catalogue = Catalogue::read(&args.actions)?;
    let mut trail = None;
    if !args.cloudtrail.is_empty() {
        trail = Some(Trail::read(&args.cloudtrail, args.principal.as_deref(), &catalogue)?);
    }

    let Inputs { files: mut sources, mut findings, errors, .. } = Inputs::read(&args.policies)?;
    for source in &mut sources {
        args.kind.apply_to(&mut source.policy_file);
    }
    findings.extend(sources.iter().flat_map(check_completeness));

    let identities = identities(&sources, args.one_role);
    if let Some(action) = &args.who_can {
        let is_allowed = print_access(&identities, action, out)?;
        findings.retain(|finding| !args.skip.contains(&finding.check));
        findings.iter().for_each(warn_of_finding);
        return conclude(Answer::from(is_allowed), is_allowed, errors);
    }

    // A Deny in one policy of a role applies to all others.
    let shared_denies = if args.one_role { identities[0].denies() } else { Vec::new() };
    for source in &sources {
        findings.extend(check_policies(source, &shared_denies, trail.as_ref(), &catalogue));
        findings.extend(check_sizes(source));
    }
    findings.extend(identities.iter().flat_map(Identity::check_escalation));

    findings.retain(|finding| !args.skip.contains(&finding.check));
    findings.sort_by(|a, b| (&a.file, a.line, &a.check).cmp(&(&b.file, b.line, &b.check)));
    cases.extend(findings.iter().map(TestCase::from));
    let answer = out.emit_findings(&findings)?;

    if args.minimal
        && let Some(trail) = &trail
    {
        print_smaller_policies(&sources, trail, out)?;
    }

    conclude(answer, answer == Answer::No, errors)
}

/// Prints who may perform an action. Returns whether anyone may.
fn print_access(identities: &[Identity], action: &str, out: &mut Out) -> cli::Result<bool> {
    let records: Vec<_> = identities.iter().flat_map(|identity| identity.access(action)).collect();
    for record in &records {
        out.emit(record)?;
    }
    Ok(!records.is_empty())
}

fn warn_of_finding(finding: &Finding) {
    let detail = finding.current.as_ref().map_or_default(|current| format!(" ({current})"));
    cli::warn(format!("{}: {}{detail}", finding.target, finding.why));
}

fn print_smaller_policies(sources: &[InputFile], trail: &Trail, out: &mut Out) -> cli::Result<()> {
    for InputFile { name, policy_file } in sources {
        for policy in &policy_file.policies {
            if let Some(smaller) = usage::minimize(policy, name, trail) {
                out.emit(&smaller)?;
            }
        }
    }
    Ok(())
}

/// Logs the errors of unreadable files. The last one is returned instead of the answer, unless `is_final` says
/// that those files could not have changed the answer.
fn conclude(answer: Answer, is_final: bool, mut errors: Vec<cli::Error>) -> cli::Result {
    let last_error = if is_final { None } else { errors.pop() };
    for error in &errors {
        cli::warn(error.to_string());
    }

    match last_error {
        Some(error) => Err(error),
        None => Ok(answer),
    }
}

impl PolicyKindArg {
    fn apply_to(self, policy_file: &mut PolicyFile) {
        let kind = match self {
            Self::Managed => return,
            Self::User => PolicyKind::User,
            Self::Group => PolicyKind::Group,
            Self::Role => PolicyKind::Role,
        };

        // An account or a template names the kind of each policy.
        if policy_file.account.is_some() {
            return;
        }
        for policy in &mut policy_file.policies {
            if policy.kind == PolicyKind::Managed {
                policy.kind = kind;
            }
        }
    }
}

/// Groups policies by identity: the users, groups and roles of an account or template, and one identity per
/// standalone policy.
fn identities(sources: &[InputFile], one_role: bool) -> Vec<Identity<'_>> {
    let identities = sources.iter().flat_map(identities_of_file);
    if !one_role {
        return identities.collect();
    }

    let policies = identities.flat_map(|identity| identity.policies).collect();
    vec![Identity { name: "the role".to_owned(), policies, boundary: None, own_resources: &[] }]
}

fn identities_of_file(InputFile { name, policy_file }: &InputFile) -> Vec<Identity<'_>> {
    let policies = &policy_file.policies;
    let mut identities = Vec::new();
    let mut attached_indexes = BTreeSet::new();
    for entity in policy_file.account.iter().flat_map(|account| &account.identities) {
        let boundary_index = entity.boundary.flatten();
        attached_indexes.extend(entity.policies.iter().copied().chain(boundary_index));
        identities.push(Identity {
            name: entity.name.clone(),
            policies: entity.policies.iter().map(|index| (name.as_str(), &policies[*index])).collect(),
            boundary: boundary_index.map(|index| &policies[index]),
            own_resources: &entity.own_resources,
        });
    }

    // In a complete account, a policy that is not attached grants nothing.
    if policy_file.account.as_ref().is_some_and(|account| !account.is_partial) {
        return identities;
    }

    for (index, policy) in policies.iter().enumerate() {
        if policy.is_identity_based() && !attached_indexes.contains(&index) {
            identities.push(Identity {
                name: Location { file: name, pointer: &policy.pointer, line: policy.line }.target(),
                policies: vec![(name, policy)],
                boundary: None,
                own_resources: &[],
            });
        }
    }
    identities
}

fn check_policies(
    InputFile { name, policy_file }: &InputFile,
    shared_denies: &[&Statement],
    trail: Option<&Trail>,
    catalogue: &Catalogue,
) -> Vec<Finding> {
    let mut identities = policy_file.account.iter().flat_map(|account| &account.identities);
    let account_id = identities.find_map(|identity| identity.arn.split(':').nth(4));

    let mut findings = Vec::new();
    for policy in &policy_file.policies {
        findings.extend(statement::check(policy, name, account_id, shared_denies, catalogue));
        if let Some(trail) = trail {
            findings.extend(usage::check(policy, name, trail));
        }
    }
    findings
}

/// Reports the policies that are too long. The limit applies to the sum of an identity's inline policies.
fn check_sizes(InputFile { name, policy_file }: &InputFile) -> Vec<Finding> {
    // For each owner and kind, the first policy and the size of all.
    let mut totals = BTreeMap::new();
    for policy in policy_file.policies.iter().filter(|policy| !policy.is_aws_managed) {
        let owner = match policy.pointer.split_once("PolicyList/") {
            Some((owner, _)) => owner,
            None => &policy.pointer,
        };
        let (_, size) = totals.entry((owner, policy.kind)).or_insert((policy, 0));
        *size += policy.character_count();
    }

    let mut findings = Vec::new();
    for (policy, size) in totals.into_values() {
        if let Some(limit) = rules::size_limit(policy.kind)
            && size > limit
        {
            let location = Location { file: name, pointer: &policy.pointer, line: policy.line };
            let finding = location
                .finding(&rules::POLICY_SIZE, Status::Fail)
                .with_current(format!("{size} characters"))
                .with_expected(format!("at most {limit}"));
            findings.push(finding);
        }
    }
    findings
}

/// Reports the policies that a file refers to, but whose content it does not have.
fn check_completeness(InputFile { name, policy_file }: &InputFile) -> Vec<Finding> {
    let mut findings = Vec::new();
    for policy in &policy_file.unreadable_policies {
        let location = Location { file: name, pointer: &policy.pointer, line: policy.line };
        findings.push(location.unknown(&rules::UNREADABLE_POLICY, &policy.message));
    }

    let Some(account) = &policy_file.account else { return findings };
    for identity in &account.identities {
        for policy in &identity.missing_policies {
            // A template cannot include the policies that it only attaches.
            let missing_status = if account.is_partial { Status::Warn } else { Status::Unknown };
            let (rule, status) = match policy.arn.split_once(":aws:policy/") {
                Some((_, "AdministratorAccess")) => (&rules::FULL_ACCESS, Status::Fail),
                Some((_, "IAMFullAccess")) => (&rules::ESCALATION, Status::Fail),
                _ => (&rules::MISSING_ATTACHED_POLICY, missing_status),
            };

            let finding = Location { file: name, pointer: "", line: policy.line }.finding(rule, status);
            findings.push(Finding { target: identity.name.clone(), ..finding.with_current(&policy.arn) });
        }
    }

    findings
}
