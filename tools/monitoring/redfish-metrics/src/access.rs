//! The connection settings of each machine: the options, overridden by its own login and certificates.

use std::sync::Arc;

use cli::{Context, Error, Result, RunContext, read_secret};
use connection::Address;
use fault::FailureReason;
use http_client::{Client, Identity, Options, Proxy, Token, Trust};
use http_options::ConnectionArgs;
use metric_options::{ScrapeTarget, TargetLogin, TargetTrust, login_failure};
use redfish::{Auth, ConnectOptions};

use crate::legacy_tls::Relay;

#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum AuthMethod {
    /// Session login, or basic authentication if the machine has no session left
    Auto,
    /// Session login
    Session,
    /// Basic authentication with each request
    Basic,
}

/// The settings of one collection cycle for machines that have none of their own.
pub(crate) struct Access {
    http: Options,
    shared: ConnectOptions,
    legacy_ciphers: bool,
}

/// The URL and the connection settings of one BMC. With legacy ciphers, it also keeps the relay running.
pub(crate) struct Route {
    pub(crate) url: String,
    pub(crate) options: ConnectOptions,
    _relay: Option<Relay>,
}

impl Access {
    /// Reads the secrets and certificates that the options name.
    pub(crate) fn new(
        server: &ConnectionArgs,
        auth: AuthMethod,
        legacy_ciphers: bool,
        cycle: &RunContext,
    ) -> Result<Self> {
        let mut http = server.client_options()?;
        // The Redfish client sends the password itself, mostly to create a session.
        let credentials = match http.token.take() {
            Some(Token::Login { user, password }) => Some((user, password)),
            token => {
                http.token = token;
                None
            }
        };

        let shared = ConnectOptions {
            client: Client::new(&http).context("preparing to ask")?,
            credentials,
            auth: match auth {
                AuthMethod::Auto => Auth::Auto,
                AuthMethod::Session => Auth::Session,
                AuthMethod::Basic => Auth::Basic,
            },
            request_timeout: server.request_timeout.into(),
            max_attempts: server.tries,
            deadline: cycle.deadline,
            stop: Arc::clone(&cycle.stop),
        };
        Ok(Self { http, shared, legacy_ciphers })
    }

    /// Returns the route to a machine. It uses the shared HTTP client unless the machine needs other settings.
    pub(crate) fn route(
        &self,
        machine: &ScrapeTarget,
        cycle: &RunContext,
    ) -> std::result::Result<Route, FailureReason> {
        let login = &machine.login;
        let credentials = self.credentials(login).map_err(|error| login_failure(&error))?;
        let replaces_token = credentials.is_some() && self.http.token.is_some();
        let options = ConnectOptions { credentials, deadline: cycle.deadline, ..self.shared.clone() };
        let mut url = redfish::base_url(&machine.address);
        let needs_relay = (self.legacy_ciphers || login.legacy_ciphers) && url.starts_with("https://");
        let has_own_certificates = login.trust.is_some() || login.client_files.is_some();
        let needs_own_client = has_own_certificates || replaces_token || needs_relay;
        if !needs_own_client {
            return Ok(Route { url, options, _relay: None });
        }

        let mut http = self.http_options(login).map_err(|error| login_failure(&error))?;
        if replaces_token {
            http.token = None;
        }
        let relay = if needs_relay { Some(start_relay(&url, &http, cycle)?) } else { None };
        if let Some(relay) = &relay {
            // The client sends plain HTTP to the relay's socket, and the relay adds TLS.
            url = url.replacen("https", "http", 1);
            http.unix_socket = Some(relay.socket());
            http.proxy = Proxy::Direct;
        }

        let client = Client::new(&http).context("preparing to ask").map_err(|error| login_failure(&error))?;
        Ok(Route { url, options: ConnectOptions { client, ..options }, _relay: relay })
    }

    fn http_options(&self, login: &TargetLogin) -> Result<Options> {
        let mut http = self.http.clone();
        match &login.trust {
            Some(TargetTrust::CaFile(path)) => {
                http.trust = Trust::ca_file(path).context("reading its ca_file")?;
            }
            Some(TargetTrust::Fingerprints(fingerprints)) => {
                http.trust = Trust::Fingerprints(fingerprints.clone());
            }
            Some(TargetTrust::Insecure) => http.trust = Trust::Insecure,
            None => {}
        }

        if let Some((certificate, key)) = &login.client_files {
            http.identity = Some(Identity::from_files(certificate, key).context("reading its cert_file")?);
        }
        Ok(http)
    }

    fn credentials(&self, login: &TargetLogin) -> Result<Option<(String, String)>> {
        let (user, password) = self.shared.credentials.clone().unzip();
        let password = login.password.as_ref().map(read_secret).transpose()?.or(password);
        match (login.user.clone().or(user), password) {
            (Some(user), Some(password)) => Ok(Some((user, password))),
            (None, None) => Ok(None),
            _ => Err(Error::invalid("reading its login", "a user and a password are both needed")),
        }
    }
}

fn start_relay(url: &str, http: &Options, cycle: &RunContext) -> std::result::Result<Relay, FailureReason> {
    if http.identity.is_some() || matches!(http.proxy, Proxy::Forced(_)) {
        return Err(FailureReason::invalid(
            "invalid",
            "legacy ciphers work without --proxy and --cert-file only",
        ));
    }
    let url = url::Url::parse(url).map_err(|error| FailureReason::invalid("invalid", error.to_string()))?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    Relay::start(Address { host, port: url.port().unwrap_or(443) }, &http.trust, cycle.deadline)
}
