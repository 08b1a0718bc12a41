//! Finds and copies what is attached to an image: signatures, attestations and SBOMs.
//!
//! They are referrers (OCI 1.1), or have one of cosign's tags, such as `sha256-HEX.sig`. A registry copies
//! neither with the image.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use oci::{Descriptor, Digest, ImageLocation, ImageSource, Index, Manifest, parse_json, to_json};

use crate::{CopyTarget, Error, Permission, Registries, Repository, Result, copy, parse_reference};

/// The suffixes of cosign's tags for signatures, attestations and SBOMs.
const TAG_SUFFIXES: [&str; 3] = ["sig", "att", "sbom"];
/// The most manifests to search for attachments, which bounds a chain that a registry makes up.
const MAX_SUBJECTS: usize = 10_000;

/// A manifest that is attached to an image, to one of its platforms, or to another attachment.
#[derive(Clone, Debug)]
pub struct Attachment {
    source: ImageSource,
    subject: Digest,
    /// Its tag, if it is not only a referrer.
    tag: Option<String>,
}

impl Registries {
    /// Lists the attachments of `image`, which was opened from `location`. Each comes after its subject.
    ///
    /// # Errors
    /// Fails if the registry does not respond, or a manifest cannot be read.
    pub fn attachments(&self, location: &ImageLocation, image: &ImageSource) -> Result<Vec<Attachment>> {
        let Some(reference) = parse_reference(location) else {
            let mut by_subject = layout_attachments(location, image)?;
            return collect(image, |subject| Ok(by_subject.remove(subject).unwrap_or_default()));
        };
        let repository = self.repository(&reference, Permission::Pull)?;
        let list =
            |repository: &Repository| collect(image, |subject| registry_attachments(repository, subject));

        match (list(&repository), repository.on_mirrors()) {
            // A site with a mirror often cannot reach the registry itself.
            (Err(error), Some(mirrors)) => {
                let (attachments, outcome) = match list(&mirrors) {
                    Ok(attachments) => (attachments, "only those on a mirror are copied"),
                    Err(_) => (Vec::new(), "none is copied"),
                };
                (repository.config.warn)(&format!(
                    "listing the signatures of {reference}: {error}; {outcome}"
                ));
                Ok(attachments)
            }
            (listed, _) => listed,
        }
    }
}

/// Walks from an image through its platforms and attachments.
fn collect(
    image: &ImageSource,
    mut list: impl FnMut(&Digest) -> Result<Vec<Attachment>>,
) -> Result<Vec<Attachment>> {
    let mut attachments = Vec::new();
    let mut visited = BTreeSet::from([image.root.digest.clone()]);
    let mut pending = VecDeque::from([image.clone()]);
    while let Some(subject) = pending.pop_front() {
        if visited.len() > MAX_SUBJECTS {
            let reason = format!("more than {MAX_SUBJECTS} manifests");
            return Err(Error::InvalidResponse { context: "listing signatures".to_owned(), reason });
        }
        if subject.root.is_index() {
            let children = Index::parse(&subject.read_document(&subject.root)?)?.manifests;
            let children = children.into_iter().filter(|child| visited.insert(child.digest.clone()));
            pending.extend(children.map(|root| ImageSource { root, ..subject.clone() }));
        }

        for attachment in list(&subject.root.digest)? {
            if visited.insert(attachment.source.root.digest.clone()) {
                pending.push_back(attachment.source.clone());
                attachments.push(attachment);
            }
        }
    }

    Ok(attachments)
}

fn tag_prefix(subject: &Digest) -> String {
    format!("{}-{}", subject.algorithm().name(), subject.hex())
}

fn registry_attachments(repository: &Repository, subject: &Digest) -> Result<Vec<Attachment>> {
    let mut attachments = Vec::new();
    for tag in TAG_SUFFIXES.map(|suffix| format!("{}.{suffix}", tag_prefix(subject))) {
        let source = repository.source(&tag)?;
        attachments.extend(source.map(|source| Attachment {
            source,
            subject: subject.clone(),
            tag: Some(tag),
        }));
    }

    for referrer in repository.referrers(subject)? {
        let source = repository.source(referrer.digest.as_str())?;
        attachments.extend(source.map(|source| Attachment { source, subject: subject.clone(), tag: None }));
    }
    Ok(attachments)
}

/// Returns the entries of a layout that have one of cosign's tags or a subject, by subject.
fn layout_attachments(
    location: &ImageLocation,
    image: &ImageSource,
) -> Result<BTreeMap<Digest, Vec<Attachment>>> {
    let mut by_subject: BTreeMap<Digest, Vec<Attachment>> = BTreeMap::new();
    for (entry, name) in location.index_entries()? {
        let tagged_subject = name.as_deref().and_then(|name| {
            let (prefix, suffix) = name.split_once('.')?;
            prefix.replacen('-', ":", 1).parse::<Digest>().ok().filter(|_| TAG_SUFFIXES.contains(&suffix))
        });
        let tag = if tagged_subject.is_some() { name } else { None };

        // Another image in the layout may be incomplete, which does not concern this one.
        let subject = tagged_subject
            .or_else(|| Some(Manifest::parse(&image.read_document(&entry).ok()?).ok()?.subject?.digest));
        if let Some(subject) = subject {
            let root = Descriptor::new(&entry.media_type, entry.digest, entry.size);
            let source = ImageSource { root, names: Vec::new(), ..image.clone() };
            by_subject.entry(subject.clone()).or_default().push(Attachment { source, subject, tag });
        }
    }

    Ok(by_subject)
}

impl Attachment {
    /// Copies the attachment to where its subject already is. Signatures that a registry has under the same tag
    /// stay.
    ///
    /// # Errors
    /// As [`copy`].
    pub fn copy_to(&self, target: CopyTarget, transferred: &Arc<AtomicU64>) -> Result<()> {
        let root = &self.source.root;
        let CopyTarget::Registry(repository) = target else {
            let name = self
                .tag
                .clone()
                .unwrap_or_else(|| format!("{}.{}", tag_prefix(&self.subject), &root.digest.hex()[..16]));
            return copy(&self.source, target, Some(&name), 1, transferred).map(drop);
        };

        let bytes = self.source.read_document(root)?;
        let existing = self.tag.as_ref().map(|tag| repository.manifest(tag)).transpose()?.flatten();
        match existing.zip(self.tag.as_ref()).filter(|((existing, _), _)| existing.digest != root.digest) {
            // The tag already holds other signatures, one in each layer. Add the missing layers to that manifest.
            Some(((existing, existing_bytes), tag)) if existing.is_manifest() && root.is_manifest() => {
                let mut merged = Manifest::parse(&existing_bytes)?;
                let mut new_layers = Manifest::parse(&bytes)?.layers;
                new_layers.retain(|layer| !merged.layers.contains(layer));
                if new_layers.is_empty() {
                    return Ok(());
                }
                for layer in &new_layers {
                    let open =
                        |offset| Ok(self.source.store.open_blob(layer, offset)? as Box<dyn std::io::Read>);
                    repository.push_blob(layer, &open, transferred)?;
                }

                merged.layers.extend(new_layers);
                merged.config =
                    self.push_config(repository, &Manifest::parse(&bytes)?.config, &merged.layers)?;

                let merged_bytes = to_json(&merged)?;
                let descriptor = Descriptor::from_content(&existing.media_type, &merged_bytes);
                repository.push_manifest(&descriptor, &merged_bytes, tag, Some(&existing.digest))
            }
            _ => {
                copy(&self.source, target, self.tag.as_deref(), 1, transferred)?;
                // An interrupted run may have left the manifest out of the referrers index.
                let is_listed =
                    |referrers: Vec<Descriptor>| referrers.iter().any(|listed| listed.digest == root.digest);
                if self.tag.is_none() && !is_listed(repository.referrers(&self.subject)?) {
                    repository.push_manifest(root, &bytes, root.digest.as_str(), None)?;
                }
                Ok(())
            }
        }
    }

    /// Pushes a copy of the attachment's config that lists `layers`.
    fn push_config(
        &self,
        repository: &Repository,
        config: &Descriptor,
        layers: &[Descriptor],
    ) -> Result<Descriptor> {
        let mut document = parse_json(&self.source.read_document(config)?)?;
        if let Some(diff_ids) = document.pointer_mut("/rootfs/diff_ids") {
            *diff_ids = layers.iter().map(|layer| layer.digest.as_str()).collect();
        }
        let bytes = to_json(&document)?;
        let descriptor = Descriptor::from_content(&config.media_type, &bytes);
        repository.push_bytes(&descriptor, &bytes)?;
        Ok(descriptor)
    }
}
