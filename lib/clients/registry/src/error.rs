//! Registry errors.

use std::time::Duration;

use fault::{Fault, FaultKind};
use http_client::Error as Http;
use oci::Digest;
use serde::Deserialize;

/// The maximum number of characters quoted from an error response.
const MAX_QUOTED_CHARS: usize = 500;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// A failed registry operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The registry was unreachable or rejected the request.
    #[error("{context}: {source}")]
    Request {
        /// The operation and its URL.
        context: String,
        /// The HTTP error.
        source: Http,
    },
    /// The registry's response is invalid.
    #[error("{context}: {reason}")]
    InvalidResponse {
        /// The operation and its URL.
        context: String,
        /// The reason why the response is invalid.
        reason: String,
    },
    /// The registry returned or reported content with an unexpected digest.
    #[error("{context}: {found} in place of {expected}")]
    DigestMismatch {
        /// The operation and its URL.
        context: String,
        /// The digest that the content was requested or pushed under.
        expected: Digest,
        /// The digest that was computed from the content or reported by the registry.
        found: Digest,
    },
    /// The credentials for the registry could not be looked up.
    #[error("looking for the login of {registry}: {source}")]
    Login {
        /// The name of the registry whose credentials were looked up.
        registry: String,
        /// The lookup error.
        source: crate::login::Error,
    },
    /// The settings of a registry in the hosts directory are invalid.
    #[error("reading {}: {reason}", path.display())]
    Config {
        /// The file or directory.
        path: std::path::PathBuf,
        /// The reason why it is invalid.
        reason: String,
    },
    /// The certificates of a registry in the hosts directory cannot be used.
    #[error("reading the certificates for {host}: {source}")]
    Certificates {
        /// The registry or mirror.
        host: String,
        /// The reason why they cannot be used.
        source: connection::Error,
    },
    /// The image itself cannot be read or written.
    #[error(transparent)]
    Image(#[from] oci::Error),
}

impl Error {
    /// Returns the lowercase error code for the `error` field of records.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Request { source, .. } if source.code() == "timeout" => "timeout",
            Self::Request { source: Http::Status { status: 401 | 403, .. }, .. } | Self::Login { .. } => {
                "denied"
            }
            Self::Request { source: Http::Status { status: 404, .. }, .. } => "not_found",
            Self::Request { .. } | Self::InvalidResponse { .. } => "remote",
            Self::Config { .. } | Self::Certificates { .. } => "unreadable",
            Self::DigestMismatch { .. } => "digest_mismatch",
            Self::Image(error) => error.code(),
        }
    }

    /// Whether the registry has the manifest, but a policy forbids reading it. Harbor withholds unsigned, unscanned or
    /// vulnerable images in this way, even from the client that has pushed them.
    pub fn is_withheld(&self) -> bool {
        self.status() == Some(412)
    }

    /// Whether a write may have broken a rule of the registry, such as immutable tags or a list of media types.
    pub fn is_rejected(&self) -> bool {
        matches!(self.status(), Some(400 | 401 | 403 | 409 | 412 | 415))
    }

    /// Returns the HTTP status of a rejected request.
    pub(crate) fn status(&self) -> Option<u16> {
        match self {
            Self::Request { source: Http::Status { status, .. }, .. } => Some(*status),
            _ => None,
        }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        match self {
            Self::Request { source, .. } => source.kind(),
            Self::Login { source, .. } => source.kind(),
            Self::Certificates { source, .. } => source.kind(),
            Self::Image(error) => error.kind(),
            Self::InvalidResponse { .. } | Self::DigestMismatch { .. } | Self::Config { .. } => {
                FaultKind::Invalid
            }
        }
    }

    fn hint(&self) -> Option<String> {
        if self.is_withheld() {
            return Some(
                "a rule of the project forbids this: immutable tags, or only signed or scanned images"
                    .to_owned(),
            );
        }

        match self {
            // The general advice, to write http://, does not apply to the name of an image.
            Self::Request { source, .. } if is_plain_http_server(source) => {
                Some("if the registry has no TLS, name it with --plain-http HOST".to_owned())
            }
            Self::Request { source, .. } => source.hint(),
            Self::Certificates { source, .. } => source.hint(),
            Self::Image(error) => error.hint(),
            _ => None,
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Request { source, .. } => source.retry_after(),
            _ => None,
        }
    }
}

impl From<Error> for oci::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Image(error) => error,
            Error::DigestMismatch { expected, found, .. } => Self::DigestMismatch { expected, found },
            error => Self::External {
                code: error.code(),
                kind: error.kind(),
                hint: error.hint(),
                source: Box::new(error),
            },
        }
    }
}

/// Whether the server responded to the TLS handshake in plain text.
pub(crate) fn is_plain_http_server(error: &Http) -> bool {
    matches!(error, Http::Tls { problem: http_client::TlsProblem::NotTls, .. })
}

/// Returns a function that wraps an HTTP error with the operation and its URL.
pub(crate) fn with_context(context: &str) -> impl Fn(Http) -> Error + use<> {
    let context = context.to_owned();
    move |source| match source {
        // A request body that cannot be read is a fault of the source image, not of the registry.
        Http::Body(error) => Error::Image(error.into()),
        source => Error::Request { context: context.clone(), source: simplify_error_body(source) },
    }
}

#[derive(Deserialize)]
struct ErrorResponse {
    errors: Vec<ErrorDetail>,
}

#[derive(Deserialize)]
struct ErrorDetail {
    #[serde(default)]
    code: String,
    #[serde(default)]
    message: String,
}

/// Replaces the JSON of an error response with its codes and messages ([distribution specification, "Error
/// Codes"](https://github.com/opencontainers/distribution-spec/blob/main/spec.md#error-codes)).
fn simplify_error_body(error: Http) -> Http {
    match error {
        Http::Status { status, retry_after, text } => {
            let summary = serde_json::from_str::<ErrorResponse>(&text).ok().map(|response| {
                let reasons =
                    response.errors.iter().map(|ErrorDetail { code, message }| match (&**code, &**message) {
                        ("", part) | (part, "") => part.to_owned(),
                        (code, message) => format!("{code}: {message}"),
                    });
                reasons.collect::<Vec<_>>().join("; ")
            });

            // The text is untrusted: it could contain terminal escapes or be very long.
            let sanitize = |c: char| if c.is_control() { ' ' } else { c };
            let sanitized_body =
                summary.unwrap_or(text).chars().map(sanitize).take(MAX_QUOTED_CHARS).collect();
            Http::Status { status, retry_after, text: sanitized_body }
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status_error(status: u16, text: &str) -> Error {
        with_context("registry.lan/app")(Http::Status { status, retry_after: None, text: text.to_owned() })
    }

    #[test]
    fn formats_an_error_response_without_its_json() {
        let error_body =
            r#"{"errors":[{"code":"DENIED","message":"not yours","detail":[]},{"code":"UNKNOWN"}]}"#;
        let error = status_error(403, error_body);
        assert_eq!(error.to_string(), "registry.lan/app: answered 403: DENIED: not yours; UNKNOWN");
        assert_eq!(status_error(502, "<html>").to_string(), "registry.lan/app: answered 502: <html>");
        let error_body = r#"{"errors":[{"message":"a\u001b[2Jb"}]}"#;
        assert_eq!(status_error(403, error_body).to_string(), "registry.lan/app: answered 403: a [2Jb");
        assert!(status_error(400, &format!("{{{}", "x".repeat(9999))).to_string().len() < 600);
    }

    #[test]
    fn overload_is_retryable_and_a_wrong_password_is_not() {
        assert_eq!(
            (status_error(503, "").kind(), status_error(503, "").code()),
            (FaultKind::Unavailable, "remote")
        );
        assert_eq!(
            (status_error(401, "").kind(), status_error(401, "").code()),
            (FaultKind::Invalid, "denied")
        );
        assert_eq!(oci::Error::from(status_error(429, "")).kind(), FaultKind::Unavailable);
    }
}
