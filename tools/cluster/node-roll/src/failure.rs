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

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) kind: Kind,
    /// The `error` of the step record.
    pub(crate) code: String,
    pub(crate) message: String,
    pub(crate) hint: Option<String>,
}

impl Failure {
    pub(crate) fn new(kind: Kind, code: &str, message: impl Into<String>) -> Self {
        Self { kind, code: code.to_owned(), message: message.into(), hint: None }
    }

    pub(crate) fn unavailable(code: &str, message: impl Into<String>) -> Self {
        Self::new(Kind::Unavailable, code, message)
    }

    /// Sets the hint, unless there is one.
    pub(crate) fn or_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: self.hint.or_else(|| Some(hint.into())), ..self }
    }

    /// Puts `context` before the message.
    pub(crate) fn within(self, context: &str) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    /// Whether the failure is that of a request to this host.
    pub(crate) fn is_from(&self, host: &str) -> bool {
        self.message.split(": ").next() == Some(host)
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
        Self { hint: refusal.hint.map(str::to_owned), ..failure }
    }
}
