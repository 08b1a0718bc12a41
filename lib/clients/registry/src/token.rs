//! Tokens of a registry's token server
//! ([distribution, "Token Authentication"](https://distribution.github.io/distribution/spec/auth/token/)).

use std::time::{Duration, Instant};

use crate::login::Login;
use data_encoding::BASE64;
use http_client::Request;
use serde::Deserialize;
use url::{Url, form_urlencoded};

use crate::answer::Answer;
use crate::error::asking;
use crate::host::Host;
use crate::{Error, Result};

/// How long a token lasts if its server does not say.
const LIFE: Duration = Duration::from_mins(1);
/// A token is not used any more so long before its end: a call takes its time.
const MARGIN: Duration = Duration::from_secs(10);

/// What opens the door, and until when.
#[derive(Clone)]
pub(crate) struct Ticket {
    /// The value of `Authorization`.
    pub(crate) header: String,
    until: Option<Instant>,
}

impl std::fmt::Debug for Ticket {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Ticket")
    }
}

#[derive(Deserialize)]
struct Given {
    #[serde(default)]
    token: String,
    #[serde(default)]
    access_token: String,
    #[serde(default)]
    expires_in: Option<u64>,
}

impl Ticket {
    pub(crate) fn is_old(&self) -> bool {
        self.until.is_some_and(|until| until <= Instant::now())
    }

    /// Name and password, with each call.
    pub(crate) fn basic(user: &str, password: &str) -> Self {
        let both = BASE64.encode(format!("{user}:{password}").as_bytes());
        Self { header: format!("Basic {both}"), until: None }
    }

    /// A token that is there already.
    pub(crate) fn bearer(token: &str) -> Self {
        Self { header: format!("Bearer {token}"), until: None }
    }

    /// Asks the token server for a token that allows the scopes.
    pub(crate) fn ask(
        host: &Host,
        realm: &str,
        service: Option<&str>,
        scopes: &[String],
        login: Option<&Login>,
    ) -> Result<Self> {
        let what = format!("{realm} for a token of {}", host.name);
        let nonsense = |why: &str| Error::Nonsense { what: what.clone(), why: why.to_owned() };
        let mut url = Url::parse(realm).map_err(|_| nonsense("the registry gives no URL"))?;
        if login.is_some() && !host.is_as_safe(&url) {
            return Err(nonsense("the password would be sent without TLS"));
        }
        let service = service.map(|name| ("service", name));
        let request = if let Some(Login::Identity(token)) = login {
            let joined = scopes.join(" ");
            let form =
                [("grant_type", "refresh_token"), ("refresh_token", token), ("client_id", "bareplane")];
            let form = form.into_iter().chain(service).chain([("scope", &*joined)]);
            let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
            let kind = "application/x-www-form-urlencoded";
            Request::new("POST", url.as_str()).header("content-type", kind).body(form)
        } else {
            let scopes = scopes.iter().map(|scope| ("scope", &**scope));
            url.query_pairs_mut().extend_pairs(service.into_iter().chain(scopes));
            match login {
                Some(Login::Password { user, password }) => {
                    let ticket = Self::basic(user, password);
                    Request::get(url.as_str()).header("authorization", &ticket.header)
                }
                _ => Request::get(url.as_str()),
            }
        };
        let given: Given = host.patience().with(|| {
            let client = host.clients.lend().map_err(asking(&what))?;
            let answer = client.send(&request, host.soon()).map_err(asking(&what))?;
            let body = Answer::read(answer).and_then(Answer::good).map_err(asking(&what))?.body;
            serde_json::from_slice(&body).map_err(|_| nonsense("its answer is not a token"))
        })?;
        let token = if given.token.is_empty() { given.access_token } else { given.token };
        if token.is_empty() {
            return Err(nonsense("no token in its answer"));
        }
        // Whatever it says of a long life, the registry has the last word.
        let life = given.expires_in.map_or(LIFE, |seconds| Duration::from_secs(seconds.min(86_400)));
        Ok(Self { until: Some(Instant::now() + life.saturating_sub(MARGIN)), ..Self::bearer(&token) })
    }
}
