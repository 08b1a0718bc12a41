//! The connection pools of a client: one for direct connections, and one for each proxy.

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use connection::tls::{causes, client_config_for_name};
use connection::{Address, Proxy, ProxyUrl};
use reqwest::Url;
use reqwest::redirect::Policy;

use crate::error::root_message;
use crate::{Error, Options, Result, failover, tunnel};

/// The settings for new connections, and the pools that were needed so far.
pub(crate) struct Transport {
    tls: rustls::ClientConfig,
    proxy: Proxy,
    resolve: Vec<(String, SocketAddr)>,
    unix_socket: Option<PathBuf>,
    connect_timeout: Option<Duration>,
    pools: Mutex<HashMap<Option<ProxyUrl>, reqwest::Client>>,
}

/// The way that one request takes.
pub(crate) struct Route {
    pub(crate) url: Url,
    server: Address,
    pub(crate) proxy: Option<ProxyUrl>,
    pub(crate) http: reqwest::Client,
}

impl Transport {
    pub(crate) fn new(options: &Options) -> Result<Self> {
        // Libraries that build their own configuration need a default provider. It can only be ring (deny.toml).
        let _ = connection::tls::crypto_provider().install_default();
        let mut tls = client_config_for_name(
            &options.trust,
            options.identity.as_ref(),
            options.server_name.as_deref(),
        )?;
        if options.offers_http2 {
            tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        }

        Ok(Self {
            tls,
            proxy: options.proxy.clone(),
            resolve: options.resolve.clone(),
            unix_socket: options.unix_socket.clone(),
            connect_timeout: options
                .connect_timeout
                .or((options.servers.len() > 1).then_some(failover::CONNECT_TIMEOUT)),
            pools: Mutex::default(),
        })
    }

    /// Selects the proxy and the pool for a URL.
    pub(crate) fn route(&self, url: &str, deadline: Instant) -> Result<Route> {
        let url = Url::parse(url).map_err(|error| Error::Request(error.to_string()))?;
        let (Some(host), Some(port)) = (url.host_str(), url.port_or_known_default()) else {
            return Err(Error::Request("not an http:// or https:// URL".into()));
        };
        let server = Address { host: host.trim_matches(['[', ']']).to_owned(), port };

        // A proxy would resolve the name itself, and miss the address that overrides it.
        let is_overridden = self.resolve.iter().any(|(name, _)| name.eq_ignore_ascii_case(host));
        let proxy = match self.proxy {
            Proxy::Environment(_) if is_overridden => None,
            _ => self.proxy.route(url.scheme(), &server, deadline)?.cloned(),
        };
        let mut pools = self.pools.lock().unwrap_or_else(PoisonError::into_inner);
        let http = if let Some(pool) = pools.get(&proxy) {
            pool.clone()
        } else {
            let pool = self
                .build_pool(proxy.as_ref())
                .map_err(|error| Error::Request(root_message(&error.without_url())))?;
            pools.insert(proxy.clone(), pool.clone());
            pool
        };
        Ok(Route { url, server, proxy, http })
    }

    fn build_pool(&self, proxy: Option<&ProxyUrl>) -> reqwest::Result<reqwest::Client> {
        let mut builder = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .user_agent("bareplane")
            .tls_backend_preconfigured(self.tls.clone());
        for (host, address) in &self.resolve {
            builder = builder.resolve(host, *address);
        }

        if let Some(path) = &self.unix_socket {
            builder = builder.unix_socket(path.as_path());
        }
        if let Some(timeout) = self.connect_timeout {
            builder = builder.connect_timeout(timeout);
        }
        if let Some(proxy) = proxy {
            // Like Go, let a SOCKS 5 proxy resolve the name: this host often cannot.
            let url = proxy.url_with_credentials().replacen("socks5://", "socks5h://", 1);
            builder = builder.proxy(reqwest::Proxy::all(url)?);
        }

        builder.build()
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport").field("proxy", &self.proxy).finish_non_exhaustive()
    }
}

impl Route {
    /// Converts the error of a request, and finds out why the proxy refused a tunnel.
    pub(crate) fn convert_error(&self, error: reqwest::Error, deadline: Instant) -> Error {
        let Some(proxy) = &self.proxy else { return error.into() };
        // hyper-util does not export the error type of its tunnels.
        let has_cause = |text| causes(&error).any(|cause| cause.to_string() == text);
        if has_cause("tunnel error: proxy authorization required") {
            Error::ProxyRefusal(Some(407))
        } else if has_cause("tunnel error: unsuccessful") {
            Error::ProxyRefusal(tunnel::refusal_status(proxy, &self.server, deadline))
        } else {
            error.into()
        }
    }
}
