//! Resolves tags to their current digests.

use std::collections::HashMap;

use cli::{Context, Error, Result};
use oci::{Digest, Reference};
use registry::{Permission, Registries};

/// Looks up digests in registries and caches them.
pub(crate) struct DigestResolver {
    registries: Registries,
    cache: HashMap<Reference, Digest>,
}

impl DigestResolver {
    pub(crate) fn new(options: &registry_options::RegistryArgs) -> Result<Self> {
        let registries = Registries::new(options.access()?).context("reading arguments")?;
        Ok(Self { registries, cache: HashMap::new() })
    }

    /// Returns the digest that covers all platforms of an image, since nodes may have different ones.
    pub(crate) fn digest(&mut self, image: &Reference) -> Result<Digest> {
        if let Some(digest) = self.cache.get(image) {
            return Ok(digest.clone());
        }

        let context = format!("asking for {image}");
        let registry_digest = self
            .registries
            .repository(image, Permission::Pull)
            .and_then(|repository| repository.digest(image.digest_or_tag()))
            .map_err(|error| registry_options::registry_error(&context, error.code(), error))?;
        let digest = registry_digest.ok_or_else(|| Error::invalid(&context, "there is no such image"))?;
        self.cache.insert(image.clone(), digest.clone());
        Ok(digest)
    }
}
