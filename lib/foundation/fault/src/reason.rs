//! A general-purpose error for failed requests.

use std::fmt;

use crate::{Fault, FaultKind};

/// The reason that a request failed: an error code for records, a message for people, and whether a retry
/// could help.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailureReason {
    /// The lower-case error code in records: `auth`, `tls`, `refused`, `timeout`, `busy`, `protocol` and
    /// others.
    pub code: &'static str,
    /// Whether a retry could help.
    pub kind: FaultKind,
    /// The error message that is shown to the user.
    pub message: String,
    /// Advice on how to fix the failure, if there is any.
    pub hint: Option<String>,
}

impl FailureReason {
    /// Creates a failure of the given kind, without a hint.
    pub fn new(code: &'static str, kind: FaultKind, message: impl Into<String>) -> Self {
        Self { code, kind, message: message.into(), hint: None }
    }

    /// Creates a retryable failure.
    pub fn unavailable(code: &'static str, message: impl Into<String>) -> Self {
        Self::new(code, FaultKind::Unavailable, message)
    }

    /// Creates a permanent failure.
    pub fn invalid(code: &'static str, message: impl Into<String>) -> Self {
        Self::new(code, FaultKind::Invalid, message)
    }

    /// Creates the failure for a feature that the demo's build (`--cfg minimal_build`) leaves out.
    pub fn not_in_minimal_build(feature: &str) -> Self {
        Self::invalid("invalid", format!("the demo's minimal build has no support for {feature}"))
            .hint("scripts/install builds the complete commands")
    }

    /// Adds advice on how to fix the failure.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Whether the requested item does not exist (code `absent`), which callers do not treat as a failure.
    pub fn is_not_found(&self) -> bool {
        self.code == "absent"
    }
}

impl fmt::Display for FailureReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for FailureReason {}

impl Fault for FailureReason {
    fn kind(&self) -> FaultKind {
        self.kind
    }

    fn hint(&self) -> Option<String> {
        self.hint.clone()
    }
}
