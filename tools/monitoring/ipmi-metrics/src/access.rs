//! Login and retry options for BMCs.

use std::sync::Arc;

use clap::ValueEnum;
use cli::{Duration, Result, RunContext, read_secret};
use fault::SecretRef;
use ipmi::{Cipher, Privilege, SessionOptions};

/// Login options. They hold only references to secrets, never the secrets themselves.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Login options")]
pub(crate) struct Options {
    /// User name; '' is the anonymous user
    #[arg(long, value_name = "NAME")]
    user: String,
    /// Password, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH")]
    password: SecretRef,
    /// Key of the controller (Kg), if it has one, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH")]
    kg: Option<SecretRef>,
    /// Privilege level to request
    #[arg(long, value_name = "LEVEL", default_value = "user")]
    privilege: PrivilegeLevel,
    /// Cipher suite
    #[arg(long, value_name = "SUITE", default_value = "auto")]
    cipher: CipherSuite,
    /// Time limit for each request
    #[arg(long, visible_alias = "attempt", value_name = "TIME", default_value = "2s")]
    request_timeout: Duration,
    /// Number of attempts for each request
    #[arg(long, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..=100))]
    tries: u32,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum PrivilegeLevel {
    /// User: enough for reading
    User,
    Operator,
    Admin,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum CipherSuite {
    /// 17, or 3 if the machine does not support it
    Auto,
    /// HMAC-SHA256 and AES-128
    #[value(name = "17")]
    Seventeen,
    /// HMAC-SHA1 and AES-128
    #[value(name = "3")]
    Three,
}

impl Options {
    /// Reads the secrets and builds the session settings for one collection cycle.
    pub(crate) fn to_session_options(&self, cycle: &RunContext) -> Result<SessionOptions> {
        Ok(SessionOptions {
            user: self.user.clone(),
            password: read_secret(&self.password)?,
            kg: self.kg.as_ref().map(read_secret).transpose()?,
            cipher: match self.cipher {
                CipherSuite::Auto => None,
                CipherSuite::Seventeen => Some(Cipher::Suite17),
                CipherSuite::Three => Some(Cipher::Suite3),
            },
            privilege: match self.privilege {
                PrivilegeLevel::User => Privilege::User,
                PrivilegeLevel::Operator => Privilege::Operator,
                PrivilegeLevel::Admin => Privilege::Admin,
            },
            response_timeout: self.request_timeout.into(),
            max_tries: self.tries,
            deadline: cycle.deadline,
            stop: Arc::clone(&cycle.stop),
        })
    }
}
