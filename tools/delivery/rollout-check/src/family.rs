//! The digests that mean the same image.

use std::collections::BTreeSet;

use fault::{Fault, FaultKind};
use oci::{Digest, Index, Manifest, Reference};
use registry::login::RegistryConfig;
use registry::{Error, Registries};

/// What belongs to the digest that was pushed. The registry is asked only if that is not enough.
pub(crate) struct Family {
    image: Reference,
    pushed: Digest,
    access: RegistryConfig,
    registries: Option<Registries>,
    platforms: Option<Vec<Platform>>,
}

/// What an index holds for one platform, or the image itself if it has but one.
#[derive(Clone, Debug)]
struct Platform {
    manifest: Digest,
    config: Digest,
}

impl Family {
    pub(crate) fn new(image: &Reference, pushed: &Digest, access: RegistryConfig) -> Self {
        let (image, pushed) = (image.clone(), pushed.clone());
        Self { image, pushed, access, registries: None, platforms: None }
    }

    /// Whether what runs is the image, or a platform of it.
    pub(crate) fn has(&mut self, running: &Running) -> cli::Result<bool> {
        if running.digest == self.pushed {
            return Ok(true);
        }
        let own = self.platforms()?;
        if own.iter().any(|it| it.manifest == running.digest || it.config == running.digest) {
            return Ok(true);
        }
        // containerd knows images by their configs. Where two have the same one, it tells the name and
        // the digest of either (tests/fixtures/image-ids.json: twin).
        let Some(other) = &running.image else { return Ok(false) };
        let theirs = match self.ask(other) {
            // Another image may be nobody's business here, or gone.
            Err(error) if error.kind() == FaultKind::Invalid => {
                cli::warn(format!("comparing with {other}: {error}"));
                return Ok(false);
            }
            theirs => theirs.map_err(|error| refused(other, error))?,
        };
        Ok(theirs.iter().any(|it| own.iter().any(|own| own.config == it.config)))
    }

    /// Whether these cover it: by itself, or each of its platforms.
    pub(crate) fn is_covered(&mut self, digests: &BTreeSet<Digest>) -> cli::Result<bool> {
        if digests.contains(&self.pushed) || digests.is_empty() {
            return Ok(!digests.is_empty());
        }
        let platforms = self.platforms()?;
        Ok(!platforms.is_empty() && platforms.iter().all(|it| digests.contains(&it.manifest)))
    }

    fn platforms(&mut self) -> cli::Result<Vec<Platform>> {
        if let Some(known) = &self.platforms {
            return Ok(known.clone());
        }
        let image = self.image.clone();
        let found = self.ask(&image).map_err(|error| refused(&image, error))?;
        self.platforms = Some(found.clone());
        Ok(found)
    }

    fn ask(&mut self, image: &Reference) -> Result<Vec<Platform>, Error> {
        let registries = match &self.registries {
            Some(registries) => registries.clone(),
            None => self.registries.insert(Registries::new(self.access.clone())?).clone(),
        };
        let source = registries.source(&oci::ImageLocation::Registry(image.clone()))?;
        let manifests = if source.root.is_index() {
            let index = Index::parse(&source.read_document(&source.root)?)?;
            // What vouches for the others has no platform (BuildKit writes `unknown`).
            let is_real = |it: &oci::Descriptor| it.platform.as_ref().is_none_or(|it| it.os != "unknown");
            index.manifests.into_iter().filter(is_real).collect()
        } else {
            vec![source.root.clone()]
        };
        let mut platforms = Vec::new();
        for manifest in manifests.iter().filter(|it| it.is_manifest()) {
            let config = Manifest::parse(&source.read_document(manifest)?)?.config.digest;
            platforms.push(Platform { manifest: manifest.digest.clone(), config });
        }
        Ok(platforms)
    }
}

fn refused(image: &Reference, error: Error) -> cli::Error {
    registry_options::registry_error(format!("asking for {image}"), error.code(), error)
}

/// What a container runtime calls an image: `registry.lan/app@sha256:…`, `sha256:…`, `docker-pullable://…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Running {
    pub(crate) digest: Digest,
    /// None if it has no name.
    image: Option<Reference>,
}

impl Running {
    pub(crate) fn parse(id: &str) -> Option<Self> {
        let id = id.rsplit("://").next()?;
        let digest = id.rsplit('@').next()?.parse().ok()?;
        Some(Self { digest, image: id.parse().ok().filter(|_| id.contains('@')) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_runtime_has_a_way_of_its_own_to_name_an_image() {
        let hash = format!("sha256:{}", "a".repeat(64));
        for (id, has_name) in [
            (hash.clone(), false),
            (format!("registry.lan:5000/shop/api@{hash}"), true),
            (format!("docker-pullable://registry.lan/shop/api@{hash}"), true),
            (format!("docker://{hash}"), false),
        ] {
            let running = Running::parse(&id).unwrap();
            assert_eq!(
                (running.digest.to_string(), running.image.is_some()),
                (hash.clone(), has_name),
                "{id}"
            );
        }
        assert!(Running::parse("").is_none());
    }

    /// What a real kubelet said (tests/slow-oracles/image-id).
    #[test]
    fn a_kubelet_tells_an_index_a_manifest_a_config_or_a_twin() {
        let recorded = include_str!("../../../../tests/fixtures/image-ids.json");
        let recorded: serde_json::Value = serde_json::from_str(recorded).unwrap();
        for (pod, image, digest) in [
            ("several", "several", "itself"),
            ("single", "single", "manifest"),
            ("imported", "imported", "config"),
            ("twin", "several", "itself"),
        ] {
            let running = Running::parse(recorded["told"][pod]["imageID"].as_str().unwrap()).unwrap();
            assert_eq!(running.digest.as_str(), recorded["images"][image][digest], "{pod}");
            assert_eq!(running.image.is_some(), pod != "imported");
        }
        let config = |image: &str| recorded["images"][image]["config"].clone();
        assert_eq!(config("twin"), config("several"), "the twin is known by this alone");
    }
}
