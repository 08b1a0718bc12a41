//! The HTTP server: accepts deliveries, and responds once they are on disk.

use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use cli::{Context, MetricsArgs};
use gitlab_hook::Webhook;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Bytes, Incoming};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderMap, RETRY_AFTER};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::GracefulShutdown;
use process::StopSignal;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::auth::{Authentication, Authenticator};
use crate::filter::Filter;
use crate::spool::{BODY_KEY_PREFIX, Delivery, Receipt, state_name};
use crate::spool_writer::{SpoolWriter, WriteRequest};

/// The timeout for each of the TLS handshake, the headers and the body. GitLab itself gives up after ten
/// seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_HEADER_BYTES: usize = 64 << 10;
/// The memory budget for the bodies of all requests in flight, in KiB.
const BODY_BUDGET_KIB: usize = 256 << 10;
/// Larger bodies are parsed on a blocking thread, so that they do not stall other connections.
const MAX_INLINE_PARSE_BYTES: usize = 128 << 10;
/// The interval between checks for a shutdown request.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time that requests in flight get to finish at shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

type JsonResponse = Response<Full<Bytes>>;

#[derive(Debug, Default)]
pub(crate) struct Counters {
    accepted: AtomicU64,
    duplicates: AtomicU64,
    rejected: AtomicU64,
}

impl Counters {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn write(&self, metrics: &MetricsArgs, pending: u32) -> cli::Result<()> {
        let count = |count: &AtomicU64| count.load(Ordering::Relaxed) as f64;
        metrics.write(&[
            ("hook_recv_deliveries_total", "Deliveries accepted.", count(&self.accepted)),
            ("hook_recv_duplicate_total", "Deliveries received before.", count(&self.duplicates)),
            ("hook_recv_refused_total", "Requests that were refused.", count(&self.rejected)),
            ("hook_recv_pending", "Events that wait for their command.", pending.into()),
        ])
    }
}

/// The state that all connections share.
pub(crate) struct Receiver {
    pub(crate) authenticator: Authenticator,
    pub(crate) filter: Filter,
    pub(crate) writer: SpoolWriter,
    pub(crate) max_body_bytes: usize,
    pub(crate) counters: Arc<Counters>,
    pub(crate) rejection_log: RejectionLog,
    pub(crate) body_budget: Arc<Semaphore>,
}

/// The status and reason for rejecting a request.
struct Rejection {
    status: StatusCode,
    reason: String,
}

fn rejection(status: StatusCode, reason: impl Into<String>) -> Rejection {
    Rejection { status, reason: reason.into() }
}

impl Receiver {
    pub(crate) fn new(
        authenticator: Authenticator,
        filter: Filter,
        writer: SpoolWriter,
        max_body_bytes: usize,
        counters: Arc<Counters>,
    ) -> Self {
        let budget_kib = BODY_BUDGET_KIB.max(bytes_to_kib(max_body_bytes) as usize);
        Self {
            authenticator,
            filter,
            writer,
            max_body_bytes,
            counters,
            rejection_log: RejectionLog::default(),
            body_budget: Arc::new(Semaphore::new(budget_kib)),
        }
    }

    /// Accepts connections until shutdown is requested.
    pub(crate) async fn run(
        self,
        listener: std::net::TcpListener,
        tls: Option<TlsAcceptor>,
        max_connections: usize,
        stop: &StopSignal,
    ) -> cli::Result<()> {
        let listener = TcpListener::from_std(listener).context("listening")?;
        let receiver = Arc::new(self);
        let connection_permits = Arc::new(Semaphore::new(max_connections));
        let graceful = GracefulShutdown::new();
        loop {
            let next_connection = async {
                // At the connection limit, new clients wait in the listen backlog.
                let permit = Arc::clone(&connection_permits).acquire_owned().await;
                (permit, listener.accept().await)
            };
            let Some((permit, accepted)) = until_stopped(stop, next_connection).await else { break };

            match accepted {
                Ok((stream, peer)) => {
                    let receiver = Arc::clone(&receiver);
                    let tls = tls.clone();
                    let watcher = graceful.watcher();
                    tokio::spawn(async move {
                        receiver.serve(stream, peer, tls, watcher).await;
                        drop(permit);
                    });
                }
                Err(error) => {
                    // Probably out of file descriptors: wait for a connection to close.
                    cli::warn(format!("listening: {}", cli::normalize_message(&error.to_string())));
                    sleep(POLL_INTERVAL).await;
                }
            }
        }

        let _ = timeout(SHUTDOWN_GRACE, graceful.shutdown()).await;
        Ok(())
    }

    /// Serves all requests of one connection.
    async fn serve(
        self: Arc<Self>,
        stream: TcpStream,
        peer: SocketAddr,
        tls: Option<TlsAcceptor>,
        watcher: hyper_util::server::graceful::Watcher,
    ) {
        let _ = stream.set_nodelay(true);
        let service = {
            let receiver = Arc::clone(&self);
            service_fn(move |request| {
                let receiver = Arc::clone(&receiver);
                async move { Ok::<_, !>(receiver.respond(request, peer.ip()).await) }
            })
        };

        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(READ_TIMEOUT).max_buf_size(MAX_HEADER_BYTES);
        let serve_result = match tls {
            None => watcher.watch(http.serve_connection(TokioIo::new(stream), service)).await,
            Some(tls) => match timeout(READ_TIMEOUT, tls.accept(stream)).await {
                Ok(Ok(stream)) => watcher.watch(http.serve_connection(TokioIo::new(stream), service)).await,
                Ok(Err(error)) => {
                    let reason = listen_options::explain_client(&error).unwrap_or_else(|| error.to_string());
                    return self.record_rejection(peer.ip(), &reason);
                }
                Err(_) => return self.record_rejection(peer.ip(), "it connected without TLS"),
            },
        };

        if let Err(error) = serve_result
            // Load balancers connect and disconnect as a health check.
            && !error.is_closed()
            && !error.is_incomplete_message()
        {
            self.record_rejection(peer.ip(), &error.to_string());
        }
    }

    async fn respond(&self, request: Request<Incoming>, peer: IpAddr) -> JsonResponse {
        let is_post = request.method() == Method::POST;
        match self.accept_delivery(request).await {
            Ok(receipt) => {
                let counter =
                    if receipt.is_duplicate { &self.counters.duplicates } else { &self.counters.accepted };
                counter.fetch_add(1, Ordering::Relaxed);
                let body = json!({"id": receipt.id, "state": state_name(receipt.state), "again": receipt.is_duplicate});
                json_response(StatusCode::ACCEPTED, &body)
            }
            Err(Rejection { status, reason }) => {
                self.record_rejection(peer, &format!("answered {}: {reason}", status.as_u16()));
                let mut response = json_response(status, &json!({"error": reason}));
                if !is_post {
                    response.headers_mut().insert(ALLOW, hyper::header::HeaderValue::from_static("POST"));
                }
                if status == StatusCode::SERVICE_UNAVAILABLE {
                    response.headers_mut().insert(RETRY_AFTER, 5.into());
                }
                response
            }
        }
    }

    async fn accept_delivery(&self, request: Request<Incoming>) -> Result<Receipt, Rejection> {
        if request.method() != Method::POST {
            return Err(rejection(StatusCode::METHOD_NOT_ALLOWED, "only POST is accepted"));
        }

        let (head, body) = request.into_parts();
        let authentication = self.authenticator.check_headers(&head.headers);
        if authentication == Authentication::Rejected {
            return Err(rejection(StatusCode::UNAUTHORIZED, "unknown token"));
        }

        let too_large = || {
            rejection(
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("the body is longer than {} bytes", self.max_body_bytes),
            )
        };

        // A body without a declared length reserves the maximum size.
        let body_length = body
            .size_hint()
            .exact()
            .and_then(|body_length| usize::try_from(body_length).ok())
            .unwrap_or(self.max_body_bytes);
        if body_length > self.max_body_bytes {
            return Err(too_large());
        }

        let timed_out = |_| rejection(StatusCode::REQUEST_TIMEOUT, "the body did not come in time");
        let read_body = async {
            let permit = Arc::clone(&self.body_budget).acquire_many_owned(bytes_to_kib(body_length)).await;
            (permit, Limited::new(body, self.max_body_bytes).collect().await)
        };
        let (_permit, body_result) = timeout(READ_TIMEOUT, read_body).await.map_err(timed_out)?;
        let body = body_result.map(http_body_util::Collected::to_bytes).map_err(|error| {
            if error.is::<LengthLimitError>() {
                too_large()
            } else {
                rejection(StatusCode::BAD_REQUEST, "the body broke off")
            }
        })?;

        if authentication == Authentication::NeedsSignature
            && !self.authenticator.is_signed(&head.headers, &body)
        {
            return Err(rejection(StatusCode::UNAUTHORIZED, "unknown token, and no valid signature"));
        }

        let hook = parse_hook(&body)
            .await
            .map_err(|reason| rejection(StatusCode::BAD_REQUEST, format!("not an event: {reason}")))?;
        let delivery = Delivery {
            deduplication_key: deduplication_key(&head.headers, &body),
            hook: self.filter.apply(hook),
            payload: body.into(),
        };

        let (reply, receipt_receiver) = oneshot::channel();
        self.writer.submit(WriteRequest { delivery, reply });
        match receipt_receiver.await {
            Ok(Some(receipt)) => Ok(receipt),
            _ => Err(rejection(StatusCode::SERVICE_UNAVAILABLE, "it cannot be stored now")),
        }
    }

    fn record_rejection(&self, peer: IpAddr, reason: &str) {
        self.counters.rejected.fetch_add(1, Ordering::Relaxed);
        self.rejection_log.warn(peer, reason);
    }
}

/// Awaits a future; returns `None` if shutdown is requested first.
async fn until_stopped<T>(stop: &StopSignal, future: impl Future<Output = T>) -> Option<T> {
    let mut future = std::pin::pin!(future);
    while !stop.is_requested() {
        if let Ok(output) = timeout(POLL_INTERVAL, future.as_mut()).await {
            return Some(output);
        }
    }
    None
}

fn bytes_to_kib(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(1 << 10)).unwrap_or(u32::MAX)
}

async fn parse_hook(body: &Bytes) -> Result<Webhook, String> {
    if body.len() <= MAX_INLINE_PARSE_BYTES {
        return Webhook::parse(body);
    }
    let body = body.clone();
    tokio::task::spawn_blocking(move || Webhook::parse(&body)).await.map_err(|error| error.to_string())?
}

/// Returns the key that identifies a repeated delivery.
fn deduplication_key(headers: &HeaderMap, body: &[u8]) -> String {
    let header = |name: &str| {
        headers.get(name).and_then(|value| value.to_str().ok()).filter(|value| !value.is_empty())
    };
    if let Some(key) = header("idempotency-key").or(header("webhook-id")) {
        return format!("key {key}");
    }

    let body_sha256 = files::sha256_hex(body);
    match header("x-gitlab-event-uuid") {
        // Events that trigger one another share a UUID, so the body's hash is added.
        Some(event) => format!("event {event} {body_sha256}"),
        None => format!("{BODY_KEY_PREFIX}{body_sha256}"),
    }
}

fn json_response(status: StatusCode, body: &serde_json::Value) -> JsonResponse {
    let mut response = Response::new(Full::new(format!("{body}\n").into()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static("application/json"));
    response
}

/// Logs at most one rejected request a second, so that a persistent client cannot flood the log. Holds the
/// time of the last message, and the number suppressed since.
#[derive(Debug, Default)]
pub(crate) struct RejectionLog(Mutex<(Option<Instant>, u64)>);

impl RejectionLog {
    fn warn(&self, peer: IpAddr, reason: &str) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (last_logged_at, suppressed_count) = &mut *state;
        if last_logged_at.is_some_and(|last_logged_at| last_logged_at.elapsed() < Duration::from_secs(1)) {
            *suppressed_count += 1;
            return;
        }

        let suffix = if *suppressed_count == 0 {
            String::new()
        } else {
            format!("; {suppressed_count} more were refused since the last message")
        };

        *last_logged_at = Some(Instant::now());
        *suppressed_count = 0;
        cli::warn(format!("{peer}: {reason}{suffix}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deduplicates_by_idempotency_key_or_else_by_event_and_body() {
        let key = |headers: &[(&'static str, &'static str)], body: &str| {
            let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            deduplication_key(&headers.collect(), body.as_bytes())
        };
        let idempotency = ("idempotency-key", "k");
        let event = ("x-gitlab-event-uuid", "e");
        assert_eq!(key(&[idempotency, event], "a"), key(&[idempotency], "b"));
        assert_eq!(key(&[event], "a"), key(&[event], "a"));
        assert_ne!(key(&[event], "a"), key(&[event], "b"));
        assert_ne!(key(&[], "a"), key(&[], "b"));
    }
}
