//! Tries the hosts of a URL, and the TLS modes for each, in the order of libpq.

use fault::FaultKind;

use crate::url::{Host, Server, TlsFiles, TlsMode};
use crate::{Error, Result};

/// Returns the first connection that succeeds. Only a host that is unavailable is skipped: a wrong password or
/// certificate ends the search.
pub(crate) fn connect_to_any<T>(server: &Server, mut connect: impl FnMut(&Host) -> Result<T>) -> Result<T> {
    let mut reasons = Vec::new();
    for host in server.ordered_hosts() {
        match connect(host) {
            Err(error) if server.hosts.len() > 1 && !error.is_cancellation() => {
                let message = format!("{host}: {}", error.message);
                if error.kind == FaultKind::Invalid {
                    return Err(Error { message, ..error });
                }
                reasons.push(message);
            }
            result => return result,
        }
    }

    Err(Error::unavailable(reasons.join("; ")).with_code("network"))
}

/// Connects to a host with or without TLS, as the mode allows.
pub(crate) fn negotiate_tls<T>(
    server: &Server,
    host: &Host,
    mut connect: impl FnMut(Option<&TlsFiles>) -> Result<T>,
) -> Result<T> {
    let mut failure: Option<Error> = None;
    for files in server.tls.attempts(host) {
        let error = match connect(files) {
            Ok(connection) => return Ok(connection),
            Err(error) => error,
        };
        let is_tls_failure = error.code == Some("tls");

        // A second attempt with a wrong password would only bring a lockout nearer.
        let is_refused = is_tls_failure || error.code == Some("auth") && !error.is_wrong_password;
        if !is_refused {
            return Err(error);
        }

        // With `prefer`, a server may lack TLS; the reason that it gives without TLS is then the relevant one.
        let is_replaced = |first: &Error| server.tls.mode == TlsMode::Prefer && first.code == Some("tls");
        let is_refused_with_tls = server.tls.mode == TlsMode::Allow && !is_tls_failure;
        failure = failure.filter(|first| !is_replaced(first) && !is_refused_with_tls).or(Some(error));
    }

    Err(failure.unwrap_or_else(timeout_error))
}

/// Returns the error for a host that exceeds the connect timeout.
pub(crate) fn timeout_error() -> Error {
    Error::unavailable("the server does not answer").with_code("network")
}
