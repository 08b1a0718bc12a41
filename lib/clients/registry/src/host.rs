//! One registry's API endpoint and authentication scheme.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use crate::login::RegistryConfig;
use http_client::Request;
use url::Url;

use crate::challenge::Challenge;
use crate::client_pool::ClientPool;
use crate::error::with_context;
use crate::response::BufferedResponse;
use crate::retry::RetryBudget;
use crate::{Error, Result};

/// A registry that has responded to the API version check.
#[derive(Debug)]
pub(crate) struct Host {
    /// The name as it appears in image references.
    pub(crate) name: String,
    /// The root of its API, `…/v2/`.
    pub(crate) base_url: Url,
    /// The authentication challenge; `None` if the registry allows anonymous access.
    pub(crate) challenge: Option<Challenge>,
    pub(crate) config: Arc<RegistryConfig>,
    pub(crate) clients: Arc<ClientPool>,
}

impl Host {
    /// Discovers the registry's URL scheme and authentication challenge with `GET /v2/`.
    pub(crate) fn connect(
        name: &str,
        config: &Arc<RegistryConfig>,
        clients: &Arc<ClientPool>,
    ) -> Result<Self> {
        // Docker Hub serves its API under another host name than its images use.
        let server = if name == "docker.io" { "registry-1.docker.io" } else { name };
        let is_plain_http = config.plain_http_hosts.iter().any(|entry| entry == name);
        let scheme = if is_plain_http { "http" } else { "https" };
        let connect_with = |scheme: &str| {
            let url = format!("{scheme}://{server}/v2/");
            let base = Url::parse(&url).map_err(|error| Error::InvalidResponse {
                context: url.clone(),
                reason: error.to_string(),
            })?;
            let mut host = Self {
                name: name.to_owned(),
                base_url: base,
                challenge: None,
                config: Arc::clone(config),
                clients: Arc::clone(clients),
            };
            host.challenge = host.fetch_challenge(&url)?;
            Ok(host)
        };
        match connect_with(scheme) {
            // Loopback traffic cannot be intercepted, so a local registry without TLS is retried over HTTP.
            Err(error) if !is_plain_http && is_local(server) && is_tls_protocol_error(&error) => {
                connect_with("http")
            }
            result => result,
        }
    }

    fn fetch_challenge(&self, url: &str) -> Result<Option<Challenge>> {
        self.retry_budget().retry(|| {
            let client = self.clients.acquire().map_err(with_context(url))?;
            let response =
                client.send(&Request::get(url), self.request_deadline()).map_err(with_context(url))?;
            let challenge = Challenge::select(response.headers("www-authenticate"));
            match (response.status(), challenge) {
                (200..300, _) => Ok(None),
                (401, Some(challenge)) => Ok(Some(challenge.without_repository_scopes())),
                (401, None) => {
                    let reason = "it requires an unsupported kind of login".to_owned();
                    Err(Error::InvalidResponse { context: url.to_owned(), reason })
                }
                _ => Err(with_context(url)(
                    BufferedResponse::read(response).map_or_else(|error| error, BufferedResponse::into_error),
                )),
            }
        })
    }

    /// Returns the deadline for a short request that starts now.
    pub(crate) fn request_deadline(&self) -> Instant {
        self.config.deadline.min(Instant::now() + self.config.stall_timeout)
    }

    pub(crate) fn retry_budget(&self) -> RetryBudget {
        RetryBudget::new(self.config.deadline, self.config.max_attempts)
    }

    /// Whether `url` has the registry's origin, the only one that receives the `Authorization` header.
    pub(crate) fn is_same_origin(&self, url: &Url) -> bool {
        url.origin() == self.base_url.origin()
    }

    /// Whether a request to `url` is at least as confidential as one to the registry itself.
    pub(crate) fn is_secure_enough(&self, url: &Url) -> bool {
        url.scheme() == "https" || self.base_url.scheme() == "http" || is_local(url.authority())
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

/// Whether a host, with or without a port, is localhost or a loopback address.
fn is_local(server: &str) -> bool {
    let host = match server.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => server,
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Whether the TLS handshake failed for a reason other than an untrusted certificate.
fn is_tls_protocol_error(error: &Error) -> bool {
    matches!(error, Error::Request { source, .. } if source.code() == "tls")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_hosts_are_local() {
        for local in ["localhost", "localhost:5000", "127.0.0.1:5000", "127.9.9.9", "[::1]:5000", "[::1]"] {
            assert!(is_local(local), "{local}");
        }
        for remote in
            ["registry.lan", "localhost.lan:5000", "10.0.0.1:5000", "[2001:db8::1]:5000", "127.0.0.1.lan"]
        {
            assert!(!is_local(remote), "{remote}");
        }
    }
}
