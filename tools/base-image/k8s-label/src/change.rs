//! The manifests with other labels.

use std::collections::BTreeMap;

use cli::{Context, Result};
use manifest_options::Text;
use manifests::{Editor, Object, Values, objects};
use yaml_edit::{Node, Stream};

use crate::place::{Place, places};
use crate::selectors::Selector;
use crate::wish::Wanted;

/// A file with its new labels.
#[derive(Debug, Default)]
pub(crate) struct Relabelled {
    /// What it says then.
    pub(crate) body: String,
    /// What stays as it is although it should not, and why.
    pub(crate) refused: Vec<String>,
    /// Objects whose pods are other ones once this is applied.
    pub(crate) restarted: Vec<String>,
}

/// Sets labels and annotations of every object in a file.
pub(crate) fn relabel(
    text: &Text,
    wanted: &Wanted,
    with_template: bool,
    selectors: &[Selector],
) -> Result<Relabelled> {
    let doing = format!("editing {}", text.name);
    let mut made = Relabelled { body: text.body().to_owned(), ..Relabelled::default() };
    // A template was told already.
    let Ok(stream) = Stream::parse(text.body()) else { return Ok(made) };
    let mut editor = Editor::of(&stream);
    for document in &stream.documents {
        let values = Values::of(&document.root);
        for object in objects(&values) {
            if let Some(line) = foreign_pods(&values, &object).filter(|_| with_template) {
                made.refused.push(format!(
                    "{}: line {line}: {}: Kubernetes itself does not know how its pods are made",
                    text.name,
                    object.title()
                ));
            }
            for place in places(&values, &object, with_template) {
                let at =
                    |line: u32, why: &str| format!("{}: line {line}: {}: {why}", text.name, place.target);
                let mut labels = differing(&values, &place, "labels", &wanted.labels);
                let annotations = differing(&values, &place, "annotations", &wanted.annotations);
                let annotations = if place.is_template { BTreeMap::new() } else { annotations };
                if labels.is_empty() && annotations.is_empty() {
                    continue;
                }
                if let Some(why) = place.fixed.or_else(|| barred(&place)) {
                    made.refused.push(at(place.line, why));
                    continue;
                }
                // The others are set.
                while let Some((key, there, by)) = lost(&values, &place, &labels, selectors) {
                    let why = format!("{by} selects the current {key}={there}, and would lose it");
                    made.refused.push(at(place.line, &why));
                    labels.remove(&key);
                }
                if labels.is_empty() && annotations.is_empty() {
                    continue;
                }
                set(&mut editor, &place, &labels, &annotations).doing(&doing)?;
                // The pods of others stay as they are until they end.
                if place.is_template && ["Deployment", "DaemonSet", "StatefulSet"].contains(&object.kind) {
                    made.restarted.push(object.title());
                }
            }
        }
    }
    if !editor.is_empty() {
        made.body = editor.finish().doing(doing)?;
    }
    Ok(made)
}

/// What is not so yet.
fn differing(
    values: &Values,
    place: &Place,
    kind: &str,
    wanted: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let there = values.at(place.holder, &["metadata", kind]);
    let is_so = |key: &str, text: &str| {
        there
            .and_then(|there| values.get(there, key))
            .is_some_and(|value| value.text() == Some(text) && !crate::judge::is_no_text(value))
    };
    let differing = wanted.iter().filter(|(key, text)| !is_so(key, text));
    differing.map(|(key, text)| (key.clone(), text.clone())).collect()
}

/// Metadata that is merged in from elsewhere cannot be added to here.
fn barred(place: &Place) -> Option<&'static str> {
    let is_merged = place.holder.get("metadata").is_none() && place.holder.get("<<").is_some();
    is_merged.then_some("its metadata is merged in from elsewhere: write it out")
}

/// The line of a template of pods in an object of a kind that others have made.
pub(crate) fn foreign_pods(values: &Values, object: &Object) -> Option<u32> {
    let template = values.at(object.node, &["spec", "template"]).filter(|_| object.template().is_none())?;
    values.at(template, &["spec", "containers"]).map(|_| template.line)
}

/// A label that would change, its value, and who looks for it.
fn lost(
    values: &Values,
    place: &Place,
    labels: &BTreeMap<String, String>,
    selectors: &[Selector],
) -> Option<(String, String, String)> {
    let there = values.at(place.holder, &["metadata", "labels"]).filter(|_| place.is_selected)?;
    labels.keys().find_map(|key| {
        let value = values.get(there, key)?.text()?;
        let selector = selectors.iter().find(|selector| selector.finds(key, value))?;
        Some((key.clone(), value.to_owned(), selector.by.clone()))
    })
}

/// Writes them where labels and annotations are, or will be.
fn set(
    editor: &mut Editor,
    place: &Place,
    labels: &BTreeMap<String, String>,
    annotations: &BTreeMap<String, String>,
) -> std::result::Result<(), yaml_edit::Error> {
    let Some(metadata) = place.holder.get("metadata").filter(|metadata| !metadata.is_null()) else {
        // Only a template goes without, and it gets no annotations.
        return editor.add(place.holder, None, &["metadata", "labels"], &entries(labels));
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
                editor.set(value, text)?;
            }
        }
        let new: Vec<_> = entries(wanted).into_iter().filter(|(key, _)| own(key).is_none()).collect();
        editor.add(there, None, &[], &new)?;
    }
    missing.iter().try_for_each(|(kind, entries)| editor.add(metadata, None, &[kind], entries))
}

fn entries(map: &BTreeMap<String, String>) -> Vec<(String, String)> {
    map.iter().map(|(key, text)| (key.clone(), text.clone())).collect()
}
