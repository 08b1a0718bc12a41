//! Sends a bulk request and retries until every document has a final outcome.

use std::io::Write;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use fault::{Fault, FaultKind};
use flate2::Compression;
use flate2::write::GzEncoder;
use http_client::{Client, Request, percent_encode};
use process::Retry;

use crate::bulk::Bulk;
use crate::response::{FILTER_PATH, Outcome, parse_outcomes};

/// The size limit of a response. An item takes about 30 bytes, or a few hundred with an error.
const MAX_RESPONSE_BYTES: u64 = 256 << 20;
/// The initial and the maximum delay between retries.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(20));
/// A document that still gets status 500 after this many retries is considered the cause, if other documents of its
/// request were accepted or no more than `MAX_SINGLE_REJECTIONS` fail.
const MAX_SERVER_ERROR_RETRIES: u32 = 4;
/// The number of retries without progress, a few seconds, after which the caller is notified.
const RETRIES_BEFORE_WARNING: u32 = 4;
/// If this many single-document requests get status 400 and none succeeds, the documents are not the cause.
const MAX_SINGLE_REJECTIONS: u32 = 8;
/// The time for which status 401 is retried after an outage. A server that is starting returns 401
/// until it has loaded its users.
const STARTUP_AUTH_TIMEOUT: Duration = Duration::from_mins(5);

/// An error that stops the delivery of a bulk request.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An HTTP request failed permanently.
    #[error(transparent)]
    Http(#[from] http_client::Error),
    /// The client is not authorized to write to the index.
    #[error("auth: {0}")]
    Forbidden(String),
    /// The server rejects every document, regardless of its contents.
    #[error("the server accepts no documents: {0}")]
    RejectsAll(String),
    /// Retries made no progress for this many seconds; the text is the last error.
    #[error("the server accepted no documents for {0} s: {1}")]
    RetryTimeout(u64, String),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Http(error) => error.kind(),
            Self::Forbidden(_) | Self::RejectsAll(_) => FaultKind::Invalid,
            Self::RetryTimeout(..) => FaultKind::Unavailable,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Http(http_client::Error::Status { status: 401, .. }) => {
                Some("--user with --password, or --token")
            }
            Self::Http(error) => return error.hint(),
            Self::Forbidden(_) => Some("the role needs create_doc and auto_configure for this index"),
            _ => None,
        }
        .map(str::to_owned)
    }
}

/// A document that the server rejected permanently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The document's index in the [`Bulk`].
    pub index: usize,
    /// The server's reason.
    pub reason: String,
}

/// The counts and rejections from delivering one [`Bulk`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeliveryReport {
    /// The number of documents indexed.
    pub created: u64,
    /// The number of documents whose ID already existed.
    pub duplicates: u64,
    /// The number of documents that the server put into the data stream's failure store.
    pub in_failure_store: u64,
    /// The documents that were rejected permanently.
    pub rejected: Vec<Rejection>,
    /// The number of document retries.
    pub retried: u64,
    /// The total size of the request bodies, after compression.
    pub sent_bytes: u64,
}

/// A client for one index or data stream, or for those that the documents name.
#[derive(Debug)]
pub struct Index {
    client: Client,
    url: String,
    /// Whether each document names its index.
    is_routed: bool,
    request_timeout: Duration,
    /// The longest time to retry without progress.
    retry_timeout: Duration,
    gzip: bool,
    /// The number of single-document requests rejected since a document was last accepted.
    single_rejections: AtomicU32,
}

impl Index {
    /// Creates a client for `index`, or without one for the documents' own. The URL `server` must not end with a slash.
    pub fn new(
        client: Client,
        server: &str,
        index: Option<&str>,
        request_timeout: Duration,
        retry_timeout: Duration,
        gzip: bool,
    ) -> Self {
        let path = index.map_or_default(|index| format!("/{}", percent_encode(index, "")));
        let url = format!("{server}{path}/_bulk?{FILTER_PATH}");
        let is_routed = index.is_none();

        Self {
            client,
            url,
            is_routed,
            request_timeout,
            retry_timeout,
            gzip,
            single_rejections: AtomicU32::new(0),
        }
    }

    /// Sends the documents until each has a final outcome. Calls `on_stall` once with the reason if there is
    /// no progress for a few seconds.
    ///
    /// # Errors
    /// Fails if the client is not authorized, or if there is no progress within the retry timeout. Documents
    /// accepted before the error remain indexed.
    pub fn deliver(&self, bulk: &mut Bulk, on_stall: impl Fn(&str)) -> Result<DeliveryReport, Error> {
        let body = bulk.take_body();
        let report = self.send_with_retries(bulk, &body, on_stall);
        bulk.restore_body(body);
        report
    }

    fn send_with_retries(
        &self,
        bulk: &Bulk,
        body: &Bytes,
        on_stall: impl Fn(&str),
    ) -> Result<DeliveryReport, Error> {
        let mut report = DeliveryReport::default();
        let retry = Retry::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1).timeout(self.retry_timeout);
        let mut backoff = Backoff { retry, on_stall };
        // A stack of the requests still to send, each as the indices of its documents.
        let mut pending_requests = vec![(0..bulk.documents().len()).collect::<Vec<_>>()];
        let mut unavailable_at: Option<Instant> = None;
        while let Some(indices) = pending_requests.pop().filter(|indices| !indices.is_empty()) {
            let send_result = self.send(bulk.request_body(body, &indices), &mut report.sent_bytes);
            let (retry_indices, reason, retry_after) = match send_result {
                Ok(outcomes) if outcomes.len() == indices.len() => {
                    let accepted_before = report.created + report.duplicates;
                    let (retry_indices, reason) = record_outcomes(
                        &mut report,
                        &indices,
                        outcomes,
                        backoff.retry.failures(),
                        self.is_routed,
                    )?;

                    if report.created + report.duplicates > accepted_before {
                        self.single_rejections.store(0, Ordering::Relaxed);
                    }
                    if retry_indices.len() < indices.len() {
                        backoff.retry.reset();
                    }
                    (retry_indices, reason, None)
                }
                Ok(outcomes) => (
                    indices.clone(),
                    format!("{} outcomes for {} documents", outcomes.len(), indices.len()),
                    None,
                ),
                // The request is too large or has a malformed document. Bisect to find the cause.
                Err(http_client::Error::Status { status: status @ (400 | 413), text, .. }) => {
                    if let [index] = indices[..] {
                        if status == 400
                            && self.single_rejections.fetch_add(1, Ordering::Relaxed) >= MAX_SINGLE_REJECTIONS
                        {
                            return Err(Error::RejectsAll(text));
                        }
                        report
                            .rejected
                            .push(Rejection { index, reason: format!("answered {status}: {text}") });
                    } else {
                        let (first_half, second_half) = indices.split_at(indices.len() / 2);
                        pending_requests.extend([second_half.to_vec(), first_half.to_vec()]);
                    }

                    continue;
                }
                // Send smaller requests to a slow server.
                Err(error) if error.code() == "timeout" && error.may_have_arrived() && indices.len() > 1 => {
                    backoff.wait(&error.to_string(), None)?;
                    let (first_half, second_half) = indices.split_at(indices.len() / 2);
                    pending_requests.extend([second_half.to_vec(), first_half.to_vec()]);
                    continue;
                }
                Err(error)
                    if error.kind() == FaultKind::Unavailable
                        || matches!(error, http_client::Error::InvalidBody(_)) =>
                {
                    unavailable_at = Some(Instant::now());
                    (indices.clone(), error.to_string(), error.retry_after())
                }
                Err(error @ http_client::Error::Status { status: 401, .. })
                    if unavailable_at.is_some_and(|at| at.elapsed() < STARTUP_AUTH_TIMEOUT) =>
                {
                    (indices.clone(), error.to_string(), None)
                }
                Err(error) => return Err(error.into()),
            };

            if !retry_indices.is_empty() {
                report.retried += retry_indices.len() as u64;
                backoff.wait(&reason, retry_after)?;
                pending_requests.push(retry_indices);
            }
        }

        Ok(report)
    }

    fn send(&self, body: Bytes, sent_bytes: &mut u64) -> http_client::Result<Vec<Outcome>> {
        let mut request = Request::new("POST", &self.url).header("content-type", "application/x-ndjson");
        let body = if self.gzip {
            request = request.header("content-encoding", "gzip");
            let mut encoder = GzEncoder::new(Vec::with_capacity(body.len() / 4), Compression::fast());
            encoder
                .write_all(&body)
                .and_then(|()| encoder.finish())
                .map_err(http_client::Error::Local)?
                .into()
        } else {
            body
        };
        *sent_bytes += body.len() as u64;

        let response = self.client.send(&request.body(body), Instant::now() + self.request_timeout)?;
        let response = response.error_for_status()?.bytes(MAX_RESPONSE_BYTES)?;
        parse_outcomes(&response).map_err(|error| http_client::Error::InvalidBody(error.to_string()))
    }
}

/// Adds outcomes to `report`. Returns the documents to retry and the reason for the last of them.
fn record_outcomes(
    report: &mut DeliveryReport,
    indices: &[usize],
    outcomes: Vec<Outcome>,
    tries: u32,
    is_routed: bool,
) -> Result<(Vec<usize>, String), Error> {
    let mut retry_indices = Vec::new();
    let mut last_reason = String::new();
    let server_works =
        report.created + report.duplicates > 0 || indices.len() <= MAX_SINGLE_REJECTIONS as usize;
    let blames_documents = server_works
        && tries >= MAX_SERVER_ERROR_RETRIES
        && outcomes.iter().all(|outcome| matches!(outcome, Outcome::ServerError(_)));

    for (index, outcome) in indices.iter().copied().zip(outcomes) {
        match outcome {
            Outcome::Created => report.created += 1,
            Outcome::Duplicate => report.duplicates += 1,
            Outcome::Rejected(reason) => report.rejected.push(Rejection { index, reason }),
            Outcome::InFailureStore => report.in_failure_store += 1,
            Outcome::ServerError(reason) if blames_documents => {
                report.rejected.push(Rejection { index, reason });
            }
            // One missing index of many must not hold up the documents of the others.
            Outcome::NoIndex(reason) if is_routed => report.rejected.push(Rejection { index, reason }),
            // With `invalid_index_name_exception`, no retry can create the index.
            Outcome::NoIndex(reason) if reason.starts_with("invalid_") => {
                return Err(Error::RejectsAll(reason));
            }
            Outcome::Retryable(reason) | Outcome::ServerError(reason) | Outcome::NoIndex(reason) => {
                retry_indices.push(index);
                last_reason = reason;
            }
            Outcome::Forbidden(reason) => return Err(Error::Forbidden(reason)),
        }
    }

    Ok((retry_indices, last_reason))
}

/// Retry delays that grow until a request makes progress.
struct Backoff<F> {
    retry: Retry,
    on_stall: F,
}

impl<F: Fn(&str)> Backoff<F> {
    fn wait(&mut self, reason: &str, retry_after: Option<Duration>) -> Result<(), Error> {
        let delay = self.retry.next_delay(retry_after);
        let delay =
            delay.map_err(|_| Error::RetryTimeout(self.retry.elapsed().as_secs(), reason.to_owned()))?;
        if self.retry.failures() == RETRIES_BEFORE_WARNING {
            (self.on_stall)(reason);
        }
        std::thread::sleep(delay);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of `failing` documents with status 500 are rejected, after `created` others were stored.
    fn rejected(failing: usize, created: u64, tries: u32) -> usize {
        let mut report = DeliveryReport { created, ..DeliveryReport::default() };
        let outcomes = vec![Outcome::ServerError("null_pointer_exception".to_owned()); failing];
        record_outcomes(&mut report, &(0..failing).collect::<Vec<_>>(), outcomes, tries, false).unwrap();
        report.rejected.len()
    }

    #[test]
    fn lasting_status_500_is_a_documents_fault_unless_all_of_many_get_it() {
        assert_eq!(rejected(1, 99, 0), 0);
        assert_eq!(rejected(20, 80, MAX_SERVER_ERROR_RETRIES), 20);
        assert_eq!(rejected(1, 0, MAX_SERVER_ERROR_RETRIES), 1);
        assert_eq!(rejected(100, 0, 50), 0);
    }
}
