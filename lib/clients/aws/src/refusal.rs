//! What a refusal means.

use std::fmt;
use std::time::{Duration, SystemTime};

use fault::{Fault, FaultKind};
use serde_json::Value;

/// Why a call was not answered as it was meant to be.
#[derive(Clone, Debug, PartialEq)]
pub struct Refusal {
    /// Of what kind it is.
    pub why: Why,
    /// The exception's name, such as `ValidationException`; empty if there is none.
    pub name: String,
    /// In the service's words, on one line.
    pub message: String,
    /// The HTTP status; 0 if no answer came.
    pub status: u16,
    /// How long the service asks to wait; none if it does not say.
    pub retry_after: Option<Duration>,
    /// The whole answer; null if there is none.
    pub answer: Box<Value>,
}

/// What a refusal means for whoever asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// Too much at a time: later it may go well.
    Throttled,
    /// The service is not there, or not well: later it may be.
    Network,
    /// It does not let us in.
    Auth,
    /// This machine's clock is wrong, so that no signature holds.
    Clock,
    /// It will not do what was asked.
    Refused,
}

const AUTH: &[&str] = &[
    "AccessDenied",
    "AccessDeniedException",
    "AuthFailure",
    "ExpiredToken",
    "ExpiredTokenException",
    "IncompleteSignature",
    "IncompleteSignatureException",
    "InvalidAccessKeyId",
    "InvalidClientTokenId",
    "InvalidSignatureException",
    "MissingAuthenticationToken",
    "MissingAuthenticationTokenException",
    "SignatureDoesNotMatch",
    "UnauthorizedOperation",
    "UnrecognizedClientException",
];

const THROTTLED: &[&str] = &[
    "ActiveSessionsExceededException",
    "ActiveStatementsExceededException",
    "LimitExceededException",
    "ProvisionedThroughputExceededException",
    "ReplicatedWriteConflictException",
    "RequestLimitExceeded",
    "RequestThrottled",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
    "TooManyUpdates",
    "TransactionConflictException",
];

/// Clocks that are so far apart are one reason for a signature that does not hold.
const SKEW: Duration = Duration::from_mins(4);

impl Refusal {
    /// No answer, or none that can be read.
    pub(crate) fn network(message: impl Into<String>) -> Self {
        let (name, message) = (String::new(), message.into());
        Self { why: Why::Network, name, message, status: 0, retry_after: None, answer: Box::default() }
    }

    /// What an answer of a status other than 200 means.
    pub(crate) fn of(status: u16, answer: Value, retry_after: Option<Duration>) -> Self {
        let name = answer["__type"].as_str().unwrap_or_default();
        let name = name.rsplit(['#', '.']).next().unwrap_or_default().to_owned();
        let message = answer["message"].as_str().or_else(|| answer["Message"].as_str());
        let message = message.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
        let message = message.chars().filter(|c| !c.is_control()).collect();
        let why = match status {
            _ if AUTH.contains(&&*name) => Why::Auth,
            _ if THROTTLED.contains(&&*name) => Why::Throttled,
            429 => Why::Throttled,
            408 | 500.. => Why::Network,
            _ => Why::Refused,
        };
        Self { why, name, message, status, retry_after, answer: Box::new(answer) }
    }

    /// A signature holds for five minutes around the service's time: whether it is the clock that is
    /// wrong, and not the key.
    pub(crate) fn by_the_clock(self, theirs: Option<SystemTime>, ours: SystemTime) -> Self {
        let named = matches!(&*self.name, "RequestTimeTooSkewed" | "RequestExpired" | "RequestInTheFuture")
            || self.message.contains("Signature expired")
            || self.message.contains("Signature not yet current");
        let apart = theirs.map(|theirs| match ours.duration_since(theirs) {
            Ok(ahead) => (ahead, "ahead of"),
            Err(behind) => (behind.duration(), "behind"),
        });
        let apart = apart.filter(|(by, _)| *by >= SKEW);
        if !(named || self.why == Why::Auth && apart.is_some()) {
            return self;
        }
        let message = match apart {
            Some((by, way)) => {
                format!("this machine's clock is {} minutes {way} the service's", by.as_secs() / 60)
            }
            None => format!("this machine's clock and the service's differ: {}", self.message),
        };
        Self { why: Why::Clock, message, ..self }
    }

    /// Whether the credentials were good once: new ones may be there.
    pub fn is_expired(&self) -> bool {
        matches!(&*self.name, "ExpiredToken" | "ExpiredTokenException")
    }

    /// The word for it, if another try could help.
    pub fn again(&self) -> Option<&'static str> {
        match self.why {
            Why::Throttled => Some("throttled"),
            Why::Network => Some("network"),
            Why::Auth | Why::Clock | Why::Refused => None,
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { why, name, message, status, .. } = self;
        match why {
            Why::Auth => write!(f, "auth: {name}: {message}"),
            Why::Clock => f.write_str(message),
            _ if *status == 0 => f.write_str(message),
            _ if name.is_empty() && message.is_empty() => write!(f, "answered {status}"),
            Why::Throttled if !name.is_empty() => write!(f, "{name}: {message}"),
            _ => write!(f, "answered {status}: {name}: {message}"),
        }
    }
}

impl std::error::Error for Refusal {}

impl Fault for Refusal {
    fn kind(&self) -> FaultKind {
        if self.again().is_some() || self.why == Why::Clock {
            FaultKind::Unavailable
        } else {
            FaultKind::Invalid
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self.why {
            Why::Clock => "set this machine's clock, such as by chronyc makestep",
            _ if self.is_expired() => "the session has expired: get new credentials",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

impl From<http_client::Error> for Refusal {
    fn from(error: http_client::Error) -> Self {
        let why = if error.kind() == FaultKind::Unavailable { Why::Network } else { Why::Refused };
        Self { why, retry_after: error.retry_after(), ..Self::network(error.to_string()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_exception_is_judged_by_its_name_and_then_by_its_status() {
        let told = |status, name: &str| {
            let answer = json!({"__type": format!("com.amazonaws.x#{name}"), "message": "a\nb"});
            let refusal = Refusal::of(status, answer, None);
            (refusal.again(), refusal.to_string())
        };
        assert_eq!(told(400, "ThrottlingException"), (Some("throttled"), "ThrottlingException: a b".into()));
        assert_eq!(told(400, "AccessDeniedException"), (None, "auth: AccessDeniedException: a b".into()));
        assert_eq!(told(500, "X"), (Some("network"), "answered 500: X: a b".into()));
        assert_eq!(told(400, "ValidationException").0, None);
        assert_eq!(Refusal::of(503, Value::Null, None).again(), Some("network"));
    }
    #[test]
    fn a_wrong_clock_is_told_as_one() {
        let told = |name: &str, message: &str, ahead: u64| {
            let refusal = Refusal::of(403, json!({"__type": name, "message": message}), None);
            let theirs = SystemTime::UNIX_EPOCH + Duration::from_hours(9);
            refusal.by_the_clock(Some(theirs), theirs + Duration::from_secs(ahead))
        };
        let skewed = told("InvalidSignatureException", "Signature expired: 2 is now earlier than 1", 780);
        assert_eq!(skewed.to_string(), "this machine's clock is 13 minutes ahead of the service's");
        assert_eq!((skewed.kind(), skewed.again()), (FaultKind::Unavailable, None));
        assert_eq!(told("InvalidSignatureException", "does not match", 2).why, Why::Auth);
        assert_eq!(told("ValidationException", "no", 780).why, Why::Refused);
    }
}
