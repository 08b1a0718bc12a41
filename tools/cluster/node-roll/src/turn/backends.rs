//! The steps that take the host out of haproxy's backends, and put it back.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use platform::Role;

use super::Turn;
use crate::cluster::View;
use crate::failure::{Failure, Result};
use crate::protocol::{API_BACKEND, AdminState, Balancer, BalancerRequest, ServerName};

/// The interval at which the drain is repeated, since haproxy forgets it when it reloads.
const REDRAIN_INTERVAL: Duration = Duration::from_secs(1);

impl Turn<'_> {
    pub(super) fn set_states(&self, balancer: &str, servers: &[ServerName], state: AdminState) -> Result {
        let states = servers.iter().map(|server| (server.clone(), state)).collect();
        self.cluster.balancer(balancer, BalancerRequest::SetStates(states))
    }

    /// Returns the servers to drain, by balancer. A server that an administrator has taken out is not the roll's
    /// to put back, and the last one of a backend serves as long as it can.
    fn undrained_servers(&self, view: &View) -> BTreeMap<String, Vec<ServerName>> {
        let servers_in = |balancer: &Balancer| -> Vec<_> {
            let servers = balancer.servers_of(self.name).filter(|(backend, server)| {
                server.admin == AdminState::Ready && balancer.serves_without(backend, &[self.name])
            });
            servers
                .map(|(backend, _)| ServerName { backend: backend.to_owned(), server: self.name.to_owned() })
                .collect()
        };
        let by_balancer =
            view.reachable_balancers().map(|(name, balancer)| (name.to_owned(), servers_in(balancer)));
        by_balancer.filter(|(_, servers)| !servers.is_empty()).collect()
    }

    pub(super) fn drain_in_balancers(&self, view: &View) -> Result {
        if self.undrained_servers(view).is_empty() {
            return Ok(());
        }
        self.step("balancer-drain", || {
            self.drain_again(view)?;
            // Sessions that outlast the grace period are cut by the step. The API server ends its own.
            let _ = self.cluster.wait_for(self.operation.timeouts.grace_period, || self.check_no_sessions());
            Ok(())
        })
    }

    /// Drains the host wherever it gets sessions in `view`.
    pub(super) fn drain_again(&self, view: &View) -> Result {
        let undrained = self.undrained_servers(view);
        self.record(|progress| {
            for (balancer, servers) in &undrained {
                let drained = progress.drained.entry(balancer.clone()).or_default();
                drained.extend(servers.iter().cloned());
                drained.sort();
                drained.dedup();
                // Clients may have connected to the API server that replaced the recorded one.
                progress.api_server_pid = None;
            }
        })?;

        for (balancer, servers) in &undrained {
            self.retry(|| self.set_states(balancer, servers, AdminState::Drain))?;
        }
        Ok(())
    }

    fn check_no_sessions(&self) -> Result {
        for (balancer, mut servers) in self.progress().drained {
            servers.retain(|server| server.backend != API_BACKEND);
            if !servers.is_empty()
                && self.cluster.balancer::<u64>(&balancer, BalancerRequest::Sessions(servers))? > 0
            {
                return Err(Failure::unavailable(
                    "timeout",
                    format!("{} has sessions in {balancer}", self.name),
                ));
            }
        }

        Ok(())
    }

    /// Runs `work`, and meanwhile drains the host again in any other balancer that has forgotten it.
    pub(super) fn while_kept_drained(&self, work: impl FnOnce() -> Result) -> Result {
        let mut drained = self.progress().drained;
        drained.remove(self.name);
        let (stop, stopped) = mpsc::channel::<()>();

        thread::scope(|scope| {
            scope.spawn(move || {
                while stopped.recv_timeout(REDRAIN_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    for (balancer, servers) in &drained {
                        // A balancer that does not answer now is tried again in the next round.
                        let _ = self.set_states(balancer, servers, AdminState::Drain);
                    }
                }
            });
            let result = work();
            drop(stop);
            result
        })
    }

    /// Undrains the host, and waits until each balancer sends it API requests.
    pub(super) fn return_to_balancers(&self) -> Result {
        let progress = self.progress();
        let is_touched = progress.api_server_pid.is_some() || !progress.drained.is_empty();
        if is_touched && self.host.has_role(Role::ControlPlane) {
            self.set_health_checks(true)?;
        }
        if progress.drained.is_empty() {
            return Ok(());
        }

        self.step("balancer-ready", || {
            for (balancer, servers) in &progress.drained {
                self.retry(|| self.set_states(balancer, servers, AdminState::Ready))?;
            }
            // An application's health check may pass only where its pods are, which may be elsewhere now.
            let has_api = |servers: &[ServerName]| servers.iter().any(|server| server.backend == API_BACKEND);
            for (balancer, _) in progress.drained.iter().filter(|(_, servers)| has_api(servers)) {
                self.retry(|| self.check_api_server_is_up(balancer))?;
            }
            self.record(|progress| progress.drained.clear())
        })
    }

    fn check_api_server_is_up(&self, balancer: &str) -> Result {
        let state: Balancer = self.cluster.balancer(balancer, BalancerRequest::State)?;
        let mut servers = state.servers_of(self.name).filter(|(backend, _)| *backend == API_BACKEND);
        if servers.all(|(_, server)| server.is_up || server.admin == AdminState::Maint) {
            return Ok(());
        }
        Err(Failure::unavailable("timeout", format!("{balancer} finds the API server of {} down", self.name)))
    }

    /// Suspends or resumes the balancers' checks of the host's API server.
    pub(super) fn set_health_checks(&self, is_enabled: bool) -> Result {
        let server = ServerName { backend: API_BACKEND.to_owned(), server: self.name.to_owned() };
        let request = BalancerRequest::SetHealthChecks { server, is_enabled };
        for balancer in &self.cluster.balancers {
            self.retry(|| self.cluster.balancer::<()>(&balancer.name, request.clone()))?;
        }
        Ok(())
    }
}
