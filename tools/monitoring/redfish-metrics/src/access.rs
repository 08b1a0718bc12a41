//! The connection settings of each machine: the options, overridden by its own login and certificates.

use std::sync::Arc;

use cli::{Context, Error, Result, RunContext, read_secret};
use http_client::{Client, Identity, Options, Token, Trust};
use http_options::ConnectionArgs;
use metric_options::{TargetLogin, TargetTrust};
use redfish::{Auth, ConnectOptions};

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
}

impl Access {
    /// Reads the secrets and certificates that the options name.
    pub(crate) fn new(server: &ConnectionArgs, auth: AuthMethod, cycle: &RunContext) -> Result<Self> {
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
        Ok(Self { http, shared })
    }

    pub(crate) fn connect_options(&self, login: &TargetLogin) -> Result<ConnectOptions> {
        let credentials = self.credentials(login)?;
        let replaces_token = credentials.is_some() && self.http.token.is_some();
        if login.trust.is_none() && login.client_files.is_none() && !replaces_token {
            return Ok(ConnectOptions { credentials, ..self.shared.clone() });
        }
        let mut http = self.http.clone();
        if replaces_token {
            http.token = None;
        }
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
        let client = Client::new(&http).context("preparing to ask")?;
        Ok(ConnectOptions { client, credentials, ..self.shared.clone() })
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
