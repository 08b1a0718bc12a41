//! Verifies signatures with the key of a certificate of any X.509 version.

use std::sync::LazyLock;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key};
use rustls::pki_types::SignatureVerificationAlgorithm;
use rustls::{CertificateError, DigitallySignedStruct, Error, PeerMisbehaved};

use super::certificate::Certificate;
use super::explanation::Explanation;

/// The shortest RSA key that ring accepts.
const MIN_RSA_KEY_BITS: usize = 2048;

/// The signature algorithms of the crypto provider.
pub(super) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| ring::default_provider().signature_verification_algorithms);

/// Verifies the peer's signature of a TLS 1.2 handshake.
pub(super) fn verify_tls12(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let signer = parse_signer(certificate)?;
    let scheme = ALGORITHMS.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
    let (_, algorithms) = scheme.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
    if algorithms.iter().any(|algorithm| is_valid(*algorithm, &signer, message, signed.signature())) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// Verifies the peer's signature of a TLS 1.3 handshake.
pub(super) fn verify_tls13(
    message: &[u8],
    certificate: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let signer = parse_signer(certificate)?;
    verify_tls13_signature_with_raw_key(message, &signer.key_info.into(), signed, &ALGORITHMS)
}

pub(super) fn verify_issuer(certificate: &Certificate, issuer: &Certificate) -> Result<(), CertificateError> {
    let algorithms = ALGORITHMS
        .all
        .iter()
        .filter(|algorithm| *algorithm.signature_alg_id() == *certificate.signature_algorithm);
    let mut algorithms = algorithms.peekable();
    if algorithms.peek().is_none() {
        return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: certificate.signature_algorithm.to_vec(),
            supported_algorithms: Vec::new(),
        });
    }
    if algorithms
        .any(|algorithm| is_valid(*algorithm, issuer, certificate.signed_data, certificate.signature))
    {
        Ok(())
    } else {
        Err(CertificateError::BadSignature)
    }
}

/// Whether a certificate has an RSA key whose signatures cannot be verified, as those of old BMCs have.
pub(super) fn has_short_key(der: &[u8]) -> bool {
    Certificate::parse(der)
        .and_then(|certificate| certificate.rsa_key_bits())
        .is_some_and(|bits| bits < MIN_RSA_KEY_BITS)
}

fn parse_signer(der: &[u8]) -> Result<Certificate<'_>, Error> {
    let certificate = Certificate::parse(der).ok_or(CertificateError::BadEncoding)?;
    match certificate.rsa_key_bits() {
        Some(bits) if bits < MIN_RSA_KEY_BITS => Err(Explanation::weak_key(bits).into()),
        _ => Ok(certificate),
    }
}

fn is_valid(
    algorithm: &dyn SignatureVerificationAlgorithm,
    signer: &Certificate,
    message: &[u8],
    signature: &[u8],
) -> bool {
    *algorithm.public_key_alg_id() == *signer.key_algorithm
        && algorithm.verify_signature(signer.public_key, message, signature).is_ok()
}
