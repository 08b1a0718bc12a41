//! Asking.

use std::io::Read;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use process::StopSignal;
use reqwest::Method;
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH, HeaderName, HeaderValue};
use reqwest::redirect::Policy;
use tokio::runtime::{Builder, Runtime};

use crate::{Error, Header, Identity, Request, Response, Result, Token, Trust, named, stream, system};

/// Whom to trust, and who we are.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Whose certificates are believed.
    pub trust: Trust,
    /// The certificate we show; `None` shows none.
    pub identity: Option<Identity>,
    /// The token we carry; `None` carries none.
    pub token: Option<Token>,
    /// Where a host really is, whatever its name resolves to: asks one server
    /// of many under the name its certificate has.
    pub resolve: Vec<(String, SocketAddr)>,
    /// Sent with every call.
    pub headers: Vec<Header>,
    /// The proxy calls go through; `None` goes straight, whatever the environment says.
    pub proxy: Option<String>,
}

/// How often a call looks whether it is to end.
const GLANCE: Duration = Duration::from_millis(100);

/// Makes calls; connections are kept between them.
#[derive(Clone, Debug)]
pub struct Client {
    http: reqwest::Client,
    runtime: Arc<Runtime>,
    token: Option<Token>,
    headers: Vec<Header>,
    stop: Option<Arc<StopSignal>>,
}

impl Client {
    /// A client of these options.
    ///
    /// # Errors
    /// Fails if the certificates or the key cannot be used.
    pub fn new(options: &Options) -> Result<Self> {
        // Somebody may have chosen before: it is ring all the same (deny.toml).
        let _ = rustls::crypto::ring::default_provider().install_default();
        let mut builder =
            reqwest::Client::builder().no_proxy().redirect(Policy::none()).user_agent("bareplane");
        builder = match &options.trust {
            Trust::System => builder.tls_backend_preconfigured(system::tls(options.identity.as_ref())?),
            Trust::Ca(pem) => builder.tls_backend_preconfigured(named::only(pem, options.identity.as_ref())?),
            Trust::Anybody => builder.tls_danger_accept_invalid_certs(true),
        };
        if let Some(identity) = options.identity.as_ref().filter(|_| matches!(options.trust, Trust::Anybody))
        {
            builder = builder.identity(identity.identity()?);
        }
        for (host, address) in &options.resolve {
            builder = builder.resolve(host, *address);
        }
        if let Some(url) = &options.proxy {
            let proxy = reqwest::Proxy::all(url).map_err(|error| Error::Request(cause(&error)))?;
            builder = builder.proxy(proxy);
        }
        let http = builder.build().map_err(|error| Error::Certificates(cause(&error)))?;
        let runtime = Builder::new_current_thread().enable_all().build().map_err(Error::Local)?;
        Ok(Self {
            http,
            runtime: Arc::new(runtime),
            token: options.token.clone(),
            headers: options.headers.clone(),
            stop: None,
        })
    }

    /// The same client, whose calls end with [`Error::Stopped`] once the end is asked for.
    #[must_use]
    pub fn stopped_by(&self, stop: &Arc<StopSignal>) -> Self {
        Self { stop: Some(Arc::clone(stop)), ..self.clone() }
    }

    /// Asks for a URL; see [`Client::send`].
    ///
    /// # Errors
    /// As [`Client::send`].
    pub fn get(&self, url: &str, deadline: Instant) -> Result<Response> {
        self.send(&Request::get(url), deadline)
    }

    /// Makes a call. The deadline holds for all of it, the body included.
    /// Any HTTP status is an answer, a redirect too; [`Response::success`]
    /// wants a good one.
    ///
    /// # Errors
    /// Fails if the request makes no sense, or no answer came by the deadline.
    pub fn send(&self, request: &Request, deadline: Instant) -> Result<Response> {
        let call = self.build(request, request.body.len() as u64)?.body(request.body.clone()).send();
        let answer = self.within(request.patience(deadline), call)?;
        Ok(Response::new(answer?, self.clone(), request.stall, deadline))
    }

    /// Makes a call whose body is read while it is sent: exactly `length`
    /// bytes of `body`, in place of the request's own. An answer that comes
    /// before all is sent ends the reading.
    ///
    /// # Errors
    /// As [`Client::send`]; [`Error::Body`] if the body cannot be read or is shorter.
    pub fn send_from(
        &self,
        request: &Request,
        body: &mut dyn Read,
        length: u64,
        deadline: Instant,
    ) -> Result<Response> {
        let (pieces, sent) = stream::body(length);
        let mut call = Box::pin(self.build(request, length)?.body(sent).send());
        let mut left = length;
        while left > 0 {
            let piece = stream::read(body, left).map_err(Error::Body)?;
            left -= piece.len() as u64;
            // The connection works while this thread waits here, and rests while it reads.
            let offer = stream::offer(&pieces, piece, &mut call);
            if let Some(early) = self.within(request.patience(deadline), offer)? {
                return Ok(Response::new(early?, self.clone(), request.stall, deadline));
            }
        }
        drop(pieces);
        let answer = self.within(request.patience(deadline), call)?;
        Ok(Response::new(answer?, self.clone(), request.stall, deadline))
    }

    /// The request without its body, which will have this length.
    fn build(&self, request: &Request, length: u64) -> Result<reqwest::RequestBuilder> {
        let method = Method::from_bytes(request.method.as_bytes())
            .map_err(|_| Error::Request(format!("`{}` is not a method", request.method)))?;
        // Where a body belongs, some servers want to be told that there is none (411; RFC 9110 §8.6).
        let says_none = length == 0 && [Method::POST, Method::PUT, Method::PATCH].contains(&method);
        let mut built = self.http.request(method, &request.url);
        if says_none {
            built = built.header(CONTENT_LENGTH, 0);
        }
        let ours = self.headers.iter().map(|header| (&header.name, &header.value));
        for (name, value) in request.headers.iter().map(|(name, value)| (name, value)).chain(ours) {
            let wrong = || Error::Request(format!("`{name}` is not a valid header, or its value is invalid"));
            let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| wrong())?;
            built = built.header(name, HeaderValue::from_str(value).map_err(|_| wrong())?);
        }
        if let Some(token) = &self.token {
            let mut value = HeaderValue::from_str(&token.header()?)
                .map_err(|_| Error::Request("the token has invalid characters".into()))?;
            value.set_sensitive(true);
            built = built.header(AUTHORIZATION, value);
        }
        Ok(built)
    }

    pub(crate) fn within<T>(&self, deadline: Instant, work: impl Future<Output = T>) -> Result<T> {
        let mut work = pin!(work);
        loop {
            let now = Instant::now();
            if deadline <= now {
                return Err(Error::Timeout);
            }
            let mut until = deadline;
            if let Some(stop) = &self.stop {
                if stop.is_requested() {
                    return Err(Error::Stopped(stop.reason()));
                }
                until = until.min(now + GLANCE);
            }
            let done = async { tokio::time::timeout_at(until.into(), work.as_mut()).await };
            if let Ok(done) = self.runtime.block_on(done) {
                return Ok(done);
            }
        }
    }
}

fn cause(error: &dyn std::error::Error) -> String {
    let mut last = error;
    while let Some(inner) = last.source() {
        last = inner;
    }
    last.to_string()
}
