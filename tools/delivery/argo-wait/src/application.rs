//! The fields of an Argo CD Application that this command reads.

use delivery_records::{App, BadResource};
use kubernetes::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;
use values::time;

use crate::source::{Hydrator, HydratorStatus, Sources};

/// The annotation that requests a refresh from the repository; the controller removes it when done.
pub(crate) const REFRESH_ANNOTATION: &str = "argocd.argoproj.io/refresh";
/// The same for the source hydrator. It stays on applications that have none.
pub(crate) const HYDRATE_ANNOTATION: &str = "argocd.argoproj.io/hydrate";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Application {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: Spec,
    /// The requested operation, until it has finished.
    pub(crate) operation: Option<Value>,
    pub(crate) status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Spec {
    #[serde(flatten)]
    pub(crate) sources: Sources,
    pub(crate) destination: Value,
    pub(crate) source_hydrator: Option<Hydrator>,
    pub(crate) sync_policy: Value,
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
    match multiple {
        Some(multiple) if !multiple.is_empty() => multiple.clone(),
        _ if single.is_empty() => Vec::new(),
        _ => vec![single.to_owned()],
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
        let synced_revisions = self
            .sync_result
            .as_ref()
            .map(|result| revision_list(&result.revision, result.revisions.as_ref()));
        let sync_request = &self.request.sync;
        synced_revisions
            .filter(|revisions| !revisions.is_empty())
            .unwrap_or_else(|| revision_list(&sync_request.revision, sync_request.revisions.as_ref()))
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
        let mut resources = self.sync_result.iter().filter_map(|result| result.resources.as_ref()).flatten();
        self.finished_at.is_none()
            && resources.any(|resource| {
                ["PreSync", "Sync"].contains(&resource.hook_type.as_str()) && resource.hook_phase == "Running"
            })
    }
}

impl Application {
    /// Whether a sync is requested, is running, or finished after the last reconciliation. In these cases the
    /// rest of the status is stale.
    pub(crate) fn is_syncing(&self) -> bool {
        let Some(last_operation) = &self.status.operation_state else { return self.operation.is_some() };
        let parse_time = |text: &Option<String>| text.as_deref().and_then(time::parse_system_time);
        let finished_at = parse_time(&last_operation.finished_at);
        let reconciled_at = parse_time(&self.status.reconciled_at);
        // No reconciliation follows a dry run.
        self.operation.is_some()
            || finished_at.is_none()
            || !last_operation.is_dry_run() && reconciled_at < finished_at
    }

    /// Whether a refresh from the repository is pending.
    pub(crate) fn is_refreshing(&self) -> bool {
        let annotations = &self.metadata.annotations;
        annotations.contains_key(REFRESH_ANNOTATION)
            || self.spec.source_hydrator.is_some() && annotations.contains_key(HYDRATE_ANNOTATION)
    }

    /// Whether Argo CD syncs the application on its own.
    pub(crate) fn has_auto_sync(&self) -> bool {
        let automated = &self.spec.sync_policy["automated"];
        automated.is_object() && automated["enabled"] != false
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
        let degraded_resources = self.status.resources.iter().flatten().filter_map(|resource| {
            let health = resource.health.as_ref().filter(|health| health.status == "Degraded")?;
            Some(resource.to_bad_resource(&health.message))
        });
        let last_operation =
            self.status.operation_state.as_ref().filter(|last_operation| last_operation.phase != "Succeeded");
        let synced_resources = last_operation
            .and_then(|last_operation| last_operation.sync_result.as_ref()?.resources.as_ref())
            .into_iter()
            .flatten();
        let failed_resources = synced_resources.filter(|resource| {
            resource.status == "SyncFailed" || ["Failed", "Error"].contains(&resource.hook_phase.as_str())
        });

        let mut bad_resources: Vec<BadResource> = degraded_resources.collect();
        for failure in failed_resources.map(|resource| resource.to_bad_resource(&resource.message)) {
            if bad_resources
                .iter()
                .all(|listed| (&listed.kind, &listed.name) != (&failure.kind, &failure.name))
            {
                bad_resources.push(failure);
            }
        }
        bad_resources
    }
}

impl Resource {
    pub(crate) fn to_bad_resource(&self, reason: &str) -> BadResource {
        BadResource {
            kind: self.kind.clone(),
            namespace: Some(self.namespace.clone()).filter(|name| !name.is_empty()),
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
