//! SNMP credentials, timeouts and retries.

use std::sync::Arc;

use cli::{Duration, RunContext, read_secret};
use fault::SecretRef;
use metric_options::SnmpLogin;
use snmp::agent::{AgentConfig, Credentials};
use snmp::{AuthProtocol, PrivacyProtocol, UsmUser};

/// SNMP options. They hold only references to secrets, never the secrets themselves.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "SNMP options")]
pub(crate) struct Options {
    /// Community, from a variable or a file [default: public]
    #[arg(long, value_name = "env:NAME|file:PATH", conflicts_with = "user")]
    community: Option<SecretRef>,
    /// Use SNMP v1 instead of v2c, for old devices
    #[arg(long, conflicts_with = "user")]
    v1: bool,
    /// Use SNMP v3 with this user name
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Authentication password, from a variable or a file
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "user")]
    password: Option<SecretRef>,
    /// Authentication protocol: md5, sha1, sha224, sha256, sha384 or sha512
    #[arg(long, value_name = "PROTOCOL", default_value = "sha1")]
    auth: AuthProtocol,
    /// Privacy password, from a variable or a file [default: no encryption]
    #[arg(long, value_name = "env:NAME|file:PATH", requires = "password")]
    privacy_password: Option<SecretRef>,
    /// Privacy protocol: des, aes128, aes192 or aes256; for Cisco aes192c or aes256c
    #[arg(long, value_name = "PROTOCOL", default_value = "aes128")]
    privacy: PrivacyProtocol,
    /// SNMP v3 context name
    #[arg(long, value_name = "NAME", requires = "user", default_value = "", hide_default_value = true)]
    context: String,
    /// Time limit for each request
    #[arg(long, value_name = "TIME", default_value = "2s")]
    request_timeout: Duration,
    /// Number of attempts for each request
    #[arg(long, value_name = "N", default_value = "3", value_parser = clap::value_parser!(u32).range(1..=100))]
    tries: u32,
    /// Number of values per request; reduced automatically if a response is too large
    #[arg(long, value_name = "N", default_value = "25", value_parser = clap::value_parser!(u32).range(1..=1000))]
    max_repetitions: u32,
}

impl Options {
    /// Returns the login of the machines that have none of their own.
    pub(crate) fn login(&self) -> SnmpLogin {
        match &self.user {
            None => SnmpLogin::Community { community: self.community.clone(), is_v1: self.v1 },
            Some(name) => SnmpLogin::User {
                name: name.clone(),
                auth: self.password.clone().map(|password| (self.auth, password)),
                privacy: self.privacy_password.clone().map(|password| (self.privacy, password)),
                context: self.context.clone(),
            },
        }
    }

    pub(crate) fn to_agent_config(&self, credentials: Credentials, cycle: &RunContext) -> AgentConfig {
        AgentConfig {
            credentials,
            attempt_timeout: self.request_timeout.into(),
            max_attempts: self.tries,
            max_repetitions: self.max_repetitions,
            deadline: cycle.deadline,
            stop: Arc::clone(&cycle.stop),
        }
    }
}

/// Reads the secrets of a login. Keys are derived from the passwords here, which takes milliseconds.
pub(crate) fn read_credentials(login: &SnmpLogin) -> cli::Result<Credentials> {
    match login {
        SnmpLogin::Community { community, is_v1 } => {
            let community = community.as_ref().map_or_else(|| Ok("public".to_owned()), read_secret)?;
            Ok(if *is_v1 { Credentials::V1(community) } else { Credentials::V2c(community) })
        }
        SnmpLogin::User { name, auth, privacy, context } => {
            let auth = auth.as_ref().map(read_password).transpose()?;
            let privacy = privacy.as_ref().map(read_password).transpose()?;
            let user = UsmUser::new(
                name,
                auth.as_ref().map(|(protocol, password)| (*protocol, password.as_str())),
                privacy.as_ref().map(|(protocol, password)| (*protocol, password.as_str())),
            );
            Ok(Credentials::V3(user, context.clone()))
        }
    }
}

fn read_password<P: Copy>((protocol, source): &(P, SecretRef)) -> cli::Result<(P, String)> {
    Ok((*protocol, cli::read_required_secret(source)?))
}
