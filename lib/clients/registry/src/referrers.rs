//! The referrers of an image, such as signatures and package lists ([distribution specification, "Listing
//! Referrers"](https://github.com/opencontainers/distribution-spec/blob/main/spec.md#listing-referrers)).

use oci::{Descriptor, Digest, Index, Manifest, media_type, to_json};

use crate::remote::{ApiCall, Remote};
use crate::{Error, Result};

/// The maximum number of attempts to update the referrers index while other clients write it too.
const MAX_INDEX_UPDATES: usize = 5;

impl Remote {
    /// Lists the manifests that refer to an image.
    ///
    /// # Errors
    /// Fails if the registry does not respond.
    pub(crate) fn referrers(&self, image: &Digest) -> Result<Vec<Descriptor>> {
        let mut referrers = Vec::new();
        let first_page = ApiCall::new("GET", self.url(&format!("referrers/{image}"))?);
        match self.for_each_page(first_page, |page: Index| referrers.extend(page.manifests)) {
            Ok(true) => Ok(referrers),
            // Some registries without the referrers API reject the request as invalid.
            Err(error) if !referrers.is_empty() || !matches!(error.status(), Some(400 | 405 | 406)) => {
                Err(error)
            }
            // Without this API, the pushing clients maintain an index under a fallback tag.
            _ => Ok(self.fallback_index(image)?.manifests),
        }
    }

    /// See [`Repository::push_manifest`](crate::Repository::push_manifest).
    pub(crate) fn push_manifest(
        &self,
        manifest: &Descriptor,
        bytes: &[u8],
        version: &str,
        supersedes: Option<&Digest>,
    ) -> Result<()> {
        let response = self.put_manifest(manifest, bytes, version)?;
        if response.has_subject || !manifest.is_manifest() {
            return Ok(());
        }

        let Manifest { subject: Some(subject), artifact_type, config, annotations, .. } =
            Manifest::parse(bytes)?
        else {
            return Ok(());
        };
        let artifact_type = Some(artifact_type.unwrap_or(config.media_type));
        let entry = Descriptor { artifact_type, annotations, ..manifest.clone() };
        self.add_to_fallback_index(&subject.digest, &entry, supersedes)
    }

    fn fallback_index(&self, image: &Digest) -> Result<Index> {
        match self.manifest(&fallback_tag(image))? {
            Some((_, bytes)) => Ok(Index::parse(&bytes)?),
            None => Ok(Index::new(Vec::new())),
        }
    }

    fn add_to_fallback_index(
        &self,
        image: &Digest,
        entry: &Descriptor,
        supersedes: Option<&Digest>,
    ) -> Result<()> {
        for _ in 0..MAX_INDEX_UPDATES {
            let mut index = self.fallback_index(image)?;
            let superseded_digest =
                supersedes.filter(|superseded_digest| **superseded_digest != entry.digest);
            let is_listed = index.manifests.iter().any(|listed| listed.digest == entry.digest);
            if is_listed && !index.manifests.iter().any(|listed| Some(&listed.digest) == superseded_digest) {
                return Ok(());
            }

            // A garbage collection may have removed a listed manifest, and the registry would reject the index with it.
            for listed in std::mem::take(&mut index.manifests) {
                let is_replaced = listed.digest == entry.digest || Some(&listed.digest) == superseded_digest;
                if !is_replaced && !matches!(self.digest(listed.digest.as_str()), Ok(None)) {
                    index.manifests.push(listed);
                }
            }

            index.manifests.push(entry.clone());
            let index_json = to_json(&index)?;
            self.put_manifest(
                &Descriptor::from_content(media_type::INDEX, &index_json),
                &index_json,
                &fallback_tag(image),
            )?;
            // The next iteration verifies that no concurrent writer overwrote the entry.
        }

        let reason = "other writers keep changing it".to_owned();
        Err(Error::InvalidResponse {
            context: format!("the index of referrers {}", fallback_tag(image)),
            reason,
        })
    }
}

/// Returns the tag of an image's fallback referrers index: `sha256-…`.
fn fallback_tag(image: &Digest) -> String {
    format!("{}-{}", image.algorithm().name(), image.hex())
}
