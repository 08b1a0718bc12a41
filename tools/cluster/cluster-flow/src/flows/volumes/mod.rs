//! cluster-restore-volume: holds claims, has their nodes fill them, and starts their pods again.

mod choice;
mod plan;
pub(super) mod steps;

use cluster_records::volumes::{Placement, VolumeBackup, VolumeRestore};
use records::Action;

use self::plan::{Plan, Planned};
use self::steps::{Keys, claims_step};
use crate::findings::change;
use crate::hosts::{Host, Hosts};
use crate::options::usage_error;
use crate::remote::{Arg, NO_TIME_LIMIT, Negative, Remote};
use crate::reply::Hosted;
use crate::run::{Outcome, Run, Stop};

#[derive(clap::Args)]
#[command(group(clap::ArgGroup::new("subject").args(["claims", "lost", "list"]).required(true).multiple(true)))]
pub(super) struct Args {
    #[arg(long)]
    identity: String,
    #[arg(long = "claim", value_parser = parse_claim)]
    claims: Vec<String>,
    #[arg(long, conflicts_with_all = ["claims", "copy"])]
    lost: bool,
    #[arg(long, conflicts_with_all = ["lost", "at", "copy", "node", "force"])]
    list: bool,
    #[arg(long)]
    at: Option<cli::Timestamp>,
    #[arg(long = "as", value_parser = parse_name)]
    copy: Option<String>,
    #[arg(long)]
    node: Option<String>,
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
    let seed = planes.named(planes.iter().min_by_key(|host| !host.has_joined()).map(Host::name));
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

    // The newest backup of a claim could be in such a repository.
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

    match reply.status {
        0 => {}
        1 => return Ok(Attempt::Untouched),
        _ if restore.placement == Placement::NewVolume => return Ok(Attempt::Untouched),
        _ => return Ok(Attempt::Uncertain),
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
