//! Login and retry options for BMCs.

use std::sync::Arc;

use clap::ValueEnum;
use cli::{Duration, Error, Result, RunContext, read_secret};
use fault::SecretRef;
use ipmi::{Cipher, Privilege, SessionOptions};
use metric_options::ScrapeTarget;

/// Login options. They hold only references to secrets, never the secrets themselves.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Login options")]
pub(crate) struct Options {
    /// User name; '' is the anonymous user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Password, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH")]
    password: Option<SecretRef>,
    /// Key of the controller (Kg), if it has one, from a variable or a file: text, or hexadecimal digits
    #[arg(long, value_name = "env:NAME|file:PATH")]
    kg: Option<SecretRef>,
    /// Privilege level to request
    #[arg(long, value_name = "LEVEL", default_value = "user")]
    privilege: PrivilegeLevel,
    /// Cipher suite
    #[arg(long, value_name = "SUITE", default_value = "auto")]
    cipher: CipherSuite,
    /// Time limit for each request
    #[arg(long, value_name = "TIME", default_value = "2s")]
    request_timeout: Duration,
    /// Number of attempts for each request
    #[arg(long, value_name = "N", default_value = "4", value_parser = clap::value_parser!(u32).range(1..=100))]
    tries: u32,
}

pub(crate) struct Secrets {
    password: Option<String>,
    kg: Option<String>,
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
    /// Returns the user of a machine: its own, or else that of the options. Fails if the user or the password is
    /// missing. A local device such as `/dev/ipmi0` needs no login, and gets the empty user.
    pub(crate) fn user<'a>(&'a self, target: &'a ScrapeTarget) -> Result<&'a str> {
        if ipmi::is_local(&target.address) {
            return Ok("");
        }
        let login = &target.login;
        let missing = |name| {
            Error::invalid("reading arguments", format!("no {name} given"))
                .hint("use --user with --password, or --logins FILE")
        };
        let user = login.user.as_ref().or(self.user.as_ref()).ok_or_else(|| missing("user"))?;
        if login.password.is_some() || self.password.is_some() { Ok(user) } else { Err(missing("password")) }
    }

    /// Reads the secrets of the options, once for all machines: they may come from a pipe.
    pub(crate) fn read_secrets(&self) -> Result<Secrets> {
        let read = |reference: &Option<SecretRef>| reference.as_ref().map(read_secret).transpose();
        Ok(Secrets { password: read(&self.password)?, kg: read(&self.kg)? })
    }

    /// Builds the session settings of one machine for one collection cycle.
    pub(crate) fn to_session_options(
        &self,
        target: &ScrapeTarget,
        secrets: &Secrets,
        cycle: &RunContext,
    ) -> Result<SessionOptions> {
        let read_or = |own: &Option<SecretRef>, shared: &Option<String>| {
            own.as_ref().map(read_secret).transpose().map(|own| own.or_else(|| shared.clone()))
        };

        Ok(SessionOptions {
            user: self.user(target)?.to_owned(),
            password: read_or(&target.login.password, &secrets.password)?.unwrap_or_default(),
            kg: read_or(&target.login.kg, &secrets.kg)?.as_deref().map(parse_key),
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

/// Decodes a key. It is hexadecimal after `0x`, or if it is too long to be text.
fn parse_key(text: &str) -> Vec<u8> {
    const MAX_TEXT_BYTES: usize = 20;
    let digits =
        text.strip_prefix("0x").or(text.strip_prefix("0X")).or((text.len() > MAX_TEXT_BYTES).then_some(text));
    let bytes =
        digits.and_then(|digits| data_encoding::HEXLOWER_PERMISSIVE.decode(digits.trim().as_bytes()).ok());
    bytes.unwrap_or_else(|| text.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_hexadecimal_with_a_prefix_or_if_it_is_too_long_for_text() {
        assert_eq!(parse_key("0x9F00c4"), [0x9f, 0, 0xc4]);
        assert_eq!(parse_key(&"a0".repeat(20)), [0xa0; 20]);
        assert_eq!(parse_key("cafe"), b"cafe");
        assert_eq!(parse_key("0xylophone"), b"0xylophone");
    }
}
