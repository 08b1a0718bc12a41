//! A connection to one receiver: TLS, handshake and acknowledgements.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error, HostPort, read_secret};
use connection::tls::{self, Problem};
use data_encoding::HEXLOWER;
use log_formats::fluent::{Framer, Login, Ping, Response};
use process::{InterruptibleSocket, StopSignal};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::AuthArgs;

/// Maximum size of a response. HELO, PONG and acknowledgements are all short.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// Time limit for the receiver's HELO.
const HELO_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of consecutive connections that a receiver must close in response to PING to have refused the login.
/// A receiver that restarts closes only one.
const MAX_LOGIN_ATTEMPTS: usize = 3;
/// Time to wait for outstanding acknowledgements after a shutdown signal.
const SHUTDOWN_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The host name, secrets and TLS configuration that are used with all receivers.
pub(crate) struct Credentials {
    hostname: String,
    shared_key: Option<String>,
    login: Option<Login>,
    tls: Option<Arc<ClientConfig>>,
}

impl Credentials {
    pub(crate) fn new(args: &AuthArgs, receivers: &[HostPort]) -> cli::Result<Self> {
        let is_local = receivers.iter().all(|receiver| HostPort::is_local(&receiver.to_string()));
        let has_tls = args.tls || !is_local && !args.no_tls;
        if args.certificates.is_given() && !has_tls {
            return Err(Error::invalid("reading arguments", "the options for certificates need --tls"));
        }

        let hostname = cli::host_name(args.host.as_deref())?;
        let login = args.user.clone().zip(args.password.as_ref());
        let login = login.map(|(user, source)| Ok(Login { user, password: read_secret(source)? }));

        Ok(Self {
            hostname,
            shared_key: args.shared_key.as_ref().map(read_secret).transpose()?,
            login: login.transpose()?,
            tls: if has_tls { Some(tls_config(args)?) } else { None },
        })
    }
}

fn tls_config(args: &AuthArgs) -> cli::Result<Arc<ClientConfig>> {
    let trust = args.certificates.trust()?;
    let identity = args.certificates.identity()?;
    tls::client_config(&trust, identity.as_ref()).map(Arc::new).context("reading certificates")
}

/// Returns 16 cryptographically secure random bytes.
pub(crate) fn random_bytes() -> cli::Result<[u8; 16]> {
    let mut bytes = [0; 16];
    let fill_result = getrandom::fill(&mut bytes);
    fill_result.map(|()| bytes).map_err(|_| Error::unavailable("asking for random numbers", "none found"))
}

type Socket = InterruptibleSocket<TcpStream>;

trait Transport: Read + Write {
    fn with_timeout(self: Box<Self>, timeout: Duration) -> Box<dyn Transport>;
}

impl Transport for Socket {
    fn with_timeout(self: Box<Self>, timeout: Duration) -> Box<dyn Transport> {
        Box::new(Socket::with_timeout(*self, timeout))
    }
}

impl Transport for StreamOwned<ClientConnection, Socket> {
    fn with_timeout(self: Box<Self>, timeout: Duration) -> Box<dyn Transport> {
        Box::new(StreamOwned::new(self.conn, self.sock.with_timeout(timeout)))
    }
}

/// The outcome of a handshake in which the receiver sent its HELO.
enum Handshake {
    Accepted,
    ClosedAfterPing,
}

pub(crate) struct Connection {
    transport: Box<dyn Transport>,
    error_context: String,
    receive_buffer: Vec<u8>,
    framer: Framer,
    is_closed: bool,
}

impl Connection {
    /// Connects to a receiver, and performs the handshake if a shared key or a login is set.
    pub(crate) fn open(
        address: &HostPort,
        credentials: &Credentials,
        ack_timeout: Duration,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        if credentials.shared_key.is_none() && credentials.login.is_none() {
            return Self::connect(address, credentials, ack_timeout, stop);
        }
        for _ in 0..MAX_LOGIN_ATTEMPTS {
            let mut connection = Self::connect(address, credentials, ack_timeout.min(HELO_TIMEOUT), stop)?;
            if let Handshake::Accepted = connection.handshake(credentials)? {
                return Ok(Self { transport: connection.transport.with_timeout(ack_timeout), ..connection });
            }
        }

        Err(Error::invalid(format!("asking {address}"), "login refused: it closes the connection")
            .hint("check --shared-key; Fluent Bit responds in this way to a wrong key"))
    }

    fn connect(
        address: &HostPort,
        credentials: &Credentials,
        timeout: Duration,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let context = format!("asking {address}");
        let socket = Socket::connect_tcp(&address.host, address.port, stop).unavailable(&context)?;
        let socket = socket.with_timeout(timeout).with_stop_grace(SHUTDOWN_GRACE_PERIOD);
        let transport: Box<dyn Transport> = match &credentials.tls {
            Some(config) => Box::new(connect_tls(socket, &address.host, config, &context)?),
            None => Box::new(socket),
        };

        Ok(Self {
            transport,
            error_context: context,
            receive_buffer: Vec::new(),
            framer: Framer::new(MAX_RESPONSE_BYTES),
            is_closed: false,
        })
    }

    /// Performs the HELO, PING, PONG handshake, in which both sides prove that they know the shared key.
    fn handshake(&mut self, credentials: &Credentials) -> cli::Result<Handshake> {
        let hello = match self.read_response() {
            Ok(Response::Hello(hello)) => hello,
            Ok(_) => return Err(Error::invalid(&self.error_context, "it does not start with HELO")),
            Err(error) => {
                return Err(error.hint("a server without a shared key sends no HELO: leave out --shared-key"));
            }
        };

        let salt = HEXLOWER.encode(&random_bytes()?);
        let shared_key = credentials.shared_key.as_deref().unwrap_or_default();
        let ping = Ping::new(&hello, &credentials.hostname, &salt, shared_key, credentials.login.as_ref());
        self.send(&ping.encode())?;

        let pong = match self.read_response() {
            Ok(Response::Pong(pong)) => pong,
            Ok(_) => return Err(Error::invalid(&self.error_context, "it does not answer the login")),
            Err(_) if self.is_closed => return Ok(Handshake::ClosedAfterPing),
            Err(error) => return Err(error),
        };
        if let Some(reason) = &pong.rejection {
            let error = Error::invalid(&self.error_context, format!("login refused: {reason}"));
            let may_need_user =
                credentials.login.is_none() && hello.offers_login() && !reason.contains("shared");
            return Err(if may_need_user { error.hint("use --user and --password") } else { error });
        }

        if !pong.proves_key(&ping, &hello, shared_key) {
            return Err(Error::invalid(
                &self.error_context,
                "it accepts the login, but does not know the shared key itself",
            ));
        }
        Ok(Handshake::Accepted)
    }

    pub(crate) fn send(&mut self, message: &[u8]) -> cli::Result<()> {
        self.transport
            .write_all(message)
            .and_then(|()| self.transport.flush())
            .map_err(|error| self.map_io_error(&error))
    }

    /// Waits for the next acknowledgement, and returns its chunk ID.
    pub(crate) fn read_ack(&mut self) -> cli::Result<String> {
        match self.read_response()? {
            Response::Ack(chunk_id) => Ok(chunk_id),
            Response::Hello(_) => Err(Error::invalid(&self.error_context, "it requires a key")
                .hint("use --shared-key, and if it has users, --user and --password")),
            Response::Pong(_) => {
                Err(Error::invalid(&self.error_context, "it answers a login that was not sent"))
            }
        }
    }

    fn read_response(&mut self) -> cli::Result<Response> {
        loop {
            if let Some(length) =
                self.framer.message_len(&self.receive_buffer).invalid(&self.error_context)?
            {
                let response = Response::parse(&self.receive_buffer[..length]).invalid(&self.error_context);
                self.receive_buffer.drain(..length);
                return response;
            }

            let mut buffer = [0; 4096];
            let error = match self.transport.read(&mut buffer) {
                Ok(0) => io::ErrorKind::UnexpectedEof.into(),
                Ok(bytes_read) => {
                    self.receive_buffer.extend_from_slice(&buffer[..bytes_read]);
                    continue;
                }
                Err(error) => error,
            };
            self.is_closed = error.kind() == io::ErrorKind::UnexpectedEof;
            return Err(self.map_io_error(&error));
        }
    }

    fn map_io_error(&self, error: &io::Error) -> Error {
        match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                Error::unavailable(&self.error_context, "no answer in time")
            }
            io::ErrorKind::UnexpectedEof => {
                Error::unavailable(&self.error_context, "it closed the connection without an answer")
            }
            _ => classify_error(error, &self.error_context),
        }
    }
}

fn connect_tls(
    mut socket: Socket,
    name: &str,
    config: &Arc<ClientConfig>,
    context: &str,
) -> cli::Result<StreamOwned<ClientConnection, Socket>> {
    let name = ServerName::try_from(name.to_owned()).invalid(context)?;
    let mut session = ClientConnection::new(Arc::clone(config), name).invalid(context)?;
    while session.is_handshaking() {
        session.complete_io(&mut socket).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => {
                Error::unavailable(context, "it closed the connection at the start of TLS")
                    .hint("leave out --tls if it has no TLS")
            }
            _ => classify_error(&error, context),
        })?;
    }

    Ok(StreamOwned::new(session, socket))
}

/// Converts an I/O error. TLS errors, such as an untrusted certificate, are permanent; all others can be
/// retried.
fn classify_error(error: &io::Error, context: &str) -> Error {
    let Some(explanation) = tls::explain(error) else {
        return Error::unavailable(context, cli::normalize_message(&error.to_string()));
    };
    let error = Error::invalid(context, &explanation);

    match (explanation.problem, explanation.hint) {
        (Problem::NotTls, _) => error.hint("leave out --tls, or use another port"),
        (Problem::Incompatible, _) => {
            error.hint("give --cert-file if it requires one, or enable TLS 1.2 with ECDHE on it")
        }
        (_, Some(hint)) => error.hint(hint),
        (_, None) => error,
    }
}
