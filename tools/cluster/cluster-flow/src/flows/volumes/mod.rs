//! Restores the data of claims from the off-site store: in place, beside the
//! original, or on another node. It stops and starts their pods itself.
//!
//! # Usage
//!
//! ```text
//! cluster-restore-volume [plan|apply] --identity FILE --claim NAMESPACE/NAME
//!                        [OPTION…] PLATFORM
//! cluster-restore-volume [plan|apply] --identity FILE --lost PLATFORM
//! cluster-restore-volume --identity FILE --list PLATFORM
//! ```
//!
//! # The restore
//!
//! An admission policy refuses the claim's new pods, and those that run are
//! deleted. Other replicas of the workload keep running. The node reads the backup
//! from the store, with the owners and modes of the files, and compares each file
//! with its hashes. For the output of a backup command, a copy of the pod's
//! container runs the restore command. Then the pods are admitted again, and the
//! run waits up to ten minutes until one is ready.
//!
//! In place, the volume needs room for both versions: the former files go only when
//! the new ones are verified. On another node, the claim is created again with a
//! new volume of its class, and the former volume stays.
//!
//! If a restore fails, the pods start again on the data that they had. If that is
//! lost, or the run is interrupted, they stay stopped: run it again, from any
//! machine. A claim that is lost and has no backup gets a finding with the commands
//! that start its pods on an empty volume.
//!
//! # Output
//!
//! Prints a volume-restore record and a change for each claim, or with --list a
//! volume-backup record for each backup.
//!
//! # Exit status
//!
//! 0 restored, and the pods are ready; 1 refused, a plan has a restore due, or a
//! restore failed; 2 the key, the document or an option is invalid; 3 a host or the
//! store is unreachable, or a step failed: run it again.

// The flow holds the claims, has their nodes fill them, and starts their pods again.
mod choice;
mod plan;
pub(super) mod steps;

use cluster_records::volumes::{Placement, VolumeBackup, VolumeRestore};
use records::Action;

use self::plan::{Plan, Planned};
use self::steps::{Keys, claims_step};
use crate::findings::change;
use crate::hosts::Hosts;
use crate::manual::Manual;
use crate::options::usage_error;
use crate::outcome::{Outcome, Stop};
use crate::remote::{Arg, NO_TIME_LIMIT, Negative, Remote};
use crate::reply::Hosted;
use crate::run::Run;

pub(super) const MANUAL: Manual = Manual {
    source: include_str!("mod.rs"),
    plan: "prints the backup and the place for each claim",
    shared_options: &[("accept", "Go on despite the danger of this name; may be repeated")],
};

#[derive(clap::Args)]
#[command(group(clap::ArgGroup::new("subject").args(["claims", "lost", "list"]).required(true).multiple(true)))]
pub(super) struct Args {
    /// The private key of the backups; see backup-store(1)
    #[arg(long, value_name = "FILE")]
    identity: String,
    /// The claim to restore; may be repeated
    #[arg(long = "claim", value_parser = parse_claim, value_name = "NS/NAME")]
    claims: Vec<String>,
    /// Restore all claims whose node is gone, or has come back empty
    #[arg(long, conflicts_with_all = ["claims", "copy"])]
    lost: bool,
    /// Only print the backups, of all claims or of those named
    #[arg(long, conflicts_with_all = ["lost", "at", "copy", "node", "force"])]
    list: bool,
    /// Use the newest backup up to this time, such as 2027-01-31T12:00:00Z [default: the newest]
    #[arg(long, value_name = "TIME")]
    at: Option<cli::Timestamp>,
    /// Restore into a new claim in the same namespace, and leave the original and its pods alone
    #[arg(long = "as", value_parser = parse_name, value_name = "NAME")]
    copy: Option<String>,
    /// Put the data on this node [default: where it is; if that node is gone, where the scheduler puts the pod]
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Restore a backup that was already restored into the claim
    #[arg(long)]
    force: bool,
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_name = text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'));
    if is_name { Ok(text.to_owned()) } else { Err("expected the name of a claim, without its namespace") }
}

fn parse_claim(text: &str) -> Result<String, &'static str> {
    match text.split_once('/') {
        Some((namespace, name)) if parse_name(namespace).is_ok() && parse_name(name).is_ok() => {
            Ok(text.to_owned())
        }
        _ => Err("expected NAMESPACE/NAME, such as shop/data-postgres-0"),
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the signature of all flows")]
pub(super) fn run(run: &mut Run, args: Args) -> Outcome {
    if args.copy.is_some() && args.claims.len() != 1 {
        return Err(usage_error(&run.flow, "--as is for one --claim").into());
    }

    let keys = Keys::fetch(run, &args.identity)?;

    // Only a control plane and the nodes of the volumes are needed, so a dead worker does not count.
    super::require_control_plane(run)?;
    let planes = run.usable_control_planes()?;
    let seed = planes.first_joined_or_first();
    if !args.list {
        run.lock()?;
    }

    let command = keys.command(run, "list-volumes")?;
    let listing = run.query(&seed, &command)?;
    let backups: Vec<VolumeBackup> = listing.records("volume-backup")?;
    let unread = [keys.findings.clone(), listing.findings()?].concat();
    if args.list {
        let is_named = |backup: &VolumeBackup| args.claims.is_empty() || args.claims.contains(&backup.claim);
        let records: Vec<_> =
            backups.into_iter().filter(is_named).map(|inner| Hosted { host: None, inner }).collect();
        run.report.records(&records);
        run.report_unresolved(&unread);
        return Ok(());
    }

    // The newest backup of a claim could be in a repository that cannot be read.
    for finding in unread {
        run.add_danger(&format!("repositories.{}", finding.target), finding);
    }

    let states = steps::survey(run, &seed)?;
    let plan = plan::make(run, &args, &states, &backups);
    if run.is_plan() {
        plan.print(run);
    }

    run.report_missing()?;
    if run.is_plan() || plan.claims().is_empty() {
        return Ok(());
    }
    apply(run, &seed, &keys, &plan)
}

/// Holds the claims, which stops their pods, fills each from its backup, and releases them, which starts the pods.
/// All claims are held before any is filled, and released together, since a pod may have several of them.
fn apply(run: &mut Run, seed: &Hosts, keys: &Keys, plan: &Plan) -> Outcome {
    run.note_start(plan.claims().iter().map(|claim| format!("restore the claim {claim}")).collect())?;

    let claims_that = |is_lost: bool| -> Vec<String> {
        let restores = plan.restores.iter().filter(|planned| planned.is_lost == is_lost);
        restores.map(|planned| planned.restore.claim.clone()).collect()
    };
    for (step, claims) in [("hold", claims_that(false)), ("hold-lost", claims_that(true))] {
        if !claims.is_empty() {
            run.step(seed, &claims_step(step, &claims))?;
        }
    }

    let mut restored = plan.unfinished.clone();
    if !restored.is_empty() {
        run.step(seed, &claims_step("bind", &restored))?;
    }

    let mut untouched = Vec::new();
    for planned in &plan.restores {
        match restore_one(run, seed, keys, planned)? {
            Attempt::Restored => restored.push(planned.restore.claim.clone()),
            Attempt::Untouched => untouched.push(planned.restore.claim.clone()),
            Attempt::Uncertain => {}
        }
    }

    if restored.len() == plan.claims().len() {
        return run.step(seed, &claims_step("release", &restored).tolerating_findings());
    }
    give_up(run, seed, plan, &restored, &untouched)
}

/// Starts the pods that can run, after the failure of some claims.
fn give_up(run: &mut Run, seed: &Hosts, plan: &Plan, restored: &[String], untouched: &[String]) -> Outcome {
    run.findings.is_unresolved = true;
    if restored.is_empty() && untouched.len() == plan.restores.len() {
        return run.step(seed, &claims_step("cancel", untouched));
    }

    // A pod with a restored and an untouched claim would have data of two times, so the latter stays held.
    if !restored.is_empty() {
        run.step(seed, &claims_step("release", restored).arg("--no-wait"))?;
    }

    run.refuse(
        3,
        "the pods of the claims that are not restored stay stopped; correct the cause, and run this again",
    )
}

enum Attempt {
    Restored,
    /// It has failed, and the volume is as it was before the restore began.
    Untouched,
    /// It has failed, and the volume may have files of both versions.
    Uncertain,
}

fn restore_one(run: &mut Run, seed: &Hosts, keys: &Keys, planned: &Planned) -> Outcome<Attempt> {
    let failure_before_writing =
        if planned.was_interrupted { Attempt::Uncertain } else { Attempt::Untouched };
    let (result, lines) = run.attempt(|run| mount(run, seed, planned))?;
    run.report.replay(&lines);

    let Ok((restore, node)) = result else { return Ok(failure_before_writing) };

    let record = steps::stage_restore(run, &restore)?;
    let key = Arg::File("--keys=", keys.stage_one(run, &restore.backup.repository)?);
    let fill =
        Remote::command("backup-store", "restore-volume").args([key, record.clone()]).timeout(NO_TIME_LIMIT);
    let reply = run.try_on(&node, &fill, Negative::Failure)?;
    run.report.lines(reply.text.lines());

    if reply.status != 0 {
        let is_untouched = reply.status == 1 || restore.placement == Placement::NewVolume;
        return Ok(if is_untouched { Attempt::Untouched } else { Attempt::Uncertain });
    }

    run.step(seed, &claims_step("commit", &[]).arg(record))?;
    run.step(seed, &claims_step("bind", std::slice::from_ref(&restore.claim)))?;
    print_restore(run, restore);
    Ok(Attempt::Restored)
}

/// Returns the restore with its node, and the host of that.
fn mount(run: &mut Run, seed: &Hosts, planned: &Planned) -> Outcome<(VolumeRestore, Hosts)> {
    if let Some(directory) = &planned.lost_directory {
        let host = host_of(run, &planned.restore)?;
        run.step(&host, &Remote::system("mkdir").args(["-p", "--"]).arg(Arg::literal(directory)))?;
    }

    let record = steps::stage_restore(run, &planned.restore)?;
    let reply = run.query(seed, &claims_step("mount", &[]).arg(record))?;
    let restore: VolumeRestore = reply.records("volume-restore")?.pop().ok_or(Stop::Status(3))?;
    let host = host_of(run, &restore)?;
    Ok((restore, host))
}

fn host_of(run: &mut Run, restore: &VolumeRestore) -> Outcome<Hosts> {
    let node = restore.node.as_deref().unwrap_or_default();
    let host = run.inventory.filter(|host| steps::is_node_of(run, host, node));
    if host.is_empty() {
        return run
            .refuse(2, format!("the volume of {} is on {node}, which the document lacks", restore.claim));
    }
    run.require_machines(&host)
}

fn print_restore(run: &mut Run, restore: VolumeRestore) {
    let host = restore.node.clone().unwrap_or_else(|| run.cluster());
    let action = if restore.placement == Placement::InPlace { Action::Update } else { Action::Create };
    let changed = change(&host, &format!("volume of {}", restore.claim), action);

    run.report.records(&[Hosted { host: None, inner: restore }]);
    run.report.records(&[Hosted { host: Some(host), inner: changed }]);
}
