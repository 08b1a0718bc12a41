//! Decides whether a trust policy admits only some of the identities of a web identity provider.

use iam::{Condition, Statement};

use crate::condition::{has_wildcard, requires_match};

/// Providers that need no entry in the account. Their audience is one application or identity pool.
const BUILT_IN_PROVIDERS: [&str; 4] =
    ["cognito-identity.amazonaws.com", "accounts.google.com", "graph.facebook.com", "www.amazon.com"];

/// Claims that anyone can obtain for an identity of their own.
const SHARED_CLAIMS: [&str; 14] = [
    "amr",
    "aud",
    "environment",
    "event_name",
    "iss",
    "oaud",
    "pipeline_source",
    "ref",
    "ref_path",
    "ref_protected",
    "ref_type",
    "repository_visibility",
    "runner_environment",
    "workflow",
];

/// The labels before the tenant in the subjects of GitHub, GitLab and HCP Terraform.
const TENANT_LABELS: [&str; 3] = ["repo", "project_path", "organization"];

/// Whether a statement lets every identity of a federated principal assume the role. SAML providers are the
/// account's own, and never do.
pub(crate) fn admits_strangers(statement: &Statement, provider: &str) -> bool {
    let is_built_in = BUILT_IN_PROVIDERS.contains(&provider);
    let oidc_host = provider.split_once(":oidc-provider/").map(|(_, host)| host);
    let is_web_identity =
        statement.actions.matches("sts:AssumeRoleWithWebIdentity") && !provider.contains(":saml-provider/");
    if !is_built_in && oidc_host.is_none() && !is_web_identity {
        return false;
    }

    let host = oidc_host.unwrap_or(provider).to_ascii_lowercase();
    let identifies_tenant = |condition: &Condition| {
        let Some((key_host, claim)) = condition.key.rsplit_once(':') else { return condition.key == "${}" };
        // A template may fill in the host on either side.
        let is_provider_key = key_host == host
            || key_host.contains("${")
            || host.contains("${") && !["aws", "sts"].contains(&key_host);
        is_provider_key
            && (!SHARED_CLAIMS.contains(&claim) || is_built_in && claim == "aud")
            && !condition.values.is_empty()
            && condition.values.iter().all(|value| names_tenant(claim, value, is_built_in))
    };
    let conditions = &statement.conditions;
    !conditions.iter().any(|condition| requires_match(condition, conditions) && identifies_tenant(condition))
}

fn names_tenant(claim: &str, value: &str, is_built_in: bool) -> bool {
    let is_fixed = |text: &str| !text.is_empty() && !has_wildcard(text);
    let segments: Vec<_> = value.split([':', '/']).collect();
    match segments[..] {
        _ if claim == "email" => value.rsplit_once('@').is_some_and(|(_, domain)| is_fixed(domain)),
        _ if is_built_in => is_fixed(value),
        // `repo:shop*` also matches the organization `shop-other`, but GitHub's `shop@*` only adds an ID.
        [label, tenant, ..] if TENANT_LABELS.contains(&label) => {
            is_fixed(tenant.split('@').next().unwrap_or_default())
        }
        [first, ..] if claim != "sub" || first.starts_with(['*', '?']) => is_fixed(first),
        // Other providers serve one tenant, so any part of a name selects some of its subjects.
        _ => value.split([':', '/', '*', '?']).any(|part| {
            !["", "system", "serviceaccount", "org"].contains(&part) && !TENANT_LABELS.contains(&part)
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_open(provider: &str, claim: &str, value: &str) -> bool {
        let host = provider.rsplit("oidc-provider/").next().unwrap();
        let policy = format!(
            r#"{{"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {{"Federated": "{provider}"}},
            "Condition": {{"StringLike": {{"{host}:{claim}": "{value}"}}}}}}"#
        );
        admits_strangers(&iam::find_policies(&policy).unwrap().policies[0].statements[0], provider)
    }

    #[test]
    fn a_claim_must_name_the_tenant() {
        let provider = "arn:aws:iam::1:oidc-provider/tokens.example";
        for (claim, closed, open) in [
            ("sub", "repo:shop/*:ref:refs/heads/main", "repo:*/*:ref:refs/heads/main"),
            ("sub", "repo:shop@*/api:*", "repo:shop*"),
            ("sub", "project_path:shop/*", "*:environment:live"),
            ("sub", "system:serviceaccount:*:api", "system:serviceaccount:*:*"),
            ("job_workflow_ref", "shop/*", "*/deploy.yml@*"),
            ("email", "*@shop.example", "admin@*"),
        ] {
            assert!(!is_open(provider, claim, closed) && is_open(provider, claim, open), "{closed}, {open}");
        }

        assert!(is_open(provider, "ref", "refs/heads/main"));
    }

    #[test]
    fn a_built_in_provider_needs_a_pool_an_application_or_a_subject() {
        let cognito = "cognito-identity.amazonaws.com";
        assert!(is_open(cognito, "amr", "authenticated") && is_open(cognito, "aud", "eu-west-1:*"));
        assert!(!is_open(cognito, "aud", "eu-west-1:0a1b") && !is_open("graph.facebook.com", "app_id", "1"));
        assert!(is_open("accounts.google.com", "oaud", "sts") && !is_open("accounts.google.com", "sub", "1"));
    }
}
