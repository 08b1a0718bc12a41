//! Parses, inspects and prints the manifests of applications and application sets.

use std::collections::HashSet;

use serde_json::{Value, json};
use yaml::Problem;
use yaml::edit::format_scalar;

use crate::metadata::BOOKKEEPING_ANNOTATIONS;

pub(crate) const API_VERSION: &str = "argoproj.io/v1alpha1";
pub(crate) const KIND: &str = "Application";
pub(crate) const SET_KIND: &str = "ApplicationSet";
/// The prefix that distinguishes an application set from an application of the same name.
pub(crate) const SET_PREFIX: &str = "applicationset/";
/// The namespace in which Argo CD keeps its applications by default.
pub(crate) const DEFAULT_NAMESPACE: &str = "argocd";
/// The finalizer that makes Argo CD delete an application's resources too. It also has `/background` and
/// `/foreground` forms.
pub(crate) const CASCADE_FINALIZER: &str = "resources-finalizer.argocd.argoproj.io";
/// The annotation that tells Argo CD Image Updater where to write new tags.
const WRITE_BACK_ANNOTATION: &str = "argocd-image-updater.argoproj.io/write-back-method";

/// Parses the applications and application sets in a YAML file, and reports every invalid document.
pub(crate) fn parse_applications(text: &str) -> Result<Vec<Value>, Vec<Problem>> {
    let mut applications = Vec::new();
    let mut problems = Vec::new();
    let mut names = HashSet::new();
    for node in yaml::kubectl::parse_all(text)? {
        let mut document = node.value;
        let app_name = document["metadata"]["name"].as_str().unwrap_or_default();
        let has_known_kind = document["kind"] == KIND || is_set(&document);
        let reason = if document["apiVersion"] != API_VERSION || !has_known_kind {
            Some(format!("not an {KIND} or {SET_KIND} of {API_VERSION}"))
        } else if app_name.is_empty() {
            Some("an application needs a name".to_owned())
        } else {
            find_unset_field(&document)
        };

        let problem = |message| Problem {
            line: node.line,
            column: node.column,
            path: String::new(),
            message,
            hint: None,
        };
        if let Some(reason) = reason {
            problems.push(problem(reason));
            continue;
        }

        if document["metadata"]["namespace"].is_null() {
            document["metadata"]["namespace"] = json!(DEFAULT_NAMESPACE);
        }
        if !names.insert(qualified_name(&document)) {
            problems.push(problem(format!("the file has {} twice", qualified_name(&document))));
        }

        // A manifest that was exported from a cluster carries these annotations.
        if let Some(annotations) = document["metadata"].get_mut("annotations").and_then(Value::as_object_mut)
        {
            annotations.retain(|key, _| !BOOKKEEPING_ANNOTATIONS.contains(&key.as_str()));
        }
        applications.push(document);
    }

    if problems.is_empty() { Ok(applications) } else { Err(problems) }
}

/// Describes a field that an unset variable has probably left empty, where Argo CD would use a default.
pub(crate) fn find_unset_field(document: &Value) -> Option<String> {
    let spec = &application(document)["spec"];
    let mut revisions = sources(document).filter_map(|source| source.get("targetRevision"));
    if revisions.any(|revision| revision.is_null() || revision.as_str().is_some_and(version::is_incomplete)) {
        return Some(
            "a revision is empty or incomplete: is a variable unset? For the default branch, use HEAD".into(),
        );
    }

    let mut options =
        spec["syncPolicy"]["syncOptions"].as_array().into_iter().flatten().filter_map(Value::as_str);
    if let Some(option) = options.find(|option| option.ends_with('=')) {
        return Some(format!("the sync option {option} has no value: is a variable unset?"));
    }
    if document["metadata"]["namespace"] != "" {
        return None;
    }
    Some("the namespace is empty: is a variable unset?".into())
}

pub(crate) fn is_set(document: &Value) -> bool {
    document["kind"] == SET_KIND
}

/// Returns the application itself, or the template of an application set.
pub(crate) fn application(document: &Value) -> &Value {
    if is_set(document) { &document["spec"]["template"] } else { document }
}

/// The sources of an application, whether it has one, several, or that of the source hydrator.
pub(crate) fn sources(document: &Value) -> impl Iterator<Item = &Value> {
    let spec = &application(document)["spec"];
    let listed_sources = spec["sources"].as_array().into_iter().flatten();
    spec.get("source").into_iter().chain(listed_sources).chain(spec["sourceHydrator"].get("drySource"))
}

/// Returns `NAMESPACE/NAME` for an application, and `applicationset/NAMESPACE/NAME` for a set.
pub(crate) fn qualified_name(document: &Value) -> String {
    let metadata_field = |key: &str| document["metadata"][key].as_str().unwrap_or_default();
    let prefix = if is_set(document) { SET_PREFIX } else { "" };
    format!("{prefix}{}/{}", metadata_field("namespace"), metadata_field("name"))
}

/// Returns the tag or commit that a source is pinned to, if an image updater writes new tags to Git.
pub(crate) fn pinned_write_back_revision(document: &Value) -> Option<&str> {
    let method = application(document)["metadata"]["annotations"][WRITE_BACK_ANNOTATION].as_str()?;
    let mut git_sources = sources(document).filter(|source| source["chart"].is_null());
    let pinned_revision =
        git_sources.find_map(|source| source["targetRevision"].as_str().filter(|source| is_pinned(source)));
    if method.starts_with("git") { pinned_revision } else { None }
}

/// Returns the repository URL of a source that has both an `oci://` URL and a `chart` (argo-cd#10823).
pub(crate) fn oci_url_with_chart(document: &Value) -> Option<&str> {
    let mut charts = sources(document).filter(|source| source["chart"].is_string());
    charts.find_map(|source| source["repoURL"].as_str().filter(|url| url.starts_with("oci://")))
}

/// Whether a revision looks like a commit hash or a tag.
fn is_pinned(revision: &str) -> bool {
    let is_commit = revision.len() >= 7 && revision.bytes().all(|byte| byte.is_ascii_hexdigit());
    let number = revision.trim_start_matches("refs/tags/").trim_start_matches('v');
    let is_version = number.contains('.') && number.starts_with(|first: char| first.is_ascii_digit());
    revision.starts_with("refs/tags/") || is_commit || is_version
}

/// Formats a document as block-style YAML.
pub(crate) fn to_yaml(document: &Value) -> String {
    yaml::write(document, format_scalar)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn reports_invalid_documents_with_their_lines() {
        let valid_manifest = format!("apiVersion: {API_VERSION}\nkind: {KIND}\nmetadata: {{name: a}}\n");
        assert_eq!(qualified_name(&parse_applications(&valid_manifest).unwrap()[0]), "argocd/a");
        let problems =
            parse_applications(&format!("{valid_manifest}---\nkind: Service\n---\n{valid_manifest}"))
                .unwrap_err();
        assert_eq!(problems.iter().map(|problem| problem.line).collect::<Vec<_>>(), [5, 7]);
        assert_eq!(problems[1].message, "the file has argocd/a twice");
    }

    #[test]
    fn rejects_an_empty_or_incomplete_revision() {
        let parse_source = |source: &str| {
            parse_applications(&format!(
                "apiVersion: {API_VERSION}\nkind: {KIND}\nmetadata: {{name: a}}\nspec:\n  source:\n    {source}\n"
            ))
        };
        for unset in
            ["targetRevision:", "targetRevision: ''", "targetRevision: v", "targetRevision: release/"]
        {
            assert!(parse_source(unset).unwrap_err()[0].message.contains("is a variable unset?"), "{unset}");
        }

        assert!(parse_source("targetRevision: HEAD").is_ok() && parse_source("path: a").is_ok());
    }

    #[test]
    fn tags_and_commits_are_pinned_but_branches_are_not() {
        for (revision, expected) in [
            ("v1.4.2", true),
            ("1.4", true),
            ("refs/tags/release", true),
            ("4f2c1d0", true),
            ("main", false),
            ("HEAD", false),
            ("release-1.4", false),
            ("feature/v2", false),
        ] {
            assert_eq!(is_pinned(revision), expected, "{revision}");
        }
    }

    #[test]
    fn only_git_write_back_needs_a_branch() {
        let with_method = |method: &str| json!({"metadata": {"annotations": {WRITE_BACK_ANNOTATION: method}}, "spec": {"source": {"targetRevision": "v1.2.3"}}});
        assert_eq!(pinned_write_back_revision(&with_method("git:secret:argocd/git")), Some("v1.2.3"));
        assert_eq!(pinned_write_back_revision(&with_method("argocd")), None);
        let chart = json!({"metadata": {"annotations": {WRITE_BACK_ANNOTATION: "git"}}, "spec": {"sources": [{"chart": "c", "targetRevision": "1.2.3"}, {"targetRevision": "main"}]}});
        assert_eq!(pinned_write_back_revision(&chart), None);
    }

    #[test]
    fn detects_an_oci_url_combined_with_a_chart_name() {
        let spec = |source: Value| json!({"spec": {"sources": [{"path": "a"}, source]}});
        let conflicting_spec = spec(json!({"repoURL": "oci://r.lan/charts", "chart": "db"}));
        assert_eq!(oci_url_with_chart(&conflicting_spec), Some("oci://r.lan/charts"));
        assert_eq!(oci_url_with_chart(&spec(json!({"repoURL": "r.lan/charts", "chart": "db"}))), None);
        assert_eq!(oci_url_with_chart(&spec(json!({"repoURL": "oci://r.lan/charts/db", "path": "."}))), None);
    }

    fn arbitrary_value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            any::<bool>().prop_map(Value::from),
            any::<i32>().prop_map(Value::from),
            "[ -~é\\n]{0,12}".prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 24, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::btree_map("[a-zA-Z./-]{1,8}", inner, 0..4)
                    .prop_map(|map| map.into_iter().collect::<serde_json::Map<_, _>>().into()),
            ]
        })
    }

    proptest! {
        #[test]
        fn yaml_output_round_trips(value in arbitrary_value()) {
            let value = json!({"a": value});
            let yaml_text = to_yaml(&value);
            prop_assert_eq!(yaml::kubectl::parse_all(&yaml_text).expect(&yaml_text).remove(0).value, value, "{}", yaml_text);
        }
    }
}
