//! The sources of an application: Git repositories, charts, OCI artifacts and hydrated branches.

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::application::Application;

/// The annotation that lists an application's files; Argo CD skips commits that touch none of them.
const GENERATE_PATHS_ANNOTATION: &str = "argocd.argoproj.io/manifest-generate-paths";

/// The `source` or `sources` of a spec, or of the spec that Argo CD last compared with.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Sources {
    source: Option<Source>,
    sources: Option<Vec<Source>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Source {
    #[serde(rename = "repoURL")]
    repo_url: String,
    target_revision: String,
    chart: String,
    path: String,
    /// The other fields, such as `helm` and `kustomize`.
    #[serde(flatten)]
    settings: Map<String, Value>,
}

/// The source hydrator renders a "dry" commit into another branch, and Argo CD syncs that branch.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Hydrator {
    dry_source: Source,
    /// A staging branch, from which someone else promotes the hydrated commits.
    pub(crate) hydrate_to: Option<Value>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct HydratorStatus {
    pub(crate) current_operation: Option<Hydration>,
    pub(crate) last_successful_operation: Option<Hydration>,
}

/// One run of the source hydrator.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Hydration {
    pub(crate) phase: String,
    pub(crate) message: String,
    #[serde(rename = "drySHA")]
    pub(crate) dry_commit: String,
    #[serde(rename = "hydratedSHA")]
    pub(crate) hydrated_commit: String,
}

/// The repository paths from which an application's manifests are generated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ManifestPaths {
    /// Git pathspecs; an empty list means the whole repository.
    pub(crate) paths: Vec<String>,
    /// Whether the paths come from the `manifest-generate-paths` annotation.
    pub(crate) is_annotated: bool,
}

impl Sources {
    /// Returns the sources in the order of their revisions. `sources` takes precedence, as in Argo CD.
    fn list(&self) -> &[Source] {
        self.sources.as_deref().filter(|sources| !sources.is_empty()).unwrap_or(self.source.as_slice())
    }

    pub(crate) fn is_multiple(&self) -> bool {
        self.sources.as_ref().is_some_and(|sources| !sources.is_empty())
    }
}

impl Source {
    fn is_oci(&self) -> bool {
        self.repo_url.starts_with("oci://")
    }

    /// Whether the target revision is a version constraint, such as `1.*`, rather than a tag or digest.
    fn has_constraint(&self) -> bool {
        self.target_revision.contains(['*', '^', '~', '<', '>', '=', '|', ',', ' '])
            || self.target_revision.split('.').skip(1).any(|part| part.eq_ignore_ascii_case("x"))
    }

    fn is_same_as(&self, other: &Self) -> bool {
        let settings = |source: &Self| without_defaults(&Value::Object(source.settings.clone()));
        (&self.repo_url, &self.target_revision, &self.chart, &self.path)
            == (&other.repo_url, &other.target_revision, &other.chart, &other.path)
            && settings(self) == settings(other)
    }
}

/// Removes the empty and false values, which Argo CD omits when it copies a source into the status.
fn without_defaults(value: &Value) -> Option<Value> {
    match value {
        Value::Null | Value::Bool(false) => None,
        Value::String(text) if text.is_empty() => None,
        Value::Array(items) => {
            let items: Vec<_> = items.iter().filter_map(without_defaults).collect();
            if items.is_empty() { None } else { Some(items.into()) }
        }
        Value::Object(fields) => {
            let fields: Map<_, _> = fields
                .iter()
                .filter_map(|(key, value)| Some((key.clone(), without_defaults(value)?)))
                .collect();
            if fields.is_empty() { None } else { Some(fields.into()) }
        }
        other => Some(other.clone()),
    }
}

impl Application {
    /// Returns the sources that users push to.
    fn input_sources(&self) -> &[Source] {
        self.spec
            .source_hydrator
            .as_ref()
            .map_or(self.spec.sources.list(), |hydrator| std::slice::from_ref(&hydrator.dry_source))
    }

    /// Whether every source is a Git repository, so that all revisions are commits.
    pub(crate) fn has_only_git_sources(&self) -> bool {
        let sources = self.input_sources();
        !sources.is_empty() && sources.iter().all(|source| source.chart.is_empty() && !source.is_oci())
    }

    /// Whether all revisions are commits or digests, because each OCI source follows a version constraint.
    pub(crate) fn reports_no_versions(&self) -> bool {
        let sources = self.input_sources();
        sources.iter().any(Source::is_oci)
            && sources
                .iter()
                .all(|source| if source.is_oci() { source.has_constraint() } else { source.chart.is_empty() })
    }

    /// Whether the sources in the spec have changed since Argo CD wrote the status.
    pub(crate) fn has_uncompared_sources(&self) -> bool {
        let specified = self.spec.sources.list();
        let compared = self.status.sync.compared_to.list();
        self.spec.source_hydrator.is_none()
            && !compared.is_empty()
            && (specified.len() != compared.len()
                || specified.iter().zip(compared).any(|(new, old)| !new.is_same_as(old)))
    }

    /// Returns pairs of a revision that a user pushed and the one that Argo CD reports for it: a dry and a
    /// hydrated commit, or an OCI tag and its digest.
    pub(crate) fn revision_aliases(&self) -> Vec<(String, String)> {
        if self.spec.source_hydrator.is_some() {
            let hydration = self.status.source_hydrator.last_successful_operation.iter();
            return hydration
                .map(|hydration| (hydration.dry_commit.clone(), hydration.hydrated_commit.clone()))
                .collect();
        }

        // The spec may already name the next tag.
        let compared = self.status.sync.compared_to.list();
        let sources = if compared.is_empty() { self.spec.sources.list() } else { compared };
        let oci_sources =
            sources.iter().zip(self.status.sync.revisions()).filter(|(source, _)| source.is_oci());
        oci_sources.map(|(source, digest)| (source.target_revision.clone(), digest)).collect()
    }

    /// Returns the annotated paths if there are any, otherwise each source's directory and values files.
    pub(crate) fn manifest_paths(&self) -> ManifestPaths {
        let annotation =
            self.metadata.annotations.get(GENERATE_PATHS_ANNOTATION).filter(|paths| !paths.trim().is_empty());
        let sources = self.input_sources();
        let mut paths = Vec::new();
        for source in
            sources.iter().filter(|source| source.chart.is_empty() || source.settings.contains_key("helm"))
        {
            if let Some(annotation) = annotation {
                paths.extend(annotation.split(';').map(|path| resolve_path(&source.path, path.trim())));
                continue;
            }
            if source.chart.is_empty() && !source.path.is_empty() {
                paths.push(resolve_path("", &source.path));
            }
            let value_files = source.settings.get("helm").and_then(|helm| helm["valueFiles"].as_array());
            let value_files = value_files.into_iter().flatten().filter_map(Value::as_str);
            paths.extend(
                value_files.filter(|path| !path.contains("://")).map(|path| resolve_path(&source.path, path)),
            );
        }

        if paths.iter().any(String::is_empty) {
            paths.clear();
        }
        ManifestPaths { paths, is_annotated: annotation.is_some() }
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
