//! Serves a page of metrics over HTTP, for `--listen`. [`spawn`] limits the number and the time of connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cli::exposition::Format;
use cli::{Context, Error, Result};
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

type Render = dyn Fn(Option<&str>) -> Option<String> + Send + Sync;

/// Further clients wait in the listen backlog. Each connection may hold a copy of the page.
const MAX_CONNECTIONS: usize = 16;
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECTION_TIMEOUT: Duration = Duration::from_mins(1);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Starts a thread that serves `/metrics` and `/metrics?target=NAME` until the process ends.
/// `render` must not block; it returns `None` for an unknown target.
///
/// # Errors
/// Fails if the address cannot be bound.
pub fn spawn(
    address: SocketAddr,
    format: Format,
    render: impl Fn(Option<&str>) -> Option<String> + Send + Sync + 'static,
) -> Result<()> {
    let context = format!("listening on {address}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context(&context)?;
    // A retryable error would let `--every` continue without a server.
    let listener = runtime
        .block_on(bind(address))
        .map_err(|error| Error::invalid(&context, cli::normalize_message(&error.to_string())))?;
    cli::verbose(context);
    std::thread::spawn(move || runtime.block_on(accept_all(listener, format, Arc::new(render))));
    Ok(())
}

async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    match TcpListener::bind(address).await {
        // The kernel may have no IPv6.
        Err(error) if address.ip().is_unspecified() && error.kind() != io::ErrorKind::AddrInUse => {
            TcpListener::bind(("0.0.0.0", address.port())).await
        }
        result => result,
    }
}

async fn accept_all(listener: TcpListener, format: Format, render: Arc<Render>) {
    let mut connections = JoinSet::new();
    loop {
        if connections.len() == MAX_CONNECTIONS {
            connections.join_next().await;
        }

        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };

        let render = Arc::clone(&render);
        let service =
            service_fn(move |request| std::future::ready(Ok::<_, !>(respond(&request, format, &*render))));
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT).keep_alive(false);
        connections.spawn(timeout(CONNECTION_TIMEOUT, http.serve_connection(TokioIo::new(stream), service)));
    }
}

fn respond(request: &Request<Incoming>, format: Format, render: &Render) -> Response<Full<Bytes>> {
    let query = request.uri().query().unwrap_or_default().as_bytes();
    let target = url::form_urlencoded::parse(query).find(|(name, _)| name == "target").map(|(_, name)| name);
    let (status, body) = match (request.method(), request.uri().path()) {
        (&Method::GET | &Method::HEAD, "/metrics") => render(target.as_deref()).map_or_else(
            || (StatusCode::NOT_FOUND, "no readings of this target\n".into()),
            |page| (StatusCode::OK, page),
        ),
        _ => (StatusCode::NOT_FOUND, "use GET /metrics\n".into()),
    };

    let content_type = match format {
        Format::OpenMetrics if status.is_success() => {
            "application/openmetrics-text; version=1.0.0; charset=utf-8"
        }
        _ => "text/plain; version=0.0.4; charset=utf-8",
    };

    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
