//! Finds the claims that this node backs up, by the pods that it runs.

use std::collections::BTreeSet;
use std::time::Duration;

use cli::{Context, Error, Result};
use serde::Deserialize;
use serde_json::json;

use super::location::Location;
use crate::claims::api::Api;
use crate::claims::objects::{BACKUP_NODE, Claim, Helper, Pod, has_opted_out};

/// The time in which a new pod may be unready, as while a database creates its files.
const STARTUP_TIME: Duration = Duration::from_mins(10);

/// The claims of one pod. They are read between one pair of commands, and must be consistent with each other.
pub(crate) struct PodWork {
    pub(crate) pod: Pod,
    pub(crate) sources: Vec<Source>,
}

pub(crate) struct Source {
    pub(crate) claim: Claim,
    /// The name of the volume in the pod.
    pub(crate) volume: String,
    /// `None` unless the node has it as a directory.
    pub(crate) location: Option<Location>,
}

/// The API server's answer to who the caller is.
#[derive(Deserialize)]
struct SelfSubjectReview {
    status: ReviewStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReviewStatus {
    user_info: UserInfo,
}

#[derive(Deserialize)]
struct UserInfo {
    username: String,
}

/// Returns the name under which this machine's kubelet has registered it.
pub(crate) fn node_name(api: &Api) -> Result<String> {
    let request = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"});
    let context = "asking for this node's name";
    let reply =
        api.try_create("/apis/authentication.k8s.io/v1/selfsubjectreviews", &request).context(context)?;
    let review: SelfSubjectReview =
        http_client::decode(&reply).map_err(|reason| Error::invalid(context, reason))?;

    let user = review.status.user_info.username;
    let Some(name) = user.strip_prefix("system:node:") else {
        return Err(Error::invalid(context, format!("{user} is no node")));
    };
    Ok(name.to_owned())
}

/// Returns each claim once, and the errors of the pods whose claims could not be read.
pub(crate) fn find(api: &Api, node: &str) -> Result<(Vec<PodWork>, Vec<Error>)> {
    let mut pods: Vec<Pod> = api.list("/api/v1/pods", &format!("fieldSelector=spec.nodeName%3D{node}"))?;
    pods.retain(|pod| {
        pod.is_active() && pod.helper() != Some(Helper::Restore) && !has_opted_out(&pod.metadata)
    });

    // Of the pods that share a claim, one with commands knows best how to back it up.
    pods.sort_by_key(|pod| (!has_backup_commands(pod), pod.helper().is_some()));

    let mut seen = BTreeSet::new();
    let mut work = Vec::new();
    let mut errors = Vec::new();
    for pod in pods {
        match sources_of(api, node, &pod, &mut seen) {
            Ok(sources) => work.push(PodWork { pod, sources }),
            Err(error) => errors.push(error),
        }
    }

    Ok((work, errors))
}

fn has_backup_commands(pod: &Pod) -> bool {
    let mut keys = pod.metadata.annotations.keys();
    keys.any(|key| key.starts_with("bareplane/") && key.contains("backup"))
}

/// Returns the pod's claims that this node backs up, except those that `seen` has from an earlier pod.
fn sources_of(api: &Api, node: &str, pod: &Pod, seen: &mut BTreeSet<String>) -> Result<Vec<Source>> {
    let mut sources = Vec::new();
    for (volume, name) in pod.claims() {
        let is_new = seen.insert(name.to_string());
        if !is_new {
            continue;
        }

        let claim: Claim = api.get(&name.path())?;
        let is_assigned = claim.metadata.annotations.get(BACKUP_NODE).is_none_or(|assigned| assigned == node);
        if !is_assigned || has_opted_out(&claim.metadata) {
            continue;
        }

        let Some(persistent_volume) = api.volume_of(&claim)? else { continue };
        let location = Location::find(pod, &persistent_volume)?;
        sources.push(Source { claim, volume: volume.to_owned(), location });
    }

    Ok(sources)
}

impl PodWork {
    /// Whether a later run should take it, since a backup now would fail for no lasting reason.
    pub(crate) fn is_starting(&self) -> bool {
        let age = self.pod.metadata.created_at().and_then(|time| time.elapsed().ok()).unwrap_or_default();
        !self.pod.is_ready() && age < STARTUP_TIME
    }
}
