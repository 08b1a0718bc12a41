//! Evaluates an Allow statement together with the Deny statements that apply to the same identity.
//!
//! No result depends on the order of statements.

use iam::{Condition, PatternList, Statement, pattern};

use crate::condition::{self, is_narrow_exception, is_negated, requires_match};

pub(crate) const PASS_ROLE: &str = "iam:PassRole";
const PASSED_TO_SERVICE: &str = "iam:passedtoservice";

/// A service principal that no policy names: if a role can be passed to it, it can be passed to any service.
pub(crate) const UNLISTED_SERVICE: &str = "unlisted.amazonaws.com";

/// Actions that give nothing new when applied to the caller's own user.
const CREDENTIAL_ACTIONS: [&str; 3] =
    ["iam:CreateAccessKey", "iam:CreateLoginProfile", "iam:UpdateLoginProfile"];

/// How far a permission reaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    /// Named resources, or those that a condition selects.
    Limited,
    /// Any resource, or the rights of the caller itself.
    Unlimited,
}

/// An action that an identity attempts.
#[derive(Clone, Copy)]
pub(crate) struct Request<'a> {
    pub(crate) action: &'a str,
    /// For `iam:PassRole`, the principal of the service that gets the role.
    pub(crate) service: Option<&'a str>,
    /// The caller itself, its groups and its policies, such as `role/deploy`.
    pub(crate) own_resources: &'a [String],
}

impl Request<'_> {
    /// Returns how far `allow` permits the request, after the `denies`.
    pub(crate) fn reach(&self, allow: &Statement, denies: &[&Statement]) -> Option<Reach> {
        let is_met = |condition: &Condition| {
            // A condition that cannot be evaluated is taken to hold.
            let is_binding = is_negated(condition) || requires_match(condition, &allow.conditions);
            !is_binding || self.evaluate(condition).unwrap_or(true)
        };
        if !allow.actions.matches(self.action) || !allow.conditions.iter().all(is_met) {
            return None;
        }

        let is_limited = condition::restricts(&allow.conditions, |key| self.is_limiting_key(key));
        let resources = if allow.resources.is_negated || allow.resources.patterns.is_empty() {
            let excluded = self.applicable_resources(&allow.resources);
            self.applicable("*")
                .filter(|all| !excluded.iter().any(|one| pattern::covers(one, all)))
                .into_iter()
                .collect()
        } else {
            self.applicable_resources(&allow.resources)
        };

        let reach = resources.iter().filter_map(|resource| {
            // The narrowest limit counts. `None` sorts first, so one Deny that leaves nothing removes the resource.
            let limits = denies.iter().map(|deny| self.limit_by(deny, resource));
            limits.chain([self.resource_reach(resource)]).min()?
        });
        reach.max().map(|reach| if is_limited { Reach::Limited } else { reach })
    }

    /// Returns the reach that a Deny leaves to the request on `resource`: `Unlimited` if the Deny does not apply, and
    /// `None` if it leaves nothing.
    fn limit_by(&self, deny: &Statement, resource: &str) -> Option<Reach> {
        let is_exception =
            |condition: &Condition| self.is_limiting_key(&condition.key) && is_narrow_exception(condition);
        let applies =
            |condition: &Condition| self.evaluate(condition).unwrap_or_else(|| is_exception(condition));
        if !deny.actions.matches(self.action) || !deny.conditions.iter().all(applies) {
            return Some(Reach::Unlimited);
        }

        let patterns = self.applicable_resources(&deny.resources);
        let remaining = if deny.resources.is_negated {
            let spared =
                patterns.iter().filter(|spared| *spared == "${}" || pattern::overlaps(spared, resource));
            spared.filter_map(|spared| self.resource_reach(spared)).max()
        } else if patterns.iter().any(|denied| covers_resource(denied, resource)) {
            None
        } else {
            Some(Reach::Unlimited)
        };
        // The requests that a condition spares remain allowed, even on a denied resource.
        remaining.max(deny.conditions.iter().any(is_exception).then_some(Reach::Limited))
    }

    /// Evaluates a condition on the service that gets a role. Returns `None` for any other condition.
    fn evaluate(&self, condition: &Condition) -> Option<bool> {
        let is_comparison = !condition.operator.eq_ignore_ascii_case("null");
        if condition.key != PASSED_TO_SERVICE || !is_comparison {
            return None;
        }

        let service = self.service?;
        // A template's variable may be any listed service.
        let variable = if service == UNLISTED_SERVICE { "${}" } else { "*" };
        let has_match = condition
            .values
            .iter()
            .any(|value| pattern::matches_action(&value.replace("${}", variable), service));
        Some(has_match != is_negated(condition))
    }

    /// Whether a key selects policies or resources. AWS documents that tags do not limit `iam:PassRole` reliably.
    fn is_limiting_key(&self, key: &str) -> bool {
        self.action != PASS_ROLE
            && (["iam:permissionsboundary", "iam:policyarn"].contains(&key) || key.contains("resourcetag/"))
    }

    fn applicable_resources(&self, resources: &PatternList) -> Vec<String> {
        resources.patterns.iter().filter_map(|term| self.applicable(&term.text)).collect()
    }

    /// Returns a resource pattern if the action can apply to it. For IAM, which works only within the account,
    /// returns the last part of the ARN, such as `role/*`.
    fn applicable(&self, resource: &str) -> Option<String> {
        let fields: Vec<_> = resource.splitn(6, ':').collect();
        let service = fields.get(2).copied().filter(|service| !service.contains('$')).unwrap_or("*");
        let Some(resource_type) = iam_resource_type(self.action) else {
            // Some services act on EC2 instances, and Systems Manager on the resources of many.
            let own_service = self.action.split(':').next().unwrap_or_default();
            let is_applicable = own_service == "ssm" && service != "s3"
                || [own_service, "ec2"].iter().any(|name| pattern::matches(service, name));
            return if is_applicable { Some(resource.to_owned()) } else { None };
        };

        let all_of_type = format!("{resource_type}/*");
        if !pattern::matches(service, "iam") {
            return None;
        }

        match fields.get(5).copied() {
            None if resource.starts_with('$') => Some("${}".to_owned()),
            None => {
                if resource.ends_with('*') {
                    Some(all_of_type)
                } else {
                    None
                }
            }
            Some(name) if pattern::covers(name, &all_of_type) => Some(all_of_type),
            Some(name) => {
                if name.starts_with('$') || pattern::overlaps(name, &all_of_type) {
                    Some(name.to_owned())
                } else {
                    None
                }
            }
        }
    }

    /// Returns the reach of a pattern that [`Self::applicable`] returned.
    fn resource_reach(&self, resource: &str) -> Option<Reach> {
        let is_own_user =
            resource.starts_with("user/") && resource.to_ascii_lowercase().ends_with("/${aws:username}");
        let is_credential = CREDENTIAL_ACTIONS.contains(&self.action);
        if is_own_user {
            return if is_credential { None } else { Some(Reach::Unlimited) };
        }
        let changes_rights = self.action.contains("Policy") && self.action != "iam:UpdateAssumeRolePolicy"
            || self.action.ends_with("PermissionsBoundary");
        let is_own = changes_rights && self.own_resources.iter().any(|own| pattern::matches(resource, own));
        Some(if is_own || is_wildcard_resource(resource) { Reach::Unlimited } else { Reach::Limited })
    }
}

/// Returns the type of IAM resource that an action of an escalation path applies to.
fn iam_resource_type(action: &str) -> Option<&'static str> {
    let name = action.strip_prefix("iam:").or(action.strip_prefix("sts:"))?;
    let types = [("Group", "group"), ("Role", "role"), ("PolicyVersion", "policy")];
    Some(
        types
            .into_iter()
            .find(|(word, _)| name.contains(word))
            .map_or("user", |(_, resource_type)| resource_type),
    )
}

/// Returns whether a resource matches all of its type, such as `arn:aws:iam::*:role/*` but not `role/app-*`.
fn is_wildcard_resource(resource: &str) -> bool {
    let name = if resource.starts_with("arn:") {
        resource.splitn(6, ':').nth(5).unwrap_or(if resource.ends_with('*') { "*" } else { resource })
    } else {
        resource
    };
    name.split_once(['/', ':']).map_or(name, |(_, name)| name).starts_with(['*', '?'])
        || name.starts_with('*')
}

/// Two variables of a template need not be the same resource.
fn covers_resource(denied: &str, resource: &str) -> bool {
    !denied.ends_with("${}") && pattern::covers(denied, resource)
}

fn covers_action(actions: &PatternList, action: &str) -> bool {
    if actions.is_negated {
        !actions.patterns.iter().any(|term| pattern::overlaps(&term.text, action))
    } else {
        actions.patterns.iter().any(|term| pattern::covers(&term.text, action))
    }
}

/// Whether a Deny applies to an action pattern on all the resources and principals of `allow`, if its conditions
/// hold.
pub(crate) fn overrides(deny: &Statement, allow: &Statement, action: &str) -> bool {
    // In the policy of one resource, the same variable in both statements is that resource.
    let covers = if allow.principals.is_some() { pattern::covers } else { covers_resource };
    let is_denied = |resource: &str| {
        let mut patterns = deny.resources.patterns.iter();
        if deny.resources.is_negated {
            !patterns.any(|term| term.text.contains("${}") || pattern::overlaps(&term.text, resource))
        } else {
            deny.resources.patterns.is_empty() && deny.principals.is_some()
                || patterns.any(|term| covers(&term.text, resource))
        }
    };

    let has_all_resources = if allow.resources.is_negated || allow.resources.patterns.is_empty() {
        is_denied("*")
    } else {
        allow.resources.patterns.iter().all(|term| is_denied(&term.text))
    };

    let has_all_principals = deny.principals.as_ref().is_none_or(|principals| {
        principals.iter().any(|principal| !principal.is_negated && principal.identifier.text == "*")
    });
    covers_action(&deny.actions, action) && has_all_resources && has_all_principals
}

/// Whether an unconditional Deny cancels an action pattern of `allow`.
pub(crate) fn is_denied(allow: &Statement, action: &str, denies: &[&Statement]) -> bool {
    denies.iter().any(|deny| deny.conditions.is_empty() && overrides(deny, allow, action))
}
