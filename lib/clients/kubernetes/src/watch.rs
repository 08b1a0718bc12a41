//! Changes of objects, as they happen.

use std::collections::VecDeque;
use std::io;
use std::marker::PhantomData;

use http_client::Response;
use ndjson::LineReader;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Error, Result};

/// Far above any object, which etcd keeps below 2 MiB.
const EVENT_BYTES: usize = 16 << 20;

/// What became of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event<T> {
    /// It is so now.
    Is(T),
    /// It is gone.
    Gone,
}

/// Changes of objects until the server ends them, as it does after some minutes; made by
/// [`Client::watch`](crate::Client::watch).
#[derive(Debug)]
pub struct Events<T> {
    lines: LineReader<http_client::BodyReader>,
    ready: VecDeque<Result<Event<T>>>,
    of: PhantomData<T>,
}

/// What a watch writes, one a line.
#[derive(Deserialize)]
struct Told {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    object: Value,
}

impl<T: DeserializeOwned> Events<T> {
    pub(crate) fn new(answer: Response) -> Self {
        Self { lines: LineReader::new(answer.reader(), EVENT_BYTES), ready: VecDeque::new(), of: PhantomData }
    }

    /// Reads until an event has come; false at the end.
    fn fill(&mut self) -> Result<bool> {
        let more = self.lines.fill().map_err(broken)?;
        while let Some(line) = self.lines.next_line() {
            self.ready.extend(event(line.bytes).transpose());
        }
        Ok(more)
    }
}

impl<T: DeserializeOwned> Iterator for Events<T> {
    type Item = Result<Event<T>>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Some(event);
            }
            match self.fill() {
                Ok(true) => {}
                Ok(false) => return self.ready.pop_front(),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

/// What a line tells; none if nothing happened to an object.
fn event<T: DeserializeOwned>(line: &[u8]) -> Result<Option<Event<T>>> {
    let garbled = |error: serde_json::Error| Error::from(http_client::Error::InvalidBody(error.to_string()));
    let told: Told = serde_json::from_slice(line).map_err(garbled)?;
    match told.kind.as_str() {
        "ADDED" | "MODIFIED" => Ok(Some(Event::Is(serde_json::from_value(told.object).map_err(garbled)?))),
        "DELETED" => Ok(Some(Event::Gone)),
        // Such as 410: the server has forgotten what came after that version.
        "ERROR" => Err(Error::Refused {
            status: told.object["code"].as_u64().and_then(|code| u16::try_from(code).ok()).unwrap_or(500),
            reason: told.object["reason"].as_str().unwrap_or_default().to_owned(),
            message: told.object["message"].as_str().unwrap_or_default().to_owned(),
            budget: false,
            retry_after: None,
        }),
        _ => Ok(None),
    }
}

/// A reader wraps what went wrong in an error of the system.
fn broken(error: io::Error) -> Error {
    match error.downcast::<http_client::Error>() {
        Ok(error) => error.into(),
        Err(error) => http_client::Error::Connection { code: "broken", text: error.to_string() }.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use fault::{Fault, FaultKind};

    fn told(line: &str) -> Result<Option<Event<crate::Node>>> {
        event(line.as_bytes())
    }

    #[test]
    fn changes_are_told_from_marks_and_from_what_is_gone() {
        let is = told(r#"{"type": "MODIFIED", "object": {"metadata": {"name": "w1"}}}"#).unwrap();
        assert!(matches!(is, Some(Event::Is(node)) if node.metadata.name == "w1"));
        assert!(matches!(told(r#"{"type": "DELETED", "object": {}}"#), Ok(Some(Event::Gone))));
        assert!(matches!(told(r#"{"type": "BOOKMARK", "object": {}}"#), Ok(None)));
    }

    #[test]
    fn a_version_that_the_server_has_forgotten_is_worth_another_question() {
        let line = r#"{"type": "ERROR", "object": {"kind": "Status", "code": 410, "reason": "Expired", "message": "too old resource version: 1 (9)"}}"#;
        let error = told(line).unwrap_err();
        assert_eq!((error.kind(), error.word()), (FaultKind::Unavailable, "status"));
        assert!(error.to_string().contains("too old"), "{error}");
        assert!(told("{\"type").is_err());
    }
}
