//! Failover between equivalent servers, such as the nodes of a cluster.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};

use crate::{Error, Request, Response, Result};

/// The time limit for connecting to one of several servers. It allows for two lost SYNs, and leaves time for the
/// other servers.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The base URLs of the servers, and the one in use. A server stays in use until it fails.
#[derive(Debug)]
pub(crate) struct Servers {
    urls: Vec<String>,
    current: AtomicUsize,
}

impl Servers {
    pub(crate) fn new(urls: &[String]) -> Self {
        Self { urls: urls.to_vec(), current: AtomicUsize::new(0) }
    }

    /// Sends a request through `send`, which gets the URL to use.
    ///
    /// A request for the first server goes to the current one. If that fails, the next one becomes current, and
    /// gets the request if it only reads or cannot have arrived. Each server is tried at most once.
    pub(crate) fn send(
        &self,
        request: &Request,
        deadline: Instant,
        mut send: impl FnMut(&str) -> Result<Response>,
    ) -> Result<Response> {
        let Some(path) = self.path_of(&request.url) else { return send(&request.url) };
        let is_safe = ["GET", "HEAD"].contains(&request.method.as_str());
        let mut index = self.current.load(Ordering::Relaxed);
        let mut failures = Vec::new();

        loop {
            let result = send(&format!("{}{path}", self.urls[index]));
            let can_repeat = match &result {
                Ok(response) if !(502..=504).contains(&response.status()) => return result,
                Err(Error::Request(_) | Error::File(_) | Error::Stopped(_)) => return result,
                Ok(_) => is_safe,
                Err(error) => is_safe || !error.may_have_arrived(),
            };

            let next = (index + 1) % self.urls.len();
            // Another thread may have moved on already.
            let _ = self.current.compare_exchange(index, next, Ordering::Relaxed, Ordering::Relaxed);
            let is_last = !can_repeat || failures.len() + 1 == self.urls.len() || Instant::now() >= deadline;
            let error = match result {
                Ok(response) if is_last => return Ok(response),
                Ok(response) => Error::Status {
                    status: response.status(),
                    retry_after: response.retry_after(),
                    text: String::new(),
                },
                Err(error) => error,
            };

            failures.push((self.urls[index].clone(), error));
            if is_last {
                return Err(Error::Servers(ServerFailures(failures)));
            }
            index = next;
        }
    }

    /// Returns what follows the first server's URL; `None` for another URL, or without alternatives.
    fn path_of<'a>(&self, url: &'a str) -> Option<&'a str> {
        let [first, _, ..] = self.urls.as_slice() else { return None };
        url.strip_prefix(first.as_str()).filter(|path| path.is_empty() || path.starts_with(['/', '?']))
    }
}

/// The servers that a request was sent to, at least one, and their failures.
#[derive(Debug)]
pub struct ServerFailures(Vec<(String, Error)>);

impl ServerFailures {
    /// Returns the failure that decides the code and the kind: the last transient one, since a retry may then
    /// succeed, or else the last.
    pub(crate) fn decisive(&self) -> &Error {
        let transient = self.0.iter().rposition(|(_, error)| error.kind() == FaultKind::Unavailable);
        &self.0[transient.unwrap_or(self.0.len() - 1)].1
    }

    pub(crate) fn errors(&self) -> impl Iterator<Item = &Error> {
        self.0.iter().map(|(_, error)| error)
    }
}

impl std::fmt::Display for ServerFailures {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let failures: Vec<_> = self.0.iter().map(|(url, error)| format!("{url}: {error}")).collect();
        f.write_str(&failures.join("; "))
    }
}
