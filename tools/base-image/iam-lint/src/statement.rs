//! What single statements allow beyond need.

use iam::{Condition, Pattern, Policy, PolicyKind, Principal, Statement, pattern};
use records::{Finding, Status};

use crate::catalogue::{self, Catalogue};
use crate::rules::{self, At};

/// Judges the statements of a policy one by one. `account` is whose it is, if that is known.
pub(crate) fn judge(
    policy: &Policy,
    file: &str,
    account: Option<&str>,
    catalogue: &Catalogue,
) -> Vec<Finding> {
    let at = |pointer, line| At { file, pointer, line };
    let malformed = policy.errors.iter().map(|fault| {
        at(&fault.pointer, fault.line).found(&rules::MALFORMED, Status::Fail).with_current(&fault.message)
    });
    let mut findings: Vec<_> = malformed.collect();
    for statement in &policy.statements {
        let mut judged = Judged { file, statement, catalogue, findings: &mut findings };
        judged.unknown_actions();
        judged.buckets_and_objects();
        if !statement.is_allow {
            continue;
        }
        match policy.kind {
            PolicyKind::Trust => judged.trust(account),
            PolicyKind::Resource => judged.resource(),
            _ => judged.identity(),
        }
    }
    findings
}

struct Judged<'a> {
    file: &'a str,
    statement: &'a Statement,
    catalogue: &'a Catalogue,
    findings: &'a mut Vec<Finding>,
}

impl<'a> Judged<'a> {
    fn at(&self, pointer: &'a str, line: u32) -> At<'a> {
        At { file: self.file, pointer, line }
    }

    fn of(&self, term: &'a Pattern) -> At<'a> {
        self.at(&term.pointer, term.line)
    }

    fn unknown_actions(&mut self) {
        for term in &self.statement.actions.patterns {
            let known = self.catalogue.knows(&term.text);
            let (service, name) = term.text.split_once(':').unwrap_or_default();
            let meant = catalogue::meant(service).filter(|_| known != Some(true));
            if known == Some(false) || meant.is_some() {
                let finding =
                    self.of(term).found(&rules::UNKNOWN_ACTION, Status::Fail).with_current(&term.text);
                let want = meant.map(|service| format!("{service}:{name}"));
                self.findings.push(Finding { want, ..finding });
            }
        }
    }

    /// Actions on objects where only buckets are named, and the other way round: they allow nothing.
    fn buckets_and_objects(&mut self) {
        let Statement { actions, resources, .. } = self.statement;
        let name =
            |term: &'a Pattern| term.text.strip_prefix("arn:aws:s3:::").filter(|name| !name.contains("${"));
        let names: Option<Vec<_>> = resources.patterns.iter().map(name).collect();
        let Some(names) =
            names.filter(|names| !names.is_empty() && !resources.is_negated && !actions.is_negated)
        else {
            return;
        };
        let only_buckets = names.iter().all(|name| !name.contains(['/', '*', '?']));
        let is_object =
            |name: &&str| name.split_once('/').is_some_and(|(bucket, _)| !bucket.contains(['*', '?']));
        let only_objects = names.iter().all(is_object);
        for term in &actions.patterns {
            let action = term
                .text
                .strip_prefix("s3:")
                .filter(|action| !action.contains(['*', '?']))
                .unwrap_or_default();
            let is_of_buckets = action.contains("Bucket") && action != "ListAllMyBuckets";
            let is_of_objects = action.contains("Object") && !is_of_buckets;
            let want = match (is_of_buckets && only_objects, is_of_objects && only_buckets) {
                (true, _) => "the bucket: arn:aws:s3:::NAME",
                (_, true) => "its objects: arn:aws:s3:::NAME/*",
                _ => continue,
            };
            let finding = self.of(term).found(&rules::MALFORMED, Status::Fail);
            self.findings.push(
                finding
                    .with_current(format!("{} on {}", term.text, list(&resources.patterns)))
                    .with_expected(want),
            );
        }
    }

    /// What a policy allows whoever has it.
    fn identity(&mut self) {
        let Statement { actions, resources, conditions, .. } = self.statement;
        let all = resources.matches_all() && !resources.is_negated;
        if actions.matches_all() && !actions.is_negated && all && conditions.is_empty() {
            let at = self.at(&actions.pointer, actions.line);
            return self.findings.push(at.found(&rules::FULL_ACCESS, Status::Fail).with_current("*"));
        }
        if actions.is_negated {
            let at = self.at(&actions.pointer, actions.line);
            self.findings
                .push(at.found(&rules::NOT_ACTION, Status::Fail).with_current(list(&actions.patterns)));
        }
        if resources.is_negated {
            let at = self.at(&resources.pointer, resources.line);
            self.findings
                .push(at.found(&rules::NOT_RESOURCE, Status::Fail).with_current(list(&resources.patterns)));
        }
        for term in actions.patterns.iter().filter(|_| !actions.is_negated) {
            let service = term.text.split_once(':').map_or("*", |(service, _)| service);
            let name = term.text.split_once(':').map_or(&*term.text, |(_, name)| name);
            if service.contains('*') || !name.is_empty() && name.bytes().all(|byte| byte == b'*') {
                let status = if service.contains('*') { Status::Fail } else { Status::Warn };
                self.findings.push(self.of(term).found(&rules::ACTION_STAR, status).with_current(&term.text));
            }
        }
        self.pass_role();
        if all && !is_tied(conditions) && !actions.is_negated {
            self.everything();
        }
    }

    /// Resource `*`, for what could do with less.
    fn everything(&mut self) {
        let Statement { actions, resources, .. } = self.statement;
        let is_broad = |term: &&Pattern| {
            let name = term.text.split_once(':').map_or(&*term.text, |(_, name)| name);
            // Without a catalogue: what lists or describes is seldom limited to one resource.
            self.catalogue.limits(&term.text).unwrap_or_else(|| !starts(name, &["List", "Describe"]))
                && !pattern::matches_action(&term.text, "iam:PassRole")
        };
        let broad: Vec<_> = actions.patterns.iter().filter(is_broad).cloned().collect();
        if broad.is_empty() {
            return;
        }
        let reads = ["Get", "BatchGet", "Head", "List", "Describe", "View", "Search", "Lookup"];
        let only_reads =
            broad.iter().all(|term| term.text.split_once(':').is_some_and(|(_, name)| starts(name, &reads)));
        let status = if only_reads { Status::Warn } else { Status::Fail };
        let at = self.at(&resources.pointer, resources.line);
        self.findings.push(at.found(&rules::RESOURCE_STAR, status).with_current(list(&broad)));
    }

    fn pass_role(&mut self) {
        let Statement { actions, resources, conditions, .. } = self.statement;
        let is_limited = conditions.iter().any(|one| one.key == "iam:passedtoservice" && narrows(one));
        if !actions.matches("iam:PassRole") || is_limited {
            return;
        }
        // Roles by their name, or the beginning of it, are what was meant.
        let is_named = !resources.is_negated && resources.patterns.iter().all(|term| !names_all(&term.text));
        let status = if is_named { Status::Warn } else { Status::Fail };
        let term = actions.patterns.iter().find(|term| pattern::matches_action(&term.text, "iam:PassRole"));
        let at = term.map_or(self.at(&actions.pointer, actions.line), |term| self.of(term));
        self.findings.push(at.found(&rules::PASS_ROLE, status).with_current(list(&resources.patterns)));
    }

    /// Who may take a role on.
    fn trust(&mut self, account: Option<&str>) {
        let conditions = &self.statement.conditions;
        for principal in self.statement.principals.iter().flatten() {
            let at = self.of(&principal.identifier);
            let who = &*principal.identifier.text;
            if is_everybody(principal) {
                if !is_known_caller(conditions) {
                    self.findings.push(at.found(&rules::PUBLIC, Status::Fail).with_current(who));
                }
                continue;
            }
            match &*principal.kind {
                // Roles are given to them, which iam:PassRole allows within the account alone.
                "Service" if starts(who, &["ec2.", "lambda.", "edgelambda."]) => {}
                "Service" if !is_known_source(conditions) => {
                    self.findings.push(at.found(&rules::CONFUSED_DEPUTY, Status::Warn).with_current(who));
                }
                "Federated" if who.contains(":oidc-provider/") && !names_subject(conditions, who) => {
                    self.findings.push(at.found(&rules::FEDERATED, Status::Fail).with_current(who));
                }
                "AWS" if account.is_some_and(|ours| account_of(who).is_some_and(|theirs| theirs != ours)) => {
                    let is_known = is_known_caller(conditions)
                        || conditions.iter().any(|one| one.key == "sts:externalid" && narrows(one));
                    if !is_known {
                        self.findings.push(at.found(&rules::EXTERNAL_ID, Status::Warn).with_current(who));
                    }
                }
                _ => {}
            }
        }
    }

    /// Who may use a bucket, a queue, a key.
    fn resource(&mut self) {
        let conditions = &self.statement.conditions;
        for principal in self.statement.principals.iter().flatten() {
            let at = self.of(&principal.identifier);
            let who = &principal.identifier.text;
            if is_everybody(principal) && !is_known_caller(conditions) && !is_known_source(conditions) {
                self.findings.push(at.found(&rules::PUBLIC, Status::Fail).with_current(who));
            } else if principal.kind == "Service" && !principal.is_negated && !is_known_source(conditions) {
                self.findings.push(at.found(&rules::CONFUSED_DEPUTY, Status::Fail).with_current(who));
            }
        }
    }
}

fn list(terms: &[Pattern]) -> String {
    terms.iter().map(|term| &*term.text).collect::<Vec<_>>().join(", ")
}

fn starts(text: &str, with: &[&str]) -> bool {
    with.iter().any(|start| text.get(..start.len()).is_some_and(|found| found.eq_ignore_ascii_case(start)))
}

/// Whether a resource stands for all of its kind, such as `arn:aws:iam::*:role/*`; `role/app-*` is those of an app.
pub(crate) fn names_all(resource: &str) -> bool {
    let name = resource.splitn(6, ':').nth(5).unwrap_or(resource);
    name.split_once(['/', ':']).map_or(name, |(_, name)| name).starts_with(['*', '?'])
        || name.starts_with('*')
}

/// Whether a statement counts for fewer cases by this condition: what is true when its key is missing
/// limits nothing.
pub(crate) fn narrows(condition: &Condition) -> bool {
    let operator = condition.operator.to_ascii_lowercase();
    let is_open = operator.contains("not")
        || operator == "null"
        || operator.ends_with("ifexists")
        || operator.starts_with("forallvalues:");
    !is_open
        && !condition.values.is_empty()
        && condition.values.iter().all(|value| !value.trim_matches('*').is_empty())
}

fn has(conditions: &[Condition], keys: &[&str]) -> bool {
    conditions.iter().any(|one| keys.contains(&&*one.key) && narrows(one))
}

/// Whether resources are told by their tags, or by whoever owns them.
fn is_tied(conditions: &[Condition]) -> bool {
    conditions.iter().any(|one| one.key.contains("resourcetag/") && narrows(one))
}

fn is_known_caller(conditions: &[Condition]) -> bool {
    let keys = [
        "aws:principalorgid",
        "aws:principalorgpaths",
        "aws:principalaccount",
        "aws:principalarn",
        "aws:sourceip",
        "aws:sourcevpc",
        "aws:sourcevpce",
        "kms:calleraccount",
        "s3:dataaccesspointaccount",
    ];
    has(conditions, &keys)
}

fn is_known_source(conditions: &[Condition]) -> bool {
    let keys = [
        "aws:sourcearn",
        "aws:sourceaccount",
        "aws:sourceowner",
        "aws:sourceorgid",
        "aws:sourceorgpaths",
        "kms:calleraccount",
    ];
    has(conditions, &keys)
}

fn is_everybody(principal: &Principal) -> bool {
    principal.is_negated || principal.kind == "AWS" && principal.identifier.text == "*"
}

/// `arn:aws:iam::123456789012:root`, or the number alone.
fn account_of(who: &str) -> Option<&str> {
    let number = who.split(':').nth(4).unwrap_or(who);
    (number.len() == 12 && number.bytes().all(|byte| byte.is_ascii_digit())).then_some(number)
}

/// Whether a condition tells one subject of an identity provider from the others. Its audience does not:
/// all who come by it have the same.
fn names_subject(conditions: &[Condition], provider: &str) -> bool {
    let host = provider.rsplit_once(":oidc-provider/").map_or("", |(_, host)| host).to_ascii_lowercase();
    // `repo:*` and `system:serviceaccount:*:*` are everybody.
    let is_everybody = |value: &String| {
        let parts = value.split([':', '/', '*', '?']).filter(|part| !part.is_empty());
        let words = ["repo", "project_path", "system", "serviceaccount", "org", "organization"];
        parts.into_iter().all(|part| words.contains(&part))
    };
    conditions.iter().any(|one| {
        let claim = one.key.strip_prefix(&host).and_then(|rest| rest.strip_prefix(':'));
        claim.is_some_and(|claim| claim != "aud") && narrows(one) && !one.values.iter().any(is_everybody)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checks that do not pass, with their places.
    fn found(statement: &str) -> Vec<String> {
        let text = format!(r#"{{"Version": "2012-10-17", "Statement": [{statement}]}}"#);
        let policy = iam::find_policies(&text).unwrap().policies.remove(0);
        let findings = judge(&policy, "f", Some("111111111111"), &Catalogue::default());
        findings.iter().map(|one| format!("{} {:?} {}", one.check, one.status, one.target)).collect()
    }

    #[test]
    fn stars_are_told_apart() {
        let all = r#"{"Effect": "Allow", "Action": "*", "Resource": "*"}"#;
        assert_eq!(found(all), ["full-access Fail f#/Statement/0/Action"]);
        let one = r#"{"Effect": "Allow", "Action": ["s3:*", "ec2:DescribeImages"], "Resource": "*"}"#;
        assert_eq!(
            found(one),
            ["action-star Warn f#/Statement/0/Action/0", "resource-star Fail f#/Statement/0/Resource"]
        );
        assert_eq!(found(&one.replace("s3:*", "s3:ListAllMyBuckets")), [""; 0]);
        assert_eq!(found(&all.replace("Allow", "Deny")), [""; 0]);
    }

    // salesforce/cloudsplaining#195
    #[test]
    fn what_can_only_be_allowed_on_everything_is_no_fault() {
        let login = r#"{"Effect": "Allow", "Action": "ecr:GetAuthorizationToken", "Resource": "*"}"#;
        assert_eq!(found(login), [""; 0]);
        assert_eq!(found(&login.replace("GetAuthorizationToken", "BatchGetImage")).len(), 1);
    }

    #[test]
    fn a_bucket_is_none_of_its_objects() {
        let on = |actions: &str, name: &str| {
            found(&format!(
                r#"{{"Effect": "Allow", "Action": [{actions}], "Resource": "arn:aws:s3:::{name}"}}"#
            ))
            .len()
        };
        let (read, list) = (r#""s3:GetObject""#, r#""s3:ListBucket""#);
        assert_eq!([on(read, "x"), on(read, "x/*"), on(read, "x*"), on(read, "${b}")], [1, 0, 0, 0]);
        assert_eq!([on(list, "x"), on(list, "x/*"), on(list, "*/x"), on(list, "x*")], [0, 1, 0, 0]);
        assert_eq!(on(r#""s3:ListAllMyBuckets", "s3:Get*""#, "x"), 0);
    }

    #[test]
    fn a_role_by_its_name_may_be_passed_with_a_warning() {
        let role = |resource: &str, more: &str| {
            found(&format!(
                r#"{{"Effect": "Allow", "Action": "iam:passrole", "Resource": "{resource}"{more}}}"#
            ))
        };
        assert_eq!(role("*", ""), ["pass-role Fail f#/Statement/0/Action"]);
        assert_eq!(role("arn:aws:iam::*:role/ecs", ""), ["pass-role Warn f#/Statement/0/Action"]);
        let to = r#", "Condition": {"StringEquals": {"IAM:PassedToService": "ec2.amazonaws.com"}}"#;
        assert_eq!(role("arn:aws:iam::1:role/*", to), [""; 0]);
        assert_eq!(
            role("*", &to.replace("StringEquals", "StringEqualsIfExists")).len(),
            1,
            "it may be missing"
        );
    }

    #[test]
    fn a_provider_of_identities_has_to_name_its_subject() {
        let role = |values: &str| {
            found(&format!(
                r#"{{"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity",
                "Principal": {{"Federated": "arn:aws:iam::1:oidc-provider/token.actions.githubusercontent.com"}},
                "Condition": {{"StringLike": {{{values}}}}}}}"#
            ))
        };
        let (aud, sub) = (
            r#""token.actions.githubusercontent.com:aud": "sts.amazonaws.com""#,
            "token.actions.githubusercontent.com:sub",
        );
        assert_eq!(role(aud).len(), 1);
        assert_eq!(role(&format!(r#"{aud}, "{sub}": "repo:*""#)).len(), 1);
        assert_eq!(role(&format!(r#"{aud}, "{sub}": "repo:acme/*""#)), [""; 0]);
    }

    #[test]
    fn who_is_not_named_in_a_policy_is_everybody() {
        let bucket = |principal: &str, condition: &str| {
            found(&format!(
                r#"{{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::x/*", "Principal": {principal}, "Condition": {{{condition}}}}}"#
            ))
        };
        assert_eq!(bucket(r#""*""#, ""), ["public Fail f#/Statement/0/Principal"]);
        assert_eq!(bucket(r#"{"AWS": ["*"]}"#, r#""Bool": {"aws:SecureTransport": "true"}"#).len(), 1);
        assert_eq!(bucket(r#""*""#, r#""StringEquals": {"aws:PrincipalOrgID": "o-1"}"#), [""; 0]);
        assert_eq!(
            bucket(r#"{"Service": "logging.s3.amazonaws.com"}"#, ""),
            ["confused-deputy Fail f#/Statement/0/Principal/Service"]
        );
    }

    #[test]
    fn another_account_needs_an_external_id() {
        let role = |account: &str| {
            found(&format!(
                r#"{{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {{"AWS": "arn:aws:iam::{account}:root"}}}}"#
            ))
        };
        assert_eq!(role("222222222222"), ["external-id Warn f#/Statement/0/Principal/AWS"]);
        assert_eq!(role("111111111111"), [""; 0]);
    }
}
