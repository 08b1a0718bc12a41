//! Definitions of all checks, and the location of a finding.

use iam::PolicyKind;
use records::{Finding, Rule, Severity, Status};

const fn rule(check: &'static str, severity: Severity, reason: &'static str, fix: &'static str) -> Rule {
    Rule::new("iam-lint", check, severity, reason).fix(fix)
}

pub(crate) const MALFORMED_POLICY: Rule = rule(
    "malformed",
    Severity::High,
    "AWS rejects it, or reads it differently than intended",
    "see the IAM reference of policy elements",
)
.reference("https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_elements.html");
pub(crate) const FULL_ACCESS: Rule = rule(
    "full-access",
    Severity::Critical,
    "it allows everything in the account",
    "list the needed actions; --cloudtrail finds them",
);
pub(crate) const ACTION_STAR: Rule = rule(
    "action-star",
    Severity::High,
    "it also allows unintended and future actions",
    "list the needed actions; --cloudtrail finds them",
);
pub(crate) const RESOURCE_STAR: Rule = rule(
    "resource-star",
    Severity::Medium,
    "it allows these actions on everything in the account",
    "list the resources, or restrict them to a tag by a condition",
);
pub(crate) const NOT_ACTION: Rule = rule(
    "not-action",
    Severity::High,
    "Allow with NotAction allows everything else, in all services",
    "list what is allowed in Action, or deny with a separate statement",
);
pub(crate) const NOT_RESOURCE: Rule = rule(
    "not-resource",
    Severity::High,
    "Allow with NotResource allows it on everything else, including future resources",
    "list what is allowed in Resource, or deny with a separate statement",
);
pub(crate) const PASS_ROLE: Rule = rule(
    "pass-role",
    Severity::High,
    "passing a role to a service gives access to everything the role allows",
    "list the roles, and restrict the service by a condition on iam:PassedToService",
)
.reference("https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles_use_passrole.html");
pub(crate) const ESCALATION: Rule = rule(
    "escalation",
    Severity::Critical,
    "it allows privilege escalation",
    "remove one action of each path, or limit it to named resources",
)
.reference("https://pathfinding.cloud/");
pub(crate) const PUBLIC_ACCESS: Rule = rule(
    "public",
    Severity::Critical,
    "anyone can use it, from any account",
    "list the principals, or add a condition on aws:PrincipalOrgID, aws:SourceArn or aws:SourceAccount",
);
pub(crate) const CONFUSED_DEPUTY: Rule = rule(
    "confused-deputy",
    Severity::Medium,
    "the service may act for another account (confused deputy)",
    "add a condition on aws:SourceArn or aws:SourceAccount",
)
.reference("https://docs.aws.amazon.com/IAM/latest/UserGuide/confused-deputy.html");
pub(crate) const EXTERNAL_ID: Rule = rule(
    "external-id",
    Severity::Medium,
    "another account can assume the role for any of its own customers (confused deputy)",
    "add a condition on sts:ExternalId, or on aws:PrincipalOrgID if the account is of the same organization",
)
.reference("https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles_common-scenarios_third-party.html");
pub(crate) const FEDERATED_SUBJECT: Rule = rule(
    "federated-subject",
    Severity::Critical,
    "every identity of this provider can assume the role, such as any foreign repository",
    "add a condition on the provider's `sub`, limited to one repository or service account; for Cognito, on `aud`",
);
pub(crate) const UNKNOWN_ACTION: Rule = rule(
    "unknown-action",
    Severity::Medium,
    "no such action: it allows or denies nothing",
    "look its name up in the service authorization reference",
);
pub(crate) const POLICY_SIZE: Rule =
    rule("size", Severity::High, "AWS rejects a longer one", "split it, or use patterns and fewer Sids")
        .reference("https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_iam-quotas.html");
pub(crate) const MISSING_ATTACHED_POLICY: Rule =
    rule("not-read", Severity::Unknown, "the policy is attached, but not in the file", "");
pub(crate) const UNREADABLE_POLICY: Rule = rule(
    "not-read",
    Severity::Unknown,
    "",
    "check it after the deployment, in the account's authorization details",
);
pub(crate) const UNRENDERED_SOURCE: Rule = rule(
    "not-read",
    Severity::Unknown,
    "",
    "for Terraform: terraform plan -out plan && terraform show -json plan | iam-lint -",
);
pub(crate) const UNUSED_ACTION: Rule =
    rule("unused", Severity::Low, "no event shows its use", "remove it; --minimal shows the rest");

/// All checks, for `--skip`.
pub(crate) const CHECKS: [&str; 17] = [
    "malformed",
    "full-access",
    "action-star",
    "resource-star",
    "not-action",
    "not-resource",
    "pass-role",
    "escalation",
    "public",
    "confused-deputy",
    "external-id",
    "federated-subject",
    "unknown-action",
    "size",
    "not-read",
    "unused",
    "missing",
];

/// Returns the size quota of a policy in characters, excluding whitespace.
pub(crate) fn size_limit(kind: PolicyKind) -> Option<usize> {
    match kind {
        PolicyKind::Managed => Some(6144),
        PolicyKind::User => Some(2048),
        PolicyKind::Group => Some(5120),
        PolicyKind::Role => Some(10240),
        // Resource policy quotas differ by service, and the trust policy quota can be raised.
        PolicyKind::Trust | PolicyKind::Resource | PolicyKind::Guardrail => None,
    }
}

/// A position in a policy file: a JSON pointer and a line.
#[derive(Clone, Copy)]
pub(crate) struct Location<'a> {
    pub(crate) file: &'a str,
    pub(crate) pointer: &'a str,
    pub(crate) line: u32,
}

impl Location<'_> {
    pub(crate) fn finding(self, rule: &Rule, status: Status) -> Finding {
        self.attach_to(rule.finding(&self.target(), status))
    }

    pub(crate) fn unknown(self, rule: &Rule, reason: &str) -> Finding {
        self.attach_to(rule.unknown(&self.target(), reason))
    }

    /// Returns `FILE#POINTER`, as in a URL.
    pub(crate) fn target(self) -> String {
        format!("{}#{}", self.file, self.pointer)
    }

    fn attach_to(self, finding: Finding) -> Finding {
        Finding { file: Some(self.file.to_owned()), line: Some(self.line), ..finding }
    }
}
