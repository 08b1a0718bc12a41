//! One registry: where it is, and what it asks of who comes.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use crate::login::Access;
use http_client::Request;
use url::Url;

use crate::answer::Answer;
use crate::challenge::Challenge;
use crate::clients::Clients;
use crate::error::asking;
use crate::patience::Patience;
use crate::{Error, Result};

/// A registry that has answered.
#[derive(Debug)]
pub(crate) struct Host {
    /// As references name it.
    pub(crate) name: String,
    /// The root of its API, `…/v2/`.
    pub(crate) base: Url,
    /// What it asks of who comes; `None` if it lets everybody in.
    pub(crate) challenge: Option<Challenge>,
    pub(crate) access: Arc<Access>,
    pub(crate) clients: Arc<Clients>,
}

impl Host {
    /// Finds out how a registry is spoken to: `GET /v2/`.
    pub(crate) fn greet(name: &str, access: &Arc<Access>, clients: &Arc<Clients>) -> Result<Self> {
        // Docker's own registry answers under another name than its images have.
        let server = if name == "docker.io" { "registry-1.docker.io" } else { name };
        let is_plain = access.plain.iter().any(|plain| plain == name);
        let scheme = if is_plain { "http" } else { "https" };
        let greet = |scheme: &str| {
            let what = format!("{scheme}://{server}/v2/");
            let base = Url::parse(&what)
                .map_err(|error| Error::Nonsense { what: what.clone(), why: error.to_string() })?;
            let mut host = Self {
                name: name.to_owned(),
                base,
                challenge: None,
                access: Arc::clone(access),
                clients: Arc::clone(clients),
            };
            host.challenge = host.challenged(&what)?;
            Ok(host)
        };
        match greet(scheme) {
            // On this machine nobody listens in: what does not speak TLS is spoken to without.
            Err(error) if !is_plain && is_local(server) && speaks_no_tls(&error) => greet("http"),
            greeted => greeted,
        }
    }

    fn challenged(&self, what: &str) -> Result<Option<Challenge>> {
        self.patience().with(|| {
            let client = self.clients.lend().map_err(asking(what))?;
            let answer = client.send(&Request::get(what), self.soon()).map_err(asking(what))?;
            let challenge = Challenge::among(answer.headers("www-authenticate"));
            match (answer.status(), challenge) {
                (200..300, _) => Ok(None),
                (401, Some(challenge)) => Ok(Some(challenge.of_no_repository())),
                (401, None) => {
                    let why = "it requires an unsupported kind of login".to_owned();
                    Err(Error::Nonsense { what: what.to_owned(), why })
                }
                _ => Err(asking(what)(Answer::read(answer).map_or_else(|error| error, Answer::refusal))),
            }
        })
    }

    /// When a short call has to be answered.
    pub(crate) fn soon(&self) -> Instant {
        self.access.deadline.min(Instant::now() + self.access.stall)
    }

    pub(crate) fn patience(&self) -> Patience {
        Patience::new(self.access.deadline, self.access.tries)
    }

    /// Whether a URL is the registry's own: only there our ticket is shown.
    pub(crate) fn is_own(&self, url: &Url) -> bool {
        url.origin() == self.base.origin()
    }

    /// Whether what is sent there is as hidden from others as what the registry itself gets.
    pub(crate) fn is_as_safe(&self, url: &Url) -> bool {
        url.scheme() == "https" || self.base.scheme() == "http" || is_local(url.authority())
    }

    /// Where an answer sends us, from the URL it came from.
    pub(crate) fn follow(&self, from: &Url, location: &str) -> Result<Url> {
        let nonsense = |why: &str| Error::Nonsense { what: from.to_string(), why: why.to_owned() };
        let mut to = from.join(location).map_err(|_| nonsense("it redirects without a URL"))?;
        // Behind a proxy a registry may not know that it is spoken to with TLS.
        let own = |url: &Url| (url.host_str().map(str::to_owned), url.port());
        if to.scheme() == "http" && self.base.scheme() == "https" && own(&to) == own(&self.base) {
            let _ = to.set_scheme("https");
        }
        if !self.is_as_safe(&to) {
            return Err(nonsense("it redirects to an address without TLS"));
        }
        Ok(to)
    }
}

/// Whether a host, with or without a port, is this machine.
fn is_local(server: &str) -> bool {
    let host = match server.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => server,
    };
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Whether a server answered a handshake with something else, rather than with a certificate nobody knows.
fn speaks_no_tls(error: &Error) -> bool {
    matches!(error, Error::Call { source, .. } if source.code() == "tls")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machine_is_local() {
        for local in ["localhost", "localhost:5000", "127.0.0.1:5000", "127.9.9.9", "[::1]:5000", "[::1]"] {
            assert!(is_local(local), "{local}");
        }
        for far in
            ["registry.lan", "localhost.lan:5000", "10.0.0.1:5000", "[2001:db8::1]:5000", "127.0.0.1.lan"]
        {
            assert!(!is_local(far), "{far}");
        }
    }
}
