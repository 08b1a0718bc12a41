//! Follows the driver's view of the deployment, to tell why there is no primary.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use fault::{Fault, FaultKind};
use mongodb::event::EventHandler;
use mongodb::event::sdam::{SdamEvent, TopologyDescription};
use mongodb::options::{ClientOptions, ServerAddress};

use crate::{Error, Result};

/// A subscriber to the driver's server discovery and monitoring (SDAM) events.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopologyWatcher(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    description: Option<TopologyDescription>,
    /// The address under which a server last responded as the primary.
    primary: Option<ServerAddress>,
    /// The replica set that a server last named.
    set_name: Option<String>,
}

impl TopologyWatcher {
    /// Subscribes to the events of the client that is created from `options`.
    pub(crate) fn attach(options: &mut ClientOptions) -> Self {
        let watcher = Self::default();
        let subscriber = watcher.clone();
        options.sdam_event_handler = Some(EventHandler::callback(move |event| subscriber.record(event)));
        watcher
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, event: SdamEvent) {
        let mut state = self.state();
        match event {
            SdamEvent::TopologyDescriptionChanged(event) => state.description = Some(event.new_description),
            SdamEvent::ServerHeartbeatSucceeded(event) => {
                state.set_name = event.reply.get_str("setName").ok().map(str::to_owned);
                if ["isWritablePrimary", "ismaster"]
                    .iter()
                    .any(|name| event.reply.get_bool(name).unwrap_or(false))
                {
                    state.primary = Some(event.server_address);
                }
            }
            _ => {}
        }
    }

    /// Fails if every known host has failed its check, or none belongs to the deployment. The driver would
    /// wait for its server selection timeout.
    pub(crate) fn require_usable_host(&self) -> Result<()> {
        let state = self.state();
        let Some(description) = &state.description else { return Ok(()) };
        let errors: Option<Vec<_>> =
            description.servers().values().map(|server| server.error().map(Error::from)).collect();
        let Some(errors) = errors else { return Ok(()) };

        // An error that the user must fix tells more than a host that is down.
        match (
            errors.into_iter().max_by_key(|error| error.kind() == FaultKind::Invalid),
            description.set_name(),
        ) {
            (Some(error), _) => Err(error),
            (None, None) => Err(Error::Configuration("the hosts are not one deployment".to_owned())),
            (None, Some(expected)) => Err(Error::Configuration(match &state.set_name {
                Some(found) => format!("the hosts are members of the replica set {found}, not {expected}"),
                None => format!("the hosts are not members of the replica set {expected}"),
            })),
        }
    }

    /// Returns a primary that the driver dropped, because the replica set lists it under another address.
    pub(crate) fn dropped_primary(&self) -> Option<ServerAddress> {
        let state = self.state();
        let description = state.description.as_ref()?;
        let primary = state.primary.as_ref()?;
        let is_same_set = description.set_name() == state.set_name.as_ref() && state.set_name.is_some();
        if !is_same_set || description.servers().contains_key(primary) {
            return None;
        }
        Some(primary.clone())
    }

    /// Replaces the driver's dump of the topology in an error by the state of each host.
    pub(crate) fn explain(&self, error: Error) -> Error {
        let state = self.state();
        let (Error::NoPrimary(_), Some(description)) = (&error, &state.description) else { return error };
        let servers = description.servers();
        let mut hosts: Vec<_> = servers
            .values()
            .map(|server| match server.error() {
                Some(error) => format!("{} ({})", server.address(), Error::from(error)),
                None => format!("{} ({:?})", server.address(), server.server_type()),
            })
            .collect();
        hosts.sort();
        Error::NoPrimary(hosts.join(", "))
    }
}
