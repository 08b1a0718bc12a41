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
    pub old_digest: Digest,
    /// The descriptor of the new document.
    pub new_descriptor: Descriptor,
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
        Ok(Self {
            old_digest: old.digest.clone(),
            new_descriptor: Descriptor::from_content(&old.media_type, &bytes),
            bytes,
        })
    }

    /// Updates a descriptor of the old document to point to the new one, keeping its other fields.
    pub fn apply(&self, descriptor: &mut Value) {
        if descriptor["digest"] == self.old_digest.as_str() {
            descriptor["digest"] = self.new_descriptor.digest.as_str().into();
            descriptor["size"] = self.new_descriptor.size.into();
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
        let Some(root_revision) = revisions.last() else { return Ok(()) };
        match self.resolve_transport()? {
            Self::Layout { directory, name } => {
                let layout = Layout::open(&directory)?;
                for revision in revisions {
                    layout.put(&revision.new_descriptor, &mut &*revision.bytes)?;
                }
                layout.edit_index(|index| repoint_names(index, root_revision, name.as_deref())).map(drop)
            }
            Self::Archive { file, name } | Self::DockerArchive { file, name } => {
                let _lock = lock_archive(&file)?;
                let archive = Archive::open(&file)?;
                let changes = plan_archive_changes(&archive, revisions, root_revision, name.as_deref())?;
                archive.rewrite(&changes)
            }
            other => Err(Error::Unsupported(format!("{other}: cannot be changed in place"))),
        }
    }
}

/// Points `name`, or all names of the old image, at the new image.
fn repoint_names(index: &mut Value, root_revision: &Revision, name: Option<&str>) -> Result<()> {
    let entries = manifests_mut(index)?;
    let entry_names = |entry: &Value| {
        serde_json::from_value(entry.clone()).map_or_default(|entry: Descriptor| annotated_names(&entry))
    };
    let stored_names: Vec<_> = entries.iter().flat_map(entry_names).collect();
    let is_selected = name_filter(&stored_names, name);
    let mut has_old_image = false;
    for entry in entries.iter_mut().filter(|entry| is_selected(&entry_names(entry))) {
        has_old_image |= entry["digest"] == root_revision.old_digest.as_str();
        root_revision.apply(entry);
    }

    if has_old_image { Ok(()) } else { Err(image_changed_error(root_revision)) }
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
    let source = format!("{} no longer exists: the image was changed", revision.old_digest).into();
    Error::External { code: "changed", kind: fault::FaultKind::Unavailable, hint: None, source }
}

/// New content by file name; `None` removes the file.
type ArchiveChanges = BTreeMap<String, Option<Vec<u8>>>;

fn plan_archive_changes(
    archive: &Archive,
    revisions: &[Revision],
    root_revision: &Revision,
    name: Option<&str>,
) -> Result<ArchiveChanges> {
    let mut changes = ArchiveChanges::new();
    let is_layout = archive.contains("index.json");
    if is_layout {
        let mut index = parse_json(&archive.read_document("index.json")?)?;
        repoint_names(&mut index, root_revision, name)?;
        changes.extend(
            revisions
                .iter()
                .map(|revision| (revision.new_descriptor.digest.blob_path(), Some(revision.bytes.clone()))),
        );

        let index = to_json(&index)?;
        let reachable_digests = reachable_documents(archive, revisions, &Index::parse(&index)?.manifests);
        let unreferenced_revisions =
            revisions.iter().filter(|revision| !reachable_digests.contains(&revision.old_digest));
        changes.extend(unreferenced_revisions.map(|revision| (revision.old_digest.blob_path(), None)));
        changes.insert("index.json".to_owned(), Some(index));
    }

    if archive.contains("manifest.json") {
        let mut docker_manifest = parse_json(&archive.read_document("manifest.json")?)?;
        if let Some(images) = docker_manifest.as_array_mut() {
            update_saved_configs(archive, images, revisions, name, is_layout, &mut changes)?;
        }
        changes.insert("manifest.json".to_owned(), Some(to_json(&docker_manifest)?));
    }

    // If `manifest.json` is the only change, none of its images is the one that was read.
    if changes.len() > 1 { Ok(changes) } else { Err(image_changed_error(root_revision)) }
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
    let repo_tags = |image: &Value| -> Vec<String> {
        serde_json::from_value(image["RepoTags"].clone()).unwrap_or_default()
    };
    let stored_names: Vec<_> = images.iter().flat_map(repo_tags).collect();
    let is_selected = name_filter(&stored_names, name);
    let mut split_off_images = Vec::new();
    for image in images.iter_mut() {
        let Some(config) = image["Config"].as_str().map(str::to_owned) else { continue };
        let config_digest = Digest::sha256(&archive.read_document(&config)?);
        let Some(revision) = revisions.iter().find(|revision| revision.old_digest == config_digest) else {
            continue;
        };

        let (selected_tags, other_tags): (Vec<_>, Vec<_>) =
            repo_tags(image).into_iter().partition(|tag| is_selected(slice::from_ref(tag)));
        if !other_tags.is_empty() {
            if selected_tags.is_empty() {
                continue;
            }
            // The image's other tags keep the old config, in a separate entry.
            let mut unchanged_image = image.clone();
            unchanged_image["RepoTags"] = other_tags.into();
            split_off_images.push(unchanged_image);
            image["RepoTags"] = selected_tags.into();
        }

        let new_digest = &revision.new_descriptor.digest;
        let new_config_path =
            if is_layout { new_digest.blob_path() } else { format!("{}.json", new_digest.hex()) };
        image["Config"] = new_config_path.as_str().into();

        // In a layout the old config was already removed, unless another name refers to it.
        if !is_layout {
            changes.entry(config).or_insert(None);
        }
        changes.insert(new_config_path, Some(revision.bytes.clone()));
    }

    images.append(&mut split_off_images);
    let is_used = |file: &str| images.iter().any(|image| image["Config"] == file);
    changes.retain(|file, content| content.is_some() || !is_used(file));
    Ok(())
}

fn reachable_documents(archive: &Archive, revisions: &[Revision], roots: &[Descriptor]) -> HashSet<Digest> {
    let mut reachable_digests = HashSet::new();
    let mut pending_documents = roots.to_vec();
    while let Some(document) = pending_documents.pop() {
        if !reachable_digests.insert(document.digest.clone())
            || !(document.is_index() || document.is_manifest())
        {
            continue;
        }

        let replacement = revisions.iter().find(|revision| revision.new_descriptor.digest == document.digest);
        let bytes = match replacement {
            Some(revision) => revision.bytes.clone(),
            // A missing or oversized document refers to nothing.
            None => archive.read_document(&document.digest.blob_path()).unwrap_or_default(),
        };
        pending_documents.extend(Index::parse(&bytes).map_or_default(|index| index.manifests));
        pending_documents.extend(Manifest::parse(&bytes).map(|manifest| manifest.config));
    }

    reachable_digests
}
