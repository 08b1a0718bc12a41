//! The error type, which records whether a retry can help.

use fault::{Fault, FaultKind};

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// An error from reading or loading rows.
#[derive(Debug, thiserror::Error)]
#[error("{}{message}", code.map_or_default(|code| format!("{code}: ")))]
pub struct Error {
    /// Whether a retry can help.
    pub kind: FaultKind,
    /// A lower-case error code for scripts to match on.
    pub code: Option<&'static str>,
    /// The human-readable message.
    pub message: String,
    /// A suggested fix, if one is known.
    pub hint: Option<String>,
    /// The server's error context, such as `COPY orders, line 3, column amount: "x"`.
    pub context: Option<String>,
    /// Whether PostgreSQL refused the values of a row, as opposed to the statement.
    pub is_bad_row: bool,
    /// Whether the server refused the password, as opposed to the kind of connection.
    pub(crate) is_wrong_password: bool,
}

impl Error {
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self {
            kind: FaultKind::Invalid,
            code: None,
            message: message.into(),
            hint: None,
            context: None,
            is_bad_row: false,
            is_wrong_password: false,
        }
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self { kind: FaultKind::Unavailable, ..Self::invalid(message) }
    }

    #[cfg(minimal_build)]
    pub(crate) fn not_in_minimal_build() -> Self {
        let reason = fault::FailureReason::not_in_minimal_build("PostgreSQL and MySQL");
        Self { hint: reason.hint, ..Self::invalid(reason.message) }
    }

    pub(crate) fn no_such_table(table: &str, available: &[String]) -> Self {
        let table_list = if available.is_empty() { "nothing".into() } else { available.join(", ") };
        Self::invalid(format!("there is no table `{table}`"))
            .with_code("no_such_table")
            .with_hint(format!("there are: {table_list}"))
    }

    /// A migration committed between the start of a snapshot and the lock on its table.
    pub(crate) fn altered_during_start(table: &str) -> Self {
        Self::unavailable(format!("{table} was altered or truncated as the read began"))
            .with_code("locked")
            .with_hint("no row was read: run the command again")
    }

    pub(crate) fn no_such_column<'a>(
        table: &str,
        name: &str,
        available: impl Iterator<Item = &'a str>,
    ) -> Self {
        let column_list = available.collect::<Vec<_>>().join(", ");
        Self::invalid(format!("{table} has no column `{name}`"))
            .with_code("no_such_column")
            .with_hint(format!("there are: {column_list}"))
    }

    /// Returns whether the caller's [`WaitPolicy`](crate::WaitPolicy) ended the wait.
    pub(crate) fn is_cancellation(&self) -> bool {
        matches!(self.code, Some("interrupted" | "deadline"))
    }

    #[must_use]
    pub(crate) fn with_code(self, code: &'static str) -> Self {
        Self { code: Some(code), ..self }
    }

    #[must_use]
    pub(crate) fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        self.kind
    }

    fn hint(&self) -> Option<String> {
        self.hint.clone()
    }
}
