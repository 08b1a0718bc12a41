//! Decides whether a server is reached directly or through a forward proxy.

mod no_proxy;
mod url;

use std::collections::HashMap;
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::{Address, Error, Result};

pub use url::ProxyUrl;

/// The longest wait for a name. The resolver tries the second name server after five seconds.
const MAX_LOOKUP_TIME: Duration = Duration::from_secs(6);
/// The time after which a name that was public, or whose lookup was slow, is looked up again.
const PUBLIC_NAME_TTL: Duration = Duration::from_mins(1);
/// The time after which an unknown name is looked up again: it may be a service that is just starting.
const UNKNOWN_NAME_TTL: Duration = Duration::from_secs(1);

/// The proxy setting of a client.
#[derive(Clone, Debug, Default)]
pub enum Proxy {
    /// No proxy.
    #[default]
    Direct,
    /// This proxy for every server, whatever its address and `NO_PROXY`.
    Forced(ProxyUrl),
    /// The proxies of the environment, except for private addresses and the hosts in `NO_PROXY`.
    Environment(Arc<ProxyEnvironment>),
}

impl Proxy {
    /// Builds the setting from `https_proxy`, `http_proxy`, `all_proxy` and `no_proxy`, which `variable` looks
    /// up. As in curl, the lower-case name wins over the upper-case one; the two `no_proxy` lists add up.
    ///
    /// An invalid proxy URL is an error only once [`Proxy::route`] selects it.
    pub fn from_variables(variable: impl Fn(&str) -> Option<String>) -> Self {
        // In a CGI program, HTTP_PROXY is the request's `Proxy` header (CVE-2016-5385).
        let is_cgi = variable("REQUEST_METHOD").is_some();
        let first_set = |names: [&'static str; 4]| {
            names.into_iter().filter(|name| !(is_cgi && *name == "HTTP_PROXY")).find_map(|name| {
                let value =
                    variable(name).filter(|value| !value.trim().trim_matches(['"', '\'']).is_empty())?;
                Some(value.parse().map_err(|error| format!("{name}: {error}")))
            })
        };

        let https = first_set(["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"]);
        let http = first_set(["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"]);
        if https.is_none() && http.is_none() {
            return Self::Direct;
        }

        let no_proxy = ["no_proxy", "NO_PROXY"].map(|name| variable(name).unwrap_or_default()).join(",");
        Self::Environment(Arc::new(ProxyEnvironment { https, http, no_proxy, names: Mutex::default() }))
    }

    /// Returns the proxy for a URL with this scheme and server, or `None` to connect directly.
    ///
    /// With proxies from the environment this looks the name up, and blocks for at most two thirds of the time
    /// until `deadline`. A name that does not resolve goes through the proxy, which may know it.
    ///
    /// # Errors
    /// Fails if the selected variable is not a proxy URL.
    pub fn route(&self, scheme: &str, server: &Address, deadline: Instant) -> Result<Option<&ProxyUrl>> {
        match self {
            Self::Direct => Ok(None),
            Self::Forced(url) => Ok(Some(url)),
            Self::Environment(environment) => environment.route(scheme, server, || {
                let now = Instant::now();
                let time_left = deadline.saturating_duration_since(now);
                crate::resolve(server, now + MAX_LOOKUP_TIME.min(time_left / 3 * 2))
            }),
        }
    }
}

/// The proxy variables, and the names that were looked up for them.
pub struct ProxyEnvironment {
    https: Option<std::result::Result<ProxyUrl, String>>,
    http: Option<std::result::Result<ProxyUrl, String>>,
    no_proxy: String,
    names: Mutex<HashMap<String, Location>>,
}

#[derive(Clone, Copy)]
enum Location {
    /// Never expires, so that an outage of the name service does not send internal requests to the proxy.
    Private,
    Outside {
        expires_at: Instant,
    },
}

impl ProxyEnvironment {
    fn route(
        &self,
        scheme: &str,
        server: &Address,
        lookup: impl FnOnce() -> io::Result<Vec<SocketAddr>>,
    ) -> Result<Option<&ProxyUrl>> {
        let proxy = if scheme.eq_ignore_ascii_case("http") { &self.http } else { &self.https };
        let Some(proxy) = proxy else { return Ok(None) };
        if no_proxy::matches(&self.no_proxy, server) || self.is_private(server, lookup) {
            return Ok(None);
        }
        let hint = "correct the variable, or connect directly with --proxy none";
        proxy.as_ref().map(Some).map_err(|message| Error::with_hint(message, hint))
    }

    fn is_private(&self, server: &Address, lookup: impl FnOnce() -> io::Result<Vec<SocketAddr>>) -> bool {
        if let Some(ip) = literal_ip(server) {
            return is_private_address(ip);
        }

        let name = server.host.trim_end_matches('.').to_ascii_lowercase();
        // RFC 6761 §6.3; a container may lack the entry in /etc/hosts.
        if name.rsplit('.').next() == Some("localhost") {
            return true;
        }

        let names = || self.names.lock().unwrap_or_else(PoisonError::into_inner);
        let started_at = Instant::now();
        let cached = names().get(&name).copied();
        match cached {
            Some(Location::Private) => return true,
            Some(Location::Outside { expires_at }) if started_at < expires_at => return false,
            _ => {}
        }

        let location = match lookup() {
            Ok(addresses) if addresses.iter().any(|address| is_private_address(address.ip())) => {
                Location::Private
            }
            Err(error)
                if error.kind() != io::ErrorKind::TimedOut && started_at.elapsed() < UNKNOWN_NAME_TTL =>
            {
                Location::Outside { expires_at: Instant::now() + UNKNOWN_NAME_TTL }
            }
            _ => Location::Outside { expires_at: Instant::now() + PUBLIC_NAME_TTL },
        };
        names().insert(name, location);
        matches!(location, Location::Private)
    }
}

impl fmt::Debug for ProxyEnvironment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("ProxyEnvironment");
        fields.field("https", &self.https).field("http", &self.http).finish_non_exhaustive()
    }
}

/// Returns the server's IP address, without a zone; `None` if its host is a name.
fn literal_ip(server: &Address) -> Option<IpAddr> {
    server.host.split('%').next()?.parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

/// Whether an address is loopback, link-local or private (RFC 1918, RFC 4193, and the shared range of RFC 6598
/// that pod networks and VPNs use).
fn is_private_address(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let is_shared = matches!(ip.octets(), [100, 64..=127, ..]);
            ip.is_loopback() || ip.is_unspecified() || ip.is_link_local() || ip.is_private() || is_shared
        }
        IpAddr::V6(ip) => {
            ip.is_loopback() || ip.is_unspecified() || ip.is_unicast_link_local() || ip.is_unique_local()
        }
    }
}

#[cfg(test)]
mod tests;
