//! Certificates that somebody named, and no others.
//!
//! Machines often show a certificate they signed themselves, for a name nobody
//! calls them by. Who has named exactly that one means it, whatever it says:
//! only its key can show it.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use crate::{Error, Identity, Result, Trust};

/// TLS for who speaks it without HTTP.
///
/// # Errors
/// Fails if there is no certificate to believe, or ours cannot be used.
pub fn tls(trust: &Trust, identity: Option<&Identity>) -> Result<ClientConfig> {
    match trust {
        Trust::Ca(pem) => only(pem, identity),
        Trust::System => believing(rustls_native_certs::load_native_certs().certs, identity),
        Trust::Anybody => Err(Error::Certificates("a certificate is required".to_owned())),
    }
}

/// TLS that believes these certificates, and what they signed.
pub(crate) fn only(pem: &[u8], identity: Option<&Identity>) -> Result<ClientConfig> {
    believing(CertificateDer::pem_slice_iter(pem).filter_map(std::result::Result::ok).collect(), identity)
}

fn believing(named: Vec<CertificateDer<'static>>, identity: Option<&Identity>) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(named.iter().cloned());
    let provider = Arc::new(ring::default_provider());
    let authorities = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider)
        .build()
        .map_err(|_| wrong("no certificate in the CA's PEM"))?;
    judged_by(Arc::new(Named { authorities, named }), identity)
}

fn wrong(text: &str) -> Error {
    Error::Certificates(text.to_owned())
}

/// TLS in which this one says whom to believe.
pub(crate) fn judged_by(
    judge: Arc<dyn ServerCertVerifier>,
    identity: Option<&Identity>,
) -> Result<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| wrong(&error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(judge);
    let Some(identity) = identity else { return Ok(builder.with_no_client_auth()) };
    let chain = CertificateDer::pem_slice_iter(&identity.pem).filter_map(std::result::Result::ok).collect();
    let key = PrivateKeyDer::from_pem_slice(&identity.pem).ok();
    key.and_then(|key| builder.with_client_auth_cert(chain, key).ok())
        .ok_or_else(|| wrong("no certificate with its key in the PEM"))
}

#[derive(Debug)]
struct Named {
    authorities: Arc<WebPkiServerVerifier>,
    named: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Named {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> std::result::Result<ServerCertVerified, rustls::Error> {
        let signed = self.authorities.verify_server_cert(shown, between, name, ocsp, now);
        if signed.is_err() && self.named.contains(shown) {
            return Ok(ServerCertVerified::assertion());
        }
        signed
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        self.authorities.verify_tls12_signature(message, shown, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> std::result::Result<HandshakeSignatureValid, rustls::Error> {
        self.authorities.verify_tls13_signature(message, shown, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}
