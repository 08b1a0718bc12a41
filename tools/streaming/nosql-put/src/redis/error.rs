//! Errors of the Redis store, and what each means for a retry.

use std::io::{self, ErrorKind};

use connection::tls::{Explanation, Problem};
use redis::ServerError;

pub(super) type Result<T> = std::result::Result<T, Error>;

/// A failed connection or command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Error {
    /// The server is unreachable, or the connection broke.
    Network(String),
    Timeout,
    /// The TLS handshake failed for a reason that the user must fix.
    Tls(Explanation),
    /// The URL does not match the deployment, or the peer is not a Redis server.
    Mismatch(String),
    /// The primary is unknown or has changed.
    NoPrimary(String),
    /// Too few replicas have acknowledged the writes in time.
    Unreplicated {
        acknowledged: u32,
        required: u32,
    },
    /// The primary has replicas, but does not let this user wait for them.
    WaitRefused,
    /// An error reply, which starts with its code.
    Reply(String),
}

/// The way out of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Recovery {
    /// Send the commands again after a delay.
    Wait,
    /// Find the primaries again, then send the commands again.
    Rediscover,
    /// End the run.
    None,
}

impl Error {
    pub(super) fn unserved_slot() -> Self {
        Self::NoPrimary("no node serves the slot of a key".to_owned())
    }

    /// Returns the code of an error reply, such as `NOSCRIPT`.
    pub(super) fn code(&self) -> Option<&str> {
        let Self::Reply(text) = self else { return None };
        // Before Redis 7, an error inside a script is wrapped in `ERR Error running script`.
        let wrapped = text.strip_prefix("ERR Error running script").and_then(|text| text.split_once(": -"));
        wrapped.map_or(&**text, |(_, inner)| inner).split(' ').next()
    }

    /// Whether the server does not offer a command, or not to this user.
    pub(super) fn is_unsupported_command(&self) -> bool {
        matches!(self.code(), Some("ERR" | "NOPERM")) && !self.is_client_limit()
    }

    fn is_client_limit(&self) -> bool {
        matches!(self, Self::Reply(text) if text.contains("max number of clients"))
    }

    /// Returns the way out. `can_fail_over` tells whether another server may become the primary.
    pub(super) fn recovery(&self, can_fail_over: bool) -> Recovery {
        match (self, self.code()) {
            (Self::Network(_) | Self::Timeout | Self::NoPrimary(_) | Self::Unreplicated { .. }, _)
            | (_, Some("CLUSTERDOWN")) => Recovery::Rediscover,
            (_, Some("MOVED" | "READONLY" | "NOREPLICAS" | "MASTERDOWN")) if can_fail_over => {
                Recovery::Rediscover
            }
            (_, Some("LOADING" | "BUSY" | "TRYAGAIN" | "MASTERDOWN" | "NOSCRIPT" | "CROSSSLOT")) => {
                Recovery::Wait
            }
            // That includes OOM: nosql-put never frees memory on the server.
            _ => Recovery::None,
        }
    }

    /// Converts the error to the one that ends the run.
    pub(super) fn into_cli(self, context: &str) -> cli::Error {
        let unavailable = |reason: String| cli::Error::unavailable(context, reason);
        let invalid = |reason: String| cli::Error::invalid(context, reason);
        let text = match &self {
            Self::Network(reason) | Self::NoPrimary(reason) => {
                return unavailable(format!("network: {reason}"));
            }
            Self::Timeout => return unavailable("stalled: no answer in time".to_owned()),
            Self::Tls(Explanation { problem, message, hint }) => {
                let error = invalid(format!("tls: {message}"));
                return match (problem, hint) {
                    (Problem::NotTls, _) => error.hint("use redis:// instead of rediss://, or another port"),
                    (_, Some(hint)) => error.hint(hint.replace("http://", "redis://")),
                    (_, None) => error,
                };
            }
            Self::Mismatch(reason) => return invalid(reason.clone()),
            Self::Unreplicated { acknowledged, required } => {
                return unavailable(format!(
                    "stalled: {acknowledged} of {required} replicas confirmed the rows"
                ))
                .hint("check the replicas; ?replicas=N in the URL sets how many must confirm");
            }
            Self::WaitRefused => {
                return invalid("auth: Redis refuses WAIT, so a failover could lose rows".to_owned())
                    .hint("allow the user WAIT, or accept this with ?replicas=0 in the URL");
            }
            Self::Reply(text) => text.clone(),
        };

        match self.code().unwrap_or_default() {
            _ if self.is_client_limit() => unavailable(format!("throttled: {text}")),
            "LOADING" | "BUSY" | "TRYAGAIN" | "MASTERDOWN" | "CLUSTERDOWN" | "OOM" => {
                unavailable(format!("throttled: {text}"))
            }
            "READONLY" | "MISCONF" | "NOREPLICAS" | "NOSCRIPT" => unavailable(text),
            "NOAUTH" | "WRONGPASS" => {
                invalid(format!("auth: {text}")).hint("--password file:PATH or env:NAME")
            }
            "NOPERM" => {
                invalid(format!("auth: {text}")).hint("nosql-put(1) lists the commands that the user needs")
            }
            "MOVED" => invalid(text).hint("this is a Redis Cluster: allow the user CLUSTER SLOTS"),
            "WRONGTYPE" => invalid(text).hint("a key of this table is used by something else"),
            _ if text.to_lowercase().replace('`', "'").contains("unknown command 'script'") => {
                invalid(text).hint("if this is a Sentinel, use redis+sentinel://HOST:PORT/MASTER")
            }
            _ => invalid(text),
        }
    }
}

impl From<ServerError> for Error {
    fn from(error: ServerError) -> Self {
        // The reply to an unknown command repeats its arguments, which may be a password or a row.
        let details = error.details().and_then(|text| text.split(", with args").next()).unwrap_or_default();
        Self::Reply(format!("{} {details}", error.code()))
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        if let Some(explanation) = connection::tls::explain(&error) {
            return Self::Tls(explanation);
        }

        match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => Self::Timeout,
            ErrorKind::ConnectionRefused => Self::Network("connection refused".to_owned()),
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
                Self::Network("the server closed the connection".to_owned())
            }
            _ => Self::Network(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(text: &str) -> Error {
        match redis::parse_redis_value(format!("-{text}\r\n").as_bytes()).unwrap() {
            redis::Value::ServerError(error) => error.into(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_demoted_primary_is_recognized_inside_a_script_of_redis_6() {
        let error = reply(
            "ERR Error running script (call to f_1a): @user_script:11: @user_script: 11: -READONLY You can't write",
        );
        assert_eq!((error.recovery(true), error.recovery(false)), (Recovery::Rediscover, Recovery::None));
    }

    #[test]
    fn an_echoed_password_is_cut_off() {
        let error = reply("ERR unknown command 'AUTH', with args beginning with: 'hunter2'");
        assert_eq!(error, Error::Reply("ERR unknown command 'AUTH'".into()));
    }
}
