//! Why a machine does not tell something.

pub use fault::FailureReason as Error;

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

/// What the status of an answer means; 0 is none.
pub(crate) fn of_status(status: u32) -> Option<Error> {
    let why = match status {
        0 => return None,
        1 => return Some(Error::invalid("too-big", "the answer would be too big for it")),
        6 | 16 => {
            let why = "no permission to read this";
            return Some(
                Error::invalid("forbidden", why).hint("not in this user's view, or the user must encrypt"),
            );
        }
        2 => return Some(Error::invalid("absent", "it has no such name")),
        5 => "general error of the agent (genErr)".to_owned(),
        13 => "it has no resources left (resourceUnavailable)".to_owned(),
        other => format!("error {other} from the agent"),
    };
    Some(Error::unavailable("failed", why))
}
