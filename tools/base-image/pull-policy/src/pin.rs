//! Digests for tags: what the registry says they stand for today.

use std::collections::HashMap;

use cli::{Context, Error, Result};
use oci::{Digest, Reference};
use registry::{Permission, Registries};

/// Asks registries, each image once.
pub(crate) struct Pins {
    registries: Registries,
    known: HashMap<Reference, Digest>,
}

impl Pins {
    pub(crate) fn new(options: &registry_options::RegistryArgs) -> Result<Self> {
        let registries = Registries::new(options.access()?).context("reading arguments")?;
        Ok(Self { registries, known: HashMap::new() })
    }

    /// The digest of an image with all its platforms: nodes may differ in theirs.
    pub(crate) fn digest(&mut self, image: &Reference) -> Result<Digest> {
        if let Some(digest) = self.known.get(image) {
            return Ok(digest.clone());
        }
        let doing = format!("asking for {image}");
        let found = self
            .registries
            .repository(image, Permission::Pull)
            .and_then(|repository| repository.digest(image.digest_or_tag()))
            .map_err(|error| registry_options::registry_error(&doing, error.code(), error))?;
        let digest = found.ok_or_else(|| Error::invalid(&doing, "there is no such image"))?;
        self.known.insert(image.clone(), digest.clone());
        Ok(digest)
    }
}
