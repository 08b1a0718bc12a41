//! Decodes the event stream of a watch request.

use std::collections::VecDeque;
use std::io;
use std::marker::PhantomData;

use http_client::Response;
use ndjson::LineReader;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Error, Result};

/// The size limit for one event, far above any object, which etcd keeps below 2 MiB.
const MAX_EVENT_BYTES: usize = 16 << 20;

/// A change to a watched object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent<T> {
    /// The object was added or modified. Holds its new state.
    Applied(T),
    /// The object was deleted.
    Deleted,
}

/// An iterator over the events of [`Client::watch`](crate::Client::watch). It ends when the server closes the
/// watch, which happens after some minutes.
#[derive(Debug)]
pub struct WatchStream<T> {
    lines: LineReader<http_client::BodyReader>,
    pending_events: VecDeque<Result<WatchEvent<T>>>,
    object_type: PhantomData<T>,
}

/// One line of a watch response.
#[derive(Deserialize)]
struct RawEvent {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    object: Value,
}

impl<T: DeserializeOwned> WatchStream<T> {
    pub(crate) fn new(response: Response) -> Self {
        Self {
            lines: LineReader::new(response.reader(), MAX_EVENT_BYTES),
            pending_events: VecDeque::new(),
            object_type: PhantomData,
        }
    }

    /// Reads more of the response and queues the complete events. Returns false at the end of the stream.
    fn fill(&mut self) -> Result<bool> {
        let has_more = self.lines.fill().map_err(unwrap_read_error)?;
        while let Some(line) = self.lines.next_line() {
            self.pending_events.extend(parse_event(line.bytes).transpose());
        }
        Ok(has_more)
    }
}

impl<T: DeserializeOwned> Iterator for WatchStream<T> {
    type Item = Result<WatchEvent<T>>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(event) = self.pending_events.pop_front() {
                return Some(event);
            }
            match self.fill() {
                Ok(true) => {}
                Ok(false) => return self.pending_events.pop_front(),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// Parses one line. Returns `None` for an event that changes no object, such as a bookmark.
fn parse_event<T: DeserializeOwned>(line: &[u8]) -> Result<Option<WatchEvent<T>>> {
    let malformed_event_error =
        |error: serde_json::Error| Error::from(http_client::Error::InvalidBody(error.to_string()));
    let raw_event: RawEvent = serde_json::from_slice(line).map_err(malformed_event_error)?;
    match raw_event.kind.as_str() {
        "ADDED" | "MODIFIED" => Ok(Some(WatchEvent::Applied(
            serde_json::from_value(raw_event.object).map_err(malformed_event_error)?,
        ))),
        "DELETED" => Ok(Some(WatchEvent::Deleted)),
        // For example 410: the requested resource version has expired.
        "ERROR" => Err(Error::Api {
            status: raw_event.object["code"]
                .as_u64()
                .and_then(|code| u16::try_from(code).ok())
                .unwrap_or(500),
            reason: raw_event.object["reason"].as_str().unwrap_or_default().to_owned(),
            message: raw_event.object["message"].as_str().unwrap_or_default().to_owned(),
            is_blocked_by_budget: false,
            retry_after: None,
        }),
        _ => Ok(None),
    }
}

/// Recovers the HTTP error that the response reader wrapped in an I/O error.
fn unwrap_read_error(error: io::Error) -> Error {
    match error.downcast::<http_client::Error>() {
        Ok(error) => error.into(),
        Err(error) => http_client::Error::Connection { code: "broken", text: error.to_string() }.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fault::{Fault, FaultKind};

    fn parse(line: &str) -> Result<Option<WatchEvent<crate::Node>>> {
        parse_event(line.as_bytes())
    }

    #[test]
    fn parses_modified_deleted_and_bookmark_events() {
        let modified_event =
            parse(r#"{"type": "MODIFIED", "object": {"metadata": {"name": "w1"}}}"#).unwrap();
        assert!(matches!(modified_event, Some(WatchEvent::Applied(node)) if node.metadata.name == "w1"));
        assert!(matches!(parse(r#"{"type": "DELETED", "object": {}}"#), Ok(Some(WatchEvent::Deleted))));
        assert!(matches!(parse(r#"{"type": "BOOKMARK", "object": {}}"#), Ok(None)));
    }

    #[test]
    fn an_expired_resource_version_is_retryable() {
        let line = r#"{"type": "ERROR", "object": {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version: 1 (9)"}}"#;
        let error = parse(line).unwrap_err();
        assert_eq!((error.kind(), error.code()), (FaultKind::Unavailable, "status"));
        assert!(error.to_string().contains("too old"), "{error}");
        assert!(parse("{\"type").is_err());
    }
}
