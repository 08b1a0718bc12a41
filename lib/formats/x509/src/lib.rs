//! Parses X.509 certificates for inspection: validity period, names, issuer and key.
//!
//! [`parse_certificates`] returns every [`Certificate`] in a PEM text, and [`kubeconfig_certificates`] finds
//! those in a kubeconfig. This crate makes no trust decisions; those belong to the code that opens a TLS
//! connection.
//!
//! ```
//! # let pem = rcgen::generate_simple_self_signed(vec!["cp1".into()]).unwrap().cert.pem();
//! let certs = x509::parse_certificates(pem.as_bytes())?;
//! assert_eq!(certs[0].dns_names, ["cp1"]);
//! assert!(certs[0].is_signed_by(&certs[0]));
//! # Ok::<(), x509::Error>(())
//! ```

mod certificate;
mod channel_binding;
mod key;
mod kubeconfig;
mod request;

pub use certificate::Certificate;
pub use channel_binding::end_point_hash;
pub use key::public_key;
pub use kubeconfig::{CertificateSource, KubeconfigEntry, kubeconfig_certificates};
pub use request::ServerRequest;

use fault::{Fault, FaultKind};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject};

/// An error from parsing a certificate or private key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The PEM text contains no certificate.
    #[error("no certificate in it")]
    NoCertificate,
    /// A PEM block is malformed.
    #[error("broken PEM: {0}")]
    Pem(String),
    /// A certificate is malformed.
    #[error("broken certificate: {0}")]
    Certificate(String),
    /// The private key is missing, malformed or of an unsupported type.
    #[error("no readable private key")]
    Key,
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// Parses all certificates in a PEM text, in order. Skips other blocks.
///
/// # Errors
/// Fails if there is no certificate or one is malformed.
pub fn parse_certificates(pem: &[u8]) -> Result<Vec<Certificate>, Error> {
    let mut certificates = Vec::new();
    for der in CertificateDer::pem_slice_iter(pem) {
        let der = der.map_err(|error| Error::Pem(describe_pem_error(&error)))?;
        certificates.push(Certificate::from_der(&der)?);
    }
    if certificates.is_empty() { Err(Error::NoCertificate) } else { Ok(certificates) }
}

/// Describes a PEM error. The library's own messages list the bytes of a marker or quote the content.
fn describe_pem_error(error: &pem::Error) -> String {
    match error {
        pem::Error::MissingSectionEnd { .. } => "a block has no end".into(),
        pem::Error::IllegalSectionStart { .. } => "a block begins with an invalid marker".into(),
        pem::Error::Base64Decode(_) => "a block is not base64".into(),
        other => other.to_string(),
    }
}
