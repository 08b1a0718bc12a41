//! ECDSA P-256 keys in the PEM formats of cosign and openssl.

use data_encoding::{BASE64, HEXLOWER};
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
#[derive(Debug)]
pub struct KeyError(String);

impl std::fmt::Display for KeyError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for KeyError {}

/// An ECDSA P-256 private key that signs image digests.
#[derive(Debug)]
pub struct PrivateKey(EcdsaKeyPair);

/// A verification key: an uncompressed curve point.
#[derive(Debug)]
pub struct PublicKey(Vec<u8>);

impl PrivateKey {
    /// Parses a PEM key. `password` is used only if the key is encrypted.
    ///
    /// # Errors
    /// Fails if it is not a private key on P-256, or the password is wrong.
    pub fn parse(pem: &str, password: &str) -> Result<Self, KeyError> {
        let (label, der) = first_key_block(pem).ok_or_else(|| KeyError("no PEM key".to_owned()))?;
        let der = match label {
            "PRIVATE KEY" => der,
            "ENCRYPTED SIGSTORE PRIVATE KEY" | "ENCRYPTED COSIGN PRIVATE KEY" => {
                let decrypted_der = secretbox::decrypt(&der, password).map_err(KeyError)?;
                let reason = "wrong password; it comes from $COSIGN_PASSWORD or --password";
                decrypted_der.ok_or_else(|| KeyError(reason.to_owned()))?
            }
            "PUBLIC KEY" => {
                return Err(KeyError("this is a public key: signing needs the private one".to_owned()));
            }
            other => {
                let hint = "convert it with `openssl pkcs8 -topk8 -nocrypt`";
                return Err(KeyError(format!("`{other}` is not known here; {hint}")));
            }
        };
        let key_pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &der, &SystemRandom::new());
        key_pair.map(Self).map_err(|_| KeyError("not an ECDSA key on P-256".to_owned()))
    }

    /// Signs a message. The signature is DER-encoded (RFC 3279 section 2.2.3).
    pub(crate) fn sign(&self, message: &[u8]) -> Result<Vec<u8>, KeyError> {
        let signature = self.0.sign(&SystemRandom::new(), message);
        signature
            .map(|signature| signature.as_ref().to_vec())
            .map_err(|_| KeyError("the system provides no random numbers".to_owned()))
    }

    /// Returns the key that verifies this key's signatures.
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.public_key().as_ref().to_vec())
    }
}

impl PublicKey {
    /// Parses a PEM public key.
    ///
    /// # Errors
    /// Fails if it is not a public key on P-256.
    pub fn parse(pem: &str) -> Result<Self, KeyError> {
        let (label, der) = first_key_block(pem).ok_or_else(|| KeyError("no PEM key".to_owned()))?;
        match (label, der.strip_prefix(&P256_DER_PREFIX)) {
            ("PUBLIC KEY", Some(point)) if point.len() == 65 => Ok(Self(point.to_vec())),
            ("PUBLIC KEY", _) => Err(KeyError("not an ECDSA key on P-256".to_owned())),
            _ => Err(KeyError(
                "not a public key: extract it from the private key with `openssl pkey -pubout`".to_owned(),
            )),
        }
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

/// Returns the label and DER content of the first PEM block (RFC 7468) that holds a key. openssl writes a
/// block of curve parameters before it.
fn first_key_block(pem: &str) -> Option<(&str, Vec<u8>)> {
    let mut unparsed_pem = pem;
    loop {
        let (label, after) = unparsed_pem.split_once("-----BEGIN ")?.1.split_once("-----")?;
        let (body, after) = after.split_once("-----END ")?;
        unparsed_pem = after;
        if label.ends_with("KEY") {
            let base64_body: String = body.split_whitespace().collect();
            return BASE64.decode(base64_body.as_bytes()).ok().map(|der| (label, der));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Test-only key, generated by `openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256`.
    const OPENSSL_KEY: &str = include_str!("../tests/keys/openssl.key");
    const OPENSSL_PUBLIC: &str = include_str!("../tests/keys/openssl.pub");
    /// Generated by cosign's own packages, with the password `s3cret`.
    const COSIGN_KEY: &str = include_str!("../tests/keys/cosign.key");
    const COSIGN_PUBLIC: &str = include_str!("../tests/keys/cosign.pub");

    #[test]
    fn public_key_verifies_signatures_of_its_private_key() {
        for (key, public_key) in [(OPENSSL_KEY, OPENSSL_PUBLIC), (COSIGN_KEY, COSIGN_PUBLIC)] {
            let (key, public_key) =
                (PrivateKey::parse(key, "s3cret").unwrap(), PublicKey::parse(public_key).unwrap());
            assert_eq!(key.public().id(), public_key.id());
            let signature = key.sign(b"text").unwrap();
            assert!(public_key.verifies(b"text", &signature));
            assert!(!public_key.verifies(b"texts", &signature));
        }
    }

    #[test]
    fn key_errors_name_the_cause() {
        let parse_error =
            |pem: &str, password: &str| PrivateKey::parse(pem, password).map(|_| ()).unwrap_err().to_string();
        assert!(parse_error(COSIGN_KEY, "S3cret").contains("wrong password"));
        assert!(parse_error(OPENSSL_PUBLIC, "").contains("public key"));
        assert!(parse_error("", "").contains("no PEM key"));
        assert!(parse_error(&OPENSSL_KEY.replace("PRIVATE", "EC PRIVATE"), "").contains("openssl pkcs8"));
        assert!(PublicKey::parse(OPENSSL_KEY).map(|_| ()).unwrap_err().to_string().contains("-pubout"));
        assert!(PublicKey::parse("-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----").is_err());
    }
}
