//! The blocking gRPC client for one member.

use std::fmt;
use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use connection::tls::{self, Trust};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::OnceCell;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint, Identity};
use tonic_prost::ProstCodec;

use crate::proto::{self, Empty};
use crate::{Alarm, Error, Members, Result, Snapshot, Status};

/// The HTTP/2 flow control window, large enough that a snapshot stream does not wait for acknowledgements.
const WINDOW_BYTES: u32 = 8 << 20;

/// The trusted CA and the client certificate, in PEM format.
#[derive(Clone, Default)]
pub struct Tls {
    ca: Option<Trust>,
    identity: Option<Identity>,
}

impl Tls {
    /// Reads the CA certificate and the client certificate with its key, such as `pki/etcd/ca.crt` and a
    /// client certificate of a kubeadm node.
    ///
    /// # Errors
    /// Fails if a file cannot be read, or lacks its certificate or key.
    pub fn from_files(ca: Option<&Path>, certificate: Option<(&Path, &Path)>) -> connection::Result<Self> {
        let identity = certificate.map(|(certificate, key)| tls::Identity::from_files(certificate, key));
        let identity =
            identity.transpose()?.map(tls::Identity::into_pem).map(|pem| Identity::from_pem(&pem, &pem));
        Ok(Self { ca: ca.map(tls::read_ca_file).transpose()?.map(Trust::CaWithHostName), identity })
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls")
            .field("ca", &self.ca.is_some())
            .field("identity", &self.identity.is_some())
            .finish()
    }
}

/// A client for one etcd member. It can be shared between threads, but must not be used inside an async
/// runtime.
#[derive(Debug)]
pub struct Client {
    url: String,
    endpoint: Endpoint,
    channel: OnceCell<Channel>,
    runtime: Arc<Runtime>,
}

impl Client {
    /// Creates a client for a URL such as `https://10.0.0.21:2379`, without connecting.
    ///
    /// # Errors
    /// Fails if the URL or the certificates are invalid.
    pub fn new(url: &str, tls: &Tls) -> Result<Self> {
        let invalid_url_error = |problem: &str| Error::Invalid(format!("`{url}` {problem}"));
        let endpoint =
            Endpoint::from_shared(url.to_owned()).map_err(|_| invalid_url_error("is not a URL"))?;
        let host = endpoint.uri().host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        if host.is_empty() || endpoint.uri().path() != "/" {
            return Err(invalid_url_error("is not the URL of a member, such as https://10.0.0.21:2379"));
        }

        let mut endpoint = endpoint
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(2 * WINDOW_BYTES)
            .tcp_nodelay(true);
        match endpoint.uri().scheme_str() {
            Some("http") => {}
            Some("https") => {
                let ca = tls
                    .ca
                    .as_ref()
                    .ok_or_else(|| invalid_url_error("uses TLS: its CA certificate is missing"))?;
                let verifier =
                    tls::server_verifier(ca, None).map_err(|error| Error::Invalid(error.to_string()))?;
                let mut tls_config = ClientTlsConfig::new().domain_name(host);
                if let Some(identity) = &tls.identity {
                    tls_config = tls_config.identity(identity.clone());
                }

                endpoint = endpoint.tls_config_with_verifier(tls_config, verifier).map_err(|error| {
                    Error::Invalid(match Error::from_transport(&error) {
                        Error::Tls(text) | Error::Transport(text) | Error::Invalid(text) => {
                            format!("using the certificates: {text}")
                        }
                        other => other.to_string(),
                    })
                })?;
            }
            _ => return Err(invalid_url_error("is neither http nor https")),
        }

        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = Arc::new(runtime.map_err(|error| Error::Transport(error.to_string()))?);
        Ok(Self { url: url.to_owned(), endpoint, channel: OnceCell::new(), runtime })
    }

    /// Returns the URL that the client was created with.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the member's status. Needs no quorum.
    ///
    /// # Errors
    /// Fails if the member does not respond by the deadline.
    pub fn status(&self, deadline: Instant) -> Result<Status> {
        let response: proto::StatusResponse = self.call_unary("Maintenance/Status", Empty {}, deadline)?;
        Ok(response.into())
    }

    /// Returns this member's view of the membership. Needs no quorum.
    ///
    /// # Errors
    /// Fails if the member does not respond by the deadline.
    pub fn members(&self, deadline: Instant) -> Result<Members> {
        // With all fields at their defaults, etcd 3.5 and newer also return the local view only.
        let response: proto::MembersResponse = self.call_unary("Cluster/MemberList", Empty {}, deadline)?;
        Ok(response.into())
    }

    /// Returns the active alarms. Since etcd 3.5, reading them needs no quorum.
    ///
    /// # Errors
    /// Fails if the member does not respond by the deadline.
    pub fn alarms(&self, deadline: Instant) -> Result<Vec<Alarm>> {
        let response: proto::AlarmResponse = self.call_unary("Maintenance/Alarm", Empty {}, deadline)?;
        Ok(response.alarms.into_iter().map(Alarm::from).collect())
    }

    /// Checks that the member reaches a quorum, with a linearizable read. A permission error also counts as
    /// success.
    ///
    /// # Errors
    /// Fails if no quorum responds by the deadline.
    pub fn check_quorum(&self, deadline: Instant) -> Result<()> {
        let request = proto::RangeRequest { key: Bytes::from_static(b"health"), count_only: true };
        match self.call_unary::<_, Empty>("KV/Range", request, deadline) {
            Ok(_) | Err(Error::Denied { code: crate::Code::Permission, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Removes a member permanently and returns the remaining members.
    ///
    /// # Errors
    /// Fails if the member does not exist, or if the cluster rejects the request or does not respond by the
    /// deadline.
    pub fn member_remove(&self, id: u64, deadline: Instant) -> Result<Members> {
        let response: proto::MembersResponse =
            self.call_unary("Cluster/MemberRemove", proto::MemberRequest { id }, deadline)?;
        Ok(response.into())
    }

    /// Transfers the leadership from this member to the voter `id`, and waits until that one leads. The leader
    /// drops the proposals that reach it during the transfer.
    ///
    /// # Errors
    /// Fails if this member is not the leader, `id` is not a voter, or the transfer is not complete by the
    /// deadline.
    pub fn move_leader(&self, id: u64, deadline: Instant) -> Result<()> {
        self.call_unary::<_, Empty>("Maintenance/MoveLeader", proto::MemberRequest { id }, deadline).map(drop)
    }

    /// Starts streaming a snapshot of the database.
    ///
    /// # Errors
    /// Fails if the stream does not start by the deadline.
    pub fn snapshot(&self, deadline: Instant) -> Result<Snapshot> {
        let stream = self.with_deadline(deadline, async {
            let mut grpc = self.grpc().await?;
            let codec = ProstCodec::<Empty, proto::SnapshotResponse>::default();
            let path = PathAndQuery::from_static("/etcdserverpb.Maintenance/Snapshot");
            let response = grpc.server_streaming(tonic::Request::new(Empty {}), path, codec).await;
            response.map_err(|status| Error::from_status(&status))
        })?;
        Ok(Snapshot::new(stream.into_inner(), Arc::clone(&self.runtime)))
    }

    fn call_unary<Q, A>(&self, method: &str, request: Q, deadline: Instant) -> Result<A>
    where
        Q: prost::Message + Send + Sync + 'static,
        A: prost::Message + Default + Send + Sync + 'static,
    {
        self.with_deadline(deadline, async {
            let mut grpc = self.grpc().await?;
            let path = PathAndQuery::try_from(format!("/etcdserverpb.{method}"))
                .map_err(|error| Error::Invalid(error.to_string()))?;
            let codec = ProstCodec::<Q, A>::default();
            let response = grpc.unary(tonic::Request::new(request), path, codec).await;
            response.map(tonic::Response::into_inner).map_err(|status| Error::from_status(&status))
        })
    }

    /// Connects on the first call, so that a connection error is reported with its cause. After that, the
    /// channel reconnects automatically.
    async fn grpc(&self) -> Result<Grpc<Channel>> {
        let connect =
            || async { self.endpoint.connect().await.map_err(|error| Error::from_transport(&error)) };
        let mut grpc = Grpc::new(self.channel.get_or_try_init(connect).await?.clone());
        grpc.ready().await.map_err(|error| Error::from_transport(&error))?;
        Ok(grpc)
    }

    fn with_deadline<T>(&self, deadline: Instant, call: impl Future<Output = Result<T>>) -> Result<T> {
        self.runtime.block_on(async {
            tokio::time::timeout_at(deadline.into(), call).await.unwrap_or(Err(Error::Timeout))
        })
    }
}
