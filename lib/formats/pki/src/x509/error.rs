//! The defects of certificate and key files, with the commands that repair them.

use std::path::{Path, PathBuf};

use fault::{Fault, FaultKind};

/// An error from reading a certificate or key. In hints, `FILE` stands for a file that is not known.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read.
    #[error(transparent)]
    File(#[from] files::Error),
    /// The content of a file is invalid.
    #[error("{}: {defect}", path.display())]
    InFile {
        /// The file.
        path: PathBuf,
        /// What is wrong with its content.
        defect: Box<Error>,
    },
    /// The content has no certificate.
    #[error("no certificate in PEM, DER or PKCS #7 format")]
    NoCertificate,
    /// A certificate is malformed.
    #[error("a certificate is truncated or damaged")]
    DamagedCertificate,
    /// The content has a signing request in place of a certificate.
    #[error("no certificate, only a signing request")]
    OnlyRequest,
    /// The content has a key in place of a certificate.
    #[error("no certificate, only a key")]
    OnlyKey,
    /// The content is a PKCS #12 key store.
    #[error("it is a PKCS #12 file")]
    Pkcs12,
    /// The content is a Java key store.
    #[error("it is a Java key store")]
    JavaKeyStore,
    /// The content has no intact private key.
    #[error("no private key in PEM or DER format")]
    NoPrivateKey,
    /// The private key is encrypted.
    #[error("the key has a passphrase")]
    EncryptedKey,
    /// ring does not support the private key.
    #[error("the private key's type or size is not supported")]
    UnsupportedKey,
    /// No certificate has the public key of the private key.
    #[error("the private key does not belong to the certificate")]
    KeyMismatch,
    /// The content has no public key.
    #[error("no public key in PEM or DER format")]
    NoPublicKey,
    /// The content has a private key in place of a public one.
    #[error("no public key, only a private one")]
    OnlyPrivateKey,
}

impl Error {
    /// Names the file whose content is invalid.
    #[must_use]
    pub fn in_file(self, path: &Path) -> Self {
        Self::InFile { path: path.to_owned(), defect: Box::new(self) }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::File(error) => error.kind(),
            _ => FaultKind::Invalid,
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::File(error) => return error.hint(),
            Self::InFile { path, defect } => {
                return Some(
                    defect.hint()?.replace("FILE", &values::quoting::shell_word(&path.to_string_lossy())),
                );
            }
            Self::NoCertificate => return None,
            Self::DamagedCertificate => "copy it again, with its BEGIN and END lines",
            Self::OnlyRequest => "give the certificate that the CA issued for it",
            Self::OnlyKey => "give the file that has BEGIN CERTIFICATE",
            Self::Pkcs12 => "convert it: openssl pkcs12 -in FILE -nodes -out all.pem",
            Self::JavaKeyStore => {
                "convert it: keytool -importkeystore -srckeystore FILE -destkeystore all.p12 -deststoretype PKCS12 \
                 && openssl pkcs12 -in all.p12 -nodes -out all.pem"
            }
            Self::NoPrivateKey => "give the file that has BEGIN PRIVATE KEY",
            Self::EncryptedKey => "remove it: openssl pkey -in FILE -out key.pem",
            Self::UnsupportedKey => "use RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519",
            Self::KeyMismatch => "give the key that was created with it",
            Self::NoPublicKey => "give the file that has BEGIN PUBLIC KEY",
            Self::OnlyPrivateKey => {
                "give cosign.pub, or derive it: openssl pkey -in FILE -pubout -out key.pub"
            }
        };
        Some(hint.to_owned())
    }
}
