//! Reads the URL of a database from an option or a document.
//!
//! [`UrlText`] resolves `env:NAME` and `file:PATH`, completes a PostgreSQL URL from the environment as libpq
//! does, and logs its warnings. A password is accepted only in a URL that comes from a secret.

use crate::{Environment, Url};
use fault::Error;
use fault::SecretRef;
use nix::unistd::{User, geteuid};

/// The text of a URL, which may contain a password.
pub struct UrlText {
    text: String,
    /// The secret that held the text; `None` if other users can see it.
    secret: Option<SecretRef>,
}

impl UrlText {
    /// Takes a URL, or reads it from `env:NAME` or `file:PATH`.
    ///
    /// # Errors
    /// Fails if the secret cannot be read.
    pub fn read(argument: &str) -> fault::Result<Self> {
        if !matches!(argument.split_once(':'), Some(("env" | "file", _))) {
            return Ok(Self { text: argument.to_owned(), secret: None });
        }
        let secret: SecretRef = argument.parse().map_err(|reason: String| Error::invalid(CONTEXT, reason))?;
        Ok(Self { text: files::secret::read_secret(&secret)?.trim().to_owned(), secret: Some(secret) })
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Parses the URL, and logs its warnings.
    ///
    /// # Errors
    /// Fails if the URL is invalid, or shows a password to other users.
    pub fn parse(&self) -> fault::Result<Url> {
        let context =
            self.secret.as_ref().map_or(CONTEXT.to_owned(), |secret| format!("reading the URL in {secret}"));
        let parsed =
            Url::parse(&self.text, &environment()).map_err(|reason| Error::invalid(&context, reason))?;
        if parsed.has_password && self.secret.is_none() {
            return Err(Error::invalid(context, "every user can see a password on the command line")
                .hint("--password file:PATH or env:NAME"));
        }

        for warning in parsed.warnings {
            fault::log::warn_with_hint(format!("{context}: {}", warning.message), warning.hint);
        }
        Ok(parsed.url)
    }
}

const CONTEXT: &str = "reading the database's URL";

fn environment() -> Environment {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    Environment {
        variables: variables.filter(|(name, _)| name.starts_with("PG")).collect(),
        home: std::env::home_dir(),
        user: User::from_uid(geteuid()).ok().flatten().map(|user| user.name),
    }
}
