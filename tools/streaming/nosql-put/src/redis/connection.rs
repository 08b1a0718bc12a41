//! A connection to one Redis server or Sentinel.
//!
//! The `redis` crate encodes the commands and parses the replies. The stream is ours, because the crate's own
//! takes no TLS configuration and cannot be interrupted.

use std::io::{self, Read, Write};
use std::net::IpAddr;
use std::sync::{Arc, Once};
use std::time::Duration;

use process::{InterruptibleSocket, StopSignal};
use redis::{Cmd, ErrorKind, FromRedisValue, Parser, Value};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::endpoint::{Address, Credentials, Endpoint};
use super::error::{Error, Result};

/// The time that a server has to respond during discovery. If it does not, the next one is asked.
pub(super) const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(10);

trait Stream: Read + Write + Send {}
impl<T: Read + Write + Send> Stream for T {}

/// The settings for connecting to any server of a deployment.
pub(super) struct Connector {
    pub(super) endpoint: Endpoint,
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) stop: Arc<StopSignal>,
}

impl Connector {
    /// Connects to a data server, logs in and selects the database.
    pub(super) fn connect(&self, address: &Address, timeout: Duration) -> Result<Connection> {
        let mut connection = self.open(address, timeout)?;
        connection.log_in(&self.endpoint.credentials)?;
        if self.endpoint.database > 0 {
            connection.query::<()>(redis::cmd("SELECT").arg(self.endpoint.database))?;
        }
        Ok(connection)
    }

    /// Connects without logging in. `timeout` limits each read and write.
    pub(super) fn open(&self, address: &Address, timeout: Duration) -> Result<Connection> {
        let stream = match address {
            Address::Unix(path) => {
                Box::new(InterruptibleSocket::connect_unix(path, &self.stop)?.with_timeout(timeout))
            }
            Address::Tcp(address) => {
                // Clusters and Sentinels announce IP addresses, while certificates often list only the name
                // that the user was given.
                let is_announced_ip = address.host.parse::<IpAddr>().is_ok();
                match (self.open_tcp(address, &address.host, timeout), self.endpoint.host_name()) {
                    (Err(error @ Error::Tls(_)), Some(name)) if is_announced_ip => {
                        self.open_tcp(address, name, timeout).map_err(|_| error)?
                    }
                    (result, _) => result?,
                }
            }
        };
        Ok(Connection { reader: ErrorKeeper { stream, error: None }, parser: Parser::new() })
    }

    fn open_tcp(
        &self,
        address: &values::Address,
        server_name: &str,
        timeout: Duration,
    ) -> Result<Box<dyn Stream>> {
        let mut socket =
            InterruptibleSocket::connect_tcp(&address.host, address.port, &self.stop)?.with_timeout(timeout);
        let Some(config) = &self.tls else { return Ok(Box::new(socket)) };
        let name = ServerName::try_from(server_name.to_owned())
            .map_err(|error| Error::Mismatch(format!("tls: {error}")))?;
        let mut session = ClientConnection::new(Arc::clone(config), name)
            .map_err(|error| Error::Mismatch(format!("tls: {error}")))?;
        while session.is_handshaking() {
            session.complete_io(&mut socket)?;
        }

        Ok(Box::new(StreamOwned::new(session, socket)))
    }
}

/// A stream that keeps its last read error, since the parser does not hand it back.
struct ErrorKeeper {
    stream: Box<dyn Stream>,
    error: Option<io::Error>,
}

impl Read for ErrorKeeper {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.read(buffer).map_err(|error| self.error.insert(error).kind().into())
    }
}

/// An open connection. It is unusable after any error but [`Error::Reply`].
pub(super) struct Connection {
    reader: ErrorKeeper,
    parser: Parser,
}

impl Connection {
    pub(super) fn log_in(&mut self, credentials: &Credentials) -> Result<()> {
        static WARNING: Once = Once::new();

        let Credentials { user, password } = credentials;
        if user.is_none() && password.is_none() {
            return Ok(());
        }

        // A user with `nopass` takes any password.
        match self.query(redis::cmd("AUTH").arg(user).arg(password.as_deref().unwrap_or_default())) {
            Err(Error::Reply(_)) if password.is_none() => {
                WARNING.call_once(|| cli::warn("the user in the URL is ignored: it needs --password"));
                Ok(())
            }
            result => result,
        }
    }

    pub(super) fn query<T: FromRedisValue>(&mut self, command: &Cmd) -> Result<T> {
        self.send(&command.get_packed_command())?;
        convert(self.read_reply()?)
    }

    /// Writes encoded commands without waiting for their replies.
    pub(super) fn send(&mut self, commands: &[u8]) -> Result<()> {
        self.reader.stream.write_all(commands)?;
        Ok(self.reader.stream.flush()?)
    }

    /// Reads the next reply. An error reply is a value.
    pub(super) fn read_reply(&mut self) -> Result<Value> {
        self.parser.parse_value(&mut self.reader).map_err(|error| match self.reader.error.take() {
            Some(error) => error.into(),
            None if error.kind() == ErrorKind::Io => io::Error::from(io::ErrorKind::UnexpectedEof).into(),
            None => Error::Mismatch("not a Redis server".to_owned()),
        })
    }
}

/// Converts a reply to the expected type, or to its error.
pub(super) fn convert<T: FromRedisValue>(reply: Value) -> Result<T> {
    match reply {
        Value::ServerError(error) => Err(error.into()),
        reply => redis::from_redis_value(reply)
            .map_err(|error| Error::Mismatch(format!("unexpected answer: {error}"))),
    }
}
