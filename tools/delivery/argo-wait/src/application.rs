//! The fields of an Argo CD Application that this command reads.

use delivery_records::{App, BadResource};
use kubernetes::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;
use values::time;

/// The annotation that lists an application's files; Argo CD skips commits that touch none of them.
const GENERATE_PATHS_ANNOTATION: &str = "argocd.argoproj.io/manifest-generate-paths";

/// The annotation that requests a refresh from the repository; the controller removes it when done.
pub(crate) const REFRESH_ANNOTATION: &str = "argocd.argoproj.io/refresh";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Application {
    pub(crate) metadata: ObjectMeta,
    spec: Spec,
    /// The requested operation, until it has finished.
    pub(crate) operation: Option<Value>,
    pub(crate) status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Spec {
    source: Option<Source>,
    sources: Option<Vec<Source>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Source {
    #[serde(rename = "repoURL")]
    repo_url: String,
    chart: String,
    path: String,
    helm: Option<Helm>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Helm {
    value_files: Option<Vec<String>>,
}

/// The repository paths from which an application's manifests are generated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ManifestPaths {
    /// Git pathspecs; an empty list means the whole repository.
    pub(crate) paths: Vec<String>,
    /// Whether the paths come from the `manifest-generate-paths` annotation.
    pub(crate) is_annotated: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    pub(crate) sync: SyncStatus,
    pub(crate) health: Health,
    pub(crate) operation_state: Option<OperationState>,
    /// The time of the last comparison of the cluster with the repository.
    reconciled_at: Option<String>,
    resources: Option<Vec<Resource>>,
    pub(crate) conditions: Option<Vec<kubernetes::Condition>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SyncStatus {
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

/// The state of the latest sync operation.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct OperationState {
    pub(crate) phase: String,
    pub(crate) message: String,
    finished_at: Option<String>,
    sync_result: Option<SyncResult>,
    #[serde(rename = "operation")]
    request: OperationRequest,
}

/// The sync request that started an operation.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct OperationRequest {
    sync: SyncResult,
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
struct Resource {
    kind: String,
    namespace: String,
    name: String,
    status: String,
    message: String,
    hook_phase: String,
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
}

impl Application {
    /// Whether every source is a Git repository, so that all revisions are commits.
    pub(crate) fn has_only_git_sources(&self) -> bool {
        let listed_sources = self.spec.sources.iter().flatten();
        let mut sources = self.spec.source.iter().chain(listed_sources).peekable();
        sources.peek().is_some()
            && sources.all(|source| source.chart.is_empty() && !source.repo_url.starts_with("oci://"))
    }

    /// Returns the annotated paths if there are any, otherwise each source's directory and values files.
    pub(crate) fn manifest_paths(&self) -> ManifestPaths {
        let annotation =
            self.metadata.annotations.get(GENERATE_PATHS_ANNOTATION).filter(|paths| !paths.trim().is_empty());
        let sources = self.spec.source.iter().chain(self.spec.sources.iter().flatten());
        let mut paths = Vec::new();
        for source in sources.filter(|source| source.chart.is_empty() || source.helm.is_some()) {
            if let Some(annotation) = annotation {
                paths.extend(annotation.split(';').map(|path| resolve_path(&source.path, path.trim())));
                continue;
            }
            if source.chart.is_empty() && !source.path.is_empty() {
                paths.push(resolve_path("", &source.path));
            }
            let value_files = source.helm.iter().filter_map(|helm| helm.value_files.as_ref()).flatten();
            paths.extend(
                value_files.filter(|path| !path.contains("://")).map(|path| resolve_path(&source.path, path)),
            );
        }
        if paths.iter().any(String::is_empty) {
            paths.clear();
        }
        ManifestPaths { paths, is_annotated: annotation.is_some() }
    }

    /// Whether a sync is requested, is running, or finished after the last reconciliation. In these cases the
    /// rest of the status is stale.
    pub(crate) fn is_syncing(&self) -> bool {
        let Some(last_operation) = &self.status.operation_state else { return self.operation.is_some() };
        let parse_time = |text: &Option<String>| text.as_deref().and_then(time::parse_system_time);
        let (finished_at, reconciled_at) =
            (parse_time(&last_operation.finished_at), parse_time(&self.status.reconciled_at));
        self.operation.is_some() || finished_at.is_none() || reconciled_at < finished_at
    }

    /// Whether a refresh from the repository is pending.
    pub(crate) fn is_refreshing(&self) -> bool {
        self.metadata.annotations.contains_key(REFRESH_ANNOTATION)
    }

    /// Builds the output record for the application.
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
    fn to_bad_resource(&self, reason: &str) -> BadResource {
        BadResource {
            kind: self.kind.clone(),
            namespace: Some(self.namespace.clone()).filter(|name| !name.is_empty()),
            name: self.name.clone(),
            why: reason.to_owned(),
        }
    }
}

/// Resolves a path relative to the repository root: `/a` and `$values/a` start at the root, others in `dir`.
fn resolve_path(dir: &str, path: &str) -> String {
    let from_root = if path.starts_with('$') { path.find('/').map(|at| &path[at..]) } else { Some(path) };
    let joined_path = match from_root {
        Some(path) if path.starts_with('/') => path.to_owned(),
        path => format!("{dir}/{}", path.unwrap_or_default()),
    };
    let mut parts = Vec::new();
    for part in joined_path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    parts.join("/")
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
    (!kebab_name.is_empty()).then_some(kebab_name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn manifest_paths(application: &Value) -> ManifestPaths {
        serde_json::from_value::<Application>(application.clone()).unwrap().manifest_paths()
    }

    #[test]
    fn manifest_paths_are_the_directory_and_values_files_unless_annotated() {
        let helm =
            json!({"valueFiles": ["prod.yaml", "../common/v.yaml", "/all.yaml", "https://a.lan/v.yaml"]});
        let mut app = json!({"spec": {"source": {"path": "./api/chart", "helm": helm}}});
        let paths = ["api/chart", "api/chart/prod.yaml", "api/common/v.yaml", "all.yaml"];
        assert_eq!(manifest_paths(&app).paths, paths);
        app["metadata"] = json!({"annotations": {"argocd.argoproj.io/manifest-generate-paths": ".;/base"}});
        let annotated_paths = manifest_paths(&app);
        assert_eq!(
            (annotated_paths.paths, annotated_paths.is_annotated),
            (vec!["api/chart".to_owned(), "base".to_owned()], true)
        );
        assert_eq!(manifest_paths(&json!({"spec": {"source": {"path": "."}}})), ManifestPaths::default());
    }

    #[test]
    fn values_may_come_from_another_source_than_the_chart() {
        let sources = json!([
            {"chart": "redis", "helm": {"valueFiles": ["$values/redis/prod.yaml"]}},
            {"repoURL": "https://git.lan/values.git", "ref": "values"},
        ]);
        assert_eq!(manifest_paths(&json!({"spec": {"sources": sources}})).paths, ["redis/prod.yaml"]);
    }
}
