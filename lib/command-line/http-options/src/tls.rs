//! The TLS options of clients.

use std::path::PathBuf;
use std::sync::Once;

use cli::{Context, Result};
use connection::tls::{Fingerprint, Identity, Trust};
use http_client::Options;

use crate::ProxyArgs;

/// The options for verifying a server, and the client certificate.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct TlsArgs {
    /// Trust only the certificates in FILE, and those they signed [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Client certificate
    #[arg(long, value_name = "FILE")]
    pub cert_file: Option<PathBuf>,
    /// Private key of the client certificate [default: the key in --cert-file]
    #[arg(long, value_name = "FILE", requires = "cert_file")]
    pub key_file: Option<PathBuf>,
    /// Trust only the certificate, or the CA, with this SHA-256 fingerprint; can be repeated
    #[arg(long = "fingerprint", value_name = "SHA256", value_delimiter = ',', conflicts_with = "ca_file")]
    pub fingerprints: Vec<Fingerprint>,
    /// Accept any certificate, with a warning: anyone on the way can read and change the traffic
    #[arg(long, conflicts_with_all = ["ca_file", "fingerprints"])]
    pub insecure: bool,
}

impl TlsArgs {
    /// Whether any of the options is given.
    pub fn is_given(&self) -> bool {
        self.has_trust() || self.cert_file.is_some()
    }

    /// Whether an option replaces the system's CAs.
    pub fn has_trust(&self) -> bool {
        self.ca_file.is_some() || !self.fingerprints.is_empty() || self.insecure
    }

    /// Returns the certificates to accept. Warns once about `--insecure`.
    ///
    /// # Errors
    /// Fails if the CA file cannot be read or has no certificate.
    pub fn trust(&self) -> Result<Trust> {
        static WARNING: Once = Once::new();

        if self.insecure {
            WARNING.call_once(|| {
                cli::warn_with_hint(
                    "--insecure: the server's certificate is not verified",
                    "trust it with --ca-file or --fingerprint instead",
                );
            });
            return Ok(Trust::Insecure);
        }

        match &self.ca_file {
            Some(path) => {
                let bundle =
                    pki::x509::Bundle::read(path).context("reading the certificates of --ca-file")?;
                if let Some(damage) = bundle.damage() {
                    cli::warn_once(
                        format!("{}: {damage}", path.display()),
                        "copy it again, with its BEGIN and END lines",
                    );
                }
                Ok(Trust::Ca(bundle.to_pem().into_bytes()))
            }
            None if self.fingerprints.is_empty() => Ok(Trust::System),
            None => Ok(Trust::Fingerprints(self.fingerprints.clone())),
        }
    }

    /// Returns the client certificate, or `None` without `--cert-file`.
    ///
    /// # Errors
    /// Fails if the certificate or the key cannot be read.
    pub fn identity(&self) -> Result<Option<Identity>> {
        let Some(certificate) = &self.cert_file else { return Ok(None) };
        let Some(key) = &self.key_file else {
            let identity = Identity::from_files(certificate, certificate).map(Some);
            return identity.context("reading --cert-file without --key-file");
        };
        Identity::from_files(certificate, key).map(Some).context("reading the client certificate")
    }

    /// Returns the options of an HTTP client with these TLS settings and this proxy.
    ///
    /// # Errors
    /// As [`TlsArgs::trust`], [`TlsArgs::identity`] and [`ProxyArgs::proxy`].
    pub fn client_options(&self, proxy: &ProxyArgs) -> Result<Options> {
        Ok(Options {
            trust: self.trust()?,
            identity: self.identity()?,
            proxy: proxy.proxy()?,
            ..Options::default()
        })
    }
}
