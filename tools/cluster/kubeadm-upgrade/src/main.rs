//! Upgrades Kubernetes and containerd on one node.
//!
//! It brings a node that has joined to the versions of the platform document, in
//! kubeadm's order. It does not drain the node. cluster-up(1) runs it on one node
//! after another through node-roll(1), after a backup of etcd.
//!
//! `plan` prints each component's version before and after, and whatever forbids
//! the upgrade on this node. `skew` checks the whole cluster, from a control plane.
//!
//! ```console
//! $ mkdir -p node/etc/kubernetes node/var/lib/dpkg && touch node/etc/kubernetes/kubelet.conf
//! $ printf 'Package: kubelet\nStatus: hold ok installed\nVersion: 1.35.4-1.1\n' > node/var/lib/dpkg/status
//! $ kubeadm-upgrade plan --root node --host w1 platform.yaml | grep -o '"diff":"-kubelet.*'
//! "diff":"-kubelet 1.35.4\n+kubelet 1.36.3\n"}
//! $ sed -i s/1.35.4/1.34.3/ node/var/lib/dpkg/status
//! $ kubeadm-upgrade plan --root node --host w1 platform.yaml | grep -o '"fix":"[^"]*"'
//! "fix":"upgrade to 1.35 first: set cluster.kubernetes, or hosts[].kubernetes for one node"
//! ```
//!
//! By hand, as root. First on each control plane in turn, then on every node in turn,
//! while it is drained:
//!
//! ```sh
//! $ kubeadm-upgrade apply --stop-after control-plane platform.yaml
//! $ kubeadm-upgrade apply platform.yaml
//! ```
//!
//! # Stages
//!
//! - prepare: switches the package repository with repo-setup(1), installs kubeadm
//!   alone, and downloads the other packages and a control plane's images. Nothing
//!   that runs is changed
//! - control-plane: `kubeadm upgrade apply` on the first control plane, `kubeadm
//!   upgrade node` on the others. kubeadm also upgrades etcd and the add-ons,
//!   and renews the certificates. While other control planes serve and all members of
//!   etcd are healthy, the four static pods first get kubeadm's new manifests in one
//!   restart, and the former ones back if they do not start. An add-on that is absent,
//!   or that `cluster.kube_proxy` excludes, is not installed
//! - node: `kubeadm upgrade node` on a worker; containerd, if it is older than
//!   `cluster.runtime.containerd`; its configuration and pause image, with
//!   runtime-config(1); then kubelet and kubectl. It ends when the node reports the
//!   new version
//!
//! A host with its own `kubernetes` version is kept at that version, or brought to it
//! if it is a worker.
//!
//! # Checks
//!
//! - kubernetes-version: no downgrade, and no skipped minor version. A kubelet does go
//!   back to the version of the API servers, as after a restore
//! - version-skew: no kubelet becomes newer than an API server, or falls more than
//!   three minor versions behind one; API servers stay within one minor version
//! - etcd-version: etcd 3.6 needs 3.5.20 first, and 3.5.26 is advised; 3.7 needs
//!   3.6.11
//! - kubeadm-config: the new kubeadm and etcd accept the cluster's configuration
//! - lost-setting: kubeadm rewrites the static pods, the kubelet's configuration,
//!   kube-proxy and `CoreDNS`, which undoes edits by hand. Each is compared whole with
//!   what the node's kubeadm renders, or else with kubeadm's known defaults. An edit
//!   that may come from a patch or a controller is a warning
//! - second-manifest: the kubelet may run a copy of a manifest instead of the new one
//! - patches: the node was set up with patches, which must be given again
//! - kubelet-flags: the new kubelet would not start with a flag that is set
//! - cgroup: from 1.35 the kubelet needs cgroup v2, or `failCgroupV1: false`
//! - containerd: 1.38 needs containerd 2; a new containerd can use the configuration;
//!   an upgrade that skips releases is a warning
//! - disk-space: kubeadm copies etcd's data to `/etc/kubernetes/tmp`
//! - unfinished-upgrade: a warning that an earlier run will be continued
//!
//! # Files
//!
//! - `/var/lib/bareplane/kubeadm/upgrade.json`: exists while an upgrade is unfinished
//! - `/var/lib/bareplane/kubeadm/settings.json`: updated with what kubeadm wrote
//! - `/var/lib/bareplane/kubeadm/lock`: held by every change of this node
//! - `/etc/kubernetes/tmp`: the former manifests stay there, for kubeadm-restore(1).
//!   The copies of etcd's data
//!   that this upgrade made are deleted once the control plane is ready
//!
//! # Exit status
//!
//! 0 nothing to do, or done; 1 an upgrade is due (`plan`), or refused by a check;
//! 2 invalid arguments or document; 3 a package cannot be installed, kubeadm failed,
//! the API does not answer, or the time limit is reached: try again.
//!
//! # Notes
//!
//! After an interruption, run `apply` again. It puts back a manifest that kubeadm had
//! moved away, rolls back a new one that does not start (except etcd's), and repeats
//! kubeadm's run. To give up an upgrade that has changed no static pod and no kubelet,
//! restore the version in the document and run `apply`. Later, the way back is the
//! backup: see kubeadm-restore(1).
//!
//! Holds of apt and version locks of dnf are kept, at the new version. Until its turn
//! comes, the kubelet is held, so that no other package upgrade installs it.
//!
//! containerd is never downgraded.

// `installation` reads the versions on this node, `cluster` those in the API, and `progress` the record of an
// unfinished upgrade. `work` decides what is due; `skew` and `preflight` decide whether it may start. `apply`
// runs the stages, with `kubeadm_run` for kubeadm and what it leaves behind.
// `render` has kubeadm render the new files, for `edits`, which compares them, and for `restart`.
mod apply;
mod cluster;
mod edits;
mod installation;
mod kubeadm_run;
mod options;
mod preflight;
mod programs;
mod progress;
mod render;
mod restart;
mod skew;
mod versions;
mod work;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::{Answer, Context, Error, Out};
use platform::Selector;
use records::{Finding, Severity, Status};

use crate::options::{NodeArgs, UpgradeArgs};
use crate::progress::Progress;
use crate::work::{Phase, Work};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check that the whole cluster can be upgraded; run it on a control plane
    Skew {
        /// Assume that only these hosts are upgraded, such as 'role=control-plane'
        #[arg(long, value_name = "EXPR")]
        select: Option<Selector>,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Show what would be upgraded on this node
    Plan(UpgradeArgs),
    /// Upgrade this node
    Apply {
        #[command(flatten)]
        options: UpgradeArgs,
        /// Time limit for the whole run
        #[arg(long, value_name = "TIME", default_value = "30m")]
        timeout: cli::Duration,
    },
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Skew { select, node } => check_skew(node, select.as_ref(), out),
        Command::Plan(options) => plan(options, out),
        Command::Apply { options, timeout } => apply::run(options, **timeout, out),
    }
}

fn check_skew(args: &NodeArgs, selector: Option<&Selector>, out: &mut Out) -> cli::Result {
    let node = args.open()?;
    if !node.is_control_plane()? {
        let reason = format!("{} is not a running control plane", node.host.name);
        return Err(Error::invalid("checking the cluster", reason).hint("run this on a control plane"));
    }

    let cluster = node.api()?.cluster().context("reading the cluster's versions")?;
    let entries: Vec<_> = node.platform.host_entries().collect();
    for term in selector.iter().flat_map(|selector| selector.unmatched_terms(&entries)) {
        cli::warn_with_hint(term.message, term.hint);
    }

    let entries = entries.into_iter().filter(|entry| selector.is_none_or(|s| s.matches(entry)));
    let selected: Vec<_> = entries.map(|entry| entry.name).collect();
    out.emit_findings(skew::check_cluster(&node.platform, &selected, &cluster))
}

fn plan(args: &UpgradeArgs, out: &mut Out) -> cli::Result {
    let node = args.node.open()?;
    if !node.has_joined()? {
        return Ok(Answer::Yes);
    }

    let state = node.state()?;
    let progress = Progress::load(&node.root)?;
    let work = Work::new(&state, &node.target, progress.as_ref());
    let mut findings = skew::check_node(&node.host.name, &state, &node.target, &work);
    let is_due = findings.is_empty() && work.is_due(args.stop_after);
    if is_due {
        let changes = work.changes(&node.host.name, &state, &node.tools(), &node.target, args.stop_after);
        for change in &changes {
            out.emit(change)?;
        }
        findings.extend(preflight::check(&node, args, &state, &work, progress.as_ref())?);
        if work.phase != Phase::NotStarted {
            let reason = "an earlier upgrade of this node was not finished, and will be continued";
            findings.push(warning(&node.host.name, "unfinished-upgrade", reason));
        }
    }

    let answer = out.emit_findings(findings)?;
    Ok(if is_due { Answer::No } else { answer })
}

/// Builds a finding that forbids the upgrade.
fn refusal(target: &str, check: &str, why: impl Into<String>, fix: impl Into<String>) -> Finding {
    Finding {
        status: Status::Fail,
        severity: Severity::Critical,
        fix: Some(fix.into()),
        ..warning(target, check, why)
    }
}

/// Builds a finding that does not stop the upgrade.
fn warning(target: &str, check: &str, why: impl Into<String>) -> Finding {
    Finding {
        tool: "kubeadm-upgrade".into(),
        target: target.into(),
        check: check.into(),
        status: Status::Warn,
        severity: Severity::Medium,
        why: why.into(),
        ..Finding::default()
    }
}
