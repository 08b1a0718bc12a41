//! The steps that move the virtual address away from a balancer, and let it take part in the election again.

use std::time::Duration;

use platform::Role;

use super::Turn;
use crate::cluster::View;
use crate::failure::{Failure, Result};
use crate::journal::{Stage, StoppedKeepalived};
use crate::protocol::{API_BACKEND, AdminState, Balancer, BalancerRequest, ServerName, Vrrp};
use crate::roll::SETTLE_TIMEOUT;

/// The time in which a keepalived that has just started gets the first results of its check scripts.
const KEEPALIVED_START_TIME: Duration = Duration::from_secs(3);

impl Turn<'_> {
    fn own_state(&self) -> Result<Balancer> {
        self.cluster.balancer(self.name, BalancerRequest::State)
    }

    fn preempts(&self) -> bool {
        self.cluster.platform.load_balancing.as_ref().is_some_and(|settings| settings.preempt)
    }

    pub(super) fn hand_over(&self) -> Result {
        if !self.operation.hands_over(self.host) {
            return Ok(());
        }

        let state = self.retry(|| self.own_state())?;
        if self.progress().stage == Stage::Preparing {
            self.record_foreign_states(&state)?;
        }
        if self.cluster.balancers.len() == 1 || !state.keepalived.is_active {
            return Ok(());
        }

        self.step("hand-over", || {
            self.cluster.wait_for(SETTLE_TIMEOUT, || {
                self.roll.guard_for(&self.cluster.view(self.name)).check_other_balancer(self.host)
            })?;
            // With preemption, a keepalived that starts at boot would take the address back unannounced.
            let disable = self.preempts() && state.keepalived.is_enabled;
            self.record(|progress| {
                let was_disabled = progress.keepalived.is_some_and(|stopped| stopped.is_disabled);
                progress.keepalived = Some(StoppedKeepalived { is_disabled: disable || was_disabled });
            })?;
            self.quiesce(self.name, BalancerRequest::StopKeepalived { disable })?;
            self.wait_for_holder()
        })
    }

    pub(super) fn hand_over_if_needed(&self, view: &View) -> Result {
        let is_running =
            view.reachable_balancers().any(|(name, state)| name == self.name && state.keepalived.is_active);
        if is_running { self.hand_over() } else { Ok(()) }
    }

    /// Records the servers that an administrator has taken out in this haproxy, which forgets them when it restarts.
    fn record_foreign_states(&self, state: &Balancer) -> Result {
        let servers = state.backends.iter().flat_map(|(backend, servers)| {
            let name = |server: &String| ServerName { backend: backend.clone(), server: server.clone() };
            servers.iter().map(move |(server, state)| (name(server), state.admin))
        });
        self.record(|progress| {
            let own = progress.drained.get(self.name).cloned().unwrap_or_default();
            progress.foreign_states =
                servers.filter(|(name, admin)| *admin != AdminState::Ready && !own.contains(name)).collect();
        })
    }

    /// Sends a request that ends a balancer's connections, and prints the warnings in its reply.
    fn quiesce(&self, balancer: &str, request: BalancerRequest) -> Result {
        let warnings: Vec<String> = self.cluster.balancer(balancer, request)?;
        for warning in &warnings {
            cli::warn(format!("{balancer}: {warning}"));
        }
        Ok(())
    }

    /// Restores haproxy's states, starts keepalived, and waits until the balancer could hold the address.
    pub(super) fn return_to_election(&self) -> Result {
        let progress = self.progress();
        if !progress.foreign_states.is_empty() {
            let request = BalancerRequest::SetStates(progress.foreign_states);
            self.retry(|| self.cluster.balancer::<()>(self.name, request.clone()))?;
        }

        let Some(stopped) = progress.keepalived else { return Ok(()) };
        self.step("take-back", || {
            let start = BalancerRequest::StartKeepalived { enable: stopped.is_disabled };
            match self.preempted_holder() {
                Some(holder) => self.take_over_from(&holder, start)?,
                None => self.cluster.balancer::<()>(self.name, start)?,
            }

            self.set_states(self.name, &self.progress().withheld, AdminState::Ready)?;
            self.cluster.wait_for(self.operation.timeouts.ready, || {
                if self.own_state()?.can_hold_address() && self.preempted_holder().is_none() {
                    return Ok(());
                }
                Err(Failure::unavailable("timeout", format!("{} cannot hold the virtual address", self.name)))
            })?;
            self.record(|progress| progress.keepalived = None)
        })
    }

    /// Returns the holder from which this balancer takes the address as soon as it is healthy.
    fn preempted_holder(&self) -> Option<String> {
        if !self.preempts() {
            return None;
        }
        let states = self.cluster.balancer_states();
        let is_holder =
            |name: &String| matches!(states.get(name), Some(Ok(state)) if state.vrrp == Vrrp::Master);
        let holder = self.cluster.balancers.iter().find(|host| is_holder(&host.name))?;
        if holder.priority < self.host.priority { Some(holder.name.clone()) } else { None }
    }

    /// Takes the address back at a moment of the roll's choice. keepalived starts while its haproxy has no API
    /// server, so it stays in the fault state. The caller undrains them once the holder has ended its connections.
    fn take_over_from(&self, holder: &str, start: BalancerRequest) -> Result {
        let state = self.own_state()?;
        let api_servers = state.backends.get(API_BACKEND).into_iter().flatten();
        let servers: Vec<_> = api_servers
            .filter(|(_, server)| server.admin == AdminState::Ready)
            .map(|(name, _)| ServerName { backend: API_BACKEND.to_owned(), server: name.clone() })
            .collect();
        let mut withheld = Vec::new();
        self.record(|progress| {
            progress.withheld.extend(servers);
            progress.withheld.sort();
            progress.withheld.dedup();
            withheld.clone_from(&progress.withheld);
        })?;

        self.set_states(self.name, &withheld, AdminState::Drain)?;
        self.cluster.transport.sleep(KEEPALIVED_START_TIME);
        self.cluster.balancer::<()>(self.name, start)?;
        self.cluster.transport.sleep(KEEPALIVED_START_TIME);
        self.quiesce(holder, BalancerRequest::Quiesce)
    }

    /// Waits until the API can be reached through the virtual address.
    pub(super) fn wait_for_holder(&self) -> Result {
        let affects_address = self.host.has_role(Role::Lb) || self.host.has_role(Role::ControlPlane);
        if !affects_address || self.cluster.balancers.is_empty() {
            return Ok(());
        }

        self.retry(|| {
            let states = self.cluster.balancer_states();
            if states.values().flatten().any(|state| state.vrrp == Vrrp::Master && state.can_hold_address()) {
                return Ok(());
            }
            Err(Failure::unavailable("timeout", "no balancer holds the virtual address"))
        })
    }
}
