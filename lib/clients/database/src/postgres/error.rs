//! Classifies the errors of the driver, the server and connection pools.

use connection::tls::{causes, explain};
use tokio_postgres::error::{DbError, SqlState};

use super::tls::{OUTDATED_VERSION, PARAMETER_NAMES};
use crate::Error;

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(db_error) = error.as_db_error() {
            // Data exception, integrity constraint violation, program limit exceeded.
            let is_bad_row = matches!(db_error.code().code().get(..2), Some("22" | "23" | "54"));
            let error =
                Self { is_bad_row, context: db_error.where_().map(str::to_owned), ..server_error(db_error) };
            return match db_error.hint() {
                Some(hint) => error.with_hint(hint),
                None => error,
            };
        }

        if let Some(explanation) = explain(&error) {
            return PARAMETER_NAMES.handshake_error(explanation);
        }

        let mut message = String::new();
        for cause in causes(&error).map(ToString::to_string) {
            if !message.contains(&cause) {
                message = if message.is_empty() { cause } else { format!("{message}: {cause}") };
            }
        }

        // The driver's error kinds are private.
        if message.contains("password missing") {
            wrong_password("the server asks for a password".into())
                .with_hint("--password file:PATH or env:NAME")
        } else if message.contains("server does not support TLS") {
            PARAMETER_NAMES.unsupported_error()
        } else if message.contains(OUTDATED_VERSION) {
            Self::invalid(OUTDATED_VERSION).with_code("tls")
        } else if message.contains("did not use channel binding") {
            Self::invalid("the server does not offer channel binding for this login")
                .with_code("auth")
                .with_hint("channel_binding=require needs TLS, and scram-sha-256 in pg_hba.conf")
        } else if message.starts_with("authentication error") {
            Self::invalid(message).with_code("auth")
        } else {
            Self::unavailable(message).with_code("network")
        }
    }
}

fn wrong_password(message: String) -> Error {
    Error { is_wrong_password: true, ..Error::invalid(message).with_code("auth") }
}

fn server_error(error: &DbError) -> Error {
    let message = error.message().to_owned();
    match *error.code() {
        SqlState::INVALID_PASSWORD => wrong_password(message),
        SqlState::INVALID_AUTHORIZATION_SPECIFICATION if message.contains("client certificate") => {
            Error::invalid(message).with_code("auth").with_hint(format!("?{}", PARAMETER_NAMES.identity))
        }
        SqlState::INVALID_AUTHORIZATION_SPECIFICATION | SqlState::INSUFFICIENT_PRIVILEGE => {
            Error::invalid(message).with_code("auth")
        }
        SqlState::UNDEFINED_TABLE => Error::invalid(message).with_code("no_such_table"),
        SqlState::UNDEFINED_COLUMN => Error::invalid(message).with_code("no_such_column"),
        SqlState::UNIQUE_VIOLATION => Error::invalid(message).with_code("duplicate_key"),
        SqlState::LOCK_NOT_AVAILABLE | SqlState::OBJECT_IN_USE => {
            Error::unavailable(message).with_code("locked")
        }
        // A former primary, or a standby that is about to be promoted.
        SqlState::READ_ONLY_SQL_TRANSACTION => Error::unavailable(message)
            .with_hint("the server is read-only: name the primary in the URL, or all hosts, as HOST1,HOST2"),
        SqlState::PROTOCOL_VIOLATION => pool_error(message),
        // Transient classes: connection, rollback, resources, operator intervention, system error.
        _ if matches!(error.code().code().get(..2), Some("08" | "40" | "53" | "57" | "58")) => {
            Error::unavailable(message)
        }
        _ => Error::invalid(message),
    }
}

/// Classifies an error of `PgBouncer`, which reports all of its own as protocol violations.
fn pool_error(message: String) -> Error {
    let has_any = |parts: &[&str]| parts.iter().any(|part| message.contains(part));
    if has_any(&["server login has been failing"]) {
        Error::unavailable(message)
    } else if has_any(&["authentication failed", "no such user", "login rejected"]) {
        wrong_password(message)
    } else if has_any(&["SSL required"]) {
        Error::invalid(message).with_code("tls").with_hint("remove sslmode=disable from the URL")
    } else if has_any(&["no such database"]) {
        Error::invalid(message).with_hint("use a name from the pool's [databases]")
    } else if has_any(&["unsupported startup parameter"]) {
        Error::invalid(message).with_hint(
            "the pool does not pass `options` on: use ALTER ROLE … SET, or ?search_path=SCHEMA for the schema",
        )
    } else if has_any(&["statement pooling"]) {
        Error::invalid(message).with_hint("this needs transactions: use a pool with pool_mode = transaction")
    } else {
        Error::unavailable(message)
    }
}
