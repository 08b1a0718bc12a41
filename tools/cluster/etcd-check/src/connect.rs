//! Connection options: the endpoints to query and the TLS settings for them.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use cli::{Context, Error, Input};
use etcd::{Client, Metrics, Tls};
use platform::{Host, Role};

use crate::survey;

const CLIENT_PORT: u16 = 2379;
/// Number of requests made to obtain a server's TLS alert.
const TLS_PROBE_ATTEMPTS: usize = 5;
/// Time limit for all `--metrics-url` requests. It is short because these endpoints are expected to be local.
const METRICS_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Args, Debug)]
pub(crate) struct ConnectArgs {
    /// Members to ask, as URL or HOST:PORT [default: the platform's etcd hosts]
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    endpoints: Vec<String>,
    /// etcd's CA certificate, such as /etc/kubernetes/pki/etcd/ca.crt
    #[arg(long, visible_alias = "ca-file", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The client certificate
    #[arg(long, visible_alias = "cert-file", value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// The client certificate's key
    #[arg(long, visible_alias = "key-file", value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Another URL with metrics, such as <http://127.0.0.1:2381/metrics>; may be repeated
    #[arg(long, value_name = "URL")]
    metrics_url: Vec<String>,
    /// The platform document; standard input if `-`, or if there are no endpoints
    file: Option<Input>,
}

/// The endpoints to query, with the TLS settings and HTTP client to reach them.
#[derive(Debug)]
pub(crate) struct Connector {
    pub(crate) urls: Vec<String>,
    /// The platform's etcd hosts; `None` without a platform document.
    pub(crate) hosts: Option<Vec<Host>>,
    tls: Tls,
    http: http_client::Client,
    metrics_urls: Vec<String>,
}

impl From<kubeadm::backup::EtcdAccess> for ConnectArgs {
    fn from(access: kubeadm::backup::EtcdAccess) -> Self {
        let kubeadm::backup::EtcdAccess { endpoints, ca, cert, key } = access;
        Self { endpoints, ca, cert, key, metrics_url: Vec::new(), file: None }
    }
}

impl ConnectArgs {
    pub(crate) fn connector(&self) -> cli::Result<Connector> {
        let file = match &self.file {
            None if self.endpoints.is_empty() => Some(&Input::Stdin),
            file => file.as_ref(),
        };
        let hosts = file.map(etcd_hosts).transpose()?;
        let urls = match &hosts {
            Some(hosts) if self.endpoints.is_empty() => hosts.iter().filter_map(client_url).collect(),
            _ => self.endpoints.iter().map(|endpoint| self.endpoint_url(endpoint)).collect(),
        };

        let cert_and_key = self.cert.as_deref().zip(self.key.as_deref());
        let tls = Tls::from_files(self.ca.as_deref(), cert_and_key).context("reading certificates")?;
        let trust = self.ca.as_deref().map(http_client::Trust::ca_file).transpose();
        let identity =
            cert_and_key.map(|(cert, key)| http_client::Identity::from_files(cert, key)).transpose();
        let options = http_client::Options {
            trust: trust.context("reading certificates")?.unwrap_or_default(),
            identity: identity.context("reading certificates")?,
            ..http_client::Options::default()
        };
        let http = http_client::Client::new(&options).context("using the certificates")?;
        Ok(Connector { urls, hosts, tls, http, metrics_urls: self.metrics_url.clone() })
    }

    /// Adds a missing scheme as etcdctl does: `https` if a CA is given, otherwise `http`.
    fn endpoint_url(&self, endpoint: &str) -> String {
        let scheme = if self.ca.is_some() { "https" } else { "http" };
        if endpoint.contains("://") { endpoint.to_owned() } else { format!("{scheme}://{endpoint}") }
    }
}

fn etcd_hosts(file: &Input) -> cli::Result<Vec<Host>> {
    Ok(file.parse_document(platform::parse)?.with_role(Role::Etcd).cloned().collect())
}

/// Returns a host's client URL. etcd members set up by kubeadm always use TLS.
fn client_url(host: &Host) -> Option<String> {
    host.addresses().next().map(|address| format!("https://{}", SocketAddr::new(address, CLIENT_PORT)))
}

/// Finds the host with this name or address.
pub(crate) fn find_host<'a>(
    mut hosts: impl Iterator<Item = &'a Host>,
    name_or_address: &str,
) -> Option<&'a Host> {
    let address = name_or_address.parse::<IpAddr>().ok();
    hosts.find(|host| {
        host.name == name_or_address || host.addresses().any(|candidate| Some(candidate) == address)
    })
}

impl Connector {
    pub(crate) fn clients(&self, urls: &[String]) -> cli::Result<Vec<Client>> {
        let client = |url: &String| Client::new(url, &self.tls).context("reading arguments");
        let add_tls_hint = |error: Error| {
            error.hint(
                "etcd of kubeadm: --ca pki/etcd/ca.crt, --cert and --key of pki/etcd/healthcheck-client",
            )
        };
        urls.iter().map(client).collect::<cli::Result<_>>().map_err(add_tls_hint)
    }

    /// Fetches the metrics of each `--metrics-url`, skipping those that fail.
    pub(crate) fn fetch_extra_metrics(&self) -> Vec<Metrics> {
        let deadline = Instant::now() + METRICS_TIMEOUT;
        self.metrics_urls.iter().filter_map(|url| self.fetch_metrics(url, deadline)).collect()
    }

    /// Returns the error code and message if TLS with `url` fails, otherwise `None`.
    ///
    /// A server that requires a client certificate closes the connection after the handshake (RFC 8446,
    /// section 4.6.2). A request in flight sometimes fails before the alert is read, so the request is
    /// retried.
    pub(crate) fn probe_tls_error(&self, url: &str, deadline: Instant) -> Option<(&'static str, String)> {
        let url = format!("{}/health", url.trim_end_matches('/'));
        (0..TLS_PROBE_ATTEMPTS).find_map(|_| match self.http.get(&url, deadline) {
            Err(http_client::Error::Tls { text, .. }) => Some(("tls", text)),
            _ => None,
        })
    }

    pub(crate) fn fetch_metrics(&self, url: &str, deadline: Instant) -> Option<Metrics> {
        survey::fetch_metrics(&self.http, url, deadline)
    }
}
