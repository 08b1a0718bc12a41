//! An application of Argo CD, with the fields that are read.

use delivery_records::{App, BadResource};
use kubernetes::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;
use values::time;

/// Names the files an application is made of: Argo CD passes over commits that touch no others.
const PATHS: &str = "argocd.argoproj.io/manifest-generate-paths";

/// Asks the controller to look at the repository; it takes the annotation away when it has.
pub(crate) const REFRESH: &str = "argocd.argoproj.io/refresh";

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Application {
    pub(crate) metadata: ObjectMeta,
    spec: Spec,
    /// What somebody has asked for and is not done yet.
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

/// The files of the repository that an application is made of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Files {
    /// As git takes them; none stands for all.
    pub(crate) paths: Vec<String>,
    /// Whether somebody has named them to Argo CD.
    pub(crate) are_named: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    pub(crate) sync: Sync,
    pub(crate) health: Health,
    pub(crate) operation_state: Option<Operation>,
    /// When the cluster was last compared with the repository.
    reconciled_at: Option<String>,
    resources: Option<Vec<Resource>>,
    pub(crate) conditions: Option<Vec<kubernetes::Condition>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Sync {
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

/// The last sync, and how it went.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Operation {
    pub(crate) phase: String,
    pub(crate) message: String,
    finished_at: Option<String>,
    sync_result: Option<SyncResult>,
    #[serde(rename = "operation")]
    asked: Asked,
}

/// What was asked for.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Asked {
    sync: SyncResult,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct SyncResult {
    revision: String,
    revisions: Option<Vec<String>>,
    resources: Option<Vec<Resource>>,
}

/// An object of the application: how it is, or what became of it in a sync.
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

/// One source has a revision, several have a list of them.
fn revisions(one: &str, several: Option<&Vec<String>>) -> Vec<String> {
    match several {
        Some(several) if !several.is_empty() => several.clone(),
        _ if one.is_empty() => Vec::new(),
        _ => vec![one.to_owned()],
    }
}

impl Sync {
    pub(crate) fn revisions(&self) -> Vec<String> {
        revisions(&self.revision, self.revisions.as_ref())
    }
}

impl Operation {
    /// What it brought, or should have brought.
    pub(crate) fn revisions(&self) -> Vec<String> {
        let brought = self.sync_result.as_ref().map(|it| revisions(&it.revision, it.revisions.as_ref()));
        let asked = &self.asked.sync;
        brought
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| revisions(&asked.revision, asked.revisions.as_ref()))
    }

    pub(crate) fn has_failed(&self) -> bool {
        ["Failed", "Error"].contains(&self.phase.as_str())
    }
}

impl Application {
    /// Whether all of it comes from git, whose revisions are commits.
    pub(crate) fn is_of_git(&self) -> bool {
        let several = self.spec.sources.iter().flatten();
        let mut all = self.spec.source.iter().chain(several).peekable();
        all.peek().is_some() && all.all(|it| it.chart.is_empty() && !it.repo_url.starts_with("oci://"))
    }

    /// What it is made of: the files that somebody has named, else its folder and its files of values.
    pub(crate) fn files(&self) -> Files {
        let named = self.metadata.annotations.get(PATHS).filter(|paths| !paths.trim().is_empty());
        let sources = self.spec.source.iter().chain(self.spec.sources.iter().flatten());
        let mut paths = Vec::new();
        for source in sources.filter(|source| source.chart.is_empty() || source.helm.is_some()) {
            if let Some(named) = named {
                paths.extend(named.split(';').map(|path| below(&source.path, path.trim())));
                continue;
            }
            if source.chart.is_empty() && !source.path.is_empty() {
                paths.push(below("", &source.path));
            }
            let values = source.helm.iter().filter_map(|helm| helm.value_files.as_ref()).flatten();
            paths.extend(values.filter(|path| !path.contains("://")).map(|path| below(&source.path, path)));
        }
        if paths.iter().any(String::is_empty) {
            paths.clear();
        }
        Files { paths, are_named: named.is_some() }
    }

    /// Whether a sync was asked for, or runs, or ended after the cluster was last looked at: what
    /// the rest of the status says is then of before.
    pub(crate) fn is_in_motion(&self) -> bool {
        let Some(last) = &self.status.operation_state else { return self.operation.is_some() };
        let time = |text: &Option<String>| text.as_deref().and_then(time::parse_system_time);
        let (finished, looked) = (time(&last.finished_at), time(&self.status.reconciled_at));
        self.operation.is_some() || finished.is_none() || looked < finished
    }

    /// Whether the repository is still to be looked at.
    pub(crate) fn is_refreshing(&self) -> bool {
        self.metadata.annotations.contains_key(REFRESH)
    }

    /// The record of it.
    pub(crate) fn record(&self, target: &str) -> App {
        App {
            target: target.to_owned(),
            sync: word(&self.status.sync.status),
            health: word(&self.status.health.status),
            revisions: self.status.sync.revisions(),
            operation: self.status.operation_state.as_ref().and_then(|last| word(&last.phase)),
            bad_resources: self.bad(),
            error: None,
        }
    }

    /// Objects that are not well, and those the last sync did not bring.
    fn bad(&self) -> Vec<BadResource> {
        let sick = self.status.resources.iter().flatten().filter_map(|it| {
            let health = it.health.as_ref().filter(|health| health.status == "Degraded")?;
            Some(it.bad(&health.message))
        });
        let last = self.status.operation_state.as_ref().filter(|last| last.phase != "Succeeded");
        let brought =
            last.and_then(|last| last.sync_result.as_ref()?.resources.as_ref()).into_iter().flatten();
        let failed = brought
            .filter(|it| it.status == "SyncFailed" || ["Failed", "Error"].contains(&it.hook_phase.as_str()));
        let mut bad: Vec<BadResource> = sick.collect();
        for one in failed.map(|it| it.bad(&it.message)) {
            if bad.iter().all(|known| (&known.kind, &known.name) != (&one.kind, &one.name)) {
                bad.push(one);
            }
        }
        bad
    }
}

impl Resource {
    fn bad(&self, why: &str) -> BadResource {
        BadResource {
            kind: self.kind.clone(),
            namespace: Some(self.namespace.clone()).filter(|name| !name.is_empty()),
            name: self.name.clone(),
            why: why.to_owned(),
        }
    }
}

/// A path from the repository's root: `/a` and `$values/a` begin there, others in the folder.
fn below(folder: &str, path: &str) -> String {
    let from_root = if path.starts_with('$') { path.find('/').map(|at| &path[at..]) } else { Some(path) };
    let whole = match from_root {
        Some(path) if path.starts_with('/') => path.to_owned(),
        path => format!("{folder}/{}", path.unwrap_or_default()),
    };
    let mut parts = Vec::new();
    for part in whole.split('/') {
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

/// `OutOfSync` as records write it: `out-of-sync`.
pub(crate) fn word(name: &str) -> Option<String> {
    let mut word = String::new();
    for (at, letter) in name.char_indices() {
        if letter.is_ascii_uppercase() && at > 0 {
            word.push('-');
        }
        word.push(letter.to_ascii_lowercase());
    }
    (!word.is_empty()).then_some(word)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn files(application: &Value) -> Files {
        serde_json::from_value::<Application>(application.clone()).unwrap().files()
    }

    #[test]
    fn an_application_is_made_of_its_folder_and_its_values_unless_somebody_names_the_files() {
        let helm =
            json!({"valueFiles": ["prod.yaml", "../common/v.yaml", "/all.yaml", "https://a.lan/v.yaml"]});
        let mut app = json!({"spec": {"source": {"path": "./api/chart", "helm": helm}}});
        let paths = ["api/chart", "api/chart/prod.yaml", "api/common/v.yaml", "all.yaml"];
        assert_eq!(files(&app).paths, paths);
        app["metadata"] = json!({"annotations": {"argocd.argoproj.io/manifest-generate-paths": ".;/base"}});
        let named = files(&app);
        assert_eq!((named.paths, named.are_named), (vec!["api/chart".to_owned(), "base".to_owned()], true));
        assert_eq!(files(&json!({"spec": {"source": {"path": "."}}})), Files::default());
    }

    #[test]
    fn values_may_come_from_another_source_than_the_chart() {
        let sources = json!([
            {"chart": "redis", "helm": {"valueFiles": ["$values/redis/prod.yaml"]}},
            {"repoURL": "https://git.lan/values.git", "ref": "values"},
        ]);
        assert_eq!(files(&json!({"spec": {"sources": sources}})).paths, ["redis/prod.yaml"]);
    }
}
