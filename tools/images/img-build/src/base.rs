//! Records the base image in the manifest's annotations.
//!
//! base-check reads these annotations. buildah writes them too, but with layer caching it records the digest
//! of its own intermediate image (buildah#4657). The other builders do not write them.

use oci::{Descriptor, Digest, Manifest, Reference, Result, Revision, parse_json};

const BASE_NAME_ANNOTATION: &str = "org.opencontainers.image.base.name";
const BASE_DIGEST_ANNOTATION: &str = "org.opencontainers.image.base.digest";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BaseImage {
    pub(crate) name: Reference,
    /// Digest of the base image that the build used, if known.
    pub(crate) digest: Option<Digest>,
}

impl BaseImage {
    pub(crate) fn pinned_name(&self) -> Option<String> {
        Some(self.name.with_digest(self.digest.clone()?).to_string())
    }

    pub(crate) fn new(name: Reference, digest: Option<Digest>) -> Self {
        // Record the tag without the digest: the tag may later point to a newer image.
        Self { name: if name.tag.is_some() { Reference { digest: None, ..name } } else { name }, digest }
    }

    /// Takes the name from the builder's annotation, or else from the build file.
    pub(crate) fn from_manifest(manifest: &Manifest, name_in_build_file: Option<String>) -> Option<Self> {
        let name: Reference =
            manifest.annotations.get(BASE_NAME_ANNOTATION).cloned().or(name_in_build_file)?.parse().ok()?;
        Some(Self::new(name.clone(), name.digest))
    }

    /// Returns a revision of `manifest` with the base image annotations set.
    pub(crate) fn annotate(&self, old_descriptor: &Descriptor, manifest: &[u8]) -> Result<Revision> {
        let mut document = parse_json(manifest)?;
        let annotations = &mut document["annotations"];
        annotations[BASE_NAME_ANNOTATION] = self.name.to_string().into();
        match (&self.digest, annotations.as_object_mut()) {
            (Some(digest), _) => annotations[BASE_DIGEST_ANNOTATION] = digest.as_str().into(),
            (None, Some(map)) => drop(map.shift_remove(BASE_DIGEST_ANNOTATION)),
            (None, None) => {}
        }
        Revision::new(old_descriptor, &document)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotates_the_base_name_and_only_a_known_digest() {
        let manifest = |annotations: &str| {
            let digest = Digest::sha256(b"");
            format!(
                r#"{{"schemaVersion":2,"config":{{"mediaType":"x","digest":"{digest}","size":0}},"layers":[]{annotations}}}"#
            )
        };

        let buildah_annotations = format!(
            r#","annotations":{{"a":"b","{BASE_NAME_ANNOTATION}":"r.lan/base:1","{BASE_DIGEST_ANNOTATION}":"{}"}}"#,
            Digest::sha256(b"half")
        );
        let parse = |text: &str| Manifest::parse(text.as_bytes()).unwrap();
        let old_descriptor = Descriptor::from_content("x", b"");
        let annotations = |base: &BaseImage, text: &str| {
            let revision = base.annotate(&old_descriptor, text.as_bytes()).unwrap();
            parse(str::from_utf8(&revision.bytes).unwrap()).annotations
        };

        let base =
            BaseImage::from_manifest(&parse(&manifest(&buildah_annotations)), Some("debian:12".into()))
                .unwrap();
        let new_annotations = annotations(&base, &manifest(&buildah_annotations));
        assert_eq!(
            (new_annotations.len(), new_annotations[BASE_NAME_ANNOTATION].as_str()),
            (2, "r.lan/base:1")
        );

        let digest = Digest::sha256(b"base");
        let base =
            BaseImage::from_manifest(&parse(&manifest("")), Some(format!("debian:12@{digest}"))).unwrap();
        let new_annotations = annotations(&base, &manifest(""));

        assert_eq!(
            (
                new_annotations[BASE_NAME_ANNOTATION].as_str(),
                new_annotations[BASE_DIGEST_ANNOTATION].as_str()
            ),
            ("docker.io/library/debian:12", digest.as_str())
        );
    }
}
