//! What is asked.

use std::time::{Duration, Instant};

use bytes::Bytes;

/// One request: a method, a URL, headers, a body.
#[derive(Clone, Debug)]
pub struct Request {
    pub(crate) method: String,
    pub(crate) url: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: Bytes,
    pub(crate) stall: Option<Duration>,
}

impl Request {
    /// Any method. What is no method, URL or header, [`Client::send`](crate::Client::send) refuses.
    pub fn new(method: &str, url: &str) -> Self {
        Self {
            method: method.to_owned(),
            url: url.to_owned(),
            headers: Vec::new(),
            body: Bytes::new(),
            stall: None,
        }
    }

    /// A GET.
    pub fn get(url: &str) -> Self {
        Self::new("GET", url)
    }

    /// A POST of a JSON text.
    pub fn post_json(url: &str, json: impl Into<Bytes>) -> Self {
        Self::new("POST", url).header("content-type", "application/json").body(json)
    }

    /// Where it goes.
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

    /// Gives the call up before its deadline if nothing moves for so long: no
    /// answer begins, no piece of a body comes or goes. For what may rightly take hours.
    #[must_use]
    pub fn stall(mut self, stall: Duration) -> Self {
        self.stall = Some(stall);
        self
    }

    /// When the next thing has to have moved.
    pub(crate) fn patience(&self, deadline: Instant) -> Instant {
        patience(self.stall, deadline)
    }
}

pub(crate) fn patience(stall: Option<Duration>, deadline: Instant) -> Instant {
    stall.map_or(deadline, |stall| deadline.min(Instant::now() + stall))
}
