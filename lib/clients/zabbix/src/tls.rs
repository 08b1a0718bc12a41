//! TLS for the sender protocol, with certificates or a pre-shared key (PSK).
//!
//! Uses OpenSSL, which the workspace already needs for Kafka, because rustls does not support pre-shared
//! keys.

use std::fmt;
use std::io::{Read, Write};

use connection::tls::Trust;
use openssl::error::ErrorStack;
use openssl::pkey::PKey;
use openssl::ssl::{HandshakeError, SslConnector, SslConnectorBuilder, SslMethod, SslVerifyMode, SslVersion};
use openssl::x509::X509;
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::verify::X509VerifyFlags;

use crate::{Error, Result, ServerIdentity};

/// The TLS settings of a sender.
#[derive(Clone)]
pub enum Tls {
    /// Authenticates with a pre-shared key.
    Psk {
        /// The name under which the server looks up the pre-shared key.
        identity: String,
        /// The secret bytes of the pre-shared key.
        key: Vec<u8>,
    },
    /// Authenticates with certificates.
    Certificates {
        /// The requirements on the server's certificate.
        server: ServerIdentity,
        /// The client's certificate chain and private key, in PEM format.
        client_identity: Option<Vec<u8>>,
    },
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls")
    }
}

/// The PSK cipher suites to offer, those with forward secrecy first.
const PSK_CIPHERS: &str = "kECDHEPSK+AES:kPSK+AES";

impl Tls {
    /// Builds the OpenSSL connector for these settings.
    ///
    /// # Errors
    /// Fails if a certificate or the key cannot be used.
    pub(crate) fn connector(&self) -> Result<SslConnector> {
        self.connector_builder()
            .map(SslConnectorBuilder::build)
            .map_err(|error| Error::Tls(error_reason(&error)))
    }

    fn connector_builder(&self) -> std::result::Result<SslConnectorBuilder, ErrorStack> {
        let mut builder = SslConnector::builder(SslMethod::tls_client())?;
        match self {
            Self::Psk { identity, key } => {
                let identity = identity.clone();
                let key = key.clone();
                builder.set_verify(SslVerifyMode::NONE);
                builder.set_max_proto_version(Some(SslVersion::TLS1_2))?;
                builder.set_cipher_list(PSK_CIPHERS)?;

                builder.set_psk_client_callback(move |_, _, identity_buffer, key_buffer| {
                    // The identity needs one more byte for its terminating NUL.
                    if identity.len() >= identity_buffer.len() || key.len() > key_buffer.len() {
                        return Ok(0);
                    }
                    identity_buffer[..identity.len()].copy_from_slice(identity.as_bytes());
                    identity_buffer[identity.len()] = 0;
                    key_buffer[..key.len()].copy_from_slice(&key);
                    Ok(key.len())
                });
            }
            Self::Certificates { server, client_identity } => {
                // The handshake continues after a failed verification, so that `ServerIdentity::check` has the
                // certificate for its message. OpenSSL keeps the result.
                let identity = server.clone();
                builder.set_verify_callback(SslVerifyMode::NONE, move |is_valid, context| {
                    identity.continue_verification(is_valid, context)
                });

                if let Trust::Ca(pem) = &server.trust {
                    let mut store = X509StoreBuilder::new()?;
                    // Any certificate of the file is trusted, not only a root.
                    store.set_flags(X509VerifyFlags::PARTIAL_CHAIN)?;
                    for certificate in X509::stack_from_pem(pem)? {
                        store.add_cert(certificate)?;
                    }
                    builder.set_cert_store(store.build());
                }

                if let Some(pem) = client_identity {
                    let mut chain = X509::stack_from_pem(pem)?.into_iter();
                    if let Some(leaf) = chain.next() {
                        builder.set_certificate(&leaf)?;
                    }
                    for certificate in chain {
                        builder.add_extra_chain_cert(certificate)?;
                    }
                    let private_key = PKey::private_key_from_pem(pem)?;
                    builder.set_private_key(&private_key)?;
                }
            }
        }

        Ok(builder)
    }
}

/// Performs the TLS handshake. Without a PSK, it also checks the server's certificate.
pub(crate) fn handshake<S: Read + Write + fmt::Debug>(
    connector: &SslConnector,
    tls: &Tls,
    host: &str,
    stream: S,
) -> Result<openssl::ssl::SslStream<S>> {
    let uses_psk = matches!(tls, Tls::Psk { .. });
    let connect_config = connector.configure().map_err(|error| Error::Tls(error_reason(&error)))?;
    let connect_config = connect_config.verify_hostname(!uses_psk).use_server_name_indication(!uses_psk);
    let stream = connect_config.connect(host, stream).map_err(|error| match error {
        HandshakeError::SetupFailure(error) => Error::Tls(error_reason(&error)),
        HandshakeError::WouldBlock(_) => std::io::Error::from(std::io::ErrorKind::TimedOut).into(),
        HandshakeError::Failure(stream) => {
            let error = stream.into_error();
            match error.ssl_error().map(error_reason) {
                Some(message) => Error::Tls(message),
                None => {
                    error.into_io_error().map_or_else(|error| Error::Tls(error.to_string()), Error::Network)
                }
            }
        }
    })?;
    if let Tls::Certificates { server, .. } = tls {
        server.check(stream.ssl(), host)?;
    }

    Ok(stream)
}

/// Returns only the reason of an OpenSSL error. The rest is locations in OpenSSL's source.
fn error_reason(error: &ErrorStack) -> String {
    error.errors().last().and_then(openssl::error::Error::reason).unwrap_or("TLS failed").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_the_key() {
        let tls = Tls::Psk { identity: "me".to_owned(), key: b"hunter2".to_vec() };
        assert!(!format!("{tls:?}").contains("hunter2"));
        assert!(tls.connector().is_ok());
    }

    #[test]
    fn rejects_an_invalid_certificate_before_connecting() {
        let tls = Tls::Certificates {
            server: ServerIdentity::default(),
            client_identity: Some(b"nonsense".to_vec()),
        };
        assert!(matches!(tls.connector(), Err(Error::Tls(_))));
    }
}
