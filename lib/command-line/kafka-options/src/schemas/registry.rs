//! The address of a registry, and the login.

use std::path::PathBuf;
use std::sync::Arc;

use cli::{Context, Duration, Error, read_secret};
use fault::SecretRef;
use http_client::{Options, Token};
use http_options::{ProxyArgs, TlsArgs};
use process::StopSignal;
use schema_registry::Registry;

const CONTEXT: &str = "reading the options of the schema registry";

/// The options for connecting to a schema registry.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Schema registry", about = None, long_about = None)]
pub struct RegistryArgs {
    /// Decode Avro, Protobuf and JSON Schema messages with this Confluent-compatible registry [default: that of --pipeline]
    #[arg(long, value_name = "URL,…")]
    schema_registry: Option<String>,
    /// User name or API key
    #[arg(long, value_name = "NAME", requires = "registry_password")]
    registry_user: Option<String>,
    /// Password or API secret, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "registry_user")]
    registry_password: Option<SecretRef>,
    /// Bearer token, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", conflicts_with = "registry_user")]
    registry_token: Option<SecretRef>,
    /// Trust only the certificates in FILE, and those they signed [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    registry_ca_file: Option<PathBuf>,
    /// Client certificate
    #[arg(long, value_name = "FILE")]
    registry_cert_file: Option<PathBuf>,
    /// Private key of the client certificate [default: the key in --registry-cert-file]
    #[arg(long, value_name = "FILE", requires = "registry_cert_file")]
    registry_key_file: Option<PathBuf>,
    /// Retry a registry that is unavailable for this long, then end with status 3
    #[arg(long, value_name = "TIME", default_value = "30s")]
    registry_timeout: Duration,
}

impl RegistryArgs {
    /// Returns whether `--schema-registry` is given.
    pub fn is_given(&self) -> bool {
        self.schema_registry.is_some()
    }

    /// Returns a client for the registry of the options, or else of a pipeline's `kafka.registry`. An address on the
    /// command line never gets the document's login. No request is sent.
    ///
    /// # Errors
    /// Fails if a URL is invalid, if a secret or a certificate cannot be read, or if there is a login but no URL.
    pub fn connect(
        &self,
        document: Option<&pipeline::Registry>,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Option<Registry>> {
        let own_login = self.registry_user.as_ref().zip(self.registry_password.as_ref());
        let (urls, login) = match (&self.schema_registry, document) {
            (Some(urls), _) => (urls, own_login),
            (None, Some(document)) => {
                (&document.url, own_login.or(document.user.as_ref().zip(document.password.as_ref())))
            }
            (None, None) if own_login.is_some() || self.registry_token.is_some() => {
                return Err(Error::invalid(CONTEXT, "a login needs --schema-registry URL"));
            }
            (None, None) => return Ok(None),
        };

        let urls = urls
            .parse::<SecretRef>()
            .map_or_else(|_| Ok(urls.clone()), |reference| read_secret(&reference))?;
        let servers = urls
            .split(',')
            .map(|url| cli::parse_server_url(url.trim()).map_err(|reason| Error::invalid(CONTEXT, reason)));
        let token = match (&self.registry_token, login) {
            // Token files are rotated in place, so the client reads the file for every request.
            (Some(reference), _) => Some(http_options::bearer_token(reference)?),
            (None, Some((user, password))) => {
                Some(Token::Login { user: user.clone(), password: read_secret(password)? })
            }
            (None, None) => None,
        };

        let tls = TlsArgs {
            ca_file: self.registry_ca_file.clone(),
            cert_file: self.registry_cert_file.clone(),
            key_file: self.registry_key_file.clone(),
            ..TlsArgs::default()
        };
        let options = Options {
            servers: servers.collect::<cli::Result<_>>()?,
            token,
            ..tls.client_options(&ProxyArgs::default())?
        };
        Registry::new(&options, self.registry_timeout.into(), stop).map(Some).context(CONTEXT)
    }
}
