//! Restores a control plane from a backup.
//!
//! It replaces the data of this control plane's etcd member with the snapshot in a
//! backup of etcd-check(1), brings back the keys that the snapshot needs, and restarts
//! the static pods and the kubelet. All changes since the backup are lost.
//!
//! Use cluster-restore(1), which runs it on all control planes together. With a single
//! control plane, on that machine, as root:
//!
//! ```sh
//! $ kubeadm-restore plan --from backup.tar platform.yaml
//! $ kubeadm-restore apply --from backup.tar platform.yaml
//! ```
//!
//! With several, collect the output of `status` from all of them in one file, and give
//! it to each as `--members`. Run `apply --until stopped` on all, then `apply` on all at
//! the same time. A machine that kubeadm has not set up reports:
//!
//! ```console
//! $ kubeadm-restore status --from etcd.db --host cp2 --root . platform.yaml
//! {"record":"etcd-restore","name":"cp2","member":"cp2=https://10.77.0.22:2380","is_set_up":false,[..]
//! ```
//!
//! # Phases
//!
//! - prepared: etcdutl has built the new data directory, and missing keys are back;
//!   nothing was stopped
//! - stopped: the four static pods have exited
//! - started: data and keys are replaced, the members have formed one new cluster, and
//!   the pods are ready
//! - finished: the API answers at the cluster's address
//!
//! The members are the control planes that are set up. The others are left out, and join
//! again with cluster-up(1). If none is set up, the first gets the data and the keys, and
//! cluster-up builds the control plane around them.
//!
//! The new cluster has a new token. Its revision is raised, and older ones are marked as
//! compacted, so that every client reads its objects again. The revision follows the
//! clock, and so also rises if the same backup is restored twice.
//!
//! # Keys
//!
//! The service account keys and the encryption configuration become those of the backup.
//! CAs and the API server's other files are restored if they are missing or damaged, and
//! kubeadm issues the node's missing certificates. Run cluster-up afterwards if
//! `cluster.encryption` has changed since the backup. A plain snapshot has no keys.
//!
//! # Back from an upgrade
//!
//! If `cluster.kubernetes` is the version of the backup, and the static pods have a later
//! one, they get the manifests that the upgrade left in `/etc/kubernetes/tmp`. Run
//! cluster-up afterwards, which takes the kubelets back. With any other version in the
//! document, the manifests stay.
//!
//! # Checks
//!
//! - healthy: etcd has a quorum, and data that is not older than the backup (`--force`
//!   overrides)
//! - other-cluster: the backup has another cluster name, CA or etcd CA
//! - left-out: etcd runs on a control plane that is not among `--members`
//! - layout: etcd is external, has `--wal-dir`, or kubeadm's files are incomplete
//! - version: the backup is from a newer minor version of etcd or Kubernetes, or the
//!   manifests from before an upgrade are gone
//! - certificate: a certificate of this node has expired
//! - keys: the backup lacks keys that this node needs, or the API server cannot mount them
//!
//! # Testing a backup
//!
//! `test` starts an etcd and an API server from the backup's images, in a network of their own, and lists all Secrets
//! with the backup's keys. Its finding `secrets` has their number. It needs twice the backup's size on the disk of
//! `/var/lib/bareplane`, and the memory of a second API server.
//!
//! # Files
//!
//! - `/var/lib/etcd/member.before-ID`: the former data; remove it when all is well
//! - `/var/lib/bareplane/restore/before-ID`: the keys and manifests that were replaced
//! - `/var/lib/bareplane/restore/state.json`: the latest restore and its phase; without
//!   it, the next run starts over
//! - `/var/lib/bareplane/kubeadm/lock`: held by every change of this node
//!
//! # Exit status
//!
//! 0 the phase is reached, or this backup has just been restored; 1 a restore is due
//! (`plan`), or a check failed; 2 invalid arguments, document or backup; 3 a program
//! failed, or the time limit is reached: try again.
//!
//! # Notes
//!
//! After an interruption, the next `apply` with the same backup continues.
//!
//! etcdutl comes from etcd's image, which `ctr` mounts; it is etcdctl in the images of etcd
//! 3.5. With another runtime than containerd, give `--etcdutl`. With `--root`, nothing is
//! stopped, started or asked.

// `survey` writes this host's `etcd-restore` record, and `agreement` derives the same `Restore` on every host
// from all of them. `guard` checks it. `phases` carries it out, with `data` for etcd's directory and `keys`
// for the other files. `former` finds the manifests from before an upgrade.
mod agreement;
mod backup;
mod data;
mod former;
mod guard;
mod image;
mod keys;
mod phases;
mod rehearsal;
mod state;
mod survey;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use clap::{Parser, Subcommand};
use cli::{Answer, Error, Input, Out};
use cluster_records::EtcdRestore;
use kubeadm_node::Node;
use platform::Role;
use records::host_files::RESTORE_DIR;

use crate::agreement::Restore;
use crate::backup::Backup;
use crate::former::FormerManifests;
use crate::phases::Run;
use crate::state::Phase;

const TEST_TIMEOUT: std::time::Duration = std::time::Duration::from_mins(15);

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print what the other control planes have to know about this one
    Status(NodeArgs),
    /// Show what would be replaced
    Plan(RestoreArgs),
    /// Restore the backup into a scratch etcd, and read its Secrets; the cluster is left alone
    Test(NodeArgs),
    /// Restore this control plane
    Apply {
        #[command(flatten)]
        options: RestoreArgs,
        /// End after this phase
        #[arg(long, value_name = "PHASE", default_value = "finished")]
        until: Phase,
        /// The etcdutl program to run [default: that of etcd's image]
        #[arg(long, value_name = "PROGRAM")]
        etcdutl: Option<PathBuf>,
        /// The kubeadm program to run
        #[arg(long, value_name = "PROGRAM", default_value = "kubeadm")]
        kubeadm: PathBuf,
        /// Time limit for the whole run
        #[arg(long, value_name = "TIME", default_value = "15m")]
        timeout: cli::Duration,
    },
}

#[derive(clap::Args)]
struct NodeArgs {
    /// The backup: an archive or a plain snapshot
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Use DIR as the root directory
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

#[derive(clap::Args)]
struct RestoreArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// The output of `status` on all control planes that take part [default: this one, if it is the only one]
    #[arg(long, value_name = "FILE")]
    members: Option<Input>,
    /// Restore even if etcd is healthy
    #[arg(long)]
    force: bool,
}

impl NodeArgs {
    fn open(&self) -> cli::Result<(Node, Backup)> {
        let node = kube_options::kubeadm::open_node(&self.file, self.host.as_deref(), &self.root)?;
        if !node.host.has_role(Role::ControlPlane) {
            let context = format!("reading the static pods of {}", node.host.name);
            return Err(Error::invalid(context, "it is not a control plane in the platform"));
        }
        Ok((node, Backup::open(&self.from)?))
    }
}

impl RestoreArgs {
    fn agree(&self, node: &Node, backup: &Backup) -> cli::Result<Restore> {
        let context = "reading the members";
        let reports: Vec<EtcdRestore> = match &self.members {
            Some(file) => file.records()?.collect::<cli::Result<_>>()?,
            None if node.platform.control_planes().count() == 1 => vec![survey::report(node, backup)?],
            None => {
                let error = Error::invalid(context, "the platform has several control planes");
                return Err(error.hint("use cluster-restore, or give --members"));
            }
        };

        if !reports.iter().any(|report| report.name == node.host.name) {
            return Err(Error::invalid(context, format!("{} is not among them", node.host.name)));
        }
        if let Some(report) = reports.iter().find(|report| report.snapshot != backup.snapshot_hash) {
            return Err(Error::invalid(context, format!("{} has another backup", report.name)));
        }
        Ok(Restore::agree(&reports, self.force))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Status(options) => {
            let (node, backup) = options.open()?;
            out.emit(&survey::report(&node, &backup)?)?;
            Ok(Answer::Yes)
        }
        Command::Test(options) => {
            let (mut node, backup) = options.open()?;
            let deadline = Instant::now() + TEST_TIMEOUT;
            let _lock = node.lock(deadline)?;
            rehearsal::run(&node, &backup, deadline, out)
        }
        Command::Plan(options) => {
            let (mut node, backup) = options.node.open()?;
            let restore = options.agree(&node, &backup)?;
            let former = FormerManifests::adopt(&mut node, &backup)?;
            Run::resume(&node, &backup, &restore, &former)?.plan(out)
        }
        Command::Apply { options, until, etcdutl, kubeadm, timeout } => {
            let (mut node, backup) = options.node.open()?;
            let restore = options.agree(&node, &backup)?;

            // This check needs no lock. After a flow was killed, its earlier apply may still run here, holding the
            // lock and waiting for the other members. They start only when this host has confirmed the earlier phases.
            if Run::resume(&node, &backup, &restore, &FormerManifests::default())?.has_passed(*until) {
                return Ok(Answer::Yes);
            }

            let _lock = node.lock(Instant::now() + **timeout)?;
            node.create_private_dir(RESTORE_DIR)?;
            let former = FormerManifests::adopt(&mut node, &backup)?;
            let tools =
                phases::Tools { etcdutl: etcdutl.as_deref(), kubeadm, deadline: Instant::now() + **timeout };
            Run::resume(&node, &backup, &restore, &former)?.apply(*until, &tools, out)
        }
    }
}
