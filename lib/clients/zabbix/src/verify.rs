//! Decides whether a server's certificate is accepted.
//!
//! Zabbix's own programs check the CA, and the issuer and subject if told to, but never the host name; its
//! manual makes certificates without one. Such a certificate is accepted from the CAs of a CA file. One that
//! has alternative names must have the host among them, unless an issuer or subject identifies it instead.

use connection::tls::{Fingerprint, Trust};
use openssl::ssl::SslRef;
use openssl::x509::{X509Ref, X509StoreContextRef, X509VerifyResult};

use crate::{DistinguishedName, Error, Result};

/// Codes of OpenSSL's `x509_vfy.h`.
const NOT_YET_VALID: i32 = 9;
const EXPIRED: i32 = 10;
const HOSTNAME_MISMATCH: i32 = 62;
const IP_ADDRESS_MISMATCH: i32 = 64;

/// The requirements on the server's certificate.
#[derive(Clone, Debug, Default)]
pub struct ServerIdentity {
    /// The trusted certificates.
    pub trust: Trust,
    /// The required issuer, as Zabbix's `TLSServerCertIssuer`.
    pub issuer: Option<DistinguishedName>,
    /// The required subject, as Zabbix's `TLSServerCertSubject`.
    pub subject: Option<DistinguishedName>,
}

impl ServerIdentity {
    /// OpenSSL's verification callback: waives the host name where it is not required, so that the remaining
    /// checks, the signatures among them, still run.
    pub(crate) fn continue_verification(&self, is_valid: bool, context: &mut X509StoreContextRef) -> bool {
        let is_waived = matches!(context.error().as_raw(), HOSTNAME_MISMATCH | IP_ADDRESS_MISMATCH)
            && context.current_cert().is_some_and(|leaf| !self.requires_host_name(leaf));
        if !is_valid && is_waived {
            context.set_error(X509VerifyResult::OK);
        }
        is_valid || is_waived
    }

    fn requires_host_name(&self, leaf: &X509Ref) -> bool {
        let has_host_names = leaf.subject_alt_names().is_some_and(|names| {
            names.iter().any(|name| name.dnsname().is_some() || name.ipaddress().is_some())
        });
        // A public CA signs for anyone.
        self.trust == Trust::System || (has_host_names && self.issuer.is_none() && self.subject.is_none())
    }

    /// Checks the outcome of a handshake, before any data is sent.
    pub(crate) fn check(&self, connection: &SslRef, host: &str) -> Result<()> {
        let leaf =
            connection.peer_certificate().ok_or_else(|| Error::Tls("it sent no certificate".to_owned()))?;
        let der = leaf.to_der().map_err(|_| Error::Tls("its certificate is malformed".to_owned()))?;
        let fingerprint = Fingerprint::from_certificate(&der);
        let subject = DistinguishedName::from_x509(leaf.subject_name());
        let issuer = DistinguishedName::from_x509(leaf.issuer_name());
        let refuse = |problem: String, hint: String| {
            Err(Error::Certificate { message: format!("the certificate of `{subject}` {problem}"), hint })
        };

        match (&self.trust, connection.verify_result()) {
            (Trust::Fingerprints(pinned), _) if !pinned.contains(&fingerprint) => {
                let problem = format!("is not the pinned one: its SHA-256 fingerprint is {fingerprint}");
                return refuse(
                    problem,
                    "pin the server's own certificate; for a CA, use --ca-file".to_owned(),
                );
            }
            (Trust::Insecure | Trust::Fingerprints(_), _) | (_, X509VerifyResult::OK) => {}
            (trust, result) => {
                return match result.as_raw() {
                    HOSTNAME_MISMATCH | IP_ADDRESS_MISMATCH => {
                        let ca_file = if *trust == Trust::System { "--ca-file and " } else { "" };
                        let hint = format!(
                            "connect by one of its names, or give {ca_file}--tls-server-cert-subject '{subject}'"
                        );
                        refuse(format!("is not valid for the name {host}"), hint)
                    }
                    NOT_YET_VALID | EXPIRED => refuse(
                        format!("is not accepted: {}", result.error_string()),
                        "renew it or its CA, or correct this host's clock".to_owned(),
                    ),
                    _ => refuse(
                        format!("from `{issuer}` is not trusted: {}", result.error_string()),
                        format!(
                            "give its CA with --ca-file, or check it on the server and give --fingerprint {fingerprint}"
                        ),
                    ),
                };
            }
        }

        for (field, found, required) in
            [("issuer", &issuer, &self.issuer), ("subject", &subject, &self.subject)]
        {
            if let Some(required) = required.as_ref().filter(|required| *required != found) {
                let hint = format!("if this is the right server, give --tls-server-cert-{field} '{found}'");
                return refuse(format!("does not have the {field} `{required}`"), hint);
            }
        }
        Ok(())
    }
}
