//! Takes deliveries over HTTP, and answers once they are safe.

use std::convert::Infallible;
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

use crate::door::{Door, Entry};
use crate::filter::Filter;
use crate::keeper::{Asked, Keeper};
use crate::spool::{BODY_KEY, Delivery, Taken, word};

/// Who has not said all by then is not listened to any longer: GitLab itself gives up after ten seconds.
const PATIENCE: Duration = Duration::from_secs(10);
/// No headers are longer.
const HEADER_BYTES: usize = 64 << 10;
/// So much may all bodies have together that are on their way, in KiB.
const SHARED_KIB: usize = 256 << 10;
/// Longer ones are read where nobody waits for it.
const SMALL_BYTES: usize = 128 << 10;
/// How often it is looked whether the end was asked for.
const TICK: Duration = Duration::from_millis(50);
/// What had begun by then has so long.
const GRACE: Duration = Duration::from_secs(2);

type Answer = Response<Full<Bytes>>;

/// What has come.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    taken: AtomicU64,
    again: AtomicU64,
    refused: AtomicU64,
}

impl Counts {
    #[expect(clippy::cast_precision_loss, reason = "Prometheus counts in doubles")]
    pub(crate) fn write(&self, metrics: &MetricsArgs, pending: u32) -> cli::Result<()> {
        let count = |count: &AtomicU64| count.load(Ordering::Relaxed) as f64;
        metrics.write(&[
            ("hook_recv_deliveries_total", "Deliveries accepted.", count(&self.taken)),
            ("hook_recv_duplicate_total", "Deliveries received before.", count(&self.again)),
            ("hook_recv_refused_total", "Requests that were refused.", count(&self.refused)),
            ("hook_recv_pending", "Events that wait for their command.", pending.into()),
        ])
    }
}

/// What all conversations share.
pub(crate) struct Receiver {
    pub(crate) door: Door,
    pub(crate) filter: Filter,
    pub(crate) keeper: Keeper,
    pub(crate) limit_bytes: usize,
    pub(crate) counts: Arc<Counts>,
    pub(crate) complaints: Complaints,
    pub(crate) room: Arc<Semaphore>,
}

/// Why a request is refused.
struct Refusal {
    status: StatusCode,
    why: String,
}

fn refusal(status: StatusCode, why: impl Into<String>) -> Refusal {
    Refusal { status, why: why.into() }
}

impl Receiver {
    pub(crate) fn new(
        door: Door,
        filter: Filter,
        keeper: Keeper,
        limit_bytes: usize,
        counts: Arc<Counts>,
    ) -> Self {
        let room = SHARED_KIB.max(kib(limit_bytes) as usize);
        Self {
            door,
            filter,
            keeper,
            limit_bytes,
            counts,
            complaints: Complaints::default(),
            room: Arc::new(Semaphore::new(room)),
        }
    }

    /// Listens until the end is asked for.
    pub(crate) async fn run(
        self,
        listener: std::net::TcpListener,
        tls: Option<TlsAcceptor>,
        connections: usize,
        stop: &StopSignal,
    ) -> cli::Result<()> {
        let listener = TcpListener::from_std(listener).context("listening")?;
        let (receiver, seats) = (Arc::new(self), Arc::new(Semaphore::new(connections)));
        let begun = GracefulShutdown::new();
        loop {
            let next = async {
                // Who finds no seat waits outside.
                let seat = Arc::clone(&seats).acquire_owned().await;
                (seat, listener.accept().await)
            };
            let Some((seat, accepted)) = until(stop, next).await else { break };
            match accepted {
                Ok((stream, from)) => {
                    let (receiver, tls, watcher) = (Arc::clone(&receiver), tls.clone(), begun.watcher());
                    tokio::spawn(async move {
                        receiver.serve(stream, from, tls, watcher).await;
                        drop(seat);
                    });
                }
                Err(error) => {
                    // No descriptor is left: somebody may leave.
                    cli::warn(format!("listening: {}", cli::normalize_message(&error.to_string())));
                    sleep(TICK).await;
                }
            }
        }
        let _ = timeout(GRACE, begun.shutdown()).await;
        Ok(())
    }

    /// Answers whatever is asked by one connection.
    async fn serve(
        self: Arc<Self>,
        stream: TcpStream,
        from: SocketAddr,
        tls: Option<TlsAcceptor>,
        watcher: hyper_util::server::graceful::Watcher,
    ) {
        let _ = stream.set_nodelay(true);
        let service = {
            let receiver = Arc::clone(&self);
            service_fn(move |request| {
                let receiver = Arc::clone(&receiver);
                async move { Ok::<_, Infallible>(receiver.answer(request, from.ip()).await) }
            })
        };
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(PATIENCE).max_buf_size(HEADER_BYTES);
        let served = match tls {
            None => watcher.watch(http.serve_connection(TokioIo::new(stream), service)).await,
            Some(tls) => match timeout(PATIENCE, tls.accept(stream)).await {
                Ok(Ok(stream)) => watcher.watch(http.serve_connection(TokioIo::new(stream), service)).await,
                Ok(Err(error)) => return self.complain(from.ip(), &error.to_string()),
                Err(_) => return self.complain(from.ip(), "it connected without TLS"),
            },
        };
        if let Err(error) = served
            // Balancers look whether we are there, and leave.
            && !error.is_closed()
            && !error.is_incomplete_message()
        {
            self.complain(from.ip(), &error.to_string());
        }
    }

    async fn answer(&self, request: Request<Incoming>, from: IpAddr) -> Answer {
        let is_post = request.method() == Method::POST;
        match self.take(request).await {
            Ok(taken) => {
                let count = if taken.is_again { &self.counts.again } else { &self.counts.taken };
                count.fetch_add(1, Ordering::Relaxed);
                let told = json!({"id": taken.id, "state": word(taken.state), "again": taken.is_again});
                answer(StatusCode::ACCEPTED, &told)
            }
            Err(Refusal { status, why }) => {
                self.complain(from, &format!("answered {}: {why}", status.as_u16()));
                let mut answer = answer(status, &json!({"error": why}));
                if !is_post {
                    answer.headers_mut().insert(ALLOW, hyper::header::HeaderValue::from_static("POST"));
                }
                if status == StatusCode::SERVICE_UNAVAILABLE {
                    answer.headers_mut().insert(RETRY_AFTER, 5.into());
                }
                answer
            }
        }
    }

    async fn take(&self, request: Request<Incoming>) -> Result<Taken, Refusal> {
        if request.method() != Method::POST {
            return Err(refusal(StatusCode::METHOD_NOT_ALLOWED, "only POST is accepted"));
        }
        let (head, body) = request.into_parts();
        let entry = self.door.judge(&head.headers);
        if entry == Entry::Refused {
            return Err(refusal(StatusCode::UNAUTHORIZED, "unknown token"));
        }
        let large = || {
            refusal(
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("the body is longer than {} bytes", self.limit_bytes),
            )
        };
        // Who does not say how long it is may take all that is allowed.
        let length = body
            .size_hint()
            .exact()
            .and_then(|length| usize::try_from(length).ok())
            .unwrap_or(self.limit_bytes);
        if length > self.limit_bytes {
            return Err(large());
        }
        let slow = |_| refusal(StatusCode::REQUEST_TIMEOUT, "the body did not come in time");
        let read = async {
            let room = Arc::clone(&self.room).acquire_many_owned(kib(length)).await;
            (room, Limited::new(body, self.limit_bytes).collect().await)
        };
        let (_room, read) = timeout(PATIENCE, read).await.map_err(slow)?;
        let body = read.map(http_body_util::Collected::to_bytes).map_err(|error| {
            if error.is::<LengthLimitError>() {
                large()
            } else {
                refusal(StatusCode::BAD_REQUEST, "the body broke off")
            }
        })?;
        if entry == Entry::IfSigned && !self.door.is_signed(&head.headers, &body) {
            return Err(refusal(StatusCode::UNAUTHORIZED, "unknown token, and no valid signature"));
        }
        let hook = read_hook(&body)
            .await
            .map_err(|why| refusal(StatusCode::BAD_REQUEST, format!("not an event: {why}")))?;
        let delivery =
            Delivery { key: key(&head.headers, &body), hook: self.filter.apply(hook), payload: body.into() };
        let (tell, told) = oneshot::channel();
        self.keeper.keep(Asked { delivery, tell });
        match told.await {
            Ok(Some(taken)) => Ok(taken),
            _ => Err(refusal(StatusCode::SERVICE_UNAVAILABLE, "it cannot be stored now")),
        }
    }

    fn complain(&self, from: IpAddr, why: &str) {
        self.counts.refused.fetch_add(1, Ordering::Relaxed);
        self.complaints.tell(from, why);
    }
}

/// Work that is not waited for once the end is asked for.
async fn until<T>(stop: &StopSignal, work: impl Future<Output = T>) -> Option<T> {
    let mut work = std::pin::pin!(work);
    while !stop.is_requested() {
        if let Ok(done) = timeout(TICK, work.as_mut()).await {
            return Some(done);
        }
    }
    None
}

fn kib(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(1 << 10)).unwrap_or(u32::MAX)
}

async fn read_hook(body: &Bytes) -> Result<Webhook, String> {
    if body.len() <= SMALL_BYTES {
        return Webhook::parse(body);
    }
    let body = body.clone();
    tokio::task::spawn_blocking(move || Webhook::parse(&body)).await.map_err(|error| error.to_string())?
}

/// By what a delivery is known when it comes again.
fn key(headers: &HeaderMap, body: &[u8]) -> String {
    let header = |name: &str| {
        headers.get(name).and_then(|value| value.to_str().ok()).filter(|value| !value.is_empty())
    };
    if let Some(key) = header("idempotency-key").or(header("webhook-id")) {
        return format!("key {key}");
    }
    let body = files::sha256_hex(body);
    match header("x-gitlab-event-uuid") {
        // Events that follow from one another have the same.
        Some(event) => format!("event {event} {body}"),
        None => format!("{BODY_KEY}{body}"),
    }
}

fn answer(status: StatusCode, text: &serde_json::Value) -> Answer {
    let mut answer = Response::new(Full::new(format!("{text}\n").into()));
    *answer.status_mut() = status;
    answer.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static("application/json"));
    answer
}

/// Messages about who is refused: whoever knocks without end does not fill the log.
#[derive(Debug, Default)]
pub(crate) struct Complaints(Mutex<(Option<Instant>, u64)>);

impl Complaints {
    fn tell(&self, from: IpAddr, why: &str) {
        let mut told = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (last, silent) = &mut *told;
        if last.is_some_and(|last| last.elapsed() < Duration::from_secs(1)) {
            *silent += 1;
            return;
        }
        let more = if *silent == 0 {
            String::new()
        } else {
            format!("; {silent} more were refused since the last message")
        };
        (*last, *silent) = (Some(Instant::now()), 0);
        cli::warn(format!("{from}: {why}{more}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_is_known_by_its_key_else_by_its_event_and_body() {
        let key = |headers: &[(&'static str, &'static str)], body: &str| {
            let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            key(&headers.collect(), body.as_bytes())
        };
        let (idempotency, event) = (("idempotency-key", "k"), ("x-gitlab-event-uuid", "e"));
        assert_eq!(key(&[idempotency, event], "a"), key(&[idempotency], "b"));
        assert_eq!(key(&[event], "a"), key(&[event], "a"));
        assert_ne!(key(&[event], "a"), key(&[event], "b"));
        assert_ne!(key(&[], "a"), key(&[], "b"));
    }
}
