//! Checks Kubernetes versions against the platform document and the version skew policy.

use kubernetes::Node;
use platform::Platform;
use records::{Finding, Rule, Severity, Status};

use super::{CLUSTER, comma_list, rule};
use crate::snapshot::ApiServer;

const SKEW_POLICY_URL: &str = "https://kubernetes.io/releases/version-skew-policy/";
const KUBELET: Rule = rule("kubelet-version", Severity::Medium, "the platform sets the version of each host")
    .fix("upgrade the host, or correct its version in the platform");
const API: Rule = rule("api-version", Severity::Medium, "the platform sets the version of each host")
    .fix("upgrade the host, or correct its version in the platform");
const KUBELET_SKEW: Rule = rule(
    "kubelet-skew",
    Severity::High,
    "a kubelet must not be newer than any API server, and at most three minor versions older",
)
.reference(SKEW_POLICY_URL);
const API_SKEW: Rule =
    rule("api-skew", Severity::High, "API servers must be within one minor version of each other")
        .reference(SKEW_POLICY_URL);

pub(super) fn check(platform: &Platform, nodes: &[Node], servers: &[ApiServer]) -> Vec<Finding> {
    let expected_version = |name: &str| {
        let host = platform.hosts.iter().find(|host| platform.matches_node_name(host, name))?;
        Some(format!("v{}", host.kubernetes.as_ref().unwrap_or(&platform.cluster.kubernetes)))
    };
    let mut findings = Vec::new();
    let mut api_versions = Vec::new();
    for server in servers {
        let Some(expected) = expected_version(&server.name) else { continue };
        findings.push(match &server.version {
            Ok(version) => {
                api_versions.extend(major_minor(&version.git_version));
                let actual = &version.git_version;
                API.pass_if(&server.name, *actual == expected).with_current(actual).with_expected(expected)
            }
            Err(error) => API.unknown(&server.name, &error.message).with_expected(expected),
        });
    }
    for node in nodes {
        let actual = &node.status.node_info.kubelet_version;
        if let Some(expected) = expected_version(&node.metadata.name) {
            findings.push(match actual.as_str() {
                "" => KUBELET.unknown(&node.metadata.name, "its kubelet has never reported"),
                actual => KUBELET
                    .pass_if(&node.metadata.name, actual == expected)
                    .with_current(actual)
                    .with_expected(expected),
            });
        }
    }
    let (Some(oldest), Some(newest)) = (api_versions.iter().min(), api_versions.iter().max()) else {
        return findings;
    };
    let current = comma_list(api_versions.iter().map(|(major, minor)| format!("v{major}.{minor}")));
    findings.push(
        API_SKEW.pass_if(CLUSTER, oldest.0 == newest.0 && newest.1 - oldest.1 <= 1).with_current(current),
    );
    for node in nodes {
        let Some(kubelet) = major_minor(&node.status.node_info.kubelet_version) else { continue };
        let is_within_skew = kubelet <= *oldest && kubelet.0 == newest.0 && newest.1 - kubelet.1 <= 3;
        let range = format!("v{}.{} to v{}.{}", newest.0, newest.1.saturating_sub(3), oldest.0, oldest.1);
        let current = format!("v{}.{}", kubelet.0, kubelet.1);
        // A kubelet must not be newer than the oldest API server.
        let status = if is_within_skew { Status::Pass } else { Status::Fail };
        findings.push(
            KUBELET_SKEW.finding(&node.metadata.name, status).with_current(current).with_expected(range),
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
