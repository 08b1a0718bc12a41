//! Connects to a deployment and runs commands on its primary.

use std::sync::Arc;
use std::time::Duration;

use mongodb::bson::{RawDocumentBuf, deserialize_from_slice, rawdoc};
use mongodb::options::{ClientOptions, Tls};
use process::{Retry, StopSignal};
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::runtime::Runtime;
use crate::topology::TopologyWatcher;
use crate::{ConnectionString, Error, Result, tls};

/// The default of `serverSelectionTimeoutMS`. The driver's is 30 seconds, but our caller retries.
const DEFAULT_SELECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The time for which a first connection waits for a primary, and the delay between its attempts.
const ELECTION_TIMEOUT: Duration = Duration::from_mins(1);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The time allowed for the SRV and TXT lookups.
const DNS_TIMEOUT: Duration = Duration::from_secs(30);

/// The time allowed for ending the server sessions, which otherwise stay for half an hour.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(250);

/// A client for the primary of a database. It follows failovers.
pub struct Client {
    runtime: Runtime,
    database: mongodb::Database,
    topology: TopologyWatcher,
    /// The time allowed for finding the primary and getting its response.
    timeout: Duration,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("database", &self.database.name()).finish_non_exhaustive()
    }
}

impl Client {
    /// Connects and logs in. If the hosts respond but have no primary, it waits for an election.
    ///
    /// Two things that other drivers refuse are accepted. Without `authSource`, a user whom the URL's database
    /// rejects is tried in `admin`. And a primary whose replica set lists only unreachable addresses, as
    /// behind a tunnel or a container's port, is used directly.
    ///
    /// A CA file replaces the system's CAs for the whole process, through its environment. So call this before
    /// starting threads that read the environment.
    ///
    /// # Errors
    /// Fails without waiting if no host is reachable, or if TLS or authentication fails.
    pub fn connect(target: &ConnectionString, database: &str, stop: &Arc<StopSignal>) -> Result<Self> {
        let mut parsed = target.parsed.clone();
        let _certificate_files = match &mut parsed.tls {
            Some(Tls::Enabled(tls_options)) => tls::prepare(tls_options, target.key_file.as_deref())?,
            _ => Vec::new(),
        };
        let runtime = Runtime::start(stop).map_err(|error| Error::Network(error.to_string()))?;
        let mut options =
            runtime.wait(async { ClientOptions::parse(parsed).await }, DNS_TIMEOUT, || Ok(()))?;
        let selection_timeout = *options.server_selection_timeout.get_or_insert(DEFAULT_SELECTION_TIMEOUT);
        let timeout = selection_timeout.saturating_add(target.response_timeout);

        let mut may_try_admin = target.has_default_auth_source();
        let mut login_error = None;
        let mut retry = Retry::new(RETRY_DELAY, RETRY_DELAY).stop(&**stop).timeout(ELECTION_TIMEOUT);

        loop {
            let client = Self::new(&runtime, options.clone(), database, timeout)?;
            let result = client
                .run_checked::<IgnoredAny>(&rawdoc! { "ping": 1 }, || client.topology.require_usable_host());

            match (result, client.topology.dropped_primary(), &mut options.credential) {
                (Err(error @ Error::Auth(_)), _, Some(credential))
                    if may_try_admin && credential.source.as_deref() != Some("admin") =>
                {
                    credential.source = Some("admin".to_owned());
                    may_try_admin = false;
                    login_error = Some(error);
                }
                (Err(error @ Error::Auth(_)), ..) => return Err(login_error.unwrap_or(error)),
                // A host has answered as the primary, but its replica set lists it under another address.
                (Err(_), Some(primary), _) if options.direct_connection.is_none() && !target.is_srv() => {
                    options.hosts = vec![primary];
                    options.direct_connection = Some(true);
                }
                (Err(error @ Error::NoPrimary(_)), ..) => retry.after(error)?,
                (Ok(_), ..) => return Ok(client),
                (Err(error), ..) => return Err(error),
            }
        }
    }

    fn new(runtime: &Runtime, mut options: ClientOptions, database: &str, timeout: Duration) -> Result<Self> {
        let topology = TopologyWatcher::attach(&mut options);
        let client = runtime.wait(async { mongodb::Client::with_options(options) }, timeout, || Ok(()))?;
        Ok(Self { runtime: runtime.clone(), database: client.database(database), topology, timeout })
    }

    /// Runs a command on the primary, and deserializes the response.
    ///
    /// # Errors
    /// Fails if there is no primary, the response is not `ok` or is late, or a stop is requested.
    pub fn run<T: DeserializeOwned>(&self, command: &RawDocumentBuf) -> Result<T> {
        self.run_checked(command, || Ok(()))
    }

    fn run_checked<T: DeserializeOwned>(
        &self,
        command: &RawDocumentBuf,
        check: impl Fn() -> Result<()>,
    ) -> Result<T> {
        let operation = self.database.run_raw_command(command.clone()).as_raw();
        let response = self.runtime.wait(operation, self.timeout, check);
        let response = response.map_err(|error| self.topology.explain(error))?;
        deserialize_from_slice(response.as_bytes())
            .map_err(|error| Error::MalformedResponse(error.to_string()))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let shutdown = async {
            self.database.client().clone().shutdown().immediate(true).await;
            Ok(())
        };
        let _ = self.runtime.wait(shutdown, SHUTDOWN_TIMEOUT, || Ok(()));
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Instant;

    use super::*;
    use crate::Overrides;

    #[test]
    fn a_silent_server_is_not_awaited_after_a_stop() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("mongodb://{}/shop", listener.local_addr().unwrap());
        let target = ConnectionString::parse(&url, &Overrides::default()).unwrap();
        let stop = StopSignal::on_signals().unwrap().with_deadline(Some(Instant::now())).unwrap();
        assert_eq!(Client::connect(&target, "shop", &Arc::new(stop)).unwrap_err().code(), "stalled");
    }
}
