//! The HTTP request builder.

use std::time::{Duration, Instant};

use bytes::Bytes;

/// An HTTP request with its method, URL, headers and body.
#[derive(Clone, Debug)]
pub struct Request {
    pub(crate) method: String,
    pub(crate) url: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Bytes,
    pub(crate) stall_timeout: Option<Duration>,
}

impl Request {
    /// Creates a request. [`Client::send`](crate::Client::send) rejects an invalid method, URL or header.
    pub fn new(method: &str, url: &str) -> Self {
        Self {
            method: method.to_owned(),
            url: url.to_owned(),
            headers: Vec::new(),
            body: Bytes::new(),
            stall_timeout: None,
        }
    }

    /// Creates a GET request.
    pub fn get(url: &str) -> Self {
        Self::new("GET", url)
    }

    /// Creates a POST request with a JSON body.
    pub fn post_json(url: &str, json: impl Into<Bytes>) -> Self {
        Self::new("POST", url).header("content-type", "application/json").body(json)
    }

    /// Returns the URL that the request is sent to.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets the body.
    #[must_use]
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Fails the request before its deadline if it makes no progress for this long: no response starts, and
    /// no body chunk is sent or received. Meant for transfers that may take hours.
    #[must_use]
    pub fn stall_timeout(mut self, stall_timeout: Duration) -> Self {
        self.stall_timeout = Some(stall_timeout);
        self
    }

    /// Returns the time by which the request must next make progress.
    pub(crate) fn progress_deadline(&self, deadline: Instant) -> Instant {
        progress_deadline(self.stall_timeout, deadline)
    }
}

pub(crate) fn progress_deadline(stall_timeout: Option<Duration>, deadline: Instant) -> Instant {
    stall_timeout.map_or(deadline, |stall_timeout| deadline.min(Instant::now() + stall_timeout))
}
