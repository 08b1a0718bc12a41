//! TLS that trusts only explicitly given certificates.
//!
//! Devices often present a self-signed certificate for a name that clients do not use. A certificate that the
//! user supplied is therefore accepted whatever its contents (pinning); only the holder of its key can
//! present it.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use crate::{Error, Identity, Result, Trust};

/// Builds a TLS configuration for protocols other than HTTP.
///
/// # Errors
/// Fails if there is no certificate to trust, or the client identity is invalid.
pub fn tls_config(trust: &Trust, identity: Option<&Identity>) -> Result<ClientConfig> {
    match trust {
        Trust::Ca(pem) => config_from_pem(pem, identity),
        Trust::System => config_from_certificates(rustls_native_certs::load_native_certs().certs, identity),
        Trust::Insecure => Err(Error::Certificates("a certificate is required".to_owned())),
    }
}

/// Builds a TLS configuration that trusts the certificates in `pem` and those that they signed.
pub(crate) fn config_from_pem(pem: &[u8], identity: Option<&Identity>) -> Result<ClientConfig> {
    config_from_certificates(
        CertificateDer::pem_slice_iter(pem).filter_map(std::result::Result::ok).collect(),
        identity,
    )
}

fn config_from_certificates(
    pinned_certificates: Vec<CertificateDer<'static>>,
    identity: Option<&Identity>,
) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(pinned_certificates.iter().cloned());
    let provider = Arc::new(ring::default_provider());
    let ca_verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider)
        .build()
        .map_err(|_| certificate_error("no certificate in the CA's PEM"))?;
    config_with_verifier(Arc::new(PinningVerifier { ca_verifier, pinned_certificates }), identity)
}

fn certificate_error(text: &str) -> Error {
    Error::Certificates(text.to_owned())
}

/// Builds a TLS configuration with a custom server certificate verifier.
pub(crate) fn config_with_verifier(
    verifier: Arc<dyn ServerCertVerifier>,
    identity: Option<&Identity>,
) -> Result<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| certificate_error(&error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let Some(identity) = identity else { return Ok(builder.with_no_client_auth()) };
    let certificate_chain =
        CertificateDer::pem_slice_iter(&identity.pem).filter_map(std::result::Result::ok).collect();
    let private_key = PrivateKeyDer::from_pem_slice(&identity.pem).ok();
    private_key
        .and_then(|private_key| builder.with_client_auth_cert(certificate_chain, private_key).ok())
        .ok_or_else(|| certificate_error("no certificate with its key in the PEM"))
}

#[derive(Debug)]
struct PinningVerifier {
    ca_verifier: Arc<WebPkiServerVerifier>,
    pinned_certificates: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> std::result::Result<ServerCertVerified, rustls::Error> {
        let verification = self.ca_verifier.verify_server_cert(end_entity, intermediates, name, ocsp, now);
        if verification.is_err() && self.pinned_certificates.contains(end_entity) {
            return Ok(ServerCertVerified::assertion());
        }
        verification
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        end_entity: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        self.ca_verifier.verify_tls12_signature(message, end_entity, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        end_entity: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        self.ca_verifier.verify_tls13_signature(message, end_entity, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.ca_verifier.supported_verify_schemes()
    }
}
