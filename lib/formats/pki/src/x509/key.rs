//! Private and public keys.

use std::fmt;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use x509_parser::asn1_rs::{Oid, Tag};
use x509_parser::oid_registry::OID_PKCS1_RSAENCRYPTION;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

use crate::x509::encoding::{self, Block, elements, fields, is_context_0, pem_block};
use crate::x509::{Error, Result};

/// An unencrypted private key in PKCS #8, PKCS #1 or SEC 1. `Debug` omits it.
pub struct PrivateKey(PrivateKeyDer<'static>);

impl PrivateKey {
    /// Parses the first private key of a file's content, which may also have certificates.
    ///
    /// # Errors
    /// Fails if there is none, or it needs a password.
    pub fn parse(content: &[u8]) -> Result<Self> {
        let blocks = encoding::blocks(content);
        if let Some(key) = blocks.iter().find_map(Self::from_block) {
            Ok(key)
        } else if let Some(error) = encoding::keystore_error(content, &blocks) {
            Err(error)
        } else if blocks.iter().any(is_encrypted_key)
            || files::text::decode_text_lossy(content).contains("ENCRYPTED")
        {
            Err(Error::EncryptedKey)
        } else {
            Err(Error::NoPrivateKey)
        }
    }

    fn from_block(block: &Block) -> Option<Self> {
        if !block.label.is_empty() && !block.label.ends_with("PRIVATE KEY") {
            return None;
        }
        let (_, der) = elements(&block.der).next()?;
        // rustls goes by the first bytes, and would take PKCS #12, whose version is 3, for a key.
        if !matches!(fields(der).next()?.0.data, [0 | 1]) {
            return None;
        }
        PrivateKeyDer::try_from(der.to_vec()).ok().map(Self)
    }

    /// Returns the key with its format.
    pub fn der(&self) -> &PrivateKeyDer<'static> {
        &self.0
    }

    /// Encodes the key as PEM, in the format that it had.
    pub fn to_pem(&self) -> String {
        let label = match self.0 {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        pem_block(label, self.0.secret_der())
    }

    /// Derives the public key, as a DER-encoded `SubjectPublicKeyInfo` (RFC 5280 §4.1.2.7).
    ///
    /// # Errors
    /// Fails if ring does not support the key's type or size.
    pub fn public_key(&self) -> Result<Vec<u8>> {
        let key = any_supported_type(&self.0).map_err(|_| Error::UnsupportedKey)?;
        Ok(key.public_key().ok_or(Error::UnsupportedKey)?.to_vec())
    }

    /// Whether it is an elliptic curve key in SEC 1.
    pub fn is_sec1(&self) -> bool {
        matches!(self.0, PrivateKeyDer::Sec1(_))
    }

    /// Whether it is in PKCS #8, and of another algorithm than RSA.
    pub fn is_pkcs8_without_rsa(&self) -> bool {
        let PrivateKeyDer::Pkcs8(key) = &self.0 else { return false };
        let algorithm = fields(key.secret_pkcs8_der()).nth(1);
        let identifier = algorithm.and_then(|(algorithm, _)| Oid::from_der(algorithm.data).ok());
        identifier.is_some_and(|(_, identifier)| identifier != OID_PKCS1_RSAENCRYPTION)
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey")
    }
}

/// Returns the public key of the first private key in a file's content, to match it with a certificate.
///
/// # Errors
/// Fails if there is no valid private key of a supported type.
pub fn public_key(content: &[u8]) -> Result<Vec<u8>> {
    PrivateKey::parse(content)?.public_key()
}

/// Whether a file's content has a private key of any kind, or is a key store.
pub fn has_private_key(content: &[u8]) -> bool {
    let blocks = encoding::blocks(content);
    blocks.iter().any(is_private_key) || encoding::keystore_error(content, &blocks).is_some()
}

pub(crate) fn is_private_key(block: &Block) -> bool {
    block.label.contains("PRIVATE KEY") || PrivateKey::from_block(block).is_some() || is_encrypted_key(block)
}

/// Recognizes an `EncryptedPrivateKeyInfo` (RFC 5958 §3).
fn is_encrypted_key(block: &Block) -> bool {
    fields(&block.der).map(|(field, _)| field.tag()).eq([Tag::Sequence, Tag::OctetString])
}

/// A `SubjectPublicKeyInfo` (RFC 5280 §4.1.2.7).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey {
    /// The DER encoding of the whole structure.
    pub der: Vec<u8>,
    /// The content of its `AlgorithmIdentifier`.
    pub algorithm: Vec<u8>,
    /// The key itself.
    pub bits: Vec<u8>,
    /// The length of the modulus; `None` if it is not an RSA key.
    pub rsa_bits: Option<usize>,
}

impl PublicKey {
    /// Parses all public keys of a file's content, at least one. Private keys beside them are left out.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn parse_all(content: &[u8]) -> Result<Vec<Self>> {
        let blocks = encoding::blocks(content);
        let keys: Vec<_> = blocks.iter().filter_map(|block| Self::from_der(&block.der)).collect();
        if !keys.is_empty() {
            Ok(keys)
        } else if blocks.iter().any(is_private_key) {
            Err(Error::OnlyPrivateKey)
        } else {
            Err(Error::NoPublicKey)
        }
    }

    /// Returns the key of a DER certificate, even if other fields are malformed, as the dates of some devices are.
    pub fn from_certificate(der: &[u8]) -> Option<Self> {
        let (_, signed_data) = fields(der).next()?;
        // It follows the optional version, the serial number, the algorithm, the issuer, the dates and the subject.
        let (_, key_info) = fields(signed_data).skip_while(|(_, encoded)| is_context_0(encoded)).nth(5)?;
        Self::from_der(key_info)
    }

    fn from_der(der: &[u8]) -> Option<Self> {
        let Ok(([], key_info)) = SubjectPublicKeyInfo::from_der(der) else { return None };
        let rsa_bits = match key_info.parsed() {
            Ok(x509_parser::public_key::PublicKey::RSA(key)) => Some(key.modulus.trim_prefix(&[0]).len() * 8),
            _ => None,
        };

        Some(Self {
            der: der.to_vec(),
            algorithm: fields(der).next()?.0.data.to_vec(),
            bits: key_info.subject_public_key.data.to_vec(),
            rsa_bits,
        })
    }

    /// Encodes the key as PEM.
    pub fn to_pem(&self) -> String {
        pem_block("PUBLIC KEY", &self.der)
    }
}
