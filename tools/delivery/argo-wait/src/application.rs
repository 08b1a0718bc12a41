//! The fields of an Argo CD Application that this command reads.

use std::time::SystemTime;

use delivery_records::{App, BadResource};
use kubernetes::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use values::time;

use crate::source::{Hydrator, HydratorStatus, Sources};

/// The annotation that requests a refresh from the repository; the controller removes it when done.
pub(crate) const REFRESH_ANNOTATION: &str = "argocd.argoproj.io/refresh";
/// The same for the source hydrator. It stays on applications that have none.
pub(crate) const HYDRATE_ANNOTATION: &str = "argocd.argoproj.io/hydrate";

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Application {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: Spec,
    /// The requested operation, until it has finished.
    pub(crate) operation: Option<IgnoredAny>,
    /// Empty until the controller has seen the application.
    #[serde(default)]
    pub(crate) status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Spec {
    #[serde(flatten)]
    pub(crate) sources: Sources,
    pub(crate) destination: Destination,
    pub(crate) source_hydrator: Option<Hydrator>,
    pub(crate) sync_policy: Option<SyncPolicy>,
}

/// The cluster that an application is deployed to, by its URL or by its name in Argo CD.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct Destination {
    server: Option<String>,
    name: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SyncPolicy {
    automated: Option<AutomatedSync>,
    /// Copied into a sync request as it is, like `retry`.
    pub(crate) sync_options: Value,
    pub(crate) retry: Value,
}

#[derive(Clone, Debug, Deserialize)]
struct AutomatedSync {
    /// `None` means true.
    enabled: Option<bool>,
    prune: Option<bool>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    /// The namespace of the Argo CD installation that manages the application.
    pub(crate) controller_namespace: Option<String>,
    pub(crate) source_hydrator: HydratorStatus,
    pub(crate) sync: SyncStatus,
    pub(crate) health: Health,
    pub(crate) operation_state: Option<OperationState>,
    /// The time of the last comparison of the cluster with the repository.
    reconciled_at: Option<String>,
    pub(crate) resources: Option<Vec<Resource>>,
    pub(crate) conditions: Option<Vec<kubernetes::Condition>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SyncStatus {
    pub(crate) compared_to: Sources,
    pub(crate) status: String,
    revision: String,
    revisions: Option<Vec<String>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Health {
    pub(crate) status: String,
    pub(crate) message: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct OperationState {
    pub(crate) phase: String,
    pub(crate) message: String,
    started_at: Option<String>,
    finished_at: Option<String>,
    sync_result: Option<SyncResult>,
    #[serde(rename = "operation")]
    request: OperationRequest,
}

/// The start, the end and the revisions of an operation.
pub(crate) type OperationIdentity = (Option<String>, Option<String>, Vec<String>);

/// The sync request that started an operation.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct OperationRequest {
    sync: SyncRequest,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SyncRequest {
    revision: String,
    revisions: Option<Vec<String>>,
    dry_run: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct SyncResult {
    revision: String,
    revisions: Option<Vec<String>>,
    resources: Option<Vec<Resource>>,
}

/// A resource of the application, with its health or its result in a sync.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Resource {
    pub(crate) group: String,
    pub(crate) version: String,
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
    status: String,
    message: String,
    hook_phase: String,
    /// The phase in which a hook runs, such as `PreSync`; empty for other resources.
    hook_type: String,
    health: Option<Health>,
}

/// Returns Argo CD's `revisions` field (several sources) or else its `revision` field (one source), as a
/// list.
fn revision_list(single: &str, multiple: Option<&Vec<String>>) -> Vec<String> {
    if let Some(multiple) = multiple
        && !multiple.is_empty()
    {
        return multiple.clone();
    }

    if single.is_empty() { Vec::new() } else { vec![single.to_owned()] }
}

fn parse_time(text: Option<&str>) -> Option<SystemTime> {
    time::parse_system_time(text?)
}

impl Destination {
    /// Whether it is the cluster in which Argo CD itself runs.
    pub(crate) fn is_in_cluster(&self) -> bool {
        self.server.as_deref() == Some("https://kubernetes.default.svc")
            || self.name.as_deref() == Some("in-cluster")
    }
}

impl SyncStatus {
    pub(crate) fn revisions(&self) -> Vec<String> {
        revision_list(&self.revision, self.revisions.as_ref())
    }
}

impl OperationState {
    /// Returns the revisions that the operation synced or, if it has no result, the requested ones.
    pub(crate) fn revisions(&self) -> Vec<String> {
        if let Some(result) = &self.sync_result {
            let synced_revisions = revision_list(&result.revision, result.revisions.as_ref());
            if !synced_revisions.is_empty() {
                return synced_revisions;
            }
        }

        let request = &self.request.sync;
        revision_list(&request.revision, request.revisions.as_ref())
    }

    pub(crate) fn has_failed(&self) -> bool {
        ["Failed", "Error"].contains(&self.phase.as_str())
    }

    pub(crate) fn is_dry_run(&self) -> bool {
        self.request.sync.dry_run
    }

    /// Returns a value that differs between two operations of an application, which have no IDs.
    pub(crate) fn identity(&self) -> OperationIdentity {
        (self.started_at.clone(), self.finished_at.clone(), self.revisions())
    }

    /// Whether the operation is waiting for a hook that runs before the release is complete.
    pub(crate) fn is_running_early_hook(&self) -> bool {
        self.finished_at.is_none() && self.resources().iter().any(Resource::is_running_early_hook)
    }

    /// Returns the resources that the operation has handled so far.
    fn resources(&self) -> &[Resource] {
        let Some(result) = &self.sync_result else { return &[] };
        result.resources.as_deref().unwrap_or_default()
    }
}

impl Application {
    /// Whether a sync is requested, is running, or finished after the last reconciliation. In these cases the
    /// rest of the status is stale.
    pub(crate) fn is_syncing(&self) -> bool {
        if self.operation.is_some() {
            return true;
        }

        let Some(last_operation) = &self.status.operation_state else { return false };
        let Some(finished_at) = parse_time(last_operation.finished_at.as_deref()) else { return true };

        // No reconciliation follows a dry run.
        if last_operation.is_dry_run() {
            return false;
        }

        let reconciled_at = parse_time(self.status.reconciled_at.as_deref());
        reconciled_at.is_none_or(|reconciled_at| reconciled_at < finished_at)
    }

    /// Whether a refresh from the repository is pending.
    pub(crate) fn is_refreshing(&self) -> bool {
        let annotations = &self.metadata.annotations;
        let is_hydrating =
            self.spec.source_hydrator.is_some() && annotations.contains_key(HYDRATE_ANNOTATION);
        annotations.contains_key(REFRESH_ANNOTATION) || is_hydrating
    }

    /// Whether Argo CD syncs the application on its own.
    pub(crate) fn has_auto_sync(&self) -> bool {
        self.auto_sync().is_some()
    }

    /// Whether it does so, and then deletes the resources that the repository no longer has.
    pub(crate) fn has_auto_prune(&self) -> bool {
        self.auto_sync().is_some_and(|automated| automated.prune == Some(true))
    }

    fn auto_sync(&self) -> Option<&AutomatedSync> {
        let automated = self.spec.sync_policy.as_ref()?.automated.as_ref()?;
        if automated.enabled == Some(false) { None } else { Some(automated) }
    }

    pub(crate) fn to_record(&self, target: &str) -> App {
        App {
            target: target.to_owned(),
            sync: kebab_case(&self.status.sync.status),
            health: kebab_case(&self.status.health.status),
            revisions: self.status.sync.revisions(),
            operation: self.status.operation_state.as_ref().and_then(|last| kebab_case(&last.phase)),
            bad_resources: self.bad_resources(),
            error: None,
        }
    }

    /// Returns the degraded resources, and those that failed in the last sync.
    fn bad_resources(&self) -> Vec<BadResource> {
        let mut bad_resources = Vec::new();
        for resource in self.status.resources.iter().flatten() {
            if let Some(health) = &resource.health
                && health.status == "Degraded"
            {
                bad_resources.push(resource.to_bad_resource(&health.message));
            }
        }

        if let Some(last_operation) = &self.status.operation_state
            && last_operation.phase != "Succeeded"
        {
            for resource in last_operation.resources() {
                let is_listed = bad_resources
                    .iter()
                    .any(|listed| listed.kind == resource.kind && listed.name == resource.name);
                if resource.has_failed_sync() && !is_listed {
                    bad_resources.push(resource.to_bad_resource(&resource.message));
                }
            }
        }

        bad_resources
    }
}

impl Resource {
    fn has_failed_sync(&self) -> bool {
        self.status == "SyncFailed" || ["Failed", "Error"].contains(&self.hook_phase.as_str())
    }

    fn is_running_early_hook(&self) -> bool {
        ["PreSync", "Sync"].contains(&self.hook_type.as_str()) && self.hook_phase == "Running"
    }

    pub(crate) fn to_bad_resource(&self, reason: &str) -> BadResource {
        BadResource {
            kind: self.kind.clone(),
            namespace: if self.namespace.is_empty() { None } else { Some(self.namespace.clone()) },
            name: self.name.clone(),
            why: reason.to_owned(),
        }
    }
}

/// Converts a status to the spelling of records: `OutOfSync` becomes `out-of-sync`. Returns `None` if it is
/// empty.
pub(crate) fn kebab_case(name: &str) -> Option<String> {
    let mut kebab_name = String::new();
    for (index, letter) in name.char_indices() {
        if letter.is_ascii_uppercase() && index > 0 {
            kebab_name.push('-');
        }
        kebab_name.push(letter.to_ascii_lowercase());
    }

    if kebab_name.is_empty() { None } else { Some(kebab_name) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_application_needs_metadata_and_a_spec_but_no_status() {
        let metadata = json!({"name": "shop"});

        assert!(Application::deserialize(json!({"metadata": metadata, "spec": {}})).is_ok());
        assert!(Application::deserialize(json!({"metadata": metadata})).is_err());
        assert!(Application::deserialize(json!({"spec": {}})).is_err());
    }
}
