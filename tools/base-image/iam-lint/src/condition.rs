//! Decides whether the conditions of a statement keep anyone out, by their operators and their values.

use std::net::IpAddr;

use iam::{Condition, pattern};

/// Keys that identify the caller, or the network that a request comes from.
pub(crate) const CALLER_KEYS: [&str; 16] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principalorgid",
    "aws:principalorgpaths",
    "aws:sourceip",
    "aws:sourcevpc",
    "aws:sourcevpcarn",
    "aws:sourcevpce",
    "aws:userid",
    "aws:vpceaccount",
    "aws:vpceorgid",
    "aws:vpceorgpaths",
    "elasticfilesystem:accessedviamounttarget",
    "kms:calleraccount",
    "s3:dataaccesspointaccount",
    "s3:dataaccesspointarn",
];

/// Keys that identify the resource on whose behalf a service acts.
pub(crate) const SOURCE_KEYS: [&str; 6] = [
    "aws:sourceaccount",
    "aws:sourcearn",
    "aws:sourceorgid",
    "aws:sourceorgpaths",
    "aws:sourceowner",
    "kms:calleraccount",
];

/// Managed policies whose holder can do everything, or can give themselves that right.
const ADMINISTRATOR_POLICIES: [&str; 2] = ["AdministratorAccess", "IAMFullAccess"];

/// Whether a condition on one of the keys must hold, and has only narrow values.
pub(crate) fn restricts(conditions: &[Condition], is_key: impl Fn(&str) -> bool) -> bool {
    conditions.iter().any(|condition| {
        is_key(&condition.key) && requires_match(condition, conditions) && has_narrow_values(condition)
    })
}

/// Whether a request passes only if it has the key, with one of the condition's values.
pub(crate) fn requires_match(condition: &Condition, conditions: &[Condition]) -> bool {
    let operator = condition.operator.to_ascii_lowercase();
    let passes_without_key = operator.ends_with("ifexists") || operator.starts_with("forallvalues:");
    let requires_key = |other: &Condition| {
        other.key == condition.key
            && other.operator.eq_ignore_ascii_case("null")
            && other.values.iter().all(|value| value.eq_ignore_ascii_case("false"))
    };
    !is_negated(condition)
        && operator != "null"
        && (!passes_without_key || conditions.iter().any(requires_key))
}

/// Whether the condition of a Deny spares only the requests with one of a few values.
pub(crate) fn is_narrow_exception(condition: &Condition) -> bool {
    // `ForAnyValue` is false for a request without the key, which is then not denied.
    is_negated(condition)
        && !condition.operator.to_ascii_lowercase().starts_with("foranyvalue:")
        && has_narrow_values(condition)
}

pub(crate) fn is_negated(condition: &Condition) -> bool {
    condition.operator.to_ascii_lowercase().contains("not")
}

pub(crate) fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?'])
}

fn has_narrow_values(condition: &Condition) -> bool {
    !condition.values.is_empty() && condition.values.iter().all(|value| is_narrow(&condition.key, value))
}

/// Whether a value matches only what its owner controls. For callers and sources, the rules are those by
/// which S3 calls a policy public:
/// <https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html>
fn is_narrow(key: &str, value: &str) -> bool {
    let first_segment = value.split(['/', ':']).next().unwrap_or_default();
    match key {
        "aws:sourceip" => is_narrow_network(value),
        "iam:policyarn" | "iam:permissionsboundary" => {
            let (account, name) = value.split_once(":policy").unwrap_or(("", value));
            let is_administrator = |policy: &&str| {
                pattern::matches(value, &format!("arn:aws:iam::aws:policy/{policy}"))
                    || account.ends_with(":aws") && pattern::matches(name, &format!("/{policy}"))
            };
            !name.trim_matches(['/', '*', '?']).is_empty()
                && !ADMINISTRATOR_POLICIES.iter().any(is_administrator)
        }
        "elasticfilesystem:accessedviamounttarget" => value.eq_ignore_ascii_case("true"),
        _ if !CALLER_KEYS.contains(&key) && !SOURCE_KEYS.contains(&key) => {
            !value.trim_matches(['*', '?']).is_empty()
        }
        // Every caller equals itself.
        _ if value.to_ascii_lowercase().contains("${aws:principal") || value.contains("${aws:userid}") => {
            false
        }
        _ if key.ends_with("arn") => has_fixed_owner(value),
        _ => !first_segment.is_empty() && !has_wildcard(first_segment),
    }
}

/// Whether an ARN pattern names one account or, since the ARNs of S3 have none, one bucket.
fn has_fixed_owner(arn: &str) -> bool {
    match arn.splitn(6, ':').collect::<Vec<_>>()[..] {
        [_, _, _, _, account, _] if !account.is_empty() && !has_wildcard(account) => true,
        [_, _, service, _, account, resource] if service == "s3" || account.is_empty() => {
            let bucket = resource.split('/').next().unwrap_or_default();
            !has_wildcard(if service == "s3" && bucket != "accesspoint" { bucket } else { arn })
        }
        _ => !has_wildcard(arn),
    }
}

/// Whether a network is at most a /8 in IPv4 or a /32 in IPv6, or is unique local.
fn is_narrow_network(network: &str) -> bool {
    let Some((address, prefix)) = network.split_once('/') else { return !has_wildcard(network) };
    match (address.parse(), prefix.parse::<u8>()) {
        (Ok(IpAddr::V6(address)), Ok(prefix)) => prefix >= 32 || prefix >= 7 && address.is_unique_local(),
        (_, Ok(prefix)) => prefix >= 8,
        (_, Err(_)) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_narrow_only_if_no_stranger_can_match_it() {
        for (key, narrow, broad) in [
            ("aws:sourceip", "10.0.0.0/8", "128.0.0.0/1"),
            ("aws:sourceip", "2001:db8::/32", "::/0"),
            ("aws:principalarn", "arn:aws:iam::111122223333:role/*", "arn:aws:iam::*:role/reader"),
            ("aws:principalarn", "${}", "arn:aws:*"),
            ("aws:sourcearn", "arn:aws:s3:*:*:invoices", "arn:aws:s3:::invoices-*"),
            ("aws:sourcearn", "arn:aws:logs:*:111122223333:*", "arn:aws:sns:eu-west-1:*:alerts"),
            ("aws:principalorgpaths", "o-1/*", "o-*"),
            ("aws:principalaccount", "${aws:ResourceAccount}", "${aws:PrincipalAccount}"),
            ("aws:sourcevpce", "vpce-1", "vpce-*"),
            ("aws:userid", "AROA1:*", "AROA*"),
            ("iam:policyarn", "arn:aws:iam::111122223333:policy/app-*", "arn:aws:iam::111122223333:policy/*"),
            ("iam:policyarn", "arn:aws:iam::aws:policy/ReadOnlyAccess", "arn:aws:iam::aws:policy/A*"),
            ("aws:resourcetag/team", "shop-*", "?*"),
        ] {
            assert!(is_narrow(key, narrow) && !is_narrow(key, broad), "{key}: {narrow}, {broad}");
        }
    }

    #[test]
    fn an_operator_that_passes_without_the_key_needs_a_null_condition() {
        let condition = |operator: &str, value: &str| Condition {
            operator: operator.to_owned(),
            key: "aws:principalorgpaths".to_owned(),
            values: vec![value.to_owned()],
        };
        let for_all = condition("ForAllValues:StringLike", "o-1/*");
        assert!(!restricts(std::slice::from_ref(&for_all), |_| true));
        assert!(restricts(&[for_all, condition("Null", "false")], |_| true));
    }
}
