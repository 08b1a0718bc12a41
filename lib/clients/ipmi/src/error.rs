//! The error type, and the mapping of IPMI completion codes to it.

use fault::{FailureReason, FaultKind};

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// An error from a login or a request to a BMC.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Error {
    /// The error code and message for records and users.
    pub reason: FailureReason,
    /// The IPMI completion code; `None` if the error did not come from one.
    pub(crate) completion_code: Option<u8>,
    /// Whether further requests to this BMC would also fail.
    pub(crate) is_fatal: bool,
}

/// The completion codes that get special handling.
pub(crate) mod code {
    pub(crate) const BUSY: u8 = 0xc0;
    pub(crate) const INVALID_COMMAND: u8 = 0xc1;
    pub(crate) const INVALID_FOR_LUN: u8 = 0xc2;
    pub(crate) const RESERVATION_LOST: u8 = 0xc5;
    pub(crate) const NOT_PRESENT: u8 = 0xcb;
    pub(crate) const ILLEGAL_FOR_SENSOR: u8 = 0xcd;
    pub(crate) const UNSUPPORTED_IN_STATE: u8 = 0xd5;
}

impl Error {
    pub(crate) fn new(code: &'static str, kind: FaultKind, message: impl Into<String>) -> Self {
        Self { reason: FailureReason::new(code, kind, message), completion_code: None, is_fatal: false }
    }

    pub(crate) fn protocol(message: impl Into<String>) -> Self {
        Self::new("protocol", FaultKind::Invalid, message)
    }

    pub(crate) fn with_hint(self, hint: &str) -> Self {
        Self { reason: self.reason.hint(hint), ..self }
    }

    /// Converts a nonzero completion code (IPMI 2.0 specification, table 5-2).
    pub(crate) fn from_completion_code(code: u8) -> Self {
        use FaultKind::{Invalid, Unavailable};

        let (label, kind, message) = match code {
            code::BUSY | 0xc3 | 0xce => ("busy", Unavailable, "it is busy"),
            code::INVALID_COMMAND | code::INVALID_FOR_LUN => {
                ("unsupported", Invalid, "it does not support the command")
            }
            code::RESERVATION_LOST => ("busy", Unavailable, "another client is reading the same list"),
            code::NOT_PRESENT => ("absent", Invalid, "it has no such entry"),
            0xd0..=0xd2 => ("busy", Unavailable, "it is starting or updating its firmware"),
            0xd4 => ("forbidden", Invalid, "the account lacks the privilege"),
            code::UNSUPPORTED_IN_STATE | 0xd6 => {
                ("unsupported", Invalid, "not possible in its current state")
            }
            0xd3 => ("unreachable", Unavailable, "the controller behind it does not answer"),
            _ => ("status", Invalid, "it refused the command"),
        };

        let error = Self {
            completion_code: Some(code),
            ..Self::new(label, kind, format!("{message} (code {code:#04x})"))
        };
        if label == "forbidden" {
            error.with_hint("--privilege operator, if the account has it")
        } else {
            error
        }
    }

    /// Marks the error as fatal: further requests to this BMC would also fail.
    pub(crate) fn into_fatal(mut self) -> Self {
        self.is_fatal = true;
        self
    }
}
