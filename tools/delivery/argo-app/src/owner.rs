//! Recognises applications that another controller or file manages.

use serde_json::Value;

use crate::document::{application, is_set, sources};
use crate::metadata::FILE_ANNOTATION;

/// The label by which a file claims its applications.
pub(crate) const OWNER_LABEL: &str = "bareplane/owner";

/// The labels and annotations that name an owner, as section, key and a description of the owner.
const OWNER_MARKERS: [(&str, &str, &str); 6] = [
    ("labels", OWNER_LABEL, "the file with the owner"),
    ("annotations", "meta.helm.sh/release-name", "the Helm release"),
    ("annotations", "argocd.argoproj.io/tracking-id", "the Argo CD application"),
    ("labels", "argocd.argoproj.io/instance", "the Argo CD application"),
    ("labels", "kustomize.toolkit.fluxcd.io/name", "the Flux Kustomization"),
    ("labels", "helm.toolkit.fluxcd.io/name", "the Flux HelmRelease"),
];

/// Names the owner of a live application, if it is not this document.
pub(crate) fn find_foreign_owner(live: &Value, document: &Value) -> Option<String> {
    owner_by_marker(live, document).or_else(|| owner_by_file_annotation(live, document))
}

/// Detects that another file owns the application. Files get renamed and rendered to new paths, so a
/// different file name counts only if the destination or repository would change too.
fn owner_by_file_annotation(live: &Value, document: &Value) -> Option<String> {
    let live_file = live["metadata"]["annotations"][FILE_ANNOTATION].as_str()?;
    let document_file = document["metadata"]["annotations"][FILE_ANNOTATION].as_str()?;
    let destination = |object: &Value, key: &str| {
        application(object)["spec"]["destination"][key].as_str().unwrap_or_default().to_owned()
    };
    let is_moved = ["server", "name", "namespace"]
        .iter()
        .any(|key| destination(live, key) != destination(document, key));

    let shares_repository =
        sources(live).any(|old| sources(document).any(|new| old["repoURL"] == new["repoURL"]));
    let has_same_owner = live["metadata"]["labels"][OWNER_LABEL].is_string();
    if live_file != document_file && !has_same_owner && (is_moved || !shares_repository) {
        Some(format!("the file {live_file}"))
    } else {
        None
    }
}

/// Detects an owner by its owner reference, label or annotation. Markers that the document has too are
/// ignored.
fn owner_by_marker(live: &Value, document: &Value) -> Option<String> {
    let is_set = is_set(live);
    let live = &live["metadata"];
    let document = &document["metadata"];
    let references = |metadata: &Value| metadata["ownerReferences"].as_array().cloned().unwrap_or_default();
    let controller = references(live).into_iter().find(|reference| {
        (reference["controller"] == true || reference["kind"] == "ApplicationSet")
            && !references(document).contains(reference)
    });
    if let Some(reference) = controller {
        let reference_field = |key: &str| reference[key].as_str().unwrap_or_default();
        return Some(format!("the {} {}", reference_field("kind"), reference_field("name")));
    }

    OWNER_MARKERS.into_iter().find_map(|(section, key, kind)| {
        let marker = live[section][key].as_str().filter(|marker| document[section][key] != *marker)?;
        // A tracking ID is APPLICATION:GROUP/KIND:NAMESPACE/NAME.
        let owner = marker.split(':').next().unwrap_or(marker);
        // The root of an app of apps is bootstrapped from its file, and then tracks itself.
        let is_itself =
            key.starts_with("argocd.") && !is_set && owner.rsplit('_').next() == live["name"].as_str();
        if is_itself { None } else { Some(format!("{kind} {owner}")) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn owner(mut metadata: Value) -> Option<String> {
        metadata["name"] = json!("shop");
        find_foreign_owner(
            &json!({"metadata": metadata}),
            &json!({"metadata": {"labels": {OWNER_LABEL: "web"}}}),
        )
    }

    #[test]
    fn controllers_and_other_files_are_owners() {
        let application_set_metadata =
            json!({"ownerReferences": [{"kind": "ApplicationSet", "name": "all", "controller": true}]});
        assert_eq!(owner(application_set_metadata).unwrap(), "the ApplicationSet all");
        assert_eq!(
            owner(json!({"annotations": {"meta.helm.sh/release-name": "apps"}})).unwrap(),
            "the Helm release apps"
        );
        let tracked_metadata = json!({"annotations": {"argocd.argoproj.io/tracking-id": "root:argoproj.io/Application:argocd/shop"}});
        assert_eq!(owner(tracked_metadata).unwrap(), "the Argo CD application root");
        assert_eq!(owner(json!({"labels": {OWNER_LABEL: "data"}})).unwrap(), "the file with the owner data");
    }

    #[test]
    fn another_file_is_an_owner_if_destination_or_repository_differs() {
        let application_from = |file: &str, repo: &str, namespace: &str| json!({"metadata": {"annotations": {FILE_ANNOTATION: file}}, "spec": {"source": {"repoURL": repo}, "destination": {"namespace": namespace}}});
        let live_application = application_from("prod.yaml", "charts", "prod");
        assert_eq!(
            find_foreign_owner(&live_application, &application_from("test.yaml", "charts", "test")).unwrap(),
            "the file prod.yaml"
        );
        assert!(
            find_foreign_owner(&live_application, &application_from("blog.yaml", "blog", "prod")).is_some()
        );

        assert_eq!(
            find_foreign_owner(&live_application, &application_from("renamed.yaml", "charts", "prod")),
            None
        );
        assert_eq!(
            find_foreign_owner(&live_application, &application_from("prod.yaml", "moved", "elsewhere")),
            None
        );
    }

    #[test]
    fn unmarked_same_owner_and_self_tracked_applications_have_no_foreign_owner() {
        assert_eq!(owner(json!({})), None);
        assert_eq!(owner(json!({"labels": {OWNER_LABEL: "web"}})), None);
        let tracked_metadata = json!({"annotations": {"argocd.argoproj.io/tracking-id": "shop:argoproj.io/Application:argocd/shop"}});
        assert_eq!(owner(tracked_metadata), None);
    }
}
