//! Validates the Kubernetes and containerd versions against each other.

use super::Validator;
use crate::model::Role;
use crate::rules::version_numbers;

impl Validator<'_> {
    /// Checks the version skew policy of Kubernetes, and that Kubernetes 1.36 and later have containerd 2
    /// (1.35 is the last release that supports 1.x).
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
        let old_runtime = cluster
            .runtime
            .as_ref()
            .filter(|r| version_numbers(&r.containerd).first().is_some_and(|n| *n < 2));
        if let Some(runtime) = old_runtime.filter(|_| minor >= 36) {
            self.report_with_hint(
                "cluster.runtime.containerd",
                format!(
                    "Kubernetes {} needs containerd 2.0 or newer, not {}",
                    cluster.kubernetes, runtime.containerd
                ),
                "use containerd 2.x, or Kubernetes up to 1.35",
            );
        }
    }
}

fn is_newer(host_version: &str, cluster_version: &str) -> bool {
    version_numbers(host_version) > version_numbers(cluster_version)
}
