//! Basic authentication and bearer tokens from a registry's token server ([distribution, "Token
//! Authentication"](https://distribution.github.io/distribution/spec/auth/token/)).

use std::time::{Duration, Instant};

use crate::login::Login;
use data_encoding::BASE64;
use http_client::Request;
use serde::Deserialize;
use url::{Url, form_urlencoded};

use crate::error::with_context;
use crate::host::Host;
use crate::response::BufferedResponse;
use crate::{Error, Result};

/// The lifetime of a token whose server does not specify one.
const DEFAULT_LIFETIME: Duration = Duration::from_mins(1);
/// A token is renewed this long before it expires, so that it stays valid during a request.
const EXPIRY_MARGIN: Duration = Duration::from_secs(10);

/// An `Authorization` header and its expiry time.
#[derive(Clone)]
pub(crate) struct Authorization {
    pub(crate) header: String,
    expires_at: Option<Instant>,
}

impl std::fmt::Debug for Authorization {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Authorization")
    }
}

#[derive(Deserialize)]
struct TokenResponse {
    #[serde(default)]
    token: String,
    #[serde(default)]
    access_token: String,
    #[serde(default)]
    expires_in: Option<u64>,
}

impl Authorization {
    pub(crate) fn is_expired(&self) -> bool {
        self.expires_at.is_some_and(|expires_at| expires_at <= Instant::now())
    }

    pub(crate) fn basic(user: &str, password: &str) -> Self {
        let encoded_login = BASE64.encode(format!("{user}:{password}").as_bytes());
        Self { header: format!("Basic {encoded_login}"), expires_at: None }
    }

    pub(crate) fn bearer(token: &str) -> Self {
        Self { header: format!("Bearer {token}"), expires_at: None }
    }

    /// Requests a token for `scopes` from the token server.
    pub(crate) fn request_token(
        host: &Host,
        realm: &str,
        service: Option<&str>,
        scopes: &[String],
        login: Option<&Login>,
    ) -> Result<Self> {
        let context = format!("{realm} for a token of {}", host.endpoint.authority);
        let invalid_response_error =
            |reason: &str| Error::InvalidResponse { context: context.clone(), reason: reason.to_owned() };
        let mut url = Url::parse(realm).map_err(|_| invalid_response_error("the registry gives no URL"))?;
        if login.is_some() && !host.is_secure_enough(&url) {
            return Err(invalid_response_error("the password would be sent without TLS"));
        }

        let service = service.map(|name| ("service", name));
        let request = if let Some(Login::Identity(token)) = login {
            let scope_list = scopes.join(" ");
            let form =
                [("grant_type", "refresh_token"), ("refresh_token", token), ("client_id", "bareplane")];
            let form = form.into_iter().chain(service).chain([("scope", &*scope_list)]);
            let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
            let content_type = "application/x-www-form-urlencoded";
            Request::new("POST", url.as_str()).header("content-type", content_type).body(form)
        } else {
            let scopes = scopes.iter().map(|scope| ("scope", &**scope));
            url.query_pairs_mut().extend_pairs(service.into_iter().chain(scopes));
            match login {
                Some(Login::Password { user, password }) => {
                    let auth = Self::basic(user, password);
                    Request::get(url.as_str()).header("authorization", &auth.header)
                }
                _ => Request::get(url.as_str()),
            }
        };

        // The caller retries the request that needs the token.
        let client = host.clients.acquire().map_err(with_context(&context))?;
        let response = client.send(&request, host.request_deadline()).map_err(with_context(&context))?;
        let body = BufferedResponse::read(response)
            .and_then(BufferedResponse::error_for_status)
            .map_err(with_context(&context))?
            .body;
        let token_response: TokenResponse =
            serde_json::from_slice(&body).map_err(|_| invalid_response_error("its answer is not a token"))?;
        let token =
            if token_response.token.is_empty() { token_response.access_token } else { token_response.token };
        if token.is_empty() {
            return Err(invalid_response_error("no token in its answer"));
        }

        // The lifetime is capped at a day; the registry may reject a token earlier anyway.
        let lifetime = token_response
            .expires_in
            .map_or(DEFAULT_LIFETIME, |seconds| Duration::from_secs(seconds.min(86_400)));
        Ok(Self {
            expires_at: Some(Instant::now() + lifetime.saturating_sub(EXPIRY_MARGIN)),
            ..Self::bearer(&token)
        })
    }
}
