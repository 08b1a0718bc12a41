//! The `oidc` auth-provider of a kubeconfig: renews the ID token with the refresh token, and saves both.
//!
//! kube-rs has a refresher too, but it knows neither the provider's CA nor a proxy, and keeps a rotated refresh
//! token only in memory. That would end the login for kubectl and for the next run.

use std::collections::HashMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use data_encoding::BASE64URL_NOPAD;
use fault::{Fault, FaultKind};
use http_client::{Options, Proxy, Request, Trust, basic_auth, percent_encode};
use kube_client::config::Kubeconfig;
use serde::Deserialize;

use crate::config::{Checked, load_pem};
use crate::kubeconfig::{self, Context};
use crate::login::Credentials;
use crate::{Error, Result};

const ID_TOKEN: &str = "id-token";
const REFRESH_TOKEN: &str = "refresh-token";
/// A token is replaced this long before it expires, as in client-go.
const RENEWAL_MARGIN: Duration = Duration::from_secs(10);
/// The least time for a renewal. One that is abandoned may have used up the refresh token.
const MIN_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: u64 = 1 << 20;

type Settings = HashMap<String, String>;

#[derive(Clone)]
pub(crate) struct Provider {
    settings: Settings,
    user_name: String,
    file: Option<PathBuf>,
    options: Options,
}

#[derive(Deserialize)]
struct Discovery {
    token_endpoint: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    id_token: String,
    refresh_token: String,
    error: String,
}

impl Provider {
    pub(crate) fn new(context: &Context, settings: &Settings, proxy: &Proxy) -> Checked<Self> {
        let key = "idp-certificate-authority";
        let ca = load_pem(
            key,
            settings.get(&format!("{key}-data")).map(String::as_str),
            settings.get(key).map(String::as_str),
        )?;
        Ok(Self {
            settings: settings.clone(),
            user_name: context.user_name.clone(),
            // Only a regular file is read again and updated: a kubeconfig from a pipe can be read only once.
            file: context
                .user_file
                .as_ref()
                .and_then(|path| fs::canonicalize(path).ok())
                .filter(|path| path.is_file()),
            options: Options {
                trust: ca.map_or(Trust::System, Trust::Ca),
                proxy: proxy.clone(),
                ..Options::default()
            },
        })
    }

    /// Returns the credentials, and whether they were renewed.
    pub(crate) fn credentials(
        &mut self,
        is_rejected: bool,
        deadline: Instant,
    ) -> Result<(Credentials, bool)> {
        let needs_renewal = is_rejected || !is_valid(self.setting(ID_TOKEN));
        if needs_renewal {
            self.renew(deadline.max(Instant::now() + MIN_TIMEOUT))?;
        }
        let authorization = Some(format!("Bearer {}", self.setting(ID_TOKEN)));
        Ok((Credentials { authorization, ..Credentials::default() }, needs_renewal))
    }

    fn setting(&self, key: &str) -> &str {
        self.settings.get(key).map_or("", String::as_str)
    }

    fn renew(&mut self, deadline: Instant) -> Result<()> {
        // A refresh token may work only once, so commands that share the file take turns. The lock is on the
        // directory: the file is replaced, and kubectl refuses to write while a `.lock` file exists.
        let directory = self.file.as_deref().and_then(Path::parent).and_then(|path| File::open(path).ok());
        let _lock = directory.inspect(|directory| drop(directory.lock()));

        // If the file has another refresh token by now, another command has renewed the login. Use its tokens.
        let saved = self.file.as_deref().and_then(|path| self.settings_in(kubeconfig::read(path).ok()?));
        if let Some(saved) = saved.filter(|saved| {
            saved.get(REFRESH_TOKEN).is_some_and(|token| token != self.setting(REFRESH_TOKEN))
        }) {
            self.settings = saved;
            if is_valid(self.setting(ID_TOKEN)) {
                return Ok(());
            }
        }

        let response = self.request_tokens(deadline)?;
        let is_rotated =
            !response.refresh_token.is_empty() && response.refresh_token != self.setting(REFRESH_TOKEN);
        let previous = self.settings.clone();
        self.settings.insert(ID_TOKEN.to_owned(), response.id_token);
        if is_rotated {
            self.settings.insert(REFRESH_TOKEN.to_owned(), response.refresh_token);
        }

        // A failure to save matters only if the refresh token in the file has been replaced.
        match self.file.as_deref().map(|path| self.save(path, &previous)) {
            Some(Err(reason)) if is_rotated => Err(Error::login(
                format!("the provider replaced the refresh-token, which cannot be saved: {reason}"),
                false,
            )),
            _ => Ok(()),
        }
    }

    fn settings_in(&self, kubeconfig: Kubeconfig) -> Option<Settings> {
        let user = kubeconfig.auth_infos.into_iter().find(|user| user.name == self.user_name)?;
        Some(user.auth_info?.auth_provider?.config)
    }

    /// The refresh grant of OIDC Core 1.0, section 12.
    fn request_tokens(&self, deadline: Instant) -> Result<TokenResponse> {
        let issuer = self.setting("idp-issuer-url").trim_end_matches('/');
        if let Some(key) = [REFRESH_TOKEN, "idp-issuer-url", "client-id"]
            .into_iter()
            .find(|key| self.setting(key).is_empty())
        {
            return Err(Error::login(
                format!("the id-token is expired or rejected, and there is no {key}; log in again"),
                false,
            ));
        }

        let to_error = |error: http_client::Error| {
            Error::login(format!("asking {issuer}: {error}"), error.kind() == FaultKind::Unavailable)
        };
        let client = http_client::Client::new(&self.options).map_err(to_error)?;
        let discovery: Discovery = client
            .get(&format!("{issuer}/.well-known/openid-configuration"), deadline)
            .and_then(|response| response.error_for_status()?.json(MAX_RESPONSE_BYTES))
            .map_err(to_error)?;

        if ![issuer, &discovery.token_endpoint].iter().all(|url| url.starts_with("https://")) {
            return Err(Error::login(
                format!("{issuer} would get the refresh-token unencrypted; use https"),
                false,
            ));
        }

        let [token, id, secret] =
            [REFRESH_TOKEN, "client-id", "client-secret"].map(|key| percent_encode(self.setting(key), ""));
        let request = Request::new("POST", &discovery.token_endpoint)
            .header("content-type", "application/x-www-form-urlencoded");
        let grant = format!("grant_type=refresh_token&refresh_token={token}");

        // Providers accept the client's secret in the header or in the form (RFC 6749, section 2.3.1).
        let requests = if secret.is_empty() {
            vec![request.body(format!("{grant}&client_id={id}"))]
        } else {
            let in_form = request.clone().body(format!("{grant}&client_id={id}&client_secret={secret}"));
            vec![request.header("authorization", &basic_auth(&id, &secret)).body(grant), in_form]
        };

        let mut refusal = String::new();
        for request in requests {
            let response = client.send(&request, deadline).map_err(to_error)?;
            let status = response.status();
            // With these statuses the provider rejects the grant or the client, and names the reason in the body.
            let response = if [400, 401].contains(&status) {
                response
            } else {
                response.error_for_status().map_err(to_error)?
            };
            let tokens: TokenResponse = response.json(MAX_RESPONSE_BYTES).unwrap_or_default();
            if !tokens.id_token.is_empty() {
                return Ok(tokens);
            }
            refusal = format!("status {status} {}", tokens.error.escape_debug());
        }

        Err(Error::login(
            format!("{issuer} returned no id-token ({}); log in again", refusal.trim_end()),
            false,
        ))
    }

    /// Replaces the tokens in the file, and leaves the rest as it is written.
    fn save(&self, path: &Path, previous: &Settings) -> Checked<()> {
        let mut text = fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
        for key in [ID_TOKEN, REFRESH_TOKEN] {
            if let Some(old) = previous.get(key).filter(|old| !old.is_empty()) {
                text = replace_value(&text, key, old, self.setting(key));
            }
        }

        let edited =
            kubeconfig::parse(&text, Path::new("")).ok().and_then(|kubeconfig| self.settings_in(kubeconfig));
        if edited.as_ref().and_then(|edited| edited.get(REFRESH_TOKEN)) != self.settings.get(REFRESH_TOKEN) {
            return Err(format!("{} does not have it on the line of its key", path.display()));
        }

        files::Attributes::from_path(path)
            .and_then(|attributes| files::replace(path, text.as_bytes(), &attributes))
            .map_err(|error| error.to_string())
    }
}

/// Replaces `old` wherever it is the value of `key`, in YAML or JSON.
fn replace_value(text: &str, key: &str, old: &str, new: &str) -> String {
    let mut result = String::new();
    let mut copied = 0;
    for (start, _) in text.match_indices(old) {
        if text[..start].trim_end_matches([' ', ':', '"', '\'']).ends_with(key) {
            result.extend([&text[copied..start], new]);
            copied = start + old.len();
        }
    }
    result + &text[copied..]
}

/// Whether a JSON Web Token has some time left. The API server verifies its signature.
fn is_valid(token: &str) -> bool {
    let expiry = || {
        let claims =
            BASE64URL_NOPAD.decode(token.split('.').nth(1)?.trim_end_matches('=').as_bytes()).ok()?;
        let seconds = serde_json::from_slice::<serde_json::Value>(&claims).ok()?["exp"].as_f64()?;
        SystemTime::UNIX_EPOCH.checked_add(Duration::try_from_secs_f64(seconds).ok()?)
    };
    expiry().is_some_and(|expiry| SystemTime::now() + RENEWAL_MARGIN < expiry)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_token_with_a_future_expiry_is_valid() {
        let token = |claims: &str| format!("e30.{}.c2ln", BASE64URL_NOPAD.encode(claims.as_bytes()));
        assert!(is_valid(&token(r#"{"exp": 99999999999}"#)));
        for claims in [r#"{"exp": 1700000000}"#, r#"{"exp": 1e300}"#, r#"{"exp": -1}"#, "{}", "["] {
            assert!(!is_valid(&token(claims)), "{claims}");
        }
        assert!(!is_valid(""));
    }

    #[test]
    fn replaces_a_token_only_under_its_key() {
        let text = "# abc\nname: abc\nrefresh-token: abc\n{\"refresh-token\": \"abc\"}";
        let expected = "# abc\nname: abc\nrefresh-token: new\n{\"refresh-token\": \"new\"}";
        assert_eq!(replace_value(text, REFRESH_TOKEN, "abc", "new"), expected);
    }
}
