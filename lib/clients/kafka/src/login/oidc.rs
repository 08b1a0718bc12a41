//! Requests access tokens by the client credentials grant (RFC 6749, section 4.4).

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use data_encoding::{BASE64, BASE64URL_NOPAD};
use fault::{FailureReason, Fault};
use http_client::{Client, Request, percent_encode};
use serde::Deserialize;
use serde_json::Value;

use super::{METHOD, REQUEST_TIMEOUT, Token, invalid};
use crate::Result;

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
pub(super) const CLIENT_ID: &str = "sasl.oauthbearer.client.id";
pub(super) const CLIENT_SECRET: &str = "sasl.oauthbearer.client.secret";
const SCOPE: &str = "sasl.oauthbearer.scope";
const GRANT_TYPE: &str = "sasl.oauthbearer.grant.type";
/// A setting of the Java client. RFC 6749 demands the encoding, but neither client does it by default.
const URL_ENCODE: &str = "sasl.oauthbearer.header.urlencode";

pub(super) const SETTINGS: [&str; 6] = [URL, CLIENT_ID, CLIENT_SECRET, SCOPE, GRANT_TYPE, URL_ENCODE];

const MAX_RESPONSE_BYTES: u64 = 1 << 20;
/// The lifetime that is assumed of a token if neither it nor the response has one.
const DEFAULT_LIFETIME: Duration = Duration::from_mins(5);
/// The longest lifetime that is believed.
const MAX_LIFETIME: Duration = Duration::from_hours(24);

/// The token endpoint of an identity provider, and the request for a token.
pub(super) struct TokenEndpoint {
    client: Client,
    request: Request,
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    /// Seconds; some providers send them as a string.
    #[serde(default)]
    expires_in: Value,
}

impl TokenEndpoint {
    pub(super) fn new(settings: &BTreeMap<&str, &str>, http: &http_client::Options) -> Result<Self> {
        let required = |name: &str| {
            let value = settings.get(name).copied().filter(|value| !value.is_empty());
            value.ok_or_else(|| invalid(format!("OAUTHBEARER needs {name}")))
        };
        let url = required(URL)?;
        let id = required(CLIENT_ID)?;
        let secret = required(CLIENT_SECRET)?;

        for (name, supported) in [(METHOD, "oidc"), (GRANT_TYPE, "client_credentials")] {
            if settings.get(name).is_some_and(|value| !value.eq_ignore_ascii_case(supported)) {
                return Err(invalid(format!("{name} can only be {supported}")));
            }
        }

        let authority = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
        if authority.and_then(|rest| rest.split('/').next()).is_none_or(|authority| authority.contains('@')) {
            return Err(invalid(format!("{URL} must be https://HOST/PATH, without a user")));
        }

        let user_and_password = match settings.get(URL_ENCODE).copied() {
            None | Some("false") => format!("{id}:{secret}"),
            Some("true") => format!("{}:{}", percent_encode(id, ""), percent_encode(secret, "")),
            Some(_) => return Err(invalid(format!("{URL_ENCODE} can only be true or false"))),
        };

        let scope = settings.get(SCOPE).filter(|scope| !scope.is_empty());
        let scope = scope.map_or_default(|scope| format!("&scope={}", percent_encode(scope, "")));
        let request = Request::new("POST", url)
            .header("authorization", &format!("Basic {}", BASE64.encode(user_and_password.as_bytes())))
            .header("content-type", "application/x-www-form-urlencoded")
            .header("accept", "application/json")
            .body(format!("grant_type=client_credentials{scope}"));
        Ok(Self { client: Client::new(http).map_err(|error| invalid(error.to_string()))?, request })
    }

    pub(super) fn request_token(&self) -> std::result::Result<Token, FailureReason> {
        let requested_at = SystemTime::now();
        let response = self.client.send(&self.request, Instant::now() + REQUEST_TIMEOUT);
        let response =
            response.and_then(|response| response.error_for_status()?.json::<Value>(MAX_RESPONSE_BYTES));
        let context = format!("requesting a token from {}", self.request.url());
        let response = response.map_err(|error| {
            let is_refused = matches!(error, http_client::Error::Status { status: 400 | 401 | 403, .. });
            let hint =
                if is_refused { Some(format!("check {CLIENT_ID}, its secret and the scope")) } else { None };
            let failure = FailureReason::new(error.code(), error.kind(), format!("{context}: {error}"));
            FailureReason { hint: hint.or_else(|| error.hint()), ..failure }
        })?;

        // The parser's message could quote the token.
        let response = TokenResponse::deserialize(response).map_err(|_| {
            FailureReason::invalid("garbled", format!("{context}: the answer has no access_token"))
        })?;
        Ok(Token {
            expires_at: requested_at + lifetime(&response, requested_at),
            value: response.access_token,
        })
    }
}

/// Returns the shorter of the stated lifetime and that of the JWT's `exp` claim. A claim in the past means that
/// the clocks differ, which the broker judges.
fn lifetime(response: &TokenResponse, now: SystemTime) -> Duration {
    let seconds = |value: &Value| {
        let seconds = value.as_f64().or_else(|| value.as_str()?.parse().ok())?;
        Duration::try_from_secs_f64(seconds).ok().filter(|duration| !duration.is_zero())
    };
    let claimed_lifetime = response.access_token.split('.').nth(1).and_then(|payload| {
        let claims = BASE64URL_NOPAD.decode(payload.trim_end_matches('=').as_bytes()).ok()?;
        let expiry = seconds(&serde_json::from_slice::<Value>(&claims).ok()?["exp"])?;
        SystemTime::UNIX_EPOCH.checked_add(expiry)?.duration_since(now).ok()
    });
    let lifetimes = seconds(&response.expires_in).into_iter().chain(claimed_lifetime);
    lifetimes.min().unwrap_or(DEFAULT_LIFETIME).min(MAX_LIFETIME)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lifetime_is_the_shorter_of_the_response_and_the_claim() {
        let jwt = |expiry: u32| {
            format!("h.{}.s", BASE64URL_NOPAD.encode(json!({"exp": expiry}).to_string().as_bytes()))
        };

        for (access_token, expires_in, expected) in [
            (jwt(1060), json!(3600), 60),
            (jwt(9000), json!("3599"), 3599),
            (jwt(1060), Value::Null, 60),
            (jwt(900), json!(120), 120),
            ("opaque".to_owned(), json!(1e18), 86_400),
            ("opaque".to_owned(), Value::Null, 300),
        ] {
            let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1000);
            assert_eq!(lifetime(&TokenResponse { access_token, expires_in }, now).as_secs(), expected);
        }
    }
}
