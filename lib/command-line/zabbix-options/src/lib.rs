//! How commands reach Zabbix's API, by the options that all servers have.

use std::sync::Arc;
use std::time::Instant;

use cli::{Context, Error, Result};
use http_options::Access;
use process::StopSignal;
use zabbix::{Api, Login, RetryPolicy};

/// The API of the front end at `url`, as whoever `access` says we are, until the deadline or a signal.
///
/// # Errors
/// Fails if nobody says who we are, nobody answers, or we are not let in.
pub fn api(url: &str, access: &Access, deadline: Instant, stop: &Arc<StopSignal>) -> Result<Api> {
    let doing = format!("asking {url}");
    let login = match (access.login()?, access.token()?) {
        (Some((user, password)), _) => Login::Password(user, password),
        (None, Some(token)) => Login::Token(token),
        (None, None) => {
            return Err(Error::invalid("reading arguments", "Zabbix needs a login")
                .hint("use --token, or --user with --password"));
        }
    };
    // How it is told differs between versions: the API does it itself.
    let options = http_client::Options { token: None, ..access.options()? };
    let client = http_client::Client::new(&options).context(&doing)?.with_stop(stop);
    let patience = RetryPolicy {
        request_timeout: *access.request_timeout,
        max_attempts: access.tries,
        deadline,
        stop: Arc::clone(stop),
    };
    Api::open(client, url, login, patience).context(doing)
}
