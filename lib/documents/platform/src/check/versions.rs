//! Validates the hosts' Kubernetes versions against the cluster's.

use super::Validator;
use crate::model::Role;
use crate::rules::version_numbers;

impl Validator<'_> {
    /// Checks the version skew policy of Kubernetes.
    pub(super) fn check_version_skew(&self) {
        let cluster = &self.platform.cluster;
        let Some(&minor) = version_numbers(&cluster.kubernetes).get(1) else { return };
        for (n, host) in self.platform.hosts.iter().enumerate() {
            let Some(host_version) = host.kubernetes.as_deref() else { continue };
            let Some(&host_minor) = version_numbers(host_version).get(1) else { continue };
            let path = format!("hosts[{n}].kubernetes");
            let max_skew = if host.has_role(Role::ControlPlane) { 1 } else { 3 };

            if is_newer(host_version, &cluster.kubernetes) {
                let message = format!("{host_version} is newer than the cluster's {}", cluster.kubernetes);
                self.report_with_hint(
                    path,
                    message,
                    "raise cluster.kubernetes first: control planes go before nodes",
                );
            } else if minor - host_minor > max_skew {
                let message = format!(
                    "{host_version} is {} minor versions behind the cluster's {}: at most {max_skew} are allowed",
                    minor - host_minor,
                    cluster.kubernetes
                );
                self.report(path, message);
            }
        }
    }
}

fn is_newer(host_version: &str, cluster_version: &str) -> bool {
    version_numbers(host_version) > version_numbers(cluster_version)
}
