//! The sources of an application: Git repositories, charts, OCI artifacts and hydrated branches.

use serde::Deserialize;
use serde::de::IgnoredAny;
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
    /// The other fields, such as `helm` and `kustomize`, which are compared as a whole.
    #[serde(flatten)]
    settings: Map<String, Value>,
}

/// The part of a source's `helm` settings that names files.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct HelmSettings {
    value_files: Option<Vec<String>>,
}

/// The source hydrator renders a "dry" commit into another branch, and Argo CD syncs that branch.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Hydrator {
    dry_source: Source,
    /// A staging branch, from which someone else promotes the hydrated commits.
    pub(crate) hydrate_to: Option<IgnoredAny>,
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
        if self.is_multiple() { self.sources.as_deref().unwrap_or_default() } else { self.source.as_slice() }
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

    /// Whether Argo CD reports a commit or a digest as its revision, and never a version.
    fn reports_no_version(&self) -> bool {
        if self.is_oci() { self.has_constraint() } else { self.chart.is_empty() }
    }

    fn is_same_as(&self, other: &Self) -> bool {
        self.repo_url == other.repo_url
            && self.target_revision == other.target_revision
            && self.chart == other.chart
            && self.path == other.path
            && self.significant_settings() == other.significant_settings()
    }

    fn significant_settings(&self) -> Option<Value> {
        without_defaults(&Value::Object(self.settings.clone()))
    }

    /// Returns the source's directory and its values files, without those that are URLs.
    fn repository_paths(&self) -> Vec<String> {
        let mut paths = Vec::new();
        if self.chart.is_empty() && !self.path.is_empty() {
            paths.push(resolve_path("", &self.path));
        }

        for file in self.value_files() {
            if !file.contains("://") {
                paths.push(resolve_path(&self.path, &file));
            }
        }
        paths
    }

    fn value_files(&self) -> Vec<String> {
        if let Some(helm) = self.settings.get("helm")
            && let Ok(helm) = HelmSettings::deserialize(helm)
        {
            return helm.value_files.unwrap_or_default();
        }
        Vec::new()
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
        match &self.spec.source_hydrator {
            Some(hydrator) => std::slice::from_ref(&hydrator.dry_source),
            None => self.spec.sources.list(),
        }
    }

    /// Whether every source is a Git repository, so that all revisions are commits.
    pub(crate) fn has_only_git_sources(&self) -> bool {
        let sources = self.input_sources();
        !sources.is_empty() && sources.iter().all(|source| source.chart.is_empty() && !source.is_oci())
    }

    /// Whether all revisions are commits or digests, because each OCI source follows a version constraint.
    pub(crate) fn reports_no_versions(&self) -> bool {
        let sources = self.input_sources();
        sources.iter().any(Source::is_oci) && sources.iter().all(Source::reports_no_version)
    }

    /// Whether the sources in the spec have changed since Argo CD wrote the status.
    pub(crate) fn has_uncompared_sources(&self) -> bool {
        let specified = self.spec.sources.list();
        let compared = self.status.sync.compared_to.list();
        if self.spec.source_hydrator.is_some() || compared.is_empty() {
            return false;
        }

        specified.len() != compared.len()
            || specified.iter().zip(compared).any(|(new, old)| !new.is_same_as(old))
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

        let mut paths = Vec::new();
        for source in self.input_sources() {
            // A chart from a Helm repository depends on Git only through its values files.
            if !source.chart.is_empty() && !source.settings.contains_key("helm") {
                continue;
            }

            match annotation {
                Some(list) => {
                    paths.extend(list.split(';').map(|path| resolve_path(&source.path, path.trim())));
                }
                None => paths.extend(source.repository_paths()),
            }
        }

        // An empty path is the root of the repository.
        if paths.iter().any(String::is_empty) {
            paths.clear();
        }
        ManifestPaths { paths, is_annotated: annotation.is_some() }
    }
}

/// Resolves a path relative to the repository root: `/a` and `$values/a` start at the root, others in `dir`.
fn resolve_path(dir: &str, path: &str) -> String {
    let joined_path = if path.starts_with('/') {
        path.to_owned()
    } else if path.starts_with('$') {
        let path_in_repository = path.split_once('/').map(|(_, rest)| rest);
        path_in_repository.unwrap_or(dir).to_owned()
    } else {
        format!("{dir}/{path}")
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
        let mut application = application.clone();
        application["metadata"]["name"] = json!("shop");
        serde_json::from_value::<Application>(application).unwrap().manifest_paths()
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
