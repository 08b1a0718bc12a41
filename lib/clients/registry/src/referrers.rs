//! What refers to an image: signatures, lists of packages
//! ([distribution specification, "Listing Referrers"](https://github.com/opencontainers/distribution-spec/blob/main/spec.md#listing-referrers)).

use oci::{Descriptor, Digest, Index, Manifest, media_type, to_json};

use crate::repository::Call;
use crate::{Error, Repository, Result};

/// How often the index of referrers is written if somebody else writes it at the same time.
const WRITES: usize = 5;

impl Repository {
    /// The manifests that refer to an image.
    ///
    /// # Errors
    /// Fails if the registry does not answer.
    pub fn referrers(&self, image: &Digest) -> Result<Vec<Descriptor>> {
        let mut found = Vec::new();
        let first = Call::new("GET", self.url(&format!("referrers/{image}"))?);
        match self.pages(first, |page: Index| found.extend(page.manifests)) {
            Ok(true) => Ok(found),
            // Some that do not know the call take it for a wrong one.
            Err(error) if !found.is_empty() || !matches!(error.status(), Some(400 | 405 | 406)) => Err(error),
            // A registry without this API has an index under a tag, kept by those who push.
            _ => Ok(self.kept(image)?.manifests),
        }
    }

    /// Puts a manifest there, whose blobs are there already, under a tag or its
    /// digest. If it refers to an image, that will be known: in the place of
    /// `instead_of`, if this one holds all that one did.
    ///
    /// # Errors
    /// Fails if the registry does not take it, or for another.
    pub fn push_manifest(
        &self,
        manifest: &Descriptor,
        bytes: &[u8],
        version: &str,
        instead_of: Option<&Digest>,
    ) -> Result<()> {
        let answer = self.put_manifest(manifest, bytes, version)?;
        if answer.has_subject || !manifest.is_manifest() {
            return Ok(());
        }
        let Manifest { subject: Some(subject), artifact_type, config, annotations, .. } =
            Manifest::parse(bytes)?
        else {
            return Ok(());
        };
        let artifact_type = Some(artifact_type.unwrap_or(config.media_type));
        let entry = Descriptor { artifact_type, annotations, ..manifest.clone() };
        self.keep(&subject.digest, &entry, instead_of)
    }

    fn kept(&self, image: &Digest) -> Result<Index> {
        match self.manifest(&tag(image))? {
            Some((_, bytes)) => Ok(Index::parse(&bytes)?),
            None => Ok(Index::new(Vec::new())),
        }
    }

    fn keep(&self, image: &Digest, entry: &Descriptor, instead_of: Option<&Digest>) -> Result<()> {
        for _ in 0..WRITES {
            let mut index = self.kept(image)?;
            let gone = instead_of.filter(|gone| **gone != entry.digest);
            let is_there = index.manifests.iter().any(|known| known.digest == entry.digest);
            if is_there && !index.manifests.iter().any(|known| Some(&known.digest) == gone) {
                return Ok(());
            }
            index.manifests.retain(|known| known.digest != entry.digest && Some(&known.digest) != gone);
            index.manifests.push(entry.clone());
            let bytes = to_json(&index)?;
            self.put_manifest(&Descriptor::from_content(media_type::INDEX, &bytes), &bytes, &tag(image))?;
            // The next round looks whether it stayed there.
        }
        let why = "other writers keep changing it".to_owned();
        Err(Error::Nonsense { what: format!("the index of referrers {}", tag(image)), why })
    }
}

/// Where the index is kept: `sha256-…`.
fn tag(image: &Digest) -> String {
    format!("{}-{}", image.algorithm().name(), image.hex())
}
