//! A server that is asked, and asked again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result};
use fault::{Fault, FaultKind};
use http_client::{Client, Request, Response};
use process::StopSignal;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// No answer is longer.
const LIMIT_BYTES: u64 = 64 << 20;
/// The first pause between tries, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// A server; made by [`Server::site`](crate::Server::site).
#[derive(Clone, Debug)]
pub struct Site {
    pub(crate) client: Client,
    pub(crate) stop: Arc<StopSignal>,
    pub(crate) url: String,
    pub(crate) attempt: Duration,
    pub(crate) tries: u32,
    pub(crate) deadline: Instant,
}

impl Site {
    /// Asks for JSON; `path` begins with a slash.
    ///
    /// # Errors
    /// Says whom it asked, and what came back.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.ask(&Request::get(&self.at(path)))
    }

    /// Asks for JSON by a request that changes nothing, such as a search whose body is the question.
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn ask<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        self.patiently(request, |answer| answer.error_for_status()?.json(LIMIT_BYTES))
    }

    /// The same, with none for what is not there (404).
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let request = Request::get(&self.at(path));
        self.patiently(&request, |answer| match answer.status() {
            404 => Ok(None),
            _ => answer.error_for_status()?.json(LIMIT_BYTES).map(Some),
        })
    }

    /// Puts JSON there, whatever was there.
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn put(&self, path: &str, content: &Value) -> Result<()> {
        let request = Request::new("PUT", &self.at(path)).header("content-type", "application/json");
        self.send(&request.body(content.to_string()))
    }

    /// Takes away what is there; what is gone already is no error.
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn delete(&self, path: &str) -> Result<()> {
        self.patiently(&Request::new("DELETE", &self.at(path)), |answer| match answer.status() {
            404 => Ok(()),
            _ => answer.error_for_status().map(drop),
        })
    }

    /// Sends something that may be sent twice, and is done once the server says so.
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn send(&self, request: &Request) -> Result<()> {
        self.patiently(request, |answer| answer.error_for_status().map(drop))
    }

    /// Sends something that must not be done twice: it is tried once.
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn send_once<T>(
        &self,
        request: &Request,
        read: impl FnOnce(Response) -> http_client::Result<T>,
    ) -> Result<T> {
        self.client.send(request, self.until()).and_then(read).context(format!("asking {}", request.url()))
    }

    /// Asks once for what may take long to come, as long as it comes on: `--request-timeout` bounds each
    /// silence.
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn stream<T>(&self, path: &str, read: impl FnOnce(Response) -> http_client::Result<T>) -> Result<T> {
        let request = Request::get(&self.at(path)).stall_timeout(self.attempt);
        self.client.send(&request, self.deadline).and_then(read).context(format!("asking {}", request.url()))
    }

    /// The same server, whose answers have to be over by then.
    #[must_use]
    pub fn by(&self, deadline: Instant) -> Self {
        Self { deadline: deadline.min(self.deadline), ..self.clone() }
    }

    /// The URL of a path of this server.
    pub fn at(&self, path: &str) -> String {
        format!("{}{path}", self.url)
    }

    fn until(&self) -> Instant {
        self.deadline.min(Instant::now() + self.attempt)
    }

    /// Sends something that may be sent twice, and lets `read` judge what comes back. What may go better
    /// is tried again: with growing pauses, or as the server asks.
    ///
    /// # Errors
    /// As [`Site::get`].
    pub fn patiently<T>(
        &self,
        request: &Request,
        mut read: impl FnMut(Response) -> http_client::Result<T>,
    ) -> Result<T> {
        let mut tried = 0;
        loop {
            let error = match self.client.send(request, self.until()).and_then(&mut read) {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            tried += 1;
            let pause =
                error.retry_after().unwrap_or_else(|| process::backoff_delay(PAUSES.0, PAUSES.1, tried));
            let late = pause >= self.deadline.saturating_duration_since(Instant::now());
            if tried >= self.tries || late || error.kind() == FaultKind::Invalid || self.stop.sleep(pause) {
                return Err::<T, _>(error).context(format!("asking {}", request.url())).map_err(hinted);
            }
        }
    }
}

/// What helps with the refusals everybody meets.
fn hinted(error: Error) -> Error {
    let text = error.to_string();
    if text.contains("answered 401") {
        return error.hint("log in with --user and --password, or with --token");
    }
    if text.contains("certificate") && text.contains("UnknownIssuer") {
        return error.hint("give its CA certificate with --ca-file");
    }
    error
}
