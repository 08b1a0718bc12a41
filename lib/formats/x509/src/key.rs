//! Derives the public key from a private key, to match it with a certificate.

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;

use crate::Error;

/// Returns the public key of the first private key in a PEM text, as a DER-encoded `SubjectPublicKeyInfo`
/// (RFC 5280 section 4.1.2.7).
///
/// # Errors
/// Fails if there is no valid private key of a supported type.
pub fn public_key(pem: &[u8]) -> Result<Vec<u8>, Error> {
    let private_key = PrivateKeyDer::from_pem_slice(pem).map_err(|_| Error::Key)?;
    let private_key = any_supported_type(&private_key).map_err(|_| Error::Key)?;
    Ok(private_key.public_key().ok_or(Error::Key)?.to_vec())
}
