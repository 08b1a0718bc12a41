//! Verifies signatures with the key of a certificate of any X.509 version.

use std::sync::LazyLock;

use pki::x509::{Certificate, PublicKey};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::SignatureVerificationAlgorithm;
use rustls::{CertificateError, DigitallySignedStruct, Error, PeerMisbehaved};

use super::explanation::Explanation;

/// The shortest RSA key that ring accepts.
const MIN_RSA_KEY_BITS: usize = 2048;

/// The signature algorithms of the crypto provider.
pub(super) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| super::crypto_provider().signature_verification_algorithms);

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
    verify_tls13_signature_with_raw_key(message, &signer.der.into(), signed, &ALGORITHMS)
}

pub(super) fn verify_issuer(certificate: &Certificate, issuer: &Certificate) -> Result<(), CertificateError> {
    let (signature, key) = certificate
        .signature()
        .zip(PublicKey::from_certificate(&issuer.der))
        .ok_or(CertificateError::BadEncoding)?;
    let algorithms =
        ALGORITHMS.all.iter().filter(|algorithm| *algorithm.signature_alg_id() == *signature.algorithm);
    let mut algorithms = algorithms.peekable();

    if algorithms.peek().is_none() {
        return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: signature.algorithm.to_vec(),
            supported_algorithms: Vec::new(),
        });
    }
    if algorithms.any(|algorithm| is_valid(*algorithm, &key, signature.signed_data, signature.value)) {
        Ok(())
    } else {
        Err(CertificateError::BadSignature)
    }
}

/// Whether a certificate has an RSA key whose signatures cannot be verified, as those of old BMCs have.
pub(super) fn has_short_key(der: &[u8]) -> bool {
    PublicKey::from_certificate(der).and_then(|key| key.rsa_bits).is_some_and(|bits| bits < MIN_RSA_KEY_BITS)
}

fn parse_signer(der: &[u8]) -> Result<PublicKey, Error> {
    let key = PublicKey::from_certificate(der).ok_or(CertificateError::BadEncoding)?;
    match key.rsa_bits {
        Some(bits) if bits < MIN_RSA_KEY_BITS => Err(Explanation::weak_key(bits).into()),
        _ => Ok(key),
    }
}

fn is_valid(
    algorithm: &dyn SignatureVerificationAlgorithm,
    signer: &PublicKey,
    message: &[u8],
    signature: &[u8],
) -> bool {
    *algorithm.public_key_alg_id() == *signer.algorithm
        && algorithm.verify_signature(&signer.bits, message, signature).is_ok()
}
