//! The options of commands that others connect to.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cli::{Context, Error, Result};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};

/// Far above any bundle of certificates.
const PEM_BYTES: u64 = 4 << 20;

/// By which certificate we are known, and who has to show one.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Tls {
    /// Serve TLS with this certificate
    #[arg(long = "cert-file", value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// The certificate's key
    #[arg(long = "key-file", value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,
    /// Require client certificates signed by a CA in FILE
    #[arg(long = "ca-file", value_name = "FILE", requires = "certificate")]
    senders: Option<PathBuf>,
}

impl Tls {
    /// What a server of TLS needs; none without `--cert-file`.
    ///
    /// # Errors
    /// Fails if a certificate or the key cannot be read or used.
    pub fn config(&self) -> Result<Option<Arc<ServerConfig>>> {
        let (Some(certificate), Some(key)) = (&self.certificate, &self.key) else { return Ok(None) };
        let doing = format!("reading {}", certificate.display());
        let chain = certificates(certificate)?;
        let key_doing = format!("reading {}", key.display());
        let key = files::read(key, PEM_BYTES).context(&key_doing)?;
        let key = PrivateKeyDer::from_pem_slice(&key).map_err(|_| Error::invalid(key_doing, "no PEM key"))?;
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .invalid(&doing)?;
        let builder = match &self.senders {
            None => builder.with_no_client_auth(),
            Some(path) => {
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates(certificates(path)?);
                let believed = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
                builder.with_client_cert_verifier(believed.invalid(format!("reading {}", path.display()))?)
            }
        };
        builder.with_single_cert(chain, key).invalid(doing).map(|config| Some(Arc::new(config)))
    }
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let doing = format!("reading {}", path.display());
    let pem = files::read(path, PEM_BYTES).context(&doing)?;
    let found: Vec<_> = CertificateDer::pem_slice_iter(&pem).filter_map(std::result::Result::ok).collect();
    if found.is_empty() { Err(Error::invalid(doing, "no certificate in PEM")) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_goes_with_its_own_key_alone() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| Some(folder.path().join(name));
        for name in ["a", "b"] {
            let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
            std::fs::write(folder.path().join(name), made.cert.pem()).unwrap();
            std::fs::write(folder.path().join(format!("{name}.key")), made.signing_key.serialize_pem())
                .unwrap();
        }
        let tls = |cert, key| Tls { certificate: at(cert), key: at(key), senders: None }.config();
        assert!(tls("a", "a.key").unwrap().is_some());
        for (cert, key) in [("a", "b.key"), ("a.key", "a.key"), ("a", "a"), ("a", "none")] {
            assert_eq!(tls(cert, key).unwrap_err().status(), 2, "{cert} {key}");
        }
        assert!(Tls::default().config().unwrap().is_none());
    }
}
