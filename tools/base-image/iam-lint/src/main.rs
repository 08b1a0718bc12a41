//! Finds excessive rights in AWS IAM policies.
//!
//! It reads policy documents, output of `aws iam get-policy-version`, `get-role` or
//! `get-account-authorization-details`, and Terraform states and plans. It needs no access to AWS.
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
//! # Least privilege
//! `--cloudtrail` reads `CloudTrail` events and reports unused actions. To get a smaller policy, add
//! `--minimal`:
//!
//! ```sh
//! $ iam-lint deploy-policy.json --cloudtrail AWSLogs --principal deploy --minimal | jq 'select(.record == "smaller-policy").policy' >smaller.json
//! ```
//!
//! Most reads and writes of data are recorded only if the trail logs data events, and `iam:PassRole` never
//! is. Such actions are `unknown`, and the smaller policy keeps them.
//!
//! # Checks
//! - `malformed`: AWS would reject the policy, or read it differently
//! - `full-access`, `action-star`, `resource-star`, `not-action`, `not-resource`: the policy allows more than
//!   intended. Actions that only work with `*` are fine; `--actions` recognizes all of them
//! - `pass-role`: any role can be passed to any service; a warning if the role is named
//! - `escalation`: someone can extend their own rights
//! - `public`, `confused-deputy`, `external-id`, `federated-subject`: a condition for access from outside is
//!   missing
//! - `size`: the policy is too long for AWS
//! - `unknown-action`: no such action (needs `--actions`)
//! - `unused`: no event shows the action (needs `--cloudtrail`)
//! - `not-read`: a policy is attached, but not in the file
//!
//! # Exit status
//! 0 no problems found; 1 findings, or something could not be checked, or with `--who-can`, no policy has the
//! right; 2 invalid argument or file.

// Each file becomes an `InputFile`. `statement` checks single statements, `identity` checks the combined
// policies of a role or user, and `usage` compares them with the `CloudTrail` events of `trail`. `rules`
// defines the checks, and `catalogue` knows the AWS actions.
mod catalogue;
mod identity;
mod rules;
mod statement;
mod trail;
mod usage;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use cli::{Answer, Input, Out};
use gate_options::{JunitArgs, ReportArgs, TestCase, UnreadReports};
use iam::{Policy, PolicyFile, PolicyKind};
use records::{Finding, Severity, Status};

use crate::catalogue::Catalogue;
use crate::identity::Identity;
use crate::rules::Location;
use crate::trail::Trail;

#[derive(Parser)]
#[command(mut_arg("reports", |arg| arg.value_name("POLICY").help(
    "Policies: files, folders, or patterns such as 'iam/**/*.json'; `-` is standard input"
)))]
struct Args {
    #[command(flatten)]
    policies: ReportArgs,
    /// Treat all policies as those of one role
    #[arg(long)]
    one_role: bool,
    /// Kind of policies that do not name it themselves
    #[arg(long, value_name = "KIND", default_value = "managed")]
    kind: PolicyKindArg,
    /// List who may do this, such as 'imagebuilder:*', instead of findings
    #[arg(long, visible_alias = "who", value_name = "ACTION")]
    who_can: Option<String>,
    /// `CloudTrail` events, as files or folders, to find unused actions
    #[arg(long, visible_alias = "used", value_name = "EVENTS")]
    cloudtrail: Vec<PathBuf>,
    /// Use only events of this role or user, by name or ARN
    #[arg(long, visible_alias = "by", value_name = "NAME", requires = "cloudtrail")]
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

/// The policies parsed from one file.
struct InputFile {
    name: String,
    policy_file: PolicyFile,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.junit.report("iam-lint", |cases| gate(args, cases, out))
}

fn gate(args: &Args, cases: &mut Vec<TestCase>, out: &mut Out) -> cli::Result {
    let catalogue = Catalogue::read(&args.actions)?;
    let trail = match &args.cloudtrail[..] {
        [] => None,
        paths => Some(Trail::read(paths, args.principal.as_deref(), &catalogue)?),
    };
    let mut sources = Vec::new();
    let is_foreign = |error: &iam::Error| matches!(error, iam::Error::NoPolicy);
    let unread_files = args.policies.read(&["json"], iam::find_policies, is_foreign, |file| {
        sources.push(InputFile { name: file.name, policy_file: file.report });
    })?;
    sources.iter_mut().for_each(|source| args.kind.apply_to(&mut source.policy_file));
    let identities = identities(&sources, args.one_role);
    if let Some(action) = &args.who_can {
        let access: Vec<_> = identities.iter().flat_map(|identity| identity.access(action)).collect();
        access.iter().try_for_each(|record| out.emit(record))?;
        let is_unsure = access.is_empty() && !unread_files.is_complete();
        return unread_files.answer((!is_unsure).then_some(!access.is_empty()));
    }
    let mut findings: Vec<_> =
        sources.iter().flat_map(|source| check_file(source, trail.as_ref(), &catalogue)).collect();
    findings.extend(identities.iter().flat_map(Identity::check_escalation));
    findings.extend(unmatched_pattern_findings(&unread_files));
    findings.retain(|finding| !args.skip.contains(&finding.check));
    findings.sort_by(|a, b| (&a.file, a.line, &a.check).cmp(&(&b.file, b.line, &b.check)));
    cases.extend(findings.iter().map(TestCase::from));
    let findings_status = out.emit_findings(&findings)?;
    if let Some(trail) = trail.filter(|_| args.minimal) {
        for InputFile { name, policy_file } in &sources {
            let smaller_policies =
                policy_file.policies.iter().filter_map(|policy| usage::minimize(policy, name, &trail));
            smaller_policies.into_iter().try_for_each(|policy| out.emit(&policy))?;
        }
    }
    let verdict =
        if findings_status == Answer::Yes { unread_files.is_complete().then_some(true) } else { Some(false) };
    unread_files.answer(verdict)
}

impl PolicyKindArg {
    fn apply_to(self, policy_file: &mut PolicyFile) {
        let kind = match self {
            Self::Managed => return,
            Self::User => PolicyKind::User,
            Self::Group => PolicyKind::Group,
            Self::Role => PolicyKind::Role,
        };
        if policy_file.account.is_none() {
            policy_file
                .policies
                .iter_mut()
                .filter(|policy| policy.kind == PolicyKind::Managed)
                .for_each(|policy| policy.kind = kind);
        }
    }
}

/// Groups policies by identity: the users, groups and roles of an account, or one identity per standalone
/// policy.
fn identities(sources: &[InputFile], one_role: bool) -> Vec<Identity<'_>> {
    let mut identities = Vec::new();
    for InputFile { name, policy_file } in sources {
        let policy_at = |index: &usize| (&**name, &policy_file.policies[*index]);
        match &policy_file.account {
            Some(account) => identities.extend(account.identities.iter().map(|entity| Identity {
                name: entity.name.clone(),
                policies: entity.policies.iter().map(policy_at).collect(),
                boundary: entity.boundary.flatten().map(|index| &policy_file.policies[index]),
            })),
            None => identities.extend(
                policy_file.policies.iter().filter(|policy| is_identity_policy(policy)).map(|policy| {
                    Identity {
                        name: Location { file: name, pointer: &policy.pointer, line: policy.line }.target(),
                        policies: vec![(name, policy)],
                        boundary: None,
                    }
                }),
            ),
        }
    }
    if one_role {
        let policies = identities.into_iter().flat_map(|identity| identity.policies).collect();
        return vec![Identity { name: "the role".to_owned(), policies, boundary: None }];
    }
    identities
}

/// Returns whether a policy is identity-based, as opposed to a trust or resource policy.
fn is_identity_policy(policy: &Policy) -> bool {
    !matches!(policy.kind, PolicyKind::Trust | PolicyKind::Resource)
}

fn check_file(
    InputFile { name, policy_file }: &InputFile,
    trail: Option<&Trail>,
    catalogue: &Catalogue,
) -> Vec<Finding> {
    let identities = policy_file.account.iter().flat_map(|account| &account.identities);
    let account = identities.clone().find_map(|identity| identity.arn.split(':').nth(4));
    let mut findings = Vec::new();
    let mut size_by_owner = BTreeMap::new();
    for policy in &policy_file.policies {
        findings.extend(statement::check(policy, name, account, catalogue));
        findings.extend(trail.iter().flat_map(|trail| usage::check(policy, name, trail)));
        // The size limit applies to the sum of an identity's inline policies.
        let owner = policy.pointer.find("PolicyList/").map_or(&*policy.pointer, |end| &policy.pointer[..end]);
        let owner_size = size_by_owner.entry((owner, policy.kind)).or_insert((policy, 0));
        owner_size.1 += policy.character_count();
    }
    for ((_, kind), (policy, size)) in size_by_owner {
        if let Some(limit) = rules::size_limit(kind).filter(|limit| size > *limit) {
            let location = Location { file: name, pointer: &policy.pointer, line: policy.line };
            let size_labels = (format!("{size} characters"), format!("at most {limit}"));
            findings.push(
                location
                    .finding(&rules::POLICY_SIZE, Status::Fail)
                    .with_current(size_labels.0)
                    .with_expected(size_labels.1),
            );
        }
    }
    for identity in identities {
        for missing_policy in &identity.missing_policies {
            let is_admin = missing_policy.arn.ends_with(":aws:policy/AdministratorAccess");
            let rule = if is_admin { &rules::FULL_ACCESS } else { &rules::MISSING_ATTACHED_POLICY };
            let status = if is_admin { Status::Fail } else { Status::Unknown };
            let mut finding = Location { file: name, pointer: "", line: missing_policy.line }
                .finding(rule, status)
                .with_current(&missing_policy.arn);
            finding.target.clone_from(&identity.name);
            findings.push(finding);
        }
    }
    findings
}

/// Returns a finding for each path or pattern that matches no policy.
fn unmatched_pattern_findings(unread: &UnreadReports) -> impl Iterator<Item = Finding> {
    let rule = records::Rule::new("iam-lint", "missing", Severity::Unknown, "");
    unread.unmatched_patterns.iter().map(move |name| rule.unknown(name, "it matches no policy"))
}
