//! The checks that precede any change to the machine.

use std::time::{Duration, Instant};

use cli::Context;
use kubeadm::{InspectionScope, NodeChecker, Operation, Stage, cluster_info};
use records::Status;

use crate::options::InitContext;

/// Time limit for the request that detects an existing cluster at the endpoint.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the checks, and returns their findings in the checker.
pub(crate) fn run(ctx: &InitContext, stage: Stage) -> cli::Result<NodeChecker<'_>> {
    let mut checker = ctx.new_checker();
    check_stage(stage, &mut checker);

    let is_reset = ctx.node_root.is_reset().context("looking at /etc/kubernetes")?;
    let is_unfinished = matches!(stage, Stage::Unfinished { operation: Operation::Init, .. });
    if is_unfinished && !is_reset {
        // kubeadm would continue with the certificates and etcd data of the earlier document.
        let drift = ctx.check_drift(InspectionScope::Tree)?;
        checker.findings.extend(drift.critical_failures().cloned());
    }

    if !ctx.is_live {
        let reason = "an image tree has no addresses, no runtime and no network";
        checker.add_finding("machine", Status::NotApplicable, reason);
        return Ok(checker);
    }

    checker.check_address();
    checker.check_versions(&ctx.kubeadm_program);
    checker.check_runtime(&ctx.init_options.cri_socket);
    if is_reset {
        check_no_existing_cluster(&ctx.endpoint()?, &mut checker);
    }
    Ok(checker)
}

/// Fails if kubeadm has left files that an init cannot continue from.
fn check_stage(stage: Stage, checker: &mut NodeChecker) {
    let (status, reason) = match stage {
        Stage::Uninitialized => (Status::Pass, "no kubeadm files yet"),
        Stage::ControlPlane => (Status::Pass, "this is a control plane already"),
        Stage::Unfinished { operation: Operation::Init, .. } => {
            (Status::Warn, "an unfinished init is here: it will be continued")
        }
        Stage::Unfinished { operation: Operation::Join, .. } => (Status::Fail, "an unfinished join is here"),
        Stage::Worker => (Status::Fail, "this machine is already a worker of a cluster"),
        Stage::Inconsistent => (Status::Fail, "kubeadm files are here that kubeadm-init did not create"),
    };

    let finding = checker.add_finding("stage", status, reason);
    finding.file("/etc/kubernetes");
    if status == Status::Fail {
        finding.fix("`kubeadm reset` removes them, if they are not needed");
    }
}

/// Fails if a cluster already responds at `endpoint`. No response is fine: balancers hold the address only
/// while they have an API server.
fn check_no_existing_cluster(endpoint: &str, checker: &mut NodeChecker) {
    // Any response that names the ConfigMap counts, since a second cluster does more harm than a refusal.
    let response = cluster_info::fetch(endpoint, Instant::now() + REQUEST_TIMEOUT);
    let cluster_exists = response.is_ok_and(|body| body.contains("cluster-info"));

    if cluster_exists {
        let reason = "a cluster already answers at this address: a second one would hide it";
        checker
            .add_finding("cluster", Status::Fail, reason)
            .current(endpoint)
            .fix("`kubeadm-join renew` on one of its control planes, then `kubeadm-join apply` here");
    } else {
        checker
            .add_finding("cluster", Status::Pass, "no cluster answers at its address yet")
            .current(endpoint);
    }
}
