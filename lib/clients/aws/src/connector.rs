//! Sends the requests of `aws-config` through our HTTP client, so that its proxy and TLS settings apply.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use aws_smithy_runtime_api::client::http::{
    HttpClient, HttpConnector, HttpConnectorFuture, HttpConnectorSettings, SharedHttpConnector,
};
use aws_smithy_runtime_api::client::orchestrator::{HttpRequest, HttpResponse};
use aws_smithy_runtime_api::client::result::ConnectorError;
use aws_smithy_runtime_api::client::runtime_components::RuntimeComponents;
use aws_smithy_runtime_api::http::StatusCode;
use http_client::{Client, Request};

use crate::ApiError;
use crate::error::ErrorHeaders;

const MAX_RESPONSE_BYTES: u64 = 1 << 20;

/// The response headers that `aws-config` reads.
const RESPONSE_HEADERS: [&str; 3] =
    ["content-type", "x-amzn-errortype", "x-aws-ec2-metadata-token-ttl-seconds"];

/// The origin and the error of the last request, if it failed. It explains more than the library's error.
pub(crate) type LastFailure = Arc<Mutex<Option<(String, ApiError)>>>;

/// An HTTP connector for `aws-config`.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    pub(crate) client: Client,
    pub(crate) timeout: Duration,
    pub(crate) last_failure: LastFailure,
}

impl HttpClient for Connector {
    fn http_connector(&self, _: &HttpConnectorSettings, _: &RuntimeComponents) -> SharedHttpConnector {
        SharedHttpConnector::new(self.clone())
    }
}

impl HttpConnector for Connector {
    fn call(&self, request: HttpRequest) -> HttpConnectorFuture {
        let connector = self.clone();
        HttpConnectorFuture::new(async move {
            let exchange = tokio::task::spawn_blocking(move || connector.send(&request));
            exchange.await.map_err(|error| ConnectorError::other(error.into(), None))?
        })
    }
}

impl Connector {
    fn send(&self, request: &HttpRequest) -> Result<HttpResponse, ConnectorError> {
        let (response, failure) = match self.exchange(request) {
            Ok((response, failure)) => (Ok(response), failure),
            Err(error) if error.retry_reason().is_some() => {
                (Err(ConnectorError::io(error.clone().into())), Some(error))
            }
            Err(error) => (Err(ConnectorError::other(error.clone().into(), None)), Some(error)),
        };

        let origin = request.uri().split('/').take(3).collect::<Vec<_>>().join("/");
        *self.last_failure.lock().unwrap_or_else(PoisonError::into_inner) =
            failure.map(|failure| (origin, failure));
        response
    }

    /// Returns the response, and the error that it reports.
    fn exchange(&self, request: &HttpRequest) -> Result<(HttpResponse, Option<ApiError>), ApiError> {
        let mut outgoing = Request::new(request.method(), request.uri())
            .body(request.body().bytes().unwrap_or_default().to_vec());
        for (name, value) in request.headers() {
            outgoing = outgoing.header(name, value);
        }

        let incoming = self.client.send(&outgoing, Instant::now() + self.timeout)?;
        let status =
            StatusCode::try_from(incoming.status()).map_err(|_| ApiError::network("invalid status"))?;
        let error_headers = ErrorHeaders::new(&incoming);
        let headers = RESPONSE_HEADERS.map(|name| Some((name, incoming.header(name)?.to_owned())));
        let body = incoming.bytes(MAX_RESPONSE_BYTES)?;
        let failure = if status.is_success() { None } else { Some(error_headers.into_error(&body, false)) };
        let mut response = HttpResponse::new(status, body.into());
        for (name, value) in headers.into_iter().flatten() {
            let _ = response.headers_mut().try_insert(name, value);
        }

        Ok((response, failure))
    }
}
