//! The server certificates that a client accepts.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use ring::digest::{SHA256, digest};

use crate::{Error, Result};

/// The server certificates that a client accepts. The variants with bytes hold the content of a CA file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Trust {
    /// Certificates for the host, signed by the system's roots (ca-certificates, `SSL_CERT_FILE`).
    #[default]
    System,
    /// Certificates for the host, signed by one of these; and these themselves, whatever their names and
    /// dates. Devices have a self-signed certificate for a name that no client uses.
    Ca(Vec<u8>),
    /// The certificates of both [`Trust::System`] and [`Trust::Ca`].
    SystemAndCa(Vec<u8>),
    /// Like [`Trust::Ca`], but a certificate of the file must also name the host and be valid now (libpq's
    /// `verify-full`).
    CaWithHostName(Vec<u8>),
    /// Like [`Trust::CaWithHostName`], but for any host (libpq's `verify-ca`).
    CaWithoutHostName(Vec<u8>),
    /// The certificates with these fingerprints, whatever their names and dates. A fingerprint may also be
    /// that of a CA in the server's chain, which is then trusted as in [`Trust::Ca`].
    Fingerprints(Vec<Fingerprint>),
    /// Any certificate; the server is not authenticated. It must still hold the certificate's key, unless that is too
    /// short to verify.
    Insecure,
}

impl Trust {
    /// Reads a CA file for [`Trust::Ca`].
    ///
    /// # Errors
    /// As [`read_ca_file`].
    pub fn ca_file(path: &Path) -> Result<Self> {
        read_ca_file(path).map(Self::Ca)
    }
}

/// Reads the certificates in a PEM, DER or PKCS #7 file, and returns them as PEM that every library reads.
///
/// # Errors
/// Fails if the file cannot be read or has no certificate.
pub fn read_ca_file(path: &Path) -> Result<Vec<u8>> {
    Ok(pki::x509::Bundle::read(path)?.to_pem().into_bytes())
}

/// The SHA-256 digest of a certificate. `Display` prints it like `openssl x509 -fingerprint -sha256`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint([u8; 32]);

impl Fingerprint {
    /// Computes the fingerprint of a DER certificate.
    pub fn from_certificate(der: &[u8]) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest(&SHA256, der).as_ref());
        Self(bytes)
    }

    /// Returns the digest.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

/// Parses 64 hexadecimal digits, with or without colons or spaces, after an optional `sha256:` or OpenSSL's
/// `sha256 Fingerprint=`.
impl FromStr for Fingerprint {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let mut text = text.to_ascii_lowercase();
        text.retain(|c| !c.is_whitespace() && !":-=".contains(c));
        let digits = text.trim_start_matches("sha256").trim_start_matches("fingerprint");
        let bytes =
            data_encoding::HEXLOWER.decode(digits.as_bytes()).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(Self).ok_or_else(|| {
            Error::invalid(
                "expected the 64 hexadecimal digits that `openssl x509 -noout -fingerprint -sha256` prints",
            )
        })
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.map(|byte| format!("{byte:02X}")).join(":"))
    }
}
