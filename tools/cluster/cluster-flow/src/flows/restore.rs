//! Restores a cluster from a backup after etcd has lost its quorum or its data. All
//! changes since the backup are lost; a plan and a run say how old it is.
//!
//! # The restore
//!
//! The backup is copied to the control planes, for a plan too, and removed at the
//! end. kubeadm-restore(1) checks it, and refuses a healthy cluster or another's
//! backup. All control planes build their new data, then all stop, then all start
//! as one new etcd cluster, with the backup's keys. The kubelets restart, those of
//! the workers in turn, and an unfinished roll is aborted. The old data stays in
//! /var/lib/etcd/member.before-ID. After an interruption or a failure, run it again
//! with the same file: it continues.
//!
//! Roles that cluster-kubeconfig(1) has withdrawn since the backup are withdrawn
//! again. If the API could not list the roles before the restore, all of its roles
//! go, and the commands that grant them again are printed. Other bindings that have
//! come back are named.
//!
//! # New disks
//!
//! A control plane with a new disk is left out, and cluster-up(1) joins it later.
//! If all disks are new, cluster-up builds the first around the restored data:
//!
//! ```text
//! cluster-up --part hosts,repositories,packages,nodes,runtime platform.yaml
//! cluster-restore --from backup.tar platform.yaml
//! cluster-up platform.yaml
//! ```
//!
//! cluster-restore-volume(1) then brings back the data of the nodes' own volumes.
//!
//! # Other cases
//!
//! To go back from an upgrade, set cluster.kubernetes to the backup's version,
//! restore the backup `before-upgrade` with --force, and run cluster-up.
//!
//! A control plane outside --select has the old data: keep it off, or reset it. If
//! the document has changed since the backup, run cluster-up afterwards.
//!
//! # Output
//!
//! Prints a record for each step and each replaced file.
//!
//! # Exit status
//!
//! 0 restored, and the API answers; 1 refused, a plan has a restore due, a test
//! failed, or cluster-up has to run; 2 the backup, the document or an option is
//! invalid; 3 a host is unreachable, or a step failed: run it again.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use cli::Context;
use cluster_records::StoredBackup;
use platform::SafeDefault;
use serde::Deserialize;

use super::backup::Verification;
use super::volumes::steps::{self, Keys};
use crate::hosts::{Host, Hosts};
use crate::manual::Manual;
use crate::options::{flag, option};
use crate::outcome::{Outcome, Stop, Verb};
use crate::part::{Parts, Phase};
use crate::remote::{Arg, HostFile, Remote};
use crate::reply::{HostFinding, Hosted, Outline, Reply};
use crate::run::{Roll, Run};

/// One preflight and plan, [`Restore::check`], covers all phases.
const PARTS: &Parts<Restore> = &[
    &Phase {
        name: "prepare",
        hosts: Hosts::control_planes,
        work: |run, restore: &Restore, hosts| restore.reach(run, hosts, "prepared"),
    },
    &Phase { name: "stop", hosts: Hosts::control_planes, work: stop },
    &Phase {
        name: "start",
        hosts: Hosts::control_planes,
        work: |run, restore: &Restore, hosts| restore.reach(run, hosts, "started"),
    },
    &Phase { name: "kubelets", hosts: |hosts| hosts.joined().workers(), work: restart_kubelets },
    &Phase { name: "verify", hosts: Hosts::control_planes, work: finish },
];
/// ssh-fan holds its input in memory.
const CHUNK_BYTES: u64 = 128 << 20;
/// A restarted kubelet reports its pods as not ready until it has probed them, by default within ten seconds.
const KUBELET_PAUSE: Duration = Duration::from_secs(15);
const MAX_KUBELET_BATCHES: usize = 20;

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("restore.rs"),
    plan: "prints what would be replaced",
    shared_options: &[("select", "Restore only these nodes, such as 'name!=cp3'")],
};

#[derive(clap::Args)]
pub(super) struct Args {
    /// A local backup of cluster-backup(1) or the timer, or a plain snapshot; with --identity also `latest`, or a
    /// name in the store of cluster.backup.offsite
    #[arg(long, value_name = "FILE")]
    from: String,
    /// The private key of an encrypted backup; see backup-store(1)
    #[arg(long, value_name = "FILE")]
    identity: Option<String>,
    /// The path of etcdutl on the control planes [default: from etcd's image]
    #[arg(long, value_name = "PATH")]
    etcdutl: Option<String>,
    /// Restore even if etcd is healthy
    #[arg(long)]
    force: bool,
    /// Only restore into a scratch etcd on one control plane, and read the Secrets; with --identity also restore
    /// and check three claims there. The cluster is not touched
    #[arg(long, conflicts_with_all = ["force", "etcdutl"])]
    test: bool,
}

#[derive(Deserialize)]
struct Member {
    is_set_up: bool,
}

/// A restore whose backup is on the control planes, and which kubeadm-restore has accepted there.
struct Restore {
    args: Args,
    /// The control planes' records, for each other.
    members: HostFile,
    plan: Reply,
    /// Whether no control plane has its former disk, as in a cluster that is built again.
    has_new_disk: bool,
}

pub(super) fn run(run: &mut Run, mut args: Args) -> Outcome {
    if let Some(identity) = &args.identity {
        args.from = fetch_backup(run, &args.from, identity)?;
    } else if is_encrypted(&args.from) {
        return run.refuse(2, "an encrypted backup needs its private key: add --identity FILE");
    }

    verify_backup(run, &args.from)?;
    // The restore depends on no balancer.
    for host in run.inventory.iter_mut() {
        host.is_selected &= host.is_node();
    }

    super::require_control_plane(run)?;
    if args.test {
        return test(run, &args.from, args.identity.as_deref());
    }

    run.announce_preflight("check", PARTS);
    run.log_in_and_lock()?;
    run.report_missing()?;

    let backup = describe_backup(run, &args.from)?;
    let mut restore = Restore::check(run, args)?;
    let is_due = !run.is_plan() && !restore.plan.changes()?.is_empty();
    if is_due {
        run.note_start(vec![format!("restore {backup}")])?;
        run.run_parts(&mut restore, PARTS)?;
    }

    // On a new machine, cluster-up does this once the API runs.
    if is_due || (run.any_host(Host::has_saved_access) && !run.is_plan()) {
        run.step(
            &keeper_of_access(run).joined(),
            &Remote::standalone_step("review-access").arg(Verb::Apply).tolerating_findings(),
        )?;
    }

    // Print the plan's next steps, and its other records unless the restore has applied them. `Restore::check` has
    // reported its findings.
    let mut remaining = restore.plan.without("ssh-result");
    remaining.retain(|line| match Outline::parse(line).record.as_str() {
        "next-step" => true,
        "finding" => false,
        _ => !is_due,
    });
    run.findings.is_unresolved |= !remaining.is_empty();
    run.report.lines(remaining);

    if restore.has_new_disk && run.platform().offsite().is_some() {
        let inner = steps::restore_lost(run, restore.args.identity.as_deref());
        run.report.records(&[Hosted { host: None, inner }]);
    }
    Ok(())
}

/// Whether `--from` names an encrypted file, or the newest backup of the off-site store.
fn is_encrypted(from: &str) -> bool {
    let names_store = from == "latest" && !Path::new("latest").exists();
    Path::new(from).extension() == Some("age".as_ref()) || names_store
}

/// Returns the control plane that holds the list of roles from before the restore.
fn keeper_of_access(run: &Run) -> Hosts {
    let planes = run.selected().control_planes();
    planes.first_joined_or_first()
}

/// Says how old the backup is, and returns its name for the history.
fn describe_backup(run: &mut Run, path: &str) -> Outcome<String> {
    let context = format!("reading {path}");
    let file = File::open(path).context(&context)?;
    if !archive::backup::is_archive(&file) {
        run.report.message("the snapshot does not tell its age; all changes since it was taken are lost");
        return Ok("a snapshot".to_owned());
    }

    let metadata = archive::backup::read_metadata(&file).context(&context)?;
    let age = values::time::parse_system_time(&metadata.created_at).and_then(|time| time.elapsed().ok());
    let age = match age.unwrap_or_default().as_secs() / 60 {
        minutes @ ..120 => format!("{minutes} min"),
        minutes @ ..2880 => format!("{} h", minutes / 60),
        minutes => format!("{} days", minutes / 1440),
    };

    let name = format!("the backup of {} from {}", metadata.host, metadata.created_at);
    run.report.message(format!("{name} is {age} old; all changes since then are lost"));

    // A new control plane must be able to read the backup's plain Secrets.
    if metadata.encryption_config.is_none() {
        run.hold_defaults(vec![SafeDefault::Encryption])?;
    }
    Ok(name)
}

/// Restores the backup into a scratch etcd on one control plane. That changes nothing, so it needs no lock.
fn test(run: &mut Run, path: &str, identity: Option<&str>) -> Outcome {
    let planes = run.usable_control_planes()?;
    let host = planes.first_joined_or_first();
    send_backup(run, &host, path)?;

    let mut findings = run.query(&host, &kubeadm_restore(run, "test"))?.findings()?;
    if run.platform().offsite().is_some() {
        findings.extend(test_volumes(run, &host, identity)?);
    }

    run.findings.is_unresolved |= findings.iter().any(|finding| finding.is_failing());
    run.report.records(&findings);
    Ok(())
}

/// Restores a sample of the claims beside the backup, in the run's directory.
fn test_volumes(run: &mut Run, host: &Hosts, identity: Option<&str>) -> Outcome<Vec<HostFinding>> {
    let Some(identity) = identity else {
        run.report.message("the backups of volumes are not tested: that needs --identity");
        return Ok(Vec::new());
    };

    let keys = Keys::fetch(run, identity)?;
    let command = keys.command(run, "test-volumes")?.args(["--dir", &run.host_dirs.disk_path()]);
    Ok([keys.findings, run.query(host, &command)?.findings()?].concat())
}

/// Decrypts a backup into the run's directory, and returns its path.
fn fetch_backup(run: &mut Run, name: &str, identity: &str) -> Outcome<String> {
    if run.system.find("backup-store").is_none() {
        return run.refuse(
            2,
            format!("not in the PATH: backup-store; {}", cluster_records::install_hint("backup")),
        );
    }

    let path = run.work.path("backup.tar");
    let fetch = [
        "backup-store",
        "fetch",
        "--from",
        name,
        "--identity",
        identity,
        "--out",
        &path,
        &run.work.snapshot(),
    ];
    for backup in run.local(&fetch)?.records::<StoredBackup>("stored-backup")? {
        run.report.message(format!("the backup is {}", backup.name));
    }

    Ok(path)
}

fn verify_backup(run: &mut Run, path: &str) -> Outcome {
    let reply = run.try_local(&["etcd-check", "verify", "--", path])?;
    match reply.status {
        0 => Ok(()),
        1 => {
            let verification: Verification = serde_json::from_str(&reply.text).unwrap_or_default();
            run.refuse(2, format!("{path}: {}", verification.error_text.unwrap_or_default()))
        }
        _ => Err(Stop::Status(2)),
    }
}

fn send_backup(run: &mut Run, hosts: &Hosts, path: &str) -> Outcome {
    let script = r#"mkdir -p -m 0700 "$0" && umask 077 && cat >>"$0/backup" || exit 3"#;
    let append = Remote::system("sh").args(["-c", script, &run.host_dirs.disk_path()]).timeout("1h");
    run.create_host_dirs(hosts)?;

    let context = format!("reading {path}");
    let file = File::open(path).context(&context)?;
    loop {
        let mut chunk = Vec::new();
        let length = (&file).take(CHUNK_BYTES).read_to_end(&mut chunk).context(&context)?;
        if length == 0 {
            return Ok(());
        }

        let chunk_path = run.work.write("chunk", chunk)?;
        run.step(hosts, &append.clone().stdin(chunk_path))?;
    }
}

/// Returns a command whose records keep the document's order.
fn kubeadm_restore(run: &Run, subcommand: &str) -> Remote {
    let backup = format!("{}/backup", run.host_dirs.disk_path());
    Remote::command("kubeadm-restore", subcommand)
        .args(["--from", &backup])
        .for_host()
        .timeout("20m")
        .fan_options(&["--ordered"])
}

impl Restore {
    fn check(run: &mut Run, args: Args) -> Outcome<Self> {
        let planes = run.selected().control_planes();
        send_backup(run, &planes, &args.from)?;
        let status = run.query(&planes, &kubeadm_restore(run, "status"))?;

        // If all disks are new, cluster-up has to follow.
        let has_new_disk = !status.records::<Member>("etcd-restore")?.iter().any(|member| member.is_set_up);
        run.findings.is_unresolved |= has_new_disk;
        let members = run.stage("members.ndjson", &status.text)?;
        let command = kubeadm_restore(run, "plan").arg(Arg::File("--members=", members.clone()));
        let plan = run.query(&planes, &command.args(flag("force", args.force)))?;
        run.findings.differences.extend(plan.findings()?);
        run.report_differences()?;
        for name in run.inventory.control_planes().without(&planes).names() {
            let advice = "run `kubeadm reset` on it before it is connected again, then cluster-up";
            run.report.message(format!("{name} is left out, and has the old data: {advice}"));
        }

        Ok(Self { args, members, plan, has_new_disk })
    }

    /// Returns when all control planes have reached a phase of kubeadm-restore.
    fn reach(&self, run: &mut Run, hosts: &Hosts, phase: &str) -> Outcome {
        let command = kubeadm_restore(run, "apply")
            .args(["--until", phase])
            .arg(Arg::File("--members=", self.members.clone()))
            .args(flag("force", self.args.force))
            .args(option("etcdutl", self.args.etcdutl.as_ref()));
        run.step(hosts, &command)
    }
}

fn stop(run: &mut Run, restore: &Restore, hosts: &Hosts) -> Outcome {
    run.step(&keeper_of_access(run), &Remote::standalone_step("save-access").arg(Verb::Apply))?;
    restore.reach(run, hosts, "stopped")
}

/// Restarts a few at a time, so that each Service keeps endpoints.
fn restart_kubelets(run: &mut Run, _: &Restore, hosts: &Hosts) -> Outcome {
    let names: Vec<_> = hosts.names().collect();
    for (index, batch) in names.chunks(names.len().div_ceil(MAX_KUBELET_BATCHES).max(1)).enumerate() {
        if index > 0 {
            run.system.sleep(KUBELET_PAUSE)?;
        }
        run.step(
            &hosts.named(batch.iter().copied()),
            &Remote::system("systemctl").args(["restart", "kubelet"]),
        )?;
    }

    Ok(())
}

/// Aborts an unfinished roll, which may have left a control plane out of haproxy, and finishes the restore.
fn finish(run: &mut Run, restore: &Restore, hosts: &Hosts) -> Outcome {
    if run.may_have_unfinished_roll() {
        abort_roll(run)?;
    }
    restore.reach(run, hosts, "finished")
}

fn abort_roll(run: &mut Run) -> Outcome {
    let (status, _) = run.attempt(|run| run.node_roll("status", &run.selected(), &Roll::default()))?;
    if status == Ok(0) {
        return Ok(());
    }

    let (status, lines) = run.attempt(|run| run.node_roll("abort", &run.selected(), &Roll::default()))?;
    run.report.replay(&lines);
    if status != Ok(0) {
        run.findings.is_unresolved = true;
        run.report.message("a roll may be unfinished: see `node-roll status`");
    }
    Ok(())
}
