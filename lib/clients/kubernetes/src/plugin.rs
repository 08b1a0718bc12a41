//! Gets a token or a client certificate from a credential plugin, which kube-rs runs.

use std::future::ready;
use std::io::ErrorKind;
use std::time::{Duration, SystemTime};

use http::header::AUTHORIZATION;
use http_client::Identity;
use kube_client::client::middleware::AuthLayer;
use kube_client::client::{AuthError, ConfigExt};
use kube_client::config::{Cluster, ExecConfig, ExecInteractiveMode};
use tokio::runtime::Runtime;
use tower::util::BoxService;
use tower::{BoxError, Layer, Service, ServiceExt, service_fn};

use crate::config::Checked;
use crate::login::Credentials;
use crate::{Error, Result};

/// A certificate is replaced this long before it expires.
const RENEWAL_MARGIN: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) struct Plugin {
    exec: ExecConfig,
}

/// The result of running the plugin.
pub(crate) enum Session {
    /// A service that returns the `Authorization` header. It runs the plugin again before the token expires.
    Token(Runtime, BoxService<http::Request<String>, Option<String>, BoxError>),
    Certificate {
        identity: Identity,
        expires_at: Option<SystemTime>,
    },
}

impl Session {
    /// Whether it holds a certificate that expires before `time`. A token's service renews the token by itself.
    fn expires_before(&self, time: SystemTime) -> bool {
        matches!(self, Self::Certificate { expires_at: Some(expires_at), .. } if *expires_at < time)
    }
}

impl Plugin {
    pub(crate) fn new(exec: &ExecConfig, cluster: &Cluster, is_interactive: bool) -> Checked<Self> {
        let mut exec = exec.clone();
        if exec.command.as_deref().is_none_or(str::is_empty) {
            return Err("exec: command: missing".into());
        }

        if !is_interactive {
            if exec.interactive_mode == Some(ExecInteractiveMode::Always) {
                return Err(
                    "exec: the plugin needs a terminal on standard input (interactiveMode: Always)".into()
                );
            }
            // Otherwise the plugin inherits standard input, and could consume the command's records.
            exec.interactive_mode = Some(ExecInteractiveMode::Never);
        }

        if exec.provide_cluster_info {
            exec.cluster =
                Some(cluster.try_into().map_err(|error| format!("exec: provideClusterInfo: {error}"))?);
        }
        Ok(Self { exec })
    }

    /// Returns the credentials, and whether they come from a new session. A plugin that fails at a renewal has
    /// worked before, so that failure is transient.
    pub(crate) fn credentials(
        &self,
        session: &mut Option<Session>,
        is_rejected: bool,
        is_renewal: bool,
    ) -> Result<(Credentials, bool)> {
        let renew_before = SystemTime::now() + RENEWAL_MARGIN;
        let previous = session.take().filter(|session| !is_rejected && !session.expires_before(renew_before));
        let is_new = previous.is_none();
        let to_error = |error: BoxError| Error::login(self.describe(&error), is_renewal);
        let mut current = match previous {
            Some(previous) => previous,
            None => self.run().map_err(to_error)?,
        };
        let credentials = match &mut current {
            Session::Token(runtime, service) => {
                let authorization =
                    runtime.block_on(async { service.ready().await?.call(http::Request::default()).await });
                Credentials { authorization: authorization.map_err(to_error)?, ..Credentials::default() }
            }
            Session::Certificate { identity, .. } => {
                Credentials { identity: Some(identity.clone()), ..Credentials::default() }
            }
        };
        *session = Some(current);
        Ok((credentials, is_new))
    }

    fn run(&self) -> std::result::Result<Session, BoxError> {
        let mut config = kube_client::Config::new(http::Uri::default());
        config.auth_info.exec = Some(self.exec.clone());
        if let Some(layer) = config.auth_layer()? {
            return Ok(Session::Token(
                tokio::runtime::Builder::new_current_thread().build()?,
                header_service(&layer),
            ));
        }

        // kube-rs hands out a certificate only inside a TLS configuration, for which it runs the plugin again.
        config.root_cert = Some(Vec::new());
        let key = config.rustls_client_config()?.client_auth_cert_resolver.resolve(&[], &[]);
        let key = key.ok_or("it printed neither a token nor a certificate")?;
        let expires_at =
            key.cert.first().and_then(|leaf| Some(pki::x509::Certificate::from_der(leaf).ok()?.not_after));
        Ok(Session::Certificate { identity: key.into(), expires_at })
    }

    /// Describes a failure without the plugin's standard output, which may hold a token.
    fn describe(&self, error: &BoxError) -> String {
        let cause = match error.downcast_ref() {
            Some(kube_client::Error::Auth(cause)) => Some(cause),
            _ => error.downcast_ref(),
        };
        let reason = match cause {
            Some(AuthError::AuthExecStart(error)) if error.kind() == ErrorKind::NotFound => {
                let hint = self.exec.install_hint.as_deref().unwrap_or("install it, or correct PATH");
                format!("not found; {hint}")
            }
            Some(AuthError::AuthExecStart(error)) => error.kind().to_string(),
            Some(AuthError::AuthExecRun { out, .. }) => {
                format!("{} {}", out.status, String::from_utf8_lossy(&out.stderr))
            }
            Some(AuthError::AuthExecParse(_) | AuthError::ExecPluginFailed) => {
                "it printed no ExecCredential".to_owned()
            }
            _ => error.to_string(),
        };
        let reason: String =
            reason.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(500).collect();
        format!("credential plugin {}: {reason}", self.exec.command.as_deref().unwrap_or_default())
    }
}

/// Wraps the layer around a service that only returns the header which the layer has added.
fn header_service(layer: &AuthLayer) -> BoxService<http::Request<String>, Option<String>, BoxError> {
    let read_header = service_fn(|request: http::Request<String>| {
        let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        ready(Ok::<_, BoxError>(http::Response::new(header.map(str::to_owned))))
    });
    BoxService::new(layer.layer(read_header).map_response(http::Response::into_body))
}
