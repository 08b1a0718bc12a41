//! Where the signatures of an image are kept
//! ([cosign's specification, "Storage"](https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md#storage)).

use std::collections::BTreeMap;
use std::io::Read;

use data_encoding::BASE64;
use fault::{Fault, FaultKind};
use oci::{Descriptor, Digest, Manifest, Reference, VerifyingReader, media_type, to_json};
use registry::{Repository, Result};
use serde_json::json;

use crate::bundle::{self, ANY_BUNDLE, BUNDLE, SIGNED};
use crate::key::{Private, Public};
use crate::payload;

/// The media type of what is signed.
const PAYLOAD: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
/// The type of the manifest as an artifact that refers to the image.
const ARTIFACT: &str = "application/vnd.dev.cosign.artifact.sig.v1+json";
/// The annotation with the signature, base64.
const SIGNATURE: &str = "dev.cosignproject.cosign/signature";
/// What a bundle says of the image.
const PREDICATE: &str = "dev.sigstore.bundle.predicateType";
/// Far above any claim about an image.
const PAYLOAD_BYTES: u64 = 64 << 10;
/// More signatures than anybody looks through.
const SIGNATURES: usize = 1000;
/// How often a manifest is written if somebody else signs at the same time.
const WRITES: usize = 5;

/// The signatures of one image.
pub(crate) struct Signatures<'a> {
    repository: Repository,
    image: &'a Reference,
    digest: &'a Digest,
}

/// What a key's word is worth here; each with the manifest that was looked at last.
#[derive(Debug)]
pub(crate) enum Standing {
    /// The key vouches for the image.
    Signed(Digest),
    /// There are signatures, but none of this key.
    Strange(Digest),
    /// There is none.
    Unsigned,
}

impl<'a> Signatures<'a> {
    pub(crate) fn new(repository: Repository, image: &'a Reference, digest: &'a Digest) -> Self {
        Self { repository, image, digest }
    }

    /// Tells whether a key has signed the image.
    pub(crate) fn judge(&self, key: &Public) -> Result<Standing> {
        let mut standing = Standing::Unsigned;
        if let Some((found, manifest)) = self.read(&tag(self.digest))? {
            if self.is_signed(&manifest, key)? {
                return Ok(Standing::Signed(found.digest));
            }
            standing = Standing::Strange(found.digest);
        }
        // Others keep theirs only as what refers to the image; cosign 3 does.
        match self.referring(key)? {
            Standing::Unsigned => Ok(standing),
            referring => Ok(referring),
        }
    }

    /// The same by what refers to the image alone.
    fn referring(&self, key: &Public) -> Result<Standing> {
        let mut standing = Standing::Unsigned;
        for (digest, manifest) in self.referrers()? {
            if self.is_signed(&manifest, key)? {
                return Ok(Standing::Signed(digest));
            }
            standing = Standing::Strange(digest);
        }
        Ok(standing)
    }

    /// The manifests with signatures that refer to the image.
    fn referrers(&self) -> Result<Vec<(Digest, Manifest)>> {
        // In an index that cosign itself keeps, a bundle is what its config is: empty.
        let may_be =
            |kind: &str| [ARTIFACT, media_type::EMPTY].contains(&kind) || kind.starts_with(ANY_BUNDLE);
        let mut signatures = Vec::new();
        for referrer in self.repository.referrers(self.digest)?.into_iter().take(SIGNATURES) {
            if referrer.artifact_type.as_deref().is_none_or(may_be)
                && let Some((found, manifest)) = self.read(referrer.digest.as_str())?
                && manifest.layers.iter().any(|layer| layer.media_type == PAYLOAD || is_bundle(layer))
                // What a bundle attests otherwise is no signature.
                && manifest.annotations.get(PREDICATE).is_none_or(|predicate| predicate == SIGNED)
            {
                signatures.push((found.digest, manifest));
            }
        }
        Ok(signatures)
    }

    /// Whether a key has signed the image in a bundle.
    fn has_bundle(&self, key: &Public) -> Result<bool> {
        for (_, manifest) in self.referrers()? {
            if manifest.layers.iter().any(is_bundle) && self.is_signed(&manifest, key)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds the key's signature in both forms, unless it is there.
    pub(crate) fn add(&self, key: &Private) -> Result<Standing> {
        let missing = || oci::Error::Unreadable(format!("there is no image {}", self.digest));
        let (image, _) = self.repository.manifest(self.digest.as_str())?.ok_or_else(missing)?;
        if !self.has_bundle(&key.public())? {
            self.write_bundle(&image, key)?;
        }
        let name = format!("{}/{}", self.image.registry, self.image.repository);
        let claim =
            payload::claim(&name, self.digest).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
        let signature = key.sign(&claim).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
        let mut layer = Descriptor::from_content(PAYLOAD, &claim);
        layer.annotations.insert(SIGNATURE.to_owned(), BASE64.encode(&signature));
        self.repository.push_bytes(&layer, &claim)?;
        for _ in 0..WRITES {
            let before = self.read(&tag(self.digest))?;
            let mut layers = Vec::new();
            if let Some((found, manifest)) = &before {
                if self.is_signed(manifest, &key.public())? {
                    if manifest.subject.is_some() {
                        self.list_as_referrer(found)?;
                    }
                    return Ok(Standing::Signed(found.digest.clone()));
                }
                layers.clone_from(&manifest.layers);
            }
            layers.push(layer.clone());
            // The next round looks whether it stayed there.
            self.write(&image, layers, before.map(|(found, _)| found.digest).as_ref())?;
        }
        Err(oci::Error::Unreadable(format!("{} keeps changing: other writers are active", tag(self.digest)))
            .into())
    }

    /// Completes a run that was killed after it had pushed the manifest, and before it updated the index.
    fn list_as_referrer(&self, manifest: &Descriptor) -> Result<()> {
        if self.repository.referrers(self.digest)?.iter().any(|listed| listed.digest == manifest.digest) {
            return Ok(());
        }
        let Some((found, bytes)) = self.repository.manifest(manifest.digest.as_str())? else { return Ok(()) };
        self.repository.push_manifest(&found, &bytes, found.digest.as_str(), None)
    }

    fn write_bundle(&self, image: &Descriptor, key: &Private) -> Result<()> {
        let bundle =
            bundle::sign(key, self.digest).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
        let layer = Descriptor::from_content(BUNDLE, &bundle);
        self.repository.push_bytes(&layer, &bundle)?;
        let config = Descriptor::from_content(media_type::EMPTY, b"{}");
        self.repository.push_bytes(&config, b"{}")?;
        let content = ("dev.sigstore.bundle.content".to_owned(), "dsse-envelope".to_owned());
        let manifest = to_json(&Manifest {
            schema_version: 2,
            media_type: Some(media_type::MANIFEST.to_owned()),
            artifact_type: Some(BUNDLE.to_owned()),
            config,
            layers: vec![layer],
            subject: Some(image.clone()),
            annotations: BTreeMap::from([content, (PREDICATE.to_owned(), SIGNED.to_owned())]),
        })?;
        let described = Descriptor::from_content(media_type::MANIFEST, &manifest);
        self.repository.push_manifest(&described, &manifest, described.digest.as_str(), None)
    }

    fn write(&self, image: &Descriptor, layers: Vec<Descriptor>, before: Option<&Digest>) -> Result<()> {
        let digests: Vec<_> = layers.iter().map(|layer| layer.digest.as_str()).collect();
        // An image that runs nowhere, of what was signed.
        let config = to_json(&json!({
            "architecture": "", "os": "", "created": "0001-01-01T00:00:00Z", "config": {},
            "rootfs": {"type": "layers", "diff_ids": digests},
        }))?;
        let described = Descriptor::from_content(media_type::CONFIG, &config);
        self.repository.push_bytes(&described, &config)?;
        let manifest = to_json(&Manifest {
            schema_version: 2,
            media_type: Some(media_type::MANIFEST.to_owned()),
            artifact_type: Some(ARTIFACT.to_owned()),
            config: described,
            layers,
            subject: Some(image.clone()),
            annotations: BTreeMap::new(),
        })?;
        let described = Descriptor::from_content(media_type::MANIFEST, &manifest);
        self.repository.push_manifest(&described, &manifest, &tag(self.digest), before)
    }

    fn read(&self, version: &str) -> Result<Option<(Descriptor, Manifest)>> {
        let Some((found, bytes)) = self.repository.manifest(version)? else { return Ok(None) };
        Ok(Some((found, Manifest::parse(&bytes)?)))
    }

    /// Whether one of the signatures is the key's, and about this image.
    fn is_signed(&self, manifest: &Manifest, key: &Public) -> Result<bool> {
        for layer in manifest.layers.iter().take(SIGNATURES).filter(|layer| layer.size <= PAYLOAD_BYTES) {
            if layer.media_type != PAYLOAD && !is_bundle(layer) {
                continue;
            }
            let payload = match self.payload(layer) {
                Ok(payload) => payload,
                // Who may push could hide a good signature behind a broken one.
                Err(error) if error.kind() == FaultKind::Invalid => continue,
                Err(error) => return Err(error),
            };
            let signature = layer.annotations.get(SIGNATURE);
            let signature =
                signature.and_then(|text| BASE64.decode(text.as_bytes()).ok()).unwrap_or_default();
            let is_ours = if is_bundle(layer) {
                bundle::verifies(&payload, key, self.digest)
            } else {
                key.verifies(&payload, &signature) && payload::is_about(&payload, self.digest)
            };
            if is_ours {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn payload(&self, layer: &Descriptor) -> Result<Vec<u8>> {
        let mut payload = Vec::new();
        let blob = self.repository.blob(layer, 0)?;
        VerifyingReader::new(blob, layer).read_to_end(&mut payload).map_err(oci::Error::from)?;
        Ok(payload)
    }
}

fn is_bundle(layer: &Descriptor) -> bool {
    layer.media_type.starts_with(ANY_BUNDLE)
}

/// Where the signatures of an image are: `sha256-….sig`.
fn tag(image: &Digest) -> String {
    format!("{}-{}.sig", image.algorithm().name(), image.hex())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_has_a_tag_for_its_signatures() {
        // The example of cosign's specification.
        let hex = "97fc222cee7991b5b061d4d4afdb5f3428fcb0c9054e1690313786befa1e4e36";
        let digest: Digest = format!("sha256:{hex}").parse().unwrap();
        assert_eq!(tag(&digest), format!("sha256-{hex}.sig"));
    }
}
