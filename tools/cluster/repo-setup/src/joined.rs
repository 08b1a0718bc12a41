//! Guard that prevents changing the Kubernetes version of a node that has joined a cluster.

use cli::Context;
use file_transaction::InspectionReport;
use kubeadm::{NodeRoot, Stage};
use plan_apply::RootArgs;
use records::Severity;

use crate::desired::DesiredRepository;

pub(crate) const CHECK: &str = "kubernetes-version";

/// Adds a failure and returns true if the node has joined with a version other than the desired one. The next
/// package upgrade would replace its kubelet without `kubeadm upgrade` and without a drain.
pub(crate) fn is_other_version(
    target: &RootArgs,
    desired: &DesiredRepository,
    cluster_version: &str,
    configured_minor: Option<u32>,
    report: &mut InspectionReport,
) -> cli::Result<bool> {
    const CONTEXT: &str = "looking for the node's version";
    let site = NodeRoot::new(&target.root);
    if site.stage().context(CONTEXT)? == Stage::Uninitialized || site.is_reset().context(CONTEXT)? {
        return Ok(false);
    }
    let installed = site.versions(target.is_live()).context(CONTEXT)?;
    // The version pattern is `1.36.3-*`, or `1.36.*` with --minor.
    let differing = installed.iter().find(|entry| match desired.version.strip_suffix("-*") {
        Some(version) => !entry.has_expected_version(version, cluster_version),
        None => !entry.version.starts_with(desired.version.trim_end_matches('*')),
    });
    // rpm's database is not read, so in such a tree the configured repository is the only evidence of a
    // worker's version.
    let configured = configured_minor.filter(|minor| installed.is_empty() && *minor != desired.minor);
    let current = differing.map(|entry| format!("{} {}", entry.component, entry.version));
    let Some(current) = current.or(configured.map(|minor| format!("repository 1.{minor}"))) else {
        return Ok(false);
    };
    let finding = report.fail(CHECK, "this node has joined a cluster with another version of Kubernetes");
    finding.current(current).want(desired.version.trim_end_matches(['-', '.', '*']));
    finding.fix("restore the version, or use --force as the first step of `kubeadm upgrade` on this node");
    finding.reference("https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/");
    finding.severity = Severity::Critical;
    Ok(true)
}
