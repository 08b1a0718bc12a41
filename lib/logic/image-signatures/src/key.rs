//! ECDSA P-256 keys in the formats of cosign and openssl.

use data_encoding::{BASE64, HEXLOWER};
use fault::{Fault, FaultKind};
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair, UnparsedPublicKey,
};

use crate::secretbox;

/// DER prefix of every P-256 public key; the curve point follows it (RFC 5480 section 2).
const P256_DER_PREFIX: [u8; 26] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a, 0x86,
    0x48, 0xce, 0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];

/// An error in parsing or using a key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The content has no key of the expected kind.
    #[error(transparent)]
    Format(#[from] pki::x509::Error),
    /// A file of trusted keys is invalid.
    #[error(transparent)]
    Trust(#[from] pki::trusted_keys::Error),
    /// A private key is in SEC 1, which ring does not read for signatures.
    #[error("the key is not in PKCS #8")]
    NotPkcs8,
    /// The key cannot be used.
    #[error("{0}")]
    Unusable(String),
}

impl Fault for KeyError {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Format(error) => error.hint(),
            Self::Trust(error) => error.hint(),
            Self::NotPkcs8 => {
                Some("convert it: openssl pkcs8 -topk8 -nocrypt -in FILE -out key.pem".to_owned())
            }
            Self::Unusable(_) => None,
        }
    }
}

fn unusable(reason: &str) -> KeyError {
    KeyError::Unusable(reason.to_owned())
}

/// An ECDSA P-256 private key that signs image digests.
#[derive(Debug)]
pub struct PrivateKey(EcdsaKeyPair);

/// A verification key: an uncompressed curve point.
#[derive(Debug)]
pub struct PublicKey(Vec<u8>);

/// The public keys of a file, each with the repositories that it may sign.
#[derive(Debug)]
pub struct TrustedKeys(Vec<pki::trusted_keys::TrustedKey>);

impl TrustedKeys {
    /// Parses a file with one or more public keys.
    ///
    /// # Errors
    /// Fails if it is invalid, or has no public key on P-256.
    pub fn parse(content: &[u8]) -> Result<Self, KeyError> {
        let keys = pki::trusted_keys::parse(content)?;
        if keys.iter().all(|trusted| PublicKey::from_der(&trusted.key.der).is_none()) {
            return Err(unusable("not an ECDSA key on P-256"));
        }
        Ok(Self(keys))
    }

    /// Returns the ID of the first usable key.
    pub fn first_id(&self) -> String {
        let first = self.0.iter().find_map(|trusted| PublicKey::from_der(&trusted.key.der));
        first.map_or_default(|key| key.id())
    }

    /// Whether any key may sign a repository.
    pub fn has_key_for(&self, repository: &str) -> bool {
        self.0.iter().any(|trusted| trusted.is_trusted_for(repository))
    }

    /// Returns the keys that may sign a repository; `None` for one that is not on P-256.
    pub(crate) fn for_repository(&self, repository: &str) -> Vec<Option<PublicKey>> {
        let keys = self.0.iter().filter(|trusted| trusted.is_trusted_for(repository));
        keys.map(|trusted| PublicKey::from_der(&trusted.key.der)).collect()
    }
}

impl PrivateKey {
    /// Parses a key. `password` is used only if the key is encrypted.
    ///
    /// # Errors
    /// Fails if it is not a private key on P-256, or the password is wrong.
    pub fn parse(content: &[u8], password: &str) -> Result<Self, KeyError> {
        let is_of_cosign =
            |label: &str| ["ENCRYPTED SIGSTORE PRIVATE KEY", "ENCRYPTED COSIGN PRIVATE KEY"].contains(&label);
        let der = if let Some(block) =
            pki::x509::blocks(content).iter().find(|block| is_of_cosign(&block.label))
        {
            let decrypted_der = secretbox::decrypt(&block.der, password).map_err(KeyError::Unusable)?;
            decrypted_der
                .ok_or_else(|| unusable("wrong password; it comes from $COSIGN_PASSWORD or --password"))?
        } else if !pki::x509::has_private_key(content) && pki::x509::PublicKey::parse_all(content).is_ok() {
            return Err(unusable("this is a public key: signing needs the private one"));
        } else {
            let key = pki::x509::PrivateKey::parse(content)?;
            if key.is_sec1() {
                return Err(KeyError::NotPkcs8);
            }
            key.der().secret_der().to_vec()
        };
        let key_pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &der, &SystemRandom::new());
        key_pair.map(Self).map_err(|_| unusable("not an ECDSA key on P-256"))
    }

    /// Signs a message. The signature is DER-encoded (RFC 3279 section 2.2.3).
    pub(crate) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, KeyError> {
        let signature = self.0.sign(&SystemRandom::new(), message);
        signature
            .map(|signature| signature.as_ref().to_vec())
            .map_err(|_| unusable("the system provides no random numbers"))
    }

    /// Returns the key that verifies this key's signatures.
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.public_key().as_ref().to_vec())
    }
}

impl PublicKey {
    fn from_der(der: &[u8]) -> Option<Self> {
        let point = der.strip_prefix(&P256_DER_PREFIX)?;
        if point.len() == 65 { Some(Self(point.to_vec())) } else { None }
    }

    /// Returns the SHA-256 of the key's DER encoding, in hex.
    pub fn id(&self) -> String {
        HEXLOWER.encode(digest(&SHA256, &[&P256_DER_PREFIX[..], &self.0].concat()).as_ref())
    }

    /// Returns the same hash as `id` in base64, which is how cosign 3 identifies a key in a bundle.
    pub(crate) fn hint(&self) -> String {
        BASE64.encode(digest(&SHA256, &[&P256_DER_PREFIX[..], &self.0].concat()).as_ref())
    }

    pub(crate) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &self.0).verify(message, signature).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test-only key, generated by `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`.
    const OPENSSL_KEY: &[u8] = include_bytes!("../tests/keys/openssl.key");
    const OPENSSL_PUBLIC: &[u8] = include_bytes!("../tests/keys/openssl.pub");
    /// Generated by cosign's own packages, with the password `s3cret`.
    const COSIGN_KEY: &[u8] = include_bytes!("../tests/keys/cosign.key");
    const COSIGN_PUBLIC: &[u8] = include_bytes!("../tests/keys/cosign.pub");

    fn parse_public(content: &[u8]) -> PublicKey {
        TrustedKeys::parse(content).unwrap().for_repository("r.lan/a").remove(0).unwrap()
    }

    #[test]
    fn public_key_verifies_signatures_of_its_private_key() {
        for (key, public_key) in [(OPENSSL_KEY, OPENSSL_PUBLIC), (COSIGN_KEY, COSIGN_PUBLIC)] {
            let key = PrivateKey::parse(key, "s3cret").unwrap();
            let public_key = parse_public(public_key);
            assert_eq!(key.public().id(), public_key.id());
            let signature = key.sign(b"text").unwrap();
            assert!(public_key.verifies(b"text", &signature));
            assert!(!public_key.verifies(b"texts", &signature));
        }
    }

    #[test]
    fn key_errors_name_the_cause() {
        let parse_error =
            |key: &[u8], password: &str| PrivateKey::parse(key, password).unwrap_err().to_string();
        assert!(parse_error(COSIGN_KEY, "S3cret").contains("wrong password"));
        assert!(parse_error(OPENSSL_PUBLIC, "").contains("public key"));
        assert!(parse_error(b"", "").contains("no private key"));
        assert!(TrustedKeys::parse(OPENSSL_KEY).unwrap_err().hint().unwrap().contains("-pubout"));
        assert!(TrustedKeys::parse(b"-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----").is_err());
    }
}
