//! TLS 1.2 with RSA key exchange or CBC ciphers, which rustls does not implement.
//!
//! The HTTP client talks to a private Unix socket, and OpenSSL carries each connection to the BMC. The certificate is
//! checked by the same verifier as in all other connections, before any data is sent.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use connection::Address;
use connection::tls::{Explanation, Trust, server_verifier};
use fault::FailureReason;
use openssl::error::ErrorStack;
use openssl::ssl::{Ssl, SslContext, SslMethod, SslOptions, SslVersion};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::net::{TcpStream, UnixListener};
use tokio::sync::oneshot;
use tokio_openssl::SslStream;

/// Level 1 allows the 1024-bit keys and groups of such BMCs.
const CIPHERS: &str = "HIGH:!aNULL:!PSK:!SRP:@SECLEVEL=1";
/// `SSL_OP_LEGACY_SERVER_CONNECT`: accepts a server without secure renegotiation, which is never used.
const LEGACY_SERVER_CONNECT: SslOptions = SslOptions::from_bits_retain(0x4);

/// Forwards connections to one BMC until it is dropped.
pub(crate) struct Relay {
    directory: tempfile::TempDir,
    _stop: oneshot::Sender<()>,
}

struct Connector {
    server: Address,
    context: SslContext,
    verifier: Arc<dyn ServerCertVerifier>,
    deadline: Instant,
}

impl Relay {
    /// Makes the first connection at once, so that its failure can be reported with the cause.
    pub(crate) fn start(server: Address, trust: &Trust, deadline: Instant) -> Result<Self, FailureReason> {
        let verifier = server_verifier(trust, None).map_err(local_failure)?;
        let connector =
            Connector { server, context: ssl_context().map_err(local_failure)?, verifier, deadline };
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(local_failure)?;
        let mut spare_connection = Some(runtime.block_on(connector.connect())?);
        let directory = tempfile::Builder::new().permissions(PermissionsExt::from_mode(0o700)).tempdir();
        let (stop, stopped) = oneshot::channel();
        let relay = Self { directory: directory.map_err(local_failure)?, _stop: stop };
        let listener =
            runtime.block_on(async { UnixListener::bind(relay.socket()) }).map_err(local_failure)?;
        runtime.spawn(async move {
            let connector = Arc::new(Connector { deadline: deadline + redfish::LOGOUT_TIMEOUT, ..connector });
            while let Ok((mut client, _)) = listener.accept().await {
                let spare_connection = spare_connection.take();
                let connector = Arc::clone(&connector);
                tokio::spawn(async move {
                    let connection = match spare_connection {
                        Some(connection) => Ok(connection),
                        None => connector.connect().await,
                    };
                    match connection {
                        Ok(mut server) => _ = tokio::io::copy_bidirectional(&mut client, &mut server).await,
                        Err(error) => cli::verbose(format!("asking {}: {}", connector.server, error.message)),
                    }
                });
            }
        });

        // This thread drives the tasks above. It ends when the relay is dropped, which closes the channel.
        std::thread::Builder::new().spawn(move || runtime.block_on(stopped)).map_err(local_failure)?;
        Ok(relay)
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }
}

impl Connector {
    async fn connect(&self) -> Result<SslStream<TcpStream>, FailureReason> {
        let timeout = |_| FailureReason::unavailable("timeout", "no connection in time");
        tokio::time::timeout_at(self.deadline.into(), self.handshake()).await.map_err(timeout)?
    }

    async fn handshake(&self) -> Result<SslStream<TcpStream>, FailureReason> {
        let addresses = connection::resolve(&self.server, self.deadline)
            .map_err(|error| FailureReason::unavailable("resolve", error.to_string()))?;
        let socket = TcpStream::connect(addresses.as_slice()).await.map_err(|error| {
            FailureReason::unavailable(http_client::io_error_code(&error), error.to_string())
        })?;
        socket.set_nodelay(true).map_err(local_failure)?;

        let name = ServerName::try_from(self.server.host.clone()).map_err(local_failure)?;
        let mut ssl = Ssl::new(&self.context).map_err(local_failure)?;
        if matches!(name, ServerName::DnsName(_)) {
            ssl.set_hostname(&self.server.host).map_err(local_failure)?;
        }

        let mut stream = SslStream::new(ssl, socket).map_err(local_failure)?;
        Pin::new(&mut stream).connect().await.map_err(|error| {
            match error.ssl_error().and_then(|stack| stack.errors().first()?.reason()) {
                Some(reason) => FailureReason::invalid("tls", format!("TLS failed: {reason}")),
                None => {
                    FailureReason::unavailable("reset", "it closed the connection during the TLS handshake")
                }
            }
        })?;

        let chain = stream.ssl().peer_cert_chain().into_iter().flatten();
        let chain: Result<Vec<_>, _> = chain.map(|cert| cert.to_der().map(CertificateDer::from)).collect();
        let chain = chain.map_err(local_failure)?;
        let (leaf, intermediates) = chain
            .split_first()
            .ok_or_else(|| FailureReason::invalid("certificate", "it sent no certificate"))?;
        self.verifier.verify_server_cert(leaf, intermediates, &name, &[], UnixTime::now()).map_err(
            |error| {
                let explanation = Explanation::from(&error);
                let failure = FailureReason::invalid(explanation.code(), explanation.message);
                FailureReason { hint: explanation.hint, ..failure }
            },
        )?;
        Ok(stream)
    }
}

fn ssl_context() -> Result<SslContext, ErrorStack> {
    let mut context = SslContext::builder(SslMethod::tls_client())?;
    context.set_cipher_list(CIPHERS)?;
    context.set_min_proto_version(Some(SslVersion::TLS1_2))?;
    context.set_options(LEGACY_SERVER_CONNECT | SslOptions::NO_RENEGOTIATION | SslOptions::NO_COMPRESSION);
    Ok(context.build())
}

#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
fn local_failure(error: impl ToString) -> FailureReason {
    FailureReason::unavailable("local", error.to_string())
}
