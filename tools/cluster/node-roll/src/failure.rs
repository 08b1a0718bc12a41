//! The error of a request or step. Unlike [`cli::Error`], it can travel from a host to the operator, and can be
//! a negative result.

use cli::{Answer, Error};
use fault::FaultKind;
use maintenance::Refusal;
use serde::{Deserialize, Serialize};

pub(crate) type Result<T = ()> = std::result::Result<T, Failure>;

/// The code of a host to which no ssh session could be opened, so that the request was never sent.
pub(crate) const UNREACHABLE: &str = "unreachable";
/// The code of a lock that another run holds.
pub(crate) const LOCKED: &str = "locked";
/// The code of a roll that stops because pods do not become ready.
pub(crate) const STALLED: &str = "stalled";
/// The code of a roll that stops because `maintenance.check` does not pass.
pub(crate) const CHECK_FAILED: &str = "check-failed";

/// The exit status that a failure leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Refused,
    Invalid,
    Unavailable,
}

/// Where a failure comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A request to the host of this name.
    Host(String),
    /// A guard, which has refused for this reason.
    Guard(String),
    #[default]
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) kind: Kind,
    /// The `error` of the step record.
    pub(crate) code: String,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
    /// Only the operator's side sets this, so it is not part of the protocol.
    #[serde(skip)]
    pub(crate) origin: Origin,
}

impl Failure {
    pub(crate) fn new(kind: Kind, code: &str, message: impl Into<String>) -> Self {
        Self { kind, code: code.to_owned(), message: message.into(), hint: None, origin: Origin::Other }
    }

    pub(crate) fn unavailable(code: &str, message: impl Into<String>) -> Self {
        Self::new(Kind::Unavailable, code, message)
    }

    /// Sets the hint, unless there is one.
    pub(crate) fn or_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: self.hint.or_else(|| Some(hint.into())), ..self }
    }

    /// Makes this the failure of a larger step, and puts `context` before the message.
    pub(crate) fn within(self, context: &str) -> Self {
        Self { message: format!("{context}: {}", self.message), origin: Origin::Other, ..self }
    }

    /// Makes this the failure of a request to `host`, and puts that name before the message.
    pub(crate) fn on_host(self, host: &str) -> Self {
        Self { origin: Origin::Host(host.to_owned()), ..self.within(host) }
    }

    /// Whether the failure is that of a request to this host.
    pub(crate) fn is_from(&self, host: &str) -> bool {
        matches!(&self.origin, Origin::Host(name) if name == host)
    }

    /// Returns a guard's reason for its refusal, or else the message.
    pub(crate) fn reason(&self) -> &str {
        match &self.origin {
            Origin::Guard(reason) => reason,
            Origin::Host(_) | Origin::Other => &self.message,
        }
    }

    /// Reports the failure as the command's result.
    pub(crate) fn into_answer(self) -> cli::Result {
        let error = match (self.kind, &self.hint) {
            (Kind::Refused, Some(hint)) => {
                cli::warn_with_hint(&self.message, hint);
                return Ok(Answer::No);
            }
            (Kind::Refused, None) => {
                cli::warn(&self.message);
                return Ok(Answer::No);
            }
            (Kind::Invalid, _) => Error::invalid("", &self.message),
            (Kind::Unavailable, _) => Error::unavailable("", &self.message),
        };
        Err(match self.hint {
            Some(hint) => error.hint(hint),
            None => error,
        })
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let failure = match error.kind() {
            FaultKind::Invalid => Self::new(Kind::Invalid, "invalid", error.to_string()),
            FaultKind::Unavailable => Self::unavailable("unavailable", error.to_string()),
        };
        Self { hint: error.hint_text().map(str::to_owned), ..failure }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let failure = Self::new(Kind::Refused, refusal.code, format!("refused: {}", refusal.reason));
        Self { hint: refusal.hint.map(str::to_owned), origin: Origin::Guard(refusal.reason), ..failure }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_from_a_host_only_if_a_request_to_it_failed() {
        let failure = Failure::unavailable(UNREACHABLE, "w2: no route").on_host("w1");
        assert_eq!(failure.message, "w1: w2: no route");
        assert!(failure.is_from("w1") && !failure.is_from("w2"));
        assert!(!failure.within("writing the journal").is_from("w1"));
        assert!(!Failure::unavailable(UNREACHABLE, "w1: no route").is_from("w1"));
    }

    #[test]
    fn a_refusal_keeps_its_reason() {
        let failure = Failure::from(Refusal::guard("no API server is ready"));
        assert_eq!(failure.message, "refused: no API server is ready");
        assert_eq!(failure.reason(), "no API server is ready");
    }
}
