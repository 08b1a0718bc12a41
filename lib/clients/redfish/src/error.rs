//! The error type, and the errors that end a collection.

pub use fault::FailureReason as Error;
use fault::FaultKind;
use serde::Deserialize;
use serde_json::Value;

use crate::field::resource_path;
use crate::resources::ErrorDetails;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Whether all further requests to the BMC would fail too.
pub(crate) fn is_fatal(error: &Error) -> bool {
    const FATAL_CODES: [&str; 10] = [
        "auth",
        "certificate",
        "tls",
        "refused",
        "unreachable",
        "resolve",
        "connect",
        "proxy",
        "deadline",
        "interrupted",
    ];

    FATAL_CODES.contains(&error.code)
}

/// Whether the BMC declines the request for a lasting reason, such as a missing licence or privilege.
pub(crate) fn is_denied(error: &Error) -> bool {
    error.kind == FaultKind::Invalid && ["forbidden", "status"].contains(&error.code)
}

/// Converts an error message that came with status 200, or that a mockup tool has saved, to an error.
pub(crate) fn check_error_body(body: Value) -> Result<Value> {
    if !body["error"].is_object() || resource_path(&body).is_some() {
        return Ok(body);
    }

    let details = ErrorDetails::deserialize(&body["error"]).unwrap_or_default();
    Err(error_for_message(details.message_key().unwrap_or_default()))
}

fn error_for_message(key: &str) -> Error {
    const DENIALS: [&str; 5] = [
        "LicenseKeyRequired",
        "Supported",
        "UnsupportedOperation",
        "InvalidOperation",
        "InsufficientPrivilege",
    ];

    if matches!(key, "ResourceMissingAtURI" | "ResourceNotFound") {
        return Error::invalid("absent", "not found");
    }
    if DENIALS.iter().any(|denial| key.contains(denial)) {
        return Error::invalid("status", format!("it answered with the error {key}"));
    }
    Error::invalid("protocol", "it answered with an error, not with the resource")
}
