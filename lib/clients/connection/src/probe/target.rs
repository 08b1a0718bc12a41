//! The probe itself: name resolution, connection, request and response.

use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use crate::tls;
use pki::x509::{Certificate, Chain};
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection};

use crate::probe::head::{BodyFraming, Head, HeadStatus, MAX_HEAD_BYTES, ends_with_last_chunk, parse};
use crate::probe::stream::DeadlineSocket;
use crate::probe::url::Url;
use crate::probe::{Cause, Error, Failure, Phase, Reply, Stream, Trust};

/// The number of body bytes that are read. The rest of a longer body is left unread, which is not a failure.
const MAX_BODY_BYTES: u64 = 1 << 20;

/// A probe target: the resolved addresses, the request and the TLS settings.
#[derive(Clone, Debug)]
pub struct Target {
    addresses: Vec<SocketAddr>,
    request: Vec<u8>,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
}

impl Target {
    /// Parses a URL and resolves its host once, within `deadline`. `server_name` overrides the name that the
    /// certificate must match, which is otherwise the URL's host.
    ///
    /// # Errors
    /// Fails if the URL, the server name or the CA certificates are invalid, or the host cannot be resolved.
    pub fn new(
        url: &str,
        trust: &Trust,
        server_name: Option<&str>,
        deadline: Instant,
    ) -> Result<Self, Error> {
        let url = Url::parse(url)?;
        let resolve_error = |source| Error::Resolve { host: url.address.host.clone(), source };
        let addresses = crate::resolve(&url.address, deadline).map_err(resolve_error)?;
        if addresses.is_empty() {
            return Err(resolve_error(ErrorKind::AddrNotAvailable.into()));
        }

        let expected_name = server_name.unwrap_or(&url.address.host);
        let tls = if url.tls {
            let tls_name = ServerName::try_from(expected_name.to_owned());
            let tls_name = tls_name.map_err(|_| Error::ServerName(expected_name.to_owned()))?;
            Some((Arc::new(tls_config(trust)?), tls_name))
        } else {
            None
        };

        let request = format!(
            "GET {} HTTP/1.1\r\nHost: {}\r\nUser-Agent: bareplane\r\nAccept: */*\r\nConnection: close\r\n\r\n",
            url.path, url.authority
        );
        Ok(Self { addresses, request: request.into_bytes(), tls })
    }

    /// Disables TLS session resumption, so that every handshake is a full one, like that of a new client.
    #[must_use]
    pub fn without_resumption(mut self) -> Self {
        if let Some((config, _)) = &mut self.tls {
            Arc::make_mut(config).resumption = Resumption::disabled();
        }
        self
    }

    /// Returns the addresses in the order in which they are tried.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Probes the target with one GET request and returns by `deadline`.
    pub fn get(&self, deadline: Instant) -> Reply {
        let started_at = Instant::now();
        let mut reply = Reply {
            phase: Phase::Connect,
            status: None,
            elapsed: started_at.elapsed(),
            error: None,
            not_after: None,
        };
        reply.error = self.run_probe(deadline, &mut reply).err();
        reply.elapsed = started_at.elapsed();
        reply
    }

    /// Opens a connection and completes the handshake, for use with several requests.
    pub(crate) fn connect(&self, deadline: Instant) -> Result<Stream, Failure> {
        self.open(deadline, &mut Phase::Connect).map(|(stream, _)| stream)
    }

    /// Returns the server's certificate chain as DER, leaf first; empty for plain HTTP.
    ///
    /// The chain is not verified and no request is sent. This also works with a server that requires a client
    /// certificate, because the server sends its chain first.
    ///
    /// # Errors
    /// Fails with the phase that was reached and the failure.
    pub fn certificate_chain(&self, deadline: Instant) -> Result<Vec<Vec<u8>>, (Phase, Failure)> {
        let Some((_, name)) = &self.tls else { return Ok(Vec::new()) };
        let mut socket = self.connect_tcp(deadline).map_err(|error| (Phase::Connect, error.into()))?;
        let config = tls::client_config(&Trust::Insecure, None);
        let config = config.map_err(|error| (Phase::Tls, Failure::new(Cause::Local, error.to_string())))?;
        let session = ClientConnection::new(Arc::new(config), name.clone());
        let mut session = session.map_err(|error| (Phase::Tls, error.into()))?;
        while session.is_handshaking() {
            match session.complete_io(&mut socket) {
                Err(error) if session.peer_certificates().is_none() => {
                    return Err((Phase::Tls, error.into()));
                }
                Err(_) => break,
                Ok(_) => {}
            }
        }

        Ok(session.peer_certificates().unwrap_or_default().iter().map(|der| der.to_vec()).collect())
    }

    pub(crate) fn request(&self) -> &[u8] {
        &self.request
    }

    fn run_probe(&self, deadline: Instant, reply: &mut Reply) -> Result<(), Failure> {
        let (mut stream, not_after) = self.open(deadline, &mut reply.phase)?;
        reply.not_after = not_after;
        reply.phase = Phase::Http;
        stream.write_all(&self.request)?;
        stream.flush()?;
        let mut buffer = Vec::with_capacity(4096);
        let (head, length) = read_head(&mut stream, &mut buffer)?;
        reply.status = Some(head.status);
        reply.phase = Phase::Body;
        read_body(&mut stream, head.framing, &buffer[length..])
    }

    /// Connects to the first address that accepts a connection.
    fn connect_tcp(&self, deadline: Instant) -> io::Result<DeadlineSocket> {
        let mut socket = Err(ErrorKind::AddrNotAvailable.into());
        for address in &self.addresses {
            socket = DeadlineSocket::connect(address, deadline);
            if socket.is_ok() {
                break;
            }
        }
        socket
    }

    /// Connects and completes the handshake. Also returns the expiry time of the server's certificate, which
    /// is `None` without TLS.
    fn open(&self, deadline: Instant, phase: &mut Phase) -> Result<(Stream, Option<SystemTime>), Failure> {
        let mut socket = self.connect_tcp(deadline)?;
        *phase = Phase::Tls;
        let Some((config, name)) = &self.tls else { return Ok((Stream::plain(socket), None)) };
        let mut session = ClientConnection::new(Arc::clone(config), name.clone())?;
        while session.is_handshaking() {
            session.complete_io(&mut socket)?;
        }
        let not_after = earliest_expiry(session.peer_certificates().unwrap_or_default());
        Ok((Stream::tls(session, socket), not_after))
    }
}

/// Returns the time at which the first certificate of a server's chain expires. An issuer that has already expired
/// does not count: the handshake has succeeded without it.
fn earliest_expiry(chain: &[CertificateDer]) -> Option<SystemTime> {
    let (leaf, issuers) = chain.split_first()?;
    let issuers = issuers.iter().filter_map(|der| Certificate::from_der(der).ok());
    let issuers = issuers.filter(|issuer| issuer.not_after > SystemTime::now()).collect();
    Some(Chain::new(Certificate::from_der(leaf).ok()?, issuers).first_to_expire().not_after)
}

/// Builds the TLS settings. A server whose certificate has expired or has the wrong name is not healthy, even if
/// the CA file has that certificate.
fn tls_config(trust: &Trust) -> crate::Result<ClientConfig> {
    match trust {
        Trust::Ca(pem) => tls::client_config(&Trust::CaWithHostName(pem.clone()), None),
        other => tls::client_config(other, None),
    }
}

/// Sends a request on an open connection and reads the complete response.
pub(crate) fn round_trip(stream: &mut Stream, request: &[u8]) -> Result<(), Failure> {
    stream.write_all(request)?;
    stream.flush()?;
    let mut buffer = Vec::new();
    let (head, length) = read_head(stream, &mut buffer)?;
    read_body(stream, head.framing, &buffer[length..])
}

fn read_head(stream: &mut Stream, buffer: &mut Vec<u8>) -> Result<(Head, usize), Failure> {
    let mut chunk = [0; 4096];
    while buffer.len() < MAX_HEAD_BYTES {
        let bytes_read = stream.read(&mut chunk)?;
        if bytes_read == 0 {
            return Err(Failure::new(Cause::Eof, "closed before it had answered"));
        }
        buffer.extend_from_slice(&chunk[..bytes_read]);
        match parse(buffer) {
            HeadStatus::Complete(head, length) => return Ok((head, length)),
            HeadStatus::Invalid(reason) => return Err(Failure::new(Cause::Garbled, reason)),
            HeadStatus::Partial => {}
        }
    }

    Err(Failure::new(Cause::Garbled, "the head of the answer is longer than 64 KiB"))
}

fn read_body(stream: &mut Stream, framing: BodyFraming, buffered: &[u8]) -> Result<(), Failure> {
    let mut tail = buffered.to_vec();
    let mut total_bytes = buffered.len() as u64;
    let mut chunk = [0; 4096];

    loop {
        let is_complete = match framing {
            BodyFraming::Length(length) => total_bytes >= length,
            BodyFraming::Chunked => ends_with_last_chunk(&tail),
            BodyFraming::Close => false,
        };
        if is_complete || total_bytes >= MAX_BODY_BYTES {
            return Ok(());
        }

        let bytes_read = match stream.read(&mut chunk) {
            // A close without TLS `close_notify` still ends a body that is delimited by the close.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => 0,
            bytes_read => bytes_read?,
        };
        if bytes_read == 0 {
            return if framing == BodyFraming::Close { Ok(()) } else { Err(truncated_body().into()) };
        }

        total_bytes += bytes_read as u64;
        tail.extend_from_slice(&chunk[..bytes_read]);

        // The longest terminator that is searched for has seven bytes.
        tail.drain(..tail.len().saturating_sub(16));
    }
}

fn truncated_body() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "closed in the middle of the body")
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::pki_types::PrivatePkcs8KeyDer;
    use rustls::server::WebPkiClientVerifier;
    use rustls::{RootCertStore, ServerConfig, ServerConnection, SupportedProtocolVersion};
    use std::net::TcpListener;
    use std::thread;
    use std::time::Duration;

    /// Starts a server that requires a client certificate, and returns its address and certificate.
    fn mutual_tls_server(
        version: &'static SupportedProtocolVersion,
    ) -> (SocketAddr, CertificateDer<'static>) {
        let self_signed = rcgen::generate_simple_self_signed(vec!["etcd".into()]).unwrap();
        let server_cert = self_signed.cert.der().clone();
        let mut roots = RootCertStore::empty();
        roots.add(server_cert.clone()).unwrap();

        let provider = Arc::new(crate::tls::crypto_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider))
            .build()
            .unwrap();
        let private_key = PrivatePkcs8KeyDer::from(self_signed.signing_key.serialize_der()).into();
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[version])
            .unwrap()
            .with_client_cert_verifier(verifier)
            .with_single_cert(vec![server_cert.clone()], private_key)
            .unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            let (mut socket, _) = listener.accept().unwrap();
            let mut session = ServerConnection::new(Arc::new(config)).unwrap();
            while session.is_handshaking() && session.complete_io(&mut socket).is_ok() {}
        });
        (address, server_cert)
    }

    fn chain(address: SocketAddr) -> Result<Vec<Vec<u8>>, (Phase, Failure)> {
        let target =
            Target::new(&format!("https://{address}/"), &Trust::Insecure, None, Instant::now()).unwrap();
        target.certificate_chain(Instant::now() + Duration::from_millis(500))
    }

    #[test]
    fn name_resolution_respects_the_deadline() {
        let target_result = Target::new("http://nobody.invalid/", &Trust::Insecure, None, Instant::now());
        let Err(Error::Resolve { source, .. }) = &target_result else { panic!("{target_result:?}") };
        assert_eq!(source.kind(), ErrorKind::TimedOut);
    }

    #[test]
    fn reads_the_chain_of_a_server_that_requires_a_client_certificate() {
        for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
            let (address, server_cert) = mutual_tls_server(version);
            assert_eq!(chain(address).unwrap(), [server_cert.to_vec()], "{version:?}");
        }
    }

    #[test]
    fn distinguishes_timeout_non_tls_and_refusal() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(chain(address).unwrap_err().1.cause, Cause::Timeout);

        let ssh_server = thread::spawn(move || {
            // The connection that timed out above is still first in the backlog.
            for socket in listener.incoming().take(2) {
                let _ = socket.unwrap().write_all(b"SSH-2.0-here\r\n");
            }
        });

        assert_eq!(chain(address).unwrap_err().0, Phase::Tls);
        ssh_server.join().unwrap();
        let (phase, failure) = chain(address).unwrap_err();
        assert_eq!((phase, failure.cause), (Phase::Connect, Cause::Refused));
    }
}
