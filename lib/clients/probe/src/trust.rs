//! TLS trust settings and certificate verifiers.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use crate::Error;

/// The server certificates that a probe accepts.
#[derive(Clone, Debug)]
pub enum Trust {
    /// Certificates signed by these certificate authorities (PEM).
    Ca(Vec<u8>),
    /// Any certificate. A probe then shows that a server responds, but not which one.
    Insecure,
}

/// The size limit of a CA file, far above any real bundle.
const MAX_CA_BYTES: u64 = 4 << 20;

impl Trust {
    /// Trusts the certificate authorities in a PEM file.
    ///
    /// # Errors
    /// Fails if the file cannot be read. Its content is validated by [`Target::new`](crate::Target::new).
    pub fn ca_file(path: &Path) -> Result<Self, Error> {
        Ok(Self::Ca(files::read(path, MAX_CA_BYTES)?))
    }

    pub(crate) fn tls_config(&self) -> Result<ClientConfig, Error> {
        let provider = Arc::new(ring::default_provider());
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::Ca(error.to_string()))?;
        let config = match self {
            Self::Ca(pem) => builder.with_root_certificates(parse_root_store(pem)?).with_no_client_auth(),
            Self::Insecure => builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(InsecureVerifier(provider)))
                .with_no_client_auth(),
        };
        Ok(config)
    }
}

fn parse_root_store(pem: &[u8]) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate = certificate.map_err(|error| Error::Ca(format!("is not PEM: {error}")))?;
        roots.add(certificate).map_err(|error| Error::Ca(format!("CA certificate: {error}")))?;
    }
    if roots.is_empty() { Err(Error::Ca("no certificate in the CA file".into())) } else { Ok(roots) }
}

/// Verifier that accepts any certificate and records the chain. No request is sent over such a connection.
#[derive(Debug, Default)]
pub(crate) struct ChainRecorder {
    chain: Mutex<Vec<Vec<u8>>>,
}

impl ChainRecorder {
    /// Installs a new recorder as the verifier of `config` and returns both.
    pub(crate) fn install(mut config: ClientConfig) -> (ClientConfig, Arc<Self>) {
        let recorder = Arc::new(Self::default());
        config.dangerous().set_certificate_verifier(Arc::<Self>::clone(&recorder));
        (config, recorder)
    }

    /// Returns the recorded chain as DER, leaf first.
    pub(crate) fn chain(&self) -> Vec<Vec<u8>> {
        self.chain.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl ServerCertVerifier for ChainRecorder {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let chain = std::iter::once(end_entity).chain(intermediates).map(|der| der.to_vec()).collect();
        *self.chain.lock().unwrap_or_else(PoisonError::into_inner) = chain;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ring::default_provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Verifier that accepts any certificate but still checks that its key signed the handshake.
#[derive(Debug)]
struct InsecureVerifier(Arc<CryptoProvider>);

impl ServerCertVerifier for InsecureVerifier {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
