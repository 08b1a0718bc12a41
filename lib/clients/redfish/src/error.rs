//! Why a resource is not there.

pub use fault::FailureReason as Error;

/// What this crate's functions return.
pub type Result<T> = std::result::Result<T, Error>;

/// Whether nothing else would be answered either.
pub(crate) fn is_the_end(error: &Error) -> bool {
    const END: [&str; 9] = [
        "auth",
        "certificate",
        "tls",
        "refused",
        "unreachable",
        "resolve",
        "connect",
        "deadline",
        "interrupted",
    ];
    END.contains(&error.code)
}
