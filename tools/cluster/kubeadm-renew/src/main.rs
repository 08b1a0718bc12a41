//! Renews a node's certificates.
//!
//! On a control plane, `apply` has kubeadm renew the certificates and kubeconfigs,
//! restarts the static pods that use them, and checks that the API server and etcd
//! present the new ones. On every node it looks after the kubelet's certificates too.
//! `plan` shows what is due.
//!
//! This interrupts the node's API server and etcd. cluster-renew(1) runs it on one
//! node after the other, so that the cluster keeps working. On the node, as root:
//!
//! ```sh
//! $ kubeadm-renew plan --within 30d platform.yaml
//! $ kubeadm-renew apply --within 30d platform.yaml
//! ```
//!
//! A machine that has not joined has no certificates:
//!
//! ```console
//! $ kubeadm-renew plan --host w1 --root . platform.yaml || echo "status $?"
//! kubeadm-renew: reading the certificates of w1: it has not joined a cluster
//! status 2
//! ```
//!
//! # What is due
//!
//! - kubeadm's certificates and kubeconfigs: all, or those that expire `--within` the
//!   given time; and a certificate whose key does not match
//! - a static pod that was started before its certificate was written, also if it was
//!   renewed by hand; the API server restarts with its etcd
//! - the kubelet's self-signed serving certificate, which the kubelet never renews
//! - the kubelet's client certificate, if the kubelet has missed its own rotation
//! - kubelet.conf, if it embeds a certificate instead of naming the rotated one
//!
//! `--only-expired` repairs a node that no longer works: it renews what has expired
//! and the kubelet's client certificate, and restarts only the pods that are not ready.
//!
//! A worker has no CA key. If its kubelet is locked out, pipe `issue` on a control plane
//! into `apply --kubelet-credentials -` on the worker. cluster-renew(1) does that.
//!
//! # Taking turns
//!
//! The timer of `cluster.certificate_renewal` uses `--take-turns`. A control plane then waits
//! for the Lease `bareplane-renewal` in kube-system, and holds the cluster's lock. It ends
//! with status 3 while a flow runs, a roll is unfinished, or another API server is not
//! ready. In the last case it goes on, as with `--keep-etcd`, once half of `--within` has passed. A second before its API server stops, it drops the balancers' new connections with
//! `nft`, so that they choose another. A write may still time out if its etcd member is the
//! leader. A worker restarts only its kubelet, and not while it is cordoned or has no API.
//!
//! # Serving certificates of kubelets
//!
//! With `cluster.kubelet_certificates`, each kubelet requests its certificate from the cluster, and
//! again before it expires. `approve` runs as a service on every control plane. It approves a request
//! only if a node of the document has made it, for no more than that host's name, with or without
//! `network.domain`, and its addresses. Any other stays pending, with the warning `signing-request`.
//!
//! # Rotating the CA
//!
//! `new-ca` and `rotate` are the steps of `cluster-renew --rotate-ca`, which brings the keys to all nodes and keeps the
//! order of the phases. They replace the CAs of the front proxy and of a stacked etcd too.
//!
//! # Checks
//!
//! - external-ca: a certificate is due, but its CA's key is not on this node
//! - ca-expired: its CA has expired; kubeadm cannot renew a CA
//! - unreadable: a certificate or kubeconfig is damaged
//! - kubelet-locked-out: a worker needs `--kubelet-credentials`
//!
//! With any of these, `apply` changes nothing. Certificates that another CA has issued
//! are named in a warning and left alone.
//!
//! # Files
//!
//! - `/var/lib/bareplane/renew`: marks of unfinished work, and the keys of an unfinished rotation
//! - `/var/lib/bareplane/kubeadm/lock`: held by every change of this node
//!
//! # Exit status
//!
//! 0 renewed and checked, or nothing is due; 1 something is due (`plan`), or a check
//! failed; 2 invalid arguments or document, or not a node; 3 kubeadm failed, or the
//! time limit is reached: try again.
//!
//! # Notes
//!
//! After an interruption, the next `apply` finishes. With `--root`, nothing is restarted.
//!
//! A renewed certificate has the names of the old one; cluster-up(1) adds new ones. Its
//! validity is the cluster's `certificateValidityPeriod`, or one year if the API does not
//! answer. The old certificates stay valid until they expire: Kubernetes cannot revoke them.

// `plan` decides what is due, from `certificates` (kubeadm's) and `kubelet`. `apply` does it, with `issuer`
// for the calls of kubeadm, and `verify` checks the result.
mod apply;
mod approver;
mod certificates;
mod diversion;
mod issuer;
mod kubelet;
mod marks;
mod plan;
mod rotation;
mod rotation_objects;
mod signing_request;
mod turn;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use clap::{Parser, Subcommand};
use cli::{Answer, Error, Input, Out};
use kubeadm::KUBELET_CONF;
use kubeadm_node::Node;

use crate::certificates::Scope;
use crate::issuer::Issuer;
use crate::plan::Plan;
use crate::rotation::Rotation;
use crate::turn::Turn;

/// Size limit for the kubelet's credentials; far above a certificate and its key.
const MAX_CREDENTIALS_BYTES: u64 = 1 << 20;
const ISSUE_LOCK_TIMEOUT: Duration = Duration::from_mins(8);
const ROTATION_TIMEOUT: Duration = Duration::from_mins(8);

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what is due
    Plan {
        #[command(flatten)]
        node: NodeArgs,
        #[command(flatten)]
        scope: ScopeArgs,
    },
    /// Renew, restart and verify
    Apply {
        #[command(flatten)]
        node: NodeArgs,
        #[command(flatten)]
        scope: ScopeArgs,
        /// The output of `issue`, for a worker whose kubelet is locked out; standard input if `-`
        #[arg(long, value_name = "FILE")]
        kubelet_credentials: Option<Input>,
        /// Wait for the other control planes, and yield to any other operation; for a timer
        #[arg(long, requires = "within")]
        take_turns: bool,
        /// Time limit for the restarts
        #[arg(long, value_name = "TIME", default_value = "8m")]
        timeout: cli::Duration,
    },
    /// Start a rotation of the CA unless one is unfinished, and print its keys
    NewCa(NodeArgs),
    /// Take this node through a phase of that rotation
    Rotate {
        /// Whether to make the changes
        #[arg(value_parser = ["plan", "apply"])]
        mode: String,
        #[command(flatten)]
        node: NodeArgs,
        /// The phase
        #[arg(long)]
        phase: rotation::Phase,
    },
    /// Approve the serving certificates of the document's kubelets, until stopped
    Approve(NodeArgs),
    /// Print a new client certificate and its private key for another node's kubelet
    Issue {
        #[command(flatten)]
        node: NodeArgs,
        /// That node's host in the platform document
        #[arg(long = "for", value_name = "NAME")]
        recipient: String,
        /// That node's name in the cluster [default: the host's name]
        #[arg(long, value_name = "NAME")]
        node_name: Option<String>,
    },
}

#[derive(clap::Args)]
struct NodeArgs {
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Use DIR as the root directory (kubeadm's --rootfs)
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// The kubeadm program to run
    #[arg(long, value_name = "PROGRAM", default_value = "kubeadm")]
    kubeadm: PathBuf,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

#[derive(clap::Args)]
struct ScopeArgs {
    /// Renew only what expires within this time [default: everything]
    #[arg(long, value_name = "TIME")]
    within: Option<cli::Duration>,
    /// Renew only what no longer works, and restart no pod that is ready
    #[arg(long, conflicts_with = "within")]
    only_expired: bool,
    /// Do not restart etcd, which reads its certificates for each connection; for a cluster with a member down
    #[arg(long, conflicts_with = "only_expired")]
    keep_etcd: bool,
}

impl NodeArgs {
    fn open(&self) -> cli::Result<Node> {
        let node = kube_options::kubeadm::open_node(&self.file, self.host.as_deref(), &self.root)?;
        if !node.has_static_pods() && !node.root.path(KUBELET_CONF).exists() {
            let context = format!("reading the certificates of {}", node.host.name);
            return Err(Error::invalid(context, "it has not joined a cluster"));
        }
        Ok(node)
    }
}

impl ScopeArgs {
    fn scope(&self) -> Scope {
        match self.within {
            Some(time) => Scope::Within(*time),
            None if self.only_expired => Scope::Expired,
            None => Scope::All,
        }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Plan { node, scope } => {
            let node = node.open()?;
            let plan = Plan::build(&node, scope.scope(), false, scope.keep_etcd, SystemTime::now())?;
            let changes = plan.changes(&node);
            for change in &changes {
                out.emit(change)?;
            }
            let answer = out.emit_findings(&plan.findings)?;
            Ok(Answer::from(changes.is_empty() && answer == Answer::Yes))
        }
        Command::Apply { node: options, scope, kubelet_credentials, take_turns, timeout } => {
            let mut node = options.open()?;
            let credentials =
                kubelet_credentials.as_ref().map(|file| file.read(MAX_CREDENTIALS_BYTES)).transpose()?;
            let mut is_urgent = false;
            if *take_turns {
                let plan = Plan::build(
                    &node,
                    scope.scope(),
                    credentials.is_some(),
                    scope.keep_etcd,
                    SystemTime::now(),
                )?;
                if plan.changes(&node).is_empty() || !plan.findings.is_empty() {
                    return out.emit_findings(&plan.findings);
                }
                // A renewal is urgent once a certificate expires within half of `--within`.
                let half = Scope::Within(scope.within.map_or(Duration::ZERO, |time| *time / 2));
                is_urgent = !Plan::build(&node, half, true, true, SystemTime::now())?.certificates.is_empty();
            }

            let turn = if *take_turns { Some(Turn::take(&node, **timeout, is_urgent)?) } else { None };
            let keeps_etcd = scope.keep_etcd || turn.as_ref().is_some_and(|turn| turn.lacks_peer);
            let _lock = node.lock(Instant::now() + **timeout)?;
            let plan =
                Plan::build(&node, scope.scope(), credentials.is_some(), keeps_etcd, SystemTime::now())?;
            if !plan.findings.is_empty() {
                return out.emit_findings(&plan.findings);
            }

            let deadline = Instant::now() + **timeout;
            let is_in_service = *take_turns || keeps_etcd;
            apply::apply(&node, &options.kubeadm, &plan, credentials, is_in_service, deadline, out)?;
            if let Some(turn) = turn {
                turn.finish();
            }
            Ok(Answer::Yes)
        }
        Command::NewCa(options) => {
            let mut node = options.open()?;
            let _lock = node.lock(Instant::now() + ISSUE_LOCK_TIMEOUT)?;
            out.write(&rotation::start(&node, &options.kubeadm)?)?;
            Ok(Answer::Yes)
        }
        Command::Rotate { mode, node: options, phase } => {
            let mut node = options.open()?;
            if mode == "plan" {
                return Rotation::open(&node, *phase)?.plan(out);
            }
            let _lock = node.lock(Instant::now() + ROTATION_TIMEOUT)?;
            Rotation::open(&node, *phase)?.apply(&options.kubeadm, Instant::now() + ROTATION_TIMEOUT, out)
        }
        Command::Approve(node) => approver::run(
            &kube_options::kubeadm::open_node(&node.file, node.host.as_deref(), &node.root)?,
            out,
        ),
        Command::Issue { node: options, recipient, node_name } => {
            let mut node = options.open()?;
            let platform = &node.platform;
            let name = node_name.as_ref().unwrap_or(recipient);
            // The name comes from the other node, which must not obtain the identity of a third.
            if !platform.host(recipient).is_some_and(|host| platform.matches_node_name(host, name)) {
                let reason = format!("{name} is not the node name of a host {recipient} in the platform");
                return Err(Error::invalid("issuing a certificate", reason));
            }
            let _lock = node.lock(Instant::now() + ISSUE_LOCK_TIMEOUT)?;
            out.write(&Issuer::new(&node, &options.kubeadm)?.issue_kubelet_credentials(name)?)?;
            Ok(Answer::Yes)
        }
    }
}
