//! The error type of all commands, and the extension trait that adds context to other errors.

use std::fmt::{self, Display};

use crate::{Fault, FaultKind};

/// The result of a step whose failure a person will read.
pub type Result<T> = std::result::Result<T, Error>;

/// The failure of a command: the operation that failed, the reasons, and whether a retry could help.
#[derive(Debug)]
pub struct Error {
    kind: FaultKind,
    context: String,
    /// At least one reason; all errors of a document are reported together.
    reasons: Vec<String>,
    hint: Option<String>,
    http_status: Option<u16>,
}

impl Error {
    /// Creates an error that the user has to fix: exit status 2.
    pub fn invalid(context: impl Display, reason: impl Display) -> Self {
        Self::new(FaultKind::Invalid, context, vec![reason.to_string()])
    }

    /// Creates an error that a retry may resolve: exit status 3.
    pub fn unavailable(context: impl Display, reason: impl Display) -> Self {
        Self::new(FaultKind::Unavailable, context, vec![reason.to_string()])
    }

    /// Creates an error with several problems of one input, reported together: exit status 2.
    pub fn invalid_all(context: impl Display, reasons: impl IntoIterator<Item = impl Display>) -> Self {
        let reasons: Vec<_> = reasons.into_iter().map(|reason| reason.to_string()).collect();
        debug_assert!(!reasons.is_empty(), "an error has a reason");
        Self::new(FaultKind::Invalid, context, reasons)
    }

    /// Adds advice on how to fix the error.
    #[must_use]
    pub fn hint(mut self, hint: impl Display) -> Self {
        self.hint = Some(hint.to_string());
        self
    }

    /// Turns the error into one with status 3, after which a retry may help.
    #[must_use]
    pub fn retryable(mut self) -> Self {
        self.kind = FaultKind::Unavailable;
        self
    }

    /// Returns whether the error is permanent or retryable.
    pub fn kind(&self) -> FaultKind {
        self.kind
    }

    /// Returns the exit status of the process.
    pub fn status(&self) -> u8 {
        match self.kind {
            FaultKind::Invalid => 2,
            FaultKind::Unavailable => 3,
        }
    }

    /// Returns one message for each reason, without the command's name.
    pub fn messages(&self) -> impl Iterator<Item = String> {
        self.reasons.iter().map(|reason| match self.context.as_str() {
            "" => reason.clone(),
            context => format!("{context}: {reason}"),
        })
    }

    /// Returns the hint, if there is one.
    pub fn hint_text(&self) -> Option<&str> {
        self.hint.as_deref()
    }

    /// Returns the HTTP status, if [`Context::context`] has made this error from a server's response.
    pub fn http_status(&self) -> Option<u16> {
        self.http_status
    }

    /// Creates an error that has the kind, the hint and the HTTP status of `fault`.
    pub fn from_fault(context: impl Display, fault: &impl Fault) -> Self {
        Self {
            hint: fault.hint(),
            http_status: fault.http_status(),
            ..Self::new(fault.kind(), context, vec![format_chain(fault)])
        }
    }

    fn new(kind: FaultKind, context: impl Display, reasons: Vec<String>) -> Self {
        Self { kind, context: context.to_string(), reasons, hint: None, http_status: None }
    }
}

impl Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.messages().collect::<Vec<_>>().join("; "))
    }
}

impl std::error::Error for Error {}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        self.kind
    }

    fn hint(&self) -> Option<String> {
        self.hint.clone()
    }

    fn http_status(&self) -> Option<u16> {
        self.http_status
    }
}

/// Converts an error into a command's [`Error`], adding the failed operation and choosing the exit status.
pub trait Context<T> {
    /// The type of the error.
    type Source;

    /// Marks a failure as one that the user has to fix (exit status 2).
    fn invalid(self, context: impl Display) -> Result<T>;
    /// Marks a failure as retryable (exit status 3).
    fn unavailable(self, context: impl Display) -> Result<T>;
    /// Takes the exit status and the hint from the error's own [`Fault`] implementation.
    fn context(self, context: impl Display) -> Result<T>
    where
        Self::Source: Fault;
}

impl<T, E: std::error::Error> Context<T> for std::result::Result<T, E> {
    type Source = E;

    fn invalid(self, context: impl Display) -> Result<T> {
        self.map_err(|error| Error::invalid(context, format_chain(&error)))
    }

    fn unavailable(self, context: impl Display) -> Result<T> {
        self.map_err(|error| Error::unavailable(context, format_chain(&error)))
    }

    fn context(self, context: impl Display) -> Result<T>
    where
        E: Fault,
    {
        self.map_err(|error| Error::from_fault(context, &error))
    }
}

/// Formats an error and its causes on one line, skipping a cause that the line already contains.
fn format_chain(error: &dyn std::error::Error) -> String {
    let mut line = normalize_message(&error.to_string());
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_message = normalize_message(&cause.to_string());
        if !line.contains(&cause_message) {
            line = format!("{line}: {cause_message}");
        }
        source = cause.source();
    }
    line
}

/// Normalizes an error message: joins its lines, removes `(os error N)`, and lower-cases common system
/// errors.
pub fn normalize_message(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.find(" (os error ") {
        Some(start) => match line[start..].find(')') {
            Some(end) => format!("{}{}", &line[..start], &line[start + end + 1..]),
            None => line,
        },
        None => line,
    }
    .replacen("Connection refused", "connection refused", 1)
    .replacen("No such file or directory", "no such file or directory", 1)
    .replacen("Permission denied", "permission denied", 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[test]
    fn message_has_context_and_reason_on_one_line() {
        let refused_error = io::Error::from_raw_os_error(111);
        let error = Err::<(), _>(refused_error).unavailable("asking 10.0.0.11:6443").unwrap_err();
        assert_eq!(error.to_string(), "asking 10.0.0.11:6443: connection refused");
        assert_eq!(error.status(), 3);
    }

    #[test]
    fn context_takes_the_status_from_the_fault() {
        let no_space = io::Error::from_raw_os_error(28);
        assert_eq!(Err::<(), _>(no_space).context("writing f").unwrap_err().status(), 3);
        let not_found_error = io::Error::from_raw_os_error(2);
        assert_eq!(Err::<(), _>(not_found_error).context("reading f").unwrap_err().status(), 2);
    }

    #[test]
    fn does_not_repeat_a_quoted_cause() {
        #[derive(Debug)]
        struct Outer(io::Error);
        impl Display for Outer {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "outer: {}", self.0)
            }
        }
        impl std::error::Error for Outer {
            fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
                Some(&self.0)
            }
        }

        assert_eq!(format_chain(&Outer(io::Error::other("inner"))), "outer: inner");
    }
}
