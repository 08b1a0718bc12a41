//! Rewrites the config, manifest and index of an image with new labels and annotations.

use std::collections::{BTreeMap, HashSet};

use cli::Out;
use oci::{
    Descriptor, Digest, Error, Image, ImageSource, Index, Manifest, Result, Revision, media_type, parse_json,
};
use records::{Action, Change};
use serde_json::{Map, Value};
use similar::TextDiff;

use crate::validate::Labels;
use crate::{ImageArgs, KeyValue};

const MAX_INDEX_DEPTH: usize = 4;

pub(crate) struct LabelChanges<'a> {
    pub(crate) labels: &'a [KeyValue],
    pub(crate) annotations: &'a [KeyValue],
    pub(crate) keys_to_remove: &'a [String],
}

/// The result of an edit, not yet written.
#[derive(Debug, Default)]
pub(crate) struct EditedImage {
    /// The new documents, each before the documents that refer to it. Empty if nothing changes.
    pub(crate) revisions: Vec<Revision>,
    /// The labels of each platform after the edit.
    pub(crate) labels: Vec<(String, Labels)>,
    changes: Vec<Change>,
    images: Vec<delivery_records::Image>,
    skipped_platforms: Vec<String>,
    /// Whether a changed index has attestations, which refer to the old digests.
    has_attestations: bool,
    /// Digests already visited. An index may list the same manifest several times.
    visited_digests: HashSet<Digest>,
}

impl EditedImage {
    pub(crate) fn emit_records(&self, out: &mut Out) -> cli::Result<()> {
        if self.has_attestations {
            let warning = "the attestations in the index describe the old digests, not the relabelled images";
            cli::warn_with_hint(warning, "set the labels in the build, or attest the images again");
        }
        for change in &self.changes {
            out.emit(change)?;
        }
        for image in &self.images {
            out.emit(image)?;
        }

        Ok(())
    }
}

/// Reads the labels of each selected platform of an image.
pub(crate) fn read_labels(source: &ImageSource, image_args: &ImageArgs) -> Result<Vec<(String, Labels)>> {
    let no_changes = LabelChanges { labels: &[], annotations: &[], keys_to_remove: &[] };
    Ok(edit(source, image_args, &no_changes)?.labels)
}

/// Computes the new documents without writing them.
pub(crate) fn edit(
    source: &ImageSource,
    image_args: &ImageArgs,
    changes: &LabelChanges<'_>,
) -> Result<EditedImage> {
    let mut edited_image = EditedImage::default();
    let has_image = edit_manifest_or_index(source, &source.root, image_args, changes, 0, &mut edited_image)?;
    if has_image {
        return Ok(edited_image);
    }

    Err(Error::Unreadable(match &image_args.platform {
        Some(platform) if !edited_image.skipped_platforms.is_empty() => {
            format!("no image for {platform}, only for {}", edited_image.skipped_platforms.join(", "))
        }
        _ => format!("{}: an index without an image", source.root.digest),
    }))
}

/// Edits an image, or all images of an index. Returns whether any image matched the platform.
fn edit_manifest_or_index(
    source: &ImageSource,
    root: &Descriptor,
    image_args: &ImageArgs,
    changes: &LabelChanges<'_>,
    depth: usize,
    edited_image: &mut EditedImage,
) -> Result<bool> {
    if !root.is_index() {
        return edit_image(source, root, image_args, changes, edited_image);
    }
    if depth == MAX_INDEX_DEPTH {
        return Err(Error::Unreadable(format!("{}: indexes nested too deeply", root.digest)));
    }

    let index_bytes = source.read_document(root)?;
    let mut index = parse_json(&index_bytes)?;
    let mut has_image = false;
    let mut is_changed = false;
    let mut has_attestations = false;
    let entries = index.get_mut("manifests").and_then(Value::as_array_mut).into_iter().flatten();
    for (entry, child) in entries.zip(Index::parse(&index_bytes)?.manifests) {
        // BuildKit lists attestations in the index with the platform `unknown`.
        let is_attestation = child.platform.as_ref().is_some_and(|platform| platform.os == "unknown");
        has_attestations |= is_attestation;

        // `docker save` writes the index of all platforms, but only the blobs of the one that was pulled.
        if !is_attestation
            && (child.is_index() || child.is_manifest())
            && !source.store.is_known_missing(&child)
        {
            if edited_image.visited_digests.insert(child.digest.clone()) {
                has_image |=
                    edit_manifest_or_index(source, &child, image_args, changes, depth + 1, edited_image)?;
            }
            if let Some(revision) =
                edited_image.revisions.iter().find(|revision| revision.old_digest == child.digest)
            {
                revision.apply(entry);
                is_changed = true;
            }
        }
    }

    if is_changed {
        edited_image.has_attestations |= has_attestations;
        let revision = Revision::new(root, &index)?;
        edited_image.changes.push(change_record(image_args, &revision, None));
        edited_image.revisions.push(revision);
    }
    Ok(has_image)
}

fn edit_image(
    source: &ImageSource,
    root: &Descriptor,
    image_args: &ImageArgs,
    changes: &LabelChanges<'_>,
    edited_image: &mut EditedImage,
) -> Result<bool> {
    let single_source = ImageSource { root: root.clone(), ..source.clone() };
    let image = Image::open(&single_source, None)?;
    let platform = image.config.as_ref().map_or_default(|config| config.platform.clone());
    if image_args.platform.as_ref().is_some_and(|wanted| !platform.satisfies(wanted)) {
        edited_image.skipped_platforms.push(platform.to_string());
        return Ok(false);
    }

    let manifest_bytes = source.read_document(root)?;
    let old_config = Manifest::parse(&manifest_bytes)?.config;
    let mut manifest = parse_json(&manifest_bytes)?;
    let mut config = parse_json(&source.read_document(&old_config)?)?;
    let old_labels = extract_labels(&manifest, &config);

    update_map(&mut config, &["config", "Labels"], changes.labels, changes.keys_to_remove)?;
    // This gets the new config if its labels have changed, and then the new manifest.
    let mut revisions = Vec::new();
    let new_config = Revision::new(&old_config, &config)?;
    if extract_labels(&manifest, &config) != old_labels {
        new_config.apply(&mut manifest["config"]);
        revisions.push(new_config);
    }
    if !changes.annotations.is_empty() && root.media_type == media_type::DOCKER_MANIFEST {
        let reason =
            "Docker's manifests have no annotations; convert the image with `skopeo copy --format oci`";
        return Err(Error::Unsupported(format!("{}: {reason}", root.digest)));
    }

    update_map(&mut manifest, &["annotations"], changes.annotations, changes.keys_to_remove)?;
    let new_labels = extract_labels(&manifest, &config);

    let target = if source.root.is_index() {
        format!("{} {platform}", image_args.place)
    } else {
        image_args.place.to_string()
    };
    if new_labels != old_labels {
        let manifest = Revision::new(root, &manifest)?;
        let mut record = image.to_record(&target, &source.names);
        if let Some(record) = &mut record {
            let config = revisions.first().map_or(&old_config, |revision| &revision.new_descriptor);
            record.digest = record.digest.take().map(|_| manifest.new_descriptor.digest.to_string());
            record.config_digest = config.digest.to_string();
            record.size_bytes = (record.size_bytes - old_config.size - root.size)
                .saturating_add(config.size + manifest.new_descriptor.size);
        }

        edited_image.images.extend(record);
        // A Docker archive identifies an image by the digest of its config.
        let reported_revision =
            if source.is_synthesized { revisions.first().unwrap_or(&manifest) } else { &manifest };
        edited_image.changes.push(change_record(
            image_args,
            reported_revision,
            Some((&old_labels, &new_labels)),
        ));
        revisions.push(manifest);
        edited_image.revisions.extend(revisions);
    }

    edited_image.labels.push((target, new_labels));
    Ok(true)
}

/// Sets and removes keys of the map at `path`, creating it if needed. A sorted map stays sorted, so that
/// reverting a change restores the old digest.
fn update_map(document: &mut Value, path: &[&str], set: &[KeyValue], remove: &[String]) -> Result<()> {
    let mut node = document;
    for name in path {
        let is_missing = node.get(name).is_none_or(Value::is_null);
        if is_missing && set.is_empty() {
            return Ok(());
        }
        let parent_object = node
            .as_object_mut()
            .ok_or_else(|| Error::Unreadable(format!("`{name}`: its parent is not a map")))?;
        if is_missing {
            parent_object.insert((*name).to_owned(), Value::Object(Map::new()));
        }
        node = &mut parent_object[*name];
    }

    let not_a_map = || Error::Unreadable(format!("`{}` is not a map", path.join(".")));
    let target_map = node.as_object_mut().ok_or_else(not_a_map)?;
    let was_sorted = target_map.keys().is_sorted();
    for key in remove {
        drop(target_map.shift_remove(key));
    }

    target_map.extend(set.iter().map(|KeyValue(key, value)| (key.clone(), Value::from(value.as_str()))));
    if was_sorted {
        target_map.sort_keys();
    }
    Ok(())
}

fn extract_labels(manifest: &Value, config: &Value) -> Labels {
    let to_string_map = |value: &Value| -> BTreeMap<String, String> {
        let to_text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        value.as_object().into_iter().flatten().map(|(key, value)| (key.clone(), to_text(value))).collect()
    };
    Labels {
        labels: to_string_map(&config["config"]["Labels"]),
        annotations: to_string_map(&manifest["annotations"]),
    }
}

fn change_record(image_args: &ImageArgs, revision: &Revision, labels: Option<(&Labels, &Labels)>) -> Change {
    let format_labels = |labels: &Labels| -> String {
        let format_map = |kind, map: &BTreeMap<String, String>| {
            map.iter().map(|(key, value)| format!("{kind} {key}={value}\n")).collect::<String>()
        };
        format_map("label", &labels.labels) + &format_map("annotation", &labels.annotations)
    };
    let diff = |(before, after): (&Labels, &Labels)| {
        TextDiff::from_lines(format_labels(before), format_labels(after))
            .unified_diff()
            .context_radius(0)
            .to_string()
    };

    Change {
        target: image_args.place.to_string(),
        path: None,
        action: Action::Update,
        before_sha256: Some(revision.old_digest.hex().to_owned()),
        after_sha256: Some(revision.new_descriptor.digest.hex().to_owned()),
        diff: labels.map(diff),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Cursor, Read};
    use std::sync::Arc;

    use oci::BlobStore;
    use serde_json::json;

    use super::*;

    fn key_values(pairs: &[(&str, &str)]) -> Vec<KeyValue> {
        pairs.iter().map(|(key, value)| KeyValue((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[derive(Debug, Default)]
    struct MemoryStore(BTreeMap<Digest, Vec<u8>>);

    impl MemoryStore {
        fn put(&mut self, media_type: &str, document: &Value) -> Descriptor {
            let bytes = document.to_string().into_bytes();
            let descriptor = Descriptor::from_content(media_type, &bytes);
            self.0.insert(descriptor.digest.clone(), bytes);
            descriptor
        }
    }

    impl BlobStore for MemoryStore {
        fn open_blob(&self, blob: &Descriptor, _offset: u64) -> Result<Box<dyn Read + Send>> {
            Ok(Box::new(Cursor::new(self.0[&blob.digest].clone())))
        }
    }

    #[test]
    fn visits_a_duplicate_entry_once_and_limits_index_depth() {
        let mut memory = MemoryStore::default();
        let config = json!({"os": "linux", "architecture": "amd64", "rootfs": {"diff_ids": []}});
        let config = memory.put(media_type::CONFIG, &config);
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": []});
        let mut roots = vec![memory.put(media_type::MANIFEST, &manifest)];
        for _ in 0..=MAX_INDEX_DEPTH {
            let child = roots.last().unwrap();
            let index = json!({"schemaVersion": 2, "manifests": [child, child]});
            roots.push(memory.put(media_type::INDEX, &index));
        }

        let store: Arc<dyn BlobStore> = Arc::new(memory);
        let edit_root = |root: &Descriptor| {
            let store = Arc::clone(&store);
            let root = root.clone();
            let source = ImageSource { store, root, names: Vec::new(), is_synthesized: false };
            let image_args = ImageArgs { place: "app".parse().unwrap(), platform: None };
            let labels = key_values(&[("a", "1")]);
            edit(
                &source,
                &image_args,
                &LabelChanges { labels: &labels, annotations: &[], keys_to_remove: &[] },
            )
        };

        let edited_image = edit_root(&roots[MAX_INDEX_DEPTH]).unwrap();
        assert_eq!((edited_image.labels.len(), edited_image.images.len()), (1, 1));

        // Both entries of each new index refer to the new child.
        for [child, index] in edited_image.revisions.array_windows() {
            let index_json = String::from_utf8_lossy(&index.bytes).into_owned();
            assert!(
                index_json.contains(child.new_descriptor.digest.as_str())
                    && !index_json.contains(child.old_digest.as_str())
            );
        }
        assert!(edit_root(&roots[MAX_INDEX_DEPTH + 1]).is_err());
    }

    #[test]
    fn reverting_a_label_restores_the_old_document() {
        let old_config = json!({"config": {"Labels": {"a": "1", "b": "2", "c": "3"}}});
        let mut new_config = old_config.clone();
        update_map(&mut new_config, &["config", "Labels"], &key_values(&[("d", "4")]), &["b".into()])
            .unwrap();
        assert_eq!(new_config.to_string(), r#"{"config":{"Labels":{"a":"1","c":"3","d":"4"}}}"#);
        update_map(&mut new_config, &["config", "Labels"], &key_values(&[("b", "2")]), &["d".into()])
            .unwrap();
        assert_eq!(new_config.to_string(), old_config.to_string());
    }

    #[test]
    fn creates_a_map_only_when_a_key_is_set() {
        let mut config = json!({"config": null});
        update_map(&mut config, &["config", "Labels"], &[], &["a".into()]).unwrap();
        assert_eq!(config, json!({"config": null}));
        update_map(&mut config, &["config", "Labels"], &key_values(&[("a", "1")]), &[]).unwrap();
        assert_eq!(config, json!({"config": {"Labels": {"a": "1"}}}));
        assert!(
            update_map(&mut json!({"annotations": 7}), &["annotations"], &key_values(&[("a", "1")]), &[])
                .is_err()
        );
    }
}
