//! The server configuration and its verifier of client certificates.

use std::sync::Arc;

use pki::x509::Certificate;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, ServerConfig, SignatureScheme};

use super::authorities::{Authorities, check_validity};
use super::explanation::Explanation;
use super::{Identity, signature};
use crate::Error;

/// Builds the configuration of a TLS 1.2 and 1.3 server. With `client_ca`, the content of a CA file, a client
/// needs a valid certificate that is in the file or is signed by one in it.
///
/// # Errors
/// Fails if the identity is invalid, or `client_ca` has no certificate.
pub fn server_config(identity: &Identity, client_ca: Option<&[u8]>) -> crate::Result<ServerConfig> {
    let provider = Arc::new(super::crypto_provider());
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| Error::invalid(error.to_string()))?;
    let builder = match client_ca {
        None => builder.with_no_client_auth(),
        Some(content) => {
            let authorities = Authorities::parse(content)?;
            let webpki =
                WebPkiClientVerifier::builder_with_provider(Arc::clone(&authorities.roots), provider)
                    .build()
                    .map_err(|_| Error::invalid("no usable certificate in the CA file"))?;
            builder.with_client_cert_verifier(Arc::new(Verifier { authorities, webpki }))
        }
    };
    Ok(builder.with_cert_resolver(identity.resolver()?))
}

#[derive(Debug)]
struct Verifier {
    authorities: Authorities,
    webpki: Arc<dyn ClientCertVerifier>,
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let leaf = Certificate::from_der(end_entity).map_err(|_| CertificateError::BadEncoding)?;
        if self.authorities.contains(&leaf) {
            check_validity(&leaf, now)?;
            return Ok(ClientCertVerified::assertion());
        }

        let result = if leaf.is_version_1 {
            self.authorities.verify_version_1(&leaf, now).map_err(Into::into)
        } else {
            self.webpki.verify_client_cert(end_entity, intermediates, now).map(drop)
        };
        result.map_err(|error| Explanation::untrusted(&error, &leaf, "in the CA file"))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        signature::verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        signature::verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}
