//! Why somebody who was asked did not tell something.

use std::fmt;

use crate::{Fault, Kind};

/// Why somebody who was asked did not tell something: for records, for people, for whoever might try again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The lower-case word records carry: `auth`, `tls`, `refused`, `timeout`, `busy`, `protocol` and others.
    pub word: &'static str,
    /// Whether another try could help.
    pub kind: Kind,
    /// The same in words.
    pub why: String,
    /// The way out, where it is known.
    pub hint: Option<String>,
}

impl Reason {
    /// One of either kind.
    pub fn new(word: &'static str, kind: Kind, why: impl Into<String>) -> Self {
        Self { word, kind, why: why.into(), hint: None }
    }

    /// One that another try may not meet.
    pub fn unavailable(word: &'static str, why: impl Into<String>) -> Self {
        Self::new(word, Kind::Unavailable, why)
    }

    /// One that stays until somebody changes something.
    pub fn invalid(word: &'static str, why: impl Into<String>) -> Self {
        Self::new(word, Kind::Invalid, why)
    }

    /// Adds the way out.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// There is no such thing: no failure.
    pub fn is_absence(&self) -> bool {
        self.word == "absent"
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for Reason {}

impl Fault for Reason {
    fn kind(&self) -> Kind {
        self.kind
    }

    fn hint(&self) -> Option<String> {
        self.hint.clone()
    }
}
