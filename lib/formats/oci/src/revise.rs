//! Replaces the configs, manifests and indexes of a stored image. Layers stay byte for byte the same.

use std::collections::{BTreeMap, HashSet};
use std::slice;

use serde_json::Value;

use crate::archive::{Archive, lock_archive};
use crate::image_names::{annotated_names, find_matcher};
use crate::layout::manifests_mut;
use crate::{
    Descriptor, Digest, Error, ImageLocation, ImageSink, Index, Layout, Manifest, Result, parse_json, to_json,
};

/// The replacement of a config, manifest or index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// The digest of the replaced document.
    pub old: Digest,
    /// The descriptor of the new document.
    pub new: Descriptor,
    /// The content of the new document.
    pub bytes: Vec<u8>,
}

impl Revision {
    /// Creates a revision that replaces `old` with `document`.
    ///
    /// # Errors
    /// Fails if the document cannot be serialized as JSON.
    pub fn new(old: &Descriptor, document: &Value) -> Result<Self> {
        let bytes = to_json(document)?;
        Ok(Self { old: old.digest.clone(), new: Descriptor::from_content(&old.media_type, &bytes), bytes })
    }

    /// Updates a descriptor of the old document to point to the new one, keeping its other fields.
    pub fn apply(&self, descriptor: &mut Value) {
        if descriptor["digest"] == self.old.as_str() {
            descriptor["digest"] = self.new.digest.as_str().into();
            descriptor["size"] = self.new.size.into();
            // A descriptor may embed the old content (OCI, descriptor.md, "data").
            if let Some(fields) = descriptor.as_object_mut() {
                fields.shift_remove("data");
            }
        }
    }
}

impl ImageLocation {
    /// Stores the new documents and points the image's name at the last one. `revisions` must list each
    /// document before the documents that refer to it. Concurrent readers see either the old or the new
    /// image.
    ///
    /// A layout keeps the old documents, because other names may refer to them. An archive drops those that
    /// are no longer referenced.
    ///
    /// # Errors
    /// Fails if writing fails or if the image was changed in the meantime. Returns [`Error::Unsupported`] for
    /// a tree, a registry and a compressed archive.
    pub fn revise(&self, revisions: &[Revision]) -> Result<()> {
        let Some(last) = revisions.last() else { return Ok(()) };
        match self.resolve_transport()? {
            Self::Layout { directory, name } => {
                let layout = Layout::open(&directory)?;
                for revision in revisions {
                    layout.put(&revision.new, &mut &*revision.bytes)?;
                }
                layout.edit_index(|index| repoint_names(index, last, name.as_deref())).map(drop)
            }
            Self::Archive { file, name } | Self::DockerArchive { file, name } => {
                let _lock = lock_archive(&file)?;
                let archive = Archive::open(&file)?;
                let changes = plan_archive_changes(&archive, revisions, last, name.as_deref())?;
                archive.rewrite(&changes)
            }
            other => Err(Error::Unsupported(format!("{other}: cannot be changed in place"))),
        }
    }
}

/// Points `name`, or all names of the old image, at the new image.
fn repoint_names(index: &mut Value, last: &Revision, name: Option<&str>) -> Result<()> {
    let entries = manifests_mut(index)?;
    let entry_names = |entry: &Value| {
        serde_json::from_value(entry.clone())
            .map(|entry: Descriptor| annotated_names(&entry))
            .unwrap_or_default()
    };
    let stored_names: Vec<_> = entries.iter().flat_map(entry_names).collect();
    let is_selected = name_filter(&stored_names, name);
    let mut has_old_image = false;
    for entry in entries.iter_mut().filter(|entry| is_selected(&entry_names(entry))) {
        has_old_image |= entry["digest"] == last.old.as_str();
        last.apply(entry);
    }
    if has_old_image { Ok(()) } else { Err(image_changed_error(last)) }
}

/// Returns a predicate that tests whether an image's names match `name`. If `name` is absent or matches no
/// stored name (`@1`, for example), the predicate accepts every image.
fn name_filter(stored_names: &[String], name: Option<&str>) -> impl Fn(&[String]) -> bool {
    let matcher_and_name = name.and_then(|name| Some((find_matcher(&stored_names.iter(), name)?, name)));
    move |names| {
        matcher_and_name.is_none_or(|(matcher, name)| names.iter().any(|stored| matcher(stored, name)))
    }
}

fn image_changed_error(revision: &Revision) -> Error {
    let source = format!("{} no longer exists: the image was changed", revision.old).into();
    Error::External { code: "changed", kind: fault::FaultKind::Unavailable, source }
}

/// New content by file name; `None` removes the file.
type ArchiveChanges = BTreeMap<String, Option<Vec<u8>>>;

fn plan_archive_changes(
    archive: &Archive,
    revisions: &[Revision],
    last: &Revision,
    name: Option<&str>,
) -> Result<ArchiveChanges> {
    let mut changes = ArchiveChanges::new();
    let is_layout = archive.contains("index.json");
    if is_layout {
        let mut index = parse_json(&archive.read_document("index.json")?)?;
        repoint_names(&mut index, last, name)?;
        changes.extend(
            revisions.iter().map(|revision| (revision.new.digest.blob_path(), Some(revision.bytes.clone()))),
        );
        let index = to_json(&index)?;
        let used = reachable_documents(archive, revisions, &Index::parse(&index)?.manifests);
        let unreferenced = revisions.iter().filter(|revision| !used.contains(&revision.old));
        changes.extend(unreferenced.map(|revision| (revision.old.blob_path(), None)));
        changes.insert("index.json".to_owned(), Some(index));
    }
    if archive.contains("manifest.json") {
        let mut saved = parse_json(&archive.read_document("manifest.json")?)?;
        if let Some(images) = saved.as_array_mut() {
            update_saved_configs(archive, images, revisions, name, is_layout, &mut changes)?;
        }
        changes.insert("manifest.json".to_owned(), Some(to_json(&saved)?));
    }
    // If `manifest.json` is the only change, none of its images is the one that was read.
    if changes.len() > 1 { Ok(changes) } else { Err(image_changed_error(last)) }
}

/// Points the selected images of a `docker save` manifest at their new configs.
fn update_saved_configs(
    archive: &Archive,
    images: &mut Vec<Value>,
    revisions: &[Revision],
    name: Option<&str>,
    is_layout: bool,
    changes: &mut ArchiveChanges,
) -> Result<()> {
    let tags = |image: &Value| -> Vec<String> {
        serde_json::from_value(image["RepoTags"].clone()).unwrap_or_default()
    };
    let stored_names: Vec<_> = images.iter().flat_map(tags).collect();
    let is_selected = name_filter(&stored_names, name);
    let mut split_off = Vec::new();
    for image in images.iter_mut() {
        let Some(config) = image["Config"].as_str().map(str::to_owned) else { continue };
        let old = Digest::sha256(&archive.read_document(&config)?);
        let Some(revision) = revisions.iter().find(|revision| revision.old == old) else { continue };
        let (selected_tags, other_tags): (Vec<_>, Vec<_>) =
            tags(image).into_iter().partition(|tag| is_selected(slice::from_ref(tag)));
        if !other_tags.is_empty() {
            if selected_tags.is_empty() {
                continue;
            }
            // The image's other tags keep the old config, in a separate entry.
            let mut unchanged = image.clone();
            unchanged["RepoTags"] = other_tags.into();
            split_off.push(unchanged);
            image["RepoTags"] = selected_tags.into();
        }
        let new_digest = &revision.new.digest;
        let new_config_path =
            if is_layout { new_digest.blob_path() } else { format!("{}.json", new_digest.hex()) };
        image["Config"] = new_config_path.as_str().into();
        // In a layout the old config was already removed, unless another name refers to it.
        if !is_layout {
            changes.entry(config).or_insert(None);
        }
        changes.insert(new_config_path, Some(revision.bytes.clone()));
    }
    images.append(&mut split_off);
    let is_used = |file: &str| images.iter().any(|image| image["Config"] == file);
    changes.retain(|file, content| content.is_some() || !is_used(file));
    Ok(())
}

/// Returns the digests of all documents reachable from `roots`.
fn reachable_documents(archive: &Archive, revisions: &[Revision], roots: &[Descriptor]) -> HashSet<Digest> {
    let mut reachable = HashSet::new();
    let mut pending = roots.to_vec();
    while let Some(document) = pending.pop() {
        if !reachable.insert(document.digest.clone()) || !(document.is_index() || document.is_manifest()) {
            continue;
        }
        let replacement = revisions.iter().find(|revision| revision.new.digest == document.digest);
        let bytes = match replacement {
            Some(revision) => revision.bytes.clone(),
            // A missing or oversized document refers to nothing.
            None => archive.read_document(&document.digest.blob_path()).unwrap_or_default(),
        };
        pending.extend(Index::parse(&bytes).map(|index| index.manifests).unwrap_or_default());
        pending.extend(Manifest::parse(&bytes).map(|manifest| manifest.config));
    }
    reachable
}
