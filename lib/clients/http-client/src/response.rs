//! HTTP responses and readers for their bodies.

use std::io::{self, Read};
use std::time::{Duration, Instant, SystemTime};

use bytes::{Buf, Bytes};
use connection::ProxyUrl;
use serde::de::DeserializeOwned;

use crate::request::progress_deadline;
use crate::{Client, Error, Result, retry_after};

/// The maximum number of bytes quoted from an error response.
const MAX_QUOTED_BYTES: u64 = 512;

/// An HTTP response whose body has not been read.
#[derive(Debug)]
pub struct Response {
    inner: reqwest::Response,
    client: Client,
    proxy: Option<ProxyUrl>,
    stall_timeout: Option<Duration>,
    deadline: Instant,
}

impl Response {
    pub(crate) fn new(
        inner: reqwest::Response,
        client: Client,
        proxy: Option<ProxyUrl>,
        stall_timeout: Option<Duration>,
        deadline: Instant,
    ) -> Self {
        Self { inner, client, proxy, stall_timeout, deadline }
    }

    /// Returns the HTTP status.
    pub fn status(&self) -> u16 {
        self.inner.status().as_u16()
    }

    /// Returns a header's value; `None` if it is missing or not text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.inner.headers().get(name)?.to_str().ok()
    }

    /// Returns all values of a repeated header, skipping those that are not text.
    pub fn headers(&self, name: &str) -> impl Iterator<Item = &str> {
        self.inner.headers().get_all(name).iter().filter_map(|value| value.to_str().ok())
    }

    /// Returns the body length in bytes, if the server states it.
    pub fn content_length(&self) -> Option<u64> {
        self.inner.content_length()
    }

    /// Returns the delay requested by `Retry-After`, if any.
    pub fn retry_after(&self) -> Option<Duration> {
        retry_after::parse(self.header("retry-after")?, SystemTime::now())
    }

    /// Returns the server's time from the `Date` header, which has a resolution of one second.
    pub fn date(&self) -> Option<SystemTime> {
        httpdate::parse_http_date(self.header("date")?).ok()
    }

    /// Returns the proxy if this response may be its own error page instead of the server's response: the request
    /// was plain HTTP, and the body is not an API's JSON or XML.
    pub fn answering_proxy(&self) -> Option<&ProxyUrl> {
        let content_type = self.header("content-type").unwrap_or_default();
        let is_from_api = content_type.contains("json") || content_type.contains("/xml");
        self.proxy.as_ref().filter(|_| self.inner.url().scheme() == "http" && !is_from_api)
    }

    /// Returns the response if its status is 2xx.
    ///
    /// # Errors
    /// Otherwise returns [`Error::Status`] with the start of the body.
    pub fn error_for_status(self) -> Result<Self> {
        let status = self.status();
        if (200..300).contains(&status) {
            return Ok(self);
        }

        let retry_after = self.retry_after();
        let proxy = self.answering_proxy().cloned();
        let location = self.header("location").filter(|_| (300..400).contains(&status));
        let mut body = location.map_or_default(|location| format!("it redirects to {location}").into_bytes());
        if body.is_empty() {
            // The status is the error, so a failure to read the body is ignored.
            let _ = self.reader().take(MAX_QUOTED_BYTES).read_to_end(&mut body);
        }

        let body_excerpt = String::from_utf8_lossy(&body);
        let body_excerpt: String = body_excerpt.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut body_excerpt: String = body_excerpt.chars().filter(|c| !c.is_control()).collect();
        if let Some(proxy) = proxy {
            let title = body_excerpt.split_once("<title>").and_then(|(_, rest)| rest.split('<').next());
            let page = title.unwrap_or(&body_excerpt);
            let separator = if page.is_empty() { "" } else { " " };
            body_excerpt = format!("(through the proxy {proxy}){separator}{page}");
        }
        Err(Error::Status { status, retry_after, text: body_excerpt })
    }

    /// Reads the whole body, of at most `limit_bytes`.
    ///
    /// # Errors
    /// Fails if the body is longer, is truncated, or does not arrive by the deadline.
    pub fn bytes(self, limit_bytes: u64) -> Result<Vec<u8>> {
        let mut reader = self.reader();
        let mut body = Vec::new();
        while let Some(chunk) = reader.next_chunk()? {
            if (body.len() + chunk.len()) as u64 > limit_bytes {
                return Err(Error::TooLong { limit_bytes });
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    /// Reads the whole body as UTF-8, of at most `limit_bytes`.
    ///
    /// # Errors
    /// Fails like [`Response::bytes`], or if the body is not UTF-8.
    pub fn text(self, limit_bytes: u64) -> Result<String> {
        String::from_utf8(self.bytes(limit_bytes)?).map_err(|error| Error::InvalidBody(error.to_string()))
    }

    /// Reads the whole body as JSON, of at most `limit_bytes`.
    ///
    /// # Errors
    /// Fails like [`Response::bytes`], or if the body cannot be deserialized as `T`.
    pub fn json<T: DeserializeOwned>(self, limit_bytes: u64) -> Result<T> {
        let body = self.bytes(limit_bytes)?;
        serde_json::from_slice(&body).map_err(|error| {
            // Login pages are served as HTML with status 200.
            let is_html = body.trim_ascii_start().starts_with(b"<");
            Error::InvalidBody(if is_html {
                "it is a web page, not JSON".to_owned()
            } else {
                let json = serde_json::from_slice(&body).ok();
                json.and_then(|json| crate::decode::<T>(&json).err()).unwrap_or_else(|| error.to_string())
            })
        })
    }

    /// Returns a streaming reader for the body, under the request's deadline.
    pub fn reader(self) -> BodyReader {
        BodyReader { response: self, unread_bytes: Bytes::new() }
    }
}

/// Streaming reader for a response body. Its [`io::Error`]s wrap an [`Error`].
#[derive(Debug)]
pub struct BodyReader {
    response: Response,
    /// Bytes that have arrived but have not been read yet.
    unread_bytes: Bytes,
}

impl BodyReader {
    fn next_chunk(&mut self) -> Result<Option<Bytes>> {
        let Response { inner, client, proxy, stall_timeout, deadline } = &mut self.response;
        let chunk_result = client.block_on_until(progress_deadline(*stall_timeout, *deadline), inner.chunk());
        chunk_result.and_then(|chunk| Ok(chunk?)).map_err(|error| error.through(proxy.as_ref()))
    }
}

impl Read for BodyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread_bytes.is_empty() {
            match self.next_chunk().map_err(io::Error::other)? {
                None => return Ok(0),
                Some(chunk) => self.unread_bytes = chunk,
            }
        }
        let length = buffer.len().min(self.unread_bytes.len());
        self.unread_bytes.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}
