//! Keeps a node that has joined a cluster at its version.

use cli::Context;
use file_transaction::InspectionReport;
use kubeadm::{NodeRoot, Stage};
use plan_apply::RootArgs;
use records::Severity;

use crate::want::Want;

pub(crate) const CHECK: &str = "kubernetes-version";

/// Adds a failure, and returns true, if the node has joined with another version than the wanted one.
/// The next package upgrade would replace its kubelet, without `kubeadm upgrade` and without a drain.
pub(crate) fn is_other_version(
    place: &RootArgs,
    want: &Want,
    cluster_version: &str,
    configured_minor: Option<u32>,
    report: &mut InspectionReport,
) -> cli::Result<bool> {
    const DOING: &str = "looking for the node's version";
    let site = NodeRoot::new(&place.root);
    if site.stage().context(DOING)? == Stage::Uninitialized || site.is_reset().context(DOING)? {
        return Ok(false);
    }
    let installed = site.versions(place.is_live()).context(DOING)?;
    // `1.36.3-*`, or `1.36.*` with --minor.
    let differing = installed.iter().find(|found| match want.version.strip_suffix("-*") {
        Some(version) => !found.has_expected_version(version, cluster_version),
        None => !found.version.starts_with(want.version.trim_end_matches('*')),
    });
    // rpm's database is not read: in such a tree, a worker's repository is the only evidence.
    let configured = configured_minor.filter(|minor| installed.is_empty() && *minor != want.minor);
    let current = differing.map(|found| format!("{} {}", found.component, found.version));
    let Some(current) = current.or(configured.map(|minor| format!("repository 1.{minor}"))) else {
        return Ok(false);
    };
    let finding = report.fail(CHECK, "this node has joined a cluster with another version of Kubernetes");
    finding.current(current).want(want.version.trim_end_matches(['-', '.', '*']));
    finding.fix("restore the version, or use --force as the first step of `kubeadm upgrade` on this node");
    finding.reference("https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-upgrade/");
    finding.severity = Severity::Critical;
    Ok(true)
}
