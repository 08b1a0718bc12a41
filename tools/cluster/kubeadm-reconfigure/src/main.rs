//! Puts changed settings into effect on a running node.
//!
//! It compares the node with the documents as kubeadm-init(1) does, lets kubeadm
//! render the files that differ, and restarts only the components that read them.
//! A component that does not come back gets its previous files again. On a control
//! plane it also updates the cluster's `ConfigMaps`, so that joins and upgrades keep
//! the settings, and the add-ons kube-proxy and `CoreDNS`.
//!
//! cluster-up(1) runs it on one node after the other, through node-roll(1). By hand,
//! as root and with the options that the cluster was created with:
//!
//! ```sh
//! $ kubeadm-reconfigure plan --extra kube-proxy.yaml platform.yaml
//! $ kubeadm-reconfigure apply --extra kube-proxy.yaml platform.yaml
//! ```
//!
//! A machine that has not joined is refused:
//!
//! ```console
//! $ kubeadm-reconfigure plan --root . --host w1 platform.yaml 2>/dev/null | jq -r .why
//! this machine has not joined as a worker
//! ```
//!
//! # Refusals
//!
//! These changes cannot work on a running cluster. They are critical findings, and
//! `apply` then changes nothing:
//!
//! - the version (see kubeadm-upgrade(1)), the cluster's name, and the node's name and address
//! - the endpoint, unless it moves from one of `network.extra_vips` and the API answers at the new one
//! - the networks of pods and services, the node mask and the DNS domain
//! - etcd's data directory, peer address and minor version; another etcd, or another
//!   prefix in it; the directory of the certificates
//! - dropping the issuer of the service account tokens
//! - the kubelet's cgroup driver, runtime and directories
//! - a quota below the size of etcd's data, and a limit of pods below those that the node runs
//!
//! Unless `--force` is given, it also refuses to lose what the documents never had: a
//! flag, volume, probe, container or any other field that was changed by hand, patches,
//! and keys in your own encryption file. If its file needs no other change, a flag,
//! volume, variable or field of the kubelet is an ordinary finding. Keep other edits of
//! a manifest with `--patches`, or with `patches.directory` in `--extra`: that of an
//! `InitConfiguration` on the first control plane, and of a `JoinConfiguration` on the
//! other nodes. A new certificate keeps names that were added by hand.
//! Taints are reported, not changed, and so is a kube-proxy that `cluster.kube_proxy`
//! does not want.
//!
//! # Encryption keys
//!
//! Switching encryption on or off, and rotating its key, takes three rounds over all
//! control planes: every API server learns the new key; then each writes with it;
//! then all Secrets are rewritten, and the old key is removed. Each round follows
//! from the keys in effect, so an interrupted rotation continues where it is. One
//! round by hand, to be repeated until `next-keys` exits with 0:
//!
//! ```sh
//! $ kubeadm-reconfigure export-keys --out cp1.keys      # on every control plane
//! $ kubeadm-reconfigure next-keys --out next.keys platform.yaml cp1.keys cp2.keys cp3.keys
//! $ kubeadm-reconfigure apply --encryption-config next.keys platform.yaml      # on each in turn
//! ```
//!
//! When `next-keys` reports the check remove-key, first run `rewrite-secrets` on one
//! control plane, and give `apply` the option `--prune`.
//!
//! With `cluster.encryption`, the keys of an encryption file of your own are taken
//! over, if it encrypts Secrets alone and without KMS.
//!
//! # Files
//!
//! - `/etc/kubernetes`, `/var/lib/kubelet`: the files that kubeadm-init(1) compares
//! - `/var/lib/bareplane/kubeadm/settings.json`: the settings that the node was last
//!   configured with
//! - `/var/lib/bareplane/kubeadm/reconfigure-node.json`, `reconfigure-cluster.json`:
//!   the previous state while a change is unfinished. The next `apply` restores it and
//!   starts again
//! - `/var/lib/bareplane/kubeadm/lock`: held by every change of this node
//!
//! # Exit status
//!
//! 0 the node is as the documents say; 1 changes pending (`plan`, `next-keys`), a
//! finding remains, the change is refused, or it was rolled back; 2 invalid arguments
//! or document; 3 kubeadm, the kubelet or the API server failed: try again.
//!
//! # Notes
//!
//! With `--root`, only the files change. There is no undo: restore the documents, and
//! apply them.

// `request` resolves the command line. `plan` decides which files change, with `render` (kubeadm's dry runs),
// `limits` (changes that cannot work) and `encryption`. `apply` makes each change under a `journal`, and
// `restart` puts it into effect. `cluster` and `addons` do the same for the objects in the API. `rotation`
// holds the subcommands for the keys.
mod addons;
mod apply;
mod cluster;
mod encryption;
mod endpoint;
mod journal;
mod limits;
mod load;
mod plan;
mod render;
mod request;
mod restart;
mod rotation;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Out, StepReporter};
use kubeadm_node::CLUSTER_SCOPE;
use records::{Finding, Severity, Status};

use crate::cluster::ClusterPlan;
use crate::journal::Journal;
use crate::plan::NodePlan;
use crate::request::{NodeArgs, Request, Scope};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Compare this node with the documents
    Check(NodeArgs),
    /// Show what would change
    Plan(NodeArgs),
    /// Change the files, and restart the components that read them
    Apply {
        #[command(flatten)]
        options: NodeArgs,
        /// Time limit for each component to stop, and to become ready
        #[arg(long, value_name = "TIME", default_value = "4m")]
        timeout: cli::Duration,
    },
    /// Copy this control plane's encryption keys to a private file
    ExportKeys(rotation::ExportArgs),
    /// Write the keys of the next round of a rotation to a private file
    NextKeys(rotation::NextArgs),
    /// Write all Secrets again, with this control plane's first key
    RewriteSecrets,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Check(options) => check(&options.resolve()?, out),
        Command::Plan(options) => plan(&options.resolve()?, out),
        Command::Apply { options, timeout } => {
            let mut request = options.resolve()?;
            let _lock = request.node.lock(Instant::now() + **timeout)?;
            apply(&request, **timeout, out)
        }
        Command::ExportKeys(export) => export.run(),
        Command::NextKeys(next) => next.run(out),
        Command::RewriteSecrets => rotation::rewrite_secrets(out),
    }
}

fn check(node: &Request, out: &mut Out) -> cli::Result {
    let mut checker = node.checker();
    if node.check_stage(&node.root, &mut checker)? {
        let scope = if node.has_scope(Scope::Cluster) { CLUSTER_SCOPE } else { node.inspection_scope() };
        let desired = node.desired(&node.root, node.platform.cluster.encryption)?;
        checker.check_drift(&node.root, &desired, scope).context("comparing the settings")?;
    }
    for scope in [Scope::Node, Scope::Cluster] {
        if Journal::load(&node.root, scope)?.is_some() {
            checker
                .add_finding("unfinished-change", Status::Fail, "a change of settings was interrupted")
                .fix("`kubeadm-reconfigure apply` continues");
        }
    }

    out.emit_findings(checker.findings)
}

fn plan(node: &Request, out: &mut Out) -> cli::Result {
    let (node_plan, cluster_plan) = make_plans(node)?;
    let findings = remaining_findings(node, &node_plan, &cluster_plan);
    let mut changes = Vec::new();
    if node.has_scope(Scope::Node) {
        changes.extend(node_plan.changes());
    }

    changes.extend(&cluster_plan.changes);
    for change in &changes {
        out.emit(change)?;
    }

    out.emit_findings(&findings)?;
    Ok(Answer::from(changes.is_empty() && findings.is_empty()))
}

fn apply(node: &Request, timeout: Duration, out: &mut Out) -> cli::Result {
    let mut steps = StepReporter::new(out);
    if node.has_scope(Scope::Node) {
        apply::roll_back_unfinished(node, timeout, &mut steps)?;
    }
    if node.has_scope(Scope::Cluster) {
        cluster::roll_back_unfinished(node, &mut steps)?;
    }

    let (node_plan, cluster_plan) = make_plans(node)?;
    let refusals: Vec<_> =
        node_plan.findings.iter().chain(&cluster_plan.findings).filter(|f| is_critical(f)).collect();
    if !refusals.is_empty() {
        steps.out.emit_findings(refusals)?;
        steps.failed("check", "guard")?;
        return Ok(Answer::No);
    }

    let mut fixed_count = 0;
    if node.has_scope(Scope::Node) {
        if !apply::apply_plan(node, &node_plan, timeout, &mut steps)? {
            return Ok(Answer::No);
        }
        fixed_count += node_plan.changes().count();
    }

    if node.has_scope(Scope::Cluster) {
        // The API server may not have answered before its restart.
        let cluster_plan = ClusterPlan::make(node, &node_plan)?;
        if !cluster_plan.apply(node, &node_plan.desired, timeout, &mut steps)? {
            return Ok(Answer::No);
        }
        fixed_count += cluster_plan.changes.len();
    }

    let (mut node_plan, mut cluster_plan) = make_plans(node)?;
    // A change that is still due did not have its effect.
    node_plan.findings.append(&mut node_plan.resolved_findings);
    cluster_plan.findings.append(&mut cluster_plan.resolved_findings);
    plan_apply::report_remaining(fixed_count, &remaining_findings(node, &node_plan, &cluster_plan), steps.out)
}

/// Plans the node's files even for the cluster's objects alone: that plan finds the changes that cannot work.
fn make_plans(node: &Request) -> cli::Result<(NodePlan, ClusterPlan)> {
    let node_plan = NodePlan::make(node)?;
    let has_cluster_plan = node.has_scope(Scope::Cluster) && node_plan.has_joined;
    let cluster_plan =
        if has_cluster_plan { ClusterPlan::make(node, &node_plan)? } else { ClusterPlan::default() };
    Ok((node_plan, cluster_plan))
}

/// Returns the failures that the plans do not resolve, as far as the options select them.
fn remaining_findings(node: &Request, node_plan: &NodePlan, cluster_plan: &ClusterPlan) -> Vec<Finding> {
    let node_findings = node_plan.findings.iter().filter(|f| node.has_scope(Scope::Node) || is_critical(f));
    let findings = node_findings.chain(&cluster_plan.findings).filter(|finding| finding.is_failing());
    findings.filter(|finding| !node.ignores_findings || is_critical(finding)).cloned().collect()
}

fn is_critical(finding: &Finding) -> bool {
    finding.is_failing() && finding.severity == Severity::Critical
}
