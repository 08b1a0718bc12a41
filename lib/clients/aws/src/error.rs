//! Errors of AWS API calls, classified by whether a retry could help.

use std::fmt;
use std::time::{Duration, SystemTime};

use fault::{Fault, FaultKind};
use serde_json::Value;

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
    /// The local clock is too far off for a signature to be valid.
    ClockSkew,
    /// The service rejected the request itself.
    Rejected,
}

const AUTH_ERROR_CODES: &[&str] = &[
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

impl ApiError {
    /// Creates the error for a missing or unreadable response.
    pub(crate) fn network(message: impl Into<String>) -> Self {
        let (code, message) = (String::new(), message.into());
        Self { class: ErrorClass::Network, code, message, status: 0, retry_after: None, body: Box::default() }
    }

    /// Classifies an error response by its error code, then by its HTTP status.
    pub(crate) fn from_response(status: u16, body: Value, retry_after: Option<Duration>) -> Self {
        let code = body["__type"].as_str().unwrap_or_default();
        let code = code.rsplit(['#', '.']).next().unwrap_or_default().to_owned();
        let message = body["message"].as_str().or_else(|| body["Message"].as_str());
        let message = message.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
        let message = message.chars().filter(|c| !c.is_control()).collect();
        let class = match status {
            _ if AUTH_ERROR_CODES.contains(&&*code) => ErrorClass::Auth,
            _ if THROTTLING_ERROR_CODES.contains(&&*code) => ErrorClass::Throttled,
            429 => ErrorClass::Throttled,
            408 | 500.. => ErrorClass::Network,
            _ => ErrorClass::Rejected,
        };
        Self { class, code, message, status, retry_after, body: Box::new(body) }
    }

    /// Reclassifies the error if the cause is the local clock rather than the credentials. A signature is
    /// valid for five minutes around the service's time.
    pub(crate) fn detect_clock_skew(self, server_time: Option<SystemTime>, local_time: SystemTime) -> Self {
        let reports_skew =
            matches!(&*self.code, "RequestTimeTooSkewed" | "RequestExpired" | "RequestInTheFuture")
                || self.message.contains("Signature expired")
                || self.message.contains("Signature not yet current");
        let skew = server_time.map(|server_time| match local_time.duration_since(server_time) {
            Ok(ahead) => (ahead, "ahead of"),
            Err(behind) => (behind.duration(), "behind"),
        });
        let skew = skew.filter(|(offset, _)| *offset >= CLOCK_SKEW_THRESHOLD);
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

    /// Whether the credentials have expired, so that reloading them may help.
    pub fn is_expired(&self) -> bool {
        matches!(&*self.code, "ExpiredToken" | "ExpiredTokenException")
    }

    /// Returns `throttled` or `network` if a retry could help, otherwise `None`.
    pub fn retry_reason(&self) -> Option<&'static str> {
        match self.class {
            ErrorClass::Throttled => Some("throttled"),
            ErrorClass::Network => Some("network"),
            ErrorClass::Auth | ErrorClass::ClockSkew | ErrorClass::Rejected => None,
        }
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { class, code, message, status, .. } = self;
        match class {
            ErrorClass::Auth => write!(f, "auth: {code}: {message}"),
            ErrorClass::ClockSkew => f.write_str(message),
            _ if *status == 0 => f.write_str(message),
            _ if code.is_empty() && message.is_empty() => write!(f, "answered {status}"),
            ErrorClass::Throttled if !code.is_empty() => write!(f, "{code}: {message}"),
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
            _ if self.is_expired() => "the session has expired: get new credentials",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

impl From<http_client::Error> for ApiError {
    fn from(error: http_client::Error) -> Self {
        let class =
            if error.kind() == FaultKind::Unavailable { ErrorClass::Network } else { ErrorClass::Rejected };
        Self { class, retry_after: error.retry_after(), ..Self::network(error.to_string()) }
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
            error.detect_clock_skew(Some(server_time), server_time + Duration::from_secs(secs_ahead))
        };
        let skewed = classify("InvalidSignatureException", "Signature expired: 2 is now earlier than 1", 780);
        assert_eq!(skewed.to_string(), "this machine's clock is 13 minutes ahead of the service's");
        assert_eq!((skewed.kind(), skewed.retry_reason()), (FaultKind::Unavailable, None));
        assert_eq!(classify("InvalidSignatureException", "does not match", 2).class, ErrorClass::Auth);
        assert_eq!(classify("ValidationException", "no", 780).class, ErrorClass::Rejected);
    }
}
