//! TLS options of commands that accept connections. [`ServerTlsArgs`] builds a rustls server configuration,
//! optionally with client certificate authentication.

use std::path::PathBuf;
use std::sync::Arc;

use cli::{Context, Result};
use connection::tls::{Identity, read_ca_file, server_config};
use rustls::ServerConfig;

pub use connection::tls::explain_client;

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
        let identity = Identity::from_files(certificate, key).context("reading the server certificate")?;
        let client_ca = self.senders.as_deref().map(read_ca_file).transpose().context("reading --ca-file")?;
        let config = server_config(&identity, client_ca.as_deref());
        Ok(Some(Arc::new(config.context(format!("using {}", certificate.display()))?)))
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
