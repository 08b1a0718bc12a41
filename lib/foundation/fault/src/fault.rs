//! Classification of errors as retryable or not.

/// The class of a failure, which decides whether a retry could help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// Invalid usage, document or input: a retry would fail again (exit status 2).
    Invalid,
    /// Connection refused, timeout, throttling or a full disk: a retry may succeed (exit status 3).
    Unavailable,
}

/// An error that reports whether a retry could help.
///
/// Library crates implement this for their own error types; the command line turns the kind into an exit
/// status.
pub trait Fault: std::error::Error {
    /// Returns whether the failure is permanent or retryable.
    fn kind(&self) -> FaultKind;

    /// Returns advice on how to fix the failure, if there is any.
    fn hint(&self) -> Option<String> {
        None
    }

    /// Returns the HTTP status, if the failure is a server's response.
    fn http_status(&self) -> Option<u16> {
        None
    }

    /// Returns the delay that the server requested before a retry, as HTTP's `Retry-After` does.
    fn retry_after(&self) -> Option<std::time::Duration> {
        None
    }
}

/// An error message and its hint, for carrying a hint inside an [`std::io::Error`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HintedError {
    message: String,
    hint: Option<String>,
}

impl HintedError {
    /// Copies the message and the hint of an error.
    pub fn from_fault(error: &impl Fault) -> Self {
        Self { message: error.to_string(), hint: error.hint() }
    }
}

impl std::fmt::Display for HintedError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for HintedError {}

/// Invalid JSON stays invalid on a retry.
impl Fault for serde_json::Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }
}

/// A wrong path, missing permission or invalid data is permanent; other system errors are retryable.
impl Fault for std::io::Error {
    fn kind(&self) -> FaultKind {
        use std::io::ErrorKind as E;

        match self.kind() {
            E::NotFound
            | E::PermissionDenied
            | E::AlreadyExists
            | E::InvalidInput
            | E::InvalidData
            | E::UnexpectedEof
            | E::NotADirectory
            | E::IsADirectory
            | E::DirectoryNotEmpty
            | E::ReadOnlyFilesystem
            | E::InvalidFilename
            | E::Unsupported => FaultKind::Invalid,
            _ => FaultKind::Unavailable,
        }
    }

    fn hint(&self) -> Option<String> {
        self.get_ref()?.downcast_ref::<HintedError>()?.hint.clone()
    }
}
