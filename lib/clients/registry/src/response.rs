//! A registry response whose body has been read into memory.

use std::time::Duration;

use http_client::Response;
use oci::{Digest, MAX_DOCUMENT_BYTES};

/// The status, the relevant headers and the body of a registry response.
#[derive(Debug)]
pub(crate) struct BufferedResponse {
    pub(crate) status: u16,
    /// The content digest that the registry reports in `Docker-Content-Digest`.
    pub(crate) digest: Option<Digest>,
    pub(crate) media_type: Option<String>,
    pub(crate) location: Option<String>,
    /// The `Link` header, which points to the next page.
    pub(crate) link: Option<String>,
    /// The number of bytes of an upload that the registry has, derived from the last offset in `Range`.
    pub(crate) received_bytes: Option<u64>,
    /// Whether `Range` starts with `bytes=`. The specification has no unit there, so this identifies Quay.
    pub(crate) has_range_unit: bool,
    /// The `Content-Length`, which for a HEAD request is the size of the content.
    pub(crate) content_length: Option<u64>,
    /// Whether the registry sent `OCI-Subject`, which means that it tracks the manifest as a referrer.
    pub(crate) has_subject: bool,
    retry_after: Option<Duration>,
    /// The proxy, if the response may be its own error page.
    proxy: Option<String>,
    pub(crate) body: Vec<u8>,
}

impl BufferedResponse {
    /// Reads a response whose body has at most 4 MiB.
    pub(crate) fn read(response: Response) -> http_client::Result<Self> {
        Self::read_with_limit(response, MAX_DOCUMENT_BYTES)
    }

    /// Reads a response whose body has at most `max_bytes`.
    pub(crate) fn read_with_limit(response: Response, max_bytes: u64) -> http_client::Result<Self> {
        let header = |name| response.header(name).map(str::to_owned);
        let last_offset =
            response.header("range").and_then(|range| range.rsplit_once('-')?.1.trim().parse::<u64>().ok());
        let head = Self {
            status: response.status(),
            digest: response.header("docker-content-digest").and_then(|digest| digest.parse().ok()),
            media_type: header("content-type")
                .map(|value| value.split(';').next().unwrap_or_default().trim().into()),
            location: header("location"),
            link: header("link"),
            // An empty upload and a one-byte upload both report `0-0`.
            received_bytes: last_offset
                .map(|last_offset| if last_offset == 0 { 0 } else { last_offset.saturating_add(1) }),
            has_range_unit: response
                .header("range")
                .is_some_and(|range| range.trim_start().starts_with("bytes=")),
            content_length: response.header("content-length").and_then(|length| length.parse().ok()),
            has_subject: response.header("oci-subject").is_some(),
            retry_after: response.retry_after(),
            proxy: response.answering_proxy().map(ToString::to_string),
            body: Vec::new(),
        };
        Ok(Self { body: response.bytes(max_bytes)?, ..head })
    }

    /// Returns the response if its status is 2xx, and an error otherwise.
    pub(crate) fn error_for_status(self) -> http_client::Result<Self> {
        if (200..300).contains(&self.status) { Ok(self) } else { Err(self.into_error()) }
    }

    pub(crate) fn into_error(self) -> http_client::Error {
        let body_text = String::from_utf8_lossy(&self.body);
        let body_text = body_text.split_whitespace().collect::<Vec<_>>().join(" ");
        let body_text = match self.proxy {
            Some(proxy) => {
                let title = body_text.split_once("<title>").and_then(|(_, rest)| rest.split('<').next());
                format!("(through the proxy {proxy}) {}", title.unwrap_or(&body_text)).trim_end().to_owned()
            }
            None => body_text,
        };
        http_client::Error::Status { status: self.status, retry_after: self.retry_after, text: body_text }
    }
}
