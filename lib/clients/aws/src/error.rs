//! Errors of AWS API calls, classified by whether a retry could help.

use std::fmt;
use std::time::{Duration, SystemTime};

use fault::{FailureReason, Fault, FaultKind};
use http_client::Response;
use serde_json::Value;

use crate::query_protocol;

/// A failed API call: an error response, or no usable response.
#[derive(Clone, Debug, PartialEq)]
pub struct ApiError {
    /// The class of the error, which decides whether to retry.
    pub class: ErrorClass,
    /// The AWS error code, such as `ValidationException`; empty if there is none.
    pub code: String,
    /// The error message, collapsed to one line.
    pub message: String,
    /// The HTTP status; 0 if there was no response.
    pub status: u16,
    /// The delay that the service requested with `Retry-After`, if any.
    pub retry_after: Option<Duration>,
    /// The response body; null if there is none.
    pub body: Box<Value>,
    /// Advice on how to fix the failure, if there is any.
    pub hint: Option<Box<str>>,
}

/// The class of an [`ApiError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// The service limits the request rate. Retryable.
    Throttled,
    /// The service is unreachable or has an internal error. Retryable.
    Network,
    /// Authentication or authorization failed.
    Auth,
    /// The session has expired, and no new one is to be had.
    Expired,
    /// The local clock is too far off for a signature to be valid.
    ClockSkew,
    /// The service rejected the request itself.
    Rejected,
}

const AUTH_ERROR_CODES: &[&str] = &[
    "AccessDenied",
    "AccessDeniedException",
    "AuthFailure",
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

const EXPIRED_ERROR_CODES: &[&str] = &["ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"];

/// The codes for a key or token that the service does not know, as after its rotation.
const UNKNOWN_KEY_ERROR_CODES: &[&str] = &[
    "AuthFailure",
    "InvalidAccessKeyId",
    "InvalidClientTokenId",
    "InvalidToken",
    "InvalidTokenId",
    "UnrecognizedClientException",
];

const THROTTLING_ERROR_CODES: &[&str] = &[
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

/// From this clock difference on, an authentication error is attributed to the clock.
const CLOCK_SKEW_THRESHOLD: Duration = Duration::from_mins(4);

/// The advice for a session that has expired and was not renewed.
pub const EXPIRED_HINT: &str = "the session has expired: get new credentials";

/// Whether an error code means that the credentials have expired.
pub fn is_expired_code(code: &str) -> bool {
    EXPIRED_ERROR_CODES.contains(&code)
}

/// Whether an error code means that the credentials have expired or were replaced, so that reloading them may
/// help.
pub fn is_stale_credentials_code(code: &str) -> bool {
    is_expired_code(code) || UNKNOWN_KEY_ERROR_CODES.contains(&code)
}

/// The status and the headers that describe an error response.
pub(crate) struct ErrorHeaders {
    status: u16,
    retry_after: Option<Duration>,
    date: Option<SystemTime>,
    error_type: Option<String>,
    /// The proxy, if the response may be its own.
    proxy: Option<String>,
}

impl ErrorHeaders {
    pub(crate) fn new(response: &Response) -> Self {
        let error_type = response.header("x-amzn-errortype").map(str::to_owned);
        Self {
            status: response.status(),
            retry_after: response.retry_after(),
            date: response.date(),
            error_type,
            proxy: response.answering_proxy().map(ToString::to_string),
        }
    }

    /// Decodes the JSON or XML body. `has_session` tells whether the request had a session token.
    pub(crate) fn into_error(self, body: &[u8], has_session: bool) -> ApiError {
        let mut body = serde_json::from_slice(body)
            .ok()
            .or_else(|| query_protocol::decode_error(&String::from_utf8_lossy(body)))
            .unwrap_or_default();
        if let (Some(error_type), Value::Object(fields)) = (self.error_type, &mut body) {
            fields.entry("__type").or_insert_with(|| error_type.split(':').next().unwrap_or_default().into());
        }

        let mut error = ApiError::from_response(self.status, body, self.retry_after);
        if error.code.is_empty()
            && let Some(proxy) = self.proxy
        {
            error.message = format!("through the proxy {proxy}");
        }
        error.detect_clock_skew(self.date, SystemTime::now(), has_session)
    }
}

impl ApiError {
    /// Creates the error for a missing or unreadable response.
    pub(crate) fn network(message: impl Into<String>) -> Self {
        let class = ErrorClass::Network;
        let code = String::new();
        let message = message.into();
        Self { class, code, message, status: 0, retry_after: None, body: Box::default(), hint: None }
    }

    /// Classifies an error response by its error code, then by its HTTP status.
    pub(crate) fn from_response(status: u16, body: Value, retry_after: Option<Duration>) -> Self {
        let code = body["__type"].as_str().unwrap_or_default();
        let code = code.rsplit(['#', '.']).next().unwrap_or_default().to_owned();
        let message = body["message"].as_str().or_else(|| body["Message"].as_str());
        let message = message.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
        let message = message.chars().filter(|c| !c.is_control()).collect();
        let class = if is_expired_code(&code) {
            ErrorClass::Expired
        } else {
            match status {
                _ if AUTH_ERROR_CODES.contains(&&*code) => ErrorClass::Auth,
                _ if THROTTLING_ERROR_CODES.contains(&&*code) => ErrorClass::Throttled,
                429 => ErrorClass::Throttled,
                408 | 500.. => ErrorClass::Network,
                _ => ErrorClass::Rejected,
            }
        };
        Self { class, code, message, status, retry_after, body: Box::new(body), hint: None }
    }

    /// Reclassifies the error if the cause is the local clock rather than the credentials. A signature is
    /// valid for five minutes around the service's time.
    fn detect_clock_skew(
        self,
        server_time: Option<SystemTime>,
        local_time: SystemTime,
        has_session: bool,
    ) -> Self {
        let reports_skew =
            matches!(&*self.code, "RequestTimeTooSkewed" | "RequestExpired" | "RequestInTheFuture")
                || self.message.contains("Signature expired")
                || self.message.contains("Signature not yet current");
        let skew = server_time.map(|server_time| match local_time.duration_since(server_time) {
            Ok(ahead) => (ahead, "ahead of"),
            Err(behind) => (behind.duration(), "behind"),
        });
        let skew = skew.filter(|(offset, _)| *offset >= CLOCK_SKEW_THRESHOLD);

        // EC2 reports an expired session with the code of an expired signature.
        if self.code == "RequestExpired" && has_session && skew.is_none() {
            return Self { class: ErrorClass::Expired, ..self };
        }
        if !(reports_skew || self.class == ErrorClass::Auth && skew.is_some()) {
            return self;
        }

        let message = match skew {
            Some((offset, direction)) => {
                format!("this machine's clock is {} minutes {direction} the service's", offset.as_secs() / 60)
            }
            None => format!("this machine's clock and the service's differ: {}", self.message),
        };
        Self { class: ErrorClass::ClockSkew, message, ..self }
    }

    /// Whether the service refused the credentials, so that reloading them may help.
    pub(crate) fn rejects_credentials(&self) -> bool {
        self.class == ErrorClass::Expired || is_stale_credentials_code(&self.code)
    }

    /// Returns `throttled` or `network` if a retry could help, otherwise `None`.
    pub fn retry_reason(&self) -> Option<&'static str> {
        match self.class {
            ErrorClass::Throttled => Some("throttled"),
            ErrorClass::Network => Some("network"),
            ErrorClass::Auth | ErrorClass::Expired | ErrorClass::ClockSkew | ErrorClass::Rejected => None,
        }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { class, code, message, status, .. } = self;
        if *status == 0 || *class == ErrorClass::ClockSkew {
            return f.write_str(message);
        }
        match class {
            ErrorClass::Auth | ErrorClass::Expired => write!(f, "auth: {code}: {message}"),
            _ if code.is_empty() && message.is_empty() => write!(f, "answered {status}"),
            _ if code.is_empty() => write!(f, "answered {status}: {message}"),
            ErrorClass::Throttled => write!(f, "{code}: {message}"),
            _ => write!(f, "answered {status}: {code}: {message}"),
        }
    }
}

impl std::error::Error for ApiError {}

impl Fault for ApiError {
    fn kind(&self) -> FaultKind {
        if self.retry_reason().is_some() || self.class == ErrorClass::ClockSkew {
            FaultKind::Unavailable
        } else {
            FaultKind::Invalid
        }
    }

    fn hint(&self) -> Option<String> {
        let hint = match self.class {
            ErrorClass::ClockSkew => "set this machine's clock, such as by chronyc makestep",
            _ if self.hint.is_some() => self.hint.as_deref()?,
            ErrorClass::Expired => EXPIRED_HINT,
            _ => return None,
        };
        Some(hint.to_owned())
    }

    fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }
}

/// Converts a failed renewal of the credentials.
impl From<FailureReason> for ApiError {
    fn from(failure: FailureReason) -> Self {
        let class =
            if failure.kind == FaultKind::Unavailable { ErrorClass::Network } else { ErrorClass::Expired };
        Self { class, hint: failure.hint.map(Into::into), ..Self::network(failure.message) }
    }
}

impl From<http_client::Error> for ApiError {
    fn from(error: http_client::Error) -> Self {
        let class =
            if error.kind() == FaultKind::Unavailable { ErrorClass::Network } else { ErrorClass::Rejected };
        Self {
            class,
            retry_after: error.retry_after(),
            hint: error.hint().map(Into::into),
            ..Self::network(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn classifies_by_error_code_then_by_status() {
        let classify = |status, code: &str| {
            let body = json!({"__type": format!("com.amazonaws.x#{code}"), "message": "a\nb"});
            let error = ApiError::from_response(status, body, None);
            (error.retry_reason(), error.to_string())
        };
        assert_eq!(
            classify(400, "ThrottlingException"),
            (Some("throttled"), "ThrottlingException: a b".into())
        );

        assert_eq!(classify(400, "AccessDeniedException"), (None, "auth: AccessDeniedException: a b".into()));
        assert_eq!(classify(500, "X"), (Some("network"), "answered 500: X: a b".into()));
        assert_eq!(classify(400, "ValidationException").0, None);
        assert_eq!(ApiError::from_response(503, Value::Null, None).retry_reason(), Some("network"));
    }
    #[test]
    fn reports_clock_skew() {
        let classify = |code: &str, message: &str, secs_ahead: u64| {
            let error = ApiError::from_response(403, json!({"__type": code, "message": message}), None);
            let server_time = SystemTime::UNIX_EPOCH + Duration::from_hours(9);
            error.detect_clock_skew(Some(server_time), server_time + Duration::from_secs(secs_ahead), true)
        };
        let skewed = classify("InvalidSignatureException", "Signature expired: 2 is now earlier than 1", 780);
        assert_eq!(skewed.to_string(), "this machine's clock is 13 minutes ahead of the service's");
        assert_eq!((skewed.kind(), skewed.retry_reason()), (FaultKind::Unavailable, None));

        assert_eq!(classify("InvalidSignatureException", "does not match", 2).class, ErrorClass::Auth);
        assert_eq!(classify("ValidationException", "no", 780).class, ErrorClass::Rejected);
        assert_eq!(classify("RequestExpired", "Request has expired.", 1200).class, ErrorClass::ClockSkew);

        let expired = classify("RequestExpired", "Request has expired.", 2);
        assert_eq!((expired.kind(), expired.hint()), (FaultKind::Invalid, Some(EXPIRED_HINT.to_owned())));
        assert!(expired.rejects_credentials());
    }
}
