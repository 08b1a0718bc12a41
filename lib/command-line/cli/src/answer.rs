//! The result of a command that ran to completion.

use std::process::ExitCode;

/// The result of a command that ran to completion, which sets the exit status. A command that could not
/// complete returns an [`Error`](crate::Error) instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// Done, healthy, found, or nothing to change: status 0.
    Yes,
    /// A definite negative result, such as unhealthy, drift found, refused by a guard, or some items failed:
    /// status 1.
    No,
    /// The exit status of a child command that ran on the user's behalf, as a shell would report it.
    ChildStatus(u8),
}

impl Answer {
    /// Returns the exit status of the process.
    pub fn status(self) -> u8 {
        match self {
            Self::Yes => 0,
            Self::No => 1,
            Self::ChildStatus(status) => status,
        }
    }
}

impl From<bool> for Answer {
    fn from(is_yes: bool) -> Self {
        if is_yes { Self::Yes } else { Self::No }
    }
}

impl From<Answer> for ExitCode {
    fn from(answer: Answer) -> Self {
        Self::from(answer.status())
    }
}
