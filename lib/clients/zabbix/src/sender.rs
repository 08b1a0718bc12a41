//! Sends item values to a Zabbix server or proxy, with failover between several.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use fault::{Fault, FaultKind};
use openssl::ssl::SslConnector;
use process::{InterruptibleSocket, StopSignal};
use values::Address;

use crate::{Error, Reply, Result, Tls, frame, tls};

/// Sends values to the first server that accepts the request, and tries that server first from then on.
#[derive(Debug)]
pub struct Sender {
    servers: Vec<(String, u16)>,
    tls: Option<(SslConnector, Tls)>,
    compress: bool,
    timeout: Duration,
    stop: Arc<StopSignal>,
}

impl Sender {
    /// Creates a sender for these hosts and ports, which waits up to `timeout` for a response.
    ///
    /// # Errors
    /// Fails if a certificate or a key cannot be used.
    pub fn new(
        servers: Vec<(String, u16)>,
        tls: Option<&Tls>,
        compress: bool,
        timeout: Duration,
        stop: &Arc<StopSignal>,
    ) -> Result<Self> {
        let tls = tls.map(|tls| tls.connector().map(|connector| (connector, tls.clone()))).transpose()?;
        Ok(Self { servers, tls, compress, timeout, stop: Arc::clone(stop) })
    }

    /// Sends `value_count` values, encoded by [`encode_request`](crate::encode_request), to `proxy` or else
    /// to the configured servers.
    ///
    /// # Errors
    /// Returns each server's address and error if none accepted the request.
    pub fn send(
        &mut self,
        proxy: Option<&Address>,
        json: &[u8],
        value_count: usize,
    ) -> std::result::Result<Reply, Vec<(String, Error)>> {
        if let Some(proxy) = proxy {
            let response = self.send_to(&proxy.host, proxy.port, json);
            let reply = response.and_then(|response| Reply::parse(&response, value_count));
            return reply.map_err(|error| vec![(proxy.to_string(), error)]);
        }

        let mut failures = Vec::new();
        for index in 0..self.servers.len() {
            let (host, port) = &self.servers[index];
            match self.send_to(host, *port, json).and_then(|response| Reply::parse(&response, value_count)) {
                Ok(reply) => {
                    self.servers.swap(0, index);
                    return Ok(reply);
                }
                Err(error) => failures.push((format!("{host}:{port}"), error)),
            }
            if self.stop.is_requested() {
                break;
            }
        }

        // Put retryable errors last, because the last error decides whether the caller retries.
        failures.sort_by_key(|(_, error)| error.kind() == FaultKind::Unavailable);
        Err(failures)
    }

    fn send_to(&self, host: &str, port: u16, json: &[u8]) -> Result<Vec<u8>> {
        let frame = frame::encode_frame(json, self.compress)?;
        let mut stream = InterruptibleSocket::connect_tcp(host, port, &self.stop)?.with_timeout(self.timeout);
        match &self.tls {
            Some((connector, settings)) => {
                exchange(&mut tls::handshake(connector, settings, host, stream)?, &frame)
            }
            None => exchange(&mut stream, &frame),
        }
    }
}

fn exchange(stream: &mut (impl Read + Write), frame: &[u8]) -> Result<Vec<u8>> {
    // A server may reject the request before reading all of it, so read its response even if the write
    // failed.
    let write_result = stream.write_all(frame).and_then(|()| stream.flush());
    match (frame::read_frame(stream), write_result) {
        (Err(Error::Network(_)), Err(error)) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error.into())
        }
        (response, _) => response,
    }
}
