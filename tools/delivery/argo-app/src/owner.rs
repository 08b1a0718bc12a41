//! Recognises applications that another controller or file manages.

use serde_json::Value;

use crate::document::sources;
use crate::metadata::FILE;

/// The label by which a file claims its applications.
pub(crate) const LABEL: &str = "bareplane/owner";

/// Section, key and what its value names.
const MARKS: [(&str, &str, &str); 6] = [
    ("labels", LABEL, "the file with the owner"),
    ("annotations", "meta.helm.sh/release-name", "the Helm release"),
    ("annotations", "argocd.argoproj.io/tracking-id", "the Argo CD application"),
    ("labels", "argocd.argoproj.io/instance", "the Argo CD application"),
    ("labels", "kustomize.toolkit.fluxcd.io/name", "the Flux Kustomization"),
    ("labels", "helm.toolkit.fluxcd.io/name", "the Flux HelmRelease"),
];

/// Names the owner of a live application, if it is not this document.
pub(crate) fn other(live: &Value, document: &Value) -> Option<String> {
    by_mark(live, document).or_else(|| by_file(live, document))
}

/// Files get renamed and rendered to new paths, so another name alone is no other owner. It is one if the
/// application would also get another destination or repository.
fn by_file(live: &Value, document: &Value) -> Option<String> {
    let theirs = live["metadata"]["annotations"][FILE].as_str()?;
    let ours = document["metadata"]["annotations"][FILE].as_str()?;
    let text = |object: &Value, key: &str| {
        object["spec"]["destination"][key].as_str().unwrap_or_default().to_owned()
    };
    let is_moved = ["server", "name", "namespace"].iter().any(|key| text(live, key) != text(document, key));
    let shares_repository =
        sources(live).any(|old| sources(document).any(|new| old["repoURL"] == new["repoURL"]));
    let has_same_owner = live["metadata"]["labels"][LABEL].is_string();
    (theirs != ours && !has_same_owner && (is_moved || !shares_repository))
        .then(|| format!("the file {theirs}"))
}

/// A mark that the document has too is its own.
fn by_mark(live: &Value, document: &Value) -> Option<String> {
    let (live, document) = (&live["metadata"], &document["metadata"]);
    let references = |metadata: &Value| metadata["ownerReferences"].as_array().cloned().unwrap_or_default();
    let controller = references(live).into_iter().find(|reference| {
        (reference["controller"] == true || reference["kind"] == "ApplicationSet")
            && !references(document).contains(reference)
    });
    if let Some(reference) = controller {
        let text = |key: &str| reference[key].as_str().unwrap_or_default();
        return Some(format!("the {} {}", text("kind"), text("name")));
    }
    MARKS.into_iter().find_map(|(section, key, kind)| {
        let mark = live[section][key].as_str().filter(|mark| document[section][key] != *mark)?;
        // A tracking ID is APPLICATION:GROUP/KIND:NAMESPACE/NAME.
        let owner = mark.split(':').next().unwrap_or(mark);
        // The root of an app of apps is bootstrapped from its file, and then tracks itself.
        let is_itself = key.starts_with("argocd.") && owner.rsplit('_').next() == live["name"].as_str();
        (!is_itself).then(|| format!("{kind} {owner}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn owner(mut metadata: Value) -> Option<String> {
        metadata["name"] = json!("shop");
        other(&json!({"metadata": metadata}), &json!({"metadata": {"labels": {LABEL: "web"}}}))
    }

    #[test]
    fn controllers_and_other_files_are_owners() {
        let set = json!({"ownerReferences": [{"kind": "ApplicationSet", "name": "all", "controller": true}]});
        assert_eq!(owner(set).unwrap(), "the ApplicationSet all");
        assert_eq!(
            owner(json!({"annotations": {"meta.helm.sh/release-name": "apps"}})).unwrap(),
            "the Helm release apps"
        );
        let tracked = json!({"annotations": {"argocd.argoproj.io/tracking-id": "root:argoproj.io/Application:argocd/shop"}});
        assert_eq!(owner(tracked).unwrap(), "the Argo CD application root");
        assert_eq!(owner(json!({"labels": {LABEL: "data"}})).unwrap(), "the file with the owner data");
    }

    #[test]
    fn another_file_is_an_owner_if_it_means_another_application() {
        let from = |file: &str, repo: &str, namespace: &str| json!({"metadata": {"annotations": {FILE: file}}, "spec": {"source": {"repoURL": repo}, "destination": {"namespace": namespace}}});
        let live = from("prod.yaml", "charts", "prod");
        assert_eq!(other(&live, &from("test.yaml", "charts", "test")).unwrap(), "the file prod.yaml");
        assert!(other(&live, &from("blog.yaml", "blog", "prod")).is_some());
        assert_eq!(other(&live, &from("renamed.yaml", "charts", "prod")), None);
        assert_eq!(other(&live, &from("prod.yaml", "moved", "elsewhere")), None);
    }

    #[test]
    fn an_unmarked_application_the_same_owner_and_the_application_itself_are_none() {
        assert_eq!(owner(json!({})), None);
        assert_eq!(owner(json!({"labels": {LABEL: "web"}})), None);
        let tracked = json!({"annotations": {"argocd.argoproj.io/tracking-id": "shop:argoproj.io/Application:argocd/shop"}});
        assert_eq!(owner(tracked), None);
    }
}
