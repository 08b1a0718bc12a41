//! The certificate and private key with which a client or server authenticates itself.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use pki::x509::{Bundle, Certificate, Chain, PrivateKey};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::Result;

/// A certificate, with its chain, and its private key.
#[derive(Clone)]
pub struct Identity(Source);

#[derive(Clone)]
enum Source {
    Encoded { certificates: Vec<u8>, key: Vec<u8> },
    Loaded(Arc<CertifiedKey>),
}

impl Identity {
    /// Creates an identity from a certificate and its key, which are validated when they are used.
    pub fn from_pem(certificate: &[u8], key: &[u8]) -> Self {
        Self(Source::Encoded { certificates: certificate.to_vec(), key: key.to_vec() })
    }

    /// Reads an identity from a certificate file and a key file, which may be the same file.
    ///
    /// # Errors
    /// Fails if a file cannot be read, lacks the certificate or an unencrypted key, or the two do not match.
    pub fn from_files(certificate: &Path, key: &Path) -> Result<Self> {
        let certificates = Bundle::read(certificate)?.certificates;
        let key = pki::x509::read_file(key, PrivateKey::parse)?;
        let chain = Chain::for_key(certificates, &key).map_err(|error| error.in_file(certificate))?;
        Ok(Self::from_pem(chain.with_unrelated().to_pem().as_bytes(), key.to_pem().as_bytes()))
    }

    /// Returns the certificates and the key as one PEM text, for libraries that do not use rustls. The key of a
    /// [`CertifiedKey`] cannot be exported, and is missing.
    pub fn into_pem(self) -> Vec<u8> {
        match self.0 {
            Source::Encoded { certificates, key } => [certificates, key].join(&b'\n'),
            Source::Loaded(loaded) => {
                let certificates = loaded.cert.iter().filter_map(|der| Certificate::from_der(der).ok());
                certificates.flat_map(|certificate| certificate.to_pem().into_bytes()).collect()
            }
        }
    }

    pub(super) fn resolver(&self) -> Result<Arc<SingleCertAndKey>> {
        Ok(Arc::new(match &self.0 {
            Source::Encoded { certificates, key } => load(certificates, key)?.into(),
            Source::Loaded(loaded) => Arc::clone(loaded).into(),
        }))
    }
}

/// Adopts an identity that another library has loaded.
impl From<Arc<CertifiedKey>> for Identity {
    fn from(loaded: Arc<CertifiedKey>) -> Self {
        Self(Source::Loaded(loaded))
    }
}

/// Loads the key, and puts its certificate first in the chain. The check of the pair in rustls cannot read X.509
/// version 1.
fn load(certificates: &[u8], key: &[u8]) -> Result<CertifiedKey> {
    let certificates = Bundle::parse(certificates)?.certificates;
    let key = PrivateKey::parse(key)?;
    let signing_key = any_supported_type(key.der()).map_err(|_| pki::x509::Error::UnsupportedKey)?;
    let chain = Chain::for_key(certificates, &key)?.with_unrelated();
    let chain = chain.certificates().iter().map(|certificate| certificate.der.clone().into());
    Ok(CertifiedKey::new(chain.collect(), signing_key))
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Identity")
    }
}
