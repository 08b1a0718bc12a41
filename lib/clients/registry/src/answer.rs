//! A short answer, read whole.

use std::time::Duration;

use http_client::Response;
use oci::{Digest, MAX_DOCUMENT_BYTES};

/// What the headers say that matter here, and the body.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    /// What the registry says the digest of its content is.
    pub(crate) digest: Option<Digest>,
    pub(crate) media_type: Option<String>,
    pub(crate) location: Option<String>,
    /// `Link`: where the next page is.
    pub(crate) link: Option<String>,
    /// How many bytes of an upload are there: `Range` says the last one's place.
    pub(crate) received: Option<u64>,
    /// Whether `Range` names its unit, which the specification does not want: it is Quay's.
    pub(crate) names_unit: bool,
    /// How long the content is that was asked for with HEAD, bytes.
    pub(crate) length: Option<u64>,
    /// Whether the registry knows what the manifest refers to.
    pub(crate) has_subject: bool,
    retry_after: Option<Duration>,
    pub(crate) body: Vec<u8>,
}

impl Answer {
    /// Reads the body, of at most 4 MiB.
    pub(crate) fn read(answer: Response) -> http_client::Result<Self> {
        Self::read_long(answer, MAX_DOCUMENT_BYTES)
    }

    /// Reads a body of at most so many bytes.
    pub(crate) fn read_long(answer: Response, most: u64) -> http_client::Result<Self> {
        let text = |name| answer.header(name).map(str::to_owned);
        let last =
            answer.header("range").and_then(|range| range.rsplit_once('-')?.1.trim().parse::<u64>().ok());
        let read = Self {
            status: answer.status(),
            digest: answer.header("docker-content-digest").and_then(|digest| digest.parse().ok()),
            media_type: text("content-type")
                .map(|kind| kind.split(';').next().unwrap_or_default().trim().into()),
            location: text("location"),
            link: text("link"),
            // An upload without a byte and one with a single one say the same: `0-0`.
            received: last.map(|last| if last == 0 { 0 } else { last.saturating_add(1) }),
            names_unit: answer.header("range").is_some_and(|range| range.trim_start().starts_with("bytes=")),
            length: answer.header("content-length").and_then(|length| length.parse().ok()),
            has_subject: answer.header("oci-subject").is_some(),
            retry_after: answer.retry_after(),
            body: Vec::new(),
        };
        Ok(Self { body: answer.bytes(most)?, ..read })
    }

    /// The answer, if its status is one of success.
    pub(crate) fn good(self) -> http_client::Result<Self> {
        if (200..300).contains(&self.status) { Ok(self) } else { Err(self.refusal()) }
    }

    /// The answer as the error it is.
    pub(crate) fn refusal(self) -> http_client::Error {
        let text = String::from_utf8_lossy(&self.body);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        http_client::Error::Status { status: self.status, retry_after: self.retry_after, text }
    }
}
