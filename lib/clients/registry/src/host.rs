//! One server's API root and authentication scheme, and whether it is up.

use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::{Duration, Instant};

use connection::Proxy;
use connection::tls::{Identity, Trust, read_ca_file};
use http_client::{Options, Request};
use url::Url;

use crate::challenge::Challenge;
use crate::client_pool::ClientPool;
use crate::endpoint::{Endpoint, EndpointTls};
use crate::error::{is_plain_http_server, with_context};
use crate::login::RegistryConfig;
use crate::response::BufferedResponse;
use crate::{Error, Result};

/// The time for which a server that failed is asked only after the others.
const DOWN_TIME: Duration = Duration::from_mins(5);

/// A registry or mirror that is contacted when it is first needed.
#[derive(Debug)]
pub(crate) struct LazyHost {
    pub(crate) endpoint: Endpoint,
    config: Arc<RegistryConfig>,
    clients: Arc<ClientPool>,
    host: Mutex<Option<Arc<Host>>>,
    failed_at: Mutex<Option<Instant>>,
    warning: Once,
}

impl LazyHost {
    /// Reads the endpoint's certificates. Without any, it shares `clients`.
    pub(crate) fn new(
        endpoint: Endpoint,
        config: &Arc<RegistryConfig>,
        clients: &Arc<ClientPool>,
    ) -> Result<Self> {
        let clients = if endpoint.tls == EndpointTls::default() {
            Arc::clone(clients)
        } else {
            let options = with_tls(config.http.clone(), &endpoint.tls)
                .map_err(|source| Error::Certificates { host: endpoint.authority.clone(), source })?;
            Arc::new(clients.with_options(options))
        };

        if endpoint.tls.skip_verify && !endpoint.is_plain_http {
            (config.warn)(&format!("skip_verify: the certificate of {} is not verified", endpoint.authority));
        }

        let config = Arc::clone(config);
        Ok(Self {
            endpoint,
            config,
            clients,
            host: Mutex::default(),
            failed_at: Mutex::default(),
            warning: Once::new(),
        })
    }

    /// Returns the host, after running the API version check if it has not succeeded yet.
    pub(crate) fn connect(&self, max_attempts: u32) -> Result<Arc<Host>> {
        let mut cached_host = self.host.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(host) = &*cached_host {
            return Ok(Arc::clone(host));
        }
        let host = self.config.retry().max_attempts(max_attempts).run(|| self.discover())?;
        Ok(Arc::clone(cached_host.insert(Arc::new(host))))
    }

    /// Discovers the URL scheme and the authentication challenge with `GET /v2/`.
    fn discover(&self) -> Result<Host> {
        let Endpoint { authority, api_path, .. } = &self.endpoint;
        // Docker Hub serves its API under another host name than its images use.
        let server = if authority == "docker.io" { "registry-1.docker.io" } else { authority };
        let connect_with = |scheme: &str| {
            let url = format!("{scheme}://{server}{api_path}");
            let base_url = Url::parse(&url).map_err(|error| Error::InvalidResponse {
                context: url.clone(),
                reason: error.to_string(),
            })?;
            let mut host = Host {
                endpoint: self.endpoint.clone(),
                base_url,
                challenge: None,
                config: Arc::clone(&self.config),
                clients: Arc::clone(&self.clients),
            };
            host.challenge = host.fetch_challenge(&url)?;
            Ok(host)
        };

        if self.endpoint.is_plain_http || self.config.plain_http_hosts.contains(authority) {
            return connect_with("http");
        }

        // Loopback traffic cannot be intercepted, so a local registry without TLS is retried over HTTP. That
        // does not hold through a proxy, and a pinned certificate must not be optional.
        let Options { trust, proxy, .. } = &self.config.http;
        let may_omit_tls = values::Address::is_local(server)
            && !matches!(proxy, Proxy::Forced(_))
            && !matches!(trust, Trust::Fingerprints(_));

        match connect_with("https") {
            Err(Error::Request { source, .. }) if may_omit_tls && is_plain_http_server(&source) => {
                connect_with("http")
            }
            result => result,
        }
    }

    pub(crate) fn mark_down(&self) {
        *self.failed_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    pub(crate) fn is_down(&self) -> bool {
        let failed_at = self.failed_at.lock().unwrap_or_else(PoisonError::into_inner);
        failed_at.is_some_and(|failed_at| failed_at.elapsed() < DOWN_TIME)
    }

    /// Reports the first problem with this server; a large image would repeat it for every layer.
    pub(crate) fn warn_once(&self, message: impl FnOnce() -> String) {
        self.warning.call_once(|| (self.config.warn)(&message()));
    }
}

/// Applies a server's own TLS settings. As in Docker and containerd, its CAs add to the others, because it may
/// redirect to a token server or a storage service with a public certificate.
fn with_tls(mut options: Options, tls: &EndpointTls) -> connection::Result<Options> {
    let certificates =
        tls.ca_files.iter().map(|path| read_ca_file(path)).collect::<connection::Result<Vec<_>>>()?.concat();
    options.trust = match options.trust {
        _ if tls.skip_verify => Trust::Insecure,
        Trust::Insecure => Trust::Insecure,
        trust if certificates.is_empty() => trust,
        Trust::System => Trust::SystemAndCa(certificates),
        Trust::Ca(others) => Trust::Ca([others, certificates].concat()),
        _ => Trust::Ca(certificates),
    };

    if let Some((certificate, key)) = &tls.client_files {
        options.identity = Some(Identity::from_files(certificate, key)?);
    }
    Ok(options)
}

/// A server that has responded to the API version check.
#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) endpoint: Endpoint,
    /// The root of its API, `…/v2/`.
    pub(crate) base_url: Url,
    /// The authentication challenge; `None` if the registry allows anonymous access.
    pub(crate) challenge: Option<Challenge>,
    pub(crate) config: Arc<RegistryConfig>,
    pub(crate) clients: Arc<ClientPool>,
}

impl Host {
    fn fetch_challenge(&self, url: &str) -> Result<Option<Challenge>> {
        let client = self.clients.acquire().map_err(with_context(url))?;
        let response = client
            .send(&self.with_headers(Request::get(url)), self.request_deadline())
            .map_err(with_context(url))?;
        let challenge = Challenge::select(response.headers("www-authenticate"));

        match (response.status(), challenge) {
            (200..300, _) => Ok(None),
            // A server with its own API root need not offer the check.
            (404, _) if !self.endpoint.api_path.ends_with("/v2/") => Ok(None),
            (401, Some(challenge)) => Ok(Some(challenge.without_repository_scopes())),
            (401, None) => {
                let reason = "it requires an unsupported kind of login".to_owned();
                Err(Error::InvalidResponse { context: url.to_owned(), reason })
            }
            _ => Err(with_context(url)(
                BufferedResponse::read(response).map_or_else(|error| error, BufferedResponse::into_error),
            )),
        }
    }

    /// Adds the endpoint's extra headers to a request for its origin.
    pub(crate) fn with_headers(&self, request: Request) -> Request {
        self.endpoint.headers.iter().fold(request, |request, (name, value)| request.header(name, value))
    }

    /// Returns the deadline for a short request that starts now.
    pub(crate) fn request_deadline(&self) -> Instant {
        self.config.deadline.min(Instant::now() + self.config.stall_timeout)
    }

    /// Whether `url` has the registry's origin, the only one that receives the `Authorization` header.
    pub(crate) fn is_same_origin(&self, url: &Url) -> bool {
        url.origin() == self.base_url.origin()
    }

    /// Whether a request to `url` is at least as confidential as one to the registry itself.
    pub(crate) fn is_secure_enough(&self, url: &Url) -> bool {
        url.scheme() == "https"
            || self.base_url.scheme() == "http"
            || values::Address::is_local(url.authority())
    }

    /// Resolves a `Location` header against the URL of its request, rejecting a downgrade from TLS.
    pub(crate) fn resolve_location(&self, request_url: &Url, location: &str) -> Result<Url> {
        let invalid_response_error = |reason: &str| Error::InvalidResponse {
            context: request_url.to_string(),
            reason: reason.to_owned(),
        };
        let mut target =
            request_url.join(location).map_err(|_| invalid_response_error("it redirects without a URL"))?;

        // A registry behind a proxy may not know that its clients use TLS.
        let host_and_port = |url: &Url| (url.host_str().map(str::to_owned), url.port());
        if target.scheme() == "http"
            && self.base_url.scheme() == "https"
            && host_and_port(&target) == host_and_port(&self.base_url)
        {
            let _ = target.set_scheme("https");
        }
        if !self.is_secure_enough(&target) {
            return Err(invalid_response_error("it redirects to an address without TLS"));
        }

        Ok(target)
    }
}
