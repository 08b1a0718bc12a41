//! A control plane's share of the backups: each claim gets exactly one node that can read it.
//!
//! A kubelet's credentials show a node only its own pods and their claims. So a claim without a pod gets one until it
//! is backed up, and a claim with pods on several nodes gets an annotation that names one of them.

use std::collections::BTreeSet;

use cli::Result;
use serde_json::json;

use super::api::Api;
use super::helper_pod;
use super::objects::{BACKUP_NODE, Claim, Helper, has_opted_out};
use super::survey::Survey;
use crate::volumes::schedule::Round;

/// Returns the errors of single claims, which do not keep the others from their backups.
pub(crate) fn run(api: &Api, image: &str, round: Round) -> Result<Vec<cli::Error>> {
    // Most of a survey's cost is the list of all pods.
    if api.list::<Claim>("/api/v1/persistentvolumeclaims", "")?.is_empty() {
        return Ok(Vec::new());
    }

    let survey = Survey::read(api)?;
    let mut errors = Vec::new();
    for claim in survey.claims.values() {
        errors.extend(assign_node(api, &survey, claim).err());
        errors.extend(mount_if_idle(api, &survey, claim, image, round).err());
    }
    Ok(errors)
}

fn assign_node(api: &Api, survey: &Survey, claim: &Claim) -> Result<()> {
    let users = survey.users_of(&claim.name());
    let nodes: BTreeSet<_> = users
        .iter()
        .filter(|pod| pod.is_active() && !has_opted_out(&pod.metadata))
        .filter_map(|pod| pod.spec.node_name.as_ref())
        .filter(|node| survey.is_reachable(node))
        .collect();

    let current = claim.metadata.annotations.get(BACKUP_NODE);
    let wanted = if nodes.len() < 2 {
        None
    } else {
        match current {
            Some(node) if nodes.contains(node) => Some(node),
            _ => nodes.first().copied(),
        }
    };
    if wanted == current {
        return Ok(());
    }

    api.patch(&claim.name().path(), &json!({"metadata": {"annotations": {BACKUP_NODE: wanted}}}))
}

fn mount_if_idle(api: &Api, survey: &Survey, claim: &Claim, image: &str, round: Round) -> Result<()> {
    let name = claim.name();
    let pods = survey.pods_of(&name);
    let is_deleted = claim.metadata.deletion_timestamp.is_some();
    for helper in pods.iter().filter(|pod| pod.helper() == Some(Helper::Backup)) {
        if helper.is_finished() || is_deleted {
            api.delete(&helper.path(), &helper.metadata.uid, None)?;
        }
    }

    let Some(volume) = survey.volume_of(claim) else { return Ok(()) };
    let is_mounted = pods.iter().any(|pod| pod.spec.node_name.is_some() && !pod.is_finished());
    let is_ephemeral = claim.metadata.controller().is_some_and(|owner| owner.kind == "Pod");
    let is_of_restore = survey.holds.contains_key(&name)
        || claim.metadata.labels.contains_key(cluster_records::volumes::HELPER_LABEL);
    let needs_backup =
        !is_deleted && !is_ephemeral && !is_of_restore && !claim.is_opted_out(&survey.users_of(&name));
    let can_be_read = survey.is_mountable(volume) && !claim.is_block_device();
    if is_mounted || !needs_backup || !can_be_read || !round.is_due(survey.last_attempt(claim)) {
        return Ok(());
    }

    let mut pod = helper_pod::for_backup(claim, image);
    if volume.is_unpinned_directory() {
        // Any other node would back up an empty directory.
        let Some(node) = survey.home_of(claim, volume) else { return Ok(()) };
        helper_pod::pin(&mut pod, &node);
    }
    helper_pod::create(api, &name, &pod)
}
