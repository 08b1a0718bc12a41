//! Rejects edits that are valid YAML, but that the program that reads the file would reject or ignore.

use cli::Error;
use yaml::edit::{Node, Stream};

use crate::path::Path;

/// Fails if the edit changes a file that SOPS has encrypted, or makes a pod label differ from its workload's
/// selector.
pub(crate) fn check(name: &str, before: &str, after: &str) -> cli::Result<()> {
    let context = format!("editing {name}");
    if yaml::edit::is_sops_encrypted(before) {
        return Err(Error::invalid(
            context,
            "it is encrypted by SOPS, which cannot decrypt it after any edit",
        )
        .hint("use `sops set`, or keep the value in a plain values file"));
    }

    if let Some(label) = unmatched_selectors(after).into_iter().next()
        && unmatched_selectors(before).is_empty()
    {
        return Err(Error::invalid(context, format!("the selector would not match the pod label {label}"))
            .hint("a workload's selector cannot be changed: use a label that it does not select"));
    }
    Ok(())
}

/// Returns the labels in which a workload's selector and pod template differ.
fn unmatched_selectors(text: &str) -> Vec<String> {
    if !text.contains("matchLabels") {
        return Vec::new();
    }

    let Ok(stream) = Stream::parse(text) else { return Vec::new() };
    let mut unmatched_labels = Vec::new();
    for root in stream.documents.iter().map(|document| &document.root) {
        let selector = root.get_path(&["spec", "selector", "matchLabels"]);
        let (Some(selector), Some(labels)) =
            (selector, root.get_path(&["spec", "template", "metadata", "labels"]))
        else {
            continue;
        };
        for (key, value) in selector.entries() {
            let label = key.text().and_then(|key| labels.get(key)?.text());
            if label.zip(value.text()).is_some_and(|(label, value)| label != value) {
                unmatched_labels.extend(key.text().map(str::to_owned));
            }
        }
    }

    unmatched_labels
}

/// Returns the kind of a document that keeps Helm values below `spec`, if `path` would add a key beside it.
pub(crate) fn rejects_top_level_key<'n>(root: &'n Node, path: &Path) -> Option<&'n str> {
    let kind = root.get("apiVersion").and(root.get("kind")).and_then(Node::text)?;
    let is_known = path.starts_with_any(&["spec", "metadata"]);
    if !["Application", "ApplicationSet", "HelmRelease", "HelmChart"].contains(&kind) || is_known {
        return None;
    }
    Some(kind)
}
