//! Decides what a run renews and restarts.

use std::time::SystemTime;

use cli::Context;
use kubeadm::static_pod::StaticPod;
use kubeadm_node::Node;
use records::{Action, Change, Finding, Rule, Severity, Status};

use crate::certificates::{self, DueCertificate, Scope, TOOL};
use crate::kubelet::KubeletPlan;
use crate::marks;

pub(crate) const KUBELET_UNIT: &str = "/run/systemd/units/kubelet";
const LOCKED_OUT: Rule = Rule::new(
    TOOL,
    "kubelet-locked-out",
    Severity::High,
    "the kubelet has not rotated its client certificate, and this node cannot issue one",
)
.fix("`cluster-renew --within 30d PLATFORM` brings one from a control plane");

#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) scope: Scope,
    pub(crate) certificates: Vec<DueCertificate>,
    pub(crate) kubelet: KubeletPlan,
    /// The pods to restart, in the order of starting.
    pub(crate) pods: Vec<StaticPod>,
    /// Whether a run with `--only-expired` was interrupted.
    is_repair_pending: bool,
    /// The problems that forbid the run.
    pub(crate) findings: Vec<Finding>,
}

impl Plan {
    pub(crate) fn build(
        node: &Node,
        scope: Scope,
        has_credentials: bool,
        keeps_etcd: bool,
        now: SystemTime,
    ) -> cli::Result<Self> {
        let mut findings = Vec::new();
        let certificates = if node.api_server.is_some() {
            certificates::find_due(node, scope, now, &mut findings)?
        } else {
            Vec::new()
        };

        let kubelet = KubeletPlan::build(node, scope, now, &mut findings)?;
        let can_issue = node.api_server.is_some() && node.root.path(&node.pki_path("ca.key")).exists();
        if !can_issue
            && !has_credentials
            && let Some(name) = kubelet.locked_out_as.as_deref()
        {
            findings.push(LOCKED_OUT.finding(name, Status::Fail));
        }

        let is_repair_pending = node.root.path(marks::REPAIR).exists();
        let pods = if node.is_live {
            match scope {
                Scope::Expired
                    if certificates.is_empty() && !kubelet.needs_restart() && !is_repair_pending =>
                {
                    Vec::new()
                }
                Scope::Expired => unready_pods(node),
                Scope::All | Scope::Within(_) => {
                    let mut pods = outdated_pods(node, &certificates)?;
                    // Without one of its members, etcd would lose its quorum in a restart.
                    pods.retain(|pod| !keeps_etcd || *pod != StaticPod::Etcd);
                    with_dependents(pods)
                }
            }
        } else {
            Vec::new()
        };
        Ok(Self { scope, certificates, kubelet, pods, is_repair_pending, findings })
    }

    /// Returns a record for each file that is renewed, and for the manifest or unit of each restart.
    pub(crate) fn changes(&self, node: &Node) -> Vec<Change> {
        let mut paths: Vec<_> = self.certificates.iter().map(|due| due.path.clone()).collect();
        paths.extend(self.kubelet.paths().into_iter().map(str::to_owned));
        if self.kubelet.needs_restart() {
            paths.push(KUBELET_UNIT.to_owned());
        }

        paths.extend(self.pods.iter().map(|pod| pod.manifest_path()));
        let mut changes: Vec<_> = paths.iter().map(|path| node.change(path, Action::Update)).collect();
        if self.is_repair_pending {
            changes.push(node.change(marks::REPAIR, Action::Delete));
        }
        changes
    }
}

pub(crate) fn unready_pods(node: &Node) -> Vec<StaticPod> {
    node.installed_pods.iter().copied().filter(|pod| node.pods().check_ready(*pod).is_err()).collect()
}

/// Returns the pods that use a due certificate, are older than one of their files, or were left stopped.
fn outdated_pods(node: &Node, certificates: &[DueCertificate]) -> cli::Result<Vec<StaticPod>> {
    let context = "reading the static pods";
    let pods = node.pods();
    let mut outdated = pods.stopped().context(context)?;
    for &pod in &node.installed_pods {
        let files = pods.certificate_files(pod).context(context)?;
        let is_older =
            pods.process(pod).is_some_and(|process| !pods.modified_since_start(&process, &files).is_empty());
        if is_older || certificates.iter().any(|due| files.contains(&due.path)) {
            outdated.push(pod);
        }
    }

    Ok(outdated)
}

/// Adds the API server to etcd. Clients inside the cluster do not pass the balancers, and their requests would
/// stall on an API server whose etcd is down.
fn with_dependents(pods: Vec<StaticPod>) -> Vec<StaticPod> {
    let mut all = pods;
    if all.contains(&StaticPod::Etcd) {
        all.push(StaticPod::ApiServer);
    }
    all.sort();
    all.dedup();
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use StaticPod::{ApiServer, Etcd, Scheduler};

    #[test]
    fn the_api_server_restarts_with_etcd_but_not_the_reverse() {
        assert_eq!(with_dependents(vec![Scheduler, Etcd, Scheduler]), [Etcd, ApiServer, Scheduler]);
        assert_eq!(with_dependents(vec![ApiServer]), [ApiServer]);
    }
}
