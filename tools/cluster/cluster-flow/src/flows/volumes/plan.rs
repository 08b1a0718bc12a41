//! Turns the options and the claims' states into restores, and into findings for those that cannot be done.

use std::collections::HashMap;
use std::time::SystemTime;

use cluster_records::volumes::{ClaimState, HoldPhase, Placement, VolumeBackup, VolumeRestore};
use records::Action;

use super::Args;
use super::choice::{self, Choice, Refusal, Request};
use crate::findings::change;
use crate::reply::{HostFinding, Hosted};
use crate::run::Run;

#[derive(Default)]
pub(super) struct Plan {
    pub(super) restores: Vec<Planned>,
    /// The claims whose data an interrupted run has restored.
    pub(super) unfinished: Vec<String>,
}

pub(super) struct Planned {
    pub(super) restore: VolumeRestore,
    pub(super) is_lost: bool,
    /// Whether an earlier run may have begun to replace the files.
    pub(super) was_interrupted: bool,
    /// The directory that a node with a new disk lacks, and that its kubelet does not create.
    pub(super) lost_directory: Option<String>,
}

impl Plan {
    pub(super) fn claims(&self) -> Vec<&String> {
        self.restores.iter().map(|planned| &planned.restore.claim).chain(&self.unfinished).collect()
    }

    pub(super) fn print(&self, run: &mut Run) {
        run.findings.is_unresolved |= !self.claims().is_empty();
        for planned in &self.restores {
            super::print_restore(run, planned.restore.clone());
        }
        for claim in &self.unfinished {
            let inner = change(&run.cluster(), &format!("pods of {claim}"), Action::Create);
            run.report.records(&[Hosted { host: Some(run.cluster()), inner }]);
        }
    }
}

pub(super) fn make(run: &mut Run, args: &Args, states: &[ClaimState], backups: &[VolumeBackup]) -> Plan {
    let state_of = |claim: &str| {
        let known = states.iter().find(|state| state.claim == claim).cloned();
        known.unwrap_or_else(|| ClaimState { claim: claim.to_owned(), ..ClaimState::default() })
    };
    let mut selected: Vec<_> = args.claims.iter().map(|claim| state_of(claim)).collect();
    if args.lost {
        selected = lost_claims(run, states);
    }

    selected.sort_by(|one, other| one.claim.cmp(&other.claim));
    selected.dedup();

    let mut backups_by_claim: HashMap<&str, Vec<VolumeBackup>> = HashMap::new();
    for backup in backups {
        backups_by_claim.entry(&backup.claim).or_default().push(backup.clone());
    }

    let mut plan = Plan::default();
    for state in &selected {
        let namespace = state.claim.split('/').next().unwrap_or_default();
        let copy = args.copy.as_ref().map(|name| state_of(&format!("{namespace}/{name}")));
        let target = copy.as_ref().unwrap_or(state);
        let at = args.at.map(SystemTime::from);
        let request = Request { at, copy: copy.as_ref(), node: args.node.as_deref(), is_forced: args.force };
        let own_backups = backups_by_claim.get(state.claim.as_str()).map_or(&[][..], Vec::as_slice);

        match choice::choose(state, own_backups, request) {
            Ok(Choice::Restore(restore)) => {
                check_consistency(run, &restore.backup, backups);
                plan.restores.push(planned(*restore, target));
            }
            Ok(Choice::Finish) => plan.unfinished.push(target.claim.clone()),
            Ok(Choice::Done) => {
                run.report.message(format!(
                    "{} was restored from this backup; --force does so again",
                    target.claim
                ));
            }
            // One claim without a backup must not keep the others from theirs.
            Err(refusal) if args.lost => run.report_unresolved(&[describe(run, target, &refusal)]),
            Err(refusal) => run.findings.missing.push(describe(run, target, &refusal)),
        }
    }

    plan
}

fn lost_claims(run: &mut Run, states: &[ClaimState]) -> Vec<ClaimState> {
    let mut lost = Vec::new();
    for state in states {
        let is_local = state.volume.as_ref().is_some_and(|volume| volume.node.is_some());
        if state.is_opted_out && state.hold.is_none() {
            continue;
        }

        if choice::is_lost(state) || state.hold == Some(HoldPhase::Restored) {
            lost.push(state.clone());
        } else if is_local && let Some(node) = state.unreachable_nodes.first() {
            run.report_unresolved(&[describe(run, state, &Refusal::UnreachableNode(node.clone()))]);
        }
    }

    lost
}

fn planned(restore: VolumeRestore, target: &ClaimState) -> Planned {
    let is_lost = choice::is_lost(target);
    let mut lost_directory = None;
    if is_lost && restore.placement == Placement::InPlace && restore.node.is_some() {
        lost_directory = target.volume.as_ref().and_then(|volume| volume.directory.clone());
    }
    Planned { restore, is_lost, was_interrupted: target.hold == Some(HoldPhase::Stopped), lost_directory }
}

fn check_consistency(run: &mut Run, backup: &VolumeBackup, backups: &[VolumeBackup]) {
    if backup.is_consistent {
        return;
    }

    let why = format!(
        "files changed during the backup of {} at {}, so it may not open",
        backup.claim, backup.created_at
    );
    let is_alternative = |other: &&VolumeBackup| {
        other.is_consistent && other.origin == backup.origin && other.created_at < backup.created_at
    };
    let fix = match backups.iter().rfind(is_alternative) {
        Some(older) => format!("`--at {}` chooses the last consistent one", older.created_at),
        None => "try it beside the original first, with --as".to_owned(),
    };
    let finding = run.finding(&run.cluster(), "changed-files", why, fix);
    run.add_danger(&format!("claims.{}", backup.claim), finding);
}

fn describe(run: &Run, state: &ClaimState, refusal: &Refusal) -> HostFinding {
    let claim = &state.claim;
    let (check, why, fix) = match refusal {
        Refusal::NoBackup if choice::is_lost(state) => (
            "no-backup",
            format!("the data of {claim} is lost, and has no such backup"),
            fix_without_backup(state),
        ),
        Refusal::NoBackup => {
            ("no-backup", format!("{claim} has no such backup"), "--list prints the backups".to_owned())
        }
        Refusal::SeveralOrigins(times) => (
            "several-claims",
            format!(
                "several claims have had the name {claim}; their last backups are of {}",
                times.join(", ")
            ),
            "choose one with --at".to_owned(),
        ),
        Refusal::UnreachableNode(node) => (
            "unreachable-node",
            format!("{node} does not answer, and its pod may still write to {claim}"),
            format!("repair the node, or switch it off and run `node-replace apply --force --node {node}`"),
        ),
        Refusal::NoRestoreCommand => (
            "no-restore-command",
            format!("the backup of {claim} is a command's output, and no pod of it says how to read that"),
            "give the workload the annotation bareplane/restore-command; --as saves the output as a file"
                .to_owned(),
        ),
        Refusal::CopyExists => {
            ("claim-exists", format!("{claim} exists"), "give --as another name".to_owned())
        }
    };
    run.finding(&run.cluster(), check, why, fix)
}

fn fix_without_backup(state: &ClaimState) -> String {
    let (namespace, name) = state.claim.split_once('/').unwrap_or_default();
    let mut commands = format!("kubectl -n {namespace} delete persistentvolumeclaim {name}");
    if let Some(policy) = &state.policy {
        commands +=
            &format!("; kubectl delete validatingadmissionpolicybinding,validatingadmissionpolicy {policy}");
    }
    format!("to start its pods without that data, run `{commands}`")
}
