//! Whoever takes values: a server, or one of several proxies.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use fault::{Fault, FaultKind};
use openssl::ssl::SslConnector;
use process::{InterruptibleSocket, StopSignal};

use crate::{Counts, Error, Result, Tls, frame, tls};

/// Gives values to the first server that takes them, and stays with it.
#[derive(Debug)]
pub struct Sender {
    servers: Vec<(String, u16)>,
    connector: Option<SslConnector>,
    psk: bool,
    compress: bool,
    patience: Duration,
    stop: Arc<StopSignal>,
}

impl Sender {
    /// One that knows these servers, each a host and a port, and waits so long for an answer.
    ///
    /// # Errors
    /// Fails if a certificate or a key cannot be used.
    pub fn new(
        servers: Vec<(String, u16)>,
        tls: Option<&Tls>,
        compress: bool,
        patience: Duration,
        stop: &Arc<StopSignal>,
    ) -> Result<Self> {
        let psk = matches!(tls, Some(Tls::Psk { .. }));
        let connector = tls.map(Tls::connector).transpose()?;
        Ok(Self { servers, connector, psk, compress, patience, stop: Arc::clone(stop) })
    }

    /// Gives them so many values, as [`request`](crate::request) writes them.
    ///
    /// # Errors
    /// That of each server, if none took them.
    pub fn send(&mut self, json: &[u8], values: usize) -> std::result::Result<Counts, Vec<(String, Error)>> {
        let mut failures = Vec::new();
        for number in 0..self.servers.len() {
            let (host, port) = &self.servers[number];
            match self.ask(host, *port, json).and_then(|answer| Counts::of(&answer, values)) {
                Ok(counts) => {
                    self.servers.swap(0, number);
                    return Ok(counts);
                }
                Err(error) => failures.push((format!("{host}:{port}"), error)),
            }
            if self.stop.is_requested() {
                break;
            }
        }
        // The one that may be well next time is told last, and decides.
        failures.sort_by_key(|(_, error)| error.kind() == FaultKind::Unavailable);
        Err(failures)
    }

    fn ask(&self, host: &str, port: u16, json: &[u8]) -> Result<Vec<u8>> {
        let frame = frame::write(json, self.compress)?;
        let mut stream =
            InterruptibleSocket::connect_tcp(host, port, &self.stop)?.with_timeout(self.patience);
        match &self.connector {
            Some(connector) => exchange(&mut tls::begin(connector, self.psk, host, stream)?, &frame),
            None => exchange(&mut stream, &frame),
        }
    }
}

fn exchange(stream: &mut (impl Read + Write), frame: &[u8]) -> Result<Vec<u8>> {
    // A server that says no does so before it has read all.
    let written = stream.write_all(frame).and_then(|()| stream.flush());
    match (frame::read(stream), written) {
        (Err(Error::Network(_)), Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error.into())
        }
        (answer, _) => answer,
    }
}
