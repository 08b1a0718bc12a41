//! SNMP errors and the mapping of error statuses to them.

pub use fault::FailureReason as Error;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Converts the `error-status` of a response; `None` for 0 (`noError`).
pub(crate) fn status_error(status: u32) -> Option<Error> {
    let message = match status {
        0 => return None,
        1 => return Some(Error::invalid("too-big", "the answer would be too big for it")),
        6 | 16 => {
            let message = "no permission to read this";
            return Some(
                Error::invalid("forbidden", message)
                    .hint("not in this user's view, or the user must encrypt"),
            );
        }
        2 => return Some(Error::invalid("absent", "it has no such name")),
        5 => "general error of the agent (genErr)".to_owned(),
        13 => "it has no resources left (resourceUnavailable)".to_owned(),
        other => format!("error {other} from the agent"),
    };
    Some(Error::unavailable("failed", message))
}
