//! Documents of applications: read, written, looked at.

use serde_json::{Value, json};
use yaml::Problem;
use yaml_edit::format_scalar;

use crate::metadata::BOOKKEEPING;

pub(crate) const VERSION: &str = "argoproj.io/v1alpha1";
pub(crate) const KIND: &str = "Application";
/// Where Argo CD keeps its applications, unless it is told otherwise.
pub(crate) const NAMESPACE: &str = "argocd";
/// With it, and its `/background` and `/foreground` forms, Argo CD deletes an application's resources too.
pub(crate) const CASCADE_FINALIZER: &str = "resources-finalizer.argocd.argoproj.io";
/// Where an image updater is told to write new tags to git.
const WRITE_BACK: &str = "argocd-image-updater.argoproj.io/write-back-method";

/// The applications of a file.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, Vec<Problem>> {
    let mut found = Vec::new();
    let mut problems = Vec::new();
    for node in yaml::parse_all(text)? {
        let mut read = node.value.to_json();
        let own_name = read["metadata"]["name"].as_str().unwrap_or_default();
        let why = match () {
            () if read["apiVersion"] != VERSION || read["kind"] != KIND => {
                format!("not a {KIND} of {VERSION}")
            }
            () if own_name.is_empty() => "an application needs a name".to_owned(),
            () => unset_field(&read).unwrap_or_default(),
        };
        let problem = |message| Problem {
            line: node.line,
            column: node.column,
            path: String::new(),
            message,
            hint: None,
        };
        if !why.is_empty() {
            problems.push(problem(why));
            continue;
        }
        if read["metadata"]["namespace"].is_null() {
            read["metadata"]["namespace"] = json!(NAMESPACE);
        }
        if found.iter().any(|other| name(other) == name(&read)) {
            problems.push(problem(format!("the file has {} twice", name(&read))));
        }
        // A file that was exported from a cluster has them.
        if let Some(annotations) = read["metadata"].get_mut("annotations").and_then(Value::as_object_mut) {
            annotations.retain(|key, _| !BOOKKEEPING.contains(&key.as_str()));
        }
        found.push(read);
    }
    if problems.is_empty() { Ok(found) } else { Err(problems) }
}

/// Describes a field that an unset variable has probably left empty, where Argo CD would use a default.
pub(crate) fn unset_field(document: &Value) -> Option<String> {
    let spec = &document["spec"];
    let mut revisions = sources(document).filter_map(|it| it.get("targetRevision"));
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
    (document["metadata"]["namespace"] == "").then(|| "the namespace is empty: is a variable unset?".into())
}

/// The sources of an application, whether it has one or several.
pub(crate) fn sources(document: &Value) -> impl Iterator<Item = &Value> {
    let spec = &document["spec"];
    spec.get("source").into_iter().chain(spec["sources"].as_array().into_iter().flatten())
}

/// Its namespace and name.
pub(crate) fn name(document: &Value) -> String {
    let part = |key: &str| document["metadata"][key].as_str().unwrap_or_default();
    format!("{}/{}", part("namespace"), part("name"))
}

/// The revision a source follows that never moves, while somebody writes new tags to git.
pub(crate) fn stands_still(document: &Value) -> Option<&str> {
    let method = document["metadata"]["annotations"][WRITE_BACK].as_str()?;
    let mut of_git = sources(document).filter(|it| it["chart"].is_null());
    let still = of_git.find_map(|it| it["targetRevision"].as_str().filter(|it| is_still(it)));
    still.filter(|_| method.starts_with("git"))
}

/// The repository of a source that names a chart in a registry in two ways at once (argo-cd#10823).
pub(crate) fn named_twice(document: &Value) -> Option<&str> {
    let mut charts = sources(document).filter(|it| it["chart"].is_string());
    charts.find_map(|it| it["repoURL"].as_str().filter(|url| url.starts_with("oci://")))
}

/// Whether a revision is a commit or a tag, by the form that people give these.
fn is_still(revision: &str) -> bool {
    let is_commit = revision.len() >= 7 && revision.bytes().all(|byte| byte.is_ascii_hexdigit());
    let number = revision.trim_start_matches("refs/tags/").trim_start_matches('v');
    let is_version = number.contains('.') && number.starts_with(|first: char| first.is_ascii_digit());
    revision.starts_with("refs/tags/") || is_commit || is_version
}

/// A document as people read it.
pub(crate) fn yaml(document: &Value) -> String {
    let mut written = String::new();
    write(document, 0, &mut written);
    written
}

/// Writes what stands behind a key or a dash, and ends the line.
fn write(value: &Value, depth: usize, to: &mut String) {
    let indent = "  ".repeat(depth);
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (key, value) in fields {
                *to += &format!("{indent}{}:", format_scalar(key));
                below(value, depth + 1, to);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                let mut written = String::new();
                write(item, depth + 1, &mut written);
                // The first field stands behind the dash.
                *to += &format!("{indent}- {}", written.trim_start());
            }
        }
        Value::String(text) => *to += &format!("{}\n", format_scalar(text)),
        other => *to += &format!("{other}\n"),
    }
}

fn below(value: &Value, depth: usize, to: &mut String) {
    let is_block = value.as_object().is_some_and(|it| !it.is_empty())
        || value.as_array().is_some_and(|it| !it.is_empty());
    to.push(if is_block { '\n' } else { ' ' });
    write(value, depth, to);
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_is_no_application_is_told_with_its_line() {
        let good = format!("apiVersion: {VERSION}\nkind: {KIND}\nmetadata: {{name: a}}\n");
        assert_eq!(name(&parse(&good).unwrap()[0]), "argocd/a");
        let problems = parse(&format!("{good}---\nkind: Service\n---\n{good}")).unwrap_err();
        assert_eq!(problems.iter().map(|problem| problem.line).collect::<Vec<_>>(), [5, 7]);
        assert_eq!(problems[1].message, "the file has argocd/a twice");
    }

    #[test]
    fn an_empty_revision_does_not_stand_for_the_default_branch() {
        let with = |source: &str| {
            parse(&format!(
                "apiVersion: {VERSION}\nkind: {KIND}\nmetadata: {{name: a}}\nspec:\n  source:\n    {source}\n"
            ))
        };
        for unset in
            ["targetRevision:", "targetRevision: ''", "targetRevision: v", "targetRevision: release/"]
        {
            assert!(with(unset).unwrap_err()[0].message.contains("is a variable unset?"), "{unset}");
        }
        assert!(with("targetRevision: HEAD").is_ok() && with("path: a").is_ok());
    }

    #[test]
    fn tags_and_commits_stand_still_and_branches_move() {
        for (revision, still) in [
            ("v1.4.2", true),
            ("1.4", true),
            ("refs/tags/release", true),
            ("4f2c1d0", true),
            ("main", false),
            ("HEAD", false),
            ("release-1.4", false),
            ("feature/v2", false),
        ] {
            assert_eq!(is_still(revision), still, "{revision}");
        }
    }

    #[test]
    fn only_who_writes_to_git_needs_a_branch() {
        let with = |method: &str| json!({"metadata": {"annotations": {WRITE_BACK: method}}, "spec": {"source": {"targetRevision": "v1.2.3"}}});
        assert_eq!(stands_still(&with("git:secret:argocd/git")), Some("v1.2.3"));
        assert_eq!(stands_still(&with("argocd")), None);
        let chart = json!({"metadata": {"annotations": {WRITE_BACK: "git"}}, "spec": {"sources": [{"chart": "c", "targetRevision": "1.2.3"}, {"targetRevision": "main"}]}});
        assert_eq!(stands_still(&chart), None);
    }

    #[test]
    fn a_chart_in_a_registry_is_named_by_its_url_or_by_its_name() {
        let spec = |source: Value| json!({"spec": {"sources": [{"path": "a"}, source]}});
        let twice = spec(json!({"repoURL": "oci://r.lan/charts", "chart": "db"}));
        assert_eq!(named_twice(&twice), Some("oci://r.lan/charts"));
        assert_eq!(named_twice(&spec(json!({"repoURL": "r.lan/charts", "chart": "db"}))), None);
        assert_eq!(named_twice(&spec(json!({"repoURL": "oci://r.lan/charts/db", "path": "."}))), None);
    }

    fn value() -> impl Strategy<Value = Value> {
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
        fn what_is_written_is_read_as_it_was(value in value()) {
            let value = json!({"a": value});
            let written = yaml(&value);
            prop_assert_eq!(yaml::parse(&written).expect(&written).value.to_json(), value, "{}", written);
        }
    }
}
