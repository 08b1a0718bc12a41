//! The API, as 6.0 and later speak it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fault::{Fault, FaultKind};
use http_client::{Client, Request};
use process::StopSignal;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{Error, Result};

/// No answer is longer.
const ANSWER_BYTES: u64 = 256 << 20;
/// The first pause between tries, and the longest.
const PAUSES: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(5));

/// Who we are.
#[derive(Clone)]
pub enum Login {
    /// By a token that somebody made for us.
    Token(String),
    /// By name and password.
    Password(String, String),
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Login")
    }
}

/// How long it may take.
#[derive(Clone, Debug)]
pub struct Patience {
    /// One answer.
    pub attempt: Duration,
    /// How often a question is tried.
    pub tries: u32,
    /// When all has to be over.
    pub deadline: Instant,
    /// Tells that the end was asked for.
    pub stop: Arc<StopSignal>,
}

/// The API of one server. A session it had to begin ends with it.
#[derive(Debug)]
pub struct Api {
    client: Client,
    url: String,
    patience: Patience,
    version: (u32, u32),
    token: Token,
}

enum Token {
    None,
    Given(String),
    Session(String),
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

#[derive(Deserialize)]
struct Answer {
    result: Option<Value>,
    error: Option<Refusal>,
}

#[derive(Deserialize)]
struct Refusal {
    #[serde(default)]
    message: String,
    #[serde(default)]
    data: String,
}

impl Api {
    /// Asks the front end at `url` for its version, and logs in.
    ///
    /// # Errors
    /// Fails if nobody answers, it is older than 6.0, or does not let us in.
    pub fn open(client: Client, url: &str, login: Login, patience: Patience) -> Result<Self> {
        let url = format!("{url}/api_jsonrpc.php");
        let mut api = Self { client, url, patience, version: (0, 0), token: Token::None };
        let told = api.ask("apiinfo.version", &json!({}))?;
        let mut numbers = told.as_str().unwrap_or_default().split('.').map_while(|part| part.parse().ok());
        api.version = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
        if api.version < (6, 0) {
            return Err(Error::Refused(format!("Zabbix {told}: only 6.0 and later are supported")));
        }
        api.token = match login {
            Login::Token(token) => Token::Given(token),
            Login::Password(user, password) => {
                let session = api.ask("user.login", &json!({"username": user, "password": password}))?;
                let session = session.as_str().ok_or_else(|| Error::Garbled("no session".to_owned()))?;
                Token::Session(session.to_owned())
            }
        };
        Ok(api)
    }

    /// Whether hosts and templates have groups of their own (6.2 and later).
    pub fn splits_groups(&self) -> bool {
        self.version >= (6, 2)
    }

    /// Asks for something; tried again where that may help.
    ///
    /// # Errors
    /// Fails if nobody answers, or the answer is no.
    pub fn ask(&self, method: &str, params: &Value) -> Result<Value> {
        let mut tried = 0;
        loop {
            let until = Instant::now() + self.patience.attempt;
            let error = match self.call(method, params, until) {
                Err(error) if error.kind() == FaultKind::Unavailable => error,
                answer => return answer,
            };
            tried += 1;
            let pause = process::backoff_delay(PAUSES.0, PAUSES.1, tried);
            let late = pause >= self.patience.deadline.saturating_duration_since(Instant::now());
            if tried >= self.patience.tries || late || self.patience.stop.sleep(pause) {
                return Err(error);
            }
        }
    }

    /// Has something done: it is tried once, and may take all the time there is. Who links a host to
    /// large templates waits long.
    ///
    /// # Errors
    /// As [`Api::ask`].
    pub fn change(&self, method: &str, params: &Value) -> Result<Value> {
        self.call(method, params, self.patience.deadline)
    }

    fn call(&self, method: &str, params: &Value, until: Instant) -> Result<Value> {
        let mut question = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let mut request = Request::new("POST", &self.url).header("content-type", "application/json-rpc");
        if let Token::Given(token) | Token::Session(token) = &self.token {
            // 6.0 knows no header, 7.2 no member.
            if self.version >= (6, 4) {
                request = request.header("authorization", &format!("Bearer {token}"));
            } else {
                question["auth"] = token.clone().into();
            }
        }
        let until = until.min(self.patience.deadline);
        let answer = self.client.send(&request.body(question.to_string()), until)?.error_for_status()?;
        let answer: Answer = answer.json(ANSWER_BYTES)?;
        match (answer.result, answer.error) {
            (_, Some(Refusal { message, data })) => {
                Err(Error::Refused(if data.is_empty() { message } else { data }))
            }
            (Some(result), None) => Ok(result),
            (None, None) => Err(Error::Garbled("neither a result nor an error".to_owned())),
        }
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        if matches!(self.token, Token::Session(_)) {
            // It would end by itself some day.
            let _ = self.call("user.logout", &json!([]), Instant::now() + self.patience.attempt);
        }
    }
}
