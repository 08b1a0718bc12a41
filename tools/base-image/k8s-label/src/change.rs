//! The manifests with other labels.

use std::collections::BTreeMap;

use cli::{Context, Result};
use manifest_options::ManifestFile;
use manifests::{Editor, Object, ResolvedDocument, first_template_line, objects};
use records::Finding;
use yaml_edit::{Node, Stream};

use crate::judge;
use crate::place::{Place, places};
use crate::selectors::{Labels, Selectors};
use crate::wish::Wanted;

/// Sealed Secrets encrypts with a scope that these annotations name.
const SEALING_SCOPES: [&str; 2] =
    ["sealedsecrets.bitnami.com/cluster-wide", "sealedsecrets.bitnami.com/namespace-wide"];

/// A file with its new labels.
#[derive(Debug, Default)]
pub(crate) struct Relabelled {
    /// What it says then.
    pub(crate) body: String,
    /// What stays as it is although it should not, and why.
    pub(crate) refused: Vec<Finding>,
    /// Objects whose pods are other ones once this is applied.
    pub(crate) restarted: Vec<String>,
}

/// Sets labels and annotations of every object in a file.
pub(crate) fn relabel(
    text: &ManifestFile,
    wanted: &Wanted,
    with_template: bool,
    selectors: &Selectors,
) -> Result<Relabelled> {
    let doing = format!("editing {}", text.name);
    let mut made = Relabelled { body: text.body().to_owned(), ..Relabelled::default() };
    let Ok(stream) = Stream::parse(text.body()) else {
        let line = first_template_line(text.body()).unwrap_or(1);
        made.refused.push(judge::refused(&text.name, line, &text.name, "a template cannot be edited"));
        return Ok(made);
    };
    let protection = text.protection();
    let mut editor = Editor::new(&stream);
    for document in &stream.documents {
        let values = ResolvedDocument::new(&document.root);
        for (line, why) in overridden_by_kustomize(&values, &wanted.labels) {
            made.refused.push(judge::refused(&text.name, line, "Kustomization", &why));
        }
        for object in objects(&values) {
            if let Some(line) = foreign_pods(&values, &object).filter(|_| with_template) {
                let why = "Kubernetes itself does not know how its pods are made";
                made.refused.push(judge::refused(&text.name, line, &object.display_name(), why));
            }
            for place in places(&values, &object, with_template) {
                let refusal = |why: &str| judge::refused(&text.name, place.line, &place.target, why);
                let mut labels = differing(&values, &place, "labels", &wanted.labels);
                let mut annotations = differing(&values, &place, "annotations", &wanted.annotations);
                annotations.retain(|_, _| !place.is_template);
                if labels.is_empty() && annotations.is_empty() {
                    continue;
                }
                if let Some((why, fix)) = protection {
                    made.refused.push(Finding { fix: Some(fix.to_owned()), ..refusal(why) });
                    continue;
                }
                let reasons =
                    remove_unsafe(&values, &object, &place, selectors, &mut labels, &mut annotations);
                made.refused.extend(reasons.iter().map(|why| refusal(why)));
                if labels.is_empty() && annotations.is_empty() {
                    continue;
                }
                set(&mut editor, &place, &labels, &annotations).context(&doing)?;
                // The pods of others stay as they are until they end.
                if place.is_template && ["Deployment", "DaemonSet", "StatefulSet"].contains(&object.kind) {
                    made.restarted.push(object.display_name());
                }
            }
        }
    }
    if !editor.is_empty() {
        made.body = editor.finish().context(doing)?;
    }
    Ok(made)
}

/// Removes the changes that would break something, and returns the reasons. The others are made.
fn remove_unsafe<'n>(
    values: &ResolvedDocument<'n>,
    object: &Object,
    place: &Place<'n>,
    selectors: &Selectors,
    labels: &mut Labels,
    annotations: &mut Labels,
) -> Vec<String> {
    let mut reasons = Vec::new();
    for (kind, changes) in [("labels", &mut *labels), ("annotations", annotations)] {
        changes.retain(|key, _| {
            let is_scope = object.kind == "SealedSecret" && SEALING_SCOPES.contains(&key.as_str());
            let scope = is_scope.then_some("it cannot be decrypted with another scope: seal it again");
            let obstacle = scope.or_else(|| place.obstacle(values, kind, key));
            reasons.extend(obstacle.map(str::to_owned));
            obstacle.is_none()
        });
    }
    let before = place.labels(values);
    while let Some((key, why)) = selectors.conflict(place, &before, labels) {
        labels.remove(&key);
        reasons.push(why);
    }
    reasons.dedup();
    reasons
}

/// Returns the lines of a Kustomize file that give a wanted label another value in all objects.
fn overridden_by_kustomize(values: &ResolvedDocument, wanted: &Labels) -> Vec<(u32, String)> {
    let pairs = values.items(values.root, "labels").filter_map(|labels| values.get(labels, "pairs"));
    let is_kustomization = values.get_str(values.root, "kind") == Some("Kustomization")
        || values.items(values.root, "resources").next().is_some();
    let maps = values.get(values.root, "commonLabels").into_iter().chain(pairs).filter(|_| is_kustomization);
    let overridden = maps.flat_map(|map| values.entries(map)).filter_map(|(key, value)| {
        let (wanted, current) = (wanted.get(key)?, value.text()?);
        (wanted != current)
            .then(|| (value.line, format!("it overrides {key} with {current}: change it here")))
    });
    overridden.collect()
}

/// What is not so yet.
fn differing(
    values: &ResolvedDocument,
    place: &Place,
    kind: &str,
    wanted: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let there = values.get_path(place.holder, &["metadata", kind]);
    let is_so = |key: &str, text: &str| {
        there
            .and_then(|there| values.get(there, key))
            .is_some_and(|value| value.text() == Some(text) && !judge::is_no_text(value))
    };
    let differing = wanted.iter().filter(|(key, text)| !is_so(key, text));
    differing.map(|(key, text)| (key.clone(), text.clone())).collect()
}

/// The line of a template of pods in an object of a kind that others have made.
pub(crate) fn foreign_pods(values: &ResolvedDocument, object: &Object) -> Option<u32> {
    let template = values
        .get_path(object.node, &["spec", "template"])
        .filter(|_| object.pod_template_path().is_none())?;
    values.get_path(template, &["spec", "containers"]).map(|_| template.line)
}

/// Writes them where labels and annotations are, or will be.
fn set(
    editor: &mut Editor,
    place: &Place,
    labels: &BTreeMap<String, String>,
    annotations: &BTreeMap<String, String>,
) -> std::result::Result<(), yaml_edit::Error> {
    let Some(metadata) = place.holder.get("metadata") else {
        // Only a template goes without, and it gets no annotations.
        return editor.add_entries(place.holder, None, &["metadata", "labels"], &entries(labels));
    };
    let mut missing: Vec<(&str, Vec<(String, String)>)> = Vec::new();
    for (kind, wanted) in [("labels", labels), ("annotations", annotations)] {
        let Some(there) = metadata.get(kind) else {
            missing.push((kind, entries(wanted)));
            continue;
        };
        let own = |key: &str| there.get(key).filter(|value: &&Node| value.text().is_some());
        for (key, text) in wanted {
            if let Some(value) = own(key) {
                editor.set_scalar(value, text)?;
            }
        }
        let new: Vec<_> = entries(wanted).into_iter().filter(|(key, _)| own(key).is_none()).collect();
        editor.add_entries(there, None, &[], &new)?;
    }
    missing.iter().try_for_each(|(kind, entries)| editor.add_entries(metadata, None, &[kind], entries))
}

fn entries(map: &BTreeMap<String, String>) -> Vec<(String, String)> {
    map.iter().map(|(key, text)| (key.clone(), text.clone())).collect()
}
