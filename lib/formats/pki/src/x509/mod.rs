//! The one reader of certificates, CA bundles and keys.
//!
//! [`Bundle`] has the [`Certificate`]s of a file, [`PrivateKey`] and [`PublicKey`] its keys, and [`Chain`] orders a
//! certificate's issuers. They accept files as people save them. For the others, such as PKCS #12, the [`Error`] has
//! the command that converts them. [`kubeconfig_certificates`] finds the certificates of a kubeconfig.
//!
//! Callers pass on the result of `to_pem`, never the file: it has only what was parsed, so a key cannot travel with a
//! CA. No error quotes content. This crate makes no trust decisions; those belong to the code that opens a TLS
//! connection.
//!
//! ```
//! # let issued = rcgen::generate_simple_self_signed(vec!["cp1".into()]).unwrap();
//! # let (certificate, key) = (issued.cert.pem(), issued.signing_key.serialize_pem());
//! let bundle = pki::x509::Bundle::parse(format!("{key}{certificate}").as_bytes())?;
//! assert_eq!(bundle.certificates[0].dns_names, ["cp1"]);
//! assert_eq!(bundle.to_pem(), certificate);
//! # Ok::<(), pki::x509::Error>(())
//! ```

mod bundle;
mod certificate;
mod chain;
mod channel_binding;
mod encoding;
mod error;
mod key;
mod kubeconfig;
mod request;

pub use bundle::{Bundle, parse_certificates};
pub use certificate::{Certificate, Signature};
pub use chain::Chain;
pub use channel_binding::end_point_hash;
pub use encoding::{Block, blocks};
pub use error::Error;
pub use key::{PrivateKey, PublicKey, has_private_key, public_key};
pub use kubeconfig::{CertificateSource, KubeconfigEntry, kubeconfig_certificates};
pub use request::ServerRequest;

use std::path::Path;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// The size limit of a file, far above any real bundle.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// Reads a file and parses it. Errors and their hints name the file.
///
/// # Errors
/// Fails if the file cannot be read, or `parse` fails.
pub fn read_file<T>(path: &Path, parse: fn(&[u8]) -> Result<T>) -> Result<T> {
    parse(&files::read(path, MAX_FILE_BYTES)?).map_err(|error| error.in_file(path))
}
