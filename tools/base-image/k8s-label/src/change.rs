//! Sets labels and annotations in manifests, refusing unsafe changes.

use std::collections::BTreeMap;

use ci_options::manifests::ManifestFile;
use cli::{Context, Result};
use records::Finding;
use yaml::edit::Node;
use yaml::manifests::{Editor, Object, ResolvedDocument, first_template_line, objects};

use crate::desired::DesiredMetadata;
use crate::label_set::{LabelSet, label_sets};
use crate::selectors::{Labels, Selectors};
use crate::validate;

/// Annotations that select the encryption scope of a `SealedSecret`.
const SEALING_SCOPES: [&str; 2] =
    ["sealedsecrets.bitnami.com/cluster-wide", "sealedsecrets.bitnami.com/namespace-wide"];

#[derive(Debug, Default)]
pub(crate) struct RelabelledFile {
    /// The new text of the file.
    pub(crate) body: String,
    /// The changes that were refused, with their reasons.
    pub(crate) refusals: Vec<Finding>,
    /// The workloads whose pods restart when the manifest is applied.
    pub(crate) restarted_workloads: Vec<String>,
}

/// Sets labels and annotations of every object in a file.
pub(crate) fn relabel(
    manifest: &ManifestFile,
    desired: &DesiredMetadata,
    with_template: bool,
    selectors: &Selectors,
) -> Result<RelabelledFile> {
    let context = format!("editing {}", manifest.name);
    let mut relabelled_file =
        RelabelledFile { body: manifest.body().to_owned(), ..RelabelledFile::default() };
    let Ok(stream) = yaml::manifests::parse(manifest.body()) else {
        let line = first_template_line(manifest.body()).unwrap_or(1);
        relabelled_file.refusals.push(validate::refused_change(
            &manifest.name,
            line,
            &manifest.name,
            "a template cannot be edited",
        ));
        return Ok(relabelled_file);
    };

    let protection = manifest.protection();
    let mut editor = Editor::new(&stream);
    for document in &stream.documents {
        let resolved_document = ResolvedDocument::new(&document.root);
        for (line, reason) in overridden_by_kustomize(&resolved_document, &desired.labels) {
            relabelled_file.refusals.push(validate::refused_change(
                &manifest.name,
                line,
                "Kustomization",
                &reason,
            ));
        }

        for object in objects(&resolved_document) {
            if let Some(line) = custom_pod_template_line(&resolved_document, &object)
                && with_template
            {
                let reason = "Kubernetes itself does not know how its pods are made";
                relabelled_file.refusals.push(validate::refused_change(
                    &manifest.name,
                    line,
                    &object.display_name(),
                    reason,
                ));
            }

            for label_set in label_sets(&resolved_document, &object, with_template) {
                let refusal = |reason: &str| {
                    validate::refused_change(&manifest.name, label_set.line, &label_set.target, reason)
                };
                let mut labels = pending_changes(&resolved_document, &label_set, "labels", &desired.labels);
                let mut annotations =
                    pending_changes(&resolved_document, &label_set, "annotations", &desired.annotations);
                if label_set.is_template {
                    annotations.clear();
                }
                if labels.is_empty() && annotations.is_empty() {
                    continue;
                }

                if let Some((reason, fix)) = protection {
                    relabelled_file.refusals.push(Finding { fix: Some(fix.to_owned()), ..refusal(reason) });
                    continue;
                }

                let reasons = remove_unsafe(
                    &resolved_document,
                    &object,
                    &label_set,
                    selectors,
                    &mut labels,
                    &mut annotations,
                );

                relabelled_file.refusals.extend(reasons.iter().map(|reason| refusal(reason)));
                if labels.is_empty() && annotations.is_empty() {
                    continue;
                }

                write_metadata(&mut editor, &label_set, &labels, &annotations).context(&context)?;
                // Other kinds do not replace their running pods when the template changes.
                if label_set.is_template && ["Deployment", "DaemonSet", "StatefulSet"].contains(&object.kind)
                {
                    relabelled_file.restarted_workloads.push(object.display_name());
                }
            }
        }
    }

    if !editor.is_empty() {
        relabelled_file.body = editor.finish().context(context)?;
    }
    Ok(relabelled_file)
}

/// Removes the unsafe changes from `labels` and `annotations`, and returns the reasons.
fn remove_unsafe<'n>(
    values: &ResolvedDocument<'n>,
    object: &Object,
    label_set: &LabelSet<'n>,
    selectors: &Selectors,
    labels: &mut Labels,
    annotations: &mut Labels,
) -> Vec<String> {
    let mut reasons = Vec::new();
    for (kind, changes) in [("labels", &mut *labels), ("annotations", annotations)] {
        changes.retain(|key, _| {
            let is_scope = object.kind == "SealedSecret" && SEALING_SCOPES.contains(&key.as_str());
            let scope = if is_scope {
                Some("it cannot be decrypted with another scope: seal it again")
            } else {
                None
            };
            let obstacle = scope.or_else(|| label_set.refusal_reason(values, kind, key));
            reasons.extend(obstacle.map(str::to_owned));
            obstacle.is_none()
        });
    }

    let current_labels = label_set.labels(values);
    while let Some((key, reason)) = selectors.conflict(label_set, &current_labels, labels) {
        labels.remove(&key);
        reasons.push(reason);
    }

    reasons.dedup();
    reasons
}

/// Returns the line and a message for each desired label that a Kustomize file overrides in all objects.
fn overridden_by_kustomize(values: &ResolvedDocument, desired: &Labels) -> Vec<(u32, String)> {
    let pairs = values.items(values.root, "labels").filter_map(|labels| values.get(labels, "pairs"));
    let is_kustomization = values.get_str(values.root, "kind") == Some("Kustomization")
        || values.items(values.root, "resources").next().is_some();
    let label_maps =
        values.get(values.root, "commonLabels").into_iter().chain(pairs).filter(|_| is_kustomization);
    let overrides = label_maps.flat_map(|map| values.entries(map)).filter_map(|(key, value)| {
        let desired_value = desired.get(key)?;
        let kustomize_value = value.text()?;
        if desired_value == kustomize_value {
            None
        } else {
            Some((value.line, format!("it overrides {key} with {kustomize_value}: change it here")))
        }
    });
    overrides.collect()
}

/// Returns the desired entries that are missing or have another value.
fn pending_changes(
    values: &ResolvedDocument,
    label_set: &LabelSet,
    kind: &str,
    desired: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let current_entries = values.get_path(label_set.owner, &["metadata", kind]);
    let is_already_set = |key: &str, text: &str| {
        current_entries
            .and_then(|map| values.get(map, key))
            .is_some_and(|value| value.text() == Some(text) && !validate::is_non_string(value))
    };
    let changed_entries = desired.iter().filter(|(key, text)| !is_already_set(key, text));
    changed_entries.map(|(key, text)| (key.clone(), text.clone())).collect()
}

/// Returns the line of the pod template in an object whose kind is not built in.
pub(crate) fn custom_pod_template_line(values: &ResolvedDocument, object: &Object) -> Option<u32> {
    let template = values
        .get_path(object.node, &["spec", "template"])
        .filter(|_| object.pod_template_path().is_none())?;
    values.get_path(template, &["spec", "containers"]).map(|_| template.line)
}

/// Writes labels and annotations into the metadata, creating missing mappings.
fn write_metadata(
    editor: &mut Editor,
    label_set: &LabelSet,
    labels: &BTreeMap<String, String>,
    annotations: &BTreeMap<String, String>,
) -> std::result::Result<(), yaml::edit::Error> {
    let Some(metadata) = label_set.owner.get("metadata") else {
        // Only a pod template can lack metadata, and templates get no annotations.
        return editor.add_entries(label_set.owner, None, &["metadata", "labels"], &entries(labels));
    };

    let mut missing_mappings: Vec<(&str, Vec<(String, String)>)> = Vec::new();
    for (kind, desired) in [("labels", labels), ("annotations", annotations)] {
        let Some(mapping_node) = metadata.get(kind) else {
            missing_mappings.push((kind, entries(desired)));
            continue;
        };
        let existing_value = |key: &str| mapping_node.get(key).filter(|value: &&Node| value.text().is_some());
        for (key, text) in desired {
            if let Some(value) = existing_value(key) {
                editor.set_scalar(value, text)?;
            }
        }

        let new_entries: Vec<_> =
            entries(desired).into_iter().filter(|(key, _)| existing_value(key).is_none()).collect();
        editor.add_entries(mapping_node, None, &[], &new_entries)?;
    }

    for (kind, entries) in &missing_mappings {
        editor.add_entries(metadata, None, &[kind], entries)?;
    }
    Ok(())
}

fn entries(map: &BTreeMap<String, String>) -> Vec<(String, String)> {
    map.iter().map(|(key, text)| (key.clone(), text.clone())).collect()
}
