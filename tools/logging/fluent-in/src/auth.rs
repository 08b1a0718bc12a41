//! Authentication of senders: shared key, user logins and TLS.

use std::sync::Arc;

use cli::{read_required_secret, read_secret};
use data_encoding::HEXLOWER;
use log_formats::fluent::{Hello, Login, Ping, Pong};
use rustls::ServerConfig;

use crate::AuthArgs;

/// The credentials and TLS configuration that senders are checked against.
pub(crate) struct Authenticator {
    hostname: String,
    shared_key: String,
    users: Vec<Login>,
    /// Whether senders must complete the handshake, because a shared key or a login is set.
    pub(crate) requires_handshake: bool,
    pub(crate) tls: Option<Arc<ServerConfig>>,
}

impl Authenticator {
    pub(crate) fn new(args: &AuthArgs) -> cli::Result<Self> {
        let hostname = cli::host_name(args.host.as_deref())?;
        let login = |user: &crate::User| {
            Ok(Login { user: user.name.clone(), password: read_required_secret(&user.password)? })
        };

        // Without users, an empty key would admit every client.
        let read_key = if args.users.is_empty() { read_required_secret } else { read_secret };
        Ok(Self {
            hostname,
            shared_key: args.shared_key.as_ref().map(read_key).transpose()?.unwrap_or_default(),
            users: args.users.iter().map(login).collect::<cli::Result<_>>()?,
            requires_handshake: args.shared_key.is_some() || !args.users.is_empty(),
            tls: args.tls.config()?,
        })
    }

    /// Creates the HELO challenge, with a fresh random nonce and salt.
    pub(crate) fn hello(&self) -> Result<Hello, String> {
        let mut random_bytes = [0; 32];
        getrandom::fill(&mut random_bytes).map_err(|_| "this machine provides no random numbers")?;
        let hex = HEXLOWER.encode(&random_bytes);
        let (nonce, salt) = hex.split_at(32);
        Ok(Hello::new(nonce, (!self.users.is_empty()).then_some(salt)))
    }

    /// Verifies a sender's PING. Returns the PONG to send, and the reason if the sender is rejected.
    pub(crate) fn verify(&self, ping: &Ping, hello: &Hello) -> (Pong, Result<(), &'static str>) {
        let verdict = ping.verify(hello, &self.shared_key, &self.users);
        (Pong::new(verdict, ping, hello, &self.hostname, &self.shared_key), verdict)
    }
}
