//! Removes a node from the cluster, to replace it.
//!
//! `apply` checks that the cluster can do without the node, cordons and drains it,
//! removes its etcd member, deletes the node, and prints the commands that add the
//! new machine. If it is interrupted, run it again: it continues where it stopped.
//! `plan` shows what would be done.
//!
//! To replace the control plane cp2; use `--force` only if its machine is dead and
//! switched off:
//!
//! ```sh
//! $ cd /etc/kubernetes/pki/etcd
//! $ etcd="--ca ca.crt --cert healthcheck-client.crt --key healthcheck-client.key"
//! $ node-replace plan --node cp2 --kubeconfig /etc/kubernetes/admin.conf $etcd ~/platform.yaml
//! $ node-replace apply --node cp2 --kubeconfig /etc/kubernetes/admin.conf $etcd ~/platform.yaml
//! $ node-replace apply --node cp2 --force --kubeconfig /etc/kubernetes/admin.conf $etcd ~/platform.yaml  # its machine is dead, and off
//! ```
//!
//! A second `apply` does nothing, and `undo` is no longer possible:
//!
//! ```console
//! $ mkdir done && printf '{"node":"cp2","uid":null,"cordoned":true,"member":null,"steps":[],"state":"finished"}' >done/journal.json
//! $ node-replace apply --node cp2 --journal done --kubeconfig admin.conf platform.yaml && echo nothing left to do
//! nothing left to do
//! $ node-replace undo --node cp2 --journal done --kubeconfig admin.conf platform.yaml || echo "status $?"
//! {"record":"step","step":"undo","ok":false,"elapsed_ms":[..],"error":"guard"}
//! node-replace: undoing: cp2 has left the cluster: this cannot be undone
//! status 1
//! ```
//!
//! # Steps
//!
//! - guard: refuses if the cluster cannot do without the node. The error is
//!   `quorum` if etcd has no majority, or would lose it. It is `guard` if no other
//!   control plane is ready, the kubeconfig points to the node itself, or its etcd
//!   member cannot be identified; and, unless you use `--force`, if nothing would
//!   recreate some of its pods, or the node does not answer, so that its pods
//!   cannot confirm that they have stopped. It is `other-target` if the journal was
//!   written for another cluster or node, or no node has an address of the platform.
//!   Before `--force` releases the pods of a node that does not answer, bmc-control(1) asks
//!   its BMC, if it has one. The error is `power` unless the machine is off; `--if-on warn` is for a
//!   BMC that cannot tell. A host without a BMC must accept no connection to its sshd or kubelet;
//!   `--if-on warn` is for a new machine at its address
//! - cordon: no new pods are scheduled on the node
//! - drain: evicts the pods, retries while a `PodDisruptionBudget` prevents it, and
//!   waits until they are gone. Pods of daemon sets and static pods stay. With
//!   `--force`, pods of a node that does not answer are deleted
//! - etcd-member: removes the node's member from etcd
//! - node: releases its volumes, and deletes the node, but never a new one with the
//!   same name
//!
//! # Volumes
//!
//! With `--force`, a node that does not answer and has network volumes gets the taint
//! `node.kubernetes.io/out-of-service`. Kubernetes then detaches them at once, instead
//! of after six minutes.
//!
//! The pod of a local volume waits for a node of the same name. Each such claim is
//! printed as a next step: cluster-restore-volume(1) for those that have a backup.
//! `--delete-local-volumes` deletes the others, and with them their data: a `StatefulSet`
//! gets a new, empty volume, and any other claim must be applied again.
//!
//! # Files
//!
//! `/var/lib/bareplane/node-replace/NODE/journal.json`, or `--journal DIR`.
//!
//! # Exit status
//!
//! 0 done, now or before; 1 changes pending (`plan`), or refused (`quorum`, `guard`
//! or `other-target` in the step record); 2 invalid arguments, document or
//! credentials; 3 a server does not answer, another run is active, or the time limit
//! is reached: try again.
//!
//! # Notes
//!
//! The node may be registered by the host's short name, full name or address. If
//! several nodes match, or only one of another name has the host's address, the run
//! is refused.
//!
//! Without a BMC, a machine that is cut off from the network looks like one that is off.
//! Its pods would run twice, so switch it off before you use `--force`.
//! The drain follows `maintenance.drain` of bareplane-platform(5).
//!
//! `undo` uncordons the node. It works until the etcd member is removed, and only in
//! the cluster that the journal names by the uid of the namespace kube-system.
//!
//! If the new machine has another address, remove the old node first. Then change
//! the platform document and render the balancers' configuration again
//! (lb-render(1)).
//!
//! To replace a node of the same name once more, use `--start-over`. etcd members
//! outside the platform document are found by etcd-check(1).

// `cluster` queries Kubernetes and etcd for a `ClusterState`, with the `maintenance` crate.
// `guard` decides whether the node may be removed. `apply` runs the steps and records each in the `journal`,
// so that a run can be resumed. `next_steps` lists the commands for the new machine.
mod apply;
mod cluster;
mod guard;
mod journal;
mod next_steps;
mod power;
mod volumes;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use kube_options::KubeconfigArgs;
use maintenance::identify;
use platform::{Host, Platform};
use records::host_files::REPLACE_DIR;

use crate::cluster::ClusterClient;
use crate::journal::{JournalStore, State};

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show what would be done
    Plan(ReplaceArgs),
    /// Remove the node, or continue an interrupted run
    Apply(ReplaceArgs),
    /// Uncordon the node, if its etcd member still exists
    Undo(ReplaceArgs),
}

#[derive(Group)]
struct ReplaceArgs {
    /// The node to remove: its short name, full name or address
    #[arg(long, value_name = "NAME")]
    node: String,
    #[command(flatten)]
    cluster: KubeconfigArgs,
    /// Members of etcd to ask, as URL or HOST:PORT [default: the platform's etcd hosts, or its control planes]
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// etcd's CA certificate, such as /etc/kubernetes/pki/etcd/ca.crt
    #[arg(long, visible_alias = "ca-file", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The client certificate for etcd
    #[arg(long, visible_alias = "cert-file", value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// The client certificate's key
    #[arg(long, visible_alias = "key-file", value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Peer URL of the node's etcd member [default: found by the node's addresses]
    #[arg(long, value_name = "URL")]
    peer_url: Option<String>,
    /// Keep the journal in DIR [default: /var/lib/bareplane/node-replace/NODE]
    #[arg(long, value_name = "DIR")]
    journal: Option<PathBuf>,
    /// Also delete pods that nothing recreates, and those of a node that does not answer
    #[arg(long)]
    force: bool,
    /// With --force, what to do if the host may be on: its BMC cannot tell, or it has none and its address answers
    #[arg(long, value_name = "ACTION", default_value = "stop")]
    if_on: power::IfOn,
    /// Delete the node's local claims that have no backup, so that their pods start elsewhere without their data
    #[arg(long)]
    delete_local_volumes: bool,
    /// Start again even if this node was replaced before
    #[arg(long)]
    start_over: bool,
    /// Grace period of the pods, in seconds [default: that of maintenance.drain, else each pod's own]
    #[arg(long, value_name = "SECONDS")]
    grace: Option<u32>,
    /// Time limit for the whole run [default: that of maintenance.drain for the drain, and 5m more]
    #[arg(long, value_name = "DURATION")]
    timeout: Option<cli::Duration>,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let (Command::Plan(options) | Command::Apply(options) | Command::Undo(options)) = &args.command;
    let is_undo = matches!(args.command, Command::Undo(_));
    let platform = options.file.parse_document(platform::parse)?;
    let host = options.host(&platform)?;
    let journal_store = options.open_journal(host, !matches!(args.command, Command::Plan(_)))?;
    let journal = journal_store.load(options.start_over && !is_undo)?;
    if let Some(journal) = journal.as_ref().filter(|journal| is_undo || journal.state != State::Undone)
        && journal.node.split('.').next() != Some(&host.name)
        && !identify::is_host(&platform, host, &journal.node)
    {
        let refusal =
            guard::other_target_refusal(format!("the journal is about {}, not {}", journal.node, host.name));
        return apply::report_refusal(
            &refusal,
            if is_undo { "undo" } else { "guard" },
            &mut cli::StepReporter::new(out),
        );
    }

    let connect = || ClusterClient::new(options, &platform, host);
    match (&args.command, journal) {
        (Command::Undo(_), None) => Err(Error::invalid("undoing", "nothing to undo")),
        (Command::Undo(_), Some(journal)) if journal.state == State::Finished => apply::report_refusal(
            &apply::cannot_undo(&journal.node),
            "undo",
            &mut cli::StepReporter::new(out),
        ),
        (Command::Undo(_), Some(journal)) => apply::undo(options, &connect()?, &journal_store, journal, out),
        (_, Some(journal)) if journal.state == State::Finished => match journal.cluster {
            Some(_) => apply::confirm_finished(options, &connect()?, &journal, out),
            None => Ok(Answer::Yes),
        },
        (Command::Plan(_), journal) => apply::plan(options, &connect()?, journal, out),
        (Command::Apply(_), journal) => apply::apply(options, &connect()?, &journal_store, journal, out),
    }
}

/// The default time for the steps beside the drain.
const TIME_BESIDE_DRAIN: Duration = Duration::from_mins(5);

impl ReplaceArgs {
    fn drain_timeout(&self, platform: &Platform) -> Duration {
        self.timeout.map_or(Duration::from_secs(platform.maintenance.drain.timeout_s.into()), Duration::from)
    }

    fn run_timeout(&self, platform: &Platform) -> Duration {
        self.timeout.map_or(self.drain_timeout(platform) + TIME_BESIDE_DRAIN, Duration::from)
    }
    fn host<'a>(&self, platform: &'a Platform) -> cli::Result<&'a Host> {
        platform.hosts.iter().find(|host| identify::is_host(platform, host, &self.node)).ok_or_else(|| {
            let names: Vec<_> = platform.hosts.iter().map(|host| host.name.as_str()).collect();
            Error::invalid("reading arguments", format!("{} is not a host of the platform", self.node))
                .hint(format!("the platform has {}", names.join(", ")))
        })
    }

    /// Opens the journal directory. A run that writes the journal sets `lock`.
    fn open_journal(&self, host: &Host, lock: bool) -> cli::Result<JournalStore> {
        let default_path = || PathBuf::from(REPLACE_DIR).join(&host.name);
        let path = self.journal.clone().unwrap_or_else(default_path);
        JournalStore::open(path, lock).context("opening the journal")
    }

    /// Returns the platform document's path as shown in the suggested commands.
    fn document_path(&self) -> String {
        match &self.file {
            Input::File(path) => path.display().to_string(),
            Input::Stdin => "platform.yaml".to_owned(),
        }
    }
}
