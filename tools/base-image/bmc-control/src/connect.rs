//! Logs in to a host's BMC, and offers what Redfish and IPMI have in common.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cli::{Context, Error, Result, RunContext};
use cluster_records::Machine;
use http_client::{Client, Options, Trust};
use platform::install::MachineUuid;
use platform::{BmcKind, Host, Platform};

use crate::power::{self, Switch};
use crate::resources::PowerState;
use crate::server::Server;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Some BMCs fetch the image before they respond.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(5);

/// The name of the BMC in messages, and the limits of the run.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(crate) name: &'a str,
    pub(crate) run: &'a RunContext,
}

impl Scope<'_> {
    /// Waits for one poll interval. If the time is up, fails with `state`, a description of what is still wrong.
    pub(crate) fn pause(self, state: &str) -> Result<()> {
        self.pause_for(POLL_INTERVAL, state)
    }

    pub(crate) fn pause_for(self, time: Duration, state: &str) -> Result<()> {
        if self.run.stop.sleep(time) {
            return Err(Error::unavailable(self.name, self.run.stop.reason()));
        }
        if Instant::now() + POLL_INTERVAL > self.run.deadline {
            return Err(Error::unavailable(self.name, format!("{state} after --timeout")));
        }
        Ok(())
    }

    pub(crate) fn wait_until(self, state: &str, mut is_reached: impl FnMut() -> Result<bool>) -> Result<()> {
        while !is_reached()? {
            self.pause(state)?;
        }
        Ok(())
    }
}

#[expect(clippy::large_enum_variant, reason = "there is only one at a time")]
pub(crate) enum Controller<'a> {
    Redfish(Server<'a>),
    Ipmi { bmc: ipmi::Bmc<'a>, scope: Scope<'a> },
}

pub(crate) fn with_controller<T>(
    platform: &Platform,
    host: &Host,
    run: &RunContext,
    work: impl FnOnce(Controller) -> Result<T>,
) -> Result<T> {
    let name = &format!("asking the BMC of {}", host.name);
    let shared = platform.logins.get("bmc").cloned().unwrap_or_default();
    let bmc = host
        .bmc
        .as_ref()
        .ok_or_else(|| Error::invalid(name, "the host has no key bmc").hint("add bmc: {address: ADDRESS}"))?;
    let no_login = || {
        Error::invalid(name, "it has no login")
            .hint("add logins: {bmc: {user: NAME, password: env:BMC_PASSWORD}}")
    };
    let (user, password) = bmc
        .user
        .clone()
        .or(shared.user)
        .zip(bmc.password.clone().or(shared.password))
        .ok_or_else(no_login)?;

    let password =
        cli::read_secret(&password.parse().map_err(|reason: String| Error::invalid(name, reason))?)?;
    let address = bmc.address.to_string();
    let scope = Scope { name, run };
    let deadline = run.deadline;
    let stop = Arc::clone(&run.stop);
    if bmc.kind == BmcKind::Ipmi {
        let options = ipmi::SessionOptions {
            user,
            password,
            kg: None,
            cipher: None,
            privilege: ipmi::Privilege::Operator,
            response_timeout: Duration::from_secs(2),
            max_tries: 4,
            deadline,
            stop,
        };
        return work(Controller::Ipmi {
            bmc: ipmi::Bmc::open(&address, &options, None).map_err(|error| error.reason).context(name)?,
            scope,
        });
    }

    let trust = match (&bmc.fingerprint, bmc.ca_file.as_ref().or(shared.ca_file.as_ref())) {
        (Some(fingerprint), _) => Trust::Fingerprints(vec![fingerprint.parse().invalid(name)?]),
        (None, Some(path)) => Trust::ca_file(path.as_ref()).context(name)?,
        (None, None) => Trust::default(),
    };
    let client =
        Client::new(&Options { trust, connect_timeout: Some(Duration::from_secs(15)), ..Options::default() })
            .context(name)?;
    let options = redfish::ConnectOptions {
        client,
        credentials: Some((user, password)),
        auth: redfish::Auth::Auto,
        request_timeout: REQUEST_TIMEOUT,
        max_attempts: 5,
        deadline,
        stop,
    };
    work(Controller::Redfish(Server::open(&address, &options, scope)?))
}

impl Controller<'_> {
    /// Returns the UUID of each system of the BMC.
    pub(crate) fn uuids(&mut self) -> Result<Vec<String>> {
        match self {
            Self::Redfish(server) => Ok(server
                .systems
                .iter()
                .map(|system| system.uuid.as_deref().unwrap_or_default().to_lowercase())
                .collect()),
            // Most BMCs have the byte order of SMBIOS.
            Self::Ipmi { bmc, scope } => Ok(vec![
                MachineUuid(u128::from_be_bytes(
                    bmc.system_guid().map_err(|error| error.reason).context(scope.name)?,
                ))
                .swapped()
                .to_string(),
            ]),
        }
    }

    /// Makes the system with this index in [`Self::uuids`] the one on which all later calls act.
    pub(crate) fn select(&mut self, index: usize) {
        if let Self::Redfish(server) = self {
            server.systems.swap(0, index);
        }
    }

    pub(crate) fn describe(&self) -> Machine {
        if let Self::Redfish(server) = self { crate::facts::describe(server) } else { Machine::default() }
    }

    /// Returns whether the system is on; `None` if it is neither on nor off, as while it switches.
    pub(crate) fn power(&mut self) -> Result<Option<bool>> {
        match self {
            Self::Redfish(server) => match power::state(server)? {
                PowerState::On => Ok(Some(true)),
                PowerState::Off => Ok(Some(false)),
                _ => Ok(None),
            },
            Self::Ipmi { bmc, scope } => {
                bmc.is_power_on().map_err(|error| error.reason).map(Some).context(scope.name)
            }
        }
    }

    pub(crate) fn switch(&mut self, is_on: bool) -> Result<()> {
        match self {
            Self::Redfish(server) => Switch::find(server, is_on)?.apply(server),
            Self::Ipmi { bmc, scope } => {
                bmc.set_power(is_on).map_err(|error| error.reason).context(scope.name)?;
                scope.wait_until("its power has not changed", || {
                    Ok(bmc.is_power_on().map_err(|error| error.reason).context(scope.name)? == is_on)
                })
            }
        }
    }
}
