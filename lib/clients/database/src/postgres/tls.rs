//! Adapts the TLS of `connection` to the PostgreSQL driver.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use connection::tls::{self, Identity, Trust};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ProtocolVersion};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::Result;
use crate::tls::ParameterNames;
use crate::url::{Tls, TlsFiles, TlsMode};

pub(super) const PARAMETER_NAMES: ParameterNames = ParameterNames {
    ca_file: "sslrootcert",
    identity: "sslcert=FILE&sslkey=FILE",
    disable: "sslmode=disable",
    require: "sslmode=require",
    verify_ca: "sslmode=verify-ca",
};

pub(super) const OUTDATED_VERSION: &str = "the server's TLS is older than ssl_min_protocol_version";

/// Creates rustls connectors for `tokio_postgres`.
#[derive(Clone)]
pub(super) struct ConnectorFactory {
    config: Arc<ClientConfig>,
    requires_tls13: bool,
}

impl ConnectorFactory {
    pub(super) fn new(settings: &Tls, files: &TlsFiles) -> Result<Self> {
        let identity =
            files.identity.as_ref().map(|(certificate, key)| Identity::from_files(certificate, key));
        let identity = identity.transpose()?;
        let authorities = files.ca_file.as_deref().map(tls::read_ca_file).transpose()?;
        let trust = match (settings.mode, authorities) {
            (TlsMode::VerifyFull, None) => Trust::System,
            (TlsMode::VerifyFull, Some(pem)) => Trust::CaWithHostName(pem),
            (_, Some(pem)) => Trust::CaWithoutHostName(pem),
            (_, None) => Trust::Insecure,
        };
        let mut config = tls::client_config(&trust, identity.as_ref())?;
        config.enable_sni = settings.sends_sni;
        config.alpn_protocols = if settings.is_direct { vec![b"postgresql".to_vec()] } else { Vec::new() };
        Ok(Self { config: Arc::new(config), requires_tls13: settings.requires_tls13 })
    }

    pub(super) async fn handshake<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        self,
        host: &str,
        stream: S,
    ) -> io::Result<Stream<S>> {
        Connector(self, ServerName::try_from(host.to_owned()).map_err(io::Error::other)?)
            .connect(stream)
            .await
    }
}

pub(super) struct Connector(ConnectorFactory, ServerName<'static>);

pub(super) struct Stream<S>(TlsStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> MakeTlsConnect<S> for ConnectorFactory {
    type Stream = Stream<S>;
    type TlsConnect = Connector;
    type Error = rustls::pki_types::InvalidDnsNameError;

    fn make_tls_connect(&mut self, host: &str) -> std::result::Result<Connector, Self::Error> {
        let server_name = ServerName::try_from(host.to_owned())?;
        Ok(Connector(self.clone(), server_name))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> TlsConnect<S> for Connector {
    type Stream = Stream<S>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Stream<S>>> + Send>>;

    fn connect(self, stream: S) -> Self::Future {
        let Self(factory, server_name) = self;
        Box::pin(async move {
            let stream = TlsConnector::from(factory.config).connect(server_name, stream).await?;
            if factory.requires_tls13
                && stream.get_ref().1.protocol_version() != Some(ProtocolVersion::TLSv1_3)
            {
                return Err(io::Error::other(OUTDATED_VERSION));
            }
            Ok(Stream(stream))
        })
    }
}

impl<S> Stream<S> {
    pub(super) fn end_point_hash(&self) -> Option<Vec<u8>> {
        pki::x509::end_point_hash(self.0.get_ref().1.peer_certificates()?.first()?)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> tokio_postgres::tls::TlsStream for Stream<S> {
    fn channel_binding(&self) -> ChannelBinding {
        self.end_point_hash().map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Stream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Stream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
