//! The HTTP client and its options.

use std::io::Read;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use process::StopSignal;
use reqwest::Method;
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH, HeaderName, HeaderValue};
use tokio::runtime::{Builder, Runtime};

use crate::failover::Servers;
use crate::transport::{Route, Transport};
use crate::{Error, Header, Identity, Proxy, Request, Response, Result, Token, Trust, stream};

/// The TLS, credential and proxy settings of a [`Client`].
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The server certificates to accept.
    pub trust: Trust,
    /// The client certificate, if any.
    pub identity: Option<Identity>,
    /// The credentials for the `Authorization` header, if any.
    pub token: Option<Token>,
    /// Addresses that override DNS for host names. This reaches one server of several under the name in its
    /// certificate.
    pub resolve: Vec<(String, SocketAddr)>,
    /// Headers that are sent with every request.
    pub headers: Vec<Header>,
    /// The proxy setting. The default connects directly, as health checks must.
    pub proxy: Proxy,
    /// The name that the server's certificate must have, if it is not the URL's host.
    pub server_name: Option<String>,
    /// A limit for establishing a connection. Unlike a request's deadline, it shows that nothing was sent.
    pub connect_timeout: Option<Duration>,
    /// The base URLs of equivalent servers, without a final slash. [`Client::send`] sends a request for the first
    /// one to whichever works.
    pub servers: Vec<String>,
    /// Whether to offer HTTP/2 in the TLS handshake. A request that a closing server has not processed is then
    /// sent again on a new connection.
    pub offers_http2: bool,
    /// A Unix socket that takes all connections, instead of the URL's host.
    pub unix_socket: Option<PathBuf>,
}

/// The interval at which a request checks for shutdown.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Blocking HTTP client that reuses connections between requests.
#[derive(Clone, Debug)]
pub struct Client {
    transport: Arc<Transport>,
    servers: Arc<Servers>,
    runtime: Arc<Runtime>,
    token: Option<Token>,
    headers: Vec<Header>,
    stop: Option<Arc<StopSignal>>,
}

impl Client {
    /// Creates a client.
    ///
    /// # Errors
    /// Fails if the certificates or the key are invalid.
    pub fn new(options: &Options) -> Result<Self> {
        let transport = Arc::new(Transport::new(options)?);
        let runtime = Builder::new_current_thread().enable_all().build().map_err(Error::Local)?;
        Ok(Self {
            transport,
            servers: Arc::new(Servers::new(&options.servers)),
            runtime: Arc::new(runtime),
            token: options.token.clone(),
            headers: options.headers.clone(),
            stop: None,
        })
    }

    /// Returns a client whose requests fail with [`Error::Stopped`] once shutdown is requested.
    #[must_use]
    pub fn with_stop(&self, stop: &Arc<StopSignal>) -> Self {
        Self { stop: Some(Arc::clone(stop)), ..self.clone() }
    }

    /// Sleeps until the deadline, and meanwhile drops the kept connections that the server closes. Otherwise
    /// only the next request on such a connection notices that, and fails.
    pub fn idle_until(&self, deadline: Instant) {
        let _ = self.block_on_until(deadline, std::future::pending::<()>());
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub fn get(&self, url: &str, deadline: Instant) -> Result<Response> {
        self.send(&Request::get(url), deadline)
    }

    /// Sends a request. The deadline covers all of it, including the response body. Any HTTP status, even a
    /// redirect, is returned as a response; [`Response::error_for_status`] requires 2xx.
    ///
    /// # Errors
    /// Fails if the request is invalid, or no response arrives by the deadline.
    pub fn send(&self, request: &Request, deadline: Instant) -> Result<Response> {
        self.servers.send(request, deadline, |url| self.send_to(url, request, deadline))
    }

    fn send_to(&self, url: &str, request: &Request, deadline: Instant) -> Result<Response> {
        let first_deadline = request.progress_deadline(deadline);
        let route = self.transport.route(url, first_deadline)?;
        let builder = self.build_request(&route, request, request.body.len() as u64)?;
        let outcome = self.block_on_until(first_deadline, builder.body(request.body.clone()).send());
        self.finish(route, request, outcome, deadline)
    }

    /// Sends a request whose body is streamed: exactly `length` bytes from `body`, instead of the request's
    /// own. An early response stops the upload. It does not fail over.
    ///
    /// # Errors
    /// Fails like [`Client::send`], or with [`Error::Body`] if `body` cannot be read or is too short.
    pub fn send_streaming(
        &self,
        request: &Request,
        body: &mut dyn Read,
        length: u64,
        deadline: Instant,
    ) -> Result<Response> {
        let route = self.transport.route(&request.url, request.progress_deadline(deadline))?;
        let (sender, request_body) = stream::channel_body(length);
        let mut response_future =
            Box::pin(self.build_request(&route, request, length)?.body(request_body).send());
        let mut remaining_bytes = length;
        while remaining_bytes > 0 {
            let chunk = stream::read_chunk(body, remaining_bytes).map_err(Error::Body)?;
            remaining_bytes -= chunk.len() as u64;
            // The connection makes progress only while this thread waits here, not while it reads the body.
            let send_future = stream::send_chunk(&sender, chunk, &mut response_future);
            // There is an outcome already if the server has responded early, or the request has failed.
            let early_outcome =
                self.block_on_until(request.progress_deadline(deadline), send_future).transpose();
            if let Some(outcome) = early_outcome {
                return self.finish(route, request, outcome, deadline);
            }
        }

        drop(sender);
        let outcome = self.block_on_until(request.progress_deadline(deadline), response_future);
        self.finish(route, request, outcome, deadline)
    }

    /// Converts the outcome of a request to a response, or to an error that names the proxy.
    fn finish(
        &self,
        route: Route,
        request: &Request,
        outcome: Result<reqwest::Result<reqwest::Response>>,
        deadline: Instant,
    ) -> Result<Response> {
        let error = match outcome {
            Ok(Ok(response)) if route.proxy.is_some() && response.status() == 407 => {
                Error::ProxyRefusal(Some(407))
            }
            Ok(Ok(response)) => {
                return Ok(Response::new(
                    response,
                    self.clone(),
                    route.proxy,
                    request.stall_timeout,
                    deadline,
                ));
            }
            Ok(Err(error)) => route.convert_error(error, deadline),
            Err(error) => error,
        };
        Err(error.through(route.proxy.as_ref()))
    }

    /// Builds the request without its body, which will have `length` bytes.
    fn build_request(
        &self,
        route: &Route,
        request: &Request,
        length: u64,
    ) -> Result<reqwest::RequestBuilder> {
        let method = Method::from_bytes(request.method.as_bytes())
            .map_err(|_| Error::Request(format!("`{}` is not a method", request.method)))?;

        // For methods that take a body, some servers require an explicit length of 0 (status 411; RFC 9110
        // §8.6).
        let needs_zero_length = length == 0 && [Method::POST, Method::PUT, Method::PATCH].contains(&method);
        let mut builder = route.http.request(method, route.url.clone());
        if needs_zero_length {
            builder = builder.header(CONTENT_LENGTH, 0);
        }

        let default_headers = self.headers.iter().map(|header| (&header.name, &header.value));
        for (name, value) in request.headers.iter().map(|(name, value)| (name, value)).chain(default_headers)
        {
            let invalid_header_error =
                || Error::Request(format!("`{name}` is not a valid header, or its value is invalid"));
            let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| invalid_header_error())?;
            builder = builder.header(name, HeaderValue::from_str(value).map_err(|_| invalid_header_error())?);
        }

        if let Some(token) = &self.token {
            let mut authorization = HeaderValue::from_str(&token.header()?)
                .map_err(|_| Error::Request("the token has invalid characters".into()))?;
            authorization.set_sensitive(true);
            builder = builder.header(AUTHORIZATION, authorization);
        }
        Ok(builder)
    }

    pub(crate) fn block_on_until<T>(&self, deadline: Instant, future: impl Future<Output = T>) -> Result<T> {
        let mut future = pin!(future);
        loop {
            let now = Instant::now();
            if deadline <= now {
                return Err(Error::Timeout);
            }

            let mut wake_at = deadline;
            if let Some(stop) = &self.stop {
                if stop.is_requested() {
                    return Err(Error::Stopped(stop.reason()));
                }
                wake_at = wake_at.min(now + STOP_POLL_INTERVAL);
            }

            let bounded_wait = async { tokio::time::timeout_at(wake_at.into(), future.as_mut()).await };
            if let Ok(output) = self.runtime.block_on(bounded_wait) {
                return Ok(output);
            }
        }
    }
}
