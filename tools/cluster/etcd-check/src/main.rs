//! Checks or backs up an etcd cluster.
//!
//! `check` asks all members: those given with `--endpoints` or in the platform
//! document, and those that they know. It prints a record for each member, then
//! findings.
//!
//! To check the members, to back up a control plane and keep its seven newest
//! backups, and to take a plain snapshot of any etcd:
//!
//! ```sh
//! $ cd /etc/kubernetes/pki/etcd
//! $ etcd-check check --ca ca.crt --cert healthcheck-client.crt --key healthcheck-client.key ~/platform.yaml
//! $ etcd-check backup --dir /var/backups/bareplane --keep 7
//! $ etcd-check save --ca ca.crt --cert healthcheck-client.crt --key healthcheck-client.key \
//!       --endpoints 127.0.0.1:2379 --out /var/backups/etcd/$(date +%F).db
//! $ etcd-check prune apply /var/backups/etcd --keep 7
//! ```
//!
//! If no member answers:
//!
//! ```console
//! $ etcd-check check --endpoints http://127.0.0.1:1 || echo "status $?"
//! {"record":"etcd-member","id":null,"name":null,"host":null,"endpoint":"http://127.0.0.1:1",[..]"error":"refused",[..]
//! etcd-check: asking for the members: none answers: connection refused
//! status 3
//! ```
//!
//! `save` takes a snapshot from the healthiest member, checks it, and only then
//! gives it the name in `--out`. `backup` does the same on a kubeadm control plane,
//! and writes an archive that also has the PKI and the encryption keys. `verify`
//! checks the checksums and database pages of either. `prune` deletes old ones.
//!
//! To verify a backup, and to keep the two newest:
//!
//! ```console
//! $ etcd-check verify etcd.db
//! {"record":"etcd-backup","path":"etcd.db","ok":true,"size_bytes":36896,"sha256":[..],"db_bytes":36864,"revision":32,"keys":35,[..]
//! $ head -c 20000 etcd.db | etcd-check verify /dev/stdin || echo "status $?"
//! etcd-check: reading /dev/stdin: is not a file
//! status 2
//! $ for day in 1 2 3; do cp etcd.db $day.db; touch -d 2026-01-0$day $day.db; done; mkdir old; mv ?.db old
//! $ etcd-check prune apply old --keep 2
//! {"record":"change","target":"old","path":"old/1.db","action":"delete",[..]
//! $ etcd-check prune apply old --keep 2
//! ```
//!
//! `applied` prints the document that cluster-up(1) has applied last, with who applied it and how far the run got.
//! With `--out` it writes the operator's directory back: the document of the last apply that succeeded, its lock file,
//! and the manifests, charts and other files that it names. Secrets and certificates that it names by a path are not
//! among them. It reads a backup, or else the control plane on which it runs:
//!
//! ```sh
//! $ ssh root@cp1 etcd-check applied | jq -r .by
//! $ etcd-check applied --out site backup.tar
//! ```
//!
//! # Checks
//!
//! - quorum: a majority of the voting members answers and agrees; members that
//!   never started count, learners do not
//! - leader, raft-term: all members follow the same leader, in the same term
//! - unreachable, unstarted, learner, cut-off: members that do not take part
//! - raft-lag, apply-lag, latency, leader-changes: slow members
//! - db-size, fragmentation: size of the database against the quota (2 GiB, etcd's
//!   default, if unknown)
//! - nospace, corrupt: alarms
//! - version-mix, cluster-id, membership, no-member, even-members: members that do
//!   not belong together
//! - stale-member, missing-member, peer-url, member-name: differences from the
//!   platform document
//!
//! # Files
//!
//! Backups contain all Secrets of the cluster, so only their owner can read them.
//! While `save` runs, `DIR/NAME` is called `DIR/.NAME.*.draft`. If it is killed,
//! the next run removes that file.
//!
//! An archive is a tar file. After `tar -xf`, `sha256sum -c SHA256SUMS` checks it:
//!
//! - `backup.json`: the format's version, the time, and the cluster's name and CAs
//! - `etcd.db`: the snapshot
//! - `files/PATH`: the certificates directory with the CAs' private keys, and each
//!   file that a flag of the API server names, such as `--encryption-provider-config`;
//!   also the applied document and its directory
//!
//! With an archive, anyone can administer the cluster. The keys of a KMS provider are
//! not in it.
//!
//! # Exit status
//!
//! 0 healthy, saved, valid, or nothing to delete; 1 findings other than warnings,
//! backups to delete (`prune plan`), an invalid backup, no valid backup to keep, no applied document, or
//! `save` or `backup` refused because the data may be wrong (no quorum, no leader, a CORRUPT
//! alarm, several clusters) or `--out` is another cluster's backup (`--force` overrides); 2 invalid arguments, certificates
//! or document; 3 no member answers, the disk is full, or the time limit is
//! reached: try again.
//!
//! # Notes
//!
//! `save` and `backup` also work while a member is down. `backup` reaches etcd as the
//! API server does, so etcd may be external.
//!
//! Metrics are read over HTTP from each client URL and from `--metrics-url`.
//!
//! `prune` goes by modification time. Invalid backups do not count, and are deleted
//! once there are enough newer valid ones. The backup with the latest revision, the
//! newest valid archive and the newest valid `before-upgrade-*` are always kept, and the last does not count. There is no undo.
//!
//! `prune` deletes only backups of the cluster that the newest valid one is from, and no
//! other databases. Archives are told apart by the cluster's name and CAs. Plain snapshots
//! have only member IDs, which a restore changes, and which are the same for clusters with
//! the same peer URLs and token.
//!
//! cluster-restore(1) restores a kubeadm cluster. For any other, stop all members and
//! their clients, and run this on each member, with the same snapshot and a new token
//! (etcd 3.5 also has it as `etcdctl snapshot restore`):
//!
//! ```sh
//! etcdutl snapshot restore etcd.db --data-dir NEW_DIR --name NAME \
//!     --initial-cluster NAME=PEER_URL,… --initial-advertise-peer-urls PEER_URL \
//!     --initial-cluster-token TOKEN --bump-revision 1000000000 --mark-compacted
//! ```
//!
//! Without the membership flags, each member becomes a cluster of its own. Without the
//! last two, clients keep cached objects that no longer exist.

// `connect` turns the options into a `Connector`, with which `survey` queries all members. `record` prints
// the resulting `Survey`, and `checks` evaluates it. `save` streams a snapshot into an `AtomicFile`, for
// `backup` with the files of `control_plane`. `verify` and `prune` work on backup files only.
mod applied;
mod checks;
mod cluster;
mod connect;
mod control_plane;
mod prune;
mod record;
mod save;
mod survey;
mod verify;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use cli::{Answer, Error};

use crate::connect::ConnectArgs;
use crate::control_plane::{BackupArgs, ControlPlane};
use crate::prune::Retention;
use crate::survey::Survey;

/// Time limit for querying the members before a backup.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check the health of all members
    Check {
        #[command(flatten)]
        options: ConnectArgs,
        /// Time limit for the whole run
        #[arg(long, value_name = "DURATION", default_value = "10s")]
        timeout: cli::Duration,
    },
    /// Save a snapshot
    Save {
        #[command(flatten)]
        options: ConnectArgs,
        /// Write the backup to FILE, replacing an existing one
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// Take the backup even if the cluster is unhealthy, or FILE is from another cluster
        #[arg(long)]
        force: bool,
        /// Time limit for the whole run
        #[arg(long, value_name = "DURATION", default_value = "30m")]
        timeout: cli::Duration,
    },
    /// Save a snapshot with this control plane's PKI and encryption keys
    Backup {
        #[command(flatten)]
        options: BackupArgs,
        /// Take the backup even if the cluster is unhealthy, or FILE is from another cluster
        #[arg(long)]
        force: bool,
        /// Time limit for the whole run
        #[arg(long, value_name = "DURATION", default_value = "30m")]
        timeout: cli::Duration,
    },
    /// Check that backups are complete and undamaged
    Verify {
        /// The backup files
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Print the platform document and lock file that were applied last
    Applied {
        /// A backup [default: this control plane]
        #[arg(value_name = "FILE")]
        backup: Option<PathBuf>,
        /// Write the document and its files into DIR instead, as they were at the last apply that succeeded
        #[arg(long = "out", value_name = "DIR")]
        directory: Option<PathBuf>,
    },
    /// Delete old backups
    Prune {
        #[command(subcommand)]
        command: PruneCommand,
    },
}

#[derive(Subcommand)]
enum PruneCommand {
    /// Show what would be deleted
    Plan(PruneArgs),
    /// Delete old backups
    Apply(PruneArgs),
}

#[derive(clap::Args)]
struct PruneArgs {
    /// The directory of the backups
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Number of valid backups to keep
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    keep: u32,
    /// Also keep all backups younger than this many days
    #[arg(long, value_name = "DAYS")]
    keep_days: Option<u32>,
}

impl PruneArgs {
    fn retention(&self) -> Retention {
        let day = Duration::from_hours(24);
        Retention { valid_count: self.keep as usize, max_age: self.keep_days.map(|days| day * days) }
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!().for_people(), run)
}

fn run(args: &Args, out: &mut cli::Out) -> cli::Result {
    match &args.command {
        Command::Check { options, timeout } => {
            let connector = options.connector()?;
            let survey = Survey::collect(&connector, **timeout)?;
            for node in &survey.nodes {
                out.emit(&record::member_record(node))?;
            }
            ensure_any_response(&survey)?;
            out.emit_findings(checks::findings(&survey, connector.hosts.as_deref()))
        }
        Command::Save { options, out: target, force, timeout } => {
            take_backup(options, target, None, *force, **timeout, out)
        }
        Command::Backup { options, force, timeout } => {
            let node = options.read_control_plane()?;
            let target = options.prepare_target(&node.metadata)?;
            let answer = take_backup(&node.etcd_options()?, &target, Some(&node), *force, **timeout, out)?;
            match options.keep {
                Some(count) if answer == Answer::Yes => {
                    prune::apply(&options.dir, Retention { valid_count: count as usize, max_age: None }, out)
                }
                _ => Ok(answer),
            }
        }
        Command::Applied { backup, directory: None } => applied::print(backup.as_deref(), out),
        Command::Applied { backup, directory: Some(directory) } => {
            applied::write_back(backup.as_deref(), directory, out)
        }
        Command::Verify { files } => {
            let mut all_valid = true;
            for file in files {
                let backup = verify::verify_file(file)?;
                all_valid &= backup.ok;
                out.emit(&backup)?;
            }
            Ok(Answer::from(all_valid))
        }
        Command::Prune { command: PruneCommand::Plan(options) } => {
            prune::plan(&options.directory, options.retention(), out)
        }
        Command::Prune { command: PruneCommand::Apply(options) } => {
            prune::apply(&options.directory, options.retention(), out)
        }
    }
}

fn take_backup(
    options: &ConnectArgs,
    target: &Path,
    control_plane: Option<&ControlPlane>,
    force: bool,
    timeout: Duration,
    out: &mut cli::Out,
) -> cli::Result {
    let deadline = Instant::now() + timeout;
    let connector = options.connector()?;
    let survey = Survey::collect(&connector, SURVEY_TIMEOUT.min(timeout))?;
    ensure_any_response(&survey)?;
    if !save::check_backup_allowed(&survey, force, out)? {
        return Ok(Answer::No);
    }
    save::save(&connector, &survey, target, control_plane, force, deadline, out)
}

/// Fails if no member responded.
fn ensure_any_response(survey: &Survey) -> cli::Result<()> {
    if survey.responses().next().is_some() {
        return Ok(());
    }

    let failures: Vec<_> = survey.nodes.iter().filter_map(|node| node.failure.as_ref()).collect();
    let mut reasons: Vec<_> = failures.iter().map(|(_, text)| text.as_str()).collect();
    reasons.dedup();

    let reason = format!("none answers: {}", reasons.join("; "));
    let context = "asking for the members";

    // A TLS or permission error is permanent, so a retry cannot help even if other members are only down.
    if failures.iter().any(|(code, _)| ["tls", "invalid", "denied"].contains(code)) {
        return Err(Error::invalid(context, reason));
    }
    Err(Error::unavailable(context, reason))
}
