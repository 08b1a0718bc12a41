//! Describes TLS failures in the terms of database URLs.

use connection::tls::{Explanation, Problem};

use crate::Error;

/// The names of a database system's TLS parameters, for hints.
pub(crate) struct ParameterNames {
    pub(crate) ca_file: &'static str,
    pub(crate) identity: &'static str,
    pub(crate) disable: &'static str,
    pub(crate) require: &'static str,
    pub(crate) verify_ca: &'static str,
}

impl ParameterNames {
    /// Converts a failed handshake. The hints of `connection` name options, which a URL does not have.
    pub(crate) fn handshake_error(&self, explanation: Explanation) -> Error {
        let Self { ca_file, identity, require, verify_ca, .. } = self;
        let hint = match explanation.problem {
            Problem::UnknownIssuer | Problem::SelfSigned => {
                format!("give the server's CA with ?{ca_file}=FILE; ?{require} encrypts without verifying")
            }
            Problem::WrongName => format!("connect by a name of the certificate, or use ?{verify_ca}"),
            Problem::Expired | Problem::NotYetValid => {
                "renew the certificate, or correct this host's clock".into()
            }
            Problem::ClientCertificate => format!("give one from a CA that the server trusts: ?{identity}"),
            Problem::BadCertificate => {
                "give the server a certificate of X.509 version 3, signed by a CA with SHA-256".into()
            }
            Problem::Incompatible => "enable TLS 1.2 with ECDHE, or TLS 1.3, on the server".into(),
            _ => return Error::invalid(explanation.message).with_code("tls"),
        };
        Error::invalid(explanation.message).with_code("tls").with_hint(hint)
    }

    /// Returns the error for a server that has no TLS.
    pub(crate) fn unsupported_error(&self) -> Error {
        Error::invalid("the server does not support TLS")
            .with_code("tls")
            .with_hint(format!("use ?{} to connect without encryption", self.disable))
    }
}

impl From<connection::Error> for Error {
    fn from(error: connection::Error) -> Self {
        let invalid = Self::invalid(error.to_string()).with_code("tls");
        match fault::Fault::hint(&error) {
            Some(hint) => invalid.with_hint(hint),
            None => invalid,
        }
    }
}
