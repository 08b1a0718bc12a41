//! The reason why a row is rejected.

use pipeline::clean::FieldPath;

/// The reason why a row is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The offending field; `None` if the error concerns the whole row.
    pub field: Option<String>,
    /// The reason, without a value that a rule hides.
    pub error: String,
    /// The name of the violated rule; `None` if the line could not be parsed as a row.
    pub rule: Option<&'static str>,
}

impl Violation {
    pub(crate) fn in_row(error: impl Into<String>) -> Self {
        Self { field: None, error: error.into(), rule: None }
    }

    pub(crate) fn in_field(path: &FieldPath, error: impl Into<String>) -> Self {
        Self { field: Some(path.to_string()), error: error.into(), rule: None }
    }
}
