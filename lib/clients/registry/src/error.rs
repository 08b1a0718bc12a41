//! What went wrong with a registry.

use std::time::Duration;

use fault::{Fault, FaultKind};
use http_client::Error as Http;
use oci::Digest;
use serde::Deserialize;

/// So much of a refusal is quoted, characters.
const QUOTED: usize = 500;

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a registry did not do what was wanted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It was not reached, or said no.
    #[error("{what}: {source}")]
    Call {
        /// What was asked for, and where.
        what: String,
        /// What came of it.
        source: Http,
    },
    /// It answered, but the answer cannot be.
    #[error("{what}: {why}")]
    Nonsense {
        /// What was asked for, and where.
        what: String,
        /// What is wrong with the answer.
        why: String,
    },
    /// It has, or says it has, another content than it should.
    #[error("{what}: {found} in place of {expected}")]
    Mismatch {
        /// What was asked for, and where.
        what: String,
        /// What it should be.
        expected: Digest,
        /// What it is.
        found: Digest,
    },
    /// It cannot be told who we are there.
    #[error("looking for the login of {registry}: {source}")]
    Login {
        /// The registry.
        registry: String,
        /// Why not.
        source: crate::login::Error,
    },
    /// The image itself cannot be read or written.
    #[error(transparent)]
    Image(#[from] oci::Error),
}

impl Error {
    /// The lower-case word records carry in `error`.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Call { source: Http::Timeout, .. } => "timeout",
            Self::Call { source: Http::Status { status: 401 | 403, .. }, .. } | Self::Login { .. } => {
                "denied"
            }
            Self::Call { source: Http::Status { status: 404, .. }, .. } => "not_found",
            Self::Call { .. } | Self::Nonsense { .. } => "remote",
            Self::Mismatch { .. } => "digest_mismatch",
            Self::Image(error) => error.code(),
        }
    }

    /// How long the registry asks to wait.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Call { source, .. } => source.retry_after(),
            _ => None,
        }
    }

    /// The HTTP status it said no with.
    pub(crate) fn status(&self) -> Option<u16> {
        match self {
            Self::Call { source: Http::Status { status, .. }, .. } => Some(*status),
            _ => None,
        }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Call { source, .. } => source.kind(),
            Self::Login { source, .. } => source.kind(),
            Self::Image(error) => error.kind(),
            Self::Nonsense { .. } | Self::Mismatch { .. } => FaultKind::Invalid,
        }
    }
}

impl From<Error> for oci::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Image(error) => error,
            Error::Mismatch { expected, found, .. } => Self::DigestMismatch { expected, found },
            error => Self::External { code: error.word(), kind: error.kind(), source: Box::new(error) },
        }
    }
}

/// Where a call went, and what for.
pub(crate) fn asking(what: &str) -> impl Fn(Http) -> Error + use<> {
    let what = what.to_owned();
    move |source| match source {
        // The image's trouble, not the registry's.
        Http::Body(error) => Error::Image(error.into()),
        source => Error::Call { what: what.clone(), source: readable(source) },
    }
}

#[derive(Deserialize)]
struct Refusal {
    errors: Vec<Reason>,
}

#[derive(Deserialize)]
struct Reason {
    #[serde(default)]
    code: String,
    #[serde(default)]
    message: String,
}

/// What a refusal says, without its JSON
/// ([distribution specification, "Error Codes"](https://github.com/opencontainers/distribution-spec/blob/main/spec.md#error-codes)).
fn readable(error: Http) -> Http {
    match error {
        Http::Status { status, retry_after, text } => {
            let said = serde_json::from_str::<Refusal>(&text).ok().map(|refusal| {
                let reasons =
                    refusal.errors.iter().map(|Reason { code, message }| match (&**code, &**message) {
                        ("", said) | (said, "") => said.to_owned(),
                        (code, message) => format!("{code}: {message}"),
                    });
                reasons.collect::<Vec<_>>().join("; ")
            });
            // Whoever answers could write to the terminal, and without end.
            let plain = |c: char| if c.is_control() { ' ' } else { c };
            let text = said.unwrap_or(text).chars().map(plain).take(QUOTED).collect();
            Http::Status { status, retry_after, text }
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(status: u16, text: &str) -> Error {
        asking("registry.lan/app")(Http::Status { status, retry_after: None, text: text.to_owned() })
    }

    #[test]
    fn a_refusal_is_read_out_without_its_json() {
        let text = r#"{"errors":[{"code":"DENIED","message":"not yours","detail":[]},{"code":"UNKNOWN"}]}"#;
        let error = refused(403, text);
        assert_eq!(error.to_string(), "registry.lan/app: answered 403: DENIED: not yours; UNKNOWN");
        assert_eq!(refused(502, "<html>").to_string(), "registry.lan/app: answered 502: <html>");
        let text = r#"{"errors":[{"message":"a\u001b[2Jb"}]}"#;
        assert_eq!(refused(403, text).to_string(), "registry.lan/app: answered 403: a [2Jb");
        assert!(refused(400, &format!("{{{}", "x".repeat(9999))).to_string().len() < 600);
    }

    #[test]
    fn a_registry_that_is_overloaded_is_worth_another_try_and_a_wrong_password_is_not() {
        assert_eq!((refused(503, "").kind(), refused(503, "").word()), (FaultKind::Unavailable, "remote"));
        assert_eq!((refused(401, "").kind(), refused(401, "").word()), (FaultKind::Invalid, "denied"));
        assert_eq!(oci::Error::from(refused(429, "")).kind(), FaultKind::Unavailable);
    }
}
