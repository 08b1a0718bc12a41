//! A conversation with a receiver.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use cli::{Context, Error, HostPort, read_secret};
use data_encoding::HEXLOWER;
use fluent::{Framer, Login, Ping, Response};
use http_client::{Identity, Trust};
use process::{InterruptibleSocket, StopSignal};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::Who;

/// Answers are short.
const ANSWER_BYTES: usize = 64 << 10;
/// How long a receiver may take to say hello.
const HELLO: Duration = Duration::from_secs(10);
/// When the end is asked for, what was sent may still be acknowledged for so long.
const GRACE: Duration = Duration::from_secs(5);

/// Who we are to all receivers.
pub(crate) struct Papers {
    name: String,
    key: Option<String>,
    login: Option<Login>,
    tls: Option<Arc<ClientConfig>>,
}

impl Papers {
    pub(crate) fn new(who: &Who) -> cli::Result<Self> {
        let name = cli::host_name(who.host.as_deref())?;
        let login = who.user.clone().zip(who.password.as_ref());
        let login = login.map(|(user, place)| Ok(Login { user, password: read_secret(place)? }));
        Ok(Self {
            name,
            key: who.shared_key.as_ref().map(read_secret).transpose()?,
            login: login.transpose()?,
            tls: who.tls.then(|| tls(who)).transpose()?,
        })
    }
}

fn tls(who: &Who) -> cli::Result<Arc<ClientConfig>> {
    let trust = match &who.ca_file {
        Some(path) => Trust::ca_file(path).context("reading the certificates of --ca-file")?,
        None => Trust::System,
    };
    let doing = "reading the client certificate";
    let identity = match (&who.cert_file, &who.key_file) {
        (Some(certificate), Some(key)) => Some(Identity::from_files(certificate, key).context(doing)?),
        _ => None,
    };
    http_client::tls_config(&trust, identity.as_ref()).map(Arc::new).context("reading certificates")
}

/// What nobody has heard before.
pub(crate) fn random() -> cli::Result<[u8; 16]> {
    let mut numbers = [0; 16];
    let filled = SystemRandom::new().fill(&mut numbers);
    filled.map(|()| numbers).map_err(|_| Error::unavailable("asking for random numbers", "none found"))
}

trait Line: Read + Write {}
impl<T: Read + Write> Line for T {}

/// A receiver that lets us in.
pub(crate) struct Host {
    line: Box<dyn Line>,
    doing: String,
    heard: Vec<u8>,
    extent: Framer,
}

impl Host {
    /// Goes there, and says who we are if we are asked.
    pub(crate) fn open(
        place: &HostPort,
        papers: &Papers,
        attempt: Duration,
        stop: &Arc<StopSignal>,
    ) -> cli::Result<Self> {
        let doing = format!("asking {place}");
        let reach = |patience| {
            let socket =
                InterruptibleSocket::connect_tcp(&place.host, place.port, stop).unavailable(&doing)?;
            Ok(socket.with_timeout(patience).with_stop_grace(GRACE))
        };
        // Who has a key to show waits for the question first, and not as long as for an acknowledgement.
        let asks = papers.key.is_some() || papers.login.is_some();
        let socket = reach(if asks { attempt.min(HELLO) } else { attempt })?;
        let line: Box<dyn Line> = match &papers.tls {
            Some(config) => Box::new(secured(socket, &place.host, config, &doing)?),
            None => Box::new(socket),
        };
        let mut host = Self { line, doing, heard: Vec::new(), extent: Framer::new(ANSWER_BYTES) };
        if asks {
            host.enter(papers)?;
        }
        Ok(host)
    }

    /// Proves that we know the key, and wants the same proof.
    fn enter(&mut self, papers: &Papers) -> cli::Result<()> {
        let hello = match self.answer() {
            Ok(Response::Hello(hello)) => hello,
            Ok(_) => return Err(Error::invalid(&self.doing, "it does not start with HELO")),
            Err(error) => {
                return Err(error.hint("a server without a shared key sends no HELO: leave out --shared-key"));
            }
        };
        if hello.requires_login() && papers.login.is_none() {
            return Err(Error::invalid(&self.doing, "it requires a user and a password")
                .hint("use --user and --password"));
        }
        let salt = HEXLOWER.encode(&random()?);
        let key = papers.key.as_deref().unwrap_or_default();
        let ping = Ping::new(&hello, &papers.name, &salt, key, papers.login.as_ref());
        self.say(&ping.encode())?;
        let Response::Pong(judged) = self.answer()? else {
            return Err(Error::invalid(&self.doing, "it does not answer the login"));
        };
        if let Some(why) = &judged.rejection {
            return Err(Error::invalid(&self.doing, format!("login refused: {why}")));
        }
        if !judged.proves_key(&ping, &hello, key) {
            return Err(Error::invalid(
                &self.doing,
                "it accepts the login, but does not know the shared key itself",
            ));
        }
        Ok(())
    }

    pub(crate) fn say(&mut self, message: &[u8]) -> cli::Result<()> {
        self.line.write_all(message).and_then(|()| self.line.flush()).map_err(|error| self.broken(&error))
    }

    /// The name of what it acknowledges next.
    pub(crate) fn acknowledged(&mut self) -> cli::Result<String> {
        match self.answer()? {
            Response::Ack(chunk) => Ok(chunk),
            Response::Hello(hello) => {
                let (what, hint) = match hello {
                    hello if hello.requires_login() => {
                        ("a user and a password", "--user, --password and --shared-key")
                    }
                    _ => ("a key", "--shared-key"),
                };
                let hint = format!("use {hint}");
                Err(Error::invalid(&self.doing, format!("it requires {what}")).hint(hint))
            }
            Response::Pong(_) => Err(Error::invalid(&self.doing, "it answers a login that was not sent")),
        }
    }

    fn answer(&mut self) -> cli::Result<Response> {
        loop {
            if let Some(length) = self.extent.message_len(&self.heard).invalid(&self.doing)? {
                let answer = Response::parse(&self.heard[..length]).invalid(&self.doing);
                self.heard.drain(..length);
                return answer;
            }
            let mut room = [0; 4096];
            match self.line.read(&mut room) {
                Ok(0) => {
                    return Err(Error::unavailable(
                        &self.doing,
                        "it closed the connection without an answer",
                    ));
                }
                Ok(read) => self.heard.extend_from_slice(&room[..read]),
                Err(error) => return Err(self.broken(&error)),
            }
        }
    }

    fn broken(&self, error: &io::Error) -> Error {
        match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                Error::unavailable(&self.doing, "no answer in time")
            }
            io::ErrorKind::UnexpectedEof => {
                Error::unavailable(&self.doing, "it closed the connection without an answer")
            }
            _ => of_tls(error, &self.doing),
        }
    }
}

fn secured(
    mut socket: InterruptibleSocket<TcpStream>,
    name: &str,
    config: &Arc<ClientConfig>,
    doing: &str,
) -> cli::Result<StreamOwned<ClientConnection, InterruptibleSocket<TcpStream>>> {
    let name = ServerName::try_from(name.to_owned()).invalid(doing)?;
    let mut session = ClientConnection::new(Arc::clone(config), name).invalid(doing)?;
    while session.is_handshaking() {
        session.complete_io(&mut socket).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => {
                Error::unavailable(doing, "it closed the connection at the start of TLS")
                    .hint("leave out --tls if it has no TLS")
            }
            _ => of_tls(&error, doing),
        })?;
    }
    Ok(StreamOwned::new(session, socket))
}

/// A certificate that is not believed is not better next time.
fn of_tls(error: &io::Error, doing: &str) -> Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(why) => Error::invalid(doing, why),
        None => Error::unavailable(doing, cli::normalize_message(&error.to_string())),
    }
}
