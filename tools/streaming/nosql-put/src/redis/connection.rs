//! A connection to Redis: the handshake, requests and replies, and the handling of errors.

use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::sync::Arc;

use cli::{Backoff, Error};
use process::{InterruptibleSocket, StopSignal};

use super::endpoint::{Address, Endpoint};
use super::resp::{self, Reply};

trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

/// A connection to one Redis server.
pub(super) struct Connection {
    /// The context that prefixes error messages: `writing to Redis at ADDRESS`.
    pub(super) context: String,
    /// The delay before a command is retried after a transient error reply.
    pub(super) backoff: Backoff,
    endpoint: Endpoint,
    stream: BufReader<Box<dyn Stream>>,
}

impl Connection {
    /// Connects to the server. [`Self::handshake`] must precede other commands.
    pub(super) fn open(endpoint: Endpoint, stop: &Arc<StopSignal>) -> cli::Result<Self> {
        let context = format!("writing to Redis at {}", endpoint.address);
        let stream = connect(&endpoint.address, stop).map_err(|error| connect_error(&context, &error))?;
        Ok(Self {
            context,
            backoff: Backoff::new(stop),
            endpoint,
            stream: BufReader::with_capacity(64 << 10, stream),
        })
    }

    /// Authenticates, selects the database and loads a Lua script. Returns the script's SHA-1 digest.
    pub(super) fn handshake(&mut self, script: &str) -> cli::Result<String> {
        if let Some(password) = self.endpoint.password.clone() {
            let user = self.endpoint.user.clone();
            let args: Vec<_> = ["AUTH"].into_iter().chain(user.as_deref()).chain([&*password]).collect();
            self.request(&args)?;
        }
        if self.endpoint.database > 0 {
            self.request(&["SELECT", &self.endpoint.database.to_string()])?;
        }
        match self.request(&["SCRIPT", "LOAD", script])? {
            Reply::Text(Some(sha)) => Ok(String::from_utf8_lossy(&sha).into_owned()),
            reply => Err(self.unexpected_reply(&reply)),
        }
    }

    /// Sends one command and returns its reply, retrying after transient errors.
    fn request(&mut self, args: &[&str]) -> cli::Result<Reply> {
        let mut command = Vec::new();
        resp::write_command(args, &mut command);
        loop {
            self.send(&command)?;
            match self.read_reply()? {
                Reply::Error(text) => self.back_off_or_fail(&text)?,
                reply => return Ok(reply),
            }
        }
    }

    /// Waits before a retry if the error reply is transient, and fails otherwise.
    pub(super) fn back_off_or_fail(&mut self, text: &str) -> cli::Result<()> {
        let code = text.split(' ').next().unwrap_or_default();
        match code {
            "LOADING" | "BUSY" | "TRYAGAIN" | "MASTERDOWN" | "CLUSTERDOWN" => {
                self.backoff.wait(&self.context, "throttled", text, None)
            }
            // Waiting does not help: nosql-put never frees memory on the server.
            "OOM" => Err(Error::unavailable(&self.context, format!("throttled: {text}"))),
            "ERR" if text.contains("max number of clients") => {
                Err(Error::unavailable(&self.context, format!("throttled: {text}")))
            }
            "READONLY" | "MISCONF" | "NOREPLICAS" => Err(Error::unavailable(&self.context, text)),
            "NOAUTH" | "WRONGPASS" | "NOPERM" => Err(Error::invalid(&self.context, format!("auth: {text}"))
                .hint("--password file:PATH or env:NAME")),
            "WRONGTYPE" => {
                Err(Error::invalid(&self.context, text).hint("a key of this table is used by something else"))
            }
            _ => Err(Error::invalid(&self.context, text)),
        }
    }

    /// Writes encoded commands without waiting for their replies.
    pub(super) fn send(&mut self, commands: &[u8]) -> cli::Result<()> {
        self.stream.get_mut().write_all(commands).map_err(|error| self.io_error(&error))
    }

    pub(super) fn read_reply(&mut self) -> cli::Result<Reply> {
        resp::read_reply(&mut self.stream).map_err(|error| self.io_error(&error))
    }

    fn io_error(&self, error: &io::Error) -> Error {
        if let Err(stopped) = self.backoff.check_stop(&self.context) {
            return stopped;
        }
        let reason = match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => "stalled: no answer in time".to_owned(),
            ErrorKind::UnexpectedEof => "network: the server closed the connection".to_owned(),
            ErrorKind::InvalidData => return Error::invalid(&self.context, error),
            _ => format!("network: {error}"),
        };
        Error::unavailable(&self.context, reason)
    }

    pub(super) fn unexpected_reply(&self, reply: &Reply) -> Error {
        Error::invalid(&self.context, format!("unexpected answer: {reply:?}"))
    }
}

fn connect_error(context: &str, error: &io::Error) -> Error {
    let reason = match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        _ => error.to_string(),
    };
    Error::unavailable(context, format!("network: {reason}"))
}

fn connect(address: &Address, stop: &Arc<StopSignal>) -> io::Result<Box<dyn Stream>> {
    Ok(match address {
        Address::Unix(path) => Box::new(InterruptibleSocket::connect_unix(path.as_ref(), stop)?),
        Address::Tcp(host, port) => Box::new(InterruptibleSocket::connect_tcp(host, *port, stop)?),
    })
}
