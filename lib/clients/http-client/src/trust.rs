//! TLS trust settings and client credentials.

use std::fmt;
use std::path::{Path, PathBuf};

use data_encoding::BASE64;

use crate::{Error, Result};

/// The size limit of a PEM file, far above any real bundle.
const MAX_PEM_BYTES: u64 = 4 << 20;
/// The size limit of a token file, far above any real token.
const MAX_TOKEN_BYTES: u64 = 64 << 10;

/// The server certificates that a client accepts.
#[derive(Clone, Debug, Default)]
pub enum Trust {
    /// Certificates signed by the system's roots (ca-certificates).
    #[default]
    System,
    /// Only these certificates (PEM) and those that they signed.
    Ca(Vec<u8>),
    /// Any certificate; the server is not authenticated.
    Insecure,
}

impl Trust {
    /// Trusts only the certificates in a PEM file and those that they signed.
    ///
    /// # Errors
    /// Fails if the file cannot be read. Its content is validated by [`Client::new`](crate::Client::new).
    pub fn ca_file(path: &Path) -> Result<Self> {
        Ok(Self::Ca(files::read(path, MAX_PEM_BYTES)?))
    }
}

/// A TLS client certificate and its private key.
#[derive(Clone)]
pub struct Identity {
    pub(crate) pem: Vec<u8>,
}

impl Identity {
    /// Creates an identity from a certificate (with its chain) and its key, both PEM.
    pub fn from_pem(certificate: &[u8], key: &[u8]) -> Self {
        let mut pem = certificate.to_vec();
        pem.push(b'\n');
        pem.extend_from_slice(key);
        Self { pem }
    }

    /// Reads an identity from a certificate file and a key file.
    ///
    /// # Errors
    /// Fails if a file cannot be read. The content is validated by [`Client::new`](crate::Client::new).
    pub fn from_files(certificate: &Path, key: &Path) -> Result<Self> {
        Ok(Self::from_pem(&files::read(certificate, MAX_PEM_BYTES)?, &files::read(key, MAX_PEM_BYTES)?))
    }

    /// Returns the certificate and key as one PEM text, for protocols other than HTTP.
    pub fn into_pem(self) -> Vec<u8> {
        self.pem
    }

    pub(crate) fn to_reqwest(&self) -> Result<reqwest::Identity> {
        reqwest::Identity::from_pem(&self.pem)
            .map_err(|_| Error::Certificates("no certificate with its key in the PEM".into()))
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Identity")
    }
}

/// The credentials for the `Authorization` header.
#[derive(Clone)]
pub enum Token {
    /// A bearer token file. It is read for every request, because Kubernetes rotates mounted tokens in place.
    File(PathBuf),
    /// A literal bearer token.
    Text(String),
    /// A user name and password for basic authentication (RFC 7617).
    Login {
        /// The user name, which must not contain a colon.
        user: String,
        /// The user's password, which `Debug` output omits.
        password: String,
    },
}

impl Token {
    pub(crate) fn header(&self) -> Result<String> {
        let token = match self {
            Self::Text(token) => token.clone(),
            Self::Login { user, password } => return Ok(basic_auth(user, password)),
            Self::File(path) => String::from_utf8_lossy(&files::read(path, MAX_TOKEN_BYTES)?).into_owned(),
        };
        Ok(format!("Bearer {}", token.trim()))
    }
}

/// Returns the `Authorization` header value for basic authentication (RFC 7617).
pub fn basic_auth(user: &str, password: &str) -> String {
    format!("Basic {}", BASE64.encode(format!("{user}:{password}").as_bytes()))
}

/// A header that is sent with every request. Its value may be secret, so `Debug` omits it.
#[derive(Clone, PartialEq, Eq)]
pub struct Header {
    /// The name of the HTTP header.
    pub name: String,
    /// The value sent in the HTTP header, which may be a secret.
    pub value: String,
}

impl fmt::Debug for Header {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Header").field("name", &self.name).finish_non_exhaustive()
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Text(_) => f.write_str("Text"),
            Self::Login { user, .. } => f.debug_struct("Login").field("user", user).finish_non_exhaustive(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rereads_the_token_file_and_hides_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        let token = Token::File(path.clone());
        for text in ["one\n", "two\n"] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(token.header().unwrap(), format!("Bearer {}", text.trim()));
        }
        assert!(
            !format!("{:?} {:?}", Token::Text("secret".into()), Identity::from_pem(b"", b"secret"))
                .contains("secret")
        );
    }

    #[test]
    fn rejects_a_file_without_certificates() {
        assert!(crate::pinned::config_from_pem(b"nonsense", None).is_err());
        assert!(Identity::from_pem(b"nonsense", b"").to_reqwest().is_err());
    }
}
