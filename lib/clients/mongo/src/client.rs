//! Finds the primary among several hosts, and reconnects after failures.

use std::sync::Arc;

use process::StopSignal;
use serde_json::Value;

use crate::connection::Connection;
use crate::connection_string::parse_host;
use crate::{ConnectionString, Document, Error, Result};

/// A client for the primary of a database. It reconnects after a broken connection.
pub struct Client {
    target: ConnectionString,
    password: Option<String>,
    stop: Arc<StopSignal>,
    connection: Option<Connection>,
}

/// A host name or address, and a port.
type Host = (String, u16);

/// The outcome of a `hello` command.
enum HelloOutcome {
    /// The host is the primary. Holds the connection, authenticated if a user is set.
    Primary(Connection),
    /// The host is not the primary. Holds the members that it lists, with the primary first.
    Members(Vec<Host>),
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("place", &self.target).finish_non_exhaustive()
    }
}

impl Client {
    /// Creates a client without connecting. It waits for each response for 30 seconds, or until a [`Stop`] is
    /// requested.
    pub fn new(target: ConnectionString, password: Option<String>, stop: &Arc<StopSignal>) -> Self {
        Self { target, password, stop: Arc::clone(stop), connection: None }
    }

    /// Runs a command. `sequence` is sent as an `OP_MSG` document sequence, so it may exceed the size limit
    /// of a single document.
    ///
    /// # Errors
    /// Fails if there is no primary, authentication fails, or the response is not `ok`. If the error makes
    /// the connection unusable, the next command reconnects.
    pub fn run(&mut self, command: &Document, sequence: Option<(&str, &[Document])>) -> Result<Value> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect_to_primary()?,
        };
        let response = connection.run(&self.target.database, command, sequence);
        if !response.as_ref().is_err_and(Error::requires_reconnect) {
            self.connection = Some(connection);
        }
        response
    }

    /// Sends `hello` to one host after another until it has a connection to the primary.
    fn connect_to_primary(&mut self) -> Result<Connection> {
        let mut candidates = self.target.hosts.clone();
        let (mut tried_hosts, mut last_error) = (Vec::new(), Error::NoPrimary);
        while let Some(host) = (!candidates.is_empty()).then(|| candidates.remove(0)) {
            if tried_hosts.contains(&host) || tried_hosts.len() > 64 {
                continue;
            }
            match self.probe(&host) {
                Ok(HelloOutcome::Primary(connection)) => return Ok(connection),
                // Try the members that this host lists before the remaining seed hosts.
                Ok(HelloOutcome::Members(members)) => candidates.splice(0..0, members).for_each(drop),
                Err(error @ (Error::Auth(_) | Error::Tls(_))) => return Err(error),
                Err(error) if self.stop.is_requested() => return Err(error),
                Err(error) => last_error = error,
            }
            tried_hosts.push(host);
        }
        Err(last_error)
    }

    /// Connects to a host and sends `hello`. Authenticates if the host is the primary.
    fn probe(&self, host: &Host) -> Result<HelloOutcome> {
        let mut connection = Connection::open(&self.target, host, &self.stop)?;
        let hello = connection.run("admin", &Document::new().int64("hello", 1), None)?;
        if hello["isWritablePrimary"] != true && hello["ismaster"] != true {
            let primary = hello["primary"].as_str().into_iter();
            let members = hello["hosts"].as_array().into_iter().flatten().filter_map(Value::as_str);
            return Ok(HelloOutcome::Members(primary.chain(members).filter_map(parse_host).collect()));
        }
        if let Some(user) = &self.target.user {
            let password = self.password.as_deref().unwrap_or_default();
            connection.authenticate(&self.target.auth_source, user, password)?;
        }
        Ok(HelloOutcome::Primary(connection))
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;
    use std::net::TcpListener;
    use std::time::Instant;

    use super::*;

    #[test]
    fn tries_no_further_host_after_a_stop() {
        let listeners = [0, 0].map(|port| TcpListener::bind(("127.0.0.1", port)).unwrap());
        let addresses = listeners.each_ref().map(|listener| listener.local_addr().unwrap().to_string());
        let target = format!("mongodb://{}/shop", addresses.join(",")).parse().unwrap();
        let stop = StopSignal::on_signals().unwrap().with_deadline(Some(Instant::now())).unwrap();
        let mut client = Client::new(target, None, &Arc::new(stop));
        assert_eq!(client.run(&Document::new().int64("ping", 1), None).unwrap_err().code(), "stalled");
        listeners[1].set_nonblocking(true).unwrap();
        assert_eq!(listeners[1].accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}
