//! Chooses the backup and the place for one claim.

use std::collections::BTreeMap;
use std::time::SystemTime;

use cluster_records::volumes::{ClaimState, Content, HoldPhase, Placement, VolumeBackup, VolumeRestore};

/// What the user has asked for.
#[derive(Clone, Copy, Default)]
pub(super) struct Request<'a> {
    pub(super) at: Option<SystemTime>,
    /// The state of the claim that `--as` names.
    pub(super) copy: Option<&'a ClaimState>,
    pub(super) node: Option<&'a str>,
    pub(super) is_forced: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Choice {
    Restore(Box<VolumeRestore>),
    /// An interrupted run has written the data.
    Finish,
    /// The claim was restored from this very backup. Another restore would undo all that was written since.
    Done,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    NoBackup,
    /// The name has belonged to several claims. Has the time of the last backup of each.
    SeveralOrigins(Vec<String>),
    /// This node has a pod of the claim, which may still write to it.
    UnreachableNode(String),
    NoRestoreCommand,
    CopyExists,
}

pub(super) fn is_lost(state: &ClaimState) -> bool {
    state.hold == Some(HoldPhase::Lost) || state.volume.as_ref().is_some_and(|volume| volume.is_stranded)
}

/// `backups` are oldest first, and may include those of other claims.
pub(super) fn choose(
    state: &ClaimState,
    backups: &[VolumeBackup],
    request: Request,
) -> Result<Choice, Refusal> {
    let target = request.copy.unwrap_or(state);
    if target.hold == Some(HoldPhase::Restored) {
        return Ok(Choice::Finish);
    }

    let backup = choose_backup(state, backups, request.at)?;
    let restored_from = target.volume.as_ref().and_then(|volume| volume.restored_from.as_ref());
    let home = target.volume.as_ref().and_then(|volume| volume.node.as_deref());
    let is_moved = request.node.zip(home).is_some_and(|(node, home)| !is_same_node(node, home));
    let is_settled = target.hold.is_none() && !is_lost(target) && !is_moved;
    if is_settled && !request.is_forced && restored_from == Some(&backup.snapshot) {
        return Ok(Choice::Done);
    }

    if request.copy.is_some() && target.volume.is_some() {
        return Err(Refusal::CopyExists);
    }
    if let Some(node) = target.unreachable_nodes.first() {
        return Err(Refusal::UnreachableNode(node.clone()));
    }

    // The output of a backup command, such as a database's dump, must be loaded by a restore command before the
    // workload starts. A copy has no workload, so it just gets the output as a file.
    if backup.content == Content::Output && !state.has_restore_command && request.copy.is_none() {
        return Err(Refusal::NoRestoreCommand);
    }

    let has_volume = target.volume.as_ref().is_some_and(|volume| !volume.is_stranded);
    let (placement, node) = if has_volume && !is_moved {
        (Placement::InPlace, home.or(request.node))
    } else {
        (Placement::NewVolume, request.node)
    };
    let restore = VolumeRestore {
        claim: target.claim.clone(),
        placement,
        node: node.map(str::to_owned),
        backup: backup.clone(),
    };
    Ok(Choice::Restore(Box::new(restore)))
}

fn choose_backup<'a>(
    state: &ClaimState,
    backups: &'a [VolumeBackup],
    at: Option<SystemTime>,
) -> Result<&'a VolumeBackup, Refusal> {
    let mut candidates: Vec<_> = backups.iter().filter(|backup| backup.claim == state.claim).collect();
    if let Some(at) = at {
        candidates.retain(|backup| {
            values::time::parse_system_time(&backup.created_at).is_some_and(|time| time <= at)
        });
    } else if is_lost(state)
        && let Some(volume) = &state.volume
    {
        candidates.retain(|backup| backup.origin == volume.origin);
    } else {
        // The newest may be that of the empty claim which a StatefulSet has put in place of a deleted one.
        let newest: BTreeMap<_, _> =
            candidates.iter().map(|backup| (&backup.origin, &backup.created_at)).collect();
        if newest.len() > 1 {
            let mut times: Vec<_> = newest.into_values().cloned().collect();
            times.sort();
            return Err(Refusal::SeveralOrigins(times));
        }
    }

    candidates.pop().ok_or(Refusal::NoBackup)
}

/// A node may be registered by its full name.
fn is_same_node(given: &str, registered: &str) -> bool {
    given == registered || registered.split('.').next() == Some(given)
}

#[cfg(test)]
mod tests {
    use cluster_records::volumes::BoundVolume;

    use super::*;

    fn backup(day: u32, origin: &str) -> VolumeBackup {
        VolumeBackup {
            claim: "shop/data".into(),
            created_at: format!("2027-01-0{day}T00:00:00Z"),
            size_bytes: 1,
            content: Content::Files,
            is_consistent: true,
            repository: "w1/a".into(),
            snapshot: format!("day-{day}"),
            origin: origin.into(),
            storage_class: String::new(),
            storage: "1Gi".into(),
            access_modes: Vec::new(),
        }
    }

    fn claim_on_w1(edit: impl FnOnce(&mut BoundVolume)) -> ClaimState {
        let mut volume =
            BoundVolume { origin: "first".into(), node: Some("w1.lan".into()), ..BoundVolume::default() };
        edit(&mut volume);
        ClaimState { claim: "shop/data".into(), volume: Some(volume), ..ClaimState::default() }
    }

    fn outline(state: &ClaimState, backups: &[VolumeBackup], request: Request) -> String {
        match choose(state, backups, request) {
            Ok(Choice::Restore(restore)) => {
                format!(
                    "{} {:?} {}",
                    restore.backup.snapshot,
                    restore.placement,
                    restore.node.unwrap_or_default()
                )
            }
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn takes_the_newest_backup_up_to_the_time() {
        let backups = [backup(1, "first"), backup(2, "first"), backup(3, "first")];
        let at = |time| Request { at: values::time::parse_system_time(time), ..Request::default() };
        let state = claim_on_w1(|_| {});

        assert_eq!(outline(&state, &backups, Request::default()), "day-3 InPlace w1.lan");
        assert_eq!(outline(&state, &backups, at("2027-01-02T00:00:00Z")), "day-2 InPlace w1.lan");
        assert_eq!(outline(&state, &backups, at("2026-12-31T23:59:59Z")), "Err(NoBackup)");
    }

    #[test]
    fn only_another_node_or_a_missing_one_needs_a_new_volume() {
        let backups = [backup(1, "first")];
        let on = |node| Request { node: Some(node), ..Request::default() };
        let stranded = claim_on_w1(|volume| volume.is_stranded = true);

        assert_eq!(outline(&claim_on_w1(|_| {}), &backups, on("w1")), "day-1 InPlace w1.lan");
        assert_eq!(outline(&claim_on_w1(|_| {}), &backups, on("w2")), "day-1 NewVolume w2");
        assert_eq!(outline(&stranded, &backups, Request::default()), "day-1 NewVolume ");
    }

    #[test]
    fn the_backup_of_an_empty_successor_is_never_taken_unasked() {
        let backups = [backup(1, "first"), backup(2, "second")];
        let times = vec!["2027-01-01T00:00:00Z".to_owned(), "2027-01-02T00:00:00Z".to_owned()];
        let successor = claim_on_w1(|volume| volume.origin = "second".into());
        let lost = claim_on_w1(|volume| volume.is_stranded = true);

        assert_eq!(choose(&successor, &backups, Request::default()), Err(Refusal::SeveralOrigins(times)));
        assert_eq!(outline(&lost, &backups, Request::default()), "day-1 NewVolume ");
    }

    #[test]
    fn a_second_run_does_not_undo_what_was_written_since_the_first() {
        let backups = [backup(1, "first")];
        let restored = claim_on_w1(|volume| volume.restored_from = Some("day-1".into()));
        let lost_again = ClaimState { hold: Some(HoldPhase::Lost), ..restored.clone() };
        let forced = Request { is_forced: true, ..Request::default() };

        assert_eq!(outline(&restored, &backups, Request::default()), "Ok(Done)");
        assert_eq!(outline(&restored, &backups, forced), "day-1 InPlace w1.lan");
        assert_eq!(outline(&lost_again, &backups, Request::default()), "day-1 InPlace w1.lan");
    }

    #[test]
    fn a_copy_never_replaces_a_claim() {
        let other = ClaimState { claim: "shop/other".into(), ..claim_on_w1(|_| {}) };
        let request = Request { copy: Some(&other), is_forced: true, ..Request::default() };

        assert_eq!(choose(&claim_on_w1(|_| {}), &[backup(1, "first")], request), Err(Refusal::CopyExists));
    }
}
