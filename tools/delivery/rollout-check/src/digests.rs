//! Determines which digests identify the same image.

use std::collections::{BTreeSet, HashMap};

use fault::{Fault, FaultKind};
use oci::{Digest, Index, Manifest, Reference};
use registry::login::RegistryConfig;
use registry::{Error, Registries};

/// The pushed digest, with the manifest and config digests of its platforms. The registry is queried only if
/// the pushed digest does not match.
pub(crate) struct ImageDigests {
    image: Reference,
    pushed_digest: Digest,
    registry_config: RegistryConfig,
    registries: Option<Registries>,
    platforms: Option<Vec<PlatformDigests>>,
    /// The results of comparisons with other references, so that polling does not repeat registry requests.
    comparisons: HashMap<String, bool>,
}

/// The digests of one platform of an index, or of a single-platform image.
#[derive(Clone, Debug)]
struct PlatformDigests {
    manifest: Digest,
    config: Digest,
}

impl ImageDigests {
    pub(crate) fn new(image: &Reference, pushed: &Digest, registry_config: RegistryConfig) -> Self {
        let image = image.clone();
        let pushed = pushed.clone();
        Self {
            image,
            pushed_digest: pushed,
            registry_config,
            registries: None,
            platforms: None,
            comparisons: HashMap::new(),
        }
    }

    /// Whether a container runs the image, or one of its platforms.
    pub(crate) fn matches(&mut self, running: &ImageId) -> cli::Result<bool> {
        if running.digest == self.pushed_digest {
            return Ok(true);
        }

        let pushed_platforms = self.platforms()?;
        if pushed_platforms
            .iter()
            .any(|platform| platform.manifest == running.digest || platform.config == running.digest)
        {
            return Ok(true);
        }

        // containerd identifies images by their config. If two images share one, it may report the name and
        // digest of either (tests/fixtures/image-ids.json: twin).
        let Some(reported_image) = &running.image else { return Ok(false) };
        if let Some(is_same) = self.comparisons.get(&reported_image.to_string()) {
            return Ok(*is_same);
        }

        let running_platforms = match self.fetch_platforms(reported_image) {
            // The other image may be inaccessible, or deleted.
            Err(error) if error.kind() == FaultKind::Invalid => {
                cli::warn(format!("comparing with {reported_image}: {error}"));
                Vec::new()
            }
            running_platforms => running_platforms.map_err(|error| registry_error(reported_image, error))?,
        };
        let is_same = shares_config(&running_platforms, &pushed_platforms);
        self.comparisons.insert(reported_image.to_string(), is_same);
        Ok(is_same)
    }

    /// Whether a reference is known to name the image. One that the registry cannot resolve is not.
    pub(crate) fn is_named_by(&mut self, reference: &Reference) -> bool {
        if reference.digest.as_ref() == Some(&self.pushed_digest) {
            return true;
        }
        if let Some(is_same) = self.comparisons.get(&reference.to_string()) {
            return *is_same;
        }

        let named_platforms = self.fetch_platforms(reference).unwrap_or_default();
        let is_same =
            self.platforms().is_ok_and(|pushed_platforms| shares_config(&named_platforms, &pushed_platforms));
        self.comparisons.insert(reference.to_string(), is_same);
        is_same
    }

    /// Whether `digests` contains the pushed digest, or the manifest digests of all its platforms.
    pub(crate) fn is_covered_by(&mut self, digests: &BTreeSet<Digest>) -> cli::Result<bool> {
        if digests.is_empty() {
            return Ok(false);
        }
        if digests.contains(&self.pushed_digest) {
            return Ok(true);
        }

        let platforms = self.platforms()?;
        Ok(!platforms.is_empty() && platforms.iter().all(|platform| digests.contains(&platform.manifest)))
    }

    fn platforms(&mut self) -> cli::Result<Vec<PlatformDigests>> {
        if let Some(cached_platforms) = &self.platforms {
            return Ok(cached_platforms.clone());
        }
        let image = self.image.clone();
        let platforms = self.fetch_platforms(&image).map_err(|error| registry_error(&image, error))?;
        self.platforms = Some(platforms.clone());
        Ok(platforms)
    }

    fn fetch_platforms(&mut self, image: &Reference) -> Result<Vec<PlatformDigests>, Error> {
        let registries = match &self.registries {
            Some(registries) => registries.clone(),
            None => self.registries.insert(Registries::new(self.registry_config.clone())?).clone(),
        };
        let source = registries.source(&oci::ImageLocation::Registry(image.clone()))?;
        let manifests = if source.root.is_index() {
            let index = Index::parse(&source.read_document(&source.root)?)?;
            // Attestation manifests have no real platform (BuildKit writes `unknown`).
            let is_image =
                |entry: &oci::Descriptor| entry.platform.as_ref().is_none_or(|entry| entry.os != "unknown");
            index.manifests.into_iter().filter(is_image).collect()
        } else {
            vec![source.root.clone()]
        };

        let mut platforms = Vec::new();
        for manifest in manifests.iter().filter(|entry| entry.is_manifest()) {
            let config = Manifest::parse(&source.read_document(manifest)?)?.config.digest;
            platforms.push(PlatformDigests { manifest: manifest.digest.clone(), config });
        }
        Ok(platforms)
    }
}

fn shares_config(first: &[PlatformDigests], second: &[PlatformDigests]) -> bool {
    first.iter().any(|platform| second.iter().any(|other| other.config == platform.config))
}

fn registry_error(image: &Reference, error: Error) -> cli::Error {
    registry_options::registry_error(format!("asking for {image}"), error.code(), error)
}

/// An image ID as a container runtime reports it: `registry.lan/app@sha256:…`, `sha256:…`,
/// `docker-pullable://…`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ImageId {
    pub(crate) digest: Digest,
    /// `None` if the ID has no repository name.
    image: Option<Reference>,
}

impl ImageId {
    pub(crate) fn parse(id: &str) -> Option<Self> {
        let id = id.rsplit("://").next()?;
        let digest = id.rsplit('@').next()?.parse().ok()?;
        Some(Self { digest, image: if id.contains('@') { id.parse().ok() } else { None } })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_image_id_formats_of_all_runtimes() {
        let hash = format!("sha256:{}", "a".repeat(64));
        for (id, has_name) in [
            (hash.clone(), false),
            (format!("registry.lan:5000/shop/api@{hash}"), true),
            (format!("docker-pullable://registry.lan/shop/api@{hash}"), true),
            (format!("docker://{hash}"), false),
        ] {
            let image_id = ImageId::parse(&id).unwrap();
            assert_eq!(
                (image_id.digest.to_string(), image_id.image.is_some()),
                (hash.clone(), has_name),
                "{id}"
            );
        }

        assert!(ImageId::parse("").is_none());
    }

    /// Uses image IDs recorded from a real kubelet (tests/slow-oracles/image-id).
    #[test]
    fn parses_kubelet_ids_of_an_index_a_manifest_a_config_and_a_twin() {
        let recorded_ids = include_str!("../../../../tests/fixtures/image-ids.json");
        let recorded_ids: serde_json::Value = serde_json::from_str(recorded_ids).unwrap();
        for (pod, image, digest) in [
            ("several", "several", "itself"),
            ("single", "single", "manifest"),
            ("imported", "imported", "config"),
            ("twin", "several", "itself"),
        ] {
            let image_id = ImageId::parse(recorded_ids["told"][pod]["imageID"].as_str().unwrap()).unwrap();
            assert_eq!(image_id.digest.as_str(), recorded_ids["images"][image][digest], "{pod}");
            assert_eq!(image_id.image.is_some(), pod != "imported");
        }

        let config = |image: &str| recorded_ids["images"][image]["config"].clone();
        assert_eq!(config("twin"), config("several"), "only the config identifies the twin");
    }
}
