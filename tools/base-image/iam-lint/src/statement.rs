//! Checks single policy statements for excessive permissions.

use std::borrow::Cow;

use iam::{Condition, Pattern, Policy, PolicyKind, Principal, Statement, pattern};
use records::{Finding, Status};

use crate::catalogue::{self, Catalogue};
use crate::condition::{self, CALLER_KEYS, SOURCE_KEYS};
use crate::evaluation::{self, PASS_ROLE, Reach, Request, UNLISTED_SERVICE};
use crate::federation;
use crate::rules::{self, Location};

/// Checks each statement of a policy. `account` is the ID of the account that owns the policy, if known.
/// `shared_denies` are the Deny statements of the other policies of the same role.
pub(crate) fn check(
    policy: &Policy,
    file: &str,
    account: Option<&str>,
    shared_denies: &[&Statement],
    catalogue: &Catalogue,
) -> Vec<Finding> {
    let location = |pointer, line| Location { file, pointer, line };
    let malformed_findings = policy.errors.iter().map(|fault| {
        location(&fault.pointer, fault.line)
            .finding(&rules::MALFORMED_POLICY, Status::Fail)
            .with_current(&fault.message)
    });
    let mut findings: Vec<_> = malformed_findings.collect();
    let own_denies = policy.statements.iter().filter(|statement| !statement.is_allow);
    let denies: Vec<_> =
        own_denies.chain(shared_denies.iter().copied().filter(|_| policy.is_identity_based())).collect();

    for statement in &policy.statements {
        let mut checker =
            StatementChecker { file, statement, denies: &denies, catalogue, findings: &mut findings };
        checker.check_unknown_actions();
        checker.check_s3_resources();

        let Some(statement) = &effective_allow(statement, &denies) else { continue };
        let mut checker =
            StatementChecker { file, statement, denies: &denies, catalogue, findings: &mut findings };

        match policy.kind {
            PolicyKind::Trust => checker.check_trust_policy(account),
            PolicyKind::Resource => checker.check_resource_policy(),
            PolicyKind::Guardrail => {}
            _ => checker.check_identity_policy(),
        }
    }

    findings
}

/// Returns an Allow statement without the actions that a Deny cancels, or `None` if nothing is left.
fn effective_allow<'s>(statement: &'s Statement, denies: &[&Statement]) -> Option<Cow<'s, Statement>> {
    if !statement.is_allow || denies.is_empty() || statement.actions.is_negated {
        return if statement.is_allow { Some(Cow::Borrowed(statement)) } else { None };
    }
    let mut allow = statement.clone();
    allow.actions.patterns.retain(|term| !evaluation::is_denied(statement, &term.text, denies));
    if allow.actions.patterns.is_empty() { None } else { Some(Cow::Owned(allow)) }
}

struct StatementChecker<'a> {
    file: &'a str,
    statement: &'a Statement,
    denies: &'a [&'a Statement],
    catalogue: &'a Catalogue,
    findings: &'a mut Vec<Finding>,
}

impl<'a> StatementChecker<'a> {
    fn location(&self, pointer: &'a str, line: u32) -> Location<'a> {
        Location { file: self.file, pointer, line }
    }

    fn term_location(&self, term: &'a Pattern) -> Location<'a> {
        self.location(&term.pointer, term.line)
    }

    fn check_unknown_actions(&mut self) {
        for term in &self.statement.actions.patterns {
            let action_exists = self.catalogue.has_action(&term.text);
            let (service, name) = term.text.split_once(':').unwrap_or_default();
            let correction =
                if action_exists == Some(true) { None } else { catalogue::correct_service(service) };
            if action_exists == Some(false) || correction.is_some() {
                let finding = self
                    .term_location(term)
                    .finding(&rules::UNKNOWN_ACTION, Status::Fail)
                    .with_current(&term.text);
                let want = correction.map(|service| format!("{service}:{name}"));
                self.findings.push(Finding { want, ..finding });
            }
        }
    }

    /// Reports S3 object actions on bucket resources and bucket actions on object resources. Both allow
    /// nothing.
    fn check_s3_resources(&mut self) {
        let Statement { actions, resources, .. } = self.statement;
        let s3_resource_name = |term: &'a Pattern| {
            term.text
                .strip_prefix("arn:aws:s3:::")
                .filter(|s3_resource_name| !s3_resource_name.contains("${"))
        };
        let names: Option<Vec<_>> = resources.patterns.iter().map(s3_resource_name).collect();

        let Some(names) =
            names.filter(|names| !names.is_empty() && !resources.is_negated && !actions.is_negated)
        else {
            return;
        };
        let only_buckets = names.iter().all(|s3_resource_name| !s3_resource_name.contains(['/', '*', '?']));
        let is_object = |s3_resource_name: &&str| {
            s3_resource_name.split_once('/').is_some_and(|(bucket, _)| !bucket.contains(['*', '?']))
        };
        let only_objects = names.iter().all(is_object);

        for term in &actions.patterns {
            let action = term
                .text
                .strip_prefix("s3:")
                .filter(|action| !action.contains(['*', '?']))
                .unwrap_or_default();
            let is_bucket_action = action.contains("Bucket") && action != "ListAllMyBuckets";
            let is_object_action = action.contains("Object") && !is_bucket_action;
            let expected_resource = match (is_bucket_action && only_objects, is_object_action && only_buckets)
            {
                (true, _) => "the bucket: arn:aws:s3:::NAME",
                (_, true) => "its objects: arn:aws:s3:::NAME/*",
                _ => continue,
            };

            let finding = self.term_location(term).finding(&rules::MALFORMED_POLICY, Status::Fail);
            self.findings.push(
                finding
                    .with_current(format!("{} on {}", term.text, join_terms(&resources.patterns)))
                    .with_expected(expected_resource),
            );
        }
    }

    fn check_identity_policy(&mut self) {
        let Statement { actions, resources, conditions, .. } = self.statement;
        let is_any_resource = resources.matches_all() && !resources.is_negated;
        if actions.matches_all() && !actions.is_negated && is_any_resource && conditions.is_empty() {
            let location = self.location(&actions.pointer, actions.line);
            return self.findings.push(location.finding(&rules::FULL_ACCESS, Status::Fail).with_current("*"));
        }

        if actions.is_negated {
            let location = self.location(&actions.pointer, actions.line);
            self.findings.push(
                location
                    .finding(&rules::NOT_ACTION, Status::Fail)
                    .with_current(join_terms(&actions.patterns)),
            );
        }

        if resources.is_negated {
            let location = self.location(&resources.pointer, resources.line);
            self.findings.push(
                location
                    .finding(&rules::NOT_RESOURCE, Status::Fail)
                    .with_current(join_terms(&resources.patterns)),
            );
        }

        if !actions.is_negated {
            for term in &actions.patterns {
                let service = term.text.split_once(':').map_or("*", |(service, _)| service);
                let name = term.text.split_once(':').map_or(&*term.text, |(_, name)| name);
                if service.contains('*') || !name.is_empty() && name.bytes().all(|byte| byte == b'*') {
                    let status = if service.contains('*') { Status::Fail } else { Status::Warn };
                    self.findings.push(
                        self.term_location(term)
                            .finding(&rules::ACTION_STAR, status)
                            .with_current(&term.text),
                    );
                }
            }
        }

        self.check_pass_role();
        if is_any_resource && !restricts_by_tag(conditions) && !actions.is_negated {
            self.check_resource_star();
        }
    }

    /// Reports the resource `*` for actions that could be limited to specific resources.
    fn check_resource_star(&mut self) {
        let Statement { actions, resources, .. } = self.statement;
        let is_broad = |term: &&Pattern| {
            let name = term.text.split_once(':').map_or(&*term.text, |(_, name)| name);
            // Without a catalogue, assume that `List` and `Describe` actions need `*`.
            self.catalogue
                .supports_resources(&term.text)
                .unwrap_or_else(|| !starts_with_any(name, &["List", "Describe"]))
                && !pattern::matches_action(&term.text, "iam:PassRole")
        };

        let broad_actions: Vec<_> = actions.patterns.iter().filter(is_broad).cloned().collect();
        if broad_actions.is_empty() {
            return;
        }

        let read_prefixes = ["Get", "BatchGet", "Head", "List", "Describe", "View", "Search", "Lookup"];
        let only_reads = broad_actions.iter().all(|term| {
            term.text.split_once(':').is_some_and(|(_, name)| starts_with_any(name, &read_prefixes))
        });
        let status = if only_reads { Status::Warn } else { Status::Fail };
        let location = self.location(&resources.pointer, resources.line);
        self.findings
            .push(location.finding(&rules::RESOURCE_STAR, status).with_current(join_terms(&broad_actions)));
    }

    fn check_pass_role(&mut self) {
        let Statement { actions, resources, .. } = self.statement;
        let request = Request { action: PASS_ROLE, service: Some(UNLISTED_SERVICE), own_resources: &[] };
        let status = match request.reach(self.statement, self.denies) {
            None => return,
            // Roles given by name or name prefix are taken to be intended.
            Some(Reach::Limited) => Status::Warn,
            Some(Reach::Unlimited) => Status::Fail,
        };

        let term = actions.patterns.iter().find(|term| pattern::matches_action(&term.text, "iam:PassRole"));
        let location =
            term.map_or(self.location(&actions.pointer, actions.line), |term| self.term_location(term));
        self.findings
            .push(location.finding(&rules::PASS_ROLE, status).with_current(join_terms(&resources.patterns)));
    }

    /// Returns whether Deny statements keep all but known callers from each action of the statement.
    fn is_denied_to_strangers(&self) -> bool {
        let is_denied = |action: &str| {
            let mut denies = self.denies.iter();
            denies.any(|deny| {
                denies_strangers(&deny.conditions) && evaluation::overrides(deny, self.statement, action)
            })
        };

        let actions = &self.statement.actions;
        if actions.is_negated {
            is_denied("*")
        } else {
            actions.patterns.iter().all(|term| is_denied(&term.text))
        }
    }

    /// Checks which principals a trust policy allows to assume the role.
    fn check_trust_policy(&mut self, account: Option<&str>) {
        let conditions = &self.statement.conditions;
        for principal in self.statement.principals.iter().flatten() {
            let location = self.term_location(&principal.identifier);
            let principal_id = &*principal.identifier.text;
            if is_public(principal) {
                if !restricts_caller(conditions) && !self.is_denied_to_strangers() {
                    self.findings.push(
                        location.finding(&rules::PUBLIC_ACCESS, Status::Fail).with_current(principal_id),
                    );
                }
                continue;
            }

            match &*principal.kind {
                // These services get roles through `iam:PassRole`, which works only within the account.
                "Service" if starts_with_any(principal_id, &["ec2.", "lambda.", "edgelambda."]) => {}
                "Service" if !restricts_source(conditions) => {
                    self.findings.push(
                        location.finding(&rules::CONFUSED_DEPUTY, Status::Warn).with_current(principal_id),
                    );
                }
                "Federated" if federation::admits_strangers(self.statement, principal_id) => {
                    self.findings.push(
                        location.finding(&rules::FEDERATED_SUBJECT, Status::Fail).with_current(principal_id),
                    );
                }
                "AWS"
                    if account.is_some_and(|own_account| {
                        account_id(principal_id)
                            .is_some_and(|principal_account| principal_account != own_account)
                    }) =>
                {
                    let is_restricted = restricts_caller(conditions)
                        || condition::restricts(conditions, |key| key == "sts:externalid");
                    if !is_restricted {
                        self.findings.push(
                            location.finding(&rules::EXTERNAL_ID, Status::Warn).with_current(principal_id),
                        );
                    }
                }
                _ => {}
            }
        }
    }

    /// Checks which principals a resource policy allows to use a bucket, queue or key.
    fn check_resource_policy(&mut self) {
        let conditions = &self.statement.conditions;
        for principal in self.statement.principals.iter().flatten() {
            let location = self.term_location(&principal.identifier);
            let principal_id = &principal.identifier.text;
            if is_public(principal)
                && !restricts_caller(conditions)
                && !restricts_source(conditions)
                && !self.is_denied_to_strangers()
            {
                self.findings
                    .push(location.finding(&rules::PUBLIC_ACCESS, Status::Fail).with_current(principal_id));
            } else if principal.kind == "Service" && !principal.is_negated && !restricts_source(conditions) {
                self.findings
                    .push(location.finding(&rules::CONFUSED_DEPUTY, Status::Fail).with_current(principal_id));
            }
        }
    }
}

fn join_terms(terms: &[Pattern]) -> String {
    terms.iter().map(|term| &*term.text).collect::<Vec<_>>().join(", ")
}

fn starts_with_any(text: &str, prefixes: &[&str]) -> bool {
    prefixes
        .iter()
        .any(|prefix| text.get(..prefix.len()).is_some_and(|head| head.eq_ignore_ascii_case(prefix)))
}

fn restricts_by_tag(conditions: &[Condition]) -> bool {
    condition::restricts(conditions, |key| key.contains("resourcetag/"))
}

fn restricts_caller(conditions: &[Condition]) -> bool {
    condition::restricts(conditions, |key| CALLER_KEYS.contains(&key))
}

fn restricts_source(conditions: &[Condition]) -> bool {
    condition::restricts(conditions, |key| SOURCE_KEYS.contains(&key))
}

/// Returns whether a Deny with these conditions spares only known callers, and the services of AWS.
fn denies_strangers(conditions: &[Condition]) -> bool {
    let spares_known_callers = |condition: &Condition| {
        (CALLER_KEYS.contains(&&*condition.key) || SOURCE_KEYS.contains(&&*condition.key))
            && condition::is_narrow_exception(condition)
    };
    let spares_services = |condition: &Condition| {
        ["aws:principalisawsservice", "aws:viaawsservice"].contains(&&*condition.key)
            && condition.values.iter().all(|value| value.eq_ignore_ascii_case("false"))
    };
    conditions.iter().any(spares_known_callers)
        && conditions.iter().all(|condition| spares_known_callers(condition) || spares_services(condition))
}

fn is_public(principal: &Principal) -> bool {
    let identifier = &principal.identifier.text;
    let account = identifier.split(':').nth(4).unwrap_or(identifier);
    principal.is_negated || ["AWS", "CanonicalUser"].contains(&&*principal.kind) && account == "*"
}

/// Extracts the account ID from an ARN such as `arn:aws:iam::123456789012:root`, or from a bare ID.
fn account_id(principal_id: &str) -> Option<&str> {
    let account_number = principal_id.split(':').nth(4).unwrap_or(principal_id);
    if account_number.len() != 12 || !account_number.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(account_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the check, status and target of each finding for a statement.
    fn findings_for(statement: &str) -> Vec<String> {
        let policy_json = format!(r#"{{"Version": "2012-10-17", "Statement": [{statement}]}}"#);
        let policy = iam::find_policies(&policy_json).unwrap().policies.remove(0);
        let findings = check(&policy, "f", Some("111111111111"), &[], &Catalogue::default());
        findings
            .iter()
            .map(|finding| format!("{} {:?} {}", finding.check, finding.status, finding.target))
            .collect()
    }

    #[test]
    fn distinguishes_full_access_from_action_and_resource_wildcards() {
        let full_access = r#"{"Effect": "Allow", "Action": "*", "Resource": "*"}"#;
        assert_eq!(findings_for(full_access), ["full-access Fail f#/Statement/0/Action"]);
        let service_wildcard =
            r#"{"Effect": "Allow", "Action": ["s3:*", "ec2:DescribeImages"], "Resource": "*"}"#;
        assert_eq!(
            findings_for(service_wildcard),
            ["action-star Warn f#/Statement/0/Action/0", "resource-star Fail f#/Statement/0/Resource"]
        );
        assert_eq!(findings_for(&service_wildcard.replace("s3:*", "s3:ListAllMyBuckets")), [""; 0]);
        assert_eq!(findings_for(&full_access.replace("Allow", "Deny")), [""; 0]);
    }

    // salesforce/cloudsplaining#195
    #[test]
    fn accepts_resource_star_for_actions_that_require_it() {
        let login = r#"{"Effect": "Allow", "Action": "ecr:GetAuthorizationToken", "Resource": "*"}"#;
        assert_eq!(findings_for(login), [""; 0]);
        assert_eq!(findings_for(&login.replace("GetAuthorizationToken", "BatchGetImage")).len(), 1);
    }

    #[test]
    fn reports_mismatched_s3_bucket_and_object_resources() {
        let count_findings = |actions: &str, name: &str| {
            findings_for(&format!(
                r#"{{"Effect": "Allow", "Action": [{actions}], "Resource": "arn:aws:s3:::{name}"}}"#
            ))
            .len()
        };

        let get_object = r#""s3:GetObject""#;
        let list_bucket = r#""s3:ListBucket""#;
        assert_eq!(
            [
                count_findings(get_object, "x"),
                count_findings(get_object, "x/*"),
                count_findings(get_object, "x*"),
                count_findings(get_object, "${b}")
            ],
            [1, 0, 0, 0]
        );

        assert_eq!(
            [
                count_findings(list_bucket, "x"),
                count_findings(list_bucket, "x/*"),
                count_findings(list_bucket, "*/x"),
                count_findings(list_bucket, "x*")
            ],
            [0, 1, 0, 0]
        );
        assert_eq!(count_findings(r#""s3:ListAllMyBuckets", "s3:Get*""#, "x"), 0);
    }

    #[test]
    fn passing_a_named_role_is_a_warning() {
        let role_findings = |resource: &str, extra: &str| {
            findings_for(&format!(
                r#"{{"Effect": "Allow", "Action": "iam:passrole", "Resource": "{resource}"{extra}}}"#
            ))
        };
        assert_eq!(role_findings("*", ""), ["pass-role Fail f#/Statement/0/Action"]);
        assert_eq!(role_findings("arn:aws:iam::*:role/ecs", ""), ["pass-role Warn f#/Statement/0/Action"]);

        let to_ec2 = r#", "Condition": {"StringEquals": {"IAM:PassedToService": "ec2.amazonaws.com"}}"#;
        assert_eq!(role_findings("arn:aws:iam::1:role/*", to_ec2), [""; 0]);
        assert_eq!(
            role_findings("*", &to_ec2.replace("StringEquals", "StringEqualsIfExists")).len(),
            1,
            "IfExists passes without the key"
        );
    }

    #[test]
    fn oidc_trust_must_restrict_the_subject() {
        let role_findings = |values: &str| {
            findings_for(&format!(
                r#"{{"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
                "Principal": {{"Federated": "arn:aws:iam::1:oidc-provider/token.actions.githubusercontent.com"}},
                "Condition": {{"StringLike": {{{values}}}}}}}"#
            ))
        };

        let aud = r#""token.actions.githubusercontent.com:aud": "sts.amazonaws.com""#;
        let sub = "token.actions.githubusercontent.com:sub";
        assert_eq!(role_findings(aud).len(), 1);
        assert_eq!(role_findings(&format!(r#"{aud}, "{sub}": "repo:*""#)).len(), 1);
        assert_eq!(role_findings(&format!(r#"{aud}, "{sub}": "repo:acme/*""#)), [""; 0]);
    }

    #[test]
    fn resource_policy_must_restrict_public_and_service_principals() {
        let bucket_findings = |principal: &str, condition: &str| {
            findings_for(&format!(
                r#"{{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::x/*", "Principal": {principal}, "Condition": {{{condition}}}}}"#
            ))
        };
        assert_eq!(bucket_findings(r#""*""#, ""), ["public Fail f#/Statement/0/Principal"]);
        assert_eq!(
            bucket_findings(r#"{"AWS": ["*"]}"#, r#""Bool": {"aws:SecureTransport": "true"}"#).len(),
            1
        );

        assert_eq!(bucket_findings(r#""*""#, r#""StringEquals": {"aws:PrincipalOrgID": "o-1"}"#), [""; 0]);
        assert_eq!(
            bucket_findings(r#"{"Service": "logging.s3.amazonaws.com"}"#, ""),
            ["confused-deputy Fail f#/Statement/0/Principal/Service"]
        );
    }

    #[test]
    fn another_account_needs_an_external_id() {
        let role_findings = |account: &str| {
            findings_for(&format!(
                r#"{{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {{"AWS": "arn:aws:iam::{account}:root"}}}}"#
            ))
        };
        assert_eq!(role_findings("222222222222"), ["external-id Warn f#/Statement/0/Principal/AWS"]);
        assert_eq!(role_findings("111111111111"), [""; 0]);
    }

    #[test]
    fn a_deny_of_the_same_policy_closes_what_a_statement_opens() {
        let statement = |effect: &str, action: &str, condition: &str| {
            format!(
                r#"{{"Effect": "{effect}", "Principal": "*", "Action": "{action}", "Resource": "arn:aws:s3:::x/*", "Condition": {{{condition}}}}}"#
            )
        };
        let count_findings = |action: &str, condition: &str| {
            findings_for(
                &[statement("Allow", "s3:GetObject", ""), statement("Deny", action, condition)].join(","),
            )
            .len()
        };

        let outside = |network: &str| format!(r#""NotIpAddress": {{"aws:SourceIp": "{network}"}}"#);
        assert_eq!(count_findings("s3:*", &outside("203.0.113.0/24")), 0);
        assert_eq!(count_findings("s3:*", &outside("0.0.0.0/0")), 1);
        assert_eq!(count_findings("s3:Put*", &outside("203.0.113.0/24")), 1);
        assert_eq!(count_findings("s3:*", r#""Bool": {"aws:SecureTransport": "false"}"#), 1);
        let pass_role = r#"{"Effect": "Allow", "Action": "iam:PassRole", "Resource": "*"}"#;
        assert_eq!(findings_for(&format!("{pass_role}, {}", pass_role.replace("Allow", "Deny"))), [""; 0]);
    }
}
