//! Who is let in.

use std::sync::Arc;

use cli::read_secret;
use data_encoding::HEXLOWER;
use fluent::{Hello, Login, Ping, Pong};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::ServerConfig;

use crate::DoorArgs;

/// What senders have to know or show.
pub(crate) struct Door {
    host: String,
    key: String,
    users: Vec<Login>,
    /// Whether anybody is asked who it is.
    pub(crate) asks: bool,
    pub(crate) tls: Option<Arc<ServerConfig>>,
}

impl Door {
    pub(crate) fn new(args: &DoorArgs) -> cli::Result<Self> {
        let host = cli::host_name(args.host.as_deref())?;
        let login = |user: &crate::User| {
            Ok(Login { user: user.name.clone(), password: read_secret(&user.password)? })
        };
        Ok(Self {
            host,
            key: args.shared_key.as_ref().map(read_secret).transpose()?.unwrap_or_default(),
            users: args.users.iter().map(login).collect::<cli::Result<_>>()?,
            asks: args.shared_key.is_some() || !args.users.is_empty(),
            tls: args.tls.config()?,
        })
    }

    /// What a sender is asked: by numbers nobody has heard before.
    pub(crate) fn hello(&self) -> Result<Hello, String> {
        let mut random = [0; 32];
        SystemRandom::new().fill(&mut random).map_err(|_| "this machine provides no random numbers")?;
        let text = HEXLOWER.encode(&random);
        let (nonce, salt) = text.split_at(32);
        Ok(Hello::new(nonce, (!self.users.is_empty()).then_some(salt)))
    }

    /// What a sender hears that said who it is, and why it is not let in, if so.
    pub(crate) fn judge(&self, ping: &Ping, hello: &Hello) -> (Pong, Result<(), &'static str>) {
        let judged = ping.verify(hello, &self.key, &self.users);
        (Pong::new(judged, ping, hello, &self.host, &self.key), judged)
    }
}
