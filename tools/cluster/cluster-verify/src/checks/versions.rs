//! Checks Kubernetes versions against the platform document and the version skew policy.

use kubernetes::Node;
use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::pairing::Pairing;
use super::{CLUSTER_TARGET, comma_list, rule};
use crate::snapshot::ApiServer;

const SKEW_POLICY_URL: &str = "https://kubernetes.io/releases/version-skew-policy/";
const KUBELET_VERSION_RULE: Rule =
    rule("kubelet-version", Severity::Medium, "the platform sets the version of each host")
        .failure("it runs another version than the document's")
        .fix("upgrade the host, or correct its version in the platform");
const API_VERSION_RULE: Rule =
    rule("api-version", Severity::Medium, "the platform sets the version of each host")
        .failure("it runs another version than the document's")
        .fix("upgrade the host, or correct its version in the platform");
const KUBELET_SKEW_RULE: Rule = rule(
    "kubelet-skew",
    Severity::High,
    "a kubelet must not be newer than any API server, and at most three minor versions older",
)
.failure("the kubelet is newer than an API server, or more than three minor versions older")
.reference(SKEW_POLICY_URL);
const API_SKEW_RULE: Rule =
    rule("api-skew", Severity::High, "API servers must be within one minor version of each other")
        .failure("the API servers are more than one minor version apart")
        .reference(SKEW_POLICY_URL);

pub(super) fn check(platform: &Platform, nodes: &[Node], servers: &[ApiServer]) -> Vec<Finding> {
    let pairing = Pairing::new(platform, nodes);
    let expected_version = |name: &str| {
        let host = pairing.host(name)?;
        Some(format!("v{}", host.kubernetes.as_ref().unwrap_or(&platform.cluster.kubernetes)))
    };
    let mut findings = Vec::new();
    let mut api_versions = Vec::new();

    for server in servers {
        let Some(platform_version) = expected_version(&server.name) else { continue };
        findings.push(match &server.version {
            Ok(version) => {
                api_versions.extend(major_minor(&version.git_version));
                let server_version = &version.git_version;
                API_VERSION_RULE
                    .pass_if(&server.name, *server_version == platform_version)
                    .with_current(server_version)
                    .with_expected(platform_version)
            }
            Err(error) => {
                API_VERSION_RULE.unknown(&server.name, &error.message).with_expected(platform_version)
            }
        });
    }

    for node in nodes {
        let kubelet_version = &node.status.node_info.kubelet_version;
        if let Some(platform_version) = expected_version(&node.metadata.name) {
            findings.push(match kubelet_version.as_str() {
                "" => KUBELET_VERSION_RULE.unknown(&node.metadata.name, "its kubelet has never reported"),
                kubelet_version => KUBELET_VERSION_RULE
                    .pass_if(&node.metadata.name, kubelet_version == platform_version)
                    .with_current(kubelet_version)
                    .with_expected(platform_version),
            });
        }
    }

    let (Some(oldest_api), Some(newest_api)) = (api_versions.iter().min(), api_versions.iter().max()) else {
        return findings;
    };

    let api_version_list = comma_list(api_versions.iter().map(|(major, minor)| format!("v{major}.{minor}")));
    findings.push(
        API_SKEW_RULE
            .pass_if(CLUSTER_TARGET, oldest_api.0 == newest_api.0 && newest_api.1 - oldest_api.1 <= 1)
            .with_current(api_version_list),
    );

    for node in nodes {
        let Some(kubelet) = major_minor(&node.status.node_info.kubelet_version) else { continue };
        let is_within_skew =
            kubelet <= *oldest_api && kubelet.0 == newest_api.0 && newest_api.1 - kubelet.1 <= 3;
        let allowed_range = format!(
            "v{}.{} to v{}.{}",
            newest_api.0,
            newest_api.1.saturating_sub(3),
            oldest_api.0,
            oldest_api.1
        );

        let kubelet_release = format!("v{}.{}", kubelet.0, kubelet.1);
        // A kubelet must not be newer than the oldest API server.
        let status = if is_within_skew { Status::Pass } else { Status::Fail };

        findings.push(
            KUBELET_SKEW_RULE
                .finding(&node.metadata.name, status)
                .with_current(kubelet_release)
                .with_expected(allowed_range),
        );
    }

    findings
}

/// Parses the major and minor number of a version such as `v1.36.3` or `v1.36.0-rc.1+abc`.
fn major_minor(version: &str) -> Option<(u32, u32)> {
    let mut parts = version.strip_prefix('v')?.split(['.', '-', '+']);
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_major_and_minor_of_all_version_formats() {
        assert_eq!(major_minor("v1.36.3"), Some((1, 36)));
        assert_eq!(major_minor("v1.37.0-alpha.1+b2e"), Some((1, 37)));
        assert_eq!(major_minor("v1.30+"), Some((1, 30)));
        for invalid in ["", "1.36.3", "v1", "vx.y"] {
            assert_eq!(major_minor(invalid), None, "{invalid}");
        }
    }
}
