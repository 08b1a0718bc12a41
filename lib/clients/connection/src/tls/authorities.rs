//! The certificates of a CA file, and the checks against them that webpki does not offer.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use pki::x509::{Bundle, Certificate};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, RootCertStore};

use super::signature;

/// The certificates that the user trusts.
#[derive(Debug)]
pub(super) struct Authorities {
    certificates: Vec<Certificate>,
    pub(super) roots: Arc<RootCertStore>,
}

impl Authorities {
    pub(super) fn new(certificates: Vec<Certificate>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            certificates.iter().map(|certificate| certificate.der.as_slice().into()),
        );
        Self { certificates, roots: Arc::new(roots) }
    }

    /// Parses the content of a CA file.
    pub(super) fn parse(content: &[u8]) -> pki::x509::Result<Self> {
        Ok(Self::new(Bundle::parse(content)?.certificates))
    }

    pub(super) fn contains(&self, certificate: &Certificate) -> bool {
        self.certificates.iter().any(|trusted| trusted.der == certificate.der)
    }

    /// Verifies an X.509 version 1 certificate, which `openssl x509 -req` wrote until OpenSSL 3.2.
    ///
    /// It has no extensions to check. No path is built: its issuer must itself be trusted, and must not have
    /// name constraints.
    pub(super) fn verify_version_1(&self, leaf: &Certificate, now: UnixTime) -> Result<(), CertificateError> {
        let mut result = Err(CertificateError::UnknownIssuer);
        for issuer in self.issuers_of(leaf).filter(|issuer| !issuer.has_name_constraints) {
            result = result.or_else(|_| signature::verify_issuer(leaf, issuer));
        }
        result.and_then(|()| check_validity(leaf, now))
    }

    /// Whether a CA that may be above `leaf` has name constraints.
    pub(super) fn has_name_constraints(&self, leaf: &Certificate, intermediates: &[CertificateDer]) -> bool {
        let is_constrained = |certificate: &Certificate| {
            certificate.has_name_constraints
                || self.issuers_of(certificate).any(|issuer| issuer.has_name_constraints)
        };
        // webpki may have accepted an intermediate that cannot be parsed here.
        is_constrained(leaf)
            || intermediates
                .iter()
                .any(|der| Certificate::from_der(der).ok().is_none_or(|issuer| is_constrained(&issuer)))
    }

    fn issuers_of(&self, certificate: &Certificate) -> impl Iterator<Item = &Certificate> {
        self.certificates.iter().filter(move |issuer| issuer.subject == certificate.issuer)
    }
}

/// Checks that a certificate is valid at `time`.
pub(super) fn check_validity(certificate: &Certificate, time: UnixTime) -> Result<(), CertificateError> {
    let [not_before, not_after] = [certificate.not_before, certificate.not_after]
        .map(|limit| UnixTime::since_unix_epoch(limit.duration_since(UNIX_EPOCH).unwrap_or_default()));
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before });
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after });
    }
    Ok(())
}
