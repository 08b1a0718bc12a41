//! Connects to the Zabbix API with the HTTP options that all commands share.

use std::sync::Arc;
use std::time::Instant;

use cli::{Context, Error, Result};
use http_options::ConnectionArgs;
use process::StopSignal;
use zabbix::{Api, Login, RetryPolicy};

/// Connects and logs in to the API of the Zabbix front end at `url`, with the credentials in `access`.
/// Requests end at the deadline or on a stop request.
///
/// # Errors
/// Fails if no credentials are given, the server does not respond, or the login is rejected.
pub fn connect(url: &str, access: &ConnectionArgs, deadline: Instant, stop: &Arc<StopSignal>) -> Result<Api> {
    let context = format!("asking {url}");
    let login = match (access.login()?, access.token()?) {
        (Some((user, password)), _) => Login::Password(user, password),
        (None, Some(token)) => Login::Token(token),
        (None, None) => {
            return Err(Error::invalid("reading arguments", "Zabbix needs a login")
                .hint("use --token, or --user with --password"));
        }
    };
    // The way to send the token differs between Zabbix versions, so the API client adds it itself.
    let options = http_client::Options { token: None, ..access.client_options()? };
    let client = http_client::Client::new(&options).context(&context)?.with_stop(stop);
    let retry_policy = RetryPolicy {
        request_timeout: *access.request_timeout,
        max_attempts: access.tries,
        deadline,
        stop: Arc::clone(stop),
    };
    Api::open(client, url, login, retry_policy).context(context)
}
