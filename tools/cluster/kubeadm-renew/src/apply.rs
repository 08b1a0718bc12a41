//! Carries out a plan: kubeadm's certificates, then the kubelet, without which no static pod restarts, then the
//! pods.

use std::path::Path;
use std::time::{Instant, SystemTime};

use cli::{Context, Out, StepReporter};
use kubeadm::ADMIN_CONF;
use kubeadm::static_pod::StaticPod;
use kubeadm_node::Node;
use records::{Action, NextStep};

use crate::certificates::{Scope, read_leaf};
use crate::diversion;
use crate::issuer::Issuer;
use crate::plan::{KUBELET_UNIT, Plan, unready_pods};
use crate::{marks, verify};

pub(crate) fn apply(
    node: &Node,
    kubeadm: &Path,
    plan: &Plan,
    kubelet_credentials: Option<Vec<u8>>,
    is_in_service: bool,
    deadline: Instant,
    out: &mut Out,
) -> cli::Result<()> {
    if plan.changes(node).is_empty() {
        return Ok(());
    }

    let mut steps = StepReporter::new(out);
    let is_repair = plan.scope == Scope::Expired && node.is_live;
    if is_repair {
        node.write(marks::REPAIR, b"", 0o600)?;
    }
    if !plan.certificates.is_empty() {
        renew_certificates(node, kubeadm, plan, steps.out)?;
        steps.done("renew")?;
    }

    if plan.kubelet.needs_restart() {
        renew_kubelet(node, kubeadm, plan, kubelet_credentials, deadline, steps.out)?;
        steps.done("restart-kubelet")?;
    }

    // etcd and the API server reload their certificates, and may have recovered by now.
    let pods = if is_repair { unready_pods(node) } else { plan.pods.clone() };
    if !pods.is_empty() {
        let interrupts_clients = is_in_service && node.is_live && pods.contains(&StaticPod::ApiServer);
        let _diversion = if interrupts_clients { diversion::start(&node.platform) } else { None };
        node.pods().restart(&pods, deadline).context("restarting the static pods")?;
        for pod in &pods {
            steps.out.emit(&node.change(&pod.manifest_path(), Action::Update))?;
        }
        steps.done("restart-pods")?;
    }

    if node.is_live {
        verify::wait_until_in_effect(node, plan, deadline)?;
    }

    node.remove(marks::REPAIR)?;
    steps.done("verify")
}

fn renew_certificates(node: &Node, kubeadm: &Path, plan: &Plan, out: &mut Out) -> cli::Result<()> {
    let issuer = Issuer::new(node, kubeadm)?;
    let options = issuer.renewal_options();
    let mut is_still_due = false;
    for due in &plan.certificates {
        issuer.renew(due, options)?;
        out.emit(&node.change(&due.path, Action::Update))?;
        let renewed = read_leaf(node, &due.path)?;
        is_still_due |= renewed.is_some_and(|leaf| plan.scope.includes(leaf.not_after, SystemTime::now()));
    }

    if is_still_due && plan.scope != Scope::All {
        cli::warn("the new certificates also expire within the given time: every run will renew them");
    }
    if plan.certificates.iter().any(|due| due.path == ADMIN_CONF) {
        out.emit(&NextStep {
            on: "the operator's machine".into(),
            command: "cluster-kubeconfig PLATFORM".into(),
            why: "copies of admin.conf, such as ~/.kube/config, still have the old certificate".into(),
        })?;
    }

    Ok(())
}

fn renew_kubelet(
    node: &Node,
    kubeadm: &Path,
    plan: &Plan,
    credentials: Option<Vec<u8>>,
    deadline: Instant,
    out: &mut Out,
) -> cli::Result<()> {
    let credentials = match (&plan.kubelet.locked_out_as, credentials) {
        (Some(name), None) => Some(Issuer::new(node, kubeadm)?.issue_kubelet_credentials(name)?),
        (_, credentials) => credentials,
    };
    node.write(marks::RESTART_KUBELET, b"", 0o600)?;
    plan.kubelet.write_files(node, credentials.as_deref())?;
    if node.is_live {
        kubeadm::static_pod::restart_kubelet(deadline).context("restarting the kubelet")?;
    }

    node.remove(marks::RESTART_KUBELET)?;
    let paths = plan.kubelet.paths().into_iter().chain([KUBELET_UNIT]);
    for record in paths.map(|path| node.change(path, Action::Update)) {
        out.emit(&record)?;
    }
    Ok(())
}
