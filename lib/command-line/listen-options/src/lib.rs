//! TLS options of commands that accept connections. [`ServerTlsArgs`] builds a rustls server configuration,
//! optionally with client certificate authentication.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cli::{Context, Error, Result};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};

/// The maximum size of a PEM file, far above any real certificate bundle.
const MAX_PEM_BYTES: u64 = 4 << 20;

/// The options for the server's certificate and for verifying client certificates.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct ServerTlsArgs {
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

impl ServerTlsArgs {
    /// Builds the TLS server configuration; `None` without `--cert-file`.
    ///
    /// # Errors
    /// Fails if a certificate or the key cannot be read or used.
    pub fn config(&self) -> Result<Option<Arc<ServerConfig>>> {
        let (Some(certificate), Some(key)) = (&self.certificate, &self.key) else { return Ok(None) };
        let context = format!("reading {}", certificate.display());
        let certificate_chain = read_certificates(certificate)?;
        let key_context = format!("reading {}", key.display());
        let key = files::read(key, MAX_PEM_BYTES).context(&key_context)?;
        let key =
            PrivateKeyDer::from_pem_slice(&key).map_err(|_| Error::invalid(key_context, "no PEM key"))?;
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .invalid(&context)?;
        let builder = match &self.senders {
            None => builder.with_no_client_auth(),
            Some(path) => {
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates(read_certificates(path)?);
                let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
                builder.with_client_cert_verifier(verifier.invalid(format!("reading {}", path.display()))?)
            }
        };
        builder.with_single_cert(certificate_chain, key).invalid(context).map(|config| Some(Arc::new(config)))
    }
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let context = format!("reading {}", path.display());
    let pem = files::read(path, MAX_PEM_BYTES).context(&context)?;
    let certificates: Vec<_> =
        CertificateDer::pem_slice_iter(&pem).filter_map(std::result::Result::ok).collect();
    if certificates.is_empty() {
        Err(Error::invalid(context, "no certificate in PEM"))
    } else {
        Ok(certificates)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_a_certificate_only_with_its_own_key() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| Some(directory.path().join(name));
        for name in ["a", "b"] {
            let certified_key = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
            std::fs::write(directory.path().join(name), certified_key.cert.pem()).unwrap();
            std::fs::write(
                directory.path().join(format!("{name}.key")),
                certified_key.signing_key.serialize_pem(),
            )
            .unwrap();
        }
        let tls =
            |cert, key| ServerTlsArgs { certificate: path(cert), key: path(key), senders: None }.config();
        assert!(tls("a", "a.key").unwrap().is_some());
        for (cert, key) in [("a", "b.key"), ("a.key", "a.key"), ("a", "a"), ("a", "none")] {
            assert_eq!(tls(cert, key).unwrap_err().status(), 2, "{cert} {key}");
        }
        assert!(ServerTlsArgs::default().config().unwrap().is_none());
    }
}
