//! New documents in the place of old ones; layers stay bit for bit.

use std::collections::{BTreeMap, HashSet};
use std::slice;

use serde_json::Value;

use crate::archive::{Archive, lock};
use crate::layout::manifests;
use crate::named::{fits, names};
use crate::{Descriptor, Digest, Error, Index, Layout, Manifest, Place, Result, Sink, to_edit, to_json};

/// A config, manifest or index that takes the place of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// What was there.
    pub old: Digest,
    /// What comes instead.
    pub new: Descriptor,
    /// Its bytes.
    pub bytes: Vec<u8>,
}

impl Revision {
    /// Puts `document` in the place of `old`.
    ///
    /// # Errors
    /// Fails if it has no form in JSON.
    pub fn new(old: &Descriptor, document: &Value) -> Result<Self> {
        let bytes = to_json(document)?;
        Ok(Self { old: old.digest.clone(), new: Descriptor::of(&old.media_type, &bytes), bytes })
    }

    /// Changes a descriptor of the old document into one of the new; everything else it says stays.
    pub fn apply(&self, descriptor: &mut Value) {
        if descriptor["digest"] == self.old.as_str() {
            descriptor["digest"] = self.new.digest.as_str().into();
            descriptor["size"] = self.new.size.into();
            // The document itself may stand there as well (OCI, descriptor.md, "data").
            if let Some(fields) = descriptor.as_object_mut() {
                fields.shift_remove("data");
            }
        }
    }
}

impl Place {
    /// Puts new documents where an image is, what they name before what names
    /// them; the last one is what the image's name means from then on. A reader
    /// sees the old image or the new one.
    ///
    /// In a layout the old documents stay, as other names may mean them; an
    /// archive loses those that nothing names any more.
    ///
    /// # Errors
    /// Fails if it cannot be written, or is another image by now; [`Error::Unsupported`]
    /// for a tree, a registry, and an archive that is compressed as a whole.
    pub fn revise(&self, revisions: &[Revision]) -> Result<()> {
        let Some(last) = revisions.last() else { return Ok(()) };
        match self.settled()? {
            Self::Layout { folder, name } => {
                let layout = Layout::open(&folder)?;
                for revision in revisions {
                    layout.put(&revision.new, &mut &*revision.bytes)?;
                }
                layout.edit_index(|index| rename(index, last, name.as_deref())).map(drop)
            }
            Self::Archive { file, name } | Self::DockerArchive { file, name } => {
                let _lock = lock(&file)?;
                let archive = Archive::open(&file)?;
                let changes = in_archive(&archive, revisions, last, name.as_deref())?;
                archive.rewrite(&changes)
            }
            other => Err(Error::Unsupported(format!("{other}: cannot be changed in place"))),
        }
    }
}

/// Lets a name, or all names of the old image, mean the new one.
fn rename(index: &mut Value, last: &Revision, name: Option<&str>) -> Result<()> {
    let entries = manifests(index)?;
    let named = |entry: &Value| {
        serde_json::from_value(entry.clone()).map(|entry: Descriptor| names(&entry)).unwrap_or_default()
    };
    let there: Vec<_> = entries.iter().flat_map(named).collect();
    let is_meant = meant(&there, name);
    let mut is_there = false;
    for entry in entries.iter_mut().filter(|entry| is_meant(&named(entry))) {
        is_there |= entry["digest"] == last.old.as_str();
        last.apply(entry);
    }
    if is_there { Ok(()) } else { Err(gone(last)) }
}

/// Tells by its names whether somebody means an image. `@1`, or no name, is none of
/// those that are there: then all are meant.
fn meant(there: &[String], name: Option<&str>) -> impl Fn(&[String]) -> bool {
    let way = name.and_then(|name| Some((fits(&there.iter(), name)?, name)));
    move |names| way.is_none_or(|(fits, name)| names.iter().any(|own| fits(own, name)))
}

fn gone(revision: &Revision) -> Error {
    let source = format!("{} no longer exists: the image was changed", revision.old).into();
    Error::Elsewhere { word: "changed", kind: fault::FaultKind::Unavailable, source }
}

type Changes = BTreeMap<String, Option<Vec<u8>>>;

fn in_archive(
    archive: &Archive,
    revisions: &[Revision],
    last: &Revision,
    name: Option<&str>,
) -> Result<Changes> {
    let mut changes = Changes::new();
    let is_layout = archive.has("index.json");
    if is_layout {
        let mut index = to_edit(&archive.document("index.json")?)?;
        rename(&mut index, last, name)?;
        changes.extend(
            revisions.iter().map(|revision| (revision.new.digest.place(), Some(revision.bytes.clone()))),
        );
        let index = to_json(&index)?;
        let used = used(archive, revisions, &Index::parse(&index)?.manifests);
        let left = revisions.iter().filter(|revision| !used.contains(&revision.old));
        changes.extend(left.map(|revision| (revision.old.place(), None)));
        changes.insert("index.json".to_owned(), Some(index));
    }
    if archive.has("manifest.json") {
        let mut saved = to_edit(&archive.document("manifest.json")?)?;
        if let Some(images) = saved.as_array_mut() {
            configure(archive, images, revisions, name, is_layout, &mut changes)?;
        }
        changes.insert("manifest.json".to_owned(), Some(to_json(&saved)?));
    }
    // Nothing but `manifest.json`: none of its images is the one that was read.
    if changes.len() > 1 { Ok(changes) } else { Err(gone(last)) }
}

/// Lets the images of `docker save` that somebody means have the new configs.
fn configure(
    archive: &Archive,
    images: &mut Vec<Value>,
    revisions: &[Revision],
    name: Option<&str>,
    is_layout: bool,
    changes: &mut Changes,
) -> Result<()> {
    let tags = |image: &Value| -> Vec<String> {
        serde_json::from_value(image["RepoTags"].clone()).unwrap_or_default()
    };
    let there: Vec<_> = images.iter().flat_map(tags).collect();
    let is_meant = meant(&there, name);
    let mut others = Vec::new();
    for image in images.iter_mut() {
        let Some(config) = image["Config"].as_str().map(str::to_owned) else { continue };
        let old = Digest::of(&archive.document(&config)?);
        let Some(revision) = revisions.iter().find(|revision| revision.old == old) else { continue };
        let (ours, left): (Vec<_>, Vec<_>) =
            tags(image).into_iter().partition(|tag| is_meant(slice::from_ref(tag)));
        if !left.is_empty() {
            if ours.is_empty() {
                continue;
            }
            // What has another name as well stays under that one as it was.
            let mut other = image.clone();
            other["RepoTags"] = left.into();
            others.push(other);
            image["RepoTags"] = ours.into();
        }
        let new = &revision.new.digest;
        let new = if is_layout { new.place() } else { format!("{}.json", new.hex()) };
        image["Config"] = new.as_str().into();
        // In a layout it is gone already, unless another name still means it.
        if !is_layout {
            changes.entry(config).or_insert(None);
        }
        changes.insert(new, Some(revision.bytes.clone()));
    }
    images.append(&mut others);
    let is_used = |file: &str| images.iter().any(|image| image["Config"] == file);
    changes.retain(|file, content| content.is_some() || !is_used(file));
    Ok(())
}

/// Every document that something still names.
fn used(archive: &Archive, revisions: &[Revision], roots: &[Descriptor]) -> HashSet<Digest> {
    let mut used = HashSet::new();
    let mut ahead = roots.to_vec();
    while let Some(document) = ahead.pop() {
        if !used.insert(document.digest.clone()) || !(document.is_index() || document.is_manifest()) {
            continue;
        }
        let new = revisions.iter().find(|revision| revision.new.digest == document.digest);
        let bytes = match new {
            Some(revision) => revision.bytes.clone(),
            // What is not there, or too large, names nothing.
            None => archive.document(&document.digest.place()).unwrap_or_default(),
        };
        ahead.extend(Index::parse(&bytes).map(|index| index.manifests).unwrap_or_default());
        ahead.extend(Manifest::parse(&bytes).map(|manifest| manifest.config));
    }
    used
}
