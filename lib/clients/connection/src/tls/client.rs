//! The client configuration and its verifier of server certificates.

use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use pki::x509::Certificate;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

use super::authorities::{Authorities, check_validity};
use super::explanation::Explanation;
use super::signature::{self, ALGORITHMS};
use super::{Fingerprint, Identity, Trust};
use crate::Error;

/// The system's roots. They are a few hundred files, so they are read when the first handshake needs them.
static SYSTEM_ROOTS: LazyLock<RootCertStore> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
});

/// Builds the configuration of a TLS 1.2 and 1.3 client.
///
/// # Errors
/// Fails if the CA file has no certificate, or the identity is invalid.
pub fn client_config(trust: &Trust, identity: Option<&Identity>) -> crate::Result<ClientConfig> {
    client_config_for_name(trust, identity, None)
}

/// Like [`client_config`], but the certificate must be valid for `server_name` instead of the host that the
/// client connects to. The server name indication (SNI) is still that host.
///
/// # Errors
/// As [`client_config`], or if `server_name` is neither a DNS name nor an IP address.
pub fn client_config_for_name(
    trust: &Trust,
    identity: Option<&Identity>,
    server_name: Option<&str>,
) -> crate::Result<ClientConfig> {
    let builder = ClientConfig::builder_with_provider(Arc::new(super::crypto_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| Error::invalid(error.to_string()))?
        .dangerous()
        .with_custom_certificate_verifier(server_verifier(trust, server_name)?);
    Ok(match identity {
        Some(identity) => builder.with_client_cert_resolver(identity.resolver()?),
        None => builder.with_no_client_auth(),
    })
}

/// Builds only the verifier of [`client_config_for_name`], for a library that accepts no whole configuration.
///
/// # Errors
/// Fails if the CA file has no certificate, or `server_name` is invalid.
pub fn server_verifier(
    trust: &Trust,
    server_name: Option<&str>,
) -> crate::Result<Arc<dyn ServerCertVerifier>> {
    let parse_name = |name: &str| {
        ServerName::try_from(name.to_owned())
            .map_err(|_| Error::invalid(format!("`{name}` is not a server name")))
    };
    let server_name = server_name.map(parse_name).transpose()?;
    let from_file = |content: &[u8], checks| {
        Authorities::parse(content).map(|authorities| Policy::Ca(authorities, checks))
    };
    let policy = match trust {
        Trust::System => Policy::System,
        Trust::Ca(content) => from_file(content, Checks::UnlessListed)?,
        Trust::SystemAndCa(content) => Policy::SystemAndCa(Authorities::parse(content)?),
        Trust::CaWithHostName(content) => from_file(content, Checks::DatesAndName)?,
        Trust::CaWithoutHostName(content) => from_file(content, Checks::Dates)?,
        Trust::Fingerprints(fingerprints) => Policy::Fingerprints(fingerprints.clone()),
        Trust::Insecure => Policy::Insecure,
    };
    Ok(Arc::new(Verifier { policy, server_name }))
}

#[derive(Debug)]
struct Verifier {
    policy: Policy,
    server_name: Option<ServerName<'static>>,
}

/// A [`Trust`] with its certificates parsed.
#[derive(Debug)]
enum Policy {
    System,
    Ca(Authorities, Checks),
    SystemAndCa(Authorities),
    Fingerprints(Vec<Fingerprint>),
    Insecure,
}

/// The checks of a certificate besides its issuer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Checks {
    /// The dates and the name, unless the CA file has the certificate itself.
    UnlessListed,
    DatesAndName,
    Dates,
}

/// The certificates that a server sent, and what they must be valid for.
struct Handshake<'a> {
    end_entity: &'a CertificateDer<'a>,
    leaf: Certificate,
    intermediates: &'a [CertificateDer<'a>],
    server_name: &'a ServerName<'a>,
    now: UnixTime,
}

impl Handshake<'_> {
    fn verify_with_system_roots(&self) -> Result<(), Explanation> {
        self.verify_chain(&SYSTEM_ROOTS).map_err(|error| {
            let source = if SYSTEM_ROOTS.is_empty() {
                "known: this host has no CA certificates"
            } else {
                "one of the system's CAs"
            };
            Explanation::untrusted(&error, &self.leaf, source)
        })?;
        self.verify_name(false)
    }

    fn verify_with_authorities(&self, authorities: &Authorities, checks: Checks) -> Result<(), Explanation> {
        if authorities.contains(&self.leaf) {
            if checks == Checks::UnlessListed {
                return Ok(());
            }
            check_validity(&self.leaf, self.now)
                .map_err(|error| Explanation::from(&rustls::Error::from(error)))?;
        } else {
            let result = if self.leaf.is_version_1 {
                authorities.verify_version_1(&self.leaf, self.now).map_err(Into::into)
            } else {
                self.verify_chain(&authorities.roots)
            };
            result.map_err(|error| Explanation::untrusted(&error, &self.leaf, "in the CA file"))?;
        }

        if checks == Checks::Dates {
            return Ok(());
        }

        // webpki applies name constraints only to alternative names.
        self.verify_name(!authorities.has_name_constraints(&self.leaf, self.intermediates))
    }

    fn verify_with_pinned_issuer(&self, fingerprints: &[Fingerprint]) -> Result<(), Explanation> {
        let pinned = self.intermediates.iter().filter(|der| is_pinned(der, fingerprints));
        let pinned: Vec<_> = pinned.filter_map(|der| Certificate::from_der(der).ok()).collect();
        if pinned.is_empty() {
            return Err(Explanation::other_fingerprint(&self.leaf));
        }
        self.verify_with_authorities(&Authorities::new(pinned), Checks::DatesAndName)
    }

    fn verify_chain(&self, roots: &RootCertStore) -> Result<(), rustls::Error> {
        let parsed = ParsedCertificate::try_from(self.end_entity)?;
        verify_server_cert_signed_by_trust_anchor(
            &parsed,
            roots,
            self.intermediates,
            self.now,
            ALGORITHMS.all,
        )
    }

    /// Matches the host with the alternative names. Without any, the common name may stand in, as in OpenSSL.
    fn verify_name(&self, allows_common_name: bool) -> Result<(), Explanation> {
        let is_match = if self.leaf.has_alternative_names {
            let parsed = ParsedCertificate::try_from(self.end_entity);
            parsed.and_then(|parsed| verify_server_name(&parsed, self.server_name)).is_ok()
        } else {
            let name = self.leaf.common_name.as_deref();
            allows_common_name && name.is_some_and(|name| common_name_matches(name, self.server_name))
        };
        if is_match { Ok(()) } else { Err(Explanation::wrong_name(&self.leaf, &self.server_name.to_str())) }
    }
}

fn is_pinned(der: &[u8], fingerprints: &[Fingerprint]) -> bool {
    fingerprints.contains(&Fingerprint::from_certificate(der))
}

/// Compares a common name with a host. A wildcard stands for exactly one label (RFC 6125 §6.4.3).
fn common_name_matches(name: &str, server_name: &ServerName) -> bool {
    let host = server_name.to_str();
    if let Ok(ip) = host.parse::<IpAddr>() {
        return name.parse() == Ok(ip);
    }
    let host = host.trim_end_matches('.');
    match name.strip_prefix("*.").filter(|domain| domain.contains('.')) {
        Some(domain) => host.split_once('.').is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain)),
        None => host.eq_ignore_ascii_case(name),
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let server_name = self.server_name.as_ref().unwrap_or(server_name);
        let handshake = Certificate::from_der(end_entity)
            .map(|leaf| Handshake { end_entity, leaf, intermediates, server_name, now })
            .map_err(|_| CertificateError::BadEncoding);
        match &self.policy {
            Policy::System => handshake?.verify_with_system_roots()?,
            Policy::Ca(authorities, checks) => handshake?.verify_with_authorities(authorities, *checks)?,
            Policy::SystemAndCa(authorities) => {
                let handshake = handshake?;
                let result = handshake.verify_with_authorities(authorities, Checks::UnlessListed);
                result.or_else(|refusal| handshake.verify_with_system_roots().map_err(|_| refusal))?;
            }
            Policy::Fingerprints(fingerprints) => {
                if !is_pinned(end_entity, fingerprints) {
                    handshake?.verify_with_pinned_issuer(fingerprints)?;
                }
            }
            Policy::Insecure => {}
        }

        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.policy {
            Policy::Insecure if signature::has_short_key(certificate) => {
                Ok(HandshakeSignatureValid::assertion())
            }
            _ => signature::verify_tls12(message, certificate, signed),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match &self.policy {
            Policy::Insecure if signature::has_short_key(certificate) => {
                Ok(HandshakeSignatureValid::assertion())
            }
            _ => signature::verify_tls13(message, certificate, signed),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}
