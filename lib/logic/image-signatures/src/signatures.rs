//! Reads and writes the signatures of an image in a registry
//! ([cosign's specification, "Storage"](https://github.com/sigstore/cosign/blob/main/specs/SIGNATURE_SPEC.md#storage)).

use std::collections::BTreeMap;
use std::io::Read;
use std::time::SystemTime;

use data_encoding::BASE64;
use fault::{Fault, FaultKind};
use oci::{Descriptor, Digest, Manifest, Reference, VerifyingReader, media_type, to_json};
use registry::{Repository, Result};
use serde_json::json;

use crate::bundle::{self, BUNDLE_MEDIA_TYPE, BUNDLE_MEDIA_TYPE_PREFIX, SIGN_PREDICATE_TYPE};
use crate::key::{PrivateKey, PublicKey, TrustedKeys};
use crate::payload;

const PAYLOAD_MEDIA_TYPE: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
/// Artifact type of a signature manifest that refers to the image.
const SIGNATURE_ARTIFACT_TYPE: &str = "application/vnd.dev.cosign.artifact.sig.v1+json";
/// Layer annotation that holds the signature in base64.
const SIGNATURE_ANNOTATION: &str = "dev.cosignproject.cosign/signature";
/// Manifest annotation that holds the predicate type of a bundle.
const PREDICATE_ANNOTATION: &str = "dev.sigstore.bundle.predicateType";
/// Manifest annotation that holds the time of signing.
const CREATED_ANNOTATION: &str = "org.opencontainers.image.created";
/// Size limit of a signed payload. Larger layers are ignored.
const MAX_PAYLOAD_BYTES: u64 = 64 << 10;
/// Limit for the referrers of an image, and for the layers of a manifest, that are examined.
const MAX_SIGNATURES: usize = 1000;
/// Number of attempts to write the signature manifest while other clients sign concurrently.
const MAX_WRITE_ATTEMPTS: usize = 5;

/// The signatures of one image.
#[derive(Debug)]
pub struct Signatures<'a> {
    repository: Repository,
    image: &'a Reference,
    digest: &'a Digest,
}

/// The result of verification, with the digest of the last signature manifest examined.
#[derive(Debug)]
pub enum SignatureStatus {
    /// The key has signed the image.
    Signed(Digest),
    /// The image has signatures, but none by this key.
    OtherKeysOnly(Digest),
    /// The image has no signatures.
    Unsigned,
}

impl<'a> Signatures<'a> {
    /// Selects the image with this digest in the repository that `image` names.
    pub fn new(repository: Repository, image: &'a Reference, digest: &'a Digest) -> Self {
        Self { repository, image, digest }
    }

    /// Checks whether a key that is trusted for the image's repository has signed it. Also returns that key.
    ///
    /// # Errors
    /// Fails if the registry does not respond.
    pub fn verify_trusted(&self, keys: &TrustedKeys) -> Result<(SignatureStatus, Option<PublicKey>)> {
        let name = format!("{}/{}", self.image.registry, self.image.repository);
        let keys = keys.for_repository(&name);
        if keys.is_empty() {
            self.repository.warn(&format!("no key is trusted for {name}"));
        }

        let mut status = SignatureStatus::Unsigned;
        for key in keys {
            let Some(key) = key else {
                self.repository.warn("a trusted key is not an ECDSA key on P-256, and is not used");
                continue;
            };
            status = self.verify(&key)?;
            if matches!(status, SignatureStatus::Signed(_)) {
                return Ok((status, Some(key)));
            }
        }

        Ok((status, None))
    }

    /// Checks whether `key` has signed the image, under the `.sig` tag or in a referrer.
    fn verify(&self, key: &PublicKey) -> Result<SignatureStatus> {
        let mut status = SignatureStatus::Unsigned;
        if let Some((descriptor, manifest)) = self.read_manifest(&signature_tag(self.digest))? {
            if self.is_signed(&manifest, key)? {
                return Ok(SignatureStatus::Signed(descriptor.digest));
            }
            status = SignatureStatus::OtherKeysOnly(descriptor.digest);
        }

        // Other tools, such as cosign 3, store signatures only as referrers.
        match self.verify_referrers(key)? {
            SignatureStatus::Unsigned => Ok(status),
            referrer_status => Ok(referrer_status),
        }
    }

    /// Checks whether `key` has signed the image in one of its referrers.
    fn verify_referrers(&self, key: &PublicKey) -> Result<SignatureStatus> {
        let mut status = SignatureStatus::Unsigned;
        for (digest, manifest) in self.referrers()? {
            if self.is_signed(&manifest, key)? {
                return Ok(SignatureStatus::Signed(digest));
            }
            status = SignatureStatus::OtherKeysOnly(digest);
        }
        Ok(status)
    }

    /// Returns the signature manifests that refer to the image.
    fn referrers(&self) -> Result<Vec<(Digest, Manifest)>> {
        // In a referrers index written by cosign, a bundle has the artifact type of its config: the empty
        // type.
        let may_be_signature = |kind: &str| {
            [SIGNATURE_ARTIFACT_TYPE, media_type::EMPTY].contains(&kind)
                || kind.starts_with(BUNDLE_MEDIA_TYPE_PREFIX)
        };
        let mut signatures = Vec::new();
        for referrer in self.repository.referrers(self.digest)?.into_iter().take(MAX_SIGNATURES) {
            if referrer.artifact_type.as_deref().is_none_or(may_be_signature)
                && let Some((descriptor, manifest)) = self.read_manifest(referrer.digest.as_str())?
                && manifest.layers.iter().any(|layer| layer.media_type == PAYLOAD_MEDIA_TYPE || is_bundle(layer))
                // A bundle with another predicate type is an attestation, not a signature.
                && manifest.annotations.get(PREDICATE_ANNOTATION).is_none_or(|predicate| predicate == SIGN_PREDICATE_TYPE)
            {
                signatures.push((descriptor.digest, manifest));
            }
        }

        Ok(signatures)
    }

    fn has_bundle(&self, key: &PublicKey) -> Result<bool> {
        for (_, manifest) in self.referrers()? {
            if manifest.layers.iter().any(is_bundle) && self.is_signed(&manifest, key)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds a signature by `key` in both formats, skipping a format that already has one.
    ///
    /// # Errors
    /// Fails if there is no such image, or the registry rejects the signature.
    pub fn add(&self, key: &PrivateKey) -> Result<SignatureStatus> {
        let not_found = || oci::Error::Unreadable(format!("there is no image {}", self.digest));
        let mut manifest = self.repository.manifest(self.digest.as_str());
        if manifest.as_ref().is_err_and(registry::Error::is_withheld) {
            // This registry withholds the manifests of unsigned images, but a referrer needs the manifest's size.
            // So sign under the tag first, which needs no size, and request the manifest again.
            let status = self.add_to_tag(None, key)?;
            manifest = self.repository.manifest(self.digest.as_str());
            if manifest.as_ref().is_err_and(registry::Error::is_withheld) {
                self.repository.warn("the registry withholds the image, so it gets no bundle for cosign 3");
                return Ok(status);
            }
        }

        self.add_to(&manifest?.ok_or_else(not_found)?.0, key)
    }

    /// Like [`Signatures::add`], for an image whose descriptor is known. If the registry's rules allow only one
    /// format, a warning names the other.
    ///
    /// # Errors
    /// Fails if the registry does not respond, or rejects both formats.
    pub fn add_to(&self, image: &Descriptor, key: &PrivateKey) -> Result<SignatureStatus> {
        let image = Descriptor::new(&image.media_type, image.digest.clone(), image.size);
        let bundle = if self.has_bundle(&key.public())? { Ok(()) } else { self.write_bundle(&image, key) };
        let rejected_bundle = match bundle {
            Err(error) if !error.is_rejected() => return Err(error),
            bundle => bundle.err(),
        };
        // Go on only if exactly one format was rejected. That is tolerated if the other one verifies.
        let (format, error) = match (self.add_to_tag(Some(&image), key), rejected_bundle) {
            (Ok(_), Some(error)) => ("the bundle for cosign 3", error),
            (Err(error), None) if error.is_rejected() => ("the signature for cosign 2", error),
            (result, _) => return result,
        };
        let status @ SignatureStatus::Signed(_) = self.verify(&key.public())? else { return Err(error) };
        self.repository
            .warn(&format!("the image is signed, but the registry has rejected {format}: {error}"));
        Ok(status)
    }

    /// Returns the time at which the first signature was added, in RFC 3339. It is not itself signed.
    ///
    /// # Errors
    /// Fails if the registry does not respond.
    pub fn signed_at(&self) -> Result<Option<String>> {
        let found = self.repository.manifest(&signature_tag(self.digest))?;
        Ok(found.and_then(|(_, bytes)| Manifest::parse(&bytes).ok()?.annotations.remove(CREATED_ANNOTATION)))
    }

    /// Adds a signature to the manifest under the `.sig` tag, unless `key` has one there. With `image`, that manifest
    /// also becomes a referrer of the image.
    fn add_to_tag(&self, image: Option<&Descriptor>, key: &PrivateKey) -> Result<SignatureStatus> {
        let name = format!("{}/{}", self.image.registry, self.image.repository);
        let claim =
            payload::claim(&name, self.digest).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
        let signature = key.sign(&claim).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
        let mut layer = Descriptor::from_content(PAYLOAD_MEDIA_TYPE, &claim);
        layer.annotations.insert(SIGNATURE_ANNOTATION.to_owned(), BASE64.encode(&signature));
        self.repository.push_bytes(&layer, &claim)?;

        for _ in 0..MAX_WRITE_ATTEMPTS {
            let previous_manifest = self.read_manifest(&signature_tag(self.digest))?;
            let mut layers = Vec::new();

            // The first signature dates the build. A later one, as for a new key, must not make it the newest.
            let mut signed_at = values::time::format_millis(SystemTime::now()).to_string();
            if let Some((descriptor, manifest)) = &previous_manifest {
                if self.is_signed(manifest, &key.public())? {
                    if manifest.subject.is_some() {
                        self.list_as_referrer(descriptor)?;
                    }
                    return Ok(SignatureStatus::Signed(descriptor.digest.clone()));
                }
                layers.clone_from(&manifest.layers);
                if let Some(first_signed_at) = manifest.annotations.get(CREATED_ANNOTATION) {
                    signed_at.clone_from(first_signed_at);
                }
            }

            layers.push(layer.clone());
            // The next iteration checks that no concurrent writer has overwritten this write.
            self.write_signature_manifest(
                image,
                layers,
                signed_at,
                previous_manifest.map(|(descriptor, _)| descriptor.digest).as_ref(),
            )?;
        }

        Err(oci::Error::Unreadable(format!(
            "{} keeps changing: other writers are active",
            signature_tag(self.digest)
        ))
        .into())
    }

    /// Completes a run that was killed after it had pushed the manifest, and before it updated the index.
    fn list_as_referrer(&self, manifest: &Descriptor) -> Result<()> {
        if self.repository.referrers(self.digest)?.iter().any(|listed| listed.digest == manifest.digest) {
            return Ok(());
        }
        let Some((descriptor, manifest_bytes)) = self.repository.manifest(manifest.digest.as_str())? else {
            return Ok(());
        };
        self.repository.push_manifest(&descriptor, &manifest_bytes, descriptor.digest.as_str(), None)
    }

    fn write_bundle(&self, image: &Descriptor, key: &PrivateKey) -> Result<()> {
        let bundle =
            bundle::sign(key, self.digest).map_err(|error| oci::Error::Unreadable(error.to_string()))?;
        let layer = Descriptor::from_content(BUNDLE_MEDIA_TYPE, &bundle);
        self.repository.push_bytes(&layer, &bundle)?;

        let config = Descriptor::from_content(media_type::EMPTY, b"{}");
        self.repository.push_bytes(&config, b"{}")?;
        let content_annotation = ("dev.sigstore.bundle.content".to_owned(), "dsse-envelope".to_owned());
        let manifest = to_json(&Manifest {
            schema_version: 2,
            media_type: Some(media_type::MANIFEST.to_owned()),
            artifact_type: Some(BUNDLE_MEDIA_TYPE.to_owned()),
            config,
            layers: vec![layer],
            subject: Some(image.clone()),
            annotations: BTreeMap::from([
                content_annotation,
                (PREDICATE_ANNOTATION.to_owned(), SIGN_PREDICATE_TYPE.to_owned()),
            ]),
        })?;
        let descriptor = Descriptor::from_content(media_type::MANIFEST, &manifest);
        self.repository.push_manifest(&descriptor, &manifest, descriptor.digest.as_str(), None)
    }

    fn write_signature_manifest(
        &self,
        image: Option<&Descriptor>,
        layers: Vec<Descriptor>,
        signed_at: String,
        previous_digest: Option<&Digest>,
    ) -> Result<()> {
        let digests: Vec<_> = layers.iter().map(|layer| layer.digest.as_str()).collect();
        // The config of a non-runnable image whose layers are the signed payloads.
        let config = to_json(&json!({
            "architecture": "", "os": "", "created": "0001-01-01T00:00:00Z", "config": {},
            "rootfs": {"type": "layers", "diff_ids": digests},
        }))?;
        let config_descriptor = Descriptor::from_content(media_type::CONFIG, &config);
        self.repository.push_bytes(&config_descriptor, &config)?;

        let manifest = to_json(&Manifest {
            schema_version: 2,
            media_type: Some(media_type::MANIFEST.to_owned()),
            artifact_type: Some(SIGNATURE_ARTIFACT_TYPE.to_owned()),
            config: config_descriptor,
            layers,
            subject: image.cloned(),
            annotations: BTreeMap::from([(CREATED_ANNOTATION.to_owned(), signed_at)]),
        })?;

        let manifest_descriptor = Descriptor::from_content(media_type::MANIFEST, &manifest);
        self.repository.push_manifest(
            &manifest_descriptor,
            &manifest,
            &signature_tag(self.digest),
            previous_digest,
        )
    }

    fn read_manifest(&self, tag_or_digest: &str) -> Result<Option<(Descriptor, Manifest)>> {
        let Some((descriptor, bytes)) = self.repository.manifest(tag_or_digest)? else { return Ok(None) };
        Ok(Some((descriptor, Manifest::parse(&bytes)?)))
    }

    /// Returns whether the manifest holds a valid signature of this image by `key`.
    fn is_signed(&self, manifest: &Manifest, key: &PublicKey) -> Result<bool> {
        for layer in
            manifest.layers.iter().take(MAX_SIGNATURES).filter(|layer| layer.size <= MAX_PAYLOAD_BYTES)
        {
            if layer.media_type != PAYLOAD_MEDIA_TYPE && !is_bundle(layer) {
                continue;
            }

            let payload = match self.read_payload(layer) {
                Ok(payload) => payload,
                // Skip a broken layer, or any client with push access could use one to hide a valid
                // signature.
                Err(error) if error.kind() == FaultKind::Invalid => continue,
                Err(error) => return Err(error),
            };

            let signature = layer.annotations.get(SIGNATURE_ANNOTATION);
            let signature =
                signature.and_then(|text| BASE64.decode(text.as_bytes()).ok()).unwrap_or_default();
            let is_valid = if is_bundle(layer) {
                bundle::verifies(&payload, key, self.digest)
            } else {
                key.verifies(&payload, &signature) && payload::is_for_image(&payload, self.digest)
            };
            if is_valid {
                return Ok(true);
            }
        }

        Ok(false)
    }

    fn read_payload(&self, layer: &Descriptor) -> Result<Vec<u8>> {
        let mut payload = Vec::new();
        let blob = self.repository.blob(layer, 0)?;
        VerifyingReader::new(blob, layer).read_to_end(&mut payload).map_err(oci::Error::from)?;
        Ok(payload)
    }
}

fn is_bundle(layer: &Descriptor) -> bool {
    layer.media_type.starts_with(BUNDLE_MEDIA_TYPE_PREFIX)
}

/// Returns the tag that holds an image's signatures: `sha256-….sig`.
fn signature_tag(image: &Digest) -> String {
    format!("{}-{}.sig", image.algorithm().name(), image.hex())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derives_the_signature_tag_from_the_digest() {
        // The example of cosign's specification.
        let hex = "97fc222cee7991b5b061d4d4afdb5f3428fcb0c9054e1690313786befa1e4e36";
        let digest: Digest = format!("sha256:{hex}").parse().unwrap();
        assert_eq!(signature_tag(&digest), format!("sha256-{hex}.sig"));
    }
}
