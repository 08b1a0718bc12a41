//! Credentials that expire: those of a credential plugin (`exec`) or of an OIDC provider.

use std::sync::OnceLock;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use http_client::Identity;
use process::StopSignal;

use crate::config::Checked;
use crate::kubeconfig::Context;
use crate::oidc::Provider;
use crate::plugin::Plugin;
use crate::{Error, Overrides, Result};

/// The interval at which a waiting request checks for shutdown.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Default)]
pub(crate) struct Credentials {
    /// The value of the `Authorization` header.
    pub(crate) authorization: Option<String>,
    pub(crate) identity: Option<Identity>,
    /// Changes with every new login, so that concurrent requests that are rejected cause only one.
    pub(crate) generation: u64,
}

/// A login that is renewed when it expires or is rejected.
///
/// It runs in a thread of its own, so that a request can end by its deadline while a plugin is still running. The
/// next request then gets that plugin's result.
pub(crate) struct Login {
    method: Method,
    requests: OnceLock<Sender<Request>>,
}

#[derive(Clone)]
enum Method {
    Plugin(Box<Plugin>),
    Oidc(Box<Provider>),
}

struct Request {
    rejected_generation: Option<u64>,
    deadline: Instant,
    reply: Sender<Result<Credentials>>,
}

impl Login {
    /// Returns the login of a user, or `None` if its credentials are static.
    pub(crate) fn new(
        context: &Context,
        overrides: &Overrides,
        has_credentials: bool,
    ) -> Checked<Option<Self>> {
        let method = match (&context.user.auth_provider, &context.user.exec) {
            (Some(provider), _) if provider.name == "oidc" => {
                let proxy = overrides.proxy.as_ref().unwrap_or(&overrides.default_proxy);
                Method::Oidc(Box::new(Provider::new(context, &provider.config, proxy)?))
            }
            (Some(provider), _) => {
                return Err(format!(
                    "auth-provider `{}` is not supported, as in kubectl since 1.26; use its credential plugin (exec)",
                    provider.name
                ));
            }
            (None, Some(exec)) if !has_credentials => {
                Method::Plugin(Box::new(Plugin::new(exec, &context.cluster, overrides.is_interactive)?))
            }
            (None, _) => return Ok(None),
        };
        Ok(Some(Self { method, requests: OnceLock::new() }))
    }

    /// Returns valid credentials, other than those of the generation that the server has rejected.
    pub(crate) fn credentials(
        &self,
        rejected_generation: Option<u64>,
        deadline: Instant,
        stop: Option<&StopSignal>,
    ) -> Result<Credentials> {
        let requests = self.requests.get_or_init(|| {
            let (sender, receiver) = mpsc::channel();
            let method = self.method.clone();
            thread::spawn(move || serve(method, &receiver));
            sender
        });

        let (reply, response) = mpsc::channel();
        // If the thread has ended, the reply's channel is closed too.
        let _ = requests.send(Request { rejected_generation, deadline, reply });

        loop {
            let time_left = deadline.saturating_duration_since(Instant::now());
            match response.recv_timeout(time_left.min(STOP_POLL_INTERVAL)) {
                Ok(credentials) => return credentials,
                Err(RecvTimeoutError::Timeout) if !time_left.is_zero() => {}
                Err(_) => return Err(Error::login("did not finish in time", true)),
            }
            if let Some(stop) = stop.filter(|stop| stop.is_requested()) {
                return Err(http_client::Error::Stopped(stop.reason()).into());
            }
        }
    }
}

/// Serves requests until the [`Login`] is dropped.
fn serve(mut method: Method, requests: &Receiver<Request>) {
    let mut generation = 0;
    let mut session = None;
    for request in requests.iter().filter(|request| request.deadline > Instant::now()) {
        let is_rejected = request.rejected_generation == Some(generation);
        let outcome = match &mut method {
            Method::Plugin(plugin) => plugin.credentials(&mut session, is_rejected, generation > 0),
            Method::Oidc(provider) => provider.credentials(is_rejected, request.deadline),
        };
        let outcome = outcome.map(|(credentials, is_new)| {
            generation += u64::from(is_new);
            Credentials { generation, ..credentials }
        });
        let _ = request.reply.send(outcome);
    }
}
