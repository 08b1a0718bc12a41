//! How a step of a flow ends, and whether it plans or applies.

use cli::Error;

/// The reason for which a flow does not continue.
#[derive(Debug)]
pub(crate) enum Stop {
    Error(Error),
    /// The flow ends with this status. The reason has been printed.
    Status(u8),
    Signal(u8),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

pub(crate) type Outcome<T = ()> = Result<T, Stop>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Plan,
    Apply,
}

impl Verb {
    pub(crate) fn as_str(self) -> &'static str {
        if self == Self::Plan { "plan" } else { "apply" }
    }
}
