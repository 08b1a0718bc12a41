//! The error type, and the errors that end a collection.

pub use fault::FailureReason as Error;
use fault::FaultKind;
use serde_json::Value;

use crate::field::resource_path;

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

    let error = &body["error"];
    let id = error["@Message.ExtendedInfo"][0]["MessageId"].as_str().or(error["code"].as_str());
    Err(match id.and_then(|id| id.rsplit('.').next()) {
        Some("ResourceMissingAtURI" | "ResourceNotFound") => {
            Error::new("absent", FaultKind::Invalid, "not found")
        }
        Some(name)
            if [
                "LicenseKeyRequired",
                "Supported",
                "UnsupportedOperation",
                "InvalidOperation",
                "InsufficientPrivilege",
            ]
            .iter()
            .any(|word| name.contains(word)) =>
        {
            Error::new("status", FaultKind::Invalid, format!("it answered with the error {name}"))
        }
        _ => Error::new("protocol", FaultKind::Invalid, "it answered with an error, not with the resource"),
    })
}
