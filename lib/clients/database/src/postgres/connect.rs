//! Selects a host of the URL and logs in.

use std::net::{IpAddr, SocketAddr};

use fault::FaultKind;
use tokio::runtime::Runtime;
use tokio_postgres::config::{self, SslMode, SslNegotiation};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};

use super::tls::ConnectorFactory;
use crate::hosts::{self, timeout_error};
use crate::url::{ChannelBinding, Host, Server, TargetSession, TlsFiles};
use crate::{Error, Result, WaitPolicy};

/// The settings and the runtime with which to log in.
pub(super) struct Login<'a> {
    pub(super) server: &'a Server,
    pub(super) password: Option<&'a str>,
    pub(super) runtime: &'a Runtime,
    pub(super) wait_policy: &'a WaitPolicy,
}

impl Login<'_> {
    /// Connects to the first host of the `target` kind. Also returns that host, with its address.
    pub(super) fn connect(&self, target: TargetSession) -> Result<(Client, Host)> {
        let search = |target| hosts::connect_to_any(self.server, |host| self.connect_to_host(host, target));
        let preferred = match target {
            TargetSession::PreferStandby => TargetSession::Standby,
            TargetSession::PreferPrimary => TargetSession::Primary,
            _ => return search(target),
        };
        match search(preferred) {
            Err(error) if is_unavailable(&error) => search(TargetSession::Any),
            result => result,
        }
    }

    /// Tries each address of a host: one name may stand for a primary and its standbys.
    fn connect_to_host(&self, host: &Host, target: TargetSession) -> Result<(Client, Host)> {
        let mut failure = timeout_error();
        for address in self.resolve(host)? {
            let host = Host { address, ..host.clone() };
            match hosts::negotiate_tls(self.server, &host, |files| self.log_in(&host, files, target)) {
                Err(error) if is_unavailable(&error) => failure = error,
                result => return result.map(|client| (client, host)),
            }
        }
        Err(failure)
    }

    fn resolve(&self, host: &Host) -> Result<Vec<Option<IpAddr>>> {
        if host.is_socket() || host.address.is_some() {
            return Ok(vec![host.address]);
        }
        let addresses = self.wait(tokio::net::lookup_host((&*host.name, host.port)))?;
        let addresses =
            addresses.map_err(|error| Error::unavailable(error.to_string()).with_code("network"))?;
        // An `IpAddr` has no zone, so the driver must resolve a link-local address itself.
        let to_ip = |address: SocketAddr| (!host.name.contains('%')).then_some(address.ip());
        Ok(addresses.map(to_ip).collect())
    }

    fn log_in(&self, host: &Host, files: Option<&TlsFiles>, target: TargetSession) -> Result<Client> {
        let mut config = self.config(host);
        let client = if let Some(files) = files {
            config.ssl_mode(SslMode::Require);
            if self.server.tls.is_direct {
                config.ssl_negotiation(SslNegotiation::Direct);
            }
            let connector = ConnectorFactory::new(&self.server.tls, files)?;
            let (client, driver) = self.wait(config.connect(connector))??;
            self.runtime.spawn(driver);
            client
        } else {
            let (client, driver) = self.wait(config.ssl_mode(SslMode::Disable).connect(NoTls))??;
            self.runtime.spawn(driver);
            client
        };
        self.check_kind(&client, target)?;
        Ok(client)
    }

    fn config(&self, host: &Host) -> Config {
        let server = self.server;
        let mut config = Config::new();
        config.user(&server.user).dbname(&server.database).host(&host.name).port(host.port);
        config.application_name(server.application_name.as_deref().unwrap_or("bareplane"));
        config.channel_binding(match server.channel_binding {
            ChannelBinding::Disable => config::ChannelBinding::Disable,
            ChannelBinding::Prefer => config::ChannelBinding::Prefer,
            ChannelBinding::Require => config::ChannelBinding::Require,
        });

        if let Some(address) = host.address {
            config.hostaddr(address);
        }
        if let Some(password) = self.password.or(server.password.as_deref()).or(host.password.as_deref()) {
            config.password(password);
        }
        if let Some(options) = &server.options {
            config.options(options);
        }

        if let Some(timeout) = server.tcp_user_timeout {
            config.tcp_user_timeout(timeout);
        }

        config.keepalives(server.keepalive.is_some());
        if let Some(keepalive) = server.keepalive {
            config.keepalives_idle(keepalive.idle).keepalives_interval(keepalive.interval);
            config.keepalives_retries(keepalive.count);
        }
        config
    }

    /// Fails if the server is not of the `target` kind.
    fn check_kind(&self, client: &Client, target: TargetSession) -> Result<()> {
        const IS_READ_ONLY: &str = "SELECT pg_catalog.current_setting('transaction_read_only')::bool";
        const IS_STANDBY: &str = "SELECT pg_catalog.pg_is_in_recovery()";

        let (sql, expected, reason) = match target {
            TargetSession::ReadWrite => (IS_READ_ONLY, "f", "the server is read-only"),
            TargetSession::ReadOnly => (IS_READ_ONLY, "t", "the server is not read-only"),
            TargetSession::Primary => (IS_STANDBY, "f", "the server is a standby"),
            TargetSession::Standby => (IS_STANDBY, "t", "the server is not a standby"),
            _ => return Ok(()),
        };
        let is_expected = |message: &SimpleQueryMessage| matches!(message, SimpleQueryMessage::Row(row) if row.get(0) == Some(expected));

        let messages = self.wait(client.simple_query(sql))??;
        messages
            .iter()
            .any(is_expected)
            .then_some(())
            .ok_or_else(|| Error::unavailable(reason).with_code("network"))
    }

    /// Waits for one step of connecting, within the connect timeout.
    fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T> {
        self.wait_policy
            .wait_at_most(self.runtime, self.server.connect_timeout, future)?
            .ok_or_else(timeout_error)
    }
}

fn is_unavailable(error: &Error) -> bool {
    error.kind == FaultKind::Unavailable && !error.is_cancellation()
}
