//! The warnings of a cleaner.

/// A problem that does not stop the cleaning, for the caller to log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    /// The problem.
    pub message: String,
    /// The remedy, if one is known.
    pub hint: Option<String>,
}

impl Warning {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None }
    }

    pub(crate) fn missing_field(rule: &str, field: &str) -> Self {
        Self::new(format!("{rule}: no row had a field {field}"))
    }

    pub(crate) fn with_hint(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: Some(hint.into()) }
    }
}
