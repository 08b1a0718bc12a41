//! Why a controller did not tell something.

use fault::{FailureReason, FaultKind};

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a controller did not tell something.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Error {
    /// What records and people are told.
    pub reason: FailureReason,
    /// The controller's own code; `None` if it did not answer.
    pub(crate) code: Option<u8>,
    /// Whether nothing else would be answered either.
    pub(crate) is_the_end: bool,
}

/// The controller's codes we go by.
pub(crate) mod code {
    pub(crate) const BUSY: u8 = 0xc0;
    pub(crate) const UNKNOWN_COMMAND: u8 = 0xc1;
    pub(crate) const UNKNOWN_UNIT: u8 = 0xc2;
    pub(crate) const RESERVATION_LOST: u8 = 0xc5;
    pub(crate) const NOT_PRESENT: u8 = 0xcb;
    pub(crate) const NOT_OF_THIS_SENSOR: u8 = 0xcd;
    pub(crate) const NOT_NOW: u8 = 0xd5;
}

impl Error {
    pub(crate) fn new(word: &'static str, kind: FaultKind, why: impl Into<String>) -> Self {
        Self { reason: FailureReason::new(word, kind, why), code: None, is_the_end: false }
    }

    pub(crate) fn protocol(why: impl Into<String>) -> Self {
        Self::new("protocol", FaultKind::Invalid, why)
    }

    pub(crate) fn hint(self, hint: &str) -> Self {
        Self { reason: self.reason.hint(hint), ..self }
    }

    /// What a code other than 0 says (the IPMI specification 2.0, table 5-2).
    pub(crate) fn of_code(code: u8) -> Self {
        use FaultKind::{Invalid, Unavailable};
        let (word, kind, why) = match code {
            code::BUSY | 0xc3 | 0xce => ("busy", Unavailable, "it is busy"),
            code::UNKNOWN_COMMAND | code::UNKNOWN_UNIT => {
                ("unsupported", Invalid, "it does not support the command")
            }
            code::RESERVATION_LOST => ("busy", Unavailable, "another client is reading the same list"),
            code::NOT_PRESENT => ("absent", Invalid, "it has no such entry"),
            0xd0..=0xd2 => ("busy", Unavailable, "it is starting or updating its firmware"),
            0xd4 => ("forbidden", Invalid, "the account lacks the privilege"),
            code::NOT_NOW | 0xd6 => ("unsupported", Invalid, "not possible in its current state"),
            0xd3 => ("unreachable", Unavailable, "the controller behind it does not answer"),
            _ => ("status", Invalid, "it refused the command"),
        };
        let error = Self { code: Some(code), ..Self::new(word, kind, format!("{why} (code {code:#04x})")) };
        if word == "forbidden" { error.hint("--privilege operator, if the account has it") } else { error }
    }

    /// Nothing else would be answered either.
    pub(crate) fn the_end(mut self) -> Self {
        self.is_the_end = true;
        self
    }
}
