//! Guard that prevents changing the Kubernetes version of a node that has joined a cluster.

use cli::Context;
use file_transaction::InspectionReport;
use kubeadm::{NodeRoot, Stage};
use plan_apply::RootArgs;
use records::Severity;

use crate::desired::DesiredRepository;

pub(crate) const VERSION_CHECK: &str = "kubernetes-version";

/// Adds a failure and returns true if the node has joined with a version other than the desired one. The next
/// package upgrade would replace its kubelet without `kubeadm upgrade` and without a drain.
pub(crate) fn is_other_version(
    target: &RootArgs,
    desired: &DesiredRepository,
    cluster_version: &str,
    configured_minor: Option<u32>,
    report: &mut InspectionReport,
) -> cli::Result<bool> {
    const ERROR_CONTEXT: &str = "looking for the node's version";

    let node_root = NodeRoot::new(&target.root);
    if node_root.stage().context(ERROR_CONTEXT)? == Stage::Uninitialized
        || node_root.is_reset().context(ERROR_CONTEXT)?
    {
        return Ok(false);
    }

    let installed_versions = node_root.versions(target.is_live()).context(ERROR_CONTEXT)?;
    // The version pattern is `1.36.3-*`, or `1.36.*` with --minor.
    let mismatched_component =
        installed_versions.iter().find(|entry| match desired.version_pattern.strip_suffix("-*") {
            Some(version) => !entry.has_expected_version(version, cluster_version),
            None => !entry.version.starts_with(desired.version_pattern.trim_end_matches('*')),
        });

    // rpm's database is not read, so in such a tree the configured repository is the only evidence of a
    // worker's version.
    let mismatched_minor =
        configured_minor.filter(|minor| installed_versions.is_empty() && *minor != desired.minor);
    let current_version = mismatched_component.map(|entry| format!("{} {}", entry.component, entry.version));
    let Some(current_version) =
        current_version.or(mismatched_minor.map(|minor| format!("repository 1.{minor}")))
    else {
        return Ok(false);
    };

    let finding =
        report.fail(VERSION_CHECK, "this node has joined a cluster with another version of Kubernetes");
    finding.current(current_version).want(desired.version_pattern.trim_end_matches(['-', '.', '*']));
    finding.fix("restore the version, or use `repo-setup apply --force` as the first step of `kubeadm upgrade` on this node");
    finding.reference("https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/");
    finding.severity = Severity::Critical;
    Ok(true)
}
